use crate::checkers::agreement::{check, checker_for, format_history};
use crate::checkers::commit_order::{left_in, steps};
use crate::checkers::simulation::{Object, before, operations, simulate};
use crate::checkers::variants::validity;
use checker::history::Operation;
use checker::{History, Key, Mop, MopResult, Op, Ret, Validity, Value};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

/// A multi-version store whose snapshots may be stale and whose clock may go backwards.
#[derive(Default)]
struct Store(Vec<(i64, Key, Value)>, i64);

impl Object for Store {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let steps = (0..rng.random_range(1..4)).map(|_| {
            match (Key::Int(rng.random_range(0..3)), rng.random_range(-4..4)) {
                (key, value @ 0..) => Mop::Write {
                    key,
                    value: value.into(),
                },
                (key, _) => Mop::Read { key },
            }
        });
        Op::Txn {
            ops: ["start-ts", "commit-ts"]
                .map(|key| Mop::Read { key: key.into() })
                .into_iter()
                .chain(steps)
                .collect(),
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        self.1 += rng.random_range(-2..12);
        let (start, own) = (self.1 - rng.random_range(-9..8).max(1), self.0.len());
        let mut seen = vec![
            MopResult::Value(start.into()),
            MopResult::Value(self.1.into()),
        ];
        for step in &steps(op)[2..] {
            let visible = self.0.iter().enumerate().rfind(|(at, version)| {
                version.1 == *step.key() && (*at >= own || version.0 <= start)
            });
            seen.push(match step {
                Mop::Write { key, value } => {
                    self.0.push((self.1, key.clone(), value.clone()));
                    MopResult::Done
                }
                _ => MopResult::Value(visible.map_or(Value::Nil, |(_, version)| version.2.clone())),
            });
        }
        Ret::Txn(seen.into())
    }
}

/// Reference implementation that compares each committed transaction with all others.
fn holds(level: &str, history: &History) -> bool {
    let mut history_ops = operations(history);
    history_ops.retain(Operation::is_ok);
    let seen = |txn: &Operation<'_>, at: usize| match txn.ret() {
        Some(Ret::Txn(seen)) => seen[at].clone(),
        _ => unreachable!(),
    };
    let time = |txn: &Operation<'_>, at| match seen(txn, at) {
        MopResult::Value(Value::Int(time)) => time,
        _ => unreachable!(),
    };
    let sees = |txn: &Operation<'_>, other: &Operation<'_>| match level {
        "snapshot-isolation" => time(other, 1) <= time(txn, 0),
        _ if txn.op().is_read_only() => time(other, 1) <= time(txn, 1),
        _ => time(other, 1) < time(txn, 1),
    };
    history_ops.iter().all(|txn| {
        steps(txn.op())
            .iter()
            .enumerate()
            .skip(2)
            .all(|(at, step)| {
                let mut writers = history_ops.iter().filter(|other| {
                    *other != txn && left_in(steps(other.op()), step.key()).is_some()
                });
                let MopResult::Value(value) = seen(txn, at) else {
                    return writers.all(|other| sees(txn, other) || sees(other, txn));
                };
                let source = writers
                    .filter(|other| sees(txn, other))
                    .max_by_key(|other| time(other, 1));
                match (left_in(&steps(txn.op())[..at], step.key()), source) {
                    (Some(own), _) => *own == value,
                    (_, Some(source)) => {
                        !before(txn, source)
                            && left_in(steps(source.op()), step.key()) == Some(&value)
                    }
                    _ => value == Value::Nil,
                }
            })
    })
}

#[test]
fn random_transactions_are_checked_by_comparing_all_timestamps() {
    for level in ["serializable", "snapshot-isolation"] {
        let checker = checker_for(&format!("timestamped={level}"));
        let mut counts = [0; 3];
        for seed in 0..crate::cases::cases(2_000) {
            let history = simulate(&mut Pcg64::seed_from_u64(seed), 8, &mut Store::default());
            let verdict = check(&*checker, &history);
            let expected = validity(holds(level, &history), true);
            let may_be_unknown = expected == Validity::Invalid
                && operations(&history).iter().any(Operation::is_unknown);
            let agrees =
                verdict.valid == expected || (may_be_unknown && verdict.valid == Validity::Unknown);
            assert!(
                agrees,
                "seed {seed}, {level:?}: {verdict:?}\n{}",
                format_history(&history)
            );
            counts[verdict.valid as usize] += 1;
        }
        assert!(counts.iter().all(|count| *count > 50), "{counts:?}");
    }
}
