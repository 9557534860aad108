//! What it means for a run that its clients reach the servers through ssh.
//!
//! The tunnels add their round trip to every time. A broken one looks like an outage, so the check `tunnel` makes the run unknown,
//! and its times are not used. What the servers did respond is checked as usual.

use crate::exit::Result;
use crate::progress::Progress;
use crate::run::checks::server_checks::AVAILABILITY;
use checker::{UnknownReason, Validity, Verdict};
use itertools::Itertools;
use results::lines::{Lines, read_lines};
use results::{MachineFailure, MachineFailureKind, Results, RunDir};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;
use testbed::{ConnectionOutage, Environment};

/// The name of the check. It is reported only if a tunnel has broken.
const CHECK: &str = "tunnel";
const FILE: &str = "tunnel-breaks.jsonl";

/// The remark about the first tunnels of this process. All its runs use the same machines.
static FIRST_REMARK: OnceLock<String> = OnceLock::new();

#[derive(Serialize, Deserialize)]
struct Break {
    description: String,
}

/// Returns a sentence on the figures that the tunnels affect, if there are any tunnels.
pub(crate) fn remark(environment: &dyn Environment) -> Option<String> {
    let round_trip =
        results::amounts::duration(1e3 * environment.tunnel_round_trip()?.as_secs_f64());
    Some(format!(
        "The clients reach the servers through ssh. Every latency and recovery time includes its round trip of {round_trip}, and a rate may be limited by it."
    ))
}

pub(crate) fn announce(environment: &dyn Environment, progress: &Progress) {
    if let Some(remark) = remark(environment) {
        progress.note(&remark);
        FIRST_REMARK.get_or_init(|| remark);
    }
}

/// Returns the remark for a report on all runs of this process, if they use tunnels.
pub(crate) fn first_remark() -> Option<&'static str> {
    FIRST_REMARK.get().map(String::as_str)
}

pub(crate) fn describe(outage: &ConnectionOutage) -> String {
    let duration = match outage.back {
        Some(back) => format!(" for {:.1} s", (back - outage.lost).as_secs_f64()),
        None => String::new(),
    };
    format!(
        "the tunnel to {} was broken{duration} ({})",
        outage.node, outage.why
    )
}

pub(crate) fn save(directory: &RunDir, environment: &dyn Environment) -> Result<()> {
    for outage in environment.tunnel_breaks() {
        Lines::open(directory.path().join(FILE))?.append(&Break {
            description: describe(&outage),
        })?;
    }
    Ok(())
}

/// Adds the check, if a tunnel has broken.
pub(crate) fn apply(verdicts: &mut BTreeMap<String, Verdict>, directory: &RunDir) {
    let path = directory.path().join(FILE);
    if path.exists() {
        let breaks = match read_lines::<Break>(&path) {
            Ok(breaks) => breaks.items.iter().map(|line| &line.description).join("; "),
            Err(error) => error.to_string(),
        };
        excuse(verdicts, &breaks);
    }
}

fn excuse(verdicts: &mut BTreeMap<String, Verdict>, breaks: &str) {
    let unknown = Verdict::unknown(
        UnknownReason::Other,
        format!("{breaks}, so the outages and times of this run may not be those of the store"),
    );
    if let Some(availability) = verdicts.get_mut(AVAILABILITY)
        && availability.valid == Validity::Invalid
    {
        *availability = unknown.clone();
    }
    verdicts.insert(CHECK.into(), unknown);
}

/// Returns the break of a tunnel as a failure of the machine, if there was one.
pub(crate) fn failure(verdicts: &BTreeMap<String, Verdict>) -> Option<MachineFailure> {
    let reason = &verdicts.get(CHECK)?.reason;
    Some(MachineFailure::new(
        MachineFailureKind::BrokenTunnel,
        reason,
    ))
}

/// Returns why the times of a run must not be used, if a tunnel has broken.
pub(crate) fn why_untimed(results: &Results) -> Option<&str> {
    Some(&results.checks.get(CHECK)?.reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_break_excuses_a_lack_of_responses_and_nothing_else() {
        let others = [
            "linearizable",
            "ledger",
            "crashes",
            "log-patterns",
            "replicas",
        ];
        let names = others.into_iter().chain([AVAILABILITY]);
        let mut verdicts =
            BTreeMap::from_iter(names.map(|name| (name.to_owned(), Verdict::invalid("wrong"))));
        excuse(&mut verdicts, "it broke");
        for (name, verdict) in &verdicts {
            let expected = if others.contains(&name.as_str()) {
                Validity::Invalid
            } else {
                Validity::Unknown
            };
            assert_eq!(verdict.valid, expected, "{name}");
        }
        assert!(verdicts.contains_key(CHECK));
    }
}
