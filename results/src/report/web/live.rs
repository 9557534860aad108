//! The page of a run in progress, with its progress, its faults so far and live plots. A script polls the same page and
//! updates what has changed. Without scripts, the page reloads itself.

use super::follow::Follow;
use super::row::{Row, State};
use super::{Section, encoded, with_head};
use crate::amounts::count;
use crate::plots;
use crate::report::document::figure;
use checker::history::faults::{FaultRecord, Step};
use maud::{Html, html};

/// Maximum number of faults to show, newest first.
const FAULTS_MAX: usize = 50;

/// The parts of a run's state that its records do not contain.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LiveState {
    /// Planned duration of the load phase, or 0 if unknown.
    pub planned_seconds: f64,
    /// A short description of the current phase.
    pub phase: String,
    /// Size of the history. `bytes_read` is how much of it has been read.
    pub bytes: u64,
    pub bytes_read: u64,
}

/// Renders the page, both during the run and after it has ended.
pub fn render(row: &Row, follow: &Follow, live_state: &LiveState) -> String {
    let live = row.state == State::Live;
    let extra_head = html! {
        @if live {
            noscript { meta http-equiv="refresh" content="3"; }
            script src="/assets/live.js" defer {}
        }
    };
    let content = html! {
        p.crumbs { a href="/" { "Runs" } " / " a href={ "/?name=" (encoded(&row.name)) } { (row.name) } " / " (row.id) }
        (fragment(row, follow, live_state))
    };
    with_head(
        &format!("{} {}", row.state.word(), row.name),
        Section::Runs,
        extra_head,
        content,
    )
}

/// Renders the part of the page that changes during the run.
fn fragment(row: &Row, follow: &Follow, known: &LiveState) -> Html {
    let elapsed = follow.newest as f64 / 1e9;
    let live = row.state == State::Live;
    html! {
        div #live data-state=(row.state.word()) {
            div.verdict { (row.state.badge()) h1 { (row.name) @if let Some(seed) = row.seed { " seed " (seed) } } }
            p.reason role="status" { (status_line(row, known)) }
            @if !live { p { a.button href={ "/run/" (row.id) } { "The run and its report" } } }
            @if known.planned_seconds > 0.0 {
                div.progress {
                    progress max=(known.planned_seconds) value=(elapsed.min(known.planned_seconds))
                        aria-label="Time under load" {}
                    span { (format!("{elapsed:.0} s of {:.0} s under load", known.planned_seconds)) }
                }
            }
            dl.facts {
                @for (name, value) in [
                    ("ok", count(follow.ok)), ("fail", count(follow.fail)), ("unknown", count(follow.unknown)),
                    ("ok per second, recently", format!("{:.0}", follow.rate())), ("system", row.system.clone()),
                    ("environment", row.environment.clone()), ("workload", row.workload.clone()),
                ] { div { dt { (name) } dd { (value) } } }
            }
            @if known.bytes_read < known.bytes {
                p.lead { "Read so far: " (format!("{:.0} %", known.bytes_read as f64 / known.bytes as f64 * 100.0)) " of the history." }
            }
            (charts(follow))
            (faults(follow))
            @if live { noscript { p { "This page reloads every three seconds. " a href="" { "Reload now" } } } }
        }
    }
}

fn status_line(row: &Row, known: &LiveState) -> String {
    match &row.state {
        State::Live => format!("The run is in progress: {}.", known.phase),
        State::Interrupted => {
            "The run was interrupted: it has no results, and no process is writing to it.".into()
        }
        State::Damaged(why) => format!("The run ended, but its results cannot be read: {why}"),
        State::Judged(valid) => format!("The run ended: {valid}."),
    }
}

fn charts(follow: &Follow) -> Html {
    html! {
        @if follow.ok + follow.fail + follow.unknown == 0 { p.lead { "No operation has completed yet." } }
        @else { @for plot in plots::growing(&follow.series(), &follow.faults) { (figure(&plot)) } }
    }
}

fn faults(follow: &Follow) -> Html {
    let intents: Vec<&FaultRecord> = follow
        .faults
        .iter()
        .filter(|record| record.step == Step::Intend)
        .collect();
    html! {
        section #faults {
            h2 { "Faults so far" }
            @if intents.is_empty() { p.lead { "None." } }
            @else {
                @if intents.len() > FAULTS_MAX { p.lead { "The newest " (FAULTS_MAX) " of " (intents.len()) "." } }
                div.scroll { table.fit {
                    thead { tr { th.n { "no." } th { "fault" } th { "nodes" } th.n { "started" } th.n { "effective" } th.n { "healed" } th { "" } } }
                    tbody { @for fault in intents.iter().rev().take(FAULTS_MAX) { (fault_row(fault, &follow.faults)) } }
                } }
            }
        }
    }
}

fn fault_row(intents: &FaultRecord, all: &[FaultRecord]) -> Html {
    let step = |step: Step| {
        all.iter()
            .find(|record| record.fault == intents.fault && record.step == step)
    };
    let at =
        |record: Option<&FaultRecord>| record.map_or("-".to_owned(), |record| seconds(record.time));
    let (effective, healed, failed) = (
        step(Step::Effective),
        step(Step::Healed),
        step(Step::Failed),
    );
    html! {
        tr {
            td.n { (intents.fault) } td { (intents.title()) }
            td { (intents.targets.join(" ")) } td.n { (seconds(intents.time)) }
            td.n { (at(effective)) } td.n { (at(healed)) }
            td { @match failed {
                Some(record) => { "failed: " (record.error.as_deref().unwrap_or("no reason given")) }
                None if effective.is_some() && healed.is_none() => strong { "active" },
                None => "",
            } }
        }
    }
}

fn seconds(nanoseconds: u64) -> String {
    format!("{:.2} s", nanoseconds as f64 / 1e9)
}
