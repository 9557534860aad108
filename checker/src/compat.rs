//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

#[cfg(feature = "formats")]
mod reader;

pub(crate) mod root {
    pub use crate::{CheckResult as Judgement, MopResult as Seen, OnlineChecker as Watch};
}

pub(crate) mod crashes {
    pub use crate::crashes::check as judge;
}

pub(crate) mod explain {
    pub use crate::explain::wording as words;
    pub use crate::explain::{
        Counterexample as Core, CycleStep as Step, DEFAULT_TIME_LIMIT as TIME,
        DrawnOperation as Shown, DrawnOutcome as Ending, DrawnOutcome as Fate,
        LongestOrder as Place, OrderStep as Taken, Verification as Witness,
    };
}

pub(crate) mod explain_claims {
    pub use crate::explain::claims::{confirm as shown, confirm_list_violation as of_lists};
}

pub(crate) mod explain_wording {
    pub use crate::explain::wording::{action as did, describe as told, timestamp as moment};
}

#[cfg(feature = "formats")]
pub(crate) mod formats {
    pub use crate::formats::{FileVerdicts as Judged, ParsedHistory as Reading};
}

#[cfg(feature = "generate")]
pub(crate) mod generate {
    pub use crate::generate::GenerateError as CannotGenerate;
}

pub(crate) mod history {
    pub use crate::history::MopResult as Seen;
    pub use crate::history::rollback as taken_back;
}

#[cfg(feature = "formats")]
pub(crate) mod history_compressed {
    pub use shakedown_text::input::Text;
}

#[cfg(feature = "formats")]
pub(crate) mod history_jsonl {

    #[allow(deprecated)]
    pub use super::reader::{Reader, Record};
}

#[cfg(feature = "formats")]
pub(crate) mod history_jsonl_single {
    pub use crate::history::jsonl::single::{decode_result as given, encode_request as asked};
}

pub(crate) mod ledger {
    pub use crate::ledger::{LedgerReport as Judgement, LedgerStats as LedgerFigures};
}

pub(crate) mod linearizability {
    pub use crate::linearizability::OnlineLinearizable as Online;
}

pub(crate) mod log_patterns {
    pub use crate::log_patterns::LogSearch as Search;
}

pub(crate) mod model {
    pub use crate::model::{OperationClass as Alike, visit_by_name as with};
}

#[cfg(feature = "page")]
pub(crate) mod page_draw {
    pub use crate::page::draw::Plot as Picture;
}

pub(crate) mod special {
    pub use crate::special::NO_DEADLINE as NEVER;
}

pub(crate) mod special_texts {
    pub use crate::special::texts::OperationClass as Alike;
}

pub(crate) mod store {
    pub use crate::store::{
        ObjectType as Shape, initial_value as unwritten, is_multi_key as is_used_with_others,
        object_type as shape,
    };
}

pub(crate) mod transactions {
    pub use crate::transactions::{
        AnomalyKind as Name, AnomalyStep as Step, CycleClass as Shape, Datatype as Kind,
        TransactionChecker as Transactional, VerifyError as Refuted,
    };
}

mod methods {
    use crate::availability::{Attempt, Availability};
    use crate::explain::Explanation;
    use crate::fault_windows::FaultWindow;
    #[cfg(feature = "formats")]
    use crate::formats::Format;
    use crate::history::faults::{FaultRecord, FaultTraits};
    use crate::history::{History, Op};
    use crate::ledger::{Ledger, LedgerReport};
    use crate::linearizability::OnlineLinearizable;
    use crate::model::{KeyValue, Model, MultiRegister, Register};
    use crate::weak::{Guarantee, Session};
    use crate::{Key, Value, Verdict};
    use std::ops::Range;

    impl Availability {
        #[deprecated(note = "use `check`")]
        pub fn judge(self, attempts: &[Attempt], faults: &[FaultWindow]) -> Verdict {
            self.check(attempts, faults)
        }
    }

    impl Explanation {
        #[deprecated(note = "use `from_verdict`")]
        pub fn of(verdict: &Verdict) -> Option<Self> {
            Self::from_verdict(verdict)
        }
    }

    impl FaultWindow {
        #[deprecated(note = "use `from_records`")]
        pub fn of(records: &[FaultRecord]) -> Vec<Self> {
            Self::from_records(records)
        }
    }

    #[cfg(feature = "formats")]
    impl Format {
        #[deprecated(note = "use `has_only_session_order`")]
        pub fn is_of_sessions(self) -> bool {
            self.has_only_session_order()
        }
    }

    #[cfg(feature = "formats")]
    impl crate::history::Header {
        #[deprecated(note = "use `has_only_session_order`")]
        pub fn is_of_sessions(&self) -> bool {
            self.has_only_session_order()
        }
    }

    impl History {
        #[deprecated(note = "use `with_unknown_outcomes`")]
        pub fn unanswered_within(self, spans: &[Range<u64>]) -> Self {
            self.with_unknown_outcomes(spans)
        }
    }

    impl Op {
        #[deprecated(note = "use `has_no_result`")]
        pub fn gives_nothing(&self) -> bool {
            self.has_no_result()
        }
    }

    impl FaultRecord {
        #[deprecated(note = "use `from_exit`")]
        pub fn of_exit(fault: u32, time: u64, node: String, host: bool, error: String) -> Self {
            Self::from_exit(fault, time, node, host, error)
        }
    }

    impl FaultTraits {
        #[deprecated(note = "use `from_old_record`")]
        pub fn of_old_record(kind: &str, variant: &str) -> Self {
            Self::from_old_record(kind, variant)
        }
    }

    impl Ledger {
        #[deprecated(note = "use `analyze`")]
        pub fn judge(&self, history: &History) -> LedgerReport {
            self.analyze(history)
        }
    }

    impl<M: Model> OnlineLinearizable<M> {
        #[deprecated(note = "use `buffered`")]
        pub fn held(&self) -> usize {
            self.buffered()
        }
    }

    impl KeyValue {
        #[deprecated(note = "use `with_initial`")]
        pub fn holding(value: Value) -> Self {
            Self::with_initial(value)
        }
    }

    impl MultiRegister {
        #[deprecated(note = "use `with_initial`")]
        pub fn holding(values: impl IntoIterator<Item = (Key, Value)>) -> Self {
            Self::with_initial(values)
        }
    }

    impl Register {
        #[deprecated(note = "use `with_initial`")]
        pub fn holding(value: Value) -> Self {
            Self::with_initial(value)
        }
    }

    impl Session {
        #[deprecated(note = "use `with_guarantees`")]
        pub fn of(guarantees: Vec<Guarantee>) -> Self {
            Self::with_guarantees(guarantees)
        }
    }
}
