//! Decides what follows an injection in a chain: another window, a change of leader, or nothing.

use super::window::{Reached, Window};
use crate::Stream;
use crate::explore::{Action, Phase};

/// After this many consecutive injections, only new and rare sites are armed. After twice as many, the chain ends.
const MAX_ROUTINE_INJECTIONS: usize = 3;
/// Maximum length of a chain in a coverage round. Each injection in it costs little more than one start of the server.
const MAX_COVERING_INJECTIONS: usize = 10;
/// How often the window after a crash arms ordinary sites. Making a follower lag is slow, so its catch-up is
/// interrupted more often than a recovery.
const CATCH_UP_CHAIN_PERCENT: u64 = 70;
const RECOVERY_CHAIN_PERCENT: u64 = 35;
/// How often the leader is replaced after a crash in a catch-up, because it would resend the same snapshot and so repair
/// the damage. That is most promising when the follower has just published a file by a rename.
const REPLACE_AFTER_RENAME_PERCENT: u64 = 80;
const REPLACE_PERCENT: u64 = 20;

/// Which of the windows that follow a crash arm ordinary sites.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Persistence {
    Sometimes,
    /// Also all that continue a catch-up, which is costly to reach.
    ThroughCatchUp,
    Always,
}

impl Persistence {
    pub fn max_injections(self) -> usize {
        match self {
            Self::Always => MAX_COVERING_INJECTIONS,
            _ => 2 * MAX_ROUTINE_INJECTIONS,
        }
    }
}

/// Decides whether the leader is replaced during this injection, which ends the chain.
pub(super) fn replaces_leader(
    window: &Window,
    reached: &Reached,
    persistence: Persistence,
    stream: &mut Stream,
) -> bool {
    let is_receiver_down = window.phase == Phase::CatchUp
        && persistence != Persistence::Always
        && !window.is_degraded
        && reached.action.is_crash()
        && reached.action != Action::PowerLossAll;
    let point = &reached.site.point;
    let percent = if !point.is_before() && point.operation() == "rename" {
        REPLACE_AFTER_RENAME_PERCENT
    } else {
        REPLACE_PERCENT
    };
    reached.action == Action::HoldLink || is_receiver_down && stream.below(100) < percent
}

/// Returns the window that follows a crash, and decides whether it arms only rare sites. Other actions end the chain.
pub(super) fn next_window(
    window: &Window,
    reached: Reached,
    injections: usize,
    persistence: Persistence,
    stream: &mut Stream,
) -> Option<Window> {
    if !reached.action.is_crash() {
        return None;
    }
    let mut next = window
        .continued()
        .unwrap_or_else(|| Window::recovery(reached.node));
    next.is_degraded = window.is_degraded;
    let is_catch_up = next.phase == Phase::CatchUp;
    let percent = if is_catch_up {
        CATCH_UP_CHAIN_PERCENT
    } else {
        RECOVERY_CHAIN_PERCENT
    };
    next.only_rare = match persistence {
        Persistence::Always => false,
        Persistence::ThroughCatchUp if is_catch_up => false,
        _ => injections >= MAX_ROUTINE_INJECTIONS || stream.below(100) >= percent,
    };
    Some(next)
}

#[cfg(test)]
mod tests {
    use super::Persistence::{Always, Sometimes, ThroughCatchUp};
    use super::*;
    use crate::explore::{Role, Site};

    fn reached(action: Action) -> Reached {
        let point = "after rename a -> b".parse().unwrap();
        let site = Site {
            phase: Phase::CatchUp,
            role: Role::Follower,
            point,
        };
        Reached {
            node: testbed::NodeId::new("n2"),
            site,
            action,
        }
    }

    fn catch_up() -> Window {
        Window::catch_up(testbed::NodeId::new("n2"), Role::Follower, 9)
    }

    #[test]
    fn only_a_crash_continues_a_chain_and_only_a_costly_catch_up_does_so_at_length() {
        let (steady, stream) = (
            Window::steady(Vec::new(), None),
            &mut Stream::derive(1, "test"),
        );
        let (recovery, catch_up) = (Phase::Recovery, &catch_up());
        for (window, action, persistence, expected) in [
            (&steady, Action::IoError, Always, None),
            (
                &steady,
                Action::Kill,
                ThroughCatchUp,
                Some((recovery, true)),
            ),
            (&steady, Action::Kill, Always, Some((recovery, false))),
            (
                catch_up,
                Action::Kill,
                Sometimes,
                Some((Phase::CatchUp, true)),
            ),
            (
                catch_up,
                Action::PowerLoss,
                ThroughCatchUp,
                Some((Phase::CatchUp, false)),
            ),
        ] {
            let next = next_window(
                window,
                reached(action),
                MAX_ROUTINE_INJECTIONS,
                persistence,
                stream,
            );
            assert_eq!(next.map(|next| (next.phase, next.only_rare)), expected);
        }
    }

    #[test]
    fn the_leader_is_never_replaced_when_that_would_cost_the_quorum() {
        let (mut degraded, stream) = (catch_up(), &mut Stream::derive(1, "test"));
        degraded.is_degraded = true;
        for (window, action, expected) in [
            (&degraded, Action::Kill, 0..=0),
            (&catch_up(), Action::PowerLossAll, 0..=0),
            (&catch_up(), Action::Kill, 60..=95),
            (&catch_up(), Action::HoldLink, 100..=100),
        ] {
            let draws =
                (0..100).filter(|_| replaces_leader(window, &reached(action), Sometimes, stream));
            assert!(expected.contains(&draws.count()), "{action}");
        }
    }
}
