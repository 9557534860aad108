//! The routes of the server. Each handler reads from the run store and renders a page with [`results::web`].

use super::rows::{self, Rows};
use super::store::{Id, Listing, Name, Store};
use super::suite_runs::{SuiteRuns, findings};
use super::tail::Tails;
use super::{files, guard, writer};
use crate::exit::At as _;
use crate::experiment::compare::subject;
use crate::run_store::Contents;
use crate::run_store::shared_run::{SharedRun, learn_below};
use crate::spec::secrets::Redaction;
use axum::Router;
use axum::extract::{FromRequestParts, Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get};
use results::suite::overview::RECENT_SUITE_RUNS;
use results::web::collections::{self, Collection, Kind};
use results::web::live::LiveState;
use results::web::row::{Row, State as RunState};
use results::web::{self, comparison, list, live, run, trend};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of runs on each side of a comparison.
const MAX_COMPARED_RUNS: usize = 200;
/// If the histories together exceed this size, a comparison omits the plots that need them.
const MAX_HISTORY_BYTES: u64 = 256 << 20;
/// After its load phase, a run that has written nothing for this long is assumed to be checking its history.
const IDLE_BEFORE_CHECKING: Duration = Duration::from_secs(2);

type Fields = Query<Vec<(String, String)>>;
type Site = State<Arc<Shared>>;

pub struct Shared {
    store: Store,
    rows: Rows,
    suite_runs: SuiteRuns,
    tails: Tails,
    /// Serializes comparisons, because each reads a lot of data.
    comparing: tokio::sync::Mutex<()>,
}

pub fn router(store: Store) -> Router {
    let shared = Shared {
        store,
        rows: Rows::default(),
        suite_runs: SuiteRuns::default(),
        tails: Tails::default(),
        comparing: Default::default(),
    };
    Router::new()
        .route("/", page(runs))
        .route("/run/{*id}", page(run_page))
        .route("/live/{*id}", page(live_run))
        .route("/compare", get(compared))
        .route("/nights", page(suite_runs_page))
        .route("/trend", page(trend_page))
        .route("/collections", page(all_collections))
        .route("/collection/{*id}", page(one_collection))
        .route("/files/{*path}", page(file))
        .route("/assets/{name}", get(asset))
        .fallback(|| async { missing("There is no such page.") })
        .layer(axum::middleware::from_fn(guard::guard))
        .with_state(Arc::new(shared))
}

/// An error response: its status code and an explanation.
struct Refusal(StatusCode, String);

type PageResult = Result<Response, Refusal>;

pub fn refused(status: StatusCode, why: &str) -> Response {
    let title = status.canonical_reason().unwrap_or("Refused");
    (status, Html(web::refused(title, why))).into_response()
}

fn missing(why: &str) -> Refusal {
    Refusal(StatusCode::NOT_FOUND, why.into())
}

fn unreadable(what: &str, error: std::io::Error) -> Refusal {
    let why = format!("{what} cannot be read: {error}");
    Refusal(StatusCode::INTERNAL_SERVER_ERROR, why)
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        refused(self.0, &self.1)
    }
}

fn html_response(page: String) -> PageResult {
    Ok(Html(text::secrets::redact(&page).into_owned()).into_response())
}

/// Returns the route for a page, which is read and rendered on a thread that may block.
fn page<Params>(make: fn(&Shared, Params) -> PageResult) -> MethodRouter<Arc<Shared>>
where
    Params: FromRequestParts<Arc<Shared>> + Send + 'static,
{
    get(move |State(site): Site, params: Params| render_blocking(move || make(&site, params)))
}

async fn render_blocking(make: impl FnOnce() -> PageResult + Send + 'static) -> PageResult {
    testbed::blocking::spawn(make).await.map_err(|error| {
        let why = format!("The page could not be rendered: {error}");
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
            .map(|row| self.suite_runs.complete(&self.store, row))
            .collect())
    }

    fn scan(&self) -> Result<Listing, Refusal> {
        let found = self.store.find();
        found.map_err(|error| unreadable("The runs", error))
    }

    fn found(&self, id: &str) -> Result<Id, Refusal> {
        let not_found = || missing("There is no such run. It may have been removed.");
        let id = Id::parse(id).ok_or_else(not_found)?;
        self.store.run(&id).map(|_| id).ok_or_else(not_found)
    }
}

