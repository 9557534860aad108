//! Decides which refused calls can explain a failure.
//!
//! A call that affects data can explain any later failure. Programs routinely do without the other calls, so such a refusal
//! explains nothing unless the server stopped at it: soon after it, with no fault and no served request in between.
//!
//! The kernel refuses some calls without telling the disk. Their only trace is the error in the server's log or responses.

use super::{Refusal, SHARED};
use crate::run::checks::recovery::{SECOND, seconds};
use nix::errno::Errno;
use std::ops::RangeInclusive;

/// Maximum time that a server takes to stop at an error, and the harness to notice.
const STOP_TIME: u64 = 3 * SECOND;
/// A server that stops may serve requests for this long. Log lines, exits and outages are timed no more precisely.
pub(super) const TOLERANCE: u64 = SECOND / 2;

/// The errors of refused calls as the C library, Go, Rust, Python and Java print them, in lowercase.
const ERROR_TEXTS: [(Errno, &str); 5] = [
    (Errno::EOPNOTSUPP, "operation not supported"),
    (Errno::EOPNOTSUPP, "eopnotsupp"),
    (Errno::EOPNOTSUPP, "enotsup"),
    (Errno::ENOTTY, "inappropriate ioctl"),
    (Errno::ENOTTY, "enotty"),
];
/// The calls that the kernel refuses with `EOPNOTSUPP` on every FUSE file system.
pub(super) const UNSEEN_CALLS: &str = "fallocate with FALLOC_FL_COLLAPSE_RANGE or FALLOC_FL_INSERT_RANGE, ioctl(FS_IOC_FIEMAP) and RWF_NOWAIT";

/// Returns the error of a refused call that a text mentions.
pub(super) fn named_error(text: &str) -> Option<Errno> {
    let text = text.to_lowercase();
    let found = ERROR_TEXTS.iter().find(|(_, error)| text.contains(error));
    found.map(|(errno, _)| *errno)
}

pub(super) fn names_unsupported_call(text: &str) -> bool {
    named_error(text) == Some(Errno::EOPNOTSUPP)
}

/// The first time that a server logged or returned a text with the error of a refused call.
pub(super) struct ErrorReport {
    pub node: String,
    pub time: u64,
    pub errno: Errno,
    pub text: String,
}

/// An exit, a panic, a failed recovery or the beginning of an outage.
pub(super) struct Stop {
    /// `None` stands for the whole cluster.
    pub node: Option<String>,
    pub during: RangeInclusive<u64>,
}

/// What happened in a run, as far as it shows whether a server carried on after a refusal.
#[derive(Default)]
pub(super) struct Timeline {
    pub reports: Vec<ErrorReport>,
    pub stops: Vec<Stop>,
    pub fault_starts: Vec<u64>,
    /// The node and the invocation time of each operation that succeeded.
    pub served: Vec<(String, u64)>,
}

/// A refusal that can explain the failures from its time on.
#[derive(Debug)]
pub(super) struct Cause {
    pub node: String,
    pub time: u64,
    /// A clause that names the call.
    pub description: String,
}

/// Returns whether the disk of `owner` is one that a node uses. `None` stands for any node.
pub(super) fn is_disk_of(owner: &str, node: Option<&str>) -> bool {
    owner == SHARED || node.is_none_or(|node| node == owner)
}

impl Refusal {
    pub(super) fn describe(&self) -> String {
        let Self {
            node, call, path, ..
        } = self;
        let when = match self.time {
            0 => "before the load".into(),
            time => format!("at {}", seconds(time)),
        };
        format!(
            "the simulated disk of {node} refused {call} on `{path}` {when}, although ext4 accepts it"
        )
    }
}

impl Timeline {
    /// Returns the refusals that can explain a failure, those that the disks have recorded first.
    pub fn causes(&self, refusals: &[Refusal]) -> Vec<Cause> {
        let recorded = refusals.iter().filter(|refusal| {
            refusal.affects_data || self.stops_at(&refusal.node, refusal.time, 0)
        });
        let recorded = recorded.map(|refusal| Cause {
            node: refusal.node.clone(),
            time: refusal.time,
            description: refusal.describe(),
        });
        let fatal = self
            .reports
            .iter()
            .filter(|report| self.stops_at(&report.node, report.time, TOLERANCE));
        recorded
            .chain(fatal.filter_map(|report| report.cause(refusals)))
            .collect()
    }

