//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods. The modules in `compat/` keep the released analyses, and convert between their records and an
//! experiment.

pub mod plots;
pub(crate) mod recommendation;
pub(crate) mod released_json;
pub(crate) mod reports;
pub(crate) mod sweep;
pub mod tune;
pub(crate) mod tunings;

pub(crate) mod root {
    pub use crate::{LedgerMetrics as LedgerFigures, RunDir as Folder, RunInterval as Stretch};
    pub use crate::{dir_lock as hold, run_dir as folder};
}

pub(crate) mod amounts {
    pub use crate::amounts::pluralize as several;
}

pub(crate) mod analysis_compare_headline {
    pub use crate::analysis::compare::headline::shared_by as of;
}

pub(crate) mod analysis_measure {
    pub use crate::analysis::measure::{
        CatchUp as Return, CatchUpMethod as By, CheckpointMetrics as CheckpointFigures,
        FaultLifecycle as FaultLife, MilestoneKind as Moment, lifecycles as lives,
    };
}

pub(crate) mod analysis_metrics {
    pub use crate::analysis::metrics::format_in_sentence as said;
}

pub(crate) mod analysis_statistics_change {
    pub use crate::analysis::statistics::change::MIN_SEGMENT as SHORTEST;
}

pub(crate) mod analysis_statistics_family {
    pub use crate::analysis::statistics::family::min_p_value as least_p;
}

pub(crate) mod analysis_statistics_student {
    pub use crate::analysis::statistics::student::{cdf as below, mean_interval as of_mean};
}

pub(crate) mod analysis_suite {
    pub use crate::analysis::suite::failures as reds;
}

pub(crate) mod analysis_suite_expect {
    pub use crate::analysis::suite::expect::ThresholdResult as Gate;
}

pub(crate) mod analysis_suite_failures {
    pub use crate::analysis::suite::failures::TestFailure as Red;
}

pub(crate) mod analysis_suite_regression {
    pub use crate::analysis::suite::regression::RegressionStatus as Watch;
}

pub(crate) mod analysis_suite_summary {
    pub use crate::analysis::suite::summary::TestSummary as Tested;
}

pub(crate) mod analysis_sweep {
    pub use crate::analysis::sweep::{
        CheckedCandidate as Judged, CurveCell as Place, MIN_SAMPLES_FOR_P95 as ENOUGH,
    };
}

pub(crate) mod analysis_trials {
    pub use crate::analysis::trials::{MIN_PAIRS as FEWEST, SUFFICIENT_PAIRS as ENOUGH};
}

pub(crate) mod analysis_tune {
    pub use crate::analysis::tune::TuningResult as Answer;
    pub use crate::analysis::tune::{
        ControlledExperiment as Controlled, Extrapolation as Beyond, SettingRuns as Tried,
        VariantResult as Tested,
    };
}

pub(crate) mod records {
    pub use crate::records::{dir_lock as hold, run_dir as folder, run_interval as stretch};
}

pub(crate) mod records_run_dir {
    pub use crate::records::lines::{Lines, Read, read_lines};
    pub use crate::records::run_dir::RunDir as Folder;
}

pub(crate) mod records_dir_lock {
    pub use crate::records::dir_lock::DirLock as Hold;
}

pub(crate) mod records_recorded {
    pub use crate::records::recorded::LedgerMetrics as LedgerFigures;
}

pub(crate) mod records_run_interval {
    pub use crate::records::run_interval::RunInterval as Stretch;
}

pub(crate) mod records_suite {
    pub use crate::records::suite::{
        FailingSeed as Failing, RunOutcome as Ended, RunReason as Because,
        ShrinkResult as Smallest, SuiteDir as Place, SuiteDir as SuiteFolder, SuiteRunDir as Night,
        ThresholdResult as Gate,
    };
}

pub(crate) mod records_suite_record {
    pub use crate::records::suite::record::{
        FailingSeed as Failing, RunOutcome as Ended, RunReason as Because,
        ShrinkResult as Smallest, ThresholdResult as Gate,
    };
}

pub(crate) mod records_suite_store {
    pub use crate::records::suite::store::SuiteDir as Place;
    pub use crate::records::suite::store::{
        SuiteDir as SuiteFolder, SuiteRunDir as Night, suite_runs as nights,
    };
}

pub(crate) mod records_sweep {
    pub use crate::records::sweep::{CalibrationRun as Calibrated, WaitTime as Waited};
}

pub(crate) mod records_tune {
    pub use crate::records::tune::BASELINE as TODAY;
}

pub(crate) mod report_document {
    pub use crate::report::document::KeyMetric as Figure;
    pub use crate::report::document::SpanStyle as Look;
}

