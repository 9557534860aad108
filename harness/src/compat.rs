//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods. The files in `compat/` have the released structs, which cannot get new fields, and the functions
//! that take them. Each converts its arguments and calls a private successor.

/// Implements `From` in both directions between a released struct and its successor, by converting each field.
macro_rules! convert_fields {
    ($released:ty, $current:ty: $($field:ident)+) => {
        convert_fields!($released => $current: $($field)+);
        convert_fields!($current => $released: $($field)+);
    };
    ($from:ty => $to:ty: $($field:ident)+) => {
        impl From<$from> for $to {
            fn from(value: $from) -> Self {
                Self { $($field: value.$field.into()),+ }
            }
        }
    };
}

mod comparison;
mod environment;
pub mod matrix;
pub(crate) mod queue;
mod runs;
mod shrink;
pub(crate) mod spec;
pub(crate) mod suite;
mod sweep;
pub(crate) mod tuning;

/// Converts each item of a list.
fn convert_all<A: Clone, B: From<A>>(items: &[A]) -> Vec<B> {
    items.iter().cloned().map(B::from).collect()
}

pub(crate) mod root {
    pub use crate::campaigns::{compare, merge, part, shrink, suite, sweep, tune};
}

pub(crate) mod campaigns {
    pub use crate::campaigns::{ConsecutiveErrors as Unmade, lock as hold, new_dir as new_folder};
}

pub(crate) mod campaigns_compare {
    pub use crate::campaigns::compare::alignment as alike;
}

pub(crate) mod campaigns_compare_alignment {
    pub use super::comparison::{align, align as make_alike, faults};
}

pub(crate) mod campaigns_compare_interleaved {
    pub use super::comparison::{Pair, Rounds, Store, Variant};
}

pub(crate) mod campaigns_compare_origin {
    pub use crate::campaigns::compare::origin::CellInterval as Served;
}

pub(crate) mod campaigns_compare_subject {
    pub use crate::campaigns::compare::subject::LoadedSide as Read;
}

pub(crate) mod campaigns_shrink {
    pub use super::shrink::{
        Attempt, PendingCandidate, PendingCandidate as Unanswered, Search, Shrunk, reduce,
    };
    pub use crate::campaigns::shrink::storage as kept;
    pub use crate::campaigns::shrink::{
        AttemptEnd as Ended, SearchLimits as Limits, StopReason as Why,
    };
}

pub(crate) mod campaigns_shrink_attempts {
    pub use super::shrink::Attempt;
    pub use crate::campaigns::shrink::attempts::AttemptEnd as Ended;
}

pub(crate) mod campaigns_shrink_storage {
    pub use super::shrink::{base, save, save as keep, write};
}

pub(crate) mod campaigns_shrink_reduce {
    pub use super::shrink::{PendingCandidate, PendingCandidate as Unanswered, reduce};
}

pub(crate) mod campaigns_shrink_search {
    pub use super::shrink::{Search, Shrunk, describe_size, describe_size as in_words};
    pub use crate::campaigns::shrink::search::{SearchLimits as Limits, StopReason as Why};
}

pub(crate) mod campaigns_suite {
    pub use crate::campaigns::suite::{
        latest_suite_runs as latest_nights, refresh_after_removal as tell_removed,
        write_index as show_nights, write_reports as show,
    };

    pub use super::matrix;
    pub use super::suite::{Suite, Test};
}

pub(crate) mod campaigns_suite_board {
    pub use crate::campaigns::suite::board::KnownViolation as Known;
}

pub(crate) mod campaigns_suite_choice {
    pub use super::suite::{SchedulerState, SchedulerState as Standing, takes};
    pub use crate::campaigns::suite::choice::NextRun as Next;
}

pub(crate) mod campaigns_suite_github {
    pub use crate::campaigns::suite::github::report as tell;
}

pub(crate) mod campaigns_suite_runner {
    pub use super::suite::{Runner, plan};
    pub use crate::campaigns::suite::runner::{
        FinishedSuiteRun as Done, approximate_duration as rough,
    };
}

pub(crate) mod campaigns_sweep {
    pub use super::sweep::{SweepEngine, SweepEngine as Engine, estimate};
    pub use crate::campaigns::sweep::SweepEnd as Ended;
    pub use crate::campaigns::sweep::{executor as maker, shared_setup as common};
    pub use crate::campaigns::vary as axes;
}

