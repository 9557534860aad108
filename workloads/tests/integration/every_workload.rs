//! Runs every registered workload in virtual time against the reference store.

use checker::{Budget, History, Key, Mop, Op, Phase, Ret, Validity, Value, check_all};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use workloads::generator::Limit;
use workloads::simulate::{FailureModel, Simulation, Store};
use workloads::{ALL, Workload, by_name};

fn simulation(failures: FailureModel) -> Simulation {
    Simulation {
        seed: 42,
        threads: 10,
        mood: failures,
        ..Simulation::default()
    }
}

const IMPERFECT: FailureModel = FailureModel::Imperfect { fail: 3, info: 3 };

/// Runs a main phase of `ops` operations and the final reads. Returns the history and the index at which the final
/// reads begin.
fn run(workload: &dyn Workload, failures: FailureModel, ops: u64) -> (History, usize) {
    let simulation = simulation(failures);
    let (mut store, mut history) = (Store::default(), History::default());
    let mut main = Limit::new(ops, workload.generator(simulation.seed));
    simulation.resume(&mut store, &mut history, &mut main);
    let final_reads = history.events.len();
    simulation.resume(
        &mut store,
        &mut history,
        &mut workload.final_reads(simulation.seed),
    );
    (history, final_reads)
}

fn invocations(history: &History) -> impl Iterator<Item = &Op> {
    let events = history.events.iter();
    events
        .filter(|event| event.phase == Phase::Invoke)
        .map(|event| &event.op)
}

#[test]
fn keys_of_multi_key_operations_are_in_multi_key_blocks() {
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        let (history, _) = run(workload.as_ref(), FailureModel::Perfect, 300);
        let ops: Vec<&Op> = invocations(&history).collect();
        // In `transfers`, a transfer may cross shards, so it is not atomic.
        let uses_multi_key_ops =
            known.name != "transfers" && ops.iter().any(|op| op.key().is_none());
        for op in ops {
            let keys: Vec<&Key> = match op {
                Op::Transfer { from, to, .. } => vec![from, to],
                Op::ReadAll { keys } => keys.iter().collect(),
                Op::Txn { ops } => ops.iter().map(Mop::key).collect(),
                op => op.key().into_iter().collect(),
            };
            for key in keys {
                let is_marked_multi_key = checker::store::is_multi_key(key);
                assert_eq!(
                    is_marked_multi_key, uses_multi_key_ops,
                    "{}: {op:?}",
                    known.name
                );
            }
        }
    }
}

/// Formats an operation as a short line for the file of expected plans.
fn describe(op: &Op) -> String {
    let format_key = |key: &Key| match key {
        Key::Int(number) => format!("{}.{}", number >> 40, number & ((1 << 40) - 1)),
        Key::Text(text) => text.to_string(),
    };
    let rest = match op {
        Op::Write { value, .. } | Op::Enqueue { value, .. } | Op::Push { value, .. } => {
            value.to_string()
        }
        Op::Cas { from, to, .. } => format!("{from} -> {to}"),
        Op::Append { value, .. } | Op::Add { value, .. } | Op::Remove { value, .. } => {
            value.to_string()
        }
        Op::Concat { suffix, .. } => suffix.to_string(),
        Op::Acquire { owner, .. } | Op::Release { owner, .. } => owner.to_string(),
        Op::Transfer { from, to, amount } => {
            format!("{} -> {} {amount}", format_key(from), format_key(to))
        }
        Op::ReadAll { keys } => keys.iter().map(format_key).collect::<Vec<_>>().join(" "),
        Op::Txn { ops } => {
            let steps = ops.iter().map(|op| match op {
                Mop::Read { key } => format!("r {}", format_key(key)),
                Mop::Write { key, value } => format!("w {} {value}", format_key(key)),
                Mop::Append { key, value } => format!("a {} {value}", format_key(key)),
            });
            steps.collect::<Vec<_>>().join(", ")
        }
        _ => String::new(),
    };
    let key = op.key().map(format_key).unwrap_or_default();
    let tokens = [op.name(), &key, &rest];
    let tokens = tokens.into_iter().filter(|word| !word.is_empty());
    tokens.collect::<Vec<_>>().join(" ")
}

/// A seed must always give the same plan. If this test fails because a generator was changed on purpose, update the
/// expected plans with `PLANS=1 cargo test -p shakedown-workloads`. If it fails after a dependency update, that is a regression.
#[test]
fn seed_42_gives_the_plans_it_always_gave() {
    let mut plans = String::new();
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        let plan = || {
            let mut main = Limit::new(16, workload.generator(42));
            let history = Simulation {
                threads: 3,
                ..Simulation::default()
            }
            .run(&mut main);
            invocations(&history).map(describe).collect::<Vec<_>>()
        };
        writeln!(plans, "{}\n  {}", known.name, plan().join("\n  ")).unwrap();
    }
    if std::env::var_os("PLANS").is_some() {
        std::fs::write("tests/plans-42-all.txt", &plans).unwrap();
    }
    assert_eq!(plans, include_str!("../plans-42-all.txt"));
}

