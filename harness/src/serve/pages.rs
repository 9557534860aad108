//! From addresses to pages: what is asked for is read from the store and given to [`results::web`].

use super::nights::Nights;
use super::rows::{self, Rows};
use super::store::{Id, Listing, Name, Store};
use super::tail::Tails;
use super::{files, guard, writer};
use crate::campaigns::compare::subject;
use crate::run_store::Contents;
use axum::Router;
use axum::extract::{FromRequestParts, Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get};
use results::suite::nights::NIGHTS;
use results::web::collections::{self, Collection, Entry, Kind};
use results::web::live::Circumstances;
use results::web::row::{Row, State as RunState};
use results::web::{self, comparison, list, live, run, trend};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Runs of one comparison.
const COMPARED_MAX: usize = 200;
/// With longer histories than this together, a comparison goes without the charts that are made of them.
const HISTORIES_MAX: u64 = 256 << 20;
/// Without a line for so long, a run whose load is over is being judged.
const JUDGING: Duration = Duration::from_secs(2);

type Fields = Query<Vec<(String, String)>>;
type Site = State<Arc<Shared>>;

pub struct Shared {
    store: Store,
    rows: Rows,
    nights: Nights,
    tails: Tails,
    /// Comparisons read much: one at a time.
    comparing: tokio::sync::Mutex<()>,
}

pub fn router(store: Store) -> Router {
    let shared = Shared {
        store,
        rows: Rows::default(),
        nights: Nights::default(),
        tails: Tails::default(),
        comparing: Default::default(),
    };
    Router::new()
        .route("/", page(runs))
        .route("/run/{*id}", page(one))
        .route("/live/{*id}", page(growing))
        .route("/compare", get(compared))
        .route("/nights", page(nights))
        .route("/trend", page(over_time))
        .route("/collections", page(all_collections))
        .route("/collection/{*id}", page(one_collection))
        .route("/files/{*path}", page(file))
        .route("/assets/{name}", get(asset))
        .fallback(|| async { missing("There is no such page.") })
        .layer(axum::middleware::from_fn(guard::guard))
        .with_state(Arc::new(shared))
}

/// Why an answer is no page of what was asked for.
struct Refusal(StatusCode, String);

type Answer = Result<Response, Refusal>;

pub fn refused(status: StatusCode, why: &str) -> Response {
    let title = status.canonical_reason().unwrap_or("Refused");
    (status, Html(web::refused(title, why))).into_response()
}

fn missing(why: &str) -> Refusal {
    Refusal(StatusCode::NOT_FOUND, why.into())
}

fn unreadable(what: &str, error: std::io::Error) -> Refusal {
    let why = format!("{what} can't be read: {error}");
    Refusal(StatusCode::INTERNAL_SERVER_ERROR, why)
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        refused(self.0, &self.1)
    }
}

fn shown(page: String) -> Answer {
    Ok(Html(page).into_response())
}

/// The route to a page, which is read and drawn on a thread that may wait for the disk.
fn page<Asked>(make: fn(&Shared, Asked) -> Answer) -> MethodRouter<Arc<Shared>>
where
    Asked: FromRequestParts<Arc<Shared>> + Send + 'static,
{
    get(move |State(site): Site, asked: Asked| made(move || make(&site, asked)))
}

async fn made(make: impl FnOnce() -> Answer + Send + 'static) -> Answer {
    tokio::task::spawn_blocking(make).await.map_err(|error| {
        let why = format!("The page could not be made: {error}");
        Refusal(StatusCode::INTERNAL_SERVER_ERROR, why)
    })?
}

impl Shared {
    fn all(&self) -> Result<Vec<Row>, Refusal> {
        let all = self.rows.all(&self.store);
        let all = all
            .map_err(|error| unreadable("The runs", error))?
            .into_iter();
        Ok(all
            .map(|row| self.nights.complete(&self.store, row))
            .collect())
    }