pub(crate) mod report_plots {
    pub use crate::report::plots::Plot as Picture;
}

pub(crate) mod report_plots_sweep {
    pub use crate::report::plots::sweep::format_interval as interval_words;
}

pub(crate) mod report_suite {
    pub use crate::report::suite::overview as nights;
}

pub(crate) mod report_suite_overview {
    pub use crate::report::suite::overview::RECENT_SUITE_RUNS as NIGHTS;
}

pub(crate) mod report_table {
    pub use crate::amounts::{count, duration, percent, size};
}

pub(crate) mod report_web {
    pub use crate::report::web::suite_runs as nights;
    pub use crate::report::web::{REPORT_POLICY as POLICY_OF_REPORTS, Section as Place};
}

pub(crate) mod report_web_live {
    pub use crate::report::web::live::LiveState as Circumstances;
}

pub(crate) mod suite {
    pub use crate::suite::overview as nights;
}

mod methods {
    use crate::analysis::measure::{Distribution, FaultLifecycle, Outages, Rto};
    use crate::analysis::metrics::Metric;
    use crate::analysis::suite::expect::Expectations;
    use crate::analysis::suite::failures::TestFailure;
    use crate::analysis::suite::summary::Summary;
    use crate::analysis::suite::trend::Trend;
    use crate::analysis::sweep::{Quantile, Verdict};
    use crate::analysis::trials::Effect;
    use crate::analysis::tune::SettingRuns;
    use crate::analysis::tune::{
        ControlledExperiment, Extrapolation, Model, TuningResult, VariantResult,
    };
    use crate::records::campaign::{Campaign, Header};
    use crate::records::lines::Lines;
    use crate::records::reading::Reading;
    use crate::records::recorded::Marks;
    use crate::records::run_dir::Result;
    use crate::records::run_interval::RunInterval;
    use crate::records::suite::SuiteRunDir;
    use crate::records::suite::record::{FailingSeed, Plan, Resolution, Run, ThresholdResult};
    use crate::records::suite::store::RUNS;
    use crate::records::sweep::{
        Calibration, CalibrationRun, Measure, Measured, Recovered, WaitTime,
    };
    use crate::records::tune::{Design, Tuning};
    use crate::report::document::{Block, Rows, Section};
    use crate::report::plots::Plots;
    use crate::report::web::list::Filter;
    use crate::report::web::row::{Row, State};
    use crate::{Recorded, Results};
    use checker::history::History;
    use checker::history::faults::FaultRecord;
    use checker::page::draw::Plot;
    use std::borrow::Borrow;
    use std::path::{Path, PathBuf};

    impl Outages {
        #[deprecated(note = "use `is_ongoing`")]
        pub fn goes_on(&self) -> bool {
            self.is_ongoing()
        }
    }

    impl FaultLifecycle {
        #[deprecated(note = "use `counts_toward_rto`")]
        pub fn rto_due(&self) -> bool {
            self.counts_toward_rto()
        }
    }

    impl Distribution {
        #[deprecated(note = "use `from_values`")]
        pub fn of(values_ms: impl IntoIterator<Item = f64>) -> Self {
            Self::from_values(values_ms)
        }

        #[deprecated(note = "use `from_readings`")]
        pub fn of_readings(readings_ms: impl IntoIterator<Item = Reading>) -> Self {
            Self::from_readings(readings_ms)
        }
    }

    impl Rto {
        #[deprecated(note = "use `downtime_ms`")]
        pub fn away_ms(&self) -> f64 {
            self.downtime_ms()
        }
    }

    impl Metric {
        #[deprecated(note = "use `exact_value`")]
        pub fn of(&self, results: &Results) -> Option<f64> {
            self.exact_value(results)
        }
    }

    impl Expectations {
        #[deprecated(note = "use `evaluate`")]
        pub fn judge(&self, results: &Results) -> Vec<ThresholdResult> {
            self.evaluate(results)
        }
    }

    impl Summary {
        #[deprecated(note = "use `check_regressions`")]
        pub fn hold_against(&mut self, history: &[Run]) {
            self.check_regressions(history)
        }

        #[deprecated(note = "use `original_runs`")]
        pub fn made(&self) -> impl Iterator<Item = &Run> {
            self.original_runs()
        }

        #[deprecated(note = "use `new`")]
        pub fn of(plan: &Plan, runs: Vec<Run>, interrupted: bool, remarks: Vec<String>) -> Self {
            Self::new(plan, runs, interrupted, remarks)
        }

        #[deprecated(note = "use `failures`")]
        pub fn reds(&self) -> Vec<TestFailure<'_>> {
            self.failures()
        }

