//! Files whose times contradict their lines, and files without times.

use super::{events, expect, files, in_memory, pairs, streamed, with_edn};
use checker::Validity::{Invalid, Unknown, Valid};
use checker::explain::{explain_all, headline};
use checker::formats::{Options, check_stream, read_for_model};
use checker::generate::{self, Kind, Planted};
use checker::{Budget, History, check_all, checkers_for};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use serde_json::Value as Json;

fn generated(seed: u64, operations: usize, planted: Option<Planted>) -> History {
    let parameters = generate::History {
        model: Kind::CasRegister,
        operations,
        processes: 2 + seed as usize % 4,
        keys: 1 + seed as usize % 2,
        values: 0,
        crashed: 0.01 * (seed % 3) as f64,
        planted,
        seed,
    };
    parameters.generate().unwrap()
}

/// Returns the lines of a program that writes both events of an operation at its return: with a lock, with an index too, and
/// without a lock, so that the lines of two operations may mix.
fn written_at_return(history: &History) -> [Vec<Json>; 3] {
    let locked = pairs(history).concat();
    let mut indexed = locked.clone();
    for (index, event) in indexed.iter_mut().enumerate() {
        event["index"] = index.into();
    }
    let mut unlocked = locked.clone();
    for at in (1..unlocked.len() - 1).step_by(14) {
        if unlocked[at]["process"] != unlocked[at + 1]["process"] {
            unlocked.swap(at, at + 1);
        }
    }
    [locked, indexed, unlocked]
}

#[test]
fn a_correct_history_that_was_written_at_the_returns_is_never_invalid() {
    let mut unknown = 0;
    for seed in 0..12 {
        let history = generated(seed, [20, 200, 1_200][seed as usize % 3], None);
        for lines in written_at_return(&history) {
            let file = &files(&lines)[seed as usize % 2];
            for checked in [
                in_memory(file, "cas-register"),
                streamed(file, "cas-register"),
            ] {
                match checked {
                    Ok(checked) if checked.valid == Valid => {}
                    Ok(checked) => {
                        let has_remedy = checked.text.contains("sort the lines by time");
                        assert!(
                            checked.valid == Unknown && has_remedy,
                            "seed {seed}: {checked:?}"
                        );
                        unknown += 1;
                    }
                    Err(error) => assert!(error.contains("sort the lines by time"), "{error}"),
                }
            }
        }
        let [mut sorted, ..] = written_at_return(&history);
        sorted.sort_by_key(|event| event["time"].as_u64());
        expect(Valid, "", "cas-register", &files(&sorted)[0]);
    }
    assert!(unknown > 30, "{unknown}");
}

#[test]
fn a_violation_that_holds_in_both_orders_is_explained_by_the_times() {
    let mut invalid = 0;
    for seed in 0..6 {
        let history = generated(seed, 200, Some(Planted::Phantom));
        let [lines, ..] = written_at_return(&history);
        let [file, _] = files(&lines);
        let Ok(parsed) = read_for_model(file.as_bytes(), "h", Options::default(), None) else {
            continue;
        };
        expect(Invalid, "", "cas-register", &file);
        let checkers = checkers_for("cas-register").unwrap();
        let [original, reordered] = [&history, &parsed.history].map(|history| {
            let mut verdicts = check_all(history, &checkers, Budget::default());
            explain_all(history, &checkers, &mut verdicts, Budget::default());
            headline::add_all(history, &checkers, &mut verdicts, &|_| None);
            verdicts["linearizable"].first_line().to_owned()
        });
        assert_eq!(original, reordered);
        invalid += 1;
    }
    assert!(invalid > 2, "{invalid}");
}

#[test]
fn jitter_does_not_change_a_verdict() {
    for seed in 0..8 {
        let planted = (seed % 2 == 1).then_some(Planted::Phantom);
        let mut lines = events(&generated(seed, 1_500, planted));
        let mut rng = Pcg64::seed_from_u64(seed);
        for event in &mut lines[400..] {
            event["time"] = (event["time"].as_u64().unwrap() - rng.random_range(0..30_000)).into();
        }
        let [file, _] = files(&lines);
        let parsed = read_for_model(file.as_bytes(), "h", Options::default(), None).unwrap();
        assert!(parsed.history.time_conflict.unwrap().is_jitter);
        assert!(
            !parsed.notes.concat().contains("contradict"),
            "{:?}",
            parsed.notes
        );
        expect(
            if planted.is_some() { Invalid } else { Valid },
            "",
            "cas-register",
            &file,
        );
    }
}