    fn found_all(&self) -> Result<Listing, Refusal> {
        let found = self.store.find();
        found.map_err(|error| unreadable("The runs", error))
    }

    fn found(&self, id: &str) -> Result<Id, Refusal> {
        let none = || missing("There is no such run. It may have been removed.");
        let id = Id::parse(id).ok_or_else(none)?;
        self.store.run(&id).map(|_| id).ok_or_else(none)
    }
}

fn field<'a>(fields: &'a [(String, String)], name: &str) -> &'a str {
    let found = fields.iter().find(|(field, _)| field == name);
    found.map_or("", |(_, value)| value)
}

fn runs(site: &Shared, Query(fields): Fields) -> Answer {
    let store = site.store.root().display().to_string();
    let filter = list::Filter::of(&fields);
    shown(list::render(&site.all()?, &filter, &store))
}

fn one(site: &Shared, Path(id): Path<String>) -> Answer {
    // A night links to its explorations as it does to its runs.
    if let Some(id) = Id::parse(&id).filter(|id| site.store.exploration(id).is_some()) {
        return Ok(Redirect::to(&format!("/collection/{id}")).into_response());
    }
    let id = site.found(&id)?;
    let row = site
        .nights
        .complete(&site.store, site.rows.one(&site.store, &id));
    if row.state == RunState::Live {
        return Ok(Redirect::to(&format!("/live/{id}")).into_response());
    }
    let results = match row.state {
        RunState::Judged(_) => rows::results(&site.store, &id).ok(),
        _ => None,
    };
    let files = site.store.files(&id);
    shown(run::render(&row, results.as_ref(), &files))
}

fn growing(site: &Shared, Path(id): Path<String>) -> Answer {
    let id = site.found(&id)?;
    let row = site.rows.one(&site.store, &id);
    let tail = site.tails.of(&id);
    let mut tail = tail.lock();
    tail.look(&site.store, &id)
        .map_err(|error| unreadable("The run", error))?;
    let planned =
        rows::stored(&site.store, &id).map_or(0.0, |stored| stored.spec.time.0.as_secs_f64());
    let circumstances = Circumstances {
        planned_seconds: planned,
        phase: phase(&site.store, &id, tail.follow.newest, planned),
        bytes: tail.history_bytes,
        bytes_read: tail.history_read(),
    };
    shown(live::render(&row, &tail.follow, &circumstances))
}

/// What a run that goes on does, as far as its files tell.
fn phase(store: &Store, id: &Id, newest: u64, planned: f64) -> String {
    let seconds = newest as f64 / 1e9;
    let quiet = writer::silence(store, id) > JUDGING;
    match () {
        () if newest == 0 => "the cluster is being set up",
        () if seconds < planned => "under load",
        () if quiet => "the load is over, what was recorded is being judged",
        () => "the load is over, what is left is read",
    }
    .to_owned()
}

async fn compared(State(site): Site, Query(fields): Fields) -> Answer {
    let _turn = site.comparing.lock().await;
    let shared = site.clone();
    made(move || comparison_of(&shared, &fields)).await
}

