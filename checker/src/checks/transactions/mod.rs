//! Checks list (`list-append`) and register (`rw-register`) transactions by analyzing their dependencies.
//!
//! The approach follows Elle (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
//! Observations", VLDB 2020) and Adya ("Weak Consistency: A Generalized Theory and Optimistic Implementations for
//! Distributed Transactions", 1999). The values that transactions read identify object versions, the versions imply
//! dependencies between transactions, and a dependency cycle is an anomaly that some models forbid.
//!
//! | module | purpose |
//! |---|---|
//! | `intern` | assigns dense ids to transactions and keys |
//! | `infer` | infers versions and dependencies, and detects the anomalies that are not cycles |
//! | `graph` | the dependency graph |
//! | `search` | finds and classifies cycles |
//! | [`anomalies`](AnomalyKind), [`models`](Isolation) | the names of anomalies, and the models that forbid them |
//! | `order` | searches for an allowed version order when the dependencies do not decide the result |
//! | `commit_order` | checks the weak levels with sessions, which need no search |
//! | [`witness`](AnomalyWitness) | describes an anomaly |
//! | `findings` | collects the results and builds the verdict |
//! | [`verify`] | checks a witness against the history, independently of the inference |
//!
//! Both verdicts are sound. Invalid means that no version order explains the reads, and valid means that some order
//! does. If neither can be shown within the budget, the verdict is unknown.

mod anomalies;
mod commit_order;
mod findings;
mod graph;
mod infer;
mod intern;
mod models;
mod order;
mod search;
pub(crate) mod verify;
mod witness;

pub use anomalies::{AnomalyKind, CycleClass, Scope, UnknownAnomaly};
pub(crate) use commit_order::CommitOrder;
pub use graph::EdgeKind;
pub use models::{Isolation, UnknownIsolation};
pub use verify::{VerifyError, verify};
pub use witness::{AnomalyStep, AnomalyWitness};

use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, ReadShape, Reads};
use crate::{Budget, Checker, History, Op, Ret, UnknownReason, Validity, Verdict};
use findings::{Findings, Order};
use infer::{Evidence, lists, registers};
use intern::{CheckError, Transactions};
use order::{Execution, SearchResult, Versions};

pub(super) static LIST_APPEND: Definition = Definition {
    name: "list-append",
    help: "transactions that append to lists and read them; strict-serializable, or list-append=MODEL",
    property: "The transactions on lists show no anomaly that the chosen isolation level forbids.",
    reads: Reads::Returning(ReadShape::List),
    confirm: None,
    create: Create::WithArgument(|level| Datatype::ListAppend.checker(level)),
};

pub(super) static RW_REGISTER: Definition = Definition {
    name: "rw-register",
    help: "transactions that write and read registers; strict-serializable, or rw-register=MODEL, such as \
        snapshot-isolation or session-causal",
    property: "The transactions on registers show no anomaly that the chosen isolation level forbids.",
    reads: Reads::Returning(ReadShape::Registers),
    confirm: None,
    create: Create::WithArgument(|level| {
        match level.and_then(|level| CommitOrder::by_name(RW_REGISTER.name, level)) {
            Some(checker) => Some(Box::new(checker)),
            None => Datatype::RwRegister.checker(level),
        }
    }),
};

/// The type of object that transactions operate on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Datatype {
    /// Lists. Transactions append distinct numbers and read whole lists.
    ListAppend,
    /// Registers. Transactions write distinct values.
    RwRegister,
}

/// Checks a history of transactions against a consistency model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionChecker {
    kind: Datatype,
    /// The model that the history must satisfy.
    model: Isolation,
    /// Whether nobody has named the model. It is then the strongest one that can be checked on the history.
    is_default_model: bool,
}

impl Datatype {
    pub fn name(self) -> &'static str {
        match self {
            Datatype::ListAppend => LIST_APPEND.name,
            Datatype::RwRegister => RW_REGISTER.name,
        }
    }

    /// Returns the checker for an isolation level, or `None` if the level is unknown.
    fn checker(self, level: Option<&str>) -> Option<Box<dyn Checker>> {
        Some(Box::new(TransactionChecker::from_level(self, level)?))
    }
}

impl TransactionChecker {
    /// Creates a checker for a datatype and a model. The strongest model is [`Isolation::StrictSerializable`].
    pub fn new(kind: Datatype, model: Isolation) -> Self {
        Self {
            kind,
            model,
            is_default_model: false,
        }
    }

