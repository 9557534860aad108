//! Checks that no server exits unless a fault killed it, even if clients did not notice.
//!
//! An exit is expected if a fault that terminates processes targets that node, from the moment the fault is journaled
//! until it is healed. Servers must survive all other faults, such as partitions, pauses and disk faults.

use crate::UnknownReason;
use crate::fault_windows::FaultWindow;
use crate::findings::ms;
use crate::verdict::{Crash, Verdict};
use crate::violation::{Anomaly, Violation};

/// The exit of a server process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    pub node: String,
    /// The time at which the exit was detected, in nanoseconds since the start of the run.
    pub time: u64,
    /// The cause as far as it is known: the exit status and the last log lines.
    pub cause: String,
    /// Whether the server went down because its host or supervisor was lost, which is not the server's fault.
    pub with_host: bool,
}

/// Checks the exits of `servers` monitored processes. The verdict is unknown if none was monitored.
pub fn check(exits: &[Exit], faults: &[FaultWindow], servers: usize) -> Verdict {
    let excused = |exit: &Exit| {
        faults
            .iter()
            .any(|fault| fault.ends_servers && fault.hits(&exit.node) && fault.covers(exit.time))
    };
    let (lost, mut crashes): (Vec<&Exit>, Vec<&Exit>) = exits
        .iter()
        .filter(|exit| !excused(exit))
        .partition(|exit| exit.with_host);
    crashes.sort_by_key(|exit| exit.time);
    let mut verdict = match crashes.first() {
        Some(first) => describe(first, faults, crashes.len()).verdict(),
        None if !lost.is_empty() => Verdict::unknown(
            UnknownReason::Other,
            format!(
                "the server on {} went down with its machine by {:.1} s: {}",
                lost[0].node,
                ms(lost[0].time) / 1e3,
                lost[0].cause
            ),
        ),
        None if servers == 0 => Verdict::too_little_data("no server process was monitored"),
        None => Verdict::valid(),
    };
    verdict.witness.crashes = Vec::from_iter(crashes.iter().map(|exit| Crash {
        node: exit.node.clone(),
        time_ms: ms(exit.time),
        cause: exit.cause.clone(),
        error: None,
    }));
    verdict.counts.servers = Some(servers as u64);
    verdict.with("unexpected_exits", crashes.len())
}

fn describe(first: &Exit, faults: &[FaultWindow], count: usize) -> Violation {
    let mut violation = Anomaly::ServerCrash.seen(format!(
        "{} exited unexpectedly (detected at {:.1} s): {}",
        first.node,
        ms(first.time) / 1e3,
        first.cause
    ));
    let active_fault = faults.iter().find(|fault| fault.covers(first.time));
    if let Some(fault) = active_fault {
        violation.description +=
            &format!(" (during {} of {})", fault.kind, fault.targets.join(", "));
    }
    if count > 1 {
        violation.description += &format!(" ({count} unexpected exits in total)");
    }
    violation
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Validity;

    fn exit(node: &str, time: u64) -> Exit {
        Exit {
            node: node.into(),
            time,
            cause: "signal 6".into(),
            with_host: false,
        }
    }

    fn window(kind: &str, node: &str) -> FaultWindow {
        FaultWindow {
            kind: crate::history::faults::FaultKind::from_name(kind).unwrap(),
            targets: vec![node.into()],
            from: 10,
            to: Some(20),
            ends_servers: kind == "kill",
        }
    }

    #[test]
    fn only_a_killed_server_may_exit_and_only_during_the_fault() {
        let kill = [window("kill", "n1")];
        assert_eq!(check(&[exit("n1", 15)], &kill, 3).valid, Validity::Valid);
        for other in [exit("n2", 15), exit("n1", 21), exit("n1", 9)] {
            assert_eq!(check(&[other], &kill, 3).valid, Validity::Invalid);
        }
        let pause = [window("pause", "n1")];
        let verdict = check(&[exit("n1", 15), exit("n2", 12)], &pause, 3);
        assert_eq!(
            verdict.reason,
            "server crash: n2 exited unexpectedly (detected at 0.0 s): signal 6 (during pause of n1) (2 unexpected \
             exits in total)"
        );
        assert_eq!(verdict.details()["unexpected_exits"], 2);
    }

    #[test]
    fn a_lost_host_is_not_a_server_crash() {
        let lost = Exit {
            with_host: true,
            ..exit("n3", 15)
        };
        let verdict = check(std::slice::from_ref(&lost), &[], 3);
        assert_eq!(verdict.valid, Validity::Unknown);
        assert_eq!(
            verdict.reason,
            "the server on n3 went down with its machine by 0.0 s: signal 6"
        );
        let both = [lost, exit("n1", 16)];
        assert_eq!(check(&both, &[], 3).valid, Validity::Invalid);
    }

    #[test]
    fn the_verdict_is_unknown_without_servers() {
        assert_eq!(check(&[], &[], 3).valid, Validity::Valid);
        assert_eq!(check(&[], &[], 0).valid, Validity::Unknown);
    }
}
