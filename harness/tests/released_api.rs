//! The released Rust API, as of the commit that `scripts/baseline` prints. The test is that this file compiles.
//!
//! Do not change an entry when an item is renamed or moved: add an alias to its crate's `compat.rs` instead. The items of
//! a module that has several paths are listed under one of them. Signatures are checked by `scripts/check-api`.

#![allow(deprecated, unused_imports)]

/// Compiles each import in a scope of its own.
macro_rules! paths {
    ($($import:item)*) => {
        $(const _: () = { $import };)*
    };
}

/// Refers to inherent methods and associated constants. Generic ones cannot be listed without their type arguments.
macro_rules! methods {
    ($($owner:ty: $($method:ident),+;)*) => {
        $(const _: fn() = || { $(let _ = <$owner>::$method;)+ };)*
    };
}

paths! {
    use benchmarks::{Bench, BenchError, run, run_as};
    use checker::{Budget, Checker, Client, Event, History, Judgement, Key, MODELS, Mop, Op, Outcome, Pending, Phase,
        ProcessId, Reason, Recorder, Ret, Seen, Specification, UnknownModel, Validity, Value, Verdict, Watch, adya_g2,
        availability, bank, broadcast, causal, causal_reverse, check_all, checkers_for, counter_bounds, crashes,
        explain, fault_windows, formats, generate, history, kafka, ledger, linearizability, log_patterns, long_fork,
        model, monotonic, page, set_full, special, stats, store, subscriptions, timestamped, total_queue, transactions,
        transfers, unique_ids, weak};
    use checker::adya_g2::AdyaG2;
    use checker::availability::{Attempt, Availability};
    use checker::bank::Bank;
    use checker::broadcast::Broadcast;
    use checker::causal::Causal;
    use checker::causal_reverse::CausalReverse;
    use checker::counter_bounds::CounterBounds;
    use checker::crashes::{Exit, judge};
    use checker::explain::{Anomaly, Core, CycleStep, DETAIL, Ending, Explanation, Fate, FaultSpan, LongestOrder,
        OPERATIONS_MAX, Place, Shown, Step, TIME, Taken, Witness, claims, cycles, explain, explain_all,
        explain_all_within, explain_within, frontier, sequential, shrink, verify, words};
    use checker::explain::claims::{of_lists, shown};
    use checker::explain::cycles::{Flaw, verify};
    use checker::explain::frontier::{Frontier, frontier};
    use checker::explain::sequential::Sequential;
    use checker::explain::shrink::{Hints, Shrunk, only, shrink};
    use checker::explain::verify::{Flaw, Limits, ORDERS_MAX, Refutation, linearization, linearization_while, refute};
    use checker::explain::words::{did, label, list, moment, ms, plain, steps, told};
    use checker::fault_windows::FaultWindow;
    use checker::formats::{Format, Judged, LINE_BYTES_MAX, NilReads, Options, ReadError, Reading, StreamError,
        UnknownFormat, check_sessions, check_stream, read, read_path};
    use checker::generate::{CannotGenerate, History, Kind, Planted, UnknownKind, UnknownPlanted};
    use checker::history::{Event, Header, History, Key, Mop, NemesisEvent, Op, Operation, Outcome, Phase, ProcessId,
        Reason, Ret, Seen, Structure, StructureError, Value, compressed, faults, jsonl, observed, promises, taken_back};
    use checker::history::compressed::{Frames, Text};
    use checker::history::faults::{FaultColor, FaultRecord, FaultTraits, HOST_LOST, RUN_STOPPED, Step, UNEXPECTED_EXIT};
    use checker::history::jsonl::{LINE_BYTES_MAX, ReadError, Reader, Record, SINGLE_KEY, VERSION, Writer, single};
    use checker::history::jsonl::single::{asked, given};
    use checker::history::observed::{Connection, Probe, Sample, ServerStatus};
    use checker::history::promises::{Durability, Interval, Unit};
    use checker::history::taken_back::spans;
    use checker::kafka::Kafka;
    use checker::ledger::{Judgement, Ledger, LedgerFigures, LostAppend};
    use checker::linearizability::{Linearizable, Online};
    use checker::log_patterns::{LogPatterns, LogSearch, Search};
    use checker::long_fork::LongFork;
    use checker::model::{Accounts, Alike, Counter, FencedLock, FifoQueue, Footprint, KeyValue, Log, Model,
        MultiRegister, Mutex, Register, Semaphore, Set, Stack, Visitor, with};
    use checker::monotonic::Monotonic;
    use checker::page::{Source, draw, evidence, frame, page, section};
    use checker::page::draw::{Axis, Canvas, Color, Font, Frame, Line, Picture, Point, STYLE, Side, width};
    use checker::page::frame::{around, badge, document, style};
    use checker::set_full::SetFull;
    use checker::special::{Decision, NEVER, Span, counter, fifo_queue, log, set, spans, texts};
    use checker::special::counter::{contradiction, decide};
    use checker::special::fifo_queue::{contradiction, decide};
    use checker::special::log::{contradiction, decide};
    use checker::special::set::{contradiction, decide};
    use checker::special::texts::{Alike, footprints};
    use checker::stats::{Counts, Stats, counts, errors};
    use checker::store::{BLOCK, COUNTERS, LISTS, SEMAPHORES, SETS, STREAMS, Shape, Store, is_stream,
        is_used_with_others, permits, shape, unwritten};
    use checker::subscriptions::Subscriptions;
    use checker::timestamped::{COMMIT, START, Timestamped};
    use checker::total_queue::{AtLeastOnce, TotalQueue};
    use checker::transactions::{Anomaly, AnomalyStep, Datatype, EdgeKind, Isolation, Kind, Name, Refuted, Scope, Shape,
        Step, Transactional, UnknownAnomaly, UnknownIsolation, verify};
    use checker::transfers::Transfers;
    use checker::unique_ids::UniqueIds;
    use checker::weak::{BoundedStaleness, Guarantee, Sequential, Session, by_name};
    use cluster::{BUILD, api, archive, bench, bugs, checkpoint, cli, disk, log, machine, offline, pages, parallel, raft,
        replica, server, shards, sim, store, transfer, types};
    use cluster::cli::{Cli, Command, USAGE, run};
    use faultfs::{Disk, Error, Flip, Tear, Trouble, unavailable};
    use harness::{campaigns, cli, commands, compare, exit, flags, gc, interpreter, interrupt, log, merge, part,
        progress, run, run_store, serve, shrink, simulated, spec, suite, sweep, tune, watch};
    use harness::campaigns::{Unmade, bisect, command_line, compare, hold, merge, new_folder, part, same_program, shrink,
        stamp, suite, sweep, tune, vary};
    use harness::campaigns::bisect::{Bisection, Trial, belief, versions};
    use harness::campaigns::bisect::belief::{Belief, Tally};
    use harness::campaigns::bisect::versions::{Version, check_out, resolve};
    use harness::campaigns::compare::{alike, interleaved, origin, subject};
    use harness::campaigns::compare::alike::{faults, make_alike};
    use harness::campaigns::compare::interleaved::{Pair, Round, Rounds, Store, Variant};
    use harness::campaigns::compare::origin::{Origin, Origins, Served};
    use harness::campaigns::compare::subject::{Read, compared, side};
    use harness::campaigns::merge::{Kind, parts, suite, sweep};
    use harness::campaigns::part::Part;
    use harness::campaigns::shrink::{Attempt, AttemptEnd, Attempts, Ended, Limits, Search, SearchLimits, Shrunk,
        Unanswered, Why, attempts, kept, reduce, search};
    use harness::campaigns::shrink::attempts::{Attempt, AttemptEnd, Attempts, Count, Ended, Rule};
    use harness::campaigns::shrink::kept::{attempts, base, keep, smallest, write};
    use harness::campaigns::shrink::reduce::{Unanswered, reduce};
    use harness::campaigns::shrink::search::{Limits, Search, SearchLimits, Shrunk, Why, in_words, invalid_checks};
    use harness::campaigns::suite::{Copies, Suite, Test, board, choice, conclude, github, latest_nights, matrix, open,
        resume_command, runner, show, show_nights, spec, tell_removed};
    use harness::campaigns::suite::board::{Board, Known, control_of};
    use harness::campaigns::suite::choice::{Next, NextRun, RERUN_SEEDS, Standing, takes};
    use harness::campaigns::suite::github::tell;
    use harness::campaigns::suite::runner::{Done, Runner, plan, rough};
    use harness::campaigns::suite::spec::{Overrides, Seeds, Suite, Test};
    use harness::campaigns::sweep::{Ended, Engine, SweepEnd, SweepEngine, axes, common, estimate, grid, maker, queue,
        schedule, shared, spec};
    use harness::campaigns::sweep::common::Common;
    use harness::campaigns::sweep::grid::{Grid, Point, grid, title};
    use harness::campaigns::sweep::maker::{Maker, Wanted};
    use harness::campaigns::sweep::queue::{Task, brought, by_need, makeup, next, planned, reach};
    use harness::campaigns::sweep::schedule::{Fault, LAG, MARGIN, QUIET, RECOVERY, STEADY, Schedule, example, fault,
        period, schedule, spread};
    use harness::campaigns::sweep::shared::{LONGEST, Piece, PlannedRun, SharedRun};
    use harness::campaigns::sweep::spec::{Case, Planned, SweepSpec};
    use harness::campaigns::tune::{Engine, TuneEngine, design, plan, steps};
    use harness::campaigns::tune::design::{Candidates, Speed, lay_out, writes_made};
    use harness::campaigns::tune::plan::{Attempt, PlannedTrial, next};
    use harness::campaigns::tune::steps::{CHECK_S, TuningStep, next, screened};
    use harness::campaigns::vary::{Axes, apply, assign, text};
    use harness::cli::{Cli, Command, Deployment, Input, Limits, MaelstromNode, Output, Store, Strata, override_with,
        run};
    use harness::commands::run;
    use harness::exit::{At, Failure, HARNESS, HELP, INVALID, Result, THRESHOLD, UNKNOWN, USAGE, VALID, code_of};
    use harness::flags::{CheckLimits, Deployment, Input, Output, Pages, RunsFolder, override_with};
    use harness::gc::{Decision, Rules, StoredRun, decide, policy, removal, survey};
    use harness::gc::policy::{Decision, Rules, decide};
    use harness::gc::removal::remove;
    use harness::gc::survey::{Claim, StoredRun, survey};
    use harness::interpreter::{Clock, Counts, Interpreter, NemesisNote, Recorder};
    use harness::interrupt::Interrupt;
    use harness::log::to;
    use harness::progress::{Now, Progress};
    use harness::run::{judge, machine, machines, online, prefill, prepare, program, servers, session, stored, test,
        vagrant, watched, workload};
    use harness::run::judge::{Judged, explain, judge, judge_stretch, ledgers_of, read_history, show, time_of, verdicts};
    use harness::run::machine::{facts, free_memory};
    use harness::run::machines::{all, check, heal, open, open_for};
    use harness::run::online::{Events, Online};
    use harness::run::prefill::{run, shown};
    use harness::run::prepare::{Checked, Prepared, check, fresh_seed, plan, wanted};
    use harness::run::program::{carried, identify, sources};
    use harness::run::servers::{answer_within, kill, of, process, wait_ready};
    use harness::run::session::{Session, Settled, choose, runtime, settle, within};
    use harness::run::vagrant::{folder, leave_as_found, logins};
    use harness::run::watched::{Bounds, End, held, held_at_most, within};
    use harness::run::workload::{by_names, check_served, checkers, ledgers, usual};
    use harness::run_store::{Contents, folders, remove_data, remove_data_of_unfinished};
    use harness::serve::{address, serve, store};
    use harness::serve::store::{Id, Listing, Name, Store, changed};
    use harness::simulated::Simulated;
    use harness::spec::{Background, Setting, Size, Span, Spec, files, load, repeat, stored};
    use harness::spec::files::{UsedFile, keep};
    use harness::spec::load::LoadRule;
    use harness::spec::repeat::Repeat;
    use harness::spec::stored::{BOOTS, SOURCES, Stored};
    use harness::suite::matrix::{Variant, merge, variants};
    use harness::watch::{Observation, probes, recent, requests, status};
    use harness::watch::probes::Prober;
    use harness::watch::recent::{Level, Recent};
    use harness::watch::requests::Requests;
    use harness::watch::status::{Newest, run};
    use nemesis::{Aim, Clock, Context, Definition, Details, Effect, Error, FaultJournal, HealReport, Impairments, Kind,
        Nemesis, Observer, Place, Plan, PlannedFault, ProcessJournal, Result, Summary, Surroundings, Target,
        UnexpectedExit, Variant, View, When, archive, available, capability, check, check_at, check_schedule,
        client_clock, clock, corrupt, deck, definition, disk_error, disk_full, disk_hang, disk_slow, heal, hold,
        journal, kill, lag, links, lose_everything, maintenance, members, need_archive, need_archive_disk, need_disks,
        of, partition, pause, plan, power_loss, reboot, run, runner, schedule, slow_link, starve, stream, targets,
        transfer, upgrade, view};
    use nemesis::archive::{Archive, DEFINITION, Mishap};
    use nemesis::capability::{Surroundings, available, check, check_at, check_schedule, need_archive, need_archive_disk,
        need_disks};
    use nemesis::client_clock::{ClientClock, DEFINITION};
    use nemesis::clock::{Clocks, DEFINITION, Jump};
    use nemesis::corrupt::{Bits, Corrupt, DEFINITION};
    use nemesis::deck::{Deck, Draw};
    use nemesis::definition::{Definition, Lasts, Need, Rhythm, Targets};
    use nemesis::disk_error::DEFINITION;
    use nemesis::disk_full::DEFINITION;
    use nemesis::disk_hang::DEFINITION;
    use nemesis::disk_slow::DEFINITION;
    use nemesis::heal::{HealReport, heal};
    use nemesis::hold::{DEFINITION, Hold, Packets};
    use nemesis::journal::{FAULTS_FILE, FaultJournal, Origin, PROCESSES_FILE, ProcessJournal};
    use nemesis::kill::{DEFINITION, Kill};
    use nemesis::lag::{DEFINITION, Lag};
    use nemesis::links::{Link, Shape, all, bridge, isolate, majority_ring, one_way, reachable};
    use nemesis::lose_everything::{DEFINITION, LoseEverything};
    use nemesis::maintenance::{DEFINITION, Maintenance};
    use nemesis::members::{Change, DEFINITION, Members};
    use nemesis::partition::{DEFINITION, Partition};
    use nemesis::pause::{DEFINITION, Pause};
    use nemesis::plan::{Plan, PlannedFault, Variant};
    use nemesis::power_loss::{DEFINITION, PowerLoss, Survivors};
    use nemesis::reboot::{DEFINITION, Reboot};
    use nemesis::runner::{Observer, Summary, UnexpectedExit, run};
    use nemesis::schedule::Schedule;
    use nemesis::slow_link::{DEFINITION, Quality, SlowLink};
    use nemesis::starve::{DEFINITION, Starve};
    use nemesis::stream::Stream;
    use nemesis::targets::Target;
    use nemesis::transfer::{DEFINITION, Transfer};
    use nemesis::upgrade::{DEFINITION, Direction, Upgrade};
    use nemesis::view::View;
    use results::{Error, Folder, LedgerFigures, Marks, Method, Program, Recorded, Results, Run, Stretch, amounts,
        analysis, compare, explanation, folder, hold, junit, lines, measure, metrics, observe, overall, plots, records,
        report, statistics, suite, sweep, table, trials, tune, web};
    use results::amounts::{assigned, count, duration, or_else, percent, several, size};
    use results::analysis::{compare, measure, metrics, statistics, suite, sweep, trials, tune};
    use results::analysis::compare::{ALPHA, Change, Comparison, Entry, Group, Row, Runs, Side, Summary, Tally, Verdict,
        aligned, circumstances, compare, compare_at, environments, headline};
    use results::analysis::compare::aligned::{AFTER_MS, Aligned, BEFORE_MS, BIN_MS, Band, Overlay, recoveries};
    use results::analysis::compare::circumstances::{BOOTS, Difference, MACHINE, refusal, subject};
    use results::analysis::compare::environments::{ENVIRONMENT, Environments};
    use results::analysis::compare::headline::{Headline, RECOVERY, better, names, of};
    use results::analysis::measure::{Availability, By, CheckpointFigures, Checkpoints, Distribution, FaultLife,
        FaultSummary, Gate, KindRto, Lane, Latency, Milestone, Moment, Onset, Ops, Outage, Outages, Quantiles, Rate,
        Recovery, Results, Return, Rpo, Rto, RtoReport, lives, measure, overall, overall_reason};
    use results::analysis::metrics::{ALL, Better, Metric, Unit, reading, said, value};
    use results::analysis::statistics::{Interval, bootstrap, censored, change, family, line, mean, median, proportion,
        quantile, random, rank, student, variance};
    use results::analysis::statistics::bootstrap::{RESAMPLES, interval, interval_of_two};
    use results::analysis::statistics::censored::{Reading, quantile, ranked, scores};
    use results::analysis::statistics::change::{ChangePoint, SHORTEST, change_points, levels};
    use results::analysis::statistics::family::{Design, FLOOR, Measure, corrected, least_p};
    use results::analysis::statistics::line::{Line, fit, median_slope, r_squared};
    use results::analysis::statistics::proportion::{interval, lower_bound, upper_bound};
    use results::analysis::statistics::random::Random;
    use results::analysis::statistics::rank::{EXACT, RankTest, mann_whitney};
    use results::analysis::statistics::student::{below, difference, of_mean, quantile};
    use results::analysis::suite::{Expectations, Outcome, Summary, expect, reds, regression, summary, trend};
    use results::analysis::suite::expect::{Expectations, Gate, Threshold};
    use results::analysis::suite::reds::{NOT_FOUND, Red};
    use results::analysis::suite::regression::Watch;
    use results::analysis::suite::summary::{Missing, Outcome, Summary, Tested, Violation, outcome_of};
    use results::analysis::suite::trend::{Shift, Trend, shifts, trends};
    use results::analysis::sweep::{CellEffect, Chart, Costs, Curve, CurveCell, ENOUGH, Findings, Fit, Judged, Loss,
        Optimum, Overhead, Place, Point, Predicted, Quantile, Recommendation, STEP, Slowest, Spread, Summary, Unplaced,
        Verdict, analyse, is_allowed, repeat};
    use results::analysis::trials::{CONFIDENCE, ENOUGH, Effect, FEWEST, Finding, order, seed};
    use results::analysis::tune::{Answer, Beyond, Choice, Controlled, Miss, Model, Outcome, Tested, Tried, two_digits};
    use results::compare::{ALPHA, Change, Comparison, Entry, Group, Row, Runs, Side, Summary, Tally, Verdict, aligned,
        circumstances, compare, compare_at, document, environments, headline, page, text};
    use results::records::{campaign, folder, hold, lines, reading, recorded, stretch, suite, sweep, tune};
    use results::records::campaign::{Campaign, Header};
    use results::records::folder::{Error, Folder, Result, replace};
    use results::records::hold::Hold;
    use results::records::lines::{Lines, Read, read_lines};
    use results::records::reading::Reading;
    use results::records::recorded::{LedgerFigures, Marks, Method, Program, Recorded, Run};
    use results::records::stretch::Stretch;
    use results::records::suite::{Because, Blame, Ended, Failing, Gate, Night, Place, Plan, Resolution, Run, Smallest,
        SuiteFolder, Test, record, store};
    use results::records::suite::record::{Because, Blame, Ended, Failing, Gate, Plan, Resolution, Run, Smallest, Test};
    use results::records::suite::store::{CORPUS, Corpus, HISTORY, History, INDEX, Night, PLAN, RESULTS, RUNS, SUITES,
        SuiteFolder, nights, peek};
    use results::records::sweep::{Calibrated, Calibration, Cell, Cost, Durability, Interval, Measure, Measured,
        Recovered, Repeat, Scenario, Store, Sweep, Target, Waited};
    use results::records::tune::{Design, Factor, Level, Limits, Method, Purpose, STATE_SIZE, Store, TODAY, Trial,
        Tuning};
    use results::report::{Document, compare, document, explanation, junit, plots, render, run, suite, sweep, table,
        tune, web};
    use results::report::compare::{document, page, text};
    use results::report::compare::page::render;
    use results::report::compare::text::{markdown, table};
    use results::report::document::{Block, Card, Document, Facts, Figure, Folded, Look, Rows, Section, Table, Text,
        Tone, bad, badged, below, cited, code, explained, footer, good, heading, link, report_of, strong, texts};
    use results::report::explanation::{Source, page, section};
    use results::report::junit::render;
    use results::report::plots::{Curve, Dot, Picture, Plots, STYLE, Series, changes, draw, growing, growth, n_log_n,
        overlay, progression, sweep, trend};
    use results::report::plots::sweep::{Mark, costs, durations, interval_words, phases};
    use results::report::run::{document, fault_by_fault, render};
    use results::report::suite::{Links, annotations, document, junit, markdown, nights, page, table};
    use results::report::suite::annotations::render;
    use results::report::suite::junit::render;
    use results::report::suite::markdown::render;
    use results::report::suite::nights::{NIGHTS, document};
    use results::report::suite::page::render;
    use results::report::suite::table::{plan, summary};
    use results::report::sweep::{document, markdown, page, text};
    use results::report::table::{faults, summary};
    use results::report::tune::{document, page, sentence, text};
    use results::report::web::{POLICY, POLICY_OF_REPORTS, Place, Section, asset, collections, comparison, follow, list,
        live, nights, refused, removed, row, run, trend};
    use results::report::web::collections::{Collection, Kind, one, render};
    use results::report::web::comparison::render;
    use results::report::web::follow::Follow;
    use results::report::web::list::{Filter, ROWS, render};
    use results::report::web::live::{Circumstances, render};
    use results::report::web::nights::{one, render};
    use results::report::web::row::{Measured, Row, State};
    use results::report::web::run::{File, render};
    use results::report::web::trend::render;
    use results::suite::{Because, Blame, Ended, Expectations, Failing, Gate, Links, Night, Outcome, Place, Plan,
        Resolution, Run, Smallest, SuiteFolder, Summary, Test, annotations, document, expect, junit, markdown, nights,
        page, record, reds, regression, store, summary, table, trend};
    use results::sweep::{Calibrated, Calibration, Cell, CellEffect, Chart, Cost, Costs, Curve, CurveCell, Durability,
        ENOUGH, Findings, Fit, Interval, Judged, Loss, Measure, Measured, Optimum, Overhead, Place, Point, Predicted,
        Quantile, Recommendation, Recovered, Repeat, STEP, Scenario, Slowest, Spread, Store, Summary, Sweep, Target,
        Unplaced, Verdict, Waited, analyse, document, is_allowed, markdown, page, repeat, text};
    use results::tune::{Answer, Beyond, Choice, Controlled, Design, Factor, Level, Limits, Method, Miss, Model, Outcome,
        Purpose, STATE_SIZE, Store, TODAY, Tested, Trial, Tried, Tuning, document, page, sentence, text, two_digits};
    use shakedown_judge::{Budget, Checker, Client, Event, History, Judgement, Key, MODELS, Mop, Op, Outcome, Pending,
        Phase, ProcessId, Reason, Recorder, Ret, Seen, Specification, UnknownModel, Validity, Value, Verdict, Watch,
        adya_g2, availability, bank, broadcast, causal, causal_reverse, check_all, checkers_for, counter_bounds,
        crashes, explain, fault_windows, formats, generate, history, kafka, ledger, linearizability, log_patterns,
        long_fork, model, monotonic, page, set_full, special, stats, store, subscriptions, timestamped, total_queue,
        transactions, transfers, unique_ids, weak};
    use shakedown_text::{input, shown, similar};
    use shakedown_text::input::{SETTINGS_MAX, Text, not_utf8, open, settings};
    use shakedown_text::shown::{annotation, capital, count, lines, markdown, markdown_code, short, word, xml};
    use shakedown_text::similar::{hint, to};
    use simulation::{Coverage, Load, Options, PATHS, Report, Violation, campaign, run, run_with};
    use simulation::campaign::{Hunt, Summary, hunt, play};
    use strata::{BUILD, api, archive, bugs, checkpoint, cli, disk, log, machine, offline, pages, parallel, raft,
        replica, server, shards, store, transfer, types};
    use strata::api::{Answer, ApiError, ArchiveStatus, CheckpointStatus, ClientId, Condition, Durable, Entry,
        InstallStatus, KvOp, MemberChange, MembersRequest, MembersStatus, OpName, RecoveryStatus, Request, RequestError,
        Scan, Session, SnapshotTaken, Status, Step, Transaction, TransferRequest, limits};
    use strata::api::limits::{DEFAULT_SCAN, MAX_ANSWER, MAX_BODY, MAX_KEY, MAX_READ, MAX_SCAN, MAX_STEPS, MAX_STORED,
        MAX_VALUE, MAX_WAITING, TooLarge, check};
    use strata::archive::{ArchiveError, ArchiveReport, ArchiveWork, Claim, FIRST_SHARD, Manifest, MemoryObjects,
        Objects, Order, Report, Result, Settings, Work, Writer, catalog, entries, joined, layout, manifest, named,
        objects, place, restore, running, stock, verify, writer};
    use strata::archive::catalog::{Catalog, Unreadable, clusters};
    use strata::archive::entries::Entries;
    use strata::archive::joined::Joining;
    use strata::archive::layout::{LogObject, LogPiece, Piece, Shard, number, parts, run, term_of_part};
    use strata::archive::manifest::{Archived, Manifest, Part};
    use strata::archive::named::{NamedPoint, keep, names, release};
    use strata::archive::objects::{Listed, MemoryObjects, Objects};
    use strata::archive::place::{Place, open};
    use strata::archive::restore::{AT_ONCE, Restored, RestoredCluster, Stock, Wanted, Which, accepting_loss, clusters,
        newest_snapshot, restore, restore_folder, stocks};
    use strata::archive::running::{Running, Servers};
    use strata::archive::stock::{Stock, durable, newest_snapshot, stocks};
    use strata::archive::verify::{Verified, verify};
    use strata::archive::writer::{ArchiveOutcome, ArchiveReport, ArchiveWork, Claim, Lane, Order, Outcome, Position,
        Report, Work, Writer, pieces};
    use strata::bugs::{Entry, by_name, plant, planted};
    use strata::checkpoint::{Block, Blocks, Captured, CheckpointError, Checkpoints, FOLDER, FileRef, Keep, LastWrite,
        Lineage, Loaded, Manifest, Pace, Piece, Policy, Root, Source, chain, file, lazy, leftover, restore};
    use strata::checkpoint::chain::{FAN_IN, FULL, LEAST_SHARE, LEVELS, MAX_CHAIN, Mode, Plan, plan, worth_it};
    use strata::checkpoint::file::{FileHeader, Reader, Written, decode_pages, discard, put_page, put_page_parts,
        read_back, read_block, replace_header, write, write_to};
    use strata::checkpoint::lazy::{Chain, Later, Rest, open, readable};
    use strata::checkpoint::restore::{Loaded, load};
    use strata::cli::{Command, Failure, USAGE};
    use strata::disk::{CrashRng, Disk, DiskFile, PowerLossDisk, RealDisk, SimDisk, Within, line};
    use strata::disk::line::{read, read_json, replace};
    use strata::log::{ARCHIVE, DeltaLog, ENTRY_OVERHEAD, FOLDER, LogError, REACH, Replayed, SegmentInfo, Segments,
        inspect, is_gone, replay, replay_shards};
    use strata::machine::{Applied, Capture, ChannelOp, Command, CommandError, Cut, EntryOutcome, ImageError,
        MAX_CLIENTS, MAX_SESSIONS, MOST_TAKEN, Machine, Message, Origin, Outcome, Refusal, ReplayError, Told};
    use strata::offline::{Contents, Finding, OfflineError, Point, Restored, found, inspect, open, restore,
        restore_folder, verify};
    use strata::pages::{Absent, Broken, Change, Chosen, Counters, Growth, Key, Late, Leaf, Lsn, MAX_KEY, PAGE_BYTES,
        Page, PageError, PageSource, Pages, Part, Size, overlay};
    use strata::pages::overlay::{Page, Size, covers, overlay};
    use strata::parallel::in_parallel;
    use strata::raft::{AppendResult, Batch, Change, ChangeOutcome, ChunkData, ChunkRequest, Config, ImagePiece,
        Impossible, MAX_LAG, Message, Outcome, Piece, Proposed, Raft, Ready, RecoveredLog, Refused, Restored, Role,
        TransferConfig, TransferResult, TransferStats};
    use strata::replica::{Ack, Admin, Archive, ArchiveTrigger, CaptureBy, Config, Effect, HOLDS_LESS, Input,
        MAX_ADMIN_TIMEOUT_MS, MAX_TIMEOUT_MS, Reads, Replica, Retention, Standing, Ticket, Trigger};
    use strata::server::{Config, ServerError, config, now_ms, run};
    use strata::server::config::{CLOCK_DRIFT, Config, DiskKind, SyncPolicy, TICK, TransferLimits, duration, is_address,
        peers, retention, size};
    use strata::shards::{Layout, MAX_SHARDS, Place, folder, layout};
    use strata::shards::folder::{FolderError, NAME, divide, look_at_shard, of_shard, read};
    use strata::shards::layout::{Layout, LayoutError, Place};
    use strata::store::{Opened, Recovered, RecoveredShard, RecoveredShards, StoreError, images, open, open_as,
        open_shards_as, owner};
    use strata::store::images::{in_files, read, write};
    use strata::store::owner::{NAME, OwnerError, check, read, write};
    use strata::transfer::Captures;
    use strata::types::{ClusterId, Entry, EntryKind, HardState, Index, Lineage, Membership, Root, ServerId, ShardId,
        SnapshotMeta, Term};
    use systems::{Admin, Archive, Client, Durability, Error, Guarantees, Interval, IntervalSetting, Meaning, Monitor,
        Null, Processes, Releases, Result, SERVERS_OWN, ServerStatus, Servers, SettingDoc, Strata, System,
        USUALLY_ANSWERS, USUALLY_LATE, Unit, archive_folder, by_name, client_clocks, data_folder, described, image,
        last_words, list, maelstrom, null, registry, shared_folder, strata, suggest};
    use systems::client_clocks::{ClientClocks, Skew};
    use systems::described::{Described, Description, add_imports, ask, by_hand, description, join, named_files,
        operations, shipped, template, upkeep};
    use systems::described::ask::{Ask, Connections, Several};
    use systems::described::by_hand::Sent;
    use systems::described::description::{Addresses, ByPlace, ClientProgram, Description, List, Maelstrom, Means,
        Nothing, Of, Server, Setting, Settings, User, Within};
    use systems::described::operations::{KNOWN, name, outcome, value};
    use systems::described::shipped::{all, installed};
    use systems::described::template::{Check, Name, Names, Template};
    use systems::described::upkeep::{Upkeep, Where};
    use systems::image::{Defaults, Image, Source};
    use systems::last_words::{BYTES, begins_crash, of};
    use systems::maelstrom::{CARRIED, PORT, Workload, node};
    use systems::maelstrom::node::Node;
    use systems::null::{NAME, Null};
    use systems::registry::{Options, SystemDoc, by_name, described, file, list};
    use systems::strata::{CARRIED, CLIENT_PORT, NAME, PEER_PORT, Strata, operations, settings};
    use systems::strata::operations::{Exchange, Failure, Turn, supports};
    use systems::strata::settings::docs;
    use systems::suggest::{hint, nearest};
    use testbed::{ClockOffset, Environment, Error, Gap, Link, LinkCounters, LinkQuality, Network, Node, NodeId, Process,
        ProcessState, Program, Result, Signal, container, content, disk, doctor, environments, files, loopback, netns,
        open, process, remote, ssh, tree};
    use testbed::container::{COMMAND, Container, Mount, STATE, clean_up, own_program, run};
    use testbed::content::{Content, Hashed, of, sha256};
    use testbed::disk::{Disk, Flip, NO_DISKS, Tear, Trouble, unavailable};
    use testbed::doctor::{Ability, Capability, Choice, Status, Wanted, choose, examine};
    use testbed::environments::{ALL, Description, NO_CLOCKS, NO_SHAPES, Wanted, by_name, names, open};
    use testbed::files::{at, bytes, make_folder, read, remove_folder, resident, write, write_synced};
    use testbed::loopback::Loopback;
    use testbed::netns::{Entered, Netns, clock, enter, is_inside};
    use testbed::netns::clock::{unavailable, unfit};
    use testbed::process::{Place, Spawner, Workplace, await_state, boot, close_files_on_exec, end_foreign, stat, usage,
        within};
    use testbed::process::stat::{Stat, boot, identify, machine, parse, processor_time, read, state};
    use testbed::process::usage::Usage;
    use testbed::remote::{ClockOffset, Host, Member, Probes, Remote, Said, Stream, disk, inventory, protocol,
        requirements};
    use testbed::remote::disk::{AgentDisk, Order};
    use testbed::remote::inventory::{Home, HostKeys, Login, parse, parse_ssh_config, read};
    use testbed::remote::protocol::{AgentAnswer, Answer, Ask, Clocks, Facts, HEARTBEAT, LINE_MOST, Links, Peers,
        READ_MOST, Refusal, Reply, Request, SILENCE_MOST, Start, TOOL, VERSION, datagram, token};
    use testbed::remote::requirements::{Requirements, pattern, set_path};
    use testbed::ssh::{PATIENCE, Plan, SshRun, heal, open, open_for};
    use testbed::tree::{Tree, at, decompressed, receive, remove, resolve, unpack};
    use text::{input, shell, shown, similar, units, yaml};
    use text::shell::{command, quoted, split};
    use text::units::{bytes_in, duration, microseconds_in, number_and_unit, size};
    use text::yaml::{Document, Error, parse};
    use workloads::{ALL, Bank, Choice, Context, Description, Generator, Ledger, Next, Register, Transfers, Union,
        UnknownWorkload, Workload, bank, by_name, generator, keys, ledger, objects, register, seed, simulate,
        transactions, transfers};
    use workloads::bank::{Bank, FIRST_KEY};
    use workloads::generator::{Any, Boxed, Delay, Endless, EveryServer, Limit, Mix, OnThreads, PerKey, Phases, Sequence,
        Sleep, Stagger, TimeLimit, UntilOk, reserve};
    use workloads::keys::{BANK, CAS_REGISTER, CAUSAL, CAUSAL_REVERSE, COUNTER, COUNTER_BOUNDS, FENCED_LOCK, FIFO_QUEUE,
        FILLING, KAFKA, KEY_VALUE, LEDGER, LIST_APPEND, LOG, LONG_FORK, MONOTONIC, MULTI_REGISTER, MUTEX,
        PROBED_COUNTERS, PROBED_LISTS, PROBED_SETS, PROBES, REGISTER, RW_REGISTER, SEMAPHORE, SET, SET_FULL, STACK,
        TOTAL_QUEUE, TRANSFERS, UNIQUE_IDS, WARM_UP, WATCH};
    use workloads::ledger::{APPENDS_PER_LIST, FIRST_KEY, LISTS_PER_THREAD, Ledger, ledger_of, list_of};
    use workloads::objects::{Finale, Kind, Object, ObjectKind, Objects, Place, Supply, VALUES_PER_OBJECT};
    use workloads::register::{END_KEY, FIRST_KEY, Register, VALUES_PER_KEY};
    use workloads::seed::{derive, stream};
    use workloads::simulate::{Mood, Simulation, Store, operations};
    use workloads::transactions::{Shape, Transactions, Write};
    use workloads::transfers::{FIRST_KEY, Transfers};
}