fn field<'a>(fields: &'a [(String, String)], name: &str) -> &'a str {
    let found = fields.iter().find(|(field, _)| field == name);
    found.map_or("", |(_, value)| value)
}

fn runs(site: &Shared, Query(fields): Fields) -> PageResult {
    let store = site.store.root().display().to_string();
    let filter = list::Filter::from_fields(&fields);
    html_response(list::render(&site.all()?, &filter, &store))
}

fn run_page(site: &Shared, Path(id): Path<String>) -> PageResult {
    // A suite run links to its explorations in the same way as to its runs.
    if let Some(id) = Id::parse(&id).filter(|id| site.store.exploration(id).is_some()) {
        return Ok(Redirect::to(&format!("/collection/{id}")).into_response());
    }
    let id = site.found(&id)?;
    let row = site
        .suite_runs
        .complete(&site.store, site.rows.one(&site.store, &id));
    if row.state == RunState::Live {
        return Ok(Redirect::to(&format!("/live/{id}")).into_response());
    }
    let results = match row.state {
        RunState::Judged(_) => rows::results(&site.store, &id).ok(),
        _ => None,
    };
    let files = site.store.files(&id);
    html_response(run::render(&row, results.as_ref(), &files))
}

fn live_run(site: &Shared, Path(id): Path<String>) -> PageResult {
    let id = site.found(&id)?;
    let row = site.rows.one(&site.store, &id);
    let tail = site.tails.get(&id);
    let mut tail = tail.lock();
    tail.poll(&site.store, &id)
        .map_err(|error| unreadable("The run", error))?;
    let planned =
        rows::stored(&site.store, &id).map_or(0.0, |stored| stored.spec.time.0.as_secs_f64());
    let live_state = LiveState {
        planned_seconds: planned,
        phase: phase(&site.store, &id, tail.follow.newest, planned),
        bytes: tail.history_bytes,
        bytes_read: tail.history_read(),
    };
    html_response(live::render(&row, &tail.follow, &live_state))
}

/// Infers the phase of a run in progress from its files.
fn phase(store: &Store, id: &Id, newest: u64, planned: f64) -> String {
    let seconds = newest as f64 / 1e9;
    let is_idle = writer::idle_time(store, id) > IDLE_BEFORE_CHECKING;
    match () {
        () if newest == 0 => "the cluster is being set up",
        () if seconds < planned => "under load",
        () if is_idle => "the load has ended and the history is being checked",
        () => "the load has ended and the final reads are running",
    }
    .to_owned()
}

async fn compared(State(site): Site, Query(fields): Fields) -> PageResult {
    let _guard = site.comparing.lock().await;
    let shared = site.clone();
    render_blocking(move || render_comparison(&shared, &fields)).await
}

