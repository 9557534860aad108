use crate::checkers::agreement::{check, checker_for};
use crate::checkers::simulation::{linearizable, operations};
use crate::notation;
use checker::{Key, Op, Ret, Validity};
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::collections::BTreeMap;

const OPEN_ACCOUNTS: &str = "0 0 cas 0 - 200\n2 0 cas 1 - 200\n4 0 cas 2 - 200\n";

fn step(accounts: &mut BTreeMap<Key, i64>, op: &Op) -> Ret {
    match op {
        Op::Read { key } => return Ret::Value((200 + accounts.get(key).unwrap_or(&0)).into()),
        Op::Transfer { from, to, amount } => {
            *accounts.entry(from.clone()).or_default() -= amount;
            *accounts.entry(to.clone()).or_default() += amount;
        }
        _ => {}
    }
    Ret::Done
}

/// Generates transfers, either half of which may be lost regardless of the reported outcome, followed by reads of the
/// accounts.
fn random_script(rng: &mut Pcg64, rounds: usize) -> String {
    let (mut text, mut balances) = (OPEN_ACCOUNTS.to_owned(), [200; 3]);
    for process in 1..5 {
        let from = rng.random_range(0..3);
        let (to, amount) = ((from + rng.random_range(1..3)) % 3, 3i64.pow(process));
        let outcomes = [
            ("ok", true),
            ("info timeout", true),
            ("info timeout", false),
            ("fail refused", false),
        ];
        let (outcome, takes_effect) = outcomes[rng.random_range(0..process as usize)];
        text +=
            &format!("9 {process} invoke transfer {from} {to} {amount}\n9 {process} {outcome}\n");
        let moved = amount - i64::from(rng.random_bool(0.03));
        for (account, change) in [(from, -moved), (to, moved)] {
            balances[account] += change * i64::from(takes_effect != rng.random_bool(0.08));
        }
    }
    let mut accounts = [0, 1, 2];
    accounts.shuffle(rng);
    for (at, account) in accounts.repeat(rounds).into_iter().enumerate() {
        text += &format!("{} 0 read {account} = {}\n", 10 + 2 * at, balances[account]);
    }
    text
}

#[test]
fn random_transfers_are_checked_by_trying_all_orders() {
    let mut counts = [0; 3];
    for seed in 0..crate::cases::cases(2_000) {
        let rounds = 1 + seed as usize % 2;
        let text = random_script(&mut Pcg64::seed_from_u64(seed), rounds);
        let history = notation::history(&text);
        let verdict = check(&*checker_for("transfers"), &history);
        let is_linearizable = linearizable(&operations(&history), &BTreeMap::new(), step);
        let agrees = match verdict.valid {
            Validity::Valid => is_linearizable,
            Validity::Invalid => !is_linearizable,
            Validity::Unknown => rounds == 1,
        };
        assert!(
            agrees,
            "seed {seed}: {} {}\n{text}",
            verdict.valid, verdict.reason
        );
        counts[verdict.valid as usize] += 1;
    }
    assert!(counts.iter().all(|count| *count > 20), "{counts:?}");
}

#[test]
fn unopened_accounts_are_checked_only_by_their_total() {
    let history = notation::history("0 0 transfer 0 1 5\n2 0 read 0 = 25\n4 0 read 1 = 35");
    let valid = |model: &str| check(&*checker_for(model), &history).valid;
    assert_eq!(valid("transfers"), Validity::Unknown);
    assert_eq!(valid("transfers=60"), Validity::Valid);
    assert_eq!(valid("transfers=61"), Validity::Invalid);
}

#[test]
fn an_account_that_disappears_is_a_violation() {
    let rest = "6 0 transfer 0 1 5\n8 0 read 0 = 195\n10 0 read 1 = 205\n12 0 read 2 = 200\n14 0 read 2 = -";
    let history = notation::history(&format!("{OPEN_ACCOUNTS}{rest}"));
    assert_eq!(
        check(&*checker_for("transfers"), &history).valid,
        Validity::Invalid
    );
}
