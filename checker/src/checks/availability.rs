//! Checks that the service is available while no fault is active, and recovers after a fault is healed.
//!
//! An *outage* is an interval in which requests keep starting and none succeeds. It is a violation only if it lies
//! outside all fault windows, each extended by a recovery allowance, and lasts longer than an election or a slow disk
//! can explain. A gap between the requests themselves ends an outage, because then the harness stalled rather than the
//! service.
//!
//! The duration of outages during recovery is measured separately, as the RTO.

use crate::fault_windows::FaultWindow;
use crate::findings::ms;
use crate::verdict::Verdict;
use crate::violation::{Anomaly, Violation};
use std::time::Duration;

/// A request from a client or a probe. Times are in nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    pub begun: u64,
    /// The time at which the request succeeded, if it did.
    pub served: Option<u64>,
}

/// The availability check and its thresholds. It runs in O(n log n) for n attempts.
#[derive(Clone, Copy, Debug)]
pub struct Availability {
    /// Minimum duration of an outage that counts as a violation.
    pub outage: Duration,
    /// Grace period after a fault is healed, during which outages are not counted.
    pub recovery: Duration,
    /// Maximum gap between attempts within one outage. A longer gap ends the outage.
    pub silence: Duration,
}

/// An outage, from its first attempt to its last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Outage {
    from: u64,
    to: u64,
    attempts: u64,
}

impl Default for Availability {
    fn default() -> Self {
        Self {
            outage: Duration::from_secs(5),
            recovery: Duration::from_secs(15),
            silence: Duration::from_millis(2_500),
        }
    }
}

impl Availability {
    pub fn check(self, attempts: &[Attempt], faults: &[FaultWindow]) -> Verdict {
        let outages = self.outages(attempts, faults);
        let served = attempts.iter().filter(|attempt| attempt.served.is_some());
        let long: Vec<&Outage> = outages
            .iter()
            .filter(|outage| outage.length() >= nanos(self.outage))
            .collect();
        let longest = outages.iter().max_by_key(|outage| outage.length());
        let mut verdict = match long.iter().max_by_key(|outage| outage.length()) {
            Some(outage) => self.describe(outage, faults, long.len()).verdict(),
            None if attempts.is_empty() => Verdict::too_little_data("no request was attempted"),
            None => match never_recovered(attempts, faults) {
                Some(reason) => Verdict::too_little_data(reason),
                None => Verdict::valid(),
            },
        };
        verdict.witness.outages = Vec::from_iter(long.iter().map(|outage| crate::Outage {
            from_ms: ms(outage.from),
            to_ms: ms(outage.to),
            attempts: outage.attempts,
        }));
        verdict.counts.attempts = Some(attempts.len() as u64);
        verdict
            .with("served", served.count())
            .with(
                "longest_outage_ms",
                longest.map_or(0.0, |outage| ms(outage.length())),
            )
            .with("outage_limit_ms", ms(nanos(self.outage)))
            .with("recovery_limit_ms", ms(nanos(self.recovery)))
    }

    /// Returns the intervals outside fault windows in which attempts kept starting and none succeeded.
    fn outages(self, attempts: &[Attempt], faults: &[FaultWindow]) -> Vec<Outage> {
        let mut begun: Vec<u64> = attempts.iter().map(|attempt| attempt.begun).collect();
        begun.sort_unstable();
        let mut served: Vec<u64> = attempts
            .iter()
            .filter_map(|attempt| attempt.served)
            .collect();
        served.sort_unstable();
        let tolerated_intervals = self.tolerated_intervals(faults);
        let (mut outages, mut current_outage) = (Vec::new(), None::<Outage>);
        let (mut successes, mut interval) = (served.into_iter().peekable(), 0);
        for at in begun {
            let mut success = false;
            while successes.next_if(|success| *success <= at).is_some() {
                success = true;
            }
            while tolerated_intervals
                .get(interval)
                .is_some_and(|(_, to)| *to < at)
            {
                interval += 1;
            }
            let excused = tolerated_intervals
                .get(interval)
                .is_some_and(|(from, _)| *from <= at);
            let silent = current_outage.is_some_and(|outage| at - outage.to > nanos(self.silence));
            if success || excused || silent {
                outages.extend(current_outage.take());
            }
            if !excused {
                let outage = current_outage.get_or_insert(Outage {
                    from: at,
                    to: at,
                    attempts: 0,
                });
                outage.to = at;
                outage.attempts += 1;
            }
        }
        outages.extend(current_outage);
        outages
    }

    /// Returns the fault windows extended by the recovery allowance, with overlapping ones merged.
    fn tolerated_intervals(self, faults: &[FaultWindow]) -> Vec<(u64, u64)> {
        let mut spans: Vec<(u64, u64)> = faults
            .iter()
            .map(|fault| {
                let to = fault.to.unwrap_or(u64::MAX);
                (fault.from, to.saturating_add(nanos(self.recovery)))
            })
            .collect();
        spans.sort_unstable();
        let mut merged: Vec<(u64, u64)> = Vec::with_capacity(spans.len());
        for (from, to) in spans {
            match merged.last_mut().filter(|(_, end)| from <= *end) {
                Some((_, end)) => *end = to.max(*end),
                None => merged.push((from, to)),
            }
        }
        merged
    }