fn render_comparison(site: &Shared, fields: &[(String, String)]) -> PageResult {
    let bad_request = |why: &str| Refusal(StatusCode::BAD_REQUEST, why.into());
    let found = site.scan()?;
    let side = |name: &str| -> Result<Selection, Refusal> {
        let side_values = fields.iter().filter(|(field, _)| field == name);
        let compared = Selection::from_ids(site, &found, side_values.map(|(_, id)| id.as_str()))?;
        match compared.runs.len() {
            0 => Err(bad_request(&format!(
                "No run is selected as {name}. Go back and select at least one for each side."
            ))),
            n if n > MAX_COMPARED_RUNS => Err(bad_request(&format!(
                "{n} runs are selected as {name}. Select at most {MAX_COMPARED_RUNS}."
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
    let recoveries = lengths.map(|file| file.len()).sum::<u64>() <= MAX_HISTORY_BYTES;
    let read = |compared: &Selection| {
        let label = match compared.selected_ids.as_slice() {
            [one] => one.to_string(),
            [first, .., last] => {
                format!("{first} to {last} ({} runs)", compared.runs.len())
            }
            [] => String::new(),
        };
        let selected_ids = compared.selected_ids.iter();
        let paths: Vec<_> = selected_ids
            .filter_map(|id| site.store.directory(id))
            .collect();
        let mut read = subject::side(&label, &paths, recoveries)
            .map_err(|failure| bad_request(&failure.to_string()))?;
        // Show paths relative to the store, as the list of runs does.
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
        comparison.left_out.push("recovery plots: the histories are too large to load for a web page; `shakedown compare --html` draws them".into());
    }
    html_response(comparison::render(&comparison))
}

/// The selection for one side of a comparison: runs, and directories of runs such as sweeps and suites.
#[derive(Default)]
struct Selection {
    selected_ids: Vec<Id>,
    /// The selected runs and all runs in the selected directories.
    runs: Vec<Id>,
}

impl Selection {
    fn from_ids<'a>(
        site: &Shared,
        found: &Listing,
        side_values: impl Iterator<Item = &'a str>,
    ) -> Result<Self, Refusal> {
        let mut compared = Self::default();
        for text in side_values {
            let not_found = || missing("There is no such run. It may have been removed.");
            let id = Id::parse(text).ok_or_else(not_found)?;
            if site.store.run(&id).is_some() {
                compared.runs.push(id.clone());
            } else {
                let before = compared.runs.len();
                compared.runs.extend(found.below(&id).cloned());
                if compared.runs.len() == before {
                    return Err(not_found());
                }
            }
            compared.selected_ids.push(id);
        }
        Ok(compared)
    }
}

fn trend_page(site: &Shared, Query(fields): Fields) -> PageResult {
    let (name, metric) = (field(&fields, "name"), field(&fields, "metric"));
    html_response(trend::render(&site.all()?, name, metric))
}

fn suite_runs_page(site: &Shared, Query(fields): Fields) -> PageResult {
    let found = site.scan()?;
    let read = |id: &Id| site.suite_runs.one(&site.store, id);
    let mut directories: BTreeMap<&str, Vec<&Id>> = BTreeMap::new();
    for id in found.collections.iter().rev() {
        directories.entry(id.split().0).or_default().push(id);
    }
    let latest_runs = directories
        .iter()
        .filter_map(|(suite, ids)| Some((*suite, ids.iter().copied().find_map(read)?)));
    let mut suites: Vec<_> = latest_runs.collect();
    suites.sort_by(|(_, a), (_, b)| b.night.cmp(&a.night));
    let suite = match field(&fields, "suite") {
        "" => suites.first().map_or("", |(suite, _)| suite),
        suite if directories.contains_key(suite) => suite,
        _ => return Err(missing("There is no such suite. It may have been removed.")),
    };
    let all = directories.get(suite).into_iter().flatten().copied();
    let all: Vec<_> = all.filter_map(read).take(RECENT_SUITE_RUNS).collect();
    let newest = results::suite::overview::newest_with_runs(&all)
        .and_then(|newest| Id::parse(&format!("{suite}/{}", newest.night)));
    let findings = newest
        .map(|id| findings(&site.store, &id))
        .unwrap_or_default();
    html_response(web::suite_runs::render(&suites, suite, &all, &findings))
}

fn all_collections(site: &Shared, (): ()) -> PageResult {
    let found = site.scan()?;
    let ids = found.collections.iter();
    let all = ids.map(|id| collection(site, id, &found));
    html_response(collections::list(all.collect()))
}

fn one_collection(site: &Shared, Path(id): Path<String>) -> PageResult {
    let found = site.scan()?;
    let id = Id::parse(&id)
        .filter(|id| found.collections.contains(id))
        .ok_or_else(|| {
            missing("There is no such sweep, suite or exploration. It may have been removed.")
        })?;
    let one = collection(site, &id, &found);
    html_response(
        match (&site.suite_runs.one(&site.store, &id), id.split().0) {
            (None, _) | (_, "") => one.page(),
            (Some(suite_run), suite) => web::suite_runs::one(
                suite,
                suite_run,
                &findings(&site.store, &id),
                one.report.is_some(),
            ),
        },
    )
}

fn collection(site: &Shared, id: &Id, found: &Listing) -> Collection {
    let store = &site.store;
    let kind = match store
        .directory(id)
        .map(|directory| Contents::detect(&directory))
    {
        Some(Contents::Sweep) => Kind::Sweep,
        Some(Contents::Tuning) => Kind::Tuning,
        Some(Contents::SuiteRun) => Kind::Suite,
        _ if store.exploration(id).is_some() => Kind::Exploration,
        _ => Kind::Comparison,
    };
    let mut reports = ["report.html", "compare.html"].into_iter();
    let report = reports.find(|name| store.metadata(id, name).is_some());
    let files = [
        "experiment.json",
        "suite.json",
        "suite.jsonl",
        "explore.json",
        "rounds.jsonl",
        "measurements.jsonl",
        "results.json",
        "compare.html",
    ];
    let newest = store.newest(id, &files);
    let time = newest.and_then(|time| jiff::Timestamp::try_from(time).ok());
    let runs = found.below(id).count();
    let mut collection = Collection {
        id: id.to_string(),
        kind,
        report,
        verdict: None,
        size: results::amounts::pluralize(runs, "run"),
        markdown: ["report.md", "summary.md", "compare.md"]
            .into_iter()
            .find(|name| store.metadata(id, name).is_some()),
        runs,
        changed: time.map_or("-".into(), |time| {
            time.strftime("%Y-%m-%d %H:%M:%S").to_string()
        }),
    };
    if let Some(summary) = site.suite_runs.one(store, id) {
        collection.describe_suite_run(&summary);
    }
    if let Some(Ok(summary)) = store.exploration(id).map(|store| store.summary()) {
        collection.describe_exploration(&summary);
    }
    collection
}

/// Renders the report of an exploration from its records, because its `report.html` is stale until it has finished.
fn exploration_report(site: &Shared, path: &str) -> Option<Response> {
    let id = Id::parse(path.strip_suffix("/report.html")?)?;
    let store = site.store.exploration(&id)?;
    let page = results::explore::document(&store.summary().ok()?, store.path()).html();
    let policy = [(header::CONTENT_SECURITY_POLICY, web::REPORT_POLICY)];
    Some((policy, Html(page)).into_response())
}

fn file(site: &Shared, Path(path): Path<String>) -> PageResult {
    if let Some(report) = exploration_report(site, &path) {
        return Ok(report);
    }
    if let Some((id, name)) = Name::split(&path)
        && let Ok((file, metadata)) = site.store.open(&id, &name)
    {
        return match without_secrets(site, &id, &name) {
            Ok(Some(bytes)) => Ok(files::redacted_response(&name, bytes)),
            Ok(None) => Ok(files::file_response(&name, file, metadata.len())),
            Err(failure) => Err(Refusal(StatusCode::FORBIDDEN, failure.to_string())),
        };
    }
    let removed = || {
        let run = Id::parse(path.strip_suffix("/report.html")?)?;
        let policy = [(header::CONTENT_SECURITY_POLICY, web::REPORT_POLICY)];
        let page = (
            StatusCode::NOT_FOUND,
            policy,
            Html(web::removed(&run.to_string())),
        );
        site.store
            .directory(&run)
            .is_none()
            .then(|| page.into_response())
    };
    removed().ok_or_else(|| missing("There is no such file, or files of this kind are not served."))
}

/// Returns the contents of a file that may contain secrets without them, or `None` if it can be sent as it is.
fn without_secrets(site: &Shared, id: &Id, name: &Name) -> crate::exit::Result<Option<Vec<u8>>> {
    let directory = site.store.directory(id).unwrap_or_default();
    let file = std::path::PathBuf::from(name.to_string());
    let Some((run, stored)) = site.store.run(id).zip(rows::stored(&site.store, id).ok()) else {
        learn_below(&directory)?;
        if !text::secrets::any() {
            return Ok(None);
        }
        let bytes = std::fs::read(directory.join(&file)).harness_at(&file)?;
        return Ok(Some(text::secrets::redact_bytes(&bytes).into_owned()));
    };
    if stored.redaction == Redaction::Complete {
        return Ok(None);
    }
    let run = SharedRun::new(&run, stored);
    run.require_secrets()?;
    // A history may not fit into memory.
    if !text::secrets::any() && !name.to_string().ends_with(".log") {
        return Ok(None);
    }
    run.read(&file).map(Some)
}

async fn asset(Path(name): Path<String>) -> PageResult {
    let (kind, text) = web::asset(&name).ok_or_else(|| missing("There is no such file."))?;
    Ok(([(header::CONTENT_TYPE, kind)], text).into_response())
}