#[test]
fn a_correct_store_is_never_reported_invalid() {
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        let (history, _) = run(workload.as_ref(), IMPERFECT, 1_500);
        let verdicts = check_all(&history, &workload.checkers(), Budget::default());
        assert!(!verdicts.is_empty(), "{}", known.name);
        for (name, verdict) in verdicts {
            let has_no_checker = name == "nobody" && verdict.valid == Validity::Unknown;
            assert!(
                has_no_checker || verdict.valid == Validity::Valid,
                "{}, {name}: {verdict:?}",
                known.name
            );
        }
    }
}

#[test]
fn a_workload_uses_its_registered_model() {
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        assert_eq!(workload.name(), known.name);
        let (model, _) = workload
            .model()
            .split_once('=')
            .unwrap_or((workload.model(), ""));
        assert_eq!(model, known.model, "{}", known.name);
    }
    let model = |name: &str| by_name(name).unwrap().model().to_owned();
    assert_eq!(model("semaphore"), "semaphore=2");
    assert_eq!(model("semaphore:permits=5"), "semaphore=5");
    assert_eq!(model("bank:accounts=4:balance=10"), "bank=40");
}

#[test]
fn the_reference_store_serves_every_operation_and_most_succeed() {
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        let (history, _) = run(workload.as_ref(), FailureModel::Perfect, 2_000);
        let (mut ok, mut failed) = (0, BTreeMap::<&str, u64>::new());
        for event in &history.events {
            match &event.phase {
                Phase::Ok(_) => ok += 1,
                Phase::Fail(reason) => *failed.entry(reason.code()).or_default() += 1,
                _ => {}
            }
        }
        let max_ops_per_success = match known.name {
            // Most acquires fail, because another thread holds the lock.
            "mutex" | "fenced-lock" | "semaphore" => 5,
            _ => 2,
        };
        assert!(
            ok * max_ops_per_success > 2_000,
            "{}: {ok} ok, {failed:?}",
            known.name
        );
        let expected = ["cas-mismatch", "held", "insufficient"];
        for code in failed.keys() {
            assert!(expected.contains(code), "{}: {failed:?}", known.name);
        }
    }
}

#[test]
fn no_two_workloads_share_a_key() {
    let all: Vec<_> = ALL
        .iter()
        .map(|known| (known.name, by_name(known.name).unwrap()))
        .collect();
    for (name, workload) in &all {
        let (history, _) = run(workload.as_ref(), IMPERFECT, 500);
        for op in invocations(&history) {
            let owners = all.iter().filter(|(_, other)| other.owns(op));
            let owners: Vec<_> = owners.map(|(other, _)| *other).collect();
            assert_eq!(owners, [*name], "{op:?}");
        }
    }
}

#[test]
fn no_workload_owns_the_keys_of_the_harness() {
    use workloads::keys::{PRELOAD, PROBES};
    let probe = |key: i64| Op::Read { key: key.into() };
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        for key in [PRELOAD, PROBES - 1, PROBES, i64::MAX] {
            assert!(!workload.owns(&probe(key)), "{} {key}", known.name);
        }
        let last = workload.blocks().into_iter().max().unwrap();
        assert!(last + checker::store::BLOCK <= PRELOAD, "{}", known.name);
    }
}

#[test]
fn combined_workloads_are_each_checked_on_their_own_operations() {
    let workload = by_name("register+cas-register+ledger+bank+set").unwrap();
    let (history, _) = run(workload.as_ref(), IMPERFECT, 3_000);
    let verdicts = check_all(&history, &workload.checkers(), Budget::default());
    for name in ["linearizable", "linearizable-2", "ledger"] {
        assert_eq!(verdicts[name].valid, Validity::Valid, "{verdicts:?}");
    }
}

#[test]
fn the_final_reads_cover_every_used_key() {
    for known in ALL {
        let workload = by_name(known.name).unwrap();
        let (history, final_reads) = run(workload.as_ref(), IMPERFECT, 2_000);
        let keys = |op: &Op| -> Vec<Key> {
            match op {
                Op::Txn { ops } => ops.iter().map(|op| op.key().clone()).collect(),
                Op::ReadAll { keys } => keys.to_vec(),
                Op::Transfer { from, to, .. } => vec![from.clone(), to.clone()],
                op => op.key().cloned().into_iter().collect(),
            }
        };
        let (main, last) = history.events.split_at(final_reads);
        let used: BTreeSet<Key> = main.iter().flat_map(|event| keys(&event.op)).collect();
        let seen: BTreeSet<Key> = last
            .iter()
            .filter(|event| matches!(event.phase, Phase::Ok(_)))
            .flat_map(|event| keys(&event.op))
            .collect();
        match known.name {
            "mutex" | "fenced-lock" | "semaphore" | "unique-ids" => assert!(last.is_empty()),
            name => assert!(used.is_subset(&seen), "{name}: {used:?}, {seen:?}"),
        }
    }
}