methods! {
    checker::Judgement: assert, page, validity, verdicts;
    checker::Verdict: shorten, valid;
    checker::availability::Availability: judge;
    checker::bank::Bank: new, with_overdrafts, with_total;
    checker::explain::Explanation: of;
    checker::explain::shrink::Shrunk: without;
    checker::fault_windows::FaultWindow: covers, hits, of;
    checker::formats::Format: is_of_sessions, recognize;
    checker::generate::History: generate, header;
    checker::generate::Kind: ALL, name, plantable;
    checker::history::Header: is_of_sessions;
    checker::history::History: operations, unanswered_within;
    checker::history::Mop: key;
    checker::history::Op: gives_nothing, is_read_only, key, name, returns;
    checker::history::Operation: failure, is_ok, is_unknown, op, precedes, ret, succeeded_at;
    checker::history::Reason: code;
    checker::history::Ret: polled;
    checker::history::Structure: accept, open;
    checker::history::faults::FaultRecord: is_exit, of_exit, traits;
    checker::history::faults::FaultTraits: of_old_record;
    checker::history::promises::Unit: interval, text;
    checker::ledger::Ledger: grouped, judge, new, only;
    checker::log_patterns::LogPatterns: except, search, standard, with;
    checker::log_patterns::LogSearch: verdict;
    checker::model::KeyValue: holding;
    checker::model::Register: holding;
    checker::model::Semaphore: with_permits;
    checker::monotonic::Monotonic: new, per_process;
    checker::page::draw::Axis: at, by, new, powers_of_ten, steps, steps_of_bytes;
    checker::page::draw::Canvas: at_least, bar, column, cross, dot, key, key_from, line, outline, under;
    checker::page::draw::Color: name;
    checker::page::draw::Font: NAME, SMALL, bold, color, size;
    checker::page::draw::Frame: new, x, y;
    checker::page::draw::Picture: document, inline, within;
    checker::set_full::SetFull: linearizable, new;
    checker::special::Span: is_optional;
    checker::store::Store: apply, changes;
    checker::transactions::Datatype: name;
    checker::transactions::Isolation: all, excluded_by, forbids, implies, name, strongest, weakest;
    checker::transactions::Name: all, implies;
    checker::transactions::Scope: ALL;
    checker::transactions::Shape: ALL;
    checker::transactions::Transactional: by_name, new;
    checker::transfers::Transfers: new, with_total;
    checker::weak::Guarantee: ALL, name;
    checker::weak::Session: of;
    faultfs::Disk: corrupt, corrupt_among, lose_power, met, mount, probe, repair, set_trouble, tear;
    harness::campaigns::Unmade: is_too_much;
    harness::campaigns::bisect::Bisection: run;
    harness::campaigns::bisect::belief::Belief: certainty, first_failed, first_suspect, forecast, new, next, rate;
    harness::campaigns::compare::interleaved::Pair: decisive, programs, run;
    harness::campaigns::compare::interleaved::Rounds: comparison, estimate, run;
    harness::campaigns::compare::interleaved::Variant: checked;
    harness::campaigns::compare::origin::Origins: of;
    harness::campaigns::part::Part: has;
    harness::campaigns::shrink::attempts::Attempts: append, count, made, open;
    harness::campaigns::shrink::attempts::Count: fails;
    harness::campaigns::shrink::attempts::Rule: BY_FREQUENCY;
    harness::campaigns::shrink::search::Search: run;
    harness::campaigns::suite::board::Board: document, read;
    harness::campaigns::suite::runner::Runner: run;
    harness::campaigns::suite::spec::Suite: check, parse, read;
    harness::campaigns::suite::spec::Test: derived, load, name, seeds;
    harness::campaigns::sweep::SweepEngine: again, run;
    harness::campaigns::sweep::grid::Grid: point;
    harness::campaigns::sweep::grid::Point: runs;
    harness::campaigns::sweep::shared::PlannedRun: own, repeats, shared;
    harness::campaigns::sweep::spec::SweepSpec: base, is_shared, parse, read, validate;
    harness::campaigns::tune::TuneEngine: run;
    harness::campaigns::tune::design::Candidates: of;
    harness::campaigns::vary::Axes: combinations, count, is_empty, names, overridden;
    harness::exit::Failure: code;
    harness::flags::Deployment: apply, is_given;
    harness::flags::Pages: write;
    harness::interpreter::Interpreter: add, counts, new, run;
    harness::interpreter::Recorder: create, due, event, finish, flush, keep_up, nemesis;
    harness::interrupt::Interrupt: comes, happened, listen, watch;
    harness::progress::Progress: finish, new, note, phase, show, update;
    harness::run::online::Events: send;
    harness::run::online::Online: events, finish, start;
    harness::run::prepare::Checked: faults_in, prepare, program, settings, tell_differences;
    harness::run::prepare::Prepared: elsewhere, environment_name, nodes, stored, teardown;
    harness::run::session::Session: begin, environment, interrupt, progress, run;
    harness::run::stored::Stored: keep, parse, read, yaml;
    harness::run_store::Contents: of;
    harness::serve::store::Id: parse, split;
    harness::serve::store::Listing: below;
    harness::serve::store::Name: parse, split;
    harness::serve::store::Store: files, find, folder, metadata, new, newest, open, root, run;
    harness::simulated::Simulated: new;
    harness::spec::Span: millis, nanos, whole_seconds;
    harness::spec::Spec: check_budget, has_field, parse, read, set, set_all, system_settings, validate,
        with_defaults_of;
    harness::spec::files::UsedFile: difference;
    harness::spec::repeat::Repeat: differences, of;
    harness::suite::Copies: renew, withdraw;
    harness::suite::choice::Standing: next, position, takes;
    harness::sweep::common::Common: changed_from, of, shares_with;
    harness::sweep::maker::Maker: make, make_shared, new, total;
    harness::sweep::shared::Piece: at_stake, stretch;
    harness::watch::probes::Prober: run;
    harness::watch::recent::Level: is_as_good_as;
    harness::watch::recent::Recent: is_caught_up, late_after, leader, level, see;
    harness::watch::requests::Requests: op;
    nemesis::Clock: at, instant, new, now, start, time_of;
    nemesis::Context: admin, archive, forget, node, process, server, servers, start_server, status;
    nemesis::Surroundings: of;
    nemesis::archive::Archive: new;
    nemesis::clock::Clocks: new;
    nemesis::heal::HealReport: is_clean;
    nemesis::journal::FaultJournal: append, create;
    nemesis::journal::ProcessJournal: create, started;
    nemesis::links::Shape: description, least_nodes;
    nemesis::members::Members: new;
    nemesis::plan::Plan: check, count, downgrades, kinds, normalize, of, one_by_one, overlap, paces_itself, quiet,
        upgrade_once;
    nemesis::plan::PlannedFault: title, traits;
    nemesis::schedule::Schedule: new, plan;
    nemesis::slow_link::SlowLink: new;
    nemesis::stream::Stream: below, between, coin, derive;
    nemesis::targets::Target: ROLES, exists_among, helper, resolve;
    nemesis::upgrade::Upgrade: new;
    nemesis::view::View: leader, nodes, status, summary, take, tells_leader, why_not_whole;
    results::Folder: append_faults, append_probes, append_status, create, faults, history, history_compressed, junit,
        log, node, open, path, plots, probes, read_faults, read_probes, read_results, read_spec, read_status, recorded,
        report, results, spec, status, write_junit, write_plots, write_report, write_results, write_spec;
    results::Stretch: measure, of;
    results::analysis::compare::Comparison: sentence, tally;
    results::analysis::compare::Group: tally;
    results::analysis::compare::environments::Environments: sentence;
    results::analysis::compare::headline::Headline: effect;
    results::analysis::measure::Results: load_seconds, parse;
    results::analysis::metrics::Metric: by_name, of, reading;
    results::analysis::metrics::Unit: example;
    results::analysis::statistics::Interval: contains;
    results::analysis::statistics::family::Measure: logarithmic, new;
    results::analysis::statistics::line::Line: at;
    results::analysis::statistics::random::Random: below, new, next_u64, normal, unit;
    results::analysis::suite::expect::Expectations: is_empty, iter, judge;
    results::analysis::suite::summary::Summary: count, hold_against, made, missed, of, reds, regressed, said, size;
    results::analysis::suite::summary::Violation: reproduction;
    results::analysis::suite::trend::Trend: readings, stretches;
    results::analysis::trials::Effect: at_most, differs, is_settled, of;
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
    results::records::reading::Reading: exact, exceeds, is_exact, is_within, known, new, of;
    results::records::recorded::Marks: of;
    results::records::recorded::Program: is_same, short;
    results::records::recorded::Recorded: complete_marks, status_of;
    results::records::recorded::Run: asked;
    results::records::suite::record::Resolution: least, of, said, shown;
    results::records::suite::record::Run: blame_or, blamed, complaint, measured, missed, misses, reading;
    results::records::suite::store::Corpus: append;
    results::records::suite::store::History: append;
    results::report::document::Document: html, markdown, terminal;
    results::report::document::Facts: with_all;
    results::report::document::Section: is_empty;
    results::report::document::Table: markdown, terminal;
    results::report::document::Text: hint, is_empty;
    results::report::plots::Plots: pictures;
    results::report::web::collections::Kind: word;
    results::report::web::follow::Follow: event, fault, rate, series;
    results::report::web::list::Filter: of;
    results::report::web::row::Row: began, judged, moment, unjudged;
    results::report::web::row::State: WORDS, word;
    results::suite::Failing: of;
    results::suite::Gate: found;
    results::suite::Night: append_runs, mark_removed, name, read_plan, read_results, read_runs, summary, write_plan,
        write_results;
    results::suite::Place: begin, corpus, history, open, path, path_of, unfinished;
    results::suite::reds::Red: commands, details, lines;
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
    results::tune::Store: read;
    results::tune::Tested: is_cut_off, is_too_rare;
    results::tune::Tried: seems_to_meet, surely;
    results::tune::Tuning: assignment, interval, left_s, measure, trials_of_target;
    simulation::Coverage: add, add_to, all, count, of;
    simulation::Options: of;
    simulation::campaign::Hunt: found, median;
    strata::api::Condition: key;
    strata::api::KvOp: is_read_only, keys;
    strata::api::Request: read, read_as;
    strata::api::Step: key;
    strata::api::Transaction: is_read_only;
    strata::archive::catalog::Catalog: is_empty, read;
    strata::archive::entries::Entries: decode, encode;
    strata::archive::layout::LogObject: decode, joined, parse_joined;
    strata::archive::layout::LogPiece: parse;
    strata::archive::layout::Shard: checkpoints, joined, log, manifest, manifests, object, of, part, piece;
    strata::archive::manifest::Manifest: checkpoints, decode, encode, first, newest, oldest, read, retain, tip;
    strata::archive::named::NamedPoint: archive, read, wanted;
    strata::archive::objects::MemoryObjects: copy, cut_off, cut_off_after, damage, names;
    strata::archive::place::Place: open, parse;
    strata::archive::restore::Wanted: flags;
    strata::archive::running::Running: find;
    strata::archive::stock::Stock: end, gaps_after, look_back, reach, read;
    strata::archive::verify::Verified: of;
    strata::archive::writer::ArchiveWork: lane;
    strata::archive::writer::Writer: carry_out, new, with_bounds, with_joining, with_servers;
    strata::checkpoint::Blocks: get, is_empty, iter, len, read;
    strata::checkpoint::Captured: broken, state;
    strata::checkpoint::Checkpoints: begin, cold_files, install, install_as, load, load_later, manifest, newest, open,
        open_shards, prove, remove_unreferenced, serve_cold, stage, staged_base, write, write_at;
    strata::checkpoint::FileRef: describe, header, planned;
    strata::checkpoint::LastWrite: is_now;
    strata::checkpoint::Manifest: begin, chain, chain_to, find, oldest, read, read_or_begin, retain, write;
    strata::checkpoint::Pace: beside, hurry, new, with_own_hurry;
    strata::checkpoint::chain::Plan: FULL, is_full;
    strata::checkpoint::file::Reader: open, read;
    strata::checkpoint::lazy::Chain: after;
    strata::checkpoint::lazy::Rest: bytes_read, chain, is_loaded, load_next;
    strata::cli::Command: run;
    strata::cli::Failure: usage;
    strata::disk::PowerLossDisk: new;
    strata::disk::RealDisk: open, open_exclusive, open_shared;
    strata::disk::SimDisk: corrupt, crash, crash_at, fork, kill, new, steps;
    strata::log::DeltaLog: append, append_to, bytes, count, cover, held_up_by, mark_synced, note_commit, open,
        open_shards, release, remove_before, remove_released, shards, sync;
    strata::log::Segments: of;
    strata::machine::ChannelOp: snapshot;
    strata::machine::Command: decode, encode;
    strata::machine::Machine: applied, apply, apply_entry, apply_members, broken, bytes, bytes_in_memory, capture,
        capture_changed, counters, cut, foresee, from_capture, from_pages, get, has_waiting, is_in, keep_within, keys,
        mark_captured, members, messages, new, outbox, recall, replay, scan, skip, take_in, taken_from;
    strata::offline::Contents: describe, points;
    strata::pages::Absent: bytes;
    strata::pages::Chosen: bytes;
    strata::pages::Leaf: absorb, bytes, clip, detached, empty, get, is_empty, iter, len, merge, part, put, remove,
        split, sum;
    strata::pages::Pages: absent, all, are_in, broken, build, bytes_in_memory, change_all, changed_since, counters, get,
        has_waiting, hurry, keep_within, lsn, mark_captured, of_parts, put, remove, size, sum, take_in, take_in_all,
        take_late, unshare;
    strata::pages::Part: check, has_waiting, load;
    strata::pages::overlay::Page: detached, leaf, new, within;
    strata::raft::Message: claims_to_lead, is_of_leader, term;
    strata::raft::Raft: applied, change, checkpointed, chunk_read, commit, could_lead, entries, expects_leader,
        first_index, flows, holds_lease, id, install_failed, installed, installing, is_receiving, last_index, leader,
        lineage, lineage_of_image, lose_state, lowest_within, matched_by_all, members, members_at, members_version, new,
        offer, propose, read, ready, receive, recipients, remember_cluster, returned, role, staged, stored, suspect,
        term, term_at, tick, transfer, transfer_stats, transfers, vote;
    strata::replica::Replica: broken, checkpoint_if_due, checkpoints_fall_behind, cluster, has_joined, machine, new,
        paused, raft, record_applied, replayed, standing, status, step, take_applied, without_state;
    strata::server::config::Config: checkpoint_policy, lease, memory_of_shard, own_address, replica, segments;
    strata::shards::layout::Layout: all, bounds, clip, end_of, even, fingerprint, place, shard_of, shards, with_bounds;
    strata::store::Opened: load, load_shards, load_shards_later;
    strata::store::RecoveredShard: begin;
    strata::transfer::Captures: hold, keep, read;
    strata::types::Lineage: fits, is_restored;
    strata::types::Membership: contains, everyone, is_joint, is_voter;
    strata::types::ShardId: place;
    systems::Processes: adopt, clear, exit_report, forget, get, logs, of, start, stop;
    systems::Releases: choose, new_program, of, offer;
    systems::client_clocks::ClientClocks: read, set_right, set_wrong, wrong_readings;
    systems::described::Described: at, new;
    systems::described::ask::Ask: check, done, send, shown;
    systems::described::ask::Connections: kept, through;
    systems::described::by_hand::Sent: command;
    systems::described::description::Description: docs, image_name, is_of_the_command, open, parse, settle,
        shares_folder, source;
    systems::described::template::Template: check, fill, fill_json, names;
    systems::image::Defaults: command, path, variables;
    systems::image::Image: find, open, user;
    systems::image::Source: of, path;
    systems::maelstrom::node::Node: run;
    systems::null::Null: new;
    systems::strata::Strata: carried, new;
    systems::strata::operations::Exchange: answered, begin;
    testbed::NodeId: as_str, controller, numbered;
    testbed::container::Container: command;
    testbed::doctor::Wanted: description, elsewhere;
    testbed::loopback::Loopback: new;
    testbed::netns::Netns: new;
    testbed::process::Spawner: among_others, end, new, signal, spawn;
    testbed::process::Workplace: open;
    testbed::process::usage::Usage: of;
    testbed::remote::Probes: arrival, doubled, open, port, send;
    testbed::remote::Remote: clocks, keep_clients_in, new;
    testbed::remote::disk::AgentDisk: calm, follow, prepare, unmount;
    testbed::remote::inventory::Home: here;
    testbed::remote::inventory::Login: names_keys;
    testbed::remote::protocol::Refusal: at;
    testbed::tree::Tree: add, bytes, of, sha256, stamp;
    text::yaml::Document: new;
    workloads::Context: thread;
    workloads::Union: new;
    workloads::bank::Bank: new;
    workloads::generator::Delay: new;
    workloads::generator::EveryServer: new, unheard;
    workloads::generator::Limit: new;
    workloads::generator::OnThreads: new;
    workloads::generator::Sequence: once;
    workloads::generator::Sleep: new;
    workloads::generator::Stagger: new;
    workloads::generator::TimeLimit: new;
    workloads::ledger::Ledger: ops_per_read;
    workloads::objects::ObjectKind: number;
    workloads::objects::Objects: new;
    workloads::objects::Place: fresh, key;
    workloads::register::Register: mostly_cas, ops_per_key, threads_per_key, weights;
    workloads::simulate::Simulation: go_on, run;
    workloads::transactions::Transactions: new;
    workloads::transfers::Transfers: new;
}

