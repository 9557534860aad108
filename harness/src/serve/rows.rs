//! A cache with a summary of every run in the store. A run is reloaded only when its files change, so listing thousands
//! of runs costs little more than scanning their directories.

use super::store::{Id, Store, changed};
use super::writer;
use crate::spec::stored::SavedSpec;
use parking_lot::Mutex;
use results::Results;
use results::web::row::{Row, State};
use std::collections::HashMap;
use std::io::{self, Read as _};
use std::time::SystemTime;

/// Maximum size of a document to read. No run writes larger ones.
const MAX_DOCUMENT_BYTES: u64 = 64 << 20;

#[derive(Default)]
pub struct Rows(Mutex<HashMap<Id, (Stamp, Row)>>);

/// The modification times and lengths of the files that a row was built from.
type Stamp = [Option<(SystemTime, u64)>; 2];

impl Rows {
    pub fn all(&self, store: &Store) -> io::Result<Vec<Row>> {
        let ids = store.find()?.runs;
        let mut cache = self.0.lock();
        let mut cached = std::mem::take(&mut *cache);
        let mut rows = Vec::with_capacity(ids.len());
        for id in ids {
            let (stamp, row) = refresh(store, &id, cached.remove(&id));
            rows.push(row.clone());
            cache.insert(id, (stamp, row));
        }
        Ok(rows)
    }

    pub fn one(&self, store: &Store, id: &Id) -> Row {
        let cached = self.0.lock().get(id).cloned();
        refresh(store, id, cached).1
    }
}

fn refresh(store: &Store, id: &Id, cached: Option<(Stamp, Row)>) -> (Stamp, Row) {
    let stamp = ["results.json", "spec.yaml"].map(|name| {
        let metadata = store.metadata(id, name)?;
        Some((changed(&metadata), metadata.len()))
    });
    match cached {
        Some((cached_stamp, mut row)) if cached_stamp == stamp => {
            // Neither file changes when the writing process is killed or is slow to start.
            if matches!(row.state, State::Live | State::Interrupted) {
                row.state = unfinished_state(store, id);
            }
            (stamp, row)
        }
        _ => (stamp, read(store, id, stamp[0].is_some())),
    }
}

fn read(store: &Store, id: &Id, has_results: bool) -> Row {
    if let Some(run) = store.run(id) {
        // The row shows nothing that would need a missing secret.
        let _ = crate::run_store::shared_run::learn(&run);
    }
    let state = match has_results.then(|| results(store, id)) {
        Some(Ok(results)) => return Row::from_results(&id.to_string(), &results),
        Some(Err(why)) => State::Damaged(why),
        None => unfinished_state(store, id),
    };
    let run = stored(store, id)
        .map(|stored| stored.run)
        .unwrap_or_default();
    Row::without_results(&id.to_string(), state, &run)
}

fn unfinished_state(store: &Store, id: &Id) -> State {
    if writer::is_live(store, id) {
        State::Live
    } else {
        State::Interrupted
    }
}

/// Reads the results of a run.
pub fn results(store: &Store, id: &Id) -> Result<Results, String> {
    let text = text(store, id, "results.json")?;
    Results::parse(&text).map_err(|error| format!("results.json: {error}"))
}

pub fn stored(store: &Store, id: &Id) -> Result<SavedSpec, String> {
    let text = text(store, id, "spec.yaml")?;
    SavedSpec::parse(&text, "spec.yaml").map_err(|failure| failure.to_string())
}

pub fn text(store: &Store, id: &Id, name: &str) -> Result<String, String> {
    let parsed = super::store::Name::parse(name).expect("a file of a run");
    let failed = |error: io::Error| format!("{name}: {error}");
    let (file, metadata) = store.open(id, &parsed).map_err(failed)?;
    if metadata.len() > MAX_DOCUMENT_BYTES {
        return Err(format!(
            "{name}: the file is too large ({} bytes)",
            metadata.len()
        ));
    }
    let mut text = String::new();
    file.take(MAX_DOCUMENT_BYTES)
        .read_to_string(&mut text)
        .map_err(failed)?;
    Ok(text)
}