#[test]
fn queues_are_empty_in_the_end() {
    for name in ["fifo-queue", "total-queue", "stack"] {
        let workload = by_name(name).unwrap();
        let (history, _) = run(workload.as_ref(), FailureModel::Perfect, 3_000);
        let (mut inserted, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for event in &history.events {
            match (&event.op, &event.phase) {
                (Op::Enqueue { value, .. } | Op::Push { value, .. }, Phase::Ok(_)) => {
                    inserted.insert(value.clone());
                }
                (Op::Dequeue { .. } | Op::Pop { .. }, Phase::Ok(Ret::Value(value)))
                    if *value != Value::Nil =>
                {
                    assert!(
                        removed.insert(value.clone()),
                        "{name}: {value} came out twice"
                    );
                }
                _ => {}
            }
        }
        assert!(inserted.len() > 1_000 && inserted == removed, "{name}");
    }
}

#[test]
fn accounts_are_opened_once_despite_failures_and_keep_their_total() {
    for seed in 0..20 {
        let workload = by_name("bank:accounts=5:balance=20").unwrap();
        let simulation = Simulation {
            seed,
            threads: 4,
            mood: FailureModel::Imperfect { fail: 30, info: 30 },
            ..Simulation::default()
        };
        let mut main = Limit::new(400, workload.generator(seed));
        let history = simulation.run(&mut main);
        let mut reads = 0;
        for event in &history.events {
            if let Phase::Ok(Ret::Map(balances)) = &event.phase {
                let balance = |value: &Value| match value {
                    Value::Int(balance) => *balance,
                    other => panic!("seed {seed}: {other} is not a balance"),
                };
                let total: i64 = balances.iter().map(|(_, value)| balance(value)).sum();
                assert_eq!(total, 100, "seed {seed}");
                reads += 1;
            }
        }
        assert!(reads > 10, "seed {seed}");
    }
}

#[test]
fn threads_release_the_locks_they_hold() {
    let workload = by_name("mutex:ops-per-key=2000:threads-per-key=4").unwrap();
    let (history, _) = run(workload.as_ref(), IMPERFECT, 4_000);
    let granted = history.events.iter().filter(|event| {
        matches!(event.op, Op::Acquire { .. }) && matches!(event.phase, Phase::Ok(_))
    });
    // A lock whose holder crashed does not stay locked forever.
    assert!(granted.count() > 200);
}

#[test]
fn transactions_are_of_the_size_that_was_chosen() {
    let workload = by_name("list-append:keys=3:steps=2:writes-per-key=5").unwrap();
    let (history, _) = run(workload.as_ref(), FailureModel::Perfect, 1_000);
    let mut writes = BTreeMap::<Key, Vec<i64>>::new();
    for op in invocations(&history).take(1_000) {
        let Op::Txn { ops } = op else {
            panic!("{op:?}")
        };
        assert!((1..=2).contains(&ops.len()));
        for op in ops.iter() {
            if let Mop::Append { key, value } = op {
                writes.entry(key.clone()).or_default().push(*value);
            }
        }
    }
    for values in writes.values() {
        let count = values.len() as i64;
        assert!(count <= 5);
        assert_eq!(*values, (1..=count).collect::<Vec<_>>());
    }
    let writes_per_key: BTreeSet<usize> = writes.values().map(Vec::len).collect();
    assert_eq!(writes_per_key, (1..=5).collect());
}

#[test]
fn invalid_options_are_reported() {
    let error = |name: &str| match by_name(name) {
        Ok(_) => panic!("{name} was accepted"),
        Err(error) => error.to_string(),
    };
    assert_eq!(
        error("bank:acounts=4"),
        "workload \"bank\" has no option \"acounts\"; it has: accounts, balance"
    );
    assert_eq!(
        error("ledger:x=4"),
        "workload \"ledger\" has no option \"x\"; it has: none"
    );
    for wrong in [
        "permits=1",
        "permits=17",
        "permits=",
        "permits",
        "permits=x",
    ] {
        assert_eq!(
            error(&format!("semaphore:{wrong}")),
            "workload \"semaphore\": permits: expected a whole number from 2 to 16"
        );
    }
}