fn comparison_of(site: &Shared, fields: &[(String, String)]) -> Answer {
    let wrong = |why: &str| Refusal(StatusCode::BAD_REQUEST, why.into());
    let found = site.found_all()?;
    let side = |name: &str| -> Result<Compared, Refusal> {
        let given = fields.iter().filter(|(field, _)| field == name);
        let compared = Compared::of(site, &found, given.map(|(_, id)| id.as_str()))?;
        match compared.runs.len() {
            0 => Err(wrong(&format!(
                "No run is ticked as {name}. Go back and tick at least one of each."
            ))),
            n if n > COMPARED_MAX => Err(wrong(&format!(
                "{n} runs as {name}: at most {COMPARED_MAX}."
            ))),
            _ => Ok(compared),
        }
    };
    let (base, new) = (side("base")?, side("new")?);
    let lengths = base
        .runs
        .iter()
        .chain(&new.runs)
        .filter_map(|id| site.store.metadata(id, "history.jsonl"));
    let recoveries = lengths.map(|file| file.len()).sum::<u64>() <= HISTORIES_MAX;
    let read = |compared: &Compared| {
        let label = match compared.named.as_slice() {
            [one] => one.to_string(),
            [first, .., last] => {
                format!("{first} to {last} ({} runs)", compared.runs.len())
            }
            [] => String::new(),
        };
        let named = compared.named.iter();
        let paths: Vec<_> = named.filter_map(|id| site.store.folder(id)).collect();
        let mut read = subject::side(&label, &paths, recoveries)
            .map_err(|failure| wrong(&failure.to_string()))?;
        // As the list names them, not as this machine does.
        let root = site.store.root().canonicalize().unwrap_or_default();
        let prefix = format!("{}/", root.display());
        for run in &mut read.side.runs {
            run.path = run.path.replace(&prefix, "");
        }
        for what in &mut read.left_out {
            *what = what.replace(&prefix, "");
        }
        Ok(read)
    };
    let (base, new) = (read(&base)?, read(&new)?);
    let mut comparison = subject::compared(base, new, false);
    if !recoveries {
        comparison.left_out.push("charts of the recoveries: the histories are too long to be read for a page; `shakedown compare --html` draws them".into());
    }
    shown(comparison::render(&comparison))
}

/// What was ticked as one side: runs, and folders of runs such as sweeps and suites.
#[derive(Default)]
struct Compared {
    named: Vec<Id>,
    /// Those named and those in the folders named.
    runs: Vec<Id>,
}

impl Compared {
    fn of<'a>(
        site: &Shared,
        found: &Listing,
        given: impl Iterator<Item = &'a str>,
    ) -> Result<Self, Refusal> {
        let mut compared = Self::default();
        for text in given {
            let none = || missing("There is no such run. It may have been removed.");
            let id = Id::parse(text).ok_or_else(none)?;
            if site.store.run(&id).is_some() {
                compared.runs.push(id.clone());
            } else {
                let before = compared.runs.len();
                compared.runs.extend(found.below(&id).cloned());
                if compared.runs.len() == before {
                    return Err(none());
                }
            }
            compared.named.push(id);
        }
        Ok(compared)
    }
}

fn over_time(site: &Shared, Query(fields): Fields) -> Answer {
    let (name, metric) = (field(&fields, "name"), field(&fields, "metric"));
    shown(trend::render(&site.all()?, name, metric))
}

fn nights(site: &Shared, Query(fields): Fields) -> Answer {
    let found = site.found_all()?;
    let read = |id: &Id| site.nights.one(&site.store, id);
    let mut folders: BTreeMap<&str, Vec<&Id>> = BTreeMap::new();
    for id in found.collections.iter().rev() {
        folders.entry(id.split().0).or_default().push(id);
    }
    let lasts = folders
        .iter()
        .filter_map(|(suite, ids)| Some((*suite, ids.iter().copied().find_map(read)?)));
    let mut suites: Vec<_> = lasts.collect();
    suites.sort_by(|(_, a), (_, b)| b.night.cmp(&a.night));
    let suite = match field(&fields, "suite") {
        "" => suites.first().map_or("", |(suite, _)| suite),
        suite if folders.contains_key(suite) => suite,
        _ => return Err(missing("There is no such suite. It may have been removed.")),
    };
    let all = folders.get(suite).into_iter().flatten().copied();
    let all: Vec<_> = all.filter_map(read).take(NIGHTS).collect();
    shown(web::nights::render(&suites, suite, &all))
}

fn all_collections(site: &Shared, (): ()) -> Answer {
    let found = site.found_all()?;
    let ids = found.collections.iter();
    let all = ids.map(|id| entry(site, id, collection(site, id, &found)));
    shown(collections::list(all.collect()))
}

