//! The released names of the crate `results`.

paths! {
    use results::amounts::pluralize;
    use results::amounts::{assigned, count, duration, or_else, percent, several, size};
    use results::analysis::compare::aligned::{AFTER_MS, Aligned, BEFORE_MS, BIN_MS, Band, Overlay, recoveries};
    use results::analysis::compare::circumstances::{BOOTS, Difference, MACHINE, refusal, subject};
    use results::analysis::compare::environments::{ENVIRONMENT, Environments};
    use results::analysis::compare::headline::shared_by;
    use results::analysis::compare::headline::{Headline, RECOVERY, better, names, of};
    use results::analysis::compare::{ALPHA, Change, Comparison, Entry, Group, Row, Runs, Side, Summary, Tally, Verdict,
        aligned, circumstances, compare, compare_at, environments, headline};
    use results::analysis::explore::{MergedFinding, ScenarioCoverage, SituationCoverage, Summary};
    use results::analysis::explore;
    use results::analysis::measure::{Availability, By, CheckpointFigures, Checkpoints, Distribution, FaultLife,
        FaultSummary, Gate, KindRto, Lane, Latency, Milestone, Moment, Onset, Ops, Outage, Outages, Quantiles, Rate,
        Recovery, Results, Return, Rpo, Rto, RtoReport, lives, measure, overall, overall_reason};
    use results::analysis::measure::{CatchUp, CatchUpMethod, CheckpointMetrics, FaultLifecycle, MilestoneKind,
        lifecycles};
    use results::analysis::metrics::format_in_sentence;
    use results::analysis::metrics::{ALL, Better, Metric, Unit, reading, said, value};
    use results::analysis::statistics::bootstrap::{RESAMPLES, interval, interval_of_two};
    use results::analysis::statistics::censored::{Reading, quantile, ranked, scores};
    use results::analysis::statistics::change::MIN_SEGMENT;
    use results::analysis::statistics::change::{ChangePoint, SHORTEST, change_points, levels};
    use results::analysis::statistics::family::min_p_value;
    use results::analysis::statistics::family::{Design, FLOOR, Measure, corrected, least_p};
    use results::analysis::statistics::line::{Line, fit, median_slope, r_squared};
    use results::analysis::statistics::proportion::{interval, lower_bound, upper_bound};
    use results::analysis::statistics::random::Random;
    use results::analysis::statistics::rank::{EXACT, RankTest, mann_whitney};
    use results::analysis::statistics::student::{below, difference, of_mean, quantile};
    use results::analysis::statistics::student::{cdf, mean_interval};
    use results::analysis::statistics::{Interval, bootstrap, censored, change, family, line, mean, median, proportion,
        quantile, random, rank, student, variance};
    use results::analysis::suite::expect::{Expectations, Gate, Threshold};
    use results::analysis::suite::failures::{NOT_FOUND, TestFailure};
    use results::analysis::suite::failures;
    use results::analysis::suite::reds::{NOT_FOUND, Red};
    use results::analysis::suite::regression::RegressionStatus;
    use results::analysis::suite::regression::Watch;
    use results::analysis::suite::summary::TestSummary;
    use results::analysis::suite::summary::{Missing, Outcome, Summary, Tested, Violation, outcome_of};
    use results::analysis::suite::trend::{Shift, Trend, shifts, trends};
    use results::analysis::suite::{Expectations, Outcome, Summary, expect, reds, regression, summary, trend};
    use results::analysis::sweep::{CellEffect, Chart, Costs, Curve, CurveCell, ENOUGH, Findings, Fit, Judged, Loss,
        Optimum, Overhead, Place, Point, Predicted, Quantile, Recommendation, STEP, Slowest, Spread, Summary, Unplaced,
        Verdict, analyse, is_allowed, repeat};
    use results::analysis::sweep::{CheckedCandidate, MIN_SAMPLES_FOR_P95};
    use results::analysis::trials::{CONFIDENCE, ENOUGH, Effect, FEWEST, Finding, order, seed};
    use results::analysis::trials::{MIN_PAIRS, SUFFICIENT_PAIRS};
    use results::analysis::tune::{Answer, Beyond, Choice, Controlled, Miss, Model, Outcome, Tested, Tried, two_digits};
    use results::analysis::tune::{Breakdown, ControlledExperiment, Dimension, Extrapolation, FitCheck, Gain,
        PredictedRecovery, Prediction, SettingRuns, Tradeoff, TradeoffPoint, TuningResult, VariantResult};
    use results::analysis::{compare, measure, metrics, statistics, suite, sweep, trials, tune};
    use results::compare::{ALPHA, Change, Comparison, Entry, Group, Row, Runs, Side, Summary, Tally, Verdict, aligned,
        circumstances, compare, compare_at, document, environments, headline, page, text};
    use results::folder::{Lines, Read, read_lines};
    use results::observe::{Connection, Probe, Sample, ServerStatus};
    use results::records::backups::{BackupMetrics, LossMetrics};
    use results::records::campaign::{Campaign, Header};
    use results::records::diagnosis::{ClientError, EntryKind, Suspect, TimelineEntry};
    use results::records::dir_lock::DirLock;
    use results::records::explore::{Attempt, Entry, EpisodeRecord, Exploration, Finding, Injection, Outcome, Round,
        ScenarioRecord, Site, SiteCoverage, Situation, StepTime, Store, Tally};
    use results::records::folder::{Error, Folder, Result, replace};
    use results::records::hold::Hold;
    use results::records::lines::{Lines, Read, read_lines};
    use results::records::reading::Reading;
    use results::records::recorded::LedgerMetrics;
    use results::records::recorded::{LedgerFigures, Marks, Method, Program, Recorded, Run};
    use results::records::run_dir::{Error, Result, RunDir, replace};
    use results::records::run_interval::RunInterval;
    use results::records::story::{FaultEffect, ServerLane, ServerState, StateSpan, Story, StoryFault, Violation,
        ViolationKind};
    use results::records::stretch::Stretch;
    use results::records::suite::record::{Because, Blame, Ended, Failing, Gate, Plan, Resolution, Run, Smallest, Test};
    use results::records::suite::record::{FailingSeed, RunOutcome, RunReason, ShrinkResult, ThresholdResult};
    use results::records::suite::store::{CORPUS, Corpus, HISTORY, History, INDEX, Night, PLAN, RESULTS, RUNS, SUITES,
        SuiteFolder, nights, peek};
    use results::records::suite::store::{SuiteDir, SuiteRunDir, suite_runs};
    use results::records::suite::{Because, Blame, Ended, Failing, Gate, Night, Place, Plan, Resolution, Run, Smallest,
        SuiteFolder, Test, record, store};
    use results::records::sweep::{Calibrated, Calibration, Cell, Cost, Durability, Interval, Measure, Measured,
        Recovered, Repeat, Scenario, Store, Sweep, Target, Waited};
    use results::records::sweep::{CalibrationRun, WaitTime};
    use results::records::tune::{BASELINE, LoadCosts, Sample, Sizing, SmallerState};
    use results::records::tune::{Design, Factor, Level, Limits, Method, Purpose, STATE_SIZE, Store, TODAY, Trial,
        Tuning};
    use results::records::{backups, diagnosis, dir_lock, explore, run_dir, run_interval, story};
    use results::records::{campaign, folder, hold, lines, reading, recorded, stretch, suite, sweep, tune};
    use results::report::compare::page::render;
    use results::report::compare::text::{markdown, table};
    use results::report::compare::{document, page, text};
    use results::report::document::{Block, Card, Document, Facts, Figure, Folded, Look, Rows, Section, Table, Text,
        Tone, bad, badged, below, cited, code, explained, footer, good, heading, link, report_of, strong, texts};
    use results::report::document::{KeyMetric, SpanStyle};
    use results::report::explanation::{Source, page, section};
    use results::report::explore::{document, finding_section, junit, repeat_command};
    use results::report::explore;
    use results::report::junit::render;
    use results::report::plots::Plot;
    use results::report::plots::sweep::format_interval;
    use results::report::plots::sweep::{Mark, costs, durations, interval_words, phases};
    use results::report::plots::{Curve, Dot, Picture, Plots, STYLE, Series, changes, draw, growing, growth, n_log_n,
        overlay, progression, sweep, trend};
    use results::report::run::{document, fault_by_fault, render};
    use results::report::suite::annotations::render;
    use results::report::suite::junit::render;
    use results::report::suite::markdown::render;
    use results::report::suite::nights::{NIGHTS, document};
    use results::report::suite::overview::{RECENT_SUITE_RUNS, document};
    use results::report::suite::overview;
    use results::report::suite::page::render;
    use results::report::suite::table::{plan, summary};
    use results::report::suite::{Links, annotations, document, junit, markdown, nights, page, table};
    use results::report::sweep::{document, markdown, page, text};
    use results::report::table::count;
    use results::report::table::{faults, summary};
    use results::report::tune::{document, page, sentence, text};
    use results::report::web::collections::{Collection, Kind, one, render};
    use results::report::web::collections::{Entry, list};
    use results::report::web::comparison::render;
    use results::report::web::follow::Follow;
    use results::report::web::list::{Filter, ROWS, render};
    use results::report::web::live::LiveState;
    use results::report::web::live::{Circumstances, render};
    use results::report::web::nights::{one, render};
    use results::report::web::row::{Measured, Row, State};
    use results::report::web::run::{File, render};
    use results::report::web::suite_runs::{one, render};
    use results::report::web::trend::render;
    use results::report::web::{POLICY, POLICY_OF_REPORTS, Place, Section, asset, collections, comparison, follow, list,
        live, nights, refused, removed, row, run, trend};
    use results::report::web::{REPORT_POLICY, suite_runs};
    use results::report::{Document, compare, document, explanation, junit, plots, render, run, suite, sweep, table,
        tune, web};
    use results::suite::store::Place;
    use results::suite::{Because, Blame, Ended, Expectations, Failing, Gate, Links, Night, Outcome, Place, Plan,
        Resolution, Run, Smallest, SuiteFolder, Summary, Test, annotations, document, expect, junit, markdown, nights,
        page, record, reds, regression, store, summary, table, trend};
    use results::sweep::{Calibrated, Calibration, Cell, CellEffect, Chart, Cost, Costs, Curve, CurveCell, Durability,
        ENOUGH, Findings, Fit, Interval, Judged, Loss, Measure, Measured, Optimum, Overhead, Place, Point, Predicted,
        Quantile, Recommendation, Recovered, Repeat, STEP, Scenario, Slowest, Spread, Store, Summary, Sweep, Target,
        Unplaced, Verdict, Waited, analyse, document, is_allowed, markdown, page, repeat, text};
    use results::table::{count, duration, percent, size};
    use results::tune::{Answer, Beyond, Choice, Controlled, Design, Factor, Level, Limits, Method, Miss, Model, Outcome,
        Purpose, STATE_SIZE, Store, TODAY, Tested, Trial, Tried, Tuning, document, page, sentence, text, two_digits};
    use results::{Error, Folder, LedgerFigures, Marks, Method, Program, Recorded, Results, Run, Stretch, amounts,
        analysis, compare, explanation, folder, hold, junit, lines, measure, metrics, observe, overall, plots, records,
        report, statistics, suite, sweep, table, trials, tune, web};
    use results::{LedgerMetrics, PermittedLosses, RunDir, RunInterval, backups, diagnosis, dir_lock, run_dir};
}

