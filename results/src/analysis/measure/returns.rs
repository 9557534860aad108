//! Determines how a server caught up after a fault: from the log, from delta snapshots, or from a full snapshot. This
//! is derived from the differences between the counters in status samples.

use super::faults::{FaultLifecycle, FaultSummary};
use super::growth::{growth, increase};
use super::margin::Race;
use super::rejoin::{MIN_LOOP_INSTALLS, next_on};
use crate::records::recorded::Recorded;
use checker::history::observed::Sample;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// The write rate during a catch-up is measured over at least this many nanoseconds.
const MIN_RATE_TIME: u64 = 2_000_000_000;

/// The means by which a server caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CatchUpMethod {
    /// Log entries only.
    Log,
    /// Snapshots that contained only changes.
    Delta,
    /// At least one full snapshot.
    Full,
}

/// How one server caught up after one fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CatchUp {
    pub node: String,
    pub by: CatchUpMethod,
    /// Number of snapshots installed. `deltas` is how many of them contained only changes.
    pub images: u64,
    pub deltas: u64,
    /// The index that the last snapshot was a delta against, or null if it was a full one.
    pub base: Option<u64>,
    /// Bytes transferred for the snapshots, or 0 if not reported. `full_bytes` is what full snapshots would have taken.
    pub bytes: u64,
    pub full_bytes: u64,
    /// `bytes` divided by `full_bytes`.
    pub ratio: Option<f64>,
    #[serde(flatten)]
    pub race: Race,
}

impl CatchUp {
    /// Returns whether the server has installed one snapshot after another, and has not rejoined.
    pub(crate) fn is_loop(&self, fault: &FaultSummary) -> bool {
        let has_rejoined = (fault.rto.as_ref()).is_some_and(|rto| rto.rejoin_ms.is_some());
        self.images >= MIN_LOOP_INSTALLS && !has_rejoined
    }

    /// Returns its race. A server that does not count its snapshots has installed its only one within its catch-up.
    pub(crate) fn race_after(&self, fault: &FaultSummary) -> Race {
        let rejoin_ms = fault.rto.as_ref().and_then(|rto| rto.rejoin_ms);
        let mut race = self.race;
        if self.images == 1 {
            let times = race.install_s.into_iter();
            race.install_s = times.chain(rejoin_ms.map(|ms| ms / 1e3)).reduce(f64::min);
        }
        race
    }
}

impl CatchUpMethod {
    pub fn name(self) -> &'static str {
        match self {
            CatchUpMethod::Log => "log",
            CatchUpMethod::Delta => "delta",
            CatchUpMethod::Full => "full",
        }
    }
}

/// Returns how each target of a fault caught up before the next fault on that node. Catching up from the log is the
/// normal case, so it is listed only for faults that are meant to keep a server away for long.
pub(super) fn returns(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
) -> Vec<CatchUp> {
    if fault.effective.is_none() {
        return Vec::new();
    }
    let expected = fault.traits.keeps_away && fault.healed.is_some();
    let found = fault
        .targets
        .iter()
        .filter(|node| {
            reports_snapshots(recorded, node) || fault.healed_proof.contains_key("proved_by")
        })
        .map(|node| catch_up(recorded, lifecycles, fault, node));
    found
        .filter(|catch_up| catch_up.images > 0 || expected)
        .collect()
}

fn catch_up(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
    node: &str,
) -> CatchUp {
    let window = Window::new(recorded, lifecycles, fault, node);
    let snapshots = window.snapshots();
    let delta = |sample: &Sample| sample.snapshots_installed_delta;
    let deltas = growth(window.before, window.after.iter().copied(), delta).min(snapshots);
    let (mut bytes, mut full_bytes, mut base) = (0, 0, None);
    for sample in window.installs() {
        bytes += sample.snapshot_last_bytes;
        full_bytes += sample.snapshot_last_full_bytes;
        base = Some(sample.snapshot_last_base).filter(|base| *base > 0);
    }
    if bytes == 0 && snapshots > 0 {
        let received = |sample: &Sample| sample.snapshot_bytes_received;
        bytes = growth(window.before, window.after.iter().copied(), received);
    }
    CatchUp {
        node: node.to_owned(),
        by: match (snapshots, deltas) {
            (0, _) => CatchUpMethod::Log,
            (snapshots, deltas) if snapshots == deltas => CatchUpMethod::Delta,
            _ => CatchUpMethod::Full,
        },
        images: snapshots,
        deltas,
        base,
        bytes,
        full_bytes,
        ratio: (bytes > 0 && full_bytes > 0).then(|| bytes as f64 / full_bytes as f64),
        race: race(recorded, fault, node, &window).unwrap_or_default(),
    }
}