        #[deprecated(note = "use `sentence`")]
        pub fn said(&self) -> String {
            self.sentence()
        }
    }

    impl Trend {
        #[deprecated(note = "use `segments`")]
        pub fn stretches(&self) -> Vec<(usize, usize, Reading)> {
            self.segments()
        }
    }

    impl Verdict {
        #[deprecated(note = "use `label`")]
        pub fn words(self) -> &'static str {
            self.label()
        }
    }

    impl crate::analysis::sweep::Summary {
        #[deprecated(note = "use `new`")]
        pub fn of(waited: &[WaitTime]) -> Self {
            Self::new(waited)
        }
    }

    impl Effect {
        #[deprecated(note = "use `estimate`")]
        pub fn of(
            names: [&str; 3],
            on: &str,
            pairs: &[(f64, f64)],
            resolution: f64,
        ) -> Option<Self> {
            Self::estimate(names, on, pairs, resolution)
        }
    }

    impl TuningResult {
        #[deprecated(note = "use `unconfirmed`")]
        pub fn unsure(&self) -> &[SettingRuns] {
            self.unconfirmed()
        }

        #[deprecated(note = "use `new`")]
        pub fn of(tuning: &Tuning) -> Self {
            Self::new(tuning)
        }
    }

    impl Extrapolation {
        #[deprecated(note = "use `new`")]
        pub fn of(tuning: &Tuning, model: &Model, log: f64) -> Option<Self> {
            Self::new(tuning, model, log)
        }
    }

    impl ControlledExperiment {
        #[deprecated(note = "use `new`")]
        pub fn of(tuning: &Tuning, design: &Design) -> Self {
            Self::new(tuning, design)
        }
    }

    impl Model {
        #[deprecated(note = "use `fit`")]
        pub fn of(tuning: &Tuning) -> Option<Self> {
            Self::fit(tuning)
        }
    }

    impl VariantResult {
        #[deprecated(note = "use `is_censored`")]
        pub fn is_cut_off(&self) -> bool {
            self.is_censored()
        }
    }

    impl<H: Header> Campaign<H> {
        #[deprecated(note = "use `exists_at`")]
        pub fn is_one(path: &Path) -> bool {
            Self::exists_at(path)
        }

        #[deprecated(note = "use `write_header`")]
        pub fn settle(&self, settled: &H) -> Result<()> {
            self.write_header(settled)
        }
    }

    impl Reading {
        #[deprecated(note = "use `from_parts`")]
        pub fn of(exactly: Option<f64>, at_least: Option<f64>) -> Option<Self> {
            Self::from_parts(exactly, at_least)
        }
    }

    impl Marks {
        #[deprecated(note = "use `infer`")]
        pub fn of(history: &History, faults: &[FaultRecord]) -> Self {
            Self::infer(history, faults)
        }
    }

    impl crate::records::recorded::Run {
        #[deprecated(note = "use `node_of_process`")]
        pub fn asked(&self, process: u64) -> Option<&str> {
            self.node_of_process(process)
        }
    }

    impl RunInterval {
        #[deprecated(note = "use `extract`")]
        pub fn of(&self, whole: &Recorded) -> Recorded {
            self.extract(whole)
        }
    }

    impl FailingSeed {
        #[deprecated(note = "use `from_run`")]
        pub fn of(run: &Run, plan: &Plan) -> Self {
            Self::from_run(run, plan)
        }
    }

    impl Resolution {
        #[deprecated(note = "use `min_observable`")]
        pub fn least(self, metric: &str) -> f64 {
            self.min_observable(metric)
        }

        #[deprecated(note = "use `from_results`")]
        pub fn of(results: &Results) -> Self {
            Self::from_results(results)
        }

        #[deprecated(note = "use `format_in_sentence`")]
        pub fn said(self, reading: Reading, metric: &str) -> String {
            self.format_in_sentence(reading, metric)
        }

        #[deprecated(note = "use `format_in_table`")]
        pub fn shown(self, reading: Reading, metric: &Metric) -> String {
            self.format_in_table(reading, metric)
        }
    }

    impl Run {
        #[deprecated(note = "use `failure_reasons`")]
        pub fn complaint(&self) -> String {
            self.failure_reasons()
        }
    }

    impl Calibration {
        #[deprecated(note = "use `from_runs`")]
        pub fn of(runs: &[CalibrationRun]) -> Self {
            Self::from_runs(runs)
        }
    }

    impl Measured {
        #[deprecated(note = "use `from_values`")]
        pub fn of(values: &[f64]) -> Option<Self> {
            Self::from_values(values)
        }
    }

    impl Measure {
        #[deprecated(note = "use `value_in`")]
        pub fn of(self, recovered: &Recovered) -> Option<WaitTime> {
            self.value_in(recovered)
        }
    }

    impl Section {
        #[deprecated(note = "use `push_detail`")]
        pub fn more(self, block: impl Into<Block>) -> Self {
            self.push_detail(block)
        }

        #[deprecated(note = "use `push_details`")]
        pub fn more_all(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
            self.push_details(blocks)
        }

        #[deprecated(note = "use `plots`")]
        pub fn pictures<P: Borrow<Plot>>(
            self,
            pictures: impl IntoIterator<Item = P>,
            shared: bool,
        ) -> Self {
            self.plots(pictures, shared)
        }

        #[deprecated(note = "use `push`")]
        pub fn say(self, block: impl Into<Block>) -> Self {
            self.push(block)
        }

        #[deprecated(note = "use `push_all`")]
        pub fn say_all(self, blocks: impl IntoIterator<Item = impl Into<Block>>) -> Self {
            self.push_all(blocks)
        }
    }

    impl<T> Rows<T> {
        #[deprecated(note = "use `new`")]
        pub fn of(items: impl IntoIterator<Item = T>) -> Self {
            Self::new(items)
        }
    }

    impl Plots {
        #[deprecated(note = "use `all`")]
        pub fn pictures(&self) -> impl Iterator<Item = &Plot> {
            self.all()
        }
    }

    impl Filter {
        #[deprecated(note = "use `from_fields`")]
        pub fn of(fields: &[(String, String)]) -> Self {
            Self::from_fields(fields)
        }
    }

    impl Row {
        #[deprecated(note = "use `from_results`")]
        pub fn judged(id: &str, results: &Results) -> Self {
            Self::from_results(id, results)
        }

        #[deprecated(note = "use `without_results`")]
        pub fn unjudged(id: &str, state: State, run: &crate::Run) -> Self {
            Self::without_results(id, state, run)
        }
    }

    impl SuiteRunDir {
        #[deprecated(note = "use `at`")]
        pub fn open(path: &Path) -> Self {
            Self::at(path)
        }

        #[deprecated(note = "use `report`")]
        pub fn page(&self) -> PathBuf {
            self.report()
        }

        #[deprecated(note = "use `write_header`")]
        pub fn write_plan(&self, plan: &Plan) -> Result<()> {
            self.write_header(plan)
        }

        #[deprecated(note = "use `header`")]
        pub fn read_plan(&self) -> Result<Plan> {
            self.header()
        }

        #[deprecated(note = "use `append`")]
        pub fn append_runs(&self) -> Result<Lines<Run>> {
            Lines::open(self.path().join(RUNS))
        }

        #[deprecated(note = "use `lines`")]
        pub fn read_runs(&self) -> Result<Vec<Run>> {
            self.lines()
        }
    }

    impl WaitTime {
        #[deprecated(note = "use `reading`")]
        pub fn known_ms(self) -> f64 {
            self.reading().known()
        }

        #[deprecated(note = "use `reading`")]
        pub fn is_censored(self) -> bool {
            !self.reading().is_exact()
        }

        #[deprecated(note = "use `reading`")]
        pub fn is_within(self, limit_ms: f64) -> bool {
            self.reading().is_within(limit_ms)
        }
    }

    impl Quantile {
        #[deprecated(note = "use `reading`")]
        pub fn is_within(&self, limit_ms: f64) -> bool {
            self.reading().is_within(limit_ms)
        }
    }

    impl SettingRuns {
        #[deprecated(note = "use `on_time_lower_bound`")]
        pub fn surely(&self) -> f64 {
            self.on_time_lower_bound()
        }
    }

    impl State {
        #[deprecated(note = "use `NAMES`")]
        pub const WORDS: [&'static str; 6] = Self::NAMES;
    }

    impl crate::records::sweep::Store {
        #[deprecated(note = "use `at`")]
        pub fn open(path: &Path) -> Result<Self> {
            Ok(Self::at(path))
        }

        #[deprecated(note = "use `write`")]
        pub fn write_results(&self, json: &str) -> Result<()> {
            self.write("results.json", json)
        }

        #[deprecated(note = "use `write`")]
        pub fn write_report(&self, html: &str) -> Result<()> {
            self.write("report.html", html)
        }

        #[deprecated(note = "use `write`")]
        pub fn write_markdown(&self, markdown: &str) -> Result<()> {
            self.write("report.md", markdown)
        }
    }

    impl crate::records::tune::Store {
        #[deprecated(note = "use `at`")]
        pub fn open(path: &Path) -> Result<Self> {
            Ok(Self::at(path))
        }
    }
}