methods! {
    results::Folder: append_faults, append_probes, append_status, create, faults, history, history_compressed, junit,
        log, node, open, path, plots, probes, read_faults, read_probes, read_results, read_spec, read_status, recorded,
        report, results, spec, status, write_junit, write_plots, write_report, write_results, write_spec;
    results::PermittedLosses: CHECK, DETAIL, from_checks;
    results::Stretch: measure, of;
    results::analysis::compare::Change: excludes_zero, is_more, matters;
    results::analysis::compare::Comparison: sentence, tally;
    results::analysis::compare::Group: tally;
    results::analysis::compare::Row: metric, unit;
    results::analysis::compare::Summary: median, readings;
    results::analysis::compare::environments::Environments: sentence;
    results::analysis::compare::headline::Headline: effect;
    results::analysis::explore::Summary: actions_tried, coverage_to_continue, has_injected, injectable,
        injections_per_minute, minutes_to_cover, new, why_nothing_can_run;
    results::analysis::measure::CatchUpMethod: name;
    results::analysis::measure::Distribution: max, p50, p95;
    results::analysis::measure::FaultLifecycle: counts_toward_rto, role, rto_due, title;
    results::analysis::measure::FaultSummary: color, onset_ms, title;
    results::analysis::measure::MilestoneKind: ALL, meaning, name;
    results::analysis::measure::Outages: goes_on, is_ongoing;
    results::analysis::measure::Recovery: part_of, phases;
    results::analysis::measure::Results: load_seconds, parse;
    results::analysis::measure::Rpo: sentence, span_seconds;
    results::analysis::measure::Rto: away_ms, downtime_ms;
    results::analysis::metrics::Metric: by_name, of, reading;
    results::analysis::metrics::Metric: exact_value;
    results::analysis::metrics::Unit: example;
    results::analysis::statistics::Interval: contains;
    results::analysis::statistics::family::Measure: logarithmic, new;
    results::analysis::statistics::line::Line: at;
    results::analysis::statistics::random::Random: below, new, next_u64, normal, unit;
    results::analysis::suite::expect::Expectations: evaluate;
    results::analysis::suite::expect::Expectations: is_empty, iter, judge;
    results::analysis::suite::failures::TestFailure: commands, details, lines;
    results::analysis::suite::summary::Summary: check_regressions, failures, new, original_runs, sentence;
    results::analysis::suite::summary::Summary: count, hold_against, made, missed, of, reds, regressed, said, size;
    results::analysis::suite::summary::TestSummary: median;
    results::analysis::suite::summary::Violation: reproduction;
    results::analysis::suite::trend::Trend: readings, stretches;
    results::analysis::suite::trend::Trend: segments;
    results::analysis::sweep::CurveCell: is_mostly_replay;
    results::analysis::sweep::Predicted: is_mostly_replay, total_ms;
    results::analysis::sweep::Quantile: is_within, reading;
    results::analysis::sweep::Recommendation: cheaper, chosen, closest, margin;
    results::analysis::sweep::Summary: new, of;
    results::analysis::sweep::Verdict: label, words;
    results::analysis::trials::Effect: at_most, differs, is_settled, of;
    results::analysis::trials::Effect: estimate;
    results::analysis::tune::ControlledExperiment: effect, effect_at, factor, levels, may_hide_a_miss, new, of, variant;
    results::analysis::tune::Extrapolation: new, of;
    results::analysis::tune::Model: expected_ms, fit, likely_ms, log_of, longest_within, number_of, of, seconds_of,
        setting_for, share_within;
    results::analysis::tune::Prediction: passed, recovery;
    results::analysis::tune::SettingRuns: on_time_lower_bound, seems_to_meet, surely;
    results::analysis::tune::Tradeoff: document, new, sentence;
    results::analysis::tune::TuningResult: cheaper, chosen, contradicts, explained, new, of, unconfirmed, unsure;
    results::analysis::tune::VariantResult: is_censored, is_cut_off, is_too_rare;
    results::compare::Change: excludes_zero, is_more, matters;
    results::compare::Row: metric, unit;
    results::compare::Summary: median, readings;
    results::hold::Hold: take;
    results::measure::By: name;
    results::measure::Distribution: max, p50, p95;
    results::measure::FaultLife: role, rto_due, title;
    results::measure::FaultSummary: color, onset_ms, title;
    results::measure::Moment: ALL, meaning, name;
    results::measure::Outages: goes_on;
    results::measure::Recovery: part_of, phases;
    results::measure::Rpo: sentence, span_seconds;
    results::measure::Rto: away_ms;
    results::records::backups::BackupMetrics: DETAIL, from_checks;
    results::records::diagnosis::ClientError: DETAIL, find, new, note;
    results::records::diagnosis::Suspect: DETAIL, attach_to, find, new;
    results::records::diagnosis::TimelineEntry: new, time;
    results::records::dir_lock::DirLock: take;
    results::records::explore::Exploration: has_subject_of;
    results::records::explore::Finding: is_like;
    results::records::explore::Tally: undecided;
    results::records::reading::Reading: exact, exceeds, is_exact, is_within, known, new, of;
    results::records::reading::Reading: from_parts;
    results::records::recorded::Marks: infer;
    results::records::recorded::Marks: of;
    results::records::recorded::Program: is_same, short;
    results::records::recorded::Recorded: complete_marks, status_of;
    results::records::recorded::Run: asked;
    results::records::recorded::Run: node_of_process;
    results::records::run_dir::RunDir: append_faults, append_probes, append_status, create, faults, history,
        history_compressed, junit, log, node, open, path, plots, probes, read_faults, read_probes, read_results,
        read_spec, read_status, recorded, report, results, spec, status, write_junit, write_plots, write_report,
        write_results, write_spec;
    results::records::run_interval::RunInterval: extract, measure, of;
    results::records::story::Story: new;
    results::records::suite::record::Blame: for_inconclusive, for_os_error, for_unknown_check;
    results::records::suite::record::FailingSeed: from_run, of;
    results::records::suite::record::Resolution: format_in_sentence, format_in_table, from_results, min_observable;
    results::records::suite::record::Resolution: least, of, said, shown;
    results::records::suite::record::Run: blame_given, failure_reasons;
    results::records::suite::record::Run: blame_or, blamed, complaint, measured, missed, misses, reading;
    results::records::suite::record::ThresholdResult: found;
    results::records::suite::store::Corpus: append;
    results::records::suite::store::History: append;
    results::records::suite::store::SuiteDir: begin, corpus, history, open, path, path_of, unfinished;
    results::records::sweep::Calibration: from_runs, of;
    results::records::sweep::Cell: backup_interval_s, belongs_to;
    results::records::sweep::Measure: ALL, applies_to, name, of, value_in;
    results::records::sweep::Measured: from_values, of;
    results::records::sweep::Repeat: count_backups, waited;
    results::records::sweep::Scenario: ALL, hits_all, may_lose, measure, name, restarts, takes_service;
    results::records::sweep::Sweep: cell, recoveries_of, repeats_of;
    results::records::sweep::Target: is_given;
    results::records::sweep::WaitTime: is_censored, is_within, known_ms, reading;
    results::records::tune::Design: is_laid_out;
    results::records::tune::Factor: level_of, screened;
    results::records::tune::Sizing: append, cluster_count, converted, elections_ms, is_smaller, is_throttled,
        keeps_only_checkpoints, power_loss, read, write, writes;
    results::records::tune::SmallerState: new;
    results::records::tune::Tuning: assignment, interval, left_s, measure, trials_of_target;
    results::report::document::Document: html, markdown, terminal;
    results::report::document::Facts: with_all;
    results::report::document::Section: is_empty;
    results::report::document::Table: markdown, terminal;
    results::report::document::Text: hint, is_empty;
    results::report::plots::Plot: document, inline, within;
    results::report::plots::Plots: all;
    results::report::plots::Plots: pictures;
    results::report::web::collections::Entry: exploration, new, page;
    results::report::web::collections::Kind: word;
    results::report::web::follow::Follow: event, fault, rate, series;
    results::report::web::list::Filter: from_fields;
    results::report::web::list::Filter: of;
    results::report::web::row::Row: began, judged, moment, unjudged;
    results::report::web::row::Row: from_results, without_results;
    results::report::web::row::State: NAMES;
    results::report::web::row::State: WORDS, word;
    results::suite::Failing: of;
    results::suite::Gate: found;
    results::suite::Night: append_runs, mark_removed, name, read_plan, read_results, read_runs, summary, write_plan,
        write_results;
    results::suite::Place: begin, corpus, history, open, path, path_of, unfinished;
    results::suite::reds::Red: commands, details, lines;
    results::suite::store::Night: open, page, path, write;
    results::suite::summary::Tested: median;
    results::sweep::Calibration: of;
    results::sweep::Cell: belongs_to;
    results::sweep::Measure: ALL, applies_to, name, of;
    results::sweep::Measured: of;
    results::sweep::Place: is_mostly_replay;
    results::sweep::Predicted: is_mostly_replay, total_ms;
    results::sweep::Quantile: is_within, reading;
    results::sweep::Recommendation: cheaper, chosen, closest, margin;
    results::sweep::Repeat: waited;
    results::sweep::Scenario: ALL, hits_all, may_lose, measure, name, restarts, takes_service;
    results::sweep::Store: append, create, open, path, report, runs, spec, write_markdown, write_report, write_results;
    results::sweep::Store: append_calibration, calibrated, read;
    results::sweep::Summary: of;
    results::sweep::Sweep: cell, recoveries_of, repeats_of;
    results::sweep::Target: is_given;
    results::sweep::Verdict: words;
    results::sweep::Waited: is_censored, is_within, known_ms, reading;
    results::tune::Answer: cheaper, chosen, contradicts, explained, of, unsure;
    results::tune::Beyond: of;
    results::tune::Controlled: effect, effect_at, factor, levels, may_hide_a_miss, of, variant;
    results::tune::Design: is_laid_out;
    results::tune::Factor: level_of, screened;
    results::tune::Model: expected_ms, likely_ms, log_of, longest_within, number_of, of, seconds_of, setting_for,
        share_within;
    results::tune::Store: append, create, is_one, open, path, report, runs, settle, spec;
    results::tune::Store: read;
    results::tune::Tested: is_cut_off, is_too_rare;
    results::tune::Tried: seems_to_meet, surely;
    results::tune::Tuning: assignment, interval, left_s, measure, trials_of_target;
}
