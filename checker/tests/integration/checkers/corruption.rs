//! For every model, a history with one corrupted result must not be reported as valid if a reference implementation
//! rejects it.
//!
//! The reference implementations work directly on JSON values and share no code with the parser or the checkers. A
//! single client calls a simulated store; the other files in this directory cover concurrency.

use checker::formats::{NilReads, Options, read_for_model};
use checker::{Budget, MODELS, Validity, check_all, checkers_for};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

#[derive(Clone, Debug)]
struct Call {
    f: &'static str,
    key: Option<i64>,
    argument: Json,
    /// The result, or `None` if the call failed.
    result: Option<Json>,
}

#[derive(Clone, Copy, PartialEq)]
enum Workload {
    Register,
    Counter,
    Set,
    Broadcast,
    Log,
    Queue,
    Stack,
    Lock,
    Ids,
    Inserts,
    Registers,
    WriteOnce,
    Timestamped,
    Lists,
    Bank,
    Transfers,
    Watch,
    Kafka,
}

/// Returns whether a history is allowed.
type Reference = fn(Workload, &[Call]) -> bool;

const CASES: &[(&str, Workload, Reference)] = &[
    ("adya-g2", Workload::Inserts, replays),
    ("bank=30", Workload::Bank, keeps_total),
    ("batches", Workload::Log, replays),
    ("bounded-staleness=1ns", Workload::Register, replays),
    ("broadcast", Workload::Broadcast, delivers),
    ("cas-register", Workload::Register, replays),
    ("causal", Workload::Registers, replays),
    ("causal-reverse", Workload::Set, reads_prefixes),
    ("counter", Workload::Counter, replays),
    ("counter-bounds", Workload::Counter, replays),
    ("fenced-lock", Workload::Lock, tokens_grow),
    ("fifo-queue", Workload::Queue, replays),
    ("kafka", Workload::Kafka, offsets_agree),
    ("key-value", Workload::Register, replays),
    ("ledger", Workload::Log, replays),
    ("linearizable-bank=0:10,1:10,2:10", Workload::Bank, replays),
    ("list-append", Workload::Lists, replays),
    ("log", Workload::Log, replays),
    ("long-fork", Workload::WriteOnce, has_no_fork),
    ("monotonic", Workload::Counter, never_falls),
    ("multi-register", Workload::Registers, replays),
    ("mutex", Workload::Lock, excludes),
    ("register", Workload::Register, replays),
    ("rw-register", Workload::Registers, replays),
    ("rw-register=session-causal", Workload::Registers, replays),
    ("semaphore", Workload::Lock, excludes),
    ("sequential", Workload::Register, replays),
    ("session", Workload::Register, replays),
    ("set", Workload::Set, replays),
    ("set-full=linearizable", Workload::Set, replays),
    ("stack", Workload::Stack, replays),
    ("timestamped", Workload::Timestamped, replays),
    ("total-queue", Workload::Queue, conserves),
    ("transfers", Workload::Transfers, replays),
    ("unique-ids", Workload::Ids, ids_differ),
    ("watch", Workload::Watch, watches_all),
];

/// Returns a value that depends on `n` alone, of one of several types.
fn value(n: i64, kind: usize) -> Json {
    match kind {
        0 => json!(n),
        1 => json!(format!("v{n}")),
        2 => json!({"id": n, "by": "a", "tags": [true, 1.5]}),
        3 => json!([n, 1]),
        _ => json!((1u64 << 63) + n as u64),
    }
}

