use crate::checkers::agreement::{Witness, agree, checker_for};
use crate::checkers::simulation::{Object, before, operations};
use checker::{History, Op, Ret, Validity};
use rand::RngExt;
use rand_pcg::Pcg64;

fn add(value: i64) -> Op {
    Op::Add {
        key: 1.into(),
        value,
    }
}

fn list() -> Op {
    Op::List { key: 1.into() }
}

/// A set that sometimes loses an element, returns a stale state, or returns a duplicate.
struct FlawedSet {
    next: i64,
    states: Vec<Vec<i64>>,
    flaw_rate: f64,
}

impl Object for FlawedSet {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        match rng.random_range(0..5) {
            0..=1 => {
                self.next += 1;
                add(self.next)
            }
            // Repeat the last add, as a retrying client would.
            2 if self.next > 0 => add(self.next),
            _ => list(),
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        let mut state = self.states.last().cloned().unwrap_or_default();
        if let Op::Add { value, .. } = op {
            if !state.contains(value) {
                state.push(*value);
            }
            if rng.random_bool(self.flaw_rate) {
                state.swap_remove(0);
            }
            self.states.push(state);
            return Ret::Done;
        }
        if rng.random_bool(self.flaw_rate) && !self.states.is_empty() {
            let at = rng.random_range(0..self.states.len());
            state = self.states[at].clone();
        }
        if rng.random_bool(self.flaw_rate / 4.0) {
            let duplicate = state.first().copied().unwrap_or(99);
            state.push(duplicate);
        }
        Ret::List(state)
    }
}

fn flawed(rng: &mut Pcg64) -> FlawedSet {
    FlawedSet {
        next: 0,
        states: Vec::new(),
        flaw_rate: [0.0, 0.0, 0.05, 0.2][rng.random_range(0..4)],
    }
}

/// Reference implementation that applies the definition to every element and every read.
fn oracle(history: &History, linearizable: bool) -> Validity {
    let history_ops = operations(history);
    let reads: Vec<_> = history_ops
        .iter()
        .filter_map(|o| match o.ret() {
            Some(Ret::List(items)) => Some((o, items)),
            _ => None,
        })
        .collect();
    let adds: Vec<_> = history_ops
        .iter()
        .filter_map(|o| match o.op() {
            Op::Add { value, .. } => Some((o, *value)),
            _ => None,
        })
        .collect();
    if reads.is_empty() {
        return Validity::Unknown;
    }
    let requested = |read: &checker::history::Operation<'_>, value: i64| {
        adds.iter().any(|(add, v)| {
            *v == value && add.failure().is_none() && Some(add.invoked_at) < read.completed_at
        })
    };
    let mut anything_seen = false;
    for (read, items) in &reads {
        for (i, value) in items.iter().enumerate() {
            if items[..i].contains(value) || !requested(read, *value) {
                return Validity::Invalid;
            }
            anything_seen = true;
        }
    }
    for (_, value) in &adds {
        let acknowledged = adds
            .iter()
            .filter(|(add, v)| v == value && add.is_ok())
            .filter_map(|(add, _)| add.completed_at);
        let observed_at = reads
            .iter()
            .filter(|(_, items)| items.contains(value))
            .filter_map(|(read, _)| read.completed_at);
        let Some(known_at) = acknowledged.chain(observed_at).min() else {
            continue;
        };
        for (missing, items) in &reads {
            if items.contains(value) || missing.invoked_at < known_at {
                continue;
            }
            let mut observers = reads.iter().filter(|(_, items)| items.contains(value));
            if linearizable || observers.all(|(read, _)| before(read, missing)) {
                return Validity::Invalid;
            }
        }
    }
    if anything_seen {
        Validity::Valid
    } else {
        Validity::Unknown
    }
}

#[test]
fn random_sets_are_checked_by_the_definition() {
    agree(
        &*checker_for("set-full"),
        flawed,
        |history| oracle(history, false),
        Witness::Alone,
    );
}

#[test]
fn random_sets_that_promise_linearizability_are_checked_by_the_definition() {
    agree(
        &*checker_for("set-full=linearizable"),
        flawed,
        |history| oracle(history, true),
        Witness::Alone,
    );
}
