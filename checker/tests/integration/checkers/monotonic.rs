use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, before, operations};
use checker::{History, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

fn read(key: i64) -> Op {
    Op::Read { key: key.into() }
}

fn number(n: i64) -> Ret {
    Ret::Value(Value::Int(n))
}

struct Clock {
    now: [i64; 2],
    flaw_rate: f64,
}

impl Object for Clock {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        read(rng.random_range(0..2))
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let at = usize::from(*op == read(1));
        self.now[at] += rng.random_range(0..3);
        let regression = i64::from(rng.random_bool(self.flaw_rate)) * 2;
        match self.now[at] - regression {
            ..=0 => Ret::Value(Value::Nil),
            n => number(n),
        }
    }
}

fn oracle(history: &History, per_process: bool) -> Validity {
    let history_ops = operations(history);
    let reads: Vec<_> = history_ops
        .iter()
        .filter_map(|o| match o.ret() {
            Some(Ret::Value(value)) => Some((o, value)),
            _ => None,
        })
        .collect();
    let has_decrease = reads.iter().any(|(earlier, high)| {
        reads.iter().any(|(later, low)| {
            let is_same = !per_process || earlier.invocation.process == later.invocation.process;
            earlier.op() == later.op() && is_same && before(earlier, later) && high > low
        })
    });
    match (has_decrease, reads.is_empty()) {
        (true, _) => Validity::Invalid,
        (false, true) => Validity::Unknown,
        (false, false) => Validity::Valid,
    }
}

fn clock(rng: &mut Pcg64) -> Clock {
    Clock {
        now: [0; 2],
        flaw_rate: [0.0, 0.05, 0.2][rng.random_range(0..3)],
    }
}

#[test]
fn random_clocks_are_checked_by_the_definition() {
    let oracle = |history: &History| oracle(history, false);
    agree(&*checker_for("monotonic"), clock, oracle, Witness::Alone);
}

#[test]
fn random_clocks_are_checked_by_the_definition_for_each_process() {
    let oracle = |history: &History| oracle(history, true);
    agree(
        &*checker_for("monotonic=process"),
        clock,
        oracle,
        Witness::Alone,
    );
}

/// Several counters that are read together, but not always atomically.
struct Dashboard {
    now: [i64; 3],
    flaw_rate: f64,
}

impl Object for Dashboard {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let first = rng.random_range(0..3);
        let keys = (first..3).map(checker::Key::Int);
        Op::ReadAll {
            keys: keys.collect(),
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let Op::ReadAll { keys } = op else {
            panic!("{op:?}")
        };
        let entries = keys.iter().map(|key| {
            let at = (0..3).find(|at| *key == (*at as i64).into()).unwrap();
            let lag = i64::from(rng.random_bool(self.flaw_rate));
            (key.clone(), Value::Int(self.now[at] - lag))
        });
        let seen = Ret::Map(entries.collect());
        self.now[rng.random_range(0..3)] += 1;
        seen
    }
}

/// Tries all orders of the reads to find one that respects real time and in which no value decreases.
fn has_an_order(reads: &[checker::history::Operation<'_>], done: &mut Vec<usize>) -> bool {
    let value = |at: usize, key: &checker::Key| match reads[at].ret() {
        Some(Ret::Map(entries)) => entries
            .iter()
            .find(|(entry_key, _)| entry_key == key)
            .map(|entry| &entry.1),
        _ => None,
    };
    if done.len() == reads.len() {
        return true;
    }
    for next in (0..reads.len())
        .filter(|at| !done.contains(at))
        .collect::<Vec<_>>()
    {
        let must_wait = (0..reads.len())
            .any(|at| at != next && !done.contains(&at) && before(&reads[at], &reads[next]));
        let decreases = (0..3).map(checker::Key::Int).any(|key| {
            let held = done.iter().filter_map(|at| value(*at, &key)).max();
            value(next, &key).is_some_and(|now| held > Some(now))
        });
        if !must_wait && !decreases {
            done.push(next);
            if has_an_order(reads, done) {
                return true;
            }
            done.pop();
        }
    }
    false
}

#[test]
fn reads_of_several_values_need_an_order_in_which_all_grow() {
    let oracle = |history: &History| {
        let reads: Vec<_> = operations(history)
            .into_iter()
            .filter(|read| read.is_ok())
            .collect();
        match (reads.is_empty(), has_an_order(&reads, &mut Vec::new())) {
            (true, _) => Validity::Unknown,
            (_, true) => Validity::Valid,
            (_, false) => Validity::Invalid,
        }
    };
    let dashboard = |rng: &mut Pcg64| Dashboard {
        now: [5; 3],
        flaw_rate: [0.0, 0.1, 0.3][rng.random_range(0..3)],
    };
    agree(
        &*checker_for("monotonic"),
        dashboard,
        oracle,
        Witness::Alone,
    );
}
