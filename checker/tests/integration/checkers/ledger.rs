use crate::checkers::agreement::{check, format_history};
use crate::checkers::simulation::{Object, linearizable, operations, simulate};
use checker::ledger::Ledger;
use checker::{Op, Ret, Validity};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

/// A list that is read only at the end. It occasionally loses, duplicates, reorders, hides or delays elements.
#[derive(Default)]
struct FlawedList {
    items: Vec<i64>,
    delayed: Vec<i64>,
    requested: i64,
}

impl Object for FlawedList {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        self.requested += 1;
        let (key, value) = (1.into(), self.requested);
        if self.requested <= 5 && rng.random_bool(0.7) {
            Op::Append { key, value }
        } else {
            Op::List { key }
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        match (op, rng.random_range(0..40)) {
            (Op::Append { value, .. }, 0..4) => {
                self.delayed.push(*value);
                return Ret::Done;
            }
            (Op::List { .. }, 0) => return Ret::List(self.items[..self.items.len() / 2].to_vec()),
            (_, 4) => drop(self.items.pop()),
            (_, 5) => self.items.reverse(),
            (_, 6) => self.items.push(rng.random_range(1..6)),
            (_, 7..16) => self.items.append(&mut self.delayed),
            _ => {}
        }
        step(&mut self.items, op)
    }
}

fn step(items: &mut Vec<i64>, op: &Op) -> Ret {
    let Op::Append { value, .. } = op else {
        return Ret::List(items.clone());
    };
    items.push(*value);
    Ret::Done
}

#[test]
fn random_ledgers_are_checked_by_trying_all_orders() {
    let mut counts = [0; 3];
    for seed in 0..10_000 {
        let mut rng = Pcg64::seed_from_u64(seed);
        let length = rng.random_range(6..11);
        let history = simulate(&mut rng, length, &mut FlawedList::default());
        let verdict = check(&Ledger::new(), &history);
        let wrong_verdict = if linearizable(&operations(&history), &Vec::new(), step) {
            Validity::Invalid
        } else {
            Validity::Valid
        };
        assert_ne!(
            verdict.valid,
            wrong_verdict,
            "seed {seed}: {}\n{}",
            verdict.reason,
            format_history(&history)
        );
        counts[verdict.valid as usize] += 1;
    }
    assert!(counts[0] > 1_000 && counts[2] > 1_000, "{counts:?}");
}
