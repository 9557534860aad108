//! The states in which a task can meet a server. The search tries to cover every pair of a task and a state.

use crate::FaultKind;
use crate::names::named;
use crate::scenario::draw::Conditions;

named! {
    /// The state of a task's target when the task begins. For a task without a target, it is that of any server.
    pub enum TargetState {
        Healthy = "healthy",
        Down = "down",
        Isolated = "isolated",
        /// It is being sent SIGTERM.
        Stopping = "stopping",
        /// It has been restarted, and has not been seen to respond yet.
        Recovering = "recovering",
        /// It is held at a file operation that only a catch-up has.
        Installing = "installing",
        /// It has been started as a new member, and is no learner yet.
        Joining = "joining",
        /// It has joined and responds, but has not been promoted.
        Learner = "learner",
    }
}

impl TargetState {
    pub(crate) fn is_possible(self, conditions: &Conditions) -> bool {
        let allows = |kind| conditions.nodes >= 3 && !conditions.unavailable.contains_key(&kind);
        match self {
            Self::Healthy | Self::Stopping | Self::Recovering => true,
            Self::Down => allows(FaultKind::Kill),
            Self::Isolated => allows(FaultKind::Partition),
            Self::Installing => allows(FaultKind::DiskSlow) && !conditions.promises.is_partial,
            Self::Joining => allows(FaultKind::Members) || allows(FaultKind::Wipe),
            Self::Learner => allows(FaultKind::Members) && conditions.promises.has_learners,
        }
    }
}