// Items that eef58b34 added.
paths! {
    use checker::{CheckResult, MopResult, OnlineChecker, property_of};
    use checker::crashes::check;
    use checker::explain::{Counterexample, DEFAULT_TIME_LIMIT, DrawnOperation, DrawnOutcome, OrderStep, Verification,
        headline, wording};
    use checker::explain::claims::{confirm, confirm_list_violation};
    use checker::explain::headline::{DETAIL, NODES_DETAIL, VIOLATION_DETAIL, add, add_all, process_nodes};
    use checker::explain::wording::{action, describe, label, list, ms, plain, steps, timestamp};
    use checker::formats::{FileVerdicts, ParsedHistory, read_for_model};
    use checker::generate::GenerateError;
    use checker::history::{MopResult, rollback};
    use checker::history::jsonl::single::{decode_result, encode_request};
    use checker::history::rollback::{BACKUP_BEGAN, spans};
    use checker::ledger::{LedgerReport, LedgerStats};
    use checker::linearizability::OnlineLinearizable;
    use checker::model::visit_by_name;
    use checker::page::section_with_nodes;
    use checker::special::NO_DEADLINE;
    use checker::special::texts::OperationClass;
    use checker::store::{BlockType, ObjectType, initial_value, is_multi_key, object_type};
    use checker::transactions::{AnomalyKind, CycleClass, TransactionChecker, VerifyError};
    use cluster::api::{Answer, limits};
    use cluster::api::limits::MAX_ANSWER;
    use cluster::archive::{ArchiveReport, ArchiveRequest, ArchiveWork, Claim, Manifest, MemoryObjects, Objects, Order,
        Report, Work, Writer, inventory, joined, layout, location, named, restore, verify, writer};
    use cluster::archive::inventory::{Stock, stocks};
    use cluster::archive::joined::Joining;
    use cluster::archive::layout::{LogPiece, Piece};
    use cluster::archive::location::Place;
    use cluster::archive::named::keep;
    use cluster::archive::restore::{AT_ONCE, Inventory, Restored, Stock, Wanted, Which, clusters, inventories,
        newest_snapshot, restore_folder, stocks};
    use cluster::archive::verify::Verified;
    use cluster::archive::writer::{Order, Outcome, Report, Work, pieces};
    use cluster::checkpoint::{FOLDER, Keep, Lineage, Loaded, Pace, Piece, Root, StateChecksum, chain, lazy};
    use cluster::checkpoint::chain::LEAST_SHARE;
    use cluster::checkpoint::lazy::{Later, Rest};
    use cluster::disk::Within;
    use cluster::log::FOLDER;
    use cluster::machine::{ImageError, MOST_TAKEN, Outcome, Told};
    use cluster::offline::{found, restore_folder};
    use cluster::pages::{Broken, Chosen, Late, Page, Size};
    use cluster::raft::{ImagePiece, Impossible, Outcome, Piece, Restored};
    use cluster::replica::{Archive, HOLDS_LESS, Standing};
    use cluster::server::Config;
    use cluster::shards::{Layout, Place, Route, data_dir, layout};
    use cluster::shards::data_dir::{FolderError, look_at_shard, of_shard};
    use cluster::shards::layout::Place;
    use cluster::types::Root;
    use faultfs::{Activity, DiskFault, Filesystem, Freeze, ParsePointError, Point, PointAction, TornWrite};
    use harness::campaigns::{ConsecutiveErrors, lock, new_dir};
    use harness::campaigns::compare::alignment;
    use harness::campaigns::compare::alignment::{align, faults, make_alike};
    use harness::campaigns::compare::origin::CellInterval;
    use harness::campaigns::compare::subject::LoadedSide;
    use harness::campaigns::shrink::{PendingCandidate, storage};
    use harness::campaigns::shrink::reduce::PendingCandidate;
    use harness::campaigns::shrink::search::{StopReason, describe_size};
    use harness::campaigns::shrink::storage::{attempts, base, keep, save, smallest, write};
    use harness::campaigns::suite::{latest_suite_runs, refresh_after_removal, write_index, write_reports};
    use harness::campaigns::suite::board::KnownViolation;
    use harness::campaigns::suite::choice::SchedulerState;
    use harness::campaigns::suite::github::report;
    use harness::campaigns::suite::matrix::{Variant, merge, variants};
    use harness::campaigns::suite::runner::{FinishedSuiteRun, approximate_duration};
    use harness::campaigns::sweep::{executor, shared_setup};
    use harness::campaigns::sweep::executor::{RunExecutor, RunRequest};
    use harness::campaigns::sweep::queue::{contribution, extra_runs, relative_half_width};
    use harness::campaigns::sweep::shared::{MAX_LOAD_TIME, RunSegment};
    use harness::campaigns::sweep::shared_setup::SharedSetup;
    use harness::campaigns::sweep::spec::ScenarioSpec;
    use harness::flags::{ReportFiles, RunsDir};
    use harness::log::redirect_to;
    use harness::progress::ProgressState;
    use harness::run::{evaluation, watchdog};
    use harness::run::evaluation::{CheckedRun, check_run, explain, judge, ledgers_of, measure_interval, read_history,
        total_time_limit, verdicts, write_reports};
    use harness::run::online::OnlineCheckers;
    use harness::run::prefill::run_with_progress;
    use harness::run::prepare::{ValidatedSpec, requested_environment};
    use harness::run::program::built_in;
    use harness::run::servers::{require, startup_timeout};
    use harness::run::session::{EnvironmentEntry, enter_environment};
    use harness::run::vagrant::{directory, halt_started_machines};
    use harness::run::watchdog::{Bounds, WatchdogStop, peak_resident_bytes, resident_bytes, within};
    use harness::run::workload::defaults_for;
    use harness::run_store::walk;
    use harness::spec::files::save;
    use harness::spec::stored::StoredSpec;
    use harness::watch::recent::ServiceLevel;
    use nemesis::{Capabilities, CrashLoop, ExecutionSummary, FaultPlan, FaultTarget, FileTrigger, RestoreTimes,
        ScheduledFault, Supervisor, check_faults, create, execute, explore, restore, run_supervised, scenario};
    use nemesis::archive::ArchiveVariant;
    use nemesis::capability::{Capabilities, check_faults};
    use nemesis::definition::{Frequency, Lifetime};
    use nemesis::explore::{Action, Episode, Explorer, Hit, Phase, Role, RoundLog, Site, Situation};
    use nemesis::plan::FaultPlan;
    use nemesis::runner::{ExecutionSummary, NOT_UNDONE, execute, execute_round};
    use nemesis::scenario::{LoadControl, RequestKind, Scenario, Variant};
    use results::{LedgerMetrics, PermittedLosses, RunDir, RunInterval, backups, diagnosis, dir_lock, run_dir};
    use results::amounts::pluralize;
    use results::analysis::explore;
    use results::analysis::compare::headline::shared_by;
    use results::analysis::explore::{MergedFinding, ScenarioCoverage, SituationCoverage, Summary};
    use results::analysis::measure::{CatchUp, CatchUpMethod, CheckpointMetrics, FaultLifecycle, MilestoneKind,
        lifecycles};
    use results::analysis::metrics::format_in_sentence;
    use results::analysis::statistics::change::MIN_SEGMENT;
    use results::analysis::statistics::family::min_p_value;
    use results::analysis::statistics::student::{cdf, mean_interval};
    use results::analysis::suite::failures;
    use results::analysis::suite::failures::{NOT_FOUND, TestFailure};
    use results::analysis::suite::regression::RegressionStatus;
    use results::analysis::suite::summary::TestSummary;
    use results::analysis::sweep::{CheckedCandidate, MIN_SAMPLES_FOR_P95};
    use results::analysis::trials::{MIN_PAIRS, SUFFICIENT_PAIRS};
    use results::analysis::tune::{Breakdown, ControlledExperiment, Dimension, Extrapolation, FitCheck, Gain,
        PredictedRecovery, Prediction, SettingRuns, Tradeoff, TradeoffPoint, TuningResult, VariantResult};
    use results::observe::{Connection, Probe, Sample, ServerStatus};
    use results::records::{backups, diagnosis, dir_lock, explore, run_dir, run_interval, story};
    use results::records::backups::{BackupMetrics, LossMetrics};
    use results::records::diagnosis::{ClientError, EntryKind, Suspect, TimelineEntry};
    use results::records::dir_lock::DirLock;
    use results::records::explore::{Attempt, Entry, EpisodeRecord, Exploration, Finding, Injection, Outcome, Round,
        ScenarioRecord, Site, SiteCoverage, Situation, StepTime, Store, Tally};
    use results::records::recorded::LedgerMetrics;
    use results::records::run_dir::{Error, Result, RunDir, replace};
    use results::records::run_interval::RunInterval;
    use results::records::story::{FaultEffect, ServerLane, ServerState, StateSpan, Story, StoryFault, Violation,
        ViolationKind};
    use results::records::suite::record::{FailingSeed, RunOutcome, RunReason, ShrinkResult, ThresholdResult};
    use results::records::suite::store::{SuiteDir, SuiteRunDir, suite_runs};
    use results::records::sweep::{CalibrationRun, WaitTime};
    use results::records::tune::{BASELINE, LoadCosts, Sample, Sizing, SmallerState};
    use results::report::explore;
    use results::report::document::{KeyMetric, SpanStyle};
    use results::report::explore::{document, finding_section, junit, repeat_command};
    use results::report::plots::Plot;
    use results::report::plots::sweep::format_interval;
    use results::report::suite::overview;
    use results::report::suite::overview::{RECENT_SUITE_RUNS, document};
    use results::report::table::count;
    use results::report::web::{REPORT_POLICY, suite_runs};
    use results::report::web::collections::{Entry, list};
    use results::report::web::live::LiveState;
    use results::report::web::suite_runs::{one, render};
    use shakedown_judge::{CheckResult, MopResult, OnlineChecker, property_of};
    use shakedown_judge::explain::{Core, Ending, Fate, Place, Shown, Step, TIME, Taken, Witness, claims, wording};
    use shakedown_judge::explain::claims::{of_lists, shown};
    use shakedown_judge::explain::wording::{did, moment, told};
    use shakedown_judge::formats::{Judged, Reading};
    use shakedown_judge::generate::CannotGenerate;
    use shakedown_judge::history::{Seen, jsonl};
    use shakedown_judge::history::jsonl::{LINE_BYTES_MAX, ReadError, single};
    use shakedown_judge::history::jsonl::single::{asked, given};
    use shakedown_judge::model::{Alike, OperationClass, with};
    use shakedown_judge::special::{NEVER, texts};
    use shakedown_judge::special::texts::Alike;
    use shakedown_judge::store::{Shape, is_used_with_others, shape, unwritten};
    use shakedown_text::input::{MAX_CONFIG_BYTES, read_config};
    use shakedown_text::shown::{abbreviate, capitalize, inline};
    use shakedown_text::similar::closest;
    use simulation::campaign::{Detection, detect, run_seeds};
    use strata::api::ApiResponse;
    use strata::api::limits::MAX_RESPONSE_BYTES;
    use strata::archive::{inventory, location};
    use strata::archive::inventory::{Inventory, durable, inventories, newest_snapshot};
    use strata::archive::joined::MergeSettings;
    use strata::archive::layout::LogChunk;
    use strata::archive::location::{Location, open};
    use strata::archive::named::save;
    use strata::archive::restore::{ClusterSelector, MAX_CONCURRENT_FETCHES, RestoreTarget, restore_dir};
    use strata::archive::verify::VerifyReport;
    use strata::archive::writer::{ArchiveRequest, list_chunks};
    use strata::bugs::{ALL, Bug, CATALOGUE, PlantedBug, find};
    use strata::checkpoint::{DIR, RateLimit, RetentionPolicy};
    use strata::checkpoint::chain::MIN_INCREMENT_DIVISOR;
    use strata::checkpoint::lazy::{BackgroundLoader, LazyState};
    use strata::disk::Subdirectory;
    use strata::log::DIR;
    use strata::machine::{MAX_MESSAGES_PER_ENTRY, ReplaySummary, StateError};
    use strata::offline::{create_from_state, restore_dir};
    use strata::pages::{Corruption, DeferredDelta, PageSelection};
    use strata::raft::{InvariantViolation, SnapshotChunk};
    use strata::replica::{INSUFFICIENT_FUNDS, SenderInfo};
    use strata::shards::data_dir;
    use strata::shards::data_dir::{NAME, ShardDirError, divide, open_shard, read, view_shard};
    use strata::shards::layout::Route;
    use strata::store::snapshots;
    use strata::store::snapshots::{in_files, read, write};
    use strata::types::StateChecksum;
    use systems::{Backups, Clients, DEFAULT_SLOW_RESPONSE, DEFAULT_STARTUP_TIMEOUT, Exchange, LogFiles, RemovedMember,
        Restart, SERVER_DEFAULT, SnapshotRules, Snapshots, Tunable, archive_dir, backups, data_dir, durability,
        log_excerpt, shared_dir};
    use systems::backups::{Backup, BackupPolicy, Backups, INTERVAL_SETTING, RestoreError};
    use systems::described::{HELPER_EXITS, maintenance, manual_commands, request};
    use systems::described::description::{DurationField, EmptyResolver, Extensions, FirstOrOthers, ListScope, LogRules,
        SettingMeaning};
    use systems::described::maintenance::{MaintenanceScope, MaintenanceTask};
    use systems::described::manual_commands::SentOperation;
    use systems::described::request::{Connections, OneOrMany, Request};
    use systems::described::template::{Placeholder, Resolver};
    use systems::durability::{CHECK_SETTING, Integrity, LossCause, PermittedLoss, Remainder, Storage};
    use systems::log_excerpt::{BYTES, Severity, begins_crash, cause, excerpt, one_line, readable, severity};
    use systems::maelstrom::BUILT_IN;
    use systems::strata::BUILT_IN;
    use systems::strata::operations::ExchangeStep;
    use testbed::{ConnectionOutage, HeldRequests};
    use testbed::content::from_file;
    use testbed::disk::{Activity, DiskFault, Filesystem, Freeze, ParsePointError, Point, PointAction, TornWrite,
        add_syncs, finish_setup, mount_throttled, set_filesystem};
    use testbed::environments::{EnvironmentKind, NO_TRAFFIC_SHAPING};
    use testbed::files::{create_dir, remove_dir};
    use testbed::netns::isolate_thread;
    use testbed::netns::clock::incompatibility;
    use testbed::process::{LaunchContext, log_pipe, state, terminate_foreign};
    use testbed::process::stat::cpu_time;
    use testbed::process::usage::{cpu_time_and_bytes_read, total_cpu_time};
    use testbed::remote::RemoteStderr;
    use testbed::remote::disk::{DiskCommand, DiskRequest};
    use testbed::remote::protocol::{AgentCommand, AgentResponse, AnyRequest, ErrorResponse, MAX_LINE_BYTES,
        MAX_READ_BYTES, MAX_SILENCE, TOOL_TIMEOUT};
    use testbed::ssh::AGENT_IDLE_TIMEOUT;
    use text::input::{SETTINGS_MAX, settings};
    use text::shown::{capital, short, word};
    use text::similar::to;
    use text::yaml::{Renamed, has_unknown_field};
    use workloads::WorkloadOption;
    use workloads::keys::{BATCHES, PRELOAD};
    use workloads::objects::{FinalReads, ObjectContext};
    use workloads::simulate::FailureModel;
    use workloads::transactions::TransactionLimits;
}

