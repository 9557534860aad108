//! Tests that a permitted loss excuses what it has undone, and nothing else.

use super::*;
use checker::Value;
use workloads::simulate::{FailureModel, Simulation, Store};

const ALWAYS: [&str; 3] = [ANY, PER_KEY, AGAIN];

fn check(
    workloads: &str,
    declared: Option<&str>,
    history: &History,
    records: &ServerRecords,
    restores: &[Range<u64>],
) -> Verdicts {
    let declared = Vec::from_iter(declared.map(|rule| serde_yaml::from_str(rule).unwrap()));
    let timeline = Timeline::new(&declared, records, Vec::new(), u64::MAX).with_restores(restores);
    let checkers = workloads::by_name(workloads).unwrap().checkers();
    let losses = Losses::new(declared, timeline, history, Vec::new());
    // Hundreds of indeterminate operations on a queue or a stack can make its search give up.
    let budget = Budget {
        memory: 1 << 20,
        ..Budget::default()
    };
    losses.check(history, &checkers, budget, |_, _| {})
}

fn violation(verdicts: &Verdicts) -> Option<&str> {
    let mut verdicts = verdicts.values();
    let invalid = verdicts.find(|verdict| verdict.valid == Validity::Invalid);
    invalid.map(|verdict| verdict.reason.as_str())
}

/// Checks steps on one register: `w1` writes 1, `c2` replaces the last digit's predecessor by it, `r1` reads 1, and `r0` nil.
/// `restore` goes back to `backup`, and any other step is a fault.
fn check_register(declared: &str, script: &str) -> Verdicts {
    let (mut history, mut records) = (History::default(), cluster());
    let (mut backup, mut restores) = (0, Vec::new());
    for (number, step) in (1..).zip(script.split_whitespace()) {
        let (time, key) = (number * SECOND, Key::Int(workloads::keys::REGISTER));
        let value = |number| {
            if number == 0 {
                Value::Nil
            } else {
                Value::Int(number)
            }
        };
        let (op, result) = match (&step[..1], step[1..].parse()) {
            ("w", Ok(number)) => (
                Op::Write {
                    key,
                    value: value(number),
                },
                Ret::Done,
            ),
            ("c", Ok(number)) => (
                Op::Cas {
                    key,
                    from: value(number - 1),
                    to: value(number),
                },
                Ret::Done,
            ),
            ("r", Ok(number)) => (Op::Read { key }, Ret::Value(value(number))),
            _ => {
                match step {
                    "backup" => backup = time,
                    "restore" => restores.push(backup..time),
                    fault => add_fault(&mut records, fault, time),
                }
                continue;
            }
        };
        for (time, phase) in [(time, Phase::Invoke), (time + 1, Phase::Ok(result))] {
            history.events.push(Event {
                index: history.events.len() as u64,
                time,
                process: ProcessId(0),
                phase,
                op: op.clone(),
            });
        }
    }
    check("register", Some(declared), &history, &records, &restores)
}

#[test]
fn a_crash_undoes_writes_but_not_what_clients_saw() {
    for (declared, script, is_valid) in [
        (PER_KEY, "w1 w2 r2 power-loss r1", true),
        (PER_KEY, "w1 c2 c3 r3 power-loss c3 r3", true),
        (PER_KEY, "w1 w2 power-loss r0 w3 r3", true),
        (PER_KEY, "w1 w2 r1 r2 power-loss r2", false),
        (PER_KEY, "w1 w2 r1 power-loss r0", false),
        (PER_KEY, "w1 w2 power-loss:2 r1", false),
        // An undone write cannot take effect later.
        (PER_KEY, "w1 power-loss w2 r1", false),
        (PER_KEY, "w1 w2 power-loss r1 r2", false),
        (PER_KEY, "w1 w2 power-loss r2 r1", false),
        (AGAIN, "w1 w2 power-loss r1 power-loss r2", false),
        (PER_KEY, "w1 power-loss w2 w3 r2 power-loss r1", false),
        (PER_KEY, "w1 w2 power-loss r2 power-loss r1", false),
        (AGAIN, "w1 w2 power-loss r2 power-loss r1", true),
        (PER_KEY, "w1 w2 power-loss power-loss r1", true),
        ("{at: [kill]}", "w1 w2 kill r2 power-loss r1", true),
        (PER_KEY, "w1 backup w2 r2 restore r1", true),
        (PER_KEY, "w1 backup w2 r1 restore r1", false),
        (PER_KEY, "w1 w2 backup restore r1", false),
        (PER_KEY, "w1 w2 backup power-loss r1 restore r2", true),
    ] {
        let verdict = &check_register(declared, script)["linearizable"];
        let expected = if is_valid {
            Validity::Valid
        } else {
            Validity::Invalid
        };
        assert_eq!(
            verdict.valid, expected,
            "{declared}: {script}: {}",
            verdict.reason
        );
    }
}