pub(crate) mod campaigns_sweep_grid {
    pub use super::sweep::{Grid, Point, grid};
}

pub(crate) mod campaigns_sweep_shared_setup {
    pub use crate::campaigns::sweep::shared_setup::SharedSetup as Common;
}

pub(crate) mod campaigns_sweep_executor {
    pub use crate::campaigns::sweep::executor::{RunExecutor as Maker, RunRequest as Wanted};
}

pub(crate) mod campaigns_sweep_queue {
    pub use super::queue::{
        contribution, contribution as brought, relative_half_width, relative_half_width as reach,
    };
    pub use super::sweep::{by_need, extra_runs, extra_runs as makeup, next, planned};
}

pub(crate) mod campaigns_sweep_shared {
    pub use super::sweep::{PlannedRun, PlannedRun as SharedRun, RunSegment, RunSegment as Piece};
    pub use crate::campaigns::sweep::shared::MAX_LOAD_TIME as LONGEST;
}

pub(crate) mod campaigns_sweep_spec {
    pub use crate::campaigns::sweep::spec::ScenarioSpec as Planned;
}

pub(crate) mod campaigns_tune {
    pub use super::tuning::{TuneEngine, TuneEngine as Engine, plan, steps};
}

pub(crate) mod campaigns_vary {
    pub use super::sweep::apply;
}

pub(crate) mod cli {
    pub use crate::flags::{
        CheckLimits as Limits, Deployment, Input, Output, RunsDir as Store, override_with,
    };
}

pub(crate) mod commands {
    pub use crate::cli::run;
}

pub(crate) mod flags {
    pub use crate::flags::{ReportFiles as Pages, RunsDir as RunsFolder};
}

pub(crate) mod log {
    pub use crate::log::redirect_to as to;
}

pub(crate) mod progress {
    pub use crate::progress::ProgressState as Now;
}

pub(crate) mod run {
    pub use super::runs::test;
    pub use crate::run::{evaluation as judge, watchdog as watched};
    pub use crate::spec::stored;
}

pub(crate) mod run_evaluation {
    pub use super::runs::{check_run, check_run as judge};
    pub use crate::run::evaluation::{
        CheckedRun as Judged, measure_interval as judge_stretch, total_time_limit as time_of,
        write_reports as show,
    };
}

pub(crate) mod run_machines {
    pub use super::runs::machines::{check, open, open_for};
}

pub(crate) mod run_online {
    pub use crate::run::online::OnlineCheckers as Online;
}

pub(crate) mod run_prefill {
    pub use super::runs::prefill::{run, run_with_progress, run_with_progress as shown};
}

pub(crate) mod run_prepare {
    pub use super::environment::create as environment;
    pub use super::runs::{
        Prepared, ValidatedSpec, ValidatedSpec as Checked, check, plan, requested_environment,
        requested_environment as wanted,
    };
}

pub(crate) mod run_program {
    pub use crate::run::program::built_in as carried;
}

pub(crate) mod run_servers {
    pub use crate::run::servers::{require as of, startup_timeout as answer_within};
}

pub(crate) mod run_session {
    pub use super::runs::{choose, enter_environment, enter_environment as settle, within};
    pub use crate::run::session::EnvironmentEntry as Settled;
}

pub(crate) mod run_vagrant {
    pub use crate::run::vagrant::{directory as folder, halt_started_machines as leave_as_found};
}

pub(crate) mod run_watchdog {
    pub use crate::run::watchdog::{
        WatchdogStop as End, peak_resident_bytes as held_at_most, resident_bytes as held,
    };
}

pub(crate) mod run_workload {
    pub use crate::run::workload::defaults_for as usual;
}

pub(crate) mod run_store {
    pub use crate::run_store::walk as folders;
}

pub(crate) mod serve_store {
    pub use crate::serve::store::Listing as Found;
}

pub(crate) mod spec_files {
    pub use super::spec::{save, save as keep};
}

pub(crate) mod spec_repeat {
    pub use super::spec::Repeat;
}

pub(crate) mod spec_stored {
    pub use super::spec::{StoredSpec, StoredSpec as Stored};
}

pub(crate) mod watch_recent {
    pub use crate::watch::recent::ServiceLevel as Level;
}

pub(crate) mod watch_status {
    pub use crate::watch::recent::Recent as Newest;
}

