use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, operations};
use checker::{History, Key, Op, Ret, Validity, Value};
use rand::RngExt;
use rand_pcg::Pcg64;
use std::collections::BTreeMap;

const KEYS: i64 = 5;

fn write(key: i64) -> Op {
    Op::Write {
        key: key.into(),
        value: Value::Int(1),
    }
}

fn reads(keys: &[i64]) -> Op {
    Op::ReadAll {
        keys: keys.iter().map(|key| Key::Int(*key)).collect(),
    }
}

/// Two sites that temporarily apply writes in different orders.
struct Sites {
    unwritten: Vec<i64>,
    written: [Vec<i64>; 2],
    divergence_rate: f64,
    groups: usize,
}

impl Object for Sites {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        match self.unwritten.pop().filter(|_| rng.random_bool(0.6)) {
            Some(key) => write(key),
            None => match rng.random_range(0..self.groups) {
                0 => reads(&[0, 1, 2, 3, 4]),
                1 => reads(&[4, 2, 0]),
                2 => reads(&[1, 2]),
                3 => reads(&[2, 3]),
                4 => reads(&[3, 1]),
                _ => reads(&[3, 2, 1]),
            },
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        if !rng.random_bool(self.divergence_rate) {
            // The sites synchronize.
            let all: Vec<i64> = self.written.concat();
            self.written = [all.clone(), all];
        }
        let site = rng.random_range(0..2);
        match op {
            Op::ReadAll { keys } => {
                let entries = keys.iter().map(|key| {
                    let held = self.written[site].iter().any(|k| Key::Int(*k) == *key);
                    (key.clone(), if held { Value::Int(1) } else { Value::Nil })
                });
                Ret::Map(entries.collect())
            }
            Op::Write {
                key: Key::Int(key), ..
            } => {
                self.written[site].push(*key);
                Ret::Done
            }
            other => panic!("{other:?}"),
        }
    }
}

/// Reference implementation: the transitive closure of "a write that a read saw precedes one that it missed".
fn oracle(history: &History) -> Validity {
    let all = operations(history);
    let seen: Vec<BTreeMap<&Key, bool>> = all
        .iter()
        .filter_map(|o| match o.ret() {
            Some(Ret::Map(entries)) => {
                let held = entries
                    .iter()
                    .map(|(key, value)| (key, *value != Value::Nil));
                Some(held.collect())
            }
            _ => None,
        })
        .collect();
    let keys: Vec<Key> = (0..KEYS).map(Key::Int).collect();
    let mut before: Vec<Vec<bool>> = keys
        .iter()
        .map(|x| {
            let saw_only_x = |y: &Key| {
                seen.iter()
                    .any(|read| read.get(x) == Some(&true) && read.get(y) == Some(&false))
            };
            keys.iter().map(saw_only_x).collect()
        })
        .collect();
    for via in 0..keys.len() {
        for x in 0..keys.len() {
            for y in 0..keys.len() {
                before[x][y] |= before[x][via] && before[via][y];
            }
        }
    }
    let fork = (0..keys.len()).any(|key| before[key][key]);
    let is_written = |key: &Key| {
        all.iter()
            .any(|o| o.failure().is_none() && o.op().key() == Some(key))
    };
    let unwritten = seen
        .iter()
        .flatten()
        .any(|(key, held)| *held && !is_written(key));
    match (fork || unwritten, seen.is_empty()) {
        (true, _) => Validity::Invalid,
        (false, true) => Validity::Unknown,
        (false, false) => Validity::Valid,
    }
}

#[test]
fn random_sites_are_checked_by_comparing_all_reads() {
    agree(
        &*checker_for("long-fork"),
        |rng| Sites {
            unwritten: (0..KEYS).collect(),
            written: [Vec::new(), Vec::new()],
            divergence_rate: [0.0, 0.95, 1.0][rng.random_range(0..3)],
            groups: rng.random_range(1..7),
        },
        oracle,
        Witness::Alone,
    );
}
