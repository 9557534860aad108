//! Looks up checkers by model name.

use crate::convergent_counter::ConvergentCounter;
use crate::model::{self, Model};
use crate::timestamped::Timestamped;
use crate::transactions::{CommitOrder, Transactional};
use crate::verdict::Checker;
use crate::{
    Op, adya_g2, bank, broadcast, causal, causal_reverse, counter_bounds, kafka, ledger,
    linearizability, long_fork, monotonic, set_full, stats, total_queue, transfers, unique_ids,
    weak,
};

/// The models that [`checkers_for`] accepts, with their descriptions.
pub const MODELS: &[(&str, &str)] = &[
    (
        "adya-g2",
        "insert a row unless a predicate read finds one for the key; at most one insert may succeed",
    ),
    (
        "bank",
        "transfer and read-all; every read of all accounts must have the same total; `bank=TOTAL` sets the total, `bank=overdrafts` allows negative balances",
    ),
    (
        "bounded-staleness",
        "linearizable, except that reads may be stale by up to bounded-staleness=DURATION (default 1s); append :MODEL for a model other than cas-register",
    ),
    (
        "broadcast",
        "broadcast (or add) and list; every process must eventually have every acknowledged message",
    ),
    (
        "cas-register",
        "read, write and cas of single values; linearizable; initially nil, or as given: cas-register=0",
    ),
    (
        "causal",
        "reads and writes of unique values; a read that sees a write must also see the writes that it depends on",
    ),
    (
        "causal-reverse",
        "write-once registers or sets; a read that sees a write must also see the writes acknowledged before it",
    ),
    (
        "counter",
        "add and read of numbers; linearizable; initially 0",
    ),
    (
        "counter-bounds",
        "add and read of numbers; each read must lie between the acknowledged adds and the possible ones",
    ),
    (
        "fenced-lock",
        "acquire and release of locks with increasing fencing tokens; linearizable",
    ),
    (
        "fifo-queue",
        "enqueue and dequeue (nil if empty); linearizable",
    ),
    ("g-counter", "same as pn-counter"),
    (
        "kafka",
        "send and poll, by offset or with Jepsen's assign, subscribe and transactions: no record is lost, duplicated, skipped, reordered or polled uncommitted; `kafka=allow-unseen`: the last records need not be polled",
    ),
    (
        "key-value",
        "read, write, delete, cas and concat of single values; linearizable; initially nil",
    ),
    (
        "ledger",
        "append and list; every acknowledged append must be in the final list, once and in order",
    ),
    (
        "linearizable-bank",
        "transfer and reads of accounts, without overdrafts; linearizable; initially nil, or as given: linearizable-bank=0:100,1:0",
    ),
    (
        "list-append",
        "transactions that append to lists and read them; strict-serializable, or list-append=MODEL",
    ),
    ("log", "append and list; linearizable; initially empty"),
    (
        "long-fork",
        "write-once registers; all multi-key reads must observe the writes in the same order",
    ),
    (
        "monotonic",
        "read of numbers that must never decrease; `monotonic=process` checks each process separately",
    ),
    (
        "multi-register",
        "transactions and single reads and writes, with all registers as one object; linearizable; initially nil, or as given: multi-register=x:1,y:2",
    ),
    (
        "mutex",
        "acquire and release of locks, not reentrant; linearizable",
    ),
    (
        "pn-counter",
        "add and read of numbers, eventually consistent: only the final reads must include every acknowledged add",
    ),
    (
        "register",
        "read and write of single values; linearizable; initially nil, or as given: register=0",
    ),
    (
        "rw-register",
        "transactions that write and read registers; strict-serializable, or rw-register=MODEL, such as snapshot-isolation or session-causal",
    ),
    (
        "semaphore",
        "acquire and release of permits; semaphore=N sets their number (default 1); linearizable",
    ),
    (
        "sequential",
        "sequential consistency of each object; append :MODEL for a model other than cas-register",
    ),
    (
        "session",
        "read your writes, monotonic reads, monotonic writes and writes follow reads, on registers with unique values; session=A,B selects some of them",
    ),
    (
        "set",
        "add, remove and list of numbers; linearizable; initially empty",
    ),
    (
        "set-full",
        "add and list; no element may be lost; `set-full=linearizable` also forbids stale reads",
    ),
    ("stack", "push and pop (nil if empty); linearizable"),
    (
        "timestamped",
        "register transactions that read their commit-ts and start-ts; serializable in that order, or timestamped=snapshot-isolation",
    ),
    (
        "total-queue",
        "enqueue and dequeue; every value must be dequeued exactly once, in any order; `total-queue=at-least-once` allows duplicates",
    ),
    (
        "transfers",
        "transfer and reads of single accounts; the final balances must add up to the initial total; `transfers=TOTAL` sets the total",
    ),
    ("unique-ids", "generate; no id may be returned twice"),
    (
        "watch",
        "publish, remove and watch; every event must be delivered once and in order, unless it is reported as compacted",
    ),
];

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownModel {
    #[error("{}; known: {known} (join several with +)", unknown(name))]
    Name { name: String, known: String },
    /// The model exists, but its argument is invalid.
    #[error("invalid argument in model {name:?}; {base}: {help}")]
    Argument {
        name: String,
        base: &'static str,
        help: &'static str,
    },
}

fn unknown(name: &str) -> String {
    match name {
        "" => "no model was specified".to_owned(),
        name => format!("unknown model {name:?}"),
    }
}