fn one_collection(site: &Shared, Path(id): Path<String>) -> Answer {
    let found = site.found_all()?;
    let id = Id::parse(&id)
        .filter(|id| found.collections.contains(id))
        .ok_or_else(|| {
            missing("There is no such sweep, suite or exploration. It may have been removed.")
        })?;
    let one = collection(site, &id, &found);
    shown(match (&one.night, id.split().0) {
        (None, _) | (_, "") => entry(site, &id, one).page(),
        (Some(night), suite) => web::nights::one(suite, night, one.report.is_some()),
    })
}

fn entry(site: &Shared, id: &Id, collection: Collection) -> Entry {
    match site.store.exploration(id) {
        Some(store) => Entry::exploration(collection, store.summary().ok().as_ref()),
        None => Entry::new(collection),
    }
}

fn collection(site: &Shared, id: &Id, found: &Listing) -> Collection {
    let store = &site.store;
    let kind = match store.folder(id).map(|folder| Contents::of(&folder)) {
        Some(Contents::Sweep) => Kind::Sweep,
        Some(Contents::Tuning) => Kind::Tuning,
        Some(Contents::Night) => Kind::Suite,
        _ => Kind::Comparison,
    };
    let mut reports = ["report.html", "compare.html"].into_iter();
    let report = reports.find(|name| store.metadata(id, name).is_some());
    let files = [
        "sweep.json",
        "tune.json",
        "trials.jsonl",
        "suite.json",
        "repeats.jsonl",
        "suite.jsonl",
        "explore.json",
        "rounds.jsonl",
        "results.json",
        "compare.html",
    ];
    let newest = store.newest(id, &files);
    let time = newest.and_then(|time| jiff::Timestamp::try_from(time).ok());
    Collection {
        id: id.to_string(),
        kind,
        report,
        night: site.nights.one(store, id),
        markdown: ["report.md", "summary.md", "compare.md"]
            .into_iter()
            .find(|name| store.metadata(id, name).is_some()),
        runs: found.below(id).count(),
        changed: time.map_or("-".into(), |time| {
            time.strftime("%Y-%m-%d %H:%M:%S").to_string()
        }),
    }
}

/// Renders the report of an exploration from its records, which are ahead of its `report.html` until it has finished.
fn exploration_report(site: &Shared, path: &str) -> Option<Response> {
    let id = Id::parse(path.strip_suffix("/report.html")?)?;
    let store = site.store.exploration(&id)?;
    let page = results::explore::document(&store.summary().ok()?, store.path()).html();
    let policy = [(header::CONTENT_SECURITY_POLICY, web::POLICY_OF_REPORTS)];
    Some((policy, Html(page)).into_response())
}

fn file(site: &Shared, Path(path): Path<String>) -> Answer {
    if let Some(report) = exploration_report(site, &path) {
        return Ok(report);
    }
    let opened = Name::split(&path).and_then(|(id, name)| {
        let (file, metadata) = site.store.open(&id, &name).ok()?;
        Some(files::answer(&name, file, metadata.len()))
    });
    let removed = || {
        let run = Id::parse(path.strip_suffix("/report.html")?)?;
        let policy = [(header::CONTENT_SECURITY_POLICY, web::POLICY_OF_REPORTS)];
        let page = (
            StatusCode::NOT_FOUND,
            policy,
            Html(web::removed(&run.to_string())),
        );
        site.store
            .folder(&run)
            .is_none()
            .then(|| page.into_response())
    };
    opened
        .or_else(removed)
        .ok_or_else(|| missing("There is no such file, or it is none that is shown."))
}

async fn asset(Path(name): Path<String>) -> Answer {
    let (kind, text) = web::asset(&name).ok_or_else(|| missing("There is no such file."))?;
    Ok(([(header::CONTENT_TYPE, kind)], text).into_response())
}