/// Returns what the servers show between a node's return and its last install, or `None` if it has not returned.
fn race(recorded: &Recorded, fault: &FaultLifecycle, node: &str, own: &Window<'_>) -> Option<Race> {
    let from = fault.returned()?;
    let installed_at = own.installs().map(|sample| sample.time);
    let installed_at = Vec::from_iter(installed_at.filter(|time| *time > from));
    let responded_at = own.after.iter().find(|sample| sample.time >= from)?.time;
    // A returning follower may depose the leader, and gets no snapshot until another one is elected.
    let leaders = recorded
        .samples
        .iter()
        .filter(|sample| sample.up && sample.role == "leader");
    let sender = leaders
        .clone()
        .rfind(|sample| Some(&sample.time) <= installed_at.first());
    let elected = sender.and_then(|sender| {
        let mut leaders = leaders.clone();
        leaders.find(|sample| (&sample.node, sample.term) == (&sender.node, sender.term))
    });
    let returned_at = elected.map_or(responded_at, |sample| sample.time.max(responded_at));
    let end = (returned_at + MIN_RATE_TIME).max(installed_at.last().copied().unwrap_or_default());
    let end = end.min(recorded.marks.load_end).min(fault.window_end);
    let others = |from: u64| {
        let samples = recorded.samples.iter();
        samples.filter(move |sample| {
            sample.up && sample.node != node && (from..=end).contains(&sample.time)
        })
    };
    let heads = others(returned_at).filter(|sample| sample.role == "leader");
    let heads = Vec::from_iter(heads.filter_map(|sample| Some((sample.time, sample.applied?))));
    // A log that has never been compacted says nothing about what is kept.
    let logs = others(fault.effective?).filter_map(|sample| {
        let first = sample.first_index.filter(|first| *first > 1)?;
        Some(sample.applied?.saturating_sub(first))
    });
    Some(Race {
        install_s: Race::install_time_s(returned_at, &installed_at),
        entries_per_s: Race::growth_per_s(&heads),
        retained_entries: logs.min(),
    })
}

/// Returns the number of snapshots that the targets received because of this fault.
pub(crate) fn snapshots(
    recorded: &Recorded,
    lifecycles: &[FaultLifecycle],
    fault: &FaultLifecycle,
) -> u64 {
    let node_snapshots = |node: &String| Window::new(recorded, lifecycles, fault, node).snapshots();
    fault.targets.iter().map(node_snapshots).sum()
}

/// The status samples of a node during the interval that is attributed to one fault.
struct Window<'a> {
    before: Option<&'a Sample>,
    after: Vec<&'a Sample>,
    /// The persistent snapshot count at the start of the window, or `None` if the server's count resets on restart.
    initial_count: Option<u64>,
    /// Snapshots that the fault itself counted. It keeps counting when another fault ends this window.
    proven: u64,
}

impl<'a> Window<'a> {
    fn new(
        recorded: &'a Recorded,
        lifecycles: &[FaultLifecycle],
        fault: &FaultLifecycle,
        node: &str,
    ) -> Self {
        let until = next_on(lifecycles, fault, node).unwrap_or(u64::MAX);
        let node_samples = || recorded.status_of(node);
        // Removing a node's data also resets its counters, so they start from zero when the fault is healed.
        let is_wiped = fault.traits.removes_data;
        let from = match (is_wiped, fault.heal) {
            (true, Some(heal)) => heal,
            _ => fault.effective.unwrap_or(fault.intend),
        };
        let mut before = node_samples().filter(|s| s.time <= from && !is_wiped);
        // If the two counters never differ, both reset on restart.
        let is_persistent = node_samples().any(|sample| {
            let total = sample.snapshots_installed_total;
            total.is_some() && total != sample.snapshots_installed
        });
        let initial_count = before
            .clone()
            .map(installed_count)
            .max()
            .unwrap_or_default();
        Self {
            initial_count: is_persistent.then_some(initial_count),
            proven: (fault.healed_proof.get("images_installed"))
                .and_then(serde_json::Value::as_u64)
                .unwrap_or_default(),
            before: before.next_back(),
            after: node_samples()
                .filter(|s| s.time > from && s.time < until)
                .collect(),
        }
    }

    fn snapshots(&self) -> u64 {
        self.sampled_snapshots().max(self.proven)
    }

    fn sampled_snapshots(&self) -> u64 {
        let Some(initial_count) = self.initial_count else {
            return growth(self.before, self.after.iter().copied(), installed_count);
        };
        // A server reports no count while it is loading, so use the highest one.
        let highest_count = self
            .after
            .iter()
            .map(|sample| installed_count(sample))
            .max();
        highest_count
            .unwrap_or_default()
            .saturating_sub(initial_count)
    }

    /// Returns the samples that show a newly installed snapshot.
    fn installs(&self) -> impl Iterator<Item = &'a Sample> {
        let (mut highest, mut last) = (self.initial_count, self.before);
        self.after.iter().copied().filter(move |sample| {
            let previous = last.replace(sample);
            match &mut highest {
                Some(highest) => {
                    let is_new = installed_count(sample) > *highest;
                    *highest = installed_count(sample).max(*highest);
                    is_new
                }
                None => increase(previous, sample, installed_count) > 0,
            }
        })
    }
}

/// Returns the samples of a node that are the first to count a snapshot, in the whole run.
pub(crate) fn installs<'a>(
    recorded: &'a Recorded,
    node: &'a str,
) -> impl Iterator<Item = &'a Sample> {
    let count = |sample: &Sample| sample.snapshots_installed.unwrap_or_default();
    let pairs = recorded.status_of(node).tuple_windows();
    pairs.filter_map(move |(before, sample)| {
        (increase(Some(before), sample, count) > 0).then_some(sample)
    })
}

/// Returns whether a node reports the snapshots that it received. If it does not, it is unknown how it caught up.
fn reports_snapshots(recorded: &Recorded, node: &str) -> bool {
    let mut node_samples = recorded.samples.iter().filter(|sample| sample.node == node);
    node_samples.any(|sample| sample.snapshots_installed.is_some())
}

/// Returns the number of installed snapshots, or 0 if the server does not report it.
pub(super) fn installed_count(sample: &Sample) -> u64 {
    sample
        .snapshots_installed_total
        .max(sample.snapshots_installed)
        .unwrap_or_default()
}
