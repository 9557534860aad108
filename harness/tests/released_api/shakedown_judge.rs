//! The released names of the crate `shakedown_judge`.

paths! {
    use shakedown_judge::explain::claims::{of_lists, shown};
    use shakedown_judge::explain::wording::{did, moment, told};
    use shakedown_judge::explain::{Core, Ending, Fate, Place, Shown, Step, TIME, Taken, Witness, claims, wording};
    use shakedown_judge::formats::{Judged, Reading};
    use shakedown_judge::generate::CannotGenerate;
    use shakedown_judge::history::jsonl::single::{asked, given};
    use shakedown_judge::history::jsonl::{LINE_BYTES_MAX, ReadError, single};
    use shakedown_judge::history::{Seen, jsonl};
    use shakedown_judge::model::{Alike, OperationClass, with};
    use shakedown_judge::special::texts::Alike;
    use shakedown_judge::special::{NEVER, texts};
    use shakedown_judge::store::{Shape, is_used_with_others, shape, unwritten};
    use shakedown_judge::{Budget, Checker, Client, Event, History, Judgement, Key, MODELS, Mop, Op, Outcome, Pending,
        Phase, ProcessId, Reason, Recorder, Ret, Seen, Specification, UnknownModel, Validity, Value, Verdict, Watch,
        adya_g2, availability, bank, broadcast, causal, causal_reverse, check_all, checkers_for, counter_bounds,
        crashes, explain, fault_windows, formats, generate, history, kafka, ledger, linearizability, log_patterns,
        long_fork, model, monotonic, page, set_full, special, stats, store, subscriptions, timestamped, total_queue,
        transactions, transfers, unique_ids, weak};
    use shakedown_judge::{CheckResult, MopResult, OnlineChecker, property_of};
}

methods! {
    shakedown_judge::History: with_unknown_outcomes;
    shakedown_judge::Op: has_no_result;
}
