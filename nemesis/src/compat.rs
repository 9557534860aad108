//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods. `fault`, `plan` and `runner` have the released structs, and convert them to their successors.
//! `explore` has the methods of the search that were replaced.

mod explore;
mod fault;
pub(crate) mod plan;
pub(crate) mod runner;

pub(crate) mod root {
    pub use super::fault::{check_schedule, create, create as of};
    pub use super::plan::Plan;
    pub use super::runner::{Summary, run, run_supervised};
    pub use crate::{Capabilities as Place, Capabilities as Surroundings, FaultTarget as Aim};
}

pub(crate) mod archive {
    pub use crate::archive::ArchiveVariant as Mishap;
}

pub(crate) mod capability {
    pub use super::fault::check_schedule;
    pub use crate::capability::Capabilities as Surroundings;
}

pub(crate) mod definition {
    pub use crate::definition::{Frequency as Rhythm, Lifetime as Lasts};
}

mod methods {
    use crate::capability::Capabilities;
    use crate::links::Shape;
    use crate::view::View;
    use testbed::Environment;

    impl Capabilities {
        #[deprecated(note = "use `from_environment`")]
        pub fn of(env: &dyn Environment) -> Self {
            Self::from_environment(env)
        }
    }

    impl Shape {
        #[deprecated(note = "use `min_nodes`")]
        pub fn least_nodes(self) -> usize {
            self.min_nodes()
        }
    }

    impl View {
        #[deprecated(note = "use `why_unhealthy`")]
        pub fn blemish(&self) -> Option<String> {
            self.why_unhealthy()
        }

        #[deprecated(note = "use `reports_roles`")]
        pub fn tells_leader(&self) -> bool {
            self.reports_roles()
        }

        #[deprecated(note = "use `why_unhealthy`")]
        pub fn why_not_whole(&self) -> Option<String> {
            self.why_unhealthy()
        }
    }
}