fn calls(workload: Workload, rng: &mut Pcg64) -> Vec<Call> {
    let kind = rng.random_range(0..5);
    let call = |f, argument| Call {
        f,
        key: None,
        argument,
        result: None,
    };
    let with_key = |key, call: Call| Call {
        key: Some(key),
        ..call
    };
    let read = |f| call(f, Json::Null);
    let mut calls = Vec::new();
    if workload == Workload::Transfers {
        calls.extend((0..3).map(|account| with_key(account, call("cas", json!([null, 10])))));
    }
    for n in 1..=9 {
        // The first operation writes, and the last one reads.
        let writes = n == 1 || (n < 9 && rng.random_bool(0.55));
        let (new, key) = (value(n, kind), rng.random_range(0..2));
        let transfer = call("transfer", json!({"from": n % 3, "to": key, "amount": 1}));
        calls.push(match (workload, writes) {
            (Workload::Register, true) => call("write", new),
            (Workload::Counter, true) => call("add", json!(n)),
            (Workload::Set, true) => call("add", new),
            (Workload::Broadcast, true) => call("broadcast", new),
            (Workload::Log, true) => call("append", new),
            (Workload::Queue, true) => call("enqueue", new),
            (Workload::Queue, false) => read("dequeue"),
            (Workload::Stack, true) => call("push", new),
            (Workload::Stack, false) => read("pop"),
            (Workload::Lock, _) => read(if n % 3 == 0 { "release" } else { "acquire" }),
            (Workload::Ids, _) => call("generate", new),
            (Workload::Inserts, _) => with_key(key, call("insert", json!(n))),
            (Workload::Registers, true) => call(
                "txn",
                json!([["r", 1 - key, null], ["w", key, new], ["r", key, null]]),
            ),
            (Workload::Timestamped, true) => call(
                "txn",
                json!([["r", key, null], ["w", key, new], ["r", "commit-ts", null]]),
            ),
            (Workload::Timestamped, false) => {
                call("txn", json!([["r", key, null], ["r", "commit-ts", null]]))
            }
            (Workload::Lists, true) => call("txn", json!([["append", key, new], ["r", key, null]])),
            (Workload::WriteOnce, true) => call("txn", json!([["w", n, new]])),
            (Workload::WriteOnce, false) => {
                call("txn", (1..6).map(|key| json!(["r", key, null])).collect())
            }
            (Workload::Registers | Workload::Lists, false) => {
                call("txn", json!([["r", 0, null], ["r", 1, null]]))
            }
            (Workload::Bank, true) | (Workload::Transfers, _) => transfer,
            (Workload::Watch, true) => call("publish", json!(n)),
            (Workload::Watch, false) => call("watch", json!(0)),
            (Workload::Kafka, true) => call("send", json!(n)),
            (Workload::Kafka, false) => call("poll", json!(0)),
            (_, false) => read("read"),
        });
    }
    match workload {
        Workload::Transfers => calls.extend((0..3).map(|account| with_key(account, read("read")))),
        Workload::Queue => calls.extend((0..9).map(|_| read("dequeue"))),
        _ => {}
    }
    let mut store = Store::default();
    for call in &mut calls {
        call.result = store.apply(workload, call);
    }
    calls
}

#[derive(Default)]
struct Store {
    registers: BTreeMap<String, Json>,
    items: Vec<Json>,
    /// Changes to the three accounts, or to the counter.
    sums: [i64; 3],
    is_locked: bool,
    clock: i64,
}

impl Store {
    fn apply(&mut self, workload: Workload, call: &Call) -> Option<Json> {
        let argument = call.argument.clone();
        let number = |json: &Json| json.as_i64().unwrap();
        let key = call.key.unwrap_or(0);
        self.clock += 1;
        match (call.f, workload) {
            ("add", Workload::Counter) => self.sums[0] += number(&argument),
            ("write", _) => self.items = vec![argument.clone()],
            ("add" | "broadcast" | "append" | "enqueue" | "push" | "publish", _) => {
                self.items.push(argument.clone())
            }
            ("send", _) => {
                self.items.push(argument);
                return Some(json!(self.items.len()));
            }
            ("watch" | "poll", _) => {
                return Some((1..).zip(&self.items).map(|pair| json!(pair)).collect());
            }
            ("read", Workload::Register) => return Some(json!(self.items.first())),
            ("read", Workload::Counter) => return Some(json!(self.sums[0])),
            ("read", Workload::Transfers) => return Some(json!(10 + self.sums[key as usize])),
            ("read", Workload::Bank) => {
                return Some(
                    (0..3)
                        .map(|at| (at.to_string(), 10 + self.sums[at]))
                        .collect(),
                );
            }
            ("read", _) => return Some(json!(self.items)),
            ("dequeue", _) => {
                return Some(json!(
                    (!self.items.is_empty()).then(|| self.items.remove(0))
                ));
            }
            ("pop", _) => return Some(json!(self.items.pop())),
            ("acquire", _) => {
                let was_free = !std::mem::replace(&mut self.is_locked, true);
                return was_free.then(|| json!({"fence": self.clock}));
            }
            ("release", _) => self.is_locked = false,
            ("insert", _) if self.registers.insert(key.to_string(), json!(1)).is_some() => {
                return None;
            }
            ("transfer", _) => {
                self.sums[number(&argument["from"]) as usize] -= 1;
                self.sums[number(&argument["to"]) as usize] += 1;
            }
            ("txn", _) => {
                return Some(
                    items(&argument)
                        .iter()
                        .map(|step| self.step(step))
                        .collect(),
                );
            }
            _ => {}
        }
        Some(argument)
    }