#[test]
fn the_excused_operations_are_counted() {
    let excused = |script| {
        let rpo = &check_register(PER_KEY, script)[CHECK].details()["rpo"];
        (rpo["excused_operations"].clone(), rpo["operations"].clone())
    };
    assert_eq!(
        excused("w1 r1 w2 r2 w3 power-loss r1"),
        (json!(3), json!(6))
    );
    assert_eq!(
        excused("w1 r1 w2 r2 w3 power-loss r3"),
        (json!(0), json!(6))
    );
}

/// Runs a bank whose accounts are opened with 100 each. Then a fault happens, and the store loses one account and some more money.
fn check_bank(name: &str, fault: &str, stolen: i64) -> Verdict {
    let workloads = format!("{name}:accounts=3:balance=100");
    let workload = workloads::by_name(&workloads).unwrap();
    let first_key = workload.blocks()[0];
    let (mut store, mut history, mut records) = (Store::default(), History::default(), cluster());
    for (at, key) in (0..).zip((first_key..first_key + 3).map(Key::Int)) {
        let op = Op::Cas {
            key,
            from: Value::Nil,
            to: Value::Int(100),
        };
        for (index, phase) in [(2 * at, Phase::Invoke), (2 * at + 1, Phase::Ok(Ret::Done))] {
            history.events.push(Event {
                index,
                time: index,
                process: ProcessId(0),
                phase,
                op: op.clone(),
            });
        }
    }
    add_fault(&mut records, fault, 10);
    for (key, balance) in [(first_key, 100), (first_key + 1, 100 - stolen)] {
        let (key, value) = (Key::Int(key), Value::Int(balance));
        store.apply(&Op::Write { key, value }).unwrap();
    }
    // The load begins after the fault, and finds the accounts open.
    let mut load = History::default();
    let mut generator = workload.generator(1);
    let simulation = Simulation {
        end: SECOND / 5,
        ..Simulation::default()
    };
    simulation.resume(&mut Store::default(), &mut load, generator.as_mut());
    load.events.clear();
    simulation.resume(&mut store, &mut load, generator.as_mut());
    Simulation::default().resume(&mut store, &mut load, workload.final_reads(1).as_mut());
    for mut event in load.events {
        (event.index, event.time) = (history.events.len() as u64, event.time + SECOND);
        history.events.push(event);
    }
    check(&workloads, Some(PER_KEY), &history, &records, &[])[name].clone()
}

#[test]
fn a_bank_whose_accounts_were_lost_with_permission_is_unknown() {
    for name in ["bank", "transfers"] {
        for (fault, stolen, expected) in [
            ("power-loss", 0, Validity::Unknown),
            ("power-loss", 7, Validity::Invalid),
            ("power-loss:2", 0, Validity::Invalid),
            ("kill", 0, Validity::Invalid),
        ] {
            let verdict = check_bank(name, fault, stolen);
            assert_eq!(
                verdict.valid, expected,
                "{name}, {fault}, {stolen}: {}",
                verdict.reason
            );
        }
    }
}

/// Runs workloads on a store that loses power several times. It then goes back to an earlier state if `loses_writes`.
fn simulate(workloads: &str, seed: u64, loses_writes: bool) -> (History, ServerRecords) {
    let workload = workloads::by_name(workloads).unwrap();
    let (mut generator, mut random) = (
        workload.generator(seed),
        workloads::seed::stream(seed, "crashes"),
    );
    let (mut store, mut history, mut records) = (Store::default(), History::default(), cluster());
    let mut on_disk = None;
    for phase in 0..10 {
        // A bank that has lost its accounts is not checked, so the first phase must be long enough to open them.
        let duration_ms = if phase == 0 {
            300
        } else {
            random.random_range(20..120)
        };
        let simulation = Simulation {
            seed: 100 * seed + phase,
            mood: FailureModel::Imperfect { fail: 2, info: 1 },
            end: duration_ms * SECOND / 1_000,
            ..Simulation::default()
        };
        simulation.resume(&mut store, &mut history, generator.as_mut());
        match on_disk.as_ref().filter(|_| random.random_ratio(1, 2)) {
            Some(on_disk) => {
                let last = history.events.last_mut().unwrap();
                add_fault(&mut records, "power-loss", last.time + 1);
                // The next phase begins after this event, which therefore has to outlast the fault.
                let resumed = last.time + 10;
                let (index, key) = (last.index, Key::Int(workloads::keys::PROBES));
                history.events.push(Event {
                    index: index + 1,
                    time: resumed,
                    process: ProcessId(0),
                    phase: Phase::Invoke,
                    op: Op::Read { key },
                });
                if loses_writes {
                    store = Store::clone(on_disk);
                }
            }
            None => on_disk = Some(store.clone()),
        }
    }
    Simulation::default().resume(
        &mut store,
        &mut history,
        workload.final_reads(seed).as_mut(),
    );
    let marker = Key::Int(workloads::keys::PROBES);
    history
        .events
        .retain(|event| event.op.key() != Some(&marker));
    (history, records)
}