    fn describe(self, outage: &Outage, faults: &[FaultWindow], count: usize) -> Violation {
        let healed = faults.iter().filter_map(|fault| fault.to);
        let since = match healed.filter(|to| *to <= outage.from).max() {
            Some(healed) => format!(
                ", {:.1} s after the last fault was healed",
                ms(outage.from - healed) / 1e3
            ),
            None => String::new(),
        };
        let more = match count {
            1 => String::new(),
            n => format!(" ({n} such outages)"),
        };
        Anomaly::Outage.seen(format!("no request succeeded from {:.1} s to {:.1} s ({} attempts), although no fault was active{since}{more}",
            ms(outage.from) / 1e3,
            ms(outage.to) / 1e3,
            outage.attempts))
    }
}

impl Outage {
    fn length(&self) -> u64 {
        self.to - self.from
    }
}

/// Describes a run in which there were attempts after the last fault was healed, but none succeeded.
fn never_recovered(attempts: &[Attempt], faults: &[FaultWindow]) -> Option<String> {
    let healed = faults.iter().map(|fault| fault.to).max()??;
    let after = || attempts.iter().filter(|attempt| attempt.begun > healed);
    let last = after().map(|attempt| attempt.begun).max()?;
    let has_recovered = attempts
        .iter()
        .any(|attempt| attempt.served.is_some_and(|at| at > healed));
    (!has_recovered).then(|| {
        format!(
            "no request succeeded between the healing of the last fault at {:.1} s and the last attempt {:.1} s later; \
             it is unknown whether the service would have recovered",
            ms(healed) / 1e3,
            ms(last - healed) / 1e3
        )
    })
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Validity;

    const SECOND: u64 = 1_000_000_000;

    /// Returns ten attempts per second, each of which succeeds a millisecond later unless `down`.
    fn attempts(seconds: u64, down: impl Fn(u64) -> bool) -> Vec<Attempt> {
        (0..seconds * 10)
            .map(|tenth| tenth * SECOND / 10)
            .map(|begun| Attempt {
                begun,
                served: (!down(begun)).then_some(begun + 1_000_000),
            })
            .collect()
    }

    fn between(from: u64, to: u64) -> impl Fn(u64) -> bool {
        move |at| (from * SECOND..to * SECOND).contains(&at)
    }

    fn fault(from: u64, to: Option<u64>) -> FaultWindow {
        FaultWindow {
            kind: crate::history::faults::FaultKind::Partition,
            targets: vec!["n1".into()],
            from: from * SECOND,
            to: to.map(|to| to * SECOND),
            ends_servers: false,
        }
    }

    fn check(attempts: &[Attempt], faults: &[FaultWindow]) -> Verdict {
        Availability::default().check(attempts, faults)
    }

    #[test]
    fn an_outage_without_a_fault_is_a_violation_above_the_threshold() {
        let short = check(&attempts(60, between(10, 14)), &[]);
        assert_eq!(short.valid, Validity::Valid, "{}", short.reason);
        assert_eq!(short.details()["longest_outage_ms"], 4_000.0);
        let long = check(&attempts(60, between(10, 20)), &[]);
        assert_eq!(
            long.reason,
            "outage: no request succeeded from 10.0 s to 20.0 s (101 attempts), although no fault was active"
        );
    }

    #[test]
    fn a_fault_excuses_an_outage_until_its_recovery_deadline() {
        let fault = [fault(10, Some(15))];
        let in_time = check(&attempts(60, between(10, 30)), &fault);
        assert_eq!(in_time.valid, Validity::Valid, "{}", in_time.reason);
        let late = check(&attempts(60, between(10, 40)), &fault);
        assert!(
            late.reason
                .starts_with("outage: no request succeeded from 30.1 s to 40.0 s"),
            "{}",
            late.reason
        );
        assert!(
            late.reason
                .ends_with("15.1 s after the last fault was healed"),
            "{}",
            late.reason
        );
    }

    #[test]
    fn overlapping_fault_windows_are_merged() {
        let faults = [fault(10, Some(15)), fault(20, Some(40))];
        let verdict = check(&attempts(60, between(10, 50)), &faults);
        assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.reason);
    }

    #[test]
    fn a_stalled_harness_is_not_an_outage() {
        let mut sparse_attempts = attempts(60, between(10, 12));
        sparse_attempts.extend(
            attempts(90, between(0, 90))
                .iter()
                .filter(|a| a.begun % (4 * SECOND) == 0),
        );
        sparse_attempts.retain(|attempt| !between(11, 30)(attempt.begun));
        let verdict = check(&sparse_attempts, &[]);
        assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.reason);
    }

    #[test]
    fn the_verdict_is_unknown_if_the_service_has_not_recovered_when_the_run_ends() {
        let faults = [fault(10, Some(15))];
        let verdict = check(&attempts(20, between(10, 20)), &faults);
        assert_eq!(verdict.valid, Validity::Unknown);
        assert!(
            verdict.reason.contains("and the last attempt 4.9 s later"),
            "{}",
            verdict.reason
        );
        assert_eq!(check(&[], &faults).reason, "no request was attempted");
    }
}
