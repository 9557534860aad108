//! Judges transactions of lists (`list-append`) and of registers (`rw-register`) by their dependencies.
//!
//! After Elle (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
//! Observations", VLDB 2020) and Adya ("Weak Consistency: A Generalized Theory and Optimistic
//! Implementations for Distributed Transactions", 1999): the values that transactions read tell which
//! versions of which objects they saw, the versions tell which transactions depend on which, and a cycle
//! of dependencies is an anomaly that some models forbid.
//!
//! | where | what |
//! |---|---|
//! | `intern` | the transactions of a history with dense numbers |
//! | `infer` | versions, anomalies that show without a cycle, dependencies; also those of time |
//! | `graph` | the graph of dependencies |
//! | `search` | cycles, named by what they are made of |
//! | [`anomalies`](Name), [`models`](Isolation) | the names, and which model forbids what |
//! | `order` | whether an order of the versions is allowed, where dependencies leave that open |
//! | `commit_order` | the weak levels with sessions, which need no search |
//! | [`witness`](Anomaly) | an anomaly in words |
//! | `findings` | what was found, and the verdict on it |
//! | [`verify`] | checks a witness against the history, on its own |
//!
//! What is reported is certain: no order of the versions explains what was seen. What is valid is certain
//! too: some order does. Where neither was shown within the budget, the verdict is unknown.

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

pub use anomalies::{Name, Scope, Shape, UnknownAnomaly};
pub(crate) use commit_order::CommitOrder;
pub use graph::EdgeKind;
pub use models::{Isolation, UnknownIsolation};
pub use verify::{Refuted, verify};
pub use witness::{Anomaly, AnomalyStep};

use crate::meter::{Exhausted, Meter};
use crate::{Budget, Checker, History, Op, Ret, Validity, Verdict};
use findings::{Findings, Order};
use infer::{Evidence, lists, registers};
use intern::{Transactions, Unfit};
use order::{Answer, Execution, Versions};

#[deprecated(note = "it is called Datatype")]
pub type Kind = Datatype;

#[deprecated(note = "it is called AnomalyStep")]
pub type Step = AnomalyStep;

/// What transactions work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Datatype {
    /// Lists, to which transactions append distinct numbers, and which they read whole.
    ListAppend,
    /// Registers, to which transactions write distinct values.
    RwRegister,
}

/// Judges transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transactional {
    kind: Datatype,
    /// What the history has to satisfy.
    model: Isolation,
}

impl Datatype {
    pub fn name(self) -> &'static str {
        match self {
            Datatype::ListAppend => "list-append",
            Datatype::RwRegister => "rw-register",
        }
    }
}

impl Transactional {
    /// Judges a history by a model; the strongest is [`Isolation::StrictSerializable`].
    pub fn new(kind: Datatype, model: Isolation) -> Self {
        Self { kind, model }
    }

    /// `list-append` or `rw-register`, alone or with the name of a consistency model:
    /// `list-append=snapshot-isolation`.
    pub fn by_name(name: &str) -> Option<Self> {
        let (kind, model) = match name.split_once('=') {
            Some((kind, model)) => (kind, model.parse().ok()?),
            None => (name, Isolation::default()),
        };
        let kinds = [Datatype::ListAppend, Datatype::RwRegister];
        let kind = kinds.into_iter().find(|known| known.name() == kind)?;
        Some(Self { kind, model })
    }

    fn analyse(
        &self,
        history: &History,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), Unfit> {
        let mut transactions = Transactions::of(history, self.kind, meter)?;
        findings.count(&transactions);
        let (sightings, doubts) = (&mut findings.sightings, &mut findings.doubts);
        match self.kind {
            Datatype::ListAppend => {
                let lists = lists::infer(&mut transactions, sightings, doubts, meter)?;
                self.explore(&lists, findings, meter)?;
            }
            Datatype::RwRegister => {
                let registers = registers::infer(&mut transactions, sightings, doubts, meter)?;
                self.explore(&registers, findings, meter)?;
            }
        }
        Ok(())
    }

    /// Looks for an order of the versions, and for cycles of the dependencies that are certain.
    fn explore(
        &self,
        data: &impl Evidence,
        findings: &mut Findings,
        meter: &mut Meter,
    ) -> Result<(), Exhausted> {
        let mut versions: Option<Versions> = None;
        let mut executed: Option<Execution> = None;
        // Of registers little is certain, and mostly time alone gives an order.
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
        if findings.culprit(self.model).is_some() || findings.doubts.count > 0 {
            return Ok(());
        }
        // Where nothing contradicts it, the certain order of lists is enough.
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
            Some(Answer::Allowed) => findings.order = Order::Cycles,
            Some(Answer::Forbidden(anomaly)) => {
                debug_assert!(self.model.forbids(anomaly.name), "{anomaly:#?}");
                findings.cycles.push(anomaly);
            }
            Some(Answer::Open(why)) => findings.order = Order::Open(why),
            None => {}
        }
        Ok(())
    }
}

impl Checker for Transactional {
    fn name(&self) -> &'static str {
        self.kind.name()
    }

    fn looks_at(&self, op: &Op, ret: Option<&Ret>) -> bool {
        intern::is_of(self.kind, op, ret)
    }

    /// It knows itself what it may rest on.
    fn compares_processes_in_time(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        let mut meter = Meter::new(budget);
        let mut findings = Findings::default();
        let analysis = self.analyse(history, &mut findings, &mut meter);
        let verdict = findings.verdict(self, analysis.err());
        debug_assert!(verdict.valid != Validity::Invalid || !verdict.reason.is_empty());
        verdict
    }
}