    /// Returns `None` if the level is unknown.
    fn from_level(kind: Datatype, level: Option<&str>) -> Option<Self> {
        Some(Self {
            kind,
            model: level.map_or(Ok(Isolation::default()), str::parse).ok()?,
            is_default_model: level.is_none(),
        })
    }

    /// Parses `list-append` or `rw-register`, optionally followed by a consistency model, as in
    /// `list-append=snapshot-isolation`.
    pub fn by_name(name: &str) -> Option<Self> {
        let (kind, level) = match name.split_once('=') {
            Some((kind, level)) => (kind, Some(level)),
            None => (name, None),
        };
        let kinds = [Datatype::ListAppend, Datatype::RwRegister];
        let kind = kinds.into_iter().find(|known| known.name() == kind)?;
        Self::from_level(kind, level)
    }

    /// Checks the history against the model, with as much of the real-time order as the history has.
    fn verdict(&self, history: &History, budget: Budget) -> Verdict {
        let mut meter = Meter::new(budget);
        let mut findings = Findings::default();
        let analysis = self.analyse(history, &mut findings, &mut meter);
        let verdict = findings.verdict(self, analysis.err());
        debug_assert!(verdict.valid != Validity::Invalid || !verdict.reason.is_empty());
        verdict
    }

    fn analyse(
        &self,
        history: &History,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), CheckError> {
        let mut transactions = Transactions::from_history(history, self.kind, meter)?;
        findings.count(&transactions);
        let (detected, ambiguities) = (&mut findings.detected, &mut findings.ambiguities);
        match self.kind {
            Datatype::ListAppend => {
                let lists = lists::infer(&mut transactions, detected, ambiguities, meter)?;
                self.explore(&lists, findings, meter)?;
            }
            Datatype::RwRegister => {
                let registers = registers::infer(&mut transactions, detected, ambiguities, meter)?;
                self.explore(&registers, findings, meter)?;
            }
        }
        Ok(())
    }

    /// Searches for an allowed version order, and for cycles among the known dependencies.
    fn explore(
        &self,
        data: &impl Evidence,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let mut versions: Option<Versions> = None;
        let mut executed: Option<Execution> = None;
        // Registers reveal few dependencies, but real time alone usually yields a valid order.
        if self.kind == Datatype::RwRegister && findings.is_clean() {
            let found = versions.insert(data.versions(meter)?);
            let execution = order::execute(data.transactions(), found, meter)?;
            if execution.explains_all {
                findings.order = Order::Cycles;
                return Ok(());
            }
            executed = Some(execution);
        }
        findings.connect(data, meter)?;
        if findings.culprit(self.model).is_some() || findings.ambiguities.count > 0 {
            return Ok(());
        }
        // For lists, the order given by the reads is sufficient if there are no cycles.
        if self.kind == Datatype::ListAppend && findings.found.components == 0 {
            findings.order = Order::Cycles;
            return Ok(());
        }
        let versions = match versions {
            Some(versions) => versions,
            None => data.versions(meter)?,
        };
        let may_be_strict = executed.is_some() && findings.found.components == 0;
        if may_be_strict && order::has_strict_order(data.transactions(), &versions, meter)? {
            findings.order = Order::Cycles;
            return Ok(());
        }
        match order::decide(data, &versions, executed, self.model, meter)? {
            Some(SearchResult::Allowed) => findings.order = Order::Cycles,
            Some(SearchResult::Forbidden(anomaly)) => {
                debug_assert!(self.model.forbids(anomaly.name), "{anomaly:#?}");
                findings.cycles.push(anomaly);
            }
            Some(SearchResult::Open(why)) => findings.order = Order::Open(why),
            None => {}
        }
        Ok(())
    }
}

impl Checker for TransactionChecker {
    fn name(&self) -> &'static str {
        self.kind.name()
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        intern::is_of(self.kind, op, ret)
    }

    /// This checker omits real-time edges by itself if the history has no order between processes.
    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let needs_real_time = self.model.implies(Isolation::StrongReadUncommitted);
        if !(history.sessions_only && needs_real_time) {
            return self.verdict(history, budget);
        }
        if self.is_default_model {
            let model = Isolation::StrongSessionSerializable;
            let mut verdict = Self::new(self.kind, model).verdict(history, budget);
            if verdict.valid == Validity::Valid {
                verdict.reason =
                    format!("checked as {model}, because the history has no real-time order");
            }
            return verdict;
        }
        let mut verdict = self.verdict(history, budget);
        if verdict.valid == Validity::Valid {
            let model = self.model;
            verdict.make_unknown(
                UnknownReason::TooLittleData,
                format!("the history has no real-time order between processes, which {model} needs; check a strong-session level"),
            );
        }
        verdict
    }
}
