use crate::checkers::agreement::{check, format_history};
use crate::checkers::simulation::{Object, operations, simulate};
use checker::history::Operation;
use checker::{History, Key, Mop, MopResult, Op, Ret, Validity, Value, checkers_for, formats};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeMap;

const LEVELS: [&str; 3] = ["read-committed", "read-atomic", "causal"];

/// Registers that often return stale values and occasionally an arbitrary one.
#[derive(Default)]
struct StaleRegisters {
    versions: BTreeMap<Key, Vec<Value>>,
    written: i64,
}

impl Object for StaleRegisters {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let ops = (0..rng.random_range(1..4)).map(|_| {
            self.written += 1;
            let (key, value) = (Key::Int(rng.random_range(0..2)), self.written.into());
            if rng.random_bool(0.4) {
                Mop::Write { key, value }
            } else {
                Mop::Read { key }
            }
        });
        Op::Txn { ops: ops.collect() }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let mut own_writes = BTreeMap::new();
        let seen = steps(op).iter().map(|step| match step {
            Mop::Write { key, value } => {
                own_writes.insert(key, value);
                MopResult::Done
            }
            _ if rng.random_bool(0.02) => {
                MopResult::Value(rng.random_range(0..self.written + 3).into())
            }
            read => {
                let versions = self.versions.get(read.key()).into_iter().flatten();
                let old = versions.rev().find(|_| rng.random_bool(0.7));
                MopResult::Value(
                    own_writes
                        .get(read.key())
                        .copied()
                        .or(old)
                        .cloned()
                        .unwrap_or(Value::Nil),
                )
            }
        });
        let seen = seen.collect();
        for (key, value) in own_writes {
            self.versions
                .entry(key.clone())
                .or_default()
                .push(value.clone());
        }
        Ret::Txn(seen)
    }
}

pub fn steps(op: &Op) -> &[Mop] {
    match op {
        Op::Txn { ops } => ops,
        _ => &[],
    }
}

pub fn left_in<'a>(steps: &'a [Mop], register: &Key) -> Option<&'a Value> {
    steps.iter().rev().find_map(|step| match step {
        Mop::Write { key, value } if key == register => Some(value),
        _ => None,
    })
}

/// A transaction in the commit order, and a bit set of the earlier transactions that it observed.
type Committed<'a> = (Operation<'a>, u32);

/// Returns the transactions that `next` observes if it commits after `committed`, or `None` if its reads forbid that.
fn commit(level: &str, committed: &[Committed<'_>], next: &Operation<'_>) -> Option<u32> {
    let wrote = |at: usize, key| left_in(steps(committed[at].0.op()), key);
    let (mut reads, mut seen) = (Vec::new(), 0);
    for (at, step) in steps(next.op()).iter().enumerate() {
        let Some(Ret::Txn(all)) = next.ret() else {
            break;
        };
        let MopResult::Value(value) = &all[at] else {
            continue;
        };
        let source = match left_in(&steps(next.op())[..at], step.key()) {
            Some(own_writes) if own_writes == value => continue,
            Some(_) => return None,
            None if *value == Value::Nil => None,
            None => Some((0..committed.len()).find(|at| wrote(*at, step.key()) == Some(value))?),
        };
        seen |= source.map_or(0, |at| 1 << at);
        reads.push((step.key(), source, seen));
    }
    for (at, (other, causes)) in committed.iter().enumerate() {
        seen |= u32::from(other.invocation.process == next.invocation.process) << at;
        if level == "causal" && seen & (1 << at) != 0 {
            seen |= causes;
        }
    }
    let all_latest = reads.into_iter().all(|(key, source, seen_so_far)| {
        let seen = if level == "read-committed" {
            seen_so_far
        } else {
            seen
        };
        (0..committed.len()).rfind(|at| seen & (1 << at) != 0 && wrote(*at, key).is_some())
            == source
    });
    all_latest.then_some(seen)
}

/// Tries every order, with every choice of the transactions of unknown outcome.
fn has_order<'a>(level: &str, committed: &[Committed<'a>], remaining: &[Operation<'a>]) -> bool {
    !remaining.iter().any(Operation::is_ok)
        || remaining.iter().enumerate().any(|(at, next)| {
            remaining[..at]
                .iter()
                .all(|other| other.invocation.process != next.invocation.process)
                && commit(level, committed, next).is_some_and(|seen| {
                    has_order(
                        level,
                        &[committed, &[(*next, seen)]].concat(),
                        &[&remaining[..at], &remaining[at + 1..]].concat(),
                    )
                })
        })
}

fn checked(level: &str, history: &History) -> checker::Verdict {
    let checkers = checkers_for(&format!("rw-register=session-{level}")).unwrap();
    check(&*checkers[1], history)
}

#[test]
fn random_sessions_are_checked_by_trying_all_commit_orders() {
    // Count the histories by the number of levels that they satisfy.
    let mut counts = [0; 4];
    for seed in 0..crate::cases::cases(4_000) {
        let history = simulate(
            &mut Pcg64::seed_from_u64(seed),
            7,
            &mut StaleRegisters::default(),
        );
        let mut all = operations(&history);
        all.retain(|operation| operation.failure().is_none());
        let satisfied_levels = LEVELS.iter().filter(|level| {
            let (verdict, is_allowed) = (checked(level, &history), has_order(level, &[], &all));
            let expected = if is_allowed {
                Validity::Valid
            } else {
                Validity::Invalid
            };
            assert_eq!(
                verdict.valid,
                expected,
                "seed {seed}, {level}: {}\n{}",
                verdict.reason,
                format_history(&history)
            );
            is_allowed
        });
        counts[satisfied_levels.count()] += 1;
    }
    assert!(counts.iter().all(|count| *count > 50), "{counts:?}");
}

#[test]
fn two_sessions_that_each_end_with_the_other_s_write_have_no_commit_order() {
    let text = "w 7 1\n-----\nr 7 2\n=====\nw 7 2\n-----\nr 7 1\n";
    let history = formats::read_for_model(text.as_bytes(), "h", Default::default(), None)
        .unwrap()
        .history;
    assert_eq!(checked("read-committed", &history).valid, Validity::Valid);
    assert_eq!(
        checked("causal", &history).reason,
        "not session-causal: no commit order: \
         T4 read 2 in 7 from T1 having seen T0, which wrote 1 there, so T0 is before T1; \
         T5 read 1 in 7 from T0 having seen T1, which wrote 2 there, so T1 is before T0"
    );
}

#[test]
fn a_non_repeatable_read_is_explained_by_its_own_transaction() {
    let text = "w 7 1\n=====\nw 7 2\n=====\nr 7 1\nr 7 2\n";
    let history = formats::read_for_model(text.as_bytes(), "h", Default::default(), None)
        .unwrap()
        .history;
    assert_eq!(checked("read-committed", &history).valid, Validity::Valid);
    assert_eq!(
        checked("read-atomic", &history).reason,
        "not session-read-atomic: no commit order: \
         T2 read 2 in 7 from T1 having seen T0, which wrote 1 there, so T0 is before T1; \
         T2 read 1 in 7 from T0 having seen T1, which wrote 2 there, so T1 is before T0"
    );
}
