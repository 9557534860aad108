//! The summary of a run for lists. Thousands are kept in memory, so it holds metrics but no history.

use crate::analysis::measure::Results;
use crate::analysis::statistics::censored::Reading;
use crate::metrics;
use crate::records::recorded::Run;
use crate::report::document::{Tone, badge, badged};
use crate::suite::{Outcome, Resolution};
use checker::Validity;
use maud::{Html, html};

/// The state of a run.
#[derive(Clone, Debug, PartialEq)]
pub enum State {
    /// The run was checked, with this verdict.
    Judged(Validity),
    /// A process is still writing the run.
    Live,
    /// The run did not finish, and no process is writing it.
    Interrupted,
    /// The results cannot be read, for the given reason.
    Damaged(String),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The run directory relative to the run store, which also identifies the run in URLs.
    pub id: String,
    pub state: State,
    pub name: String,
    pub system: String,
    pub environment: String,
    pub workload: String,
    pub nemesis: Vec<String>,
    pub seed: Option<u64>,
    /// Start time in UTC, in RFC 3339 format, or empty if unknown.
    pub started: String,
    pub measured: Option<Measured>,
    /// The directory of the suite run that this run belongs to.
    pub night: Option<String>,
    /// The reason why the suite counts this run as failed, if its own verdict does not show that.
    pub missed: Option<String>,
    pub is_rerun: bool,
}

/// The metrics of a checked run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Measured {
    pub faults: usize,
    pub faults_effective: usize,
    /// The median RTO, formatted for display.
    pub rto: String,
    pub rpo_lost: Option<u64>,
    pub load_seconds: f64,
    /// The values of all metrics, in the order of [`metrics::ALL`].
    pub metrics: Vec<Option<Reading>>,
    pub resolution: Resolution,
}

impl State {
    /// Returns the value by which the verdict filter selects this state.
    pub fn word(&self) -> &'static str {
        match self {
            State::Judged(Validity::Valid) => "valid",
            State::Judged(Validity::Invalid) => "invalid",
            State::Judged(Validity::Unknown) => "unknown",
            State::Live => "live",
            State::Interrupted => "interrupted",
            State::Damaged(_) => "damaged",
        }
    }

    pub const NAMES: [&'static str; 6] = [
        "valid",
        "invalid",
        "unknown",
        "live",
        "interrupted",
        "damaged",
    ];

    pub(crate) fn badge(&self) -> Html {
        match self {
            State::Judged(valid) => badge(*valid),
            State::Live => {
                html! { span.badge.live { span.sign aria-hidden="true" { "●" } " LIVE" } }
            }
            State::Interrupted => {
                html! { span.badge.unknown { span.sign aria-hidden="true" { "‖" } " INTERRUPTED" } }
            }
            State::Damaged(why) => {
                html! { span.badge.unknown title=(why) { span.sign aria-hidden="true" { "!" } " DAMAGED" } }
            }
        }
    }
}

impl Row {
    pub(crate) const MISSED: &'static str = "missed";

    /// Returns the value by which the verdict filter selects this run.
    pub(crate) fn word(&self) -> &'static str {
        self.missed
            .as_ref()
            .map_or(self.state.word(), |_| Self::MISSED)
    }

    pub(crate) fn badge(&self) -> Html {
        match &self.missed {
            Some(why) => html! { span title=(why) { (badged(Tone::Bad, Outcome::Missed)) } },
            None => self.state.badge(),
        }
    }

    /// Creates the row of a run with results.
    pub fn from_results(id: &str, results: &Results) -> Self {
        let effective = results.faults.iter().filter(|fault| fault.effective);
        let measured = Measured {
            resolution: Resolution::from_results(results),
            faults: results.faults.len(),
            faults_effective: effective.count(),
            rto: results.format_probed_reading(results.rto.all.first_write.p50()),
            rpo_lost: results.rpo.measured.then_some(results.rpo.lost),
            load_seconds: results.load_seconds(),
            metrics: metrics::ALL
                .iter()
                .map(|metric| metric.reading(results))
                .collect(),
        };
        Self {
            system: results.system.clone(),
            workload: results.workload.clone(),
            nemesis: results.nemesis.clone(),
            seed: Some(results.seed),
            measured: Some(measured),
            ..Self::without_results(id, State::Judged(results.valid), &results.run)
        }
    }

    /// Creates the row of a run without results from its spec.
    pub fn without_results(id: &str, state: State, run: &Run) -> Self {
        let parts = Vec::from_iter(id.rsplit('/'));
        let name = match parts[..] {
            // The runs of an exploration are named after their part in it.
            [_, "round", "runs", _, test, ..] => format!("{test}: round of the search"),
            [_, "finding", "runs", _, test, ..] => format!("{test}: attempt to reduce a finding"),
            _ => crate::amounts::or_else(&run.name, parts.get(1).unwrap_or(&id)),
        };
        Self {
            id: id.to_owned(),
            state,
            name,
            system: run.system.clone(),
            environment: run.environment.clone(),
            workload: run.workload.clone(),
            nemesis: run.nemesis.clone(),
            seed: (!run.system.is_empty()).then_some(run.seed),
            started: run.started.clone(),
            measured: None,
            night: None,
            missed: None,
            is_rerun: false,
        }
    }

    /// Returns the sort key: the start time, or else the time in the directory name.
    pub fn moment(&self) -> (String, &str) {
        let digits = |text: &str| -> String { text.chars().filter(char::is_ascii_digit).collect() };
        let leaf = self.id.rsplit('/').next().unwrap_or_default();
        let mut moment = if self.started.is_empty() {
            digits(leaf)
        } else {
            digits(&self.started)
        };
        moment.truncate(14);
        (moment, &self.id)
    }

    /// Formats the start time in UTC, to the second.
    pub fn began(&self) -> String {
        match self.started.get(..19) {
            Some(second) => second.replace('T', " "),
            None => "-".to_owned(),
        }
    }

    /// Returns whether a searchable field contains this lowercase term.
    pub(crate) fn mentions(&self, lower: &str) -> bool {
        let seed = self.seed.map(|seed| seed.to_string());
        [
            &self.id,
            &self.name,
            &self.system,
            &self.workload,
            &self.environment,
        ]
        .into_iter()
        .chain(&self.nemesis)
        .chain(&seed)
        .any(|text| text.to_lowercase().contains(lower))
    }
}