#[test]
fn no_workload_blames_a_store_for_a_permitted_loss() {
    assert_permitted_losses_are_valid(1);
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_permitted_losses_are_told_from_violations_with_more_seeds() {
    assert_permitted_losses_are_valid(2);
    assert_violations_are_not_hidden(50);
}

fn assert_permitted_losses_are_valid(seeds: u64) {
    let mut with_losses = 0;
    for workload in workloads::ALL {
        for seed in 0..seeds {
            let (history, records) = simulate(workload.name, seed, true);
            let strict = check(workload.name, None, &history, &records, &[]);
            with_losses += usize::from(violation(&strict).is_some());
            for declared in [ANY, PER_KEY] {
                let verdicts = check(workload.name, Some(declared), &history, &records, &[]);
                let name = workload.name;
                assert_eq!(
                    violation(&verdicts),
                    None,
                    "{name}, seed {seed}, {declared}"
                );
            }
        }
    }
    assert!(
        with_losses > workloads::ALL.len() * seeds as usize / 2,
        "{with_losses}"
    );
}

/// Gives a random read the result of an earlier read of its key. Returns the period from that one to the stale one.
fn make_read_stale(history: &mut History, random: &mut impl RngExt) -> Option<Range<u64>> {
    let operations = history.operations().unwrap();
    let reads = operations
        .iter()
        .filter(|read| read.is_ok() && read.invocation.op.is_read_only());
    let reads = Vec::from_iter(reads);
    let stale = reads[random.random_range(0..reads.len())];
    let earlier = reads.iter().rfind(|earlier| {
        earlier.invocation.op == stale.invocation.op
            && earlier.completed_at < Some(stale.invoked_at)
            && earlier.completion.map(|event| &event.phase)
                != stale.completion.map(|event| &event.phase)
    })?;
    let (at, phase) = (stale.completed_at?, earlier.completion?.phase.clone());
    let period = earlier.invocation.time..stale.completion?.time;
    history.events[at].phase = phase;
    Some(period)
}

#[test]
fn neither_a_declaration_nor_a_harmless_fault_hides_a_violation() {
    assert_violations_are_not_hidden(15);
}

fn assert_violations_are_not_hidden(seeds: u64) {
    let (workloads, mut tried) = ("register+ledger+batches", 0);
    for seed in 0..seeds {
        let mut random = workloads::seed::stream(seed, "violation");
        let (mut history, crashes) = simulate(workloads, seed, false);
        let Some(stale) = make_read_stale(&mut history, &mut random) else {
            continue;
        };
        if violation(&check(workloads, None, &history, &cluster(), &[])).is_none() {
            continue;
        }
        tried += 1;
        // Across a crash of all servers, an old value is a loss and not a stale read.
        let (mut elsewhere, mut follower) = (cluster(), cluster());
        for intent in crashes
            .faults
            .iter()
            .filter(|record| record.step == Step::Intend)
        {
            add_fault(&mut follower, "power-loss:2", intent.time);
            if !stale.contains(&intent.time) {
                add_fault(&mut elsewhere, "power-loss", intent.time);
            }
        }
        for declared in ALWAYS {
            for records in [&cluster(), &follower, &elsewhere] {
                let verdicts = check(workloads, Some(declared), &history, records, &[]);
                assert!(violation(&verdicts).is_some(), "seed {seed}, {declared}");
            }
        }
    }
    assert!(tried > seeds * 3 / 10, "{tried}");
}

#[test]
fn a_list_that_is_stale_during_a_harmless_failover_is_a_violation() {
    let mut tried = 0;
    for seed in 0..30 {
        let (mut history, _) = simulate("batches", seed, false);
        let stale = make_read_stale(
            &mut history,
            &mut workloads::seed::stream(seed, "violation"),
        );
        let mut records = cluster();
        add_fault(
            &mut records,
            "partition:1",
            stale.map_or(0, |stale| stale.start),
        );
        // The last reads must follow the failover.
        let last = history
            .events
            .iter()
            .rposition(|event| !event.op.is_read_only());
        for event in &mut history.events[last.unwrap() + 1..] {
            event.time += 10 * SECOND;
        }
        let is_invalid =
            |declared| violation(&check("batches", declared, &history, &records, &[])).is_some();
        tried += usize::from(is_invalid(None));
        assert_eq!(
            is_invalid(Some("{at: [failover]}")),
            is_invalid(None),
            "seed {seed}"
        );
    }
    assert!(tried > 5, "{tried}");
}

#[test]
fn a_period_that_could_not_be_checked_is_unknown() {
    for name in ["key-value", "list-append"] {
        let (history, records) = simulate(name, 1, true);
        let declared = vec![serde_yaml::from_str(PER_KEY).unwrap()];
        let timeline = Timeline::new(&declared, &records, Vec::new(), u64::MAX);
        let checkers = workloads::by_name(name).unwrap().checkers();
        let budget = Budget {
            time: std::time::Duration::ZERO,
            memory: 0,
        };
        let losses = Losses::new(declared, timeline, &history, Vec::new());
        let verdicts = losses.check(&history, &checkers, budget, |_, _| {});
        assert!(verdicts.values().any(has_given_up), "{name}: {verdicts:?}");
    }
}