impl UnknownModel {
    fn new(name: &str) -> Self {
        let base = name.split(['=', ':']).next().unwrap_or_default().trim();
        match MODELS.iter().find(|(known, _)| *known == base) {
            Some((base, help)) => UnknownModel::Argument {
                name: name.to_owned(),
                base,
                help,
            },
            None => {
                let known: Vec<&str> = MODELS.iter().map(|(name, _)| *name).collect();
                UnknownModel::Name {
                    name: name.to_owned(),
                    known: known.join(", "),
                }
            }
        }
    }
}

/// Returns the checkers for `model`, which has the syntax of a history header: one or more model names joined by `+`,
/// each optionally followed by `=` and an argument. The first checker is always [`Stats`](stats::Stats).
pub fn checkers_for(model: &str) -> Result<Vec<Box<dyn Checker>>, UnknownModel> {
    let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(stats::Stats)];
    for name in model.split('+').map(str::trim) {
        let (base, argument) = match name.split_once('=') {
            Some((base, argument)) => (base.trim(), Some(argument.trim())),
            None => (name, None),
        };
        let found = model::with(base, argument, Linearizable)
            .or_else(|| without_search(base, argument))
            .or_else(|| weak::by_name(name))
            .or_else(|| Some(Box::new(Transactional::by_name(name)?)));
        checkers.push(found.ok_or_else(|| UnknownModel::new(name))?);
    }
    Ok(checkers)
}

/// Looks up a checker that does not search for an order.
fn without_search(name: &str, argument: Option<&str>) -> Option<Box<dyn Checker>> {
    Some(match (name, argument) {
        ("adya-g2", None) => Box::new(adya_g2::AdyaG2),
        ("bank", None) => Box::new(bank::Bank::new()),
        ("bank", Some("overdrafts")) => Box::new(bank::Bank::new().with_overdrafts()),
        ("bank", Some(total)) => Box::new(bank::Bank::new().with_total(total.parse().ok()?)),
        ("broadcast", None) => Box::new(broadcast::Broadcast),
        ("causal", None) => Box::new(causal::Causal),
        ("causal-reverse", None) => Box::new(causal_reverse::CausalReverse),
        ("counter-bounds", None) => Box::new(counter_bounds::CounterBounds),
        ("g-counter", None) => Box::new(ConvergentCounter { name: "g-counter" }),
        ("pn-counter", None) => Box::new(ConvergentCounter { name: "pn-counter" }),
        ("kafka", None) => Box::new(kafka::Kafka),
        ("kafka", Some("allow-unseen")) => Box::new(kafka::AllowUnseen),
        ("ledger", None) => Box::new(ledger::Ledger::new()),
        ("long-fork", None) => Box::new(long_fork::LongFork),
        ("monotonic", None) => Box::new(monotonic::Monotonic::new()),
        ("monotonic", Some("process")) => Box::new(monotonic::Monotonic::new().per_process()),
        ("set-full", None) => Box::new(set_full::SetFull::new()),
        ("set-full", Some("linearizable")) => Box::new(set_full::SetFull::new().linearizable()),
        ("timestamped", None | Some("serializable")) => Box::new(Timestamped::Serializable),
        ("timestamped", Some("snapshot-isolation")) => Box::new(Timestamped::SnapshotIsolation),
        ("total-queue", Some("at-least-once")) => Box::new(total_queue::AtLeastOnce),
        ("total-queue", None) => Box::new(total_queue::TotalQueue),
        ("transfers", None) => Box::new(transfers::Transfers::new()),
        ("transfers", Some(total)) => {
            Box::new(transfers::Transfers::new().with_total(total.parse().ok()?))
        }
        ("unique-ids", None) => Box::new(unique_ids::UniqueIds),
        ("watch", None) => Box::new(crate::subscriptions::Subscriptions),
        (datatype, level) => Box::new(CommitOrder::by_name(datatype, level?)?),
    })
}

/// Builds a linearizability checker for any model.
struct Linearizable;

impl model::Visitor for Linearizable {
    type Output = Box<dyn Checker>;

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) -> Box<dyn Checker> {
        Box::new(linearizability::Linearizable::new(initial, owns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn models_are_found_by_name_and_joined() {
        for (name, _) in MODELS {
            assert_eq!(checkers_for(name).unwrap().len(), 2);
        }
        assert!(MODELS.is_sorted_by_key(|(name, _)| name));
        assert_eq!(checkers_for("cas-register+ledger").unwrap().len(), 3);
        let error = checkers_for("queue").map(|_| ()).unwrap_err().to_string();
        assert!(
            error.starts_with("unknown model \"queue\"; known: adya-g2, bank, bounded-staleness, "),
            "{error}"
        );
        let error = checkers_for("semaphore=x").map(|_| ()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "invalid argument in model \"semaphore=x\"; semaphore: acquire and release of permits; \
             semaphore=N sets their number (default 1); linearizable"
        );
        for right in [
            "semaphore=3",
            "bank=-7",
            "bank=overdrafts",
            "set-full=linearizable",
            "sequential:register",
        ] {
            assert!(checkers_for(right).is_ok(), "{right}");
        }
        for wrong in [
            "semaphore=0",
            "semaphore=x",
            "multi-register=x",
            "multi-register=x:1,x:2",
            "linearizable-bank=0:",
            "mutex=2",
            "ledger=1",
            "bank=much",
            "monotonic=client",
            "causal=",
            "=",
            "",
        ] {
            assert!(checkers_for(wrong).is_err(), "{wrong}");
        }
    }
}