/// By its lines, the read begins after the second write. By its times, the two overlap.
const STALE_BY_LINES: &str = r#"{"process":0,"type":"invoke","f":"write","value":1,"time":10}
{"process":0,"type":"ok","f":"write","value":1,"time":20}
{"process":0,"type":"invoke","f":"write","value":2,"time":30}
{"process":2,"type":"invoke","f":"read","time":31}
{"process":0,"type":"ok","f":"write","value":2,"time":60}
{"process":1,"type":"invoke","f":"read","time":40}
{"process":1,"type":"ok","f":"read","value":1,"time":70}
{"process":2,"type":"ok","f":"read","value":2,"time":80}"#;

#[test]
fn a_verdict_that_holds_in_only_one_order_is_unknown() {
    for file in with_edn(STALE_BY_LINES) {
        expect(
            Unknown,
            "invalid by its lines, but valid by its times",
            "register",
            &file,
        );
        assert_eq!(
            in_memory(&file, "sequential:register").unwrap().valid,
            Valid
        );
    }
    let stale_by_times = r#"{"process":0,"type":"invoke","f":"write","value":1,"time":10}
{"process":0,"type":"ok","f":"write","value":1,"time":20}
{"process":0,"type":"invoke","f":"write","value":2,"time":30}
{"process":1,"type":"invoke","f":"read","time":50}
{"process":0,"type":"ok","f":"write","value":2,"time":40}
{"process":1,"type":"ok","f":"read","value":1,"time":60}"#;
    for file in with_edn(stale_by_times) {
        expect(
            Unknown,
            "valid by its lines, but invalid by its times",
            "register",
            &file,
        );
    }
}

#[test]
fn times_under_another_name_cast_doubt_on_the_lines_too() {
    for name in ["\"t_ns\"", "\"timestamp\""] {
        for file in with_edn(&STALE_BY_LINES.replace("\"time\"", name)) {
            expect(
                Unknown,
                "not every event has the field \"time\"",
                "register",
                &file,
            );
        }
    }
}

#[test]
fn indices_decide_the_order_of_operations_that_overlap() {
    let lines = STALE_BY_LINES.lines().enumerate();
    let indexed = lines.map(|(index, line)| format!("{{\"index\":{index},{}\n", &line[1..]));
    for file in with_edn(&String::from_iter(indexed)) {
        expect(Invalid, "", "register", &file);
    }
}

#[test]
fn a_stream_reads_on_for_an_operation_that_is_written_long_after_it_began() {
    let operation = |process: u64, f: &str, call: u64, returned: u64| {
        let event = |kind, time| {
            format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":7,\"time\":{time}}}\n"
            )
        };
        event("invoke", call) + &event("ok", returned)
    };
    let reads = (1..3_000).map(|at| operation(0, "read", 10 * at, 10 * at + 5));
    let file = String::from_iter(reads)
        + &operation(1, "write", 1, 40_000)
        + &operation(0, "read", 40_001, 40_002);
    expect(Unknown, "valid by its times", "register", &file);

    // A stream that cannot keep its events cannot confirm a violation.
    let budget = Budget {
        memory: 1 << 20,
        ..Budget::default()
    };
    let [lines, ..] = written_at_return(&generated(3, 3_000, None));
    let input = std::io::Cursor::new(files(&lines)[0].clone());
    let checked = check_stream(
        input,
        "h",
        Options::default(),
        Some("cas-register"),
        budget,
        drop,
    );
    let verdict = &checked.unwrap().verdicts["linearizable"];
    assert!(
        verdict.valid == Unknown && verdict.reason.contains("without --stream"),
        "{verdict:?}"
    );
}

#[test]
fn bounded_staleness_is_unknown_without_times() {
    let timed = r#"{"time":0,"process":2,"type":"invoke","f":"write","value":5}
{"time":2000000,"process":2,"type":"ok","f":"write","value":5}
{"time":3000000,"process":2,"type":"invoke","f":"write","value":6}
{"time":5000000,"process":2,"type":"ok","f":"write","value":6}
{"time":900000000,"process":4,"type":"invoke","f":"read"}
{"time":901000000,"process":4,"type":"ok","f":"read","value":5}"#;
    let untimed = timed.replace("\"time\"", "\"t_ns\"");
    let unwritten = untimed.replace("\"read\",\"value\":5", "\"read\",\"value\":9");
    for (json, bound, expected) in [
        (timed, "100ms", Invalid),
        (timed, "1s", Valid),
        (&untimed, "100ms", Unknown),
        // In EDN, the made-up times are further apart than this.
        (&untimed, "1us", Unknown),
        (&timed.replace("\"time\":900000000,", ""), "100ms", Unknown),
        (&unwritten, "100ms", Invalid),
    ] {
        for file in with_edn(json) {
            let checked = in_memory(&file, &format!("bounded-staleness={bound}:register")).unwrap();
            assert_eq!(checked.valid, expected, "{file}");
            assert_eq!(checked.text.contains("needs times"), expected == Unknown);
        }
    }
    let log = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :ok :read 1\n";
    assert_eq!(in_memory(log, "bounded-staleness").unwrap().valid, Unknown);
}