    fn step(&mut self, step: &Json) -> Json {
        let held = self.registers.entry(step[1].to_string()).or_default();
        match step[0].as_str() {
            _ if step[1] == "commit-ts" => return json!(["r", step[1], self.clock]),
            Some("r") => return json!(["r", step[1], held]),
            Some("w") => *held = step[2].clone(),
            _ => *held = items(held).iter().chain([&step[2]]).cloned().collect(),
        }
        step.clone()
    }
}

fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the elements of a result, or `None` if it is not a list. Nil is the empty list.
fn as_list(result: &Json) -> Option<&[Json]> {
    (result.is_array() || result.is_null()).then(|| items(result))
}

fn sorted(items: &[Json]) -> Vec<String> {
    let mut items: Vec<String> = items.iter().map(Json::to_string).collect();
    items.sort();
    items
}

fn results<'a>(calls: &'a [Call], f: &'a str) -> impl Iterator<Item = &'a Json> {
    calls
        .iter()
        .filter(move |call| call.f == f)
        .filter_map(|call| call.result.as_ref())
}

/// Returns whether replaying the calls yields the same results.
fn replays(workload: Workload, calls: &[Call]) -> bool {
    let mut store = Store::default();
    calls
        .iter()
        .all(|call| match (store.apply(workload, call), &call.result) {
            (Some(expected), Some(result)) => match workload {
                _ if expected == *result => true,
                Workload::Set => as_list(result).map(sorted) == Some(sorted(items(&expected))),
                // Balances may be a list, an empty list may be nil, and timestamps are chosen by the store.
                Workload::Bank => result.is_array(),
                Workload::Lists => {
                    expected.to_string().replace("null", "[]")
                        == result.to_string().replace("null", "[]")
                }
                Workload::Timestamped => {
                    items(&expected).len() == items(result).len() && expected[0] == result[0]
                }
                _ => false,
            },
            (expected, result) => expected.is_none() && result.is_none(),
        })
}

/// Implements Jepsen's bank checker.
fn keeps_total(_: Workload, calls: &[Call]) -> bool {
    results(calls, "read").all(|read| {
        let balances: Option<Vec<u64>> = match read {
            Json::Object(accounts) => accounts.values().map(Json::as_u64).collect(),
            _ => items(read).iter().map(Json::as_u64).collect(),
        };
        balances
            .is_some_and(|all| all.iter().map(|element| u128::from(*element)).sum::<u128>() == 30)
    })
}

fn delivers(_: Workload, calls: &[Call]) -> bool {
    let sent: Vec<&Json> = results(calls, "broadcast").collect();
    let reads: Option<Vec<&[Json]>> = results(calls, "read").map(as_list).collect();
    reads.is_some_and(|reads| {
        reads.concat().iter().all(|message| sent.contains(&message))
            && sent
                .iter()
                .all(|message| reads[reads.len() - 1].contains(message))
    })
}

