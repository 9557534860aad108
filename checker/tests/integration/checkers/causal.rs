use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, operations};
use checker::history::Operation;
use checker::{History, Key, Mop, MopResult, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

const KEYS: i64 = 3;

fn write(key: i64, value: i64) -> Op {
    Op::Write {
        key: key.into(),
        value: value.into(),
    }
}

fn read(key: i64) -> Op {
    Op::Read { key: key.into() }
}

/// Replicas that propagate writes with a delay and in any order.
struct Replicas {
    next: i64,
    states: Vec<Vec<Value>>,
    in_flight: Vec<(usize, usize, Value)>,
    delivery_probability: f64,
    garbage_read_rate: f64,
}

impl Replicas {
    fn set(&mut self, site: usize, key: &Key, value: &Value) {
        let Key::Int(at) = key else { panic!("{key}") };
        self.states[site][*at as usize] = value.clone();
        for other in 0..self.states.len() {
            self.in_flight.push((other, *at as usize, value.clone()));
        }
    }

    fn get(&self, site: usize, key: &Key, rng: &mut Pcg64) -> Value {
        let Key::Int(at) = key else { panic!("{key}") };
        if rng.random_bool(self.garbage_read_rate) {
            Value::Int(rng.random_range(0..self.next + 2))
        } else {
            self.states[site][*at as usize].clone()
        }
    }
}

impl Object for Replicas {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let key = rng.random_range(0..KEYS);
        let other = (key + 1) % KEYS;
        self.next += 2;
        match rng.random_range(0..6) {
            0..=1 => write(key, self.next),
            2..=3 => read(key),
            4 => Op::Txn {
                ops: [
                    Mop::Read { key: key.into() },
                    Mop::Write {
                        key: other.into(),
                        value: self.next.into(),
                    },
                    Mop::Write {
                        key: key.into(),
                        value: (self.next + 1).into(),
                    },
                ]
                .into(),
            },
            _ => Op::ReadAll {
                keys: [Key::Int(key), Key::Int(other)].into(),
            },
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        while !self.in_flight.is_empty() && rng.random_bool(self.delivery_probability) {
            let at = rng.random_range(0..self.in_flight.len());
            let (site, key, value) = self.in_flight.remove(at);
            self.states[site][key] = value;
        }
        let site = rng.random_range(0..self.states.len());
        match op {
            Op::Write { key, value } => {
                self.set(site, key, value);
                Ret::Done
            }
            Op::Read { key } => Ret::Value(self.get(site, key, rng)),
            Op::ReadAll { keys } => Ret::Map(
                keys.iter()
                    .map(|key| (key.clone(), self.get(site, key, rng)))
                    .collect(),
            ),
            Op::Txn { ops } => {
                let seen = ops.iter().map(|op| match op {
                    Mop::Write { key, value } => {
                        self.set(site, key, value);
                        MopResult::Done
                    }
                    op => MopResult::Value(self.get(site, op.key(), rng)),
                });
                Ret::Txn(seen.collect())
            }
            other => panic!("{other:?}"),
        }
    }
}

/// Returns the reads of an operation that precede its own writes.
fn seen<'a>(operation: &Operation<'a>) -> Vec<(Key, Value)> {
    match (operation.op(), operation.ret()) {
        (Op::Read { key }, Some(Ret::Value(value))) => vec![(key.clone(), value.clone())],
        (Op::ReadAll { .. }, Some(Ret::Map(entries))) => entries.to_vec(),
        (Op::Txn { ops }, Some(Ret::Txn(seen))) => match (&ops[0], &seen[0]) {
            (Mop::Read { key }, MopResult::Value(value)) => vec![(key.clone(), value.clone())],
            other => panic!("{other:?}"),
        },
        _ => Vec::new(),
    }
}

fn writes(operation: &Operation<'_>) -> Vec<(Key, Value)> {
    match operation.op() {
        Op::Write { key, value } => vec![(key.clone(), value.clone())],
        Op::Txn { ops } => ops
            .iter()
            .filter_map(|op| match op {
                Mop::Write { key, value } => Some((key.clone(), value.clone())),
                _ => None,
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// Reference implementation based on the transitive closure of process order and reads-from.
fn oracle(history: &History) -> Validity {
    let history_ops = operations(history);
    let n = history_ops.len();
    let took_effect = |i: usize| {
        history_ops[i].is_ok()
            || (history_ops[i].is_unknown() && !writes(&history_ops[i]).is_empty())
    };
    let mut causes = vec![vec![false; n]; n];
    for i in 0..n {
        for j in i + 1..n {
            let same = history_ops[i].invocation.process == history_ops[j].invocation.process;
            causes[i][j] = same && took_effect(i) && took_effect(j);
        }
    }
    let mut reads = Vec::new();
    for (reader, operation) in history_ops.iter().enumerate() {
        for (key, value) in seen(operation) {
            let entry = (key.clone(), value.clone());
            let from =
                (0..n).find(|i| took_effect(*i) && writes(&history_ops[*i]).contains(&entry));
            if value != Value::Nil {
                match from {
                    Some(from) if from != reader => causes[from][reader] = true,
                    _ => return Validity::Invalid,
                }
            }
            reads.push((reader, key, from));
        }
    }
    for via in 0..n {
        for i in 0..n {
            for j in 0..n {
                causes[i][j] |= causes[i][via] && causes[via][j];
            }
        }
    }
    if (0..n).any(|i| causes[i][i]) {
        return Validity::Invalid;
    }
    for (reader, key, from) in &reads {
        for between in 0..n {
            let writes_key = writes(&history_ops[between]).iter().any(|(k, _)| k == key);
            let after = from.is_none_or(|from| causes[from][between]);
            if writes_key && after && causes[between][*reader] {
                return Validity::Invalid;
            }
        }
    }
    if reads.is_empty() {
        Validity::Unknown
    } else {
        Validity::Valid
    }
}

#[test]
fn random_replicas_are_checked_by_the_closure_of_their_causes() {
    agree(
        &*checker_for("causal"),
        |rng| Replicas {
            next: 0,
            states: vec![vec![Value::Nil; KEYS as usize]; rng.random_range(1..3)],
            in_flight: Vec::new(),
            delivery_probability: [0.3, 0.9][rng.random_range(0..2)],
            garbage_read_rate: [0.0, 0.0, 0.1][rng.random_range(0..3)],
        },
        oracle,
        Witness::Alone,
    );
}
