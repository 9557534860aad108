//! What this crate shares with the other crates of shakedown only. Nothing here is stable (`docs/stability.md`).

pub use crate::explore::pace::WARM_UP;
pub use crate::explore::scheduler::RoundNeeds;

use crate::Kind;
use crate::explore::{Episode, Explorer, Hit};
use crate::scenario::Scenario;
use crate::scenario::draw::SnapshotRate;

/// Returns what an explorer needs of its round. `can_vary_snapshots` is whether the caller can set their interval,
/// `is_quiet` whether it pauses the load during recoveries, and `other_faults` the kinds that it may draw.
pub fn plan_round(
    explorer: &Explorer,
    can_vary_snapshots: bool,
    is_quiet: bool,
    other_faults: &[Kind],
) -> RoundNeeds {
    let state = explorer.state();
    let mut needs = state.scheduler.round_needs(&state.sites, other_faults);
    needs.has_rare_snapshots &= can_vary_snapshots;
    explorer.round().is_quiet = is_quiet;
    explorer.round().snapshots = match (can_vary_snapshots, needs.has_rare_snapshots) {
        (false, _) => SnapshotRate::Fixed,
        (true, false) => SnapshotRate::Frequent,
        (true, true) => SnapshotRate::Rare,
    };
    needs
}

/// Records a line that a server has logged during a round with these episodes. `kind` is its text without the parts that vary,
/// and `time` is in nanoseconds since the start of the run.
pub fn record_log_line(explorer: &Explorer, episodes: &[Episode], time: u64, kind: &str) {
    let has_begun = |episode: &&Episode| {
        (episode.schedule.first()).is_some_and(|fault| fault.start_ms <= time / 1_000_000)
    };
    let scenario = episodes
        .iter()
        .rfind(has_begun)
        .and_then(|episode| episode.scenario.as_ref());
    (explorer.state().scheduler).record_log_line(kind, scenario.map(Scenario::name));
}

/// Records a situation that an earlier search has reached.
pub fn remember_situation(explorer: &Explorer, name: &str) {
    explorer
        .state()
        .scheduler
        .situations
        .insert(name.to_owned());
}

/// Stops counting an injection as a try, because it got no verdict.
pub fn retract(explorer: &Explorer, hit: &Hit) {
    explorer.state().sites.retract_try(&hit.site, hit.action);
}