mod methods {
    use super::runs::{Prepared, ValidatedSpec};
    use super::spec::{Repeat, Spec, StoredSpec};
    use super::sweep::{PlannedRun, Point, RunSegment};
    use crate::campaigns::ConsecutiveErrors;
    use crate::campaigns::compare::origin::{Origin, Origins};
    use crate::campaigns::sweep::queue::Task;
    use crate::campaigns::sweep::shared_setup::SharedSetup;
    use crate::campaigns::sweep::spec::SweepSpec;
    use crate::campaigns::tune::design::Candidates;
    use crate::exit::{Failure, Result};
    use crate::interpreter::Recorder;
    use crate::interrupt::Interrupt;
    use crate::run_store::Contents;
    use crate::serve::store::Id;
    use crate::watch::Observation;
    use crate::watch::recent::Recent;
    use checker::history::Event;
    use results::records::run_dir::RunDir;
    use results::records::sweep::Scenario;
    use results::{Results, RunInterval};
    use std::fmt;
    use std::path::{Path, PathBuf};
    use std::time::Duration;
    use systems::System;

    impl ConsecutiveErrors {
        #[deprecated(note = "use `should_stop`")]
        pub fn is_too_much(&mut self, executed: bool) -> bool {
            self.should_stop(executed)
        }
    }

    impl Origins {
        #[deprecated(note = "use `origin_of`")]
        pub fn of(&mut self, run: &Path) -> Result<Origin> {
            self.origin_of(run)
        }
    }

    impl SharedSetup {
        #[deprecated(note = "use `from_spec`")]
        pub fn of(spec: &Spec, scenario: Scenario, system: &dyn System) -> Option<Self> {
            Self::from_spec(spec, scenario, system)
        }
    }

    impl Candidates {
        #[deprecated(note = "use `for_system`")]
        pub fn of(system: &dyn System) -> Self {
            Self::for_system(system)
        }
    }

    impl Failure {
        #[deprecated(note = "use `context`")]
        pub fn of(self, what: impl fmt::Display) -> Self {
            self.context(what)
        }
    }

    impl Recorder {
        #[deprecated(note = "use `subscribe`")]
        pub fn judged_by(&mut self, take: impl Fn(&Event) -> bool + Send + 'static) {
            self.subscribe(take)
        }

        #[deprecated(note = "use `flush_if_due`")]
        pub fn keep_up(&mut self) -> Result<()> {
            self.flush_if_due()
        }
    }

    impl Interrupt {
        #[deprecated(note = "use `wait`")]
        pub async fn comes(&self) {
            self.wait().await
        }
    }

    impl ValidatedSpec {
        #[deprecated(note = "use `print_differences`")]
        pub fn tell_differences(&self, path: &Path) {
            self.print_differences(path)
        }
    }

    impl Prepared {
        #[deprecated(note = "use `remote_environment`")]
        pub fn elsewhere(&self) -> Option<&str> {
            self.remote_environment()
        }
    }

    impl Contents {
        #[deprecated(note = "use `detect`")]
        pub fn of(directory: &Path) -> Self {
            Self::detect(directory)
        }
    }

    impl Repeat {
        #[deprecated(note = "use `load`")]
        pub fn of(text: &str, path: &Path) -> Option<Self> {
            Self::load(text, path)
        }
    }

    impl StoredSpec {
        #[deprecated(note = "use `save`")]
        pub async fn keep(&self, folder: &RunDir) -> Result<()> {
            self.save(folder).await
        }
    }

    impl Recent {
        #[deprecated(note = "use `observe`")]
        pub fn see(&self, observation: &Observation) {
            self.observe(observation)
        }
    }

    impl crate::serve::store::Store {
        #[deprecated(note = "use `directory`")]
        pub fn folder(&self, id: &Id) -> Option<PathBuf> {
            self.directory(id)
        }
    }

    impl<'a> PlannedRun<'a> {
        #[deprecated(note = "use `shared`")]
        pub fn choose(
            sweep: &SweepSpec,
            tasks: &[(&'a Point, Task)],
            write_per_s: Option<f64>,
            max: Duration,
            seed: u64,
        ) -> Option<Self> {
            Self::shared(sweep, tasks, write_per_s, max, seed)
        }
    }

    impl RunSegment<'_> {
        #[deprecated(note = "use `interval`")]
        pub fn stretch(&self, results: &Results) -> Option<RunInterval> {
            self.interval(results)
        }
    }
}
