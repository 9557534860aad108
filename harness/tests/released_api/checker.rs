//! The released names of the crate `checker`.

paths! {
    use checker::adya_g2::AdyaG2;
    use checker::availability::{Attempt, Availability};
    use checker::bank::Bank;
    use checker::broadcast::Broadcast;
    use checker::causal::Causal;
    use checker::causal_reverse::CausalReverse;
    use checker::counter_bounds::CounterBounds;
    use checker::crashes::check;
    use checker::crashes::{Exit, judge};
    use checker::explain::claims::{confirm, confirm_list_violation};
    use checker::explain::claims::{of_lists, shown};
    use checker::explain::cycles::{Flaw, verify};
    use checker::explain::frontier::{Frontier, frontier};
    use checker::explain::headline::{DETAIL, NODES_DETAIL, VIOLATION_DETAIL, add, add_all, process_nodes};
    use checker::explain::sequential::Sequential;
    use checker::explain::shrink::{Hints, Shrunk, only, shrink};
    use checker::explain::verify::{Flaw, Limits, ORDERS_MAX, Refutation, linearization, linearization_while, refute};
    use checker::explain::wording::{action, describe, label, list, ms, plain, steps, timestamp};
    use checker::explain::words::{did, label, list, moment, ms, plain, steps, told};
    use checker::explain::{Anomaly, Core, CycleStep, DETAIL, Ending, Explanation, Fate, FaultSpan, LongestOrder,
        OPERATIONS_MAX, Place, Shown, Step, TIME, Taken, Witness, claims, cycles, explain, explain_all,
        explain_all_within, explain_within, frontier, sequential, shrink, verify, words};
    use checker::explain::{Counterexample, DEFAULT_TIME_LIMIT, DrawnOperation, DrawnOutcome, OrderStep, Verification,
        headline, wording};
    use checker::fault_windows::FaultWindow;
    use checker::formats::{FileVerdicts, ParsedHistory, read_for_model};
    use checker::formats::{Format, Judged, LINE_BYTES_MAX, NilReads, Options, ReadError, Reading, StreamError,
        UnknownFormat, check_sessions, check_stream, read, read_path};
    use checker::generate::GenerateError;
    use checker::generate::{CannotGenerate, History, Kind, Planted, UnknownKind, UnknownPlanted};
    use checker::history::compressed::{Frames, Text};
    use checker::history::faults::{FaultColor, FaultRecord, FaultTraits, HOST_LOST, RUN_STOPPED, Step, UNEXPECTED_EXIT};
    use checker::history::jsonl::single::{asked, given};
    use checker::history::jsonl::single::{decode_result, encode_request};
    use checker::history::jsonl::{LINE_BYTES_MAX, ReadError, Reader, Record, SINGLE_KEY, VERSION, Writer, single};
    use checker::history::observed::{Connection, Probe, Sample, ServerStatus};
    use checker::history::promises::{Durability, Interval, Unit};
    use checker::history::rollback::{BACKUP_BEGAN, spans};
    use checker::history::taken_back::spans;
    use checker::history::{Event, Header, History, Key, Mop, NemesisEvent, Op, Operation, Outcome, Phase, ProcessId,
        Reason, Ret, Seen, Structure, StructureError, Value, compressed, faults, jsonl, observed, promises, taken_back};
    use checker::history::{MopResult, rollback};
    use checker::kafka::Kafka;
    use checker::ledger::{Judgement, Ledger, LedgerFigures, LostAppend};
    use checker::ledger::{LedgerReport, LedgerStats};
    use checker::linearizability::OnlineLinearizable;
    use checker::linearizability::{Linearizable, Online};
    use checker::log_patterns::{LogPatterns, LogSearch, Search};
    use checker::long_fork::LongFork;
    use checker::model::visit_by_name;
    use checker::model::{Accounts, Alike, Counter, FencedLock, FifoQueue, Footprint, KeyValue, Log, Model,
        MultiRegister, Mutex, Register, Semaphore, Set, Stack, Visitor, with};
    use checker::monotonic::Monotonic;
    use checker::page::draw::{Axis, Canvas, Color, Font, Frame, Line, Picture, Point, STYLE, Side, width};
    use checker::page::frame::{around, badge, document, style};
    use checker::page::section_with_nodes;
    use checker::page::{Source, draw, evidence, frame, page, section};
    use checker::set_full::SetFull;
    use checker::special::NO_DEADLINE;
    use checker::special::counter::{contradiction, decide};
    use checker::special::fifo_queue::{contradiction, decide};
    use checker::special::log::{contradiction, decide};
    use checker::special::set::{contradiction, decide};
    use checker::special::texts::OperationClass;
    use checker::special::texts::{Alike, footprints};
    use checker::special::{Decision, NEVER, Span, counter, fifo_queue, log, set, spans, texts};
    use checker::stats::{Counts, Stats, counts, errors};
    use checker::store::{BLOCK, COUNTERS, LISTS, SEMAPHORES, SETS, STREAMS, Shape, Store, is_stream,
        is_used_with_others, permits, shape, unwritten};
    use checker::store::{BlockType, ObjectType, initial_value, is_multi_key, object_type};
    use checker::subscriptions::Subscriptions;
    use checker::timestamped::{COMMIT, START, Timestamped};
    use checker::total_queue::{AtLeastOnce, TotalQueue};
    use checker::transactions::{Anomaly, AnomalyStep, Datatype, EdgeKind, Isolation, Kind, Name, Refuted, Scope, Shape,
        Step, Transactional, UnknownAnomaly, UnknownIsolation, verify};
    use checker::transactions::{AnomalyKind, CycleClass, TransactionChecker, VerifyError};
    use checker::transfers::Transfers;
    use checker::unique_ids::UniqueIds;
    use checker::weak::{BoundedStaleness, Guarantee, Sequential, Session, by_name};
    use checker::{Budget, Checker, Client, Event, History, Judgement, Key, MODELS, Mop, Op, Outcome, Pending, Phase,
        ProcessId, Reason, Recorder, Ret, Seen, Specification, UnknownModel, Validity, Value, Verdict, Watch, adya_g2,
        availability, bank, broadcast, causal, causal_reverse, check_all, checkers_for, counter_bounds, crashes,
        explain, fault_windows, formats, generate, history, kafka, ledger, linearizability, log_patterns, long_fork,
        model, monotonic, page, set_full, special, stats, store, subscriptions, timestamped, total_queue, transactions,
        transfers, unique_ids, weak};
    use checker::{CheckResult, MopResult, OnlineChecker, property_of};
}