    /// Returns whether a node stopped at something that happened at `time`, or up to `lateness` before it.
    fn stops_at(&self, node: &str, time: u64, lateness: u64) -> bool {
        self.stops.iter().any(|stop| {
            let (start, end) = (*stop.during.start(), *stop.during.end());
            let has_carried_on = |(server, invoked): &(String, u64)| {
                is_disk_of(node, Some(server)) && (time + TOLERANCE..start).contains(invoked)
            };
            is_disk_of(node, stop.node.as_deref())
                && (start.saturating_sub(STOP_TIME)..=end + lateness).contains(&time)
                && !self
                    .fault_starts
                    .iter()
                    .any(|fault| (time..start).contains(fault))
                && !self.served.iter().any(has_carried_on)
        })
    }
}

impl ErrorReport {
    /// Returns the refusal that this error can have come from.
    fn cause(&self, refusals: &[Refusal]) -> Option<Cause> {
        let Self {
            node,
            time,
            errno,
            text,
        } = self;
        let recorded = refusals.iter().rfind(|refusal| {
            is_disk_of(&refusal.node, Some(node))
                && refusal.errno == *errno as i32
                && refusal.time <= *time
        });
        let description = match recorded {
            Some(refusal) => refusal.describe(),
            None if *errno == Errno::EOPNOTSUPP => {
                format!(
                    "{node} reported `{text}`, and the simulated disk refuses {UNSEEN_CALLS}, although ext4 accepts them"
                )
            }
            None => return None,
        };
        Some(Cause {
            node: node.clone(),
            time: time.saturating_sub(TOLERANCE),
            description,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = SECOND / 1000;

    fn refusal(ms: u64, affects_data: bool) -> Refusal {
        Refusal {
            node: "n1".into(),
            time: ms * MS,
            call: "ioctl(FITRIM)".into(),
            path: "log".into(),
            errno: Errno::ENOTTY as i32,
            affects_data,
        }
    }

    fn exit(node: &str, ms: u64) -> Timeline {
        let (node, during) = (Some(node.into()), ms * MS..=ms * MS);
        Timeline {
            stops: vec![Stop { node, during }],
            ..Timeline::default()
        }
    }

    #[test]
    fn an_optional_call_is_a_cause_only_if_its_server_stopped_at_it() {
        let with_fault = |ms| Timeline {
            fault_starts: vec![ms * MS],
            ..exit("n1", 7000)
        };
        let with_request = |node: &str, ms| Timeline {
            served: vec![(node.into(), ms * MS)],
            ..exit("n1", 7000)
        };
        for (case, timeline, expected) in [
            ("an exit follows", exit("n1", 5100), true),
            ("nothing follows", Timeline::default(), false),
            ("the exit came first", exit("n1", 4990), false),
            ("the exit is much later", exit("n1", 9000), false),
            ("another server exits", exit("n2", 5100), false),
            ("a fault came in between", with_fault(6000), false),
            ("a fault came before both", with_fault(4900), true),
            ("the server carried on", with_request("n1", 6000), false),
            (
                "it served a request while stopping",
                with_request("n1", 5100),
                true,
            ),
            ("another server carried on", with_request("n2", 6000), true),
        ] {
            assert_eq!(
                !timeline.causes(&[refusal(5000, false)]).is_empty(),
                expected,
                "{case}"
            );
            assert_eq!(timeline.causes(&[refusal(5000, true)]).len(), 1, "{case}");
        }
    }

    #[test]
    fn an_error_that_a_server_stops_at_is_traced_to_a_refusal() {
        for (text, ms, refusals, expected) in [
            (
                "trim: Inappropriate ioctl for device",
                9000,
                &[refusal(0, false)][..],
                Some("FITRIM"),
            ),
            ("stty: Inappropriate ioctl for device", 9000, &[], None),
            (
                "stty: Inappropriate ioctl for device",
                9000,
                &[refusal(9500, false)],
                None,
            ),
            (
                "OSError: [Errno 95] Operation not supported",
                9100,
                &[],
                Some("COLLAPSE_RANGE"),
            ),
            ("operation not supported; falling back", 100, &[], None),
        ] {
            let mut timeline = exit("n1", 9000);
            let (node, errno) = ("n1".into(), named_error(text).unwrap());
            timeline.reports.push(ErrorReport {
                node,
                time: ms * MS,
                errno,
                text: text.into(),
            });
            let causes = timeline.causes(refusals);
            assert_eq!(causes.len(), usize::from(expected.is_some()), "{text}");
            assert!(
                expected.is_none_or(|call| causes[0].description.contains(call)),
                "{causes:?}"
            );
        }
    }
}