fn reads_prefixes(_: Workload, calls: &[Call]) -> bool {
    let added: Vec<Json> = results(calls, "add").cloned().collect();
    results(calls, "read").all(|read| {
        as_list(read).is_some_and(|read| {
            let mut read = sorted(read);
            read.dedup();
            added.get(..read.len()).map(sorted) == Some(read)
        })
    })
}

fn excludes(_: Workload, calls: &[Call]) -> bool {
    let succeeded: Vec<&Call> = calls.iter().filter(|call| call.result.is_some()).collect();
    succeeded.windows(2).all(|pair| pair[0].f != pair[1].f)
}

fn tokens_grow(workload: Workload, calls: &[Call]) -> bool {
    let tokens = results(calls, "acquire").map(|result| result.get("fence").unwrap_or(result));
    let tokens = tokens.filter(|token| !token.is_null() && **token != 0);
    let tokens: Option<Vec<f64>> = tokens.map(Json::as_f64).collect();
    excludes(workload, calls) && tokens.is_some_and(|tokens| tokens.is_sorted_by(|a, b| a < b))
}

/// Every polled record was sent, and has the offset that its send returned.
fn offsets_agree(_: Workload, calls: &[Call]) -> bool {
    let is_unknown = |offset: &Json| offset.is_null() || *offset == -1;
    let is_sent = |record: &Json| {
        let matches = |call: &Call| {
            call.argument == record[1]
                && call.result.as_ref().is_some_and(|offset| {
                    *offset == record[0] || is_unknown(offset) || is_unknown(&record[0])
                })
        };
        calls.iter().any(|call| call.f == "send" && matches(call))
    };
    results(calls, "poll").all(|poll| items(poll).iter().all(is_sent))
}

fn has_no_fork(_: Workload, calls: &[Call]) -> bool {
    let written: Vec<&Json> = calls.iter().map(|call| &call.argument[0]).collect();
    let mut reads: Vec<Vec<bool>> = Vec::new();
    for call in calls.iter().filter(|call| call.argument[0][0] == "r") {
        let steps = call.result.as_ref().map_or(&[][..], items);
        let is_written =
            |step: &Json| step[2].is_null() || written.contains(&&json!(["w", step[1], step[2]]));
        if steps.len() != items(&call.argument).len() || !steps.iter().all(is_written) {
            return false;
        }
        reads.push(steps.iter().map(|step| !step[2].is_null()).collect());
    }
    let includes = |a: &[bool], b: &[bool]| a.iter().zip(b).all(|(a, b)| a >= b);
    reads
        .iter()
        .all(|a| reads.iter().all(|b| includes(a, b) || includes(b, a)))
}

fn never_falls(_: Workload, calls: &[Call]) -> bool {
    // A map is a read of several registers.
    let reads = results(calls, "read").filter(|read| !read.is_object());
    let numbers = reads.map(|read| {
        if read.is_null() {
            Some(f64::MIN)
        } else {
            read.as_f64()
        }
    });
    numbers
        .collect::<Option<Vec<f64>>>()
        .is_some_and(|numbers| numbers.is_sorted())
}

fn conserves(_: Workload, calls: &[Call]) -> bool {
    let all = |f| -> Vec<Json> {
        results(calls, f)
            .filter(|element| !element.is_null())
            .cloned()
            .collect()
    };
    sorted(&all("enqueue")) == sorted(&all("dequeue"))
}

fn ids_differ(_: Workload, calls: &[Call]) -> bool {
    let ids = sorted(&results(calls, "generate").cloned().collect::<Vec<_>>());
    ids.windows(2).all(|pair| pair[0] != pair[1])
}

/// Each watch returns the first events in order. Nil stands for a compaction, after which anything may follow.
fn watches_all(_: Workload, calls: &[Call]) -> bool {
    let published: Vec<&Json> = results(calls, "publish").collect();
    results(calls, "watch").all(|watch| {
        let is_compaction = |pair: &Json| pair.get(1).is_some_and(Json::is_null);
        let events = items(watch).iter().take_while(|pair| !is_compaction(pair));
        watch.is_object()
            || (as_list(watch).is_some()
                && events
                    .enumerate()
                    .all(|(at, pair)| published.get(at) == Some(&&pair[1])))
    })
}