methods! {
    checker::CheckResult: assert, page, validity, verdicts;
    checker::Judgement: assert, page, validity, verdicts;
    checker::Verdict: first_line, headline, second_line;
    checker::Verdict: shorten, valid;
    checker::availability::Availability: check;
    checker::availability::Availability: judge;
    checker::bank::Bank: new, with_overdrafts, with_total;
    checker::explain::Explanation: from_verdict;
    checker::explain::Explanation: of;
    checker::explain::shrink::Shrunk: without;
    checker::fault_windows::FaultWindow: covers, hits, of;
    checker::fault_windows::FaultWindow: from_records;
    checker::formats::Format: has_only_session_order;
    checker::formats::Format: is_of_sessions, recognize;
    checker::generate::History: generate, header;
    checker::generate::Kind: ALL, name, plantable;
    checker::history::Header: has_only_session_order;
    checker::history::Header: is_of_sessions;
    checker::history::History: operations, unanswered_within;
    checker::history::History: with_unknown_outcomes;
    checker::history::Mop: key;
    checker::history::Op: gives_nothing, is_read_only, key, name, returns;
    checker::history::Op: has_no_result;
    checker::history::Operation: failure, is_ok, is_unknown, op, precedes, ret, succeeded_at;
    checker::history::Reason: code;
    checker::history::Ret: polled;
    checker::history::Structure: accept, open;
    checker::history::faults::FaultRecord: from_exit;
    checker::history::faults::FaultRecord: is_exit, of_exit, traits;
    checker::history::faults::FaultTraits: from_old_record;
    checker::history::faults::FaultTraits: of_old_record;
    checker::history::promises::Unit: interval, text;
    checker::ledger::Ledger: analyze;
    checker::ledger::Ledger: grouped, judge, new, only;
    checker::log_patterns::LogPatterns: except, search, standard, with;
    checker::log_patterns::LogSearch: verdict;
    checker::model::KeyValue: holding;
    checker::model::KeyValue: with_initial;
    checker::model::Register: holding;
    checker::model::Register: with_initial;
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
    checker::store::BlockType: of_block;
    checker::store::Store: apply, changes;
    checker::transactions::Datatype: name;
    checker::transactions::Isolation: all, excluded_by, forbids, implies, name, strongest, weakest;
    checker::transactions::Name: all, implies;
    checker::transactions::Scope: ALL;
    checker::transactions::Shape: ALL;
    checker::transactions::TransactionChecker: by_name, new;
    checker::transactions::Transactional: by_name, new;
    checker::transfers::Transfers: new, with_total;
    checker::weak::Guarantee: ALL, name;
    checker::weak::Session: of;
    checker::weak::Session: with_guarantees;
}
