//! Derives the state of the leader that gave the first wrong response.
//!
//! Many scenarios depose a leader, so a bug in that path shows in many of them. This state identifies it in all.

use super::{faults, violation};
use crate::analysis::measure::ms;
use crate::records::known::Responder;
use crate::records::recorded::Recorded;
use crate::records::story::{FaultEffect, StoryFault, ViolationKind};
use checker::Phase;
use checker::history::observed::Sample;

/// A status sample may show a new leader this long after its election.
const SAMPLING_DELAY_MS: f64 = 150.0;
/// A snapshot that is installed this soon after a response was being received during it.
const INSTALLATION_MS: f64 = 1_000.0;

impl Responder {
    /// Returns the state of the server that acknowledged the first lost write or served the stale read. That is `None`
    /// if it did not lead when the request arrived, or if it led a majority throughout.
    pub fn from_run(recorded: &Recorded) -> Option<Self> {
        let violation = violation::find(recorded).filter(|v| v.kind != ViolationKind::Other)?;
        let (node, end) = (violation.node?, violation.time_ms);
        let events = recorded.history.events.iter().rev();
        let mut earlier = events.skip_while(|event| {
            ms(event.time) > end
                || event.phase == Phase::Invoke
                || recorded.run.node_of_process(event.process.0) != Some(&node)
        });
        let process = earlier.next()?.process;
        let start = ms(earlier.find(|event| event.process == process)?.time);

        let samples = || recorded.samples.iter().filter(|sample| sample.up);
        let own = |limit: f64| samples().rfind(|s| s.node == node && ms(s.time) <= limit);
        let before = own(start).filter(|sample| leads(sample))?;
        let faults = faults::effective(recorded);
        let has_suffered = |effect: FaultEffect| {
            faults.iter().any(|fault| {
                (fault.effect == effect && fault.targets.contains(&node))
                    && (fault.from_ms < end && end_of(fault) > ms(before.time))
            })
        };
        if has_suffered(FaultEffect::Crash) {
            return None;
        }
        let is_deposed = samples().any(|other| {
            let is_newer = other.term > before.term || before.term == 0 && ms(other.time) > start;
            other.node != node
                && leads(other)
                && is_newer
                && ms(other.time) < end + SAMPLING_DELAY_MS
        });
        let installed = |sample: &Sample| sample.snapshots_installed.unwrap_or_default();
        let installs = installed(own(end + INSTALLATION_MS)?) > installed(before);
        let throughout = faults
            .iter()
            .filter(|f| f.from_ms < start && end_of(f) > end);
        let is_reachable = |peer: &&String| !throughout.clone().any(|f| separates(f, &node, peer));
        let nodes = &recorded.run.nodes;
        if 2 * nodes.iter().filter(is_reachable).count() <= nodes.len() {
            return Some(Self::MinorityLeader);
        }
        is_deposed.then(|| {
            if installs {
                Self::InstallingLeader
            } else if has_suffered(FaultEffect::Pause) {
                Self::ResumedLeader
            } else {
                Self::DeposedLeader
            }
        })
    }
}

fn leads(sample: &Sample) -> bool {
    sample.role == "leader"
}

fn end_of(fault: &StoryFault) -> f64 {
    fault.to_ms.unwrap_or(f64::INFINITY)
}

/// Returns whether a fault keeps a server from hearing a peer's responses.
fn separates(fault: &StoryFault, node: &String, peer: &String) -> bool {
    match fault.effect {
        FaultEffect::Crash | FaultEffect::Pause => peer != node && fault.targets.contains(peer),
        FaultEffect::CutLinks | FaultEffect::HeldLinks => (fault.links.iter())
            .any(|(from, to)| (from, to) == (node, peer) || (from, to) == (peer, node)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{inject, lose_write, report, run};
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_leader_that_has_lost_its_majority_or_its_term_has_a_state() {
        // The fault, whether n2 succeeds n1, and whether n1 then installs a snapshot.
        for (fault, is_deposed, installs, expected) in [
            (("kill", "n3", 9_000), false, false, None),
            (
                ("kill", "n2 n3", 9_000),
                false,
                false,
                Some(Responder::MinorityLeader),
            ),
            (("kill", "n2 n3", 4_000), false, false, None),
            (
                ("pause", "n1", 4_990),
                true,
                false,
                Some(Responder::ResumedLeader),
            ),
            (("pause", "n1", 4_990), false, false, None),
            (("kill", "n1", 4_990), true, false, None),
            (
                ("kill", "n3", 4_000),
                true,
                false,
                Some(Responder::DeposedLeader),
            ),
            (
                ("kill", "n3", 4_000),
                true,
                true,
                Some(Responder::InstallingLeader),
            ),
        ] {
            let (mut run, (kind, targets, healed_ms)) = (run(3), fault);
            inject(&mut run, kind, targets, 3_000..healed_ms, json!({}));
            report(
                &mut run,
                "n1",
                "leader",
                1,
                0..if targets == "n1" { 3_000 } else { 5_000 },
            );
            if is_deposed {
                report(&mut run, "n2", "leader", 2, 4_500..5_000);
            }
            report(&mut run, "n1", "follower", 2, 5_100..5_200);
            run.samples.last_mut().unwrap().status.snapshots_installed = Some(installs.into());
            lose_write(&mut run, 0, 5_000);
            assert_eq!(
                Responder::from_run(&run),
                expected,
                "{fault:?} {is_deposed}"
            );
            lose_write(&mut run, 2, 5_010);
            assert_eq!(Responder::from_run(&run), None, "n3 does not lead");
        }
    }
}