methods! {
    checker::CheckResult: assert, page, validity, verdicts;
    checker::Verdict: first_line, headline, second_line;
    checker::availability::Availability: check;
    checker::explain::Explanation: from_verdict;
    checker::fault_windows::FaultWindow: from_records;
    checker::formats::Format: has_only_session_order;
    checker::history::Header: has_only_session_order;
    checker::history::History: with_unknown_outcomes;
    checker::history::Op: has_no_result;
    checker::history::faults::FaultRecord: from_exit;
    checker::history::faults::FaultTraits: from_old_record;
    checker::ledger::Ledger: analyze;
    checker::model::KeyValue: with_initial;
    checker::model::Register: with_initial;
    checker::store::BlockType: of_block;
    checker::transactions::TransactionChecker: by_name, new;
    checker::weak::Session: with_guarantees;
    cluster::archive::MemoryObjects: set_unreachable, set_unreachable_after;
    cluster::archive::Writer: execute, with_merge_settings;
    cluster::archive::restore::Inventory: end, gaps_after, list_merged, look_back, reach, read;
    cluster::shards::Layout: route;
    faultfs::Disk: act, activity, add_syncs, arm, arm_all_except, drain_points, finish_setup, frozen, lost_operations,
        points, set_fault, set_filesystem, set_writeback_delay, skip, throttle, unsynced_files, write_back_names;
    faultfs::Filesystem: ALL, name;
    faultfs::Point: before, has_any_path, is_before, operation;
    harness::campaigns::ConsecutiveErrors: is_too_much, should_stop;
    harness::campaigns::compare::origin::Origins: origin_of;
    harness::campaigns::suite::Copies: renew, withdraw;
    harness::campaigns::suite::Suite: check, parse, read;
    harness::campaigns::suite::Test: derived, load, name, seeds;
    harness::campaigns::suite::choice::SchedulerState: next, position, takes;
    harness::campaigns::sweep::executor::RunExecutor: make, make_shared, new, total;
    harness::campaigns::sweep::shared::PlannedRun: choose;
    harness::campaigns::sweep::shared::RunSegment: at_stake, interval, stretch;
    harness::campaigns::sweep::shared_setup::SharedSetup: changed_from, from_spec, of, shares_with;
    harness::campaigns::tune::design::Candidates: for_system;
    harness::flags::ReportFiles: write;
    harness::interpreter::Clock: at, instant, new, now, start, time_of;
    harness::interpreter::Recorder: flush_if_due;
    harness::interrupt::Interrupt: wait;
    harness::run::online::OnlineCheckers: events, finish, start;
    harness::run::prepare::Prepared: remote_environment;
    harness::run::prepare::ValidatedSpec: print_differences;
    harness::run_store::Contents: detect;
    harness::serve::store::Store: directory;
    harness::spec::Spec: filesystem, set_filesystem;
    harness::spec::repeat::Repeat: load;
    harness::spec::stored::StoredSpec: keep, parse, read, save, yaml;
    harness::watch::recent::Recent: observe;
    harness::watch::recent::ServiceLevel: is_as_good_as;
    nemesis::Details: when_file, when_skip;
    nemesis::Kind: ALL, DEFAULT, definition, description, name;
    nemesis::Plan: adapt, check, count, downgrades, from_faults, kinds, late_node, normalize, of, one_by_one, overlap,
        paces_itself, quiet, upgrade_once;
    nemesis::ScheduledFault: new;
    nemesis::Supervisor: abandon, crash_loop, has_seen_exit, poll, request_restart;
    nemesis::capability::Capabilities: from_environment, of;
    nemesis::explore::Action: applies_at, is_crash, kind, min_nodes;
    nemesis::explore::Explorer: EXCLUDABLE, actions, activity, added_sync, choose_rare_snapshots, coverage, end_round,
        episodes, exclude, fork, injections, is_for_coverage, is_proving_failure, load, mark_as_old, prefer_coverage,
        recovery_time, repeated_scenario, repeating, take_round, why_idle, with_added_sync;
    nemesis::links::Shape: min_nodes;
    nemesis::plan::FaultPlan: adapt, check, count, downgrades, from_faults, kinds, late_node, normalize, one_by_one,
        overlap, paces_itself, quiet, upgrade_once;
    nemesis::plan::PlannedFault: without_crash_point;
    nemesis::scenario::LoadControl: is_forced, is_paused, is_silent, record_completion, record_invocation, wanted;
    nemesis::scenario::Scenario: about, built_in, built_in_files, describe, hits, is_empty, kinds, name, parse, shorter,
        situations, tears_writes, to_yaml, uses_crash_points, why_unavailable, with_power_losses_as,
        without_network_faults, without_points;
    nemesis::schedule::Schedule: generate;
    nemesis::view::View: reports_roles, why_unhealthy;
    results::PermittedLosses: CHECK, DETAIL, from_checks;
    results::analysis::compare::Change: excludes_zero, is_more, matters;
    results::analysis::compare::Row: metric, unit;
    results::analysis::compare::Summary: median, readings;
    results::analysis::explore::Summary: actions_tried, coverage_to_continue, has_injected, injectable,
        injections_per_minute, minutes_to_cover, new, why_nothing_can_run;
    results::analysis::measure::CatchUpMethod: name;
    results::analysis::measure::Distribution: max, p50, p95;
    results::analysis::measure::FaultLifecycle: counts_toward_rto, role, rto_due, title;
    results::analysis::measure::FaultSummary: color, onset_ms, title;
    results::analysis::measure::MilestoneKind: ALL, meaning, name;
    results::analysis::measure::Outages: goes_on, is_ongoing;
    results::analysis::measure::Recovery: part_of, phases;
    results::analysis::measure::Rpo: sentence, span_seconds;
    results::analysis::measure::Rto: away_ms, downtime_ms;
    results::analysis::metrics::Metric: exact_value;
    results::analysis::suite::expect::Expectations: evaluate;
    results::analysis::suite::failures::TestFailure: commands, details, lines;
    results::analysis::suite::summary::Summary: check_regressions, failures, new, original_runs, sentence;
    results::analysis::suite::summary::TestSummary: median;
    results::analysis::suite::trend::Trend: segments;
    results::analysis::sweep::CurveCell: is_mostly_replay;
    results::analysis::sweep::Predicted: is_mostly_replay, total_ms;
    results::analysis::sweep::Quantile: is_within, reading;
    results::analysis::sweep::Recommendation: cheaper, chosen, closest, margin;
    results::analysis::sweep::Summary: new, of;
    results::analysis::sweep::Verdict: label, words;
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
    results::records::backups::BackupMetrics: DETAIL, from_checks;
    results::records::diagnosis::ClientError: DETAIL, find, new, note;
    results::records::diagnosis::Suspect: DETAIL, attach_to, find, new;
    results::records::diagnosis::TimelineEntry: new, time;
    results::records::dir_lock::DirLock: take;
    results::records::explore::Exploration: has_subject_of;
    results::records::explore::Finding: is_like;
    results::records::explore::Tally: undecided;
    results::records::reading::Reading: from_parts;
    results::records::recorded::Marks: infer;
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
    results::records::suite::record::Run: blame_given, failure_reasons;
    results::records::suite::record::ThresholdResult: found;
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
    results::report::plots::Plot: document, inline, within;
    results::report::plots::Plots: all;
    results::report::web::collections::Entry: exploration, new, page;
    results::report::web::list::Filter: from_fields;
    results::report::web::row::Row: from_results, without_results;
    results::report::web::row::State: NAMES;
    shakedown_judge::History: with_unknown_outcomes;
    shakedown_judge::Op: has_no_result;
    simulation::Coverage: hits;
    simulation::Options: from_seed;
    simulation::campaign::Detection: found, median;
    strata::archive::inventory::Inventory: end, gaps_after, list_merged, look_back, reach, read;
    strata::archive::layout::LogChunk: parse;
    strata::archive::layout::Shard: chunk, new;
    strata::archive::location::Location: open, parse;
    strata::archive::named::NamedPoint: restore_target;
    strata::archive::objects::MemoryObjects: set_unreachable, set_unreachable_after;
    strata::archive::restore::RestoreTarget: flags;
    strata::archive::verify::VerifyReport: from_archive, of;
    strata::archive::writer::Writer: execute, with_merge_settings;
    strata::bugs::PlantedBug: plant;
    strata::checkpoint::Captured: corruption;
    strata::checkpoint::Checkpoints: set_verify_writes;
    strata::checkpoint::RateLimit: beside, hurry, new, set_urgent, with_own_hurry, with_own_urgency, yielding_to;
    strata::checkpoint::lazy::BackgroundLoader: bytes_read, chain, is_loaded, load_next;
    strata::log::Segments: with_size;
    strata::machine::Machine: apply_deferred, corruption, evaluate, evict_to, set_backing_files;
    strata::pages::PageSelection: bytes;
    strata::pages::Pages: apply_all_deferred, apply_deferred, corruption, evict_to, from_parts, prioritize_deferred,
        set_source;
    strata::raft::Message: is_leader_only;
    strata::raft::Raft: snapshot_lineage;
    strata::replica::Replica: corruption, pending_requests, sender_info;
    strata::shards::layout::Layout: route;
    strata::types::Membership: all_servers;
    strata::types::ShardId: index;
    systems::Processes: log, new;
    systems::Releases: new;
    systems::Unit: interval, text;
    systems::client_clocks::ClientClocks: clear_skew, set_skew, skewed_readings;
    systems::described::description::Description: is_command_line_only, is_library, resolve_settings, schema,
        server_program, to_json_with_former_names, uses_shared_dir;
    systems::described::description::Extensions: parse;
    systems::described::manual_commands::SentOperation: command;
    systems::described::request::Connections: kept, persistent, through;
    systems::described::request::Request: check, describe, done, is_success, send, shown;
    systems::durability::PermittedLoss: covers, is_bounded;
    systems::image::Source: parse;
    systems::strata::Strata: built_in;
    systems::strata::operations::Exchange: on_response;
    testbed::disk::Filesystem: ALL, name;
    testbed::disk::Point: before, has_any_path, is_before, operation;
    testbed::environments::EnvironmentKind: description, elsewhere, is_remote;
    testbed::process::LaunchContext: open;
    testbed::process::Spawner: kill_all, with_orphan_cleanup;
    testbed::process::usage::Usage: measure;
    testbed::remote::disk::AgentDisk: clear_fault, execute, execute_command;
    testbed::remote::protocol::AnyRequest: id;
    testbed::remote::protocol::ErrorResponse: at;
    testbed::tree::Tree: from_path;
    text::yaml::Document: with_renamed;
    text::yaml::Renamed: former, new, other_name;
    workloads::generator::EveryServer: incomplete_servers;
    workloads::objects::ObjectContext: fresh, key;
    workloads::simulate::Simulation: resume;
    workloads::simulate::Store: apply, changes;
}

// Items of the earlier releases 8515fba and 8ebd162 that the baseline lacks.
paths! {
    use harness::run::prepare::environment;
    use harness::serve::store::Found;
    use results::folder::{Lines, Read, read_lines};
    use results::suite::store::Place;
    use results::table::{count, duration, percent, size};
}

methods! {
    cluster::replica::Replica: waiting_requests;
    harness::sweep::shared::SharedRun: choose;
    nemesis::view::View: blemish;
    results::suite::store::Night: open, page, path, write;
    results::sweep::Store: append, create, open, path, report, runs, spec, write_markdown, write_report, write_results;
    results::tune::Store: append, create, is_one, open, path, report, runs, settle, spec;
}