/// Changes a value or one of its parts.
fn corrupt(value: &mut Json, others: &[Json], rng: &mut Pcg64) {
    let parts: Vec<&mut Json> = match value {
        Json::Array(items) => items.iter_mut().collect(),
        Json::Object(fields) => fields.values_mut().collect(),
        _ => Vec::new(),
    };
    if !parts.is_empty() && rng.random_bool(0.5) {
        let at = rng.random_range(0..parts.len());
        return corrupt(parts.into_iter().nth(at).unwrap(), others, rng);
    }
    match (rng.random_range(0..14), &mut *value) {
        (0 | 1, Json::Array(items)) if !items.is_empty() => {
            drop(items.remove(rng.random_range(0..items.len())))
        }
        (0 | 1, Json::Object(fields)) => {
            let name = fields.keys().next().cloned().unwrap_or_default();
            fields.remove(&name);
        }
        (2, Json::Array(items)) => items.reverse(),
        (3, Json::Array(items)) => items.extend(items.first().cloned()),
        (0..=3, _) => *value = json!(value.as_i64().unwrap_or(0) + rng.random_range(-3..4)),
        (4, _) => *value = Json::Null,
        (5, _) => *value = json!(value.to_string()),
        (6, _) => *value = json!([value]),
        (7, _) => *value = json!({"value": value}),
        (8, _) => {
            *value = [json!([]), json!({}), json!(""), json!(true)]
                .choose(rng)
                .unwrap()
                .clone()
        }
        (9, _) => *value = [json!(0.5), json!(u64::MAX)].choose(rng).unwrap().clone(),
        _ => *value = others.choose(rng).unwrap().clone(),
    }
}

fn corrupt_one(calls: &mut [Call], rng: &mut Pcg64) {
    let has_result = |call: &Call| match call.f {
        "txn" => items(&call.argument).iter().any(|step| step[0] == "r"),
        "insert" => call.result.is_none(),
        f => matches!(
            f,
            "read" | "dequeue" | "pop" | "acquire" | "generate" | "watch" | "send" | "poll"
        ),
    };
    let candidates: Vec<usize> = (0..calls.len())
        .filter(|at| has_result(&calls[*at]))
        .collect();
    let at = *candidates.choose(rng).unwrap();
    let mut others: Vec<Json> = results(calls, calls[at].f).cloned().collect();
    let call = &mut calls[at];
    let Some(result) = &mut call.result else {
        call.result = Some(call.argument.clone());
        return;
    };
    if call.f != "txn" {
        return corrupt(result, &others, rng);
    }
    // The written values in a completion are authoritative, so only reads and the list of steps can be wrong.
    others = others
        .iter()
        .flat_map(items)
        .map(|step| step[2].clone())
        .collect();
    let steps = result.as_array_mut().unwrap();
    match rng.random_range(0..10) {
        0 => drop(steps.pop()),
        1 => *result = json!("done"),
        _ => {
            let mut reads: Vec<&mut Json> =
                steps.iter_mut().filter(|step| step[0] == "r").collect();
            reads.shuffle(rng);
            corrupt(&mut reads[0][2], &others, rng);
        }
    }
}

/// Prints EDN, with the entries of maps in random order.
fn edn(value: &Json, rng: &mut Pcg64) -> String {
    match value {
        Json::Null => "nil".to_owned(),
        Json::Array(items) => format!(
            "[{}]",
            Vec::from_iter(items.iter().map(|item| edn(item, rng))).join(" ")
        ),
        Json::Object(fields) => {
            let colon = |name: &str| if name.parse::<i64>().is_ok() { "" } else { ":" };
            let entry = |(name, value): (&String, &Json)| {
                format!("{}{name} {}", colon(name), edn(value, rng))
            };
            let mut entries: Vec<String> = fields.iter().map(entry).collect();
            entries.shuffle(rng);
            format!("{{{}}}", entries.join(", "))
        }
        _ => value.to_string(),
    }
}

/// Prints a history as JSON, as EDN or as the table of `history.txt`.
fn print(calls: &[Call], format: u64, rng: &mut Pcg64) -> String {
    let mut text = String::new();
    for (n, call) in calls.iter().enumerate() {
        let argument = if call.f == "generate" {
            &Json::Null
        } else {
            &call.argument
        };
        let end = call
            .result
            .as_ref()
            .map_or(("fail", argument), |result| ("ok", result));
        for (step, (kind, value)) in [("invoke", argument), end].into_iter().enumerate() {
            let value = call.key.map_or(value.clone(), |key| json!([key, value]));
            let (f, time) = (call.f, (2 * n + step) * 1_000);
            text += &match format {
                0 => json!({"process": 0, "time": time, "type": kind, "f": f, "value": value})
                    .to_string(),
                1 => format!(
                    "{{:process 0, :time {time}, :type :{kind}, :f :{f}, :value {}}}",
                    edn(&value, rng)
                ),
                _ => {
                    let (second, ms) = (time / 1_000_000, time / 1_000 % 1_000);
                    let prefix = format!("2030-01-01 00:00:{second:02},{ms:03} INFO jepsen.util:");
                    format!("{prefix} 0\t:{kind}\t:{f}\t{}", edn(&value, rng))
                }
            };
            text.push('\n');
        }
    }
    text
}

/// Returns the worst verdict, or why the file was refused.
fn check(model: &str, text: &str) -> Result<(Validity, String), String> {
    let options = Options {
        nil_reads: Some(NilReads::Seen),
        ..Options::default()
    };
    let reading = read_for_model(text.as_bytes(), "h", options, Some(model))
        .map_err(|error| error.to_string())?;
    let verdicts = check_all(
        &reading.history,
        &checkers_for(model).unwrap(),
        Budget::default(),
    );
    let worst = verdicts
        .into_values()
        .max_by_key(|element| element.valid)
        .unwrap();
    assert!(
        !worst.reason.contains("the checker itself failed"),
        "{}\n{text}",
        worst.reason
    );
    Ok((worst.valid, worst.reason))
}

#[test]
fn every_model_has_a_reference() {
    // The reference implementations for these models are in `convergent_counter`.
    let is_elsewhere = |model: &str| matches!(model, "g-counter" | "pn-counter");
    for (model, _) in MODELS.iter().filter(|(model, _)| !is_elsewhere(model)) {
        assert!(
            CASES
                .iter()
                .any(|(case, ..)| case.split('=').next() == Some(model)),
            "{model}"
        );
    }
}

#[test]
fn no_corrupted_result_that_the_reference_rejects_is_valid() {
    let mut failures = Vec::new();
    for &(model, workload, is_allowed) in CASES {
        let (mut rejected, mut invalid) = (0, 0);
        let failure = (0..crate::cases::cases(60)).find_map(|seed| {
            let rng = &mut Pcg64::seed_from_u64(seed);
            let mut calls = calls(workload, rng);
            assert!(is_allowed(workload, &calls), "{model}: {calls:?}");
            let text = print(&calls, seed % 3, rng);
            let outcome = check(model, &text);
            if !matches!(outcome, Ok((Validity::Valid, _))) {
                return Some(format!("{model}, seed {seed}, intact: {outcome:?}\n{text}"));
            }
            corrupt_one(&mut calls, rng);
            if is_allowed(workload, &calls) {
                return None;
            }
            rejected += 1;
            let text = print(&calls, seed % 3, rng);
            match check(model, &text) {
                Ok((Validity::Invalid, _)) => invalid += 1,
                Ok((Validity::Unknown, _)) => {}
                outcome => {
                    return Some(format!(
                        "{model}, seed {seed}, corrupted: {outcome:?}\n{text}"
                    ));
                }
            }
            None
        });
        println!("{model}: the reference rejects {rejected}, of which {invalid} are invalid");
        failures.extend(failure);
        if invalid < 5 {
            failures.push(format!("{model}: only {invalid} of {rejected} are invalid"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
