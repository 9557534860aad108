//! Checking a file directly gives the same verdicts as loading its history first.

use checker::formats::{self, FileVerdicts, Options, StreamError, check_sessions, check_stream};
use checker::generate::{self, Planted};
use checker::history::jsonl::Writer;
use checker::{Budget, Validity, check_all, checkers_for};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::io::{BufReader, Cursor, Read};

#[test]
fn a_session_table_gets_the_same_verdict_as_its_history() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut counts = [0; 3];
    for seed in 0..crate::cases::cases(600) {
        let rng = &mut Pcg64::seed_from_u64(seed);
        // Idle sessions put the others into different blocks of the vector clocks.
        let mut lines = Vec::from_iter(
            (0..rng.random_range(13..17) + 32 * (seed % 2))
                .map(|idle| format!("r(9,0,{},0)\n", 10 + idle)),
        );
        let (idle, mut latest) = (lines.len(), [0i64; 3]);
        for txn in 0..8 {
            let (session, txn) = (
                rng.random_range(0..4),
                if rng.random_bool(0.03) { -1 } else { txn },
            );
            for _ in 0..2 {
                let (key, writes) = (rng.random_range(0..3), rng.random_bool(0.4));
                latest[key] += i64::from(writes);
                let value = (latest[key]
                    - i64::from(rng.random_bool(if writes { 0.01 } else { 0.3 })))
                .max(0);
                lines.push(format!(
                    "{}({key},{value},{session},{txn})\n",
                    if writes { 'w' } else { 'r' }
                ));
            }
        }
        lines.swap(idle + 1, idle + 2);
        std::fs::write(&file, lines.concat()).unwrap();
        for level in ["read-committed", "read-atomic", "causal"] {
            let model = format!("rw-register=session-{level}");
            let Some(direct) =
                check_sessions(file.path(), Options::default(), &model, Budget::default())
            else {
                continue;
            };
            let check_loaded = |lines: &[String]| {
                let history = formats::read_for_model(
                    lines.concat().as_bytes(),
                    "h",
                    Options::default(),
                    None,
                )
                .unwrap()
                .history;
                check_all(&history, &checkers_for(&model).unwrap(), Budget::default())
            };
            let valid = direct.verdicts["rw-register"].valid;
            assert_eq!(
                valid,
                check_loaded(&lines[idle..])["rw-register"].valid,
                "seed {seed}, {level}"
            );
            // If there are several cycles, the one reported at the causal level depends on how keys and sessions are
            // numbered.
            if level != "causal" {
                assert_eq!(direct.verdicts, check_loaded(&lines), "seed {seed}");
            }
            counts[valid as usize] += 1;
        }
    }
    assert!(counts[0] > 100 && counts[2] > 100, "{counts:?}");
}

fn registers(planted: Option<Planted>) -> Cursor<Vec<u8>> {
    let parameters = generate::History {
        operations: 4_000,
        processes: 4,
        keys: 2,
        values: 0,
        crashed: 0.005,
        planted,
        ..Default::default()
    };
    let mut writer = Writer::without_header(Vec::new());
    parameters
        .generate()
        .unwrap()
        .events
        .iter()
        .for_each(|event| writer.append(event).unwrap());
    Cursor::new(writer.into_inner().unwrap())
}

fn streamed(input: impl Read + Send + 'static, model: &str) -> Result<FileVerdicts, StreamError> {
    check_stream(
        BufReader::new(input),
        "h",
        Options::default(),
        Some(model),
        Budget::default(),
        |_| {},
    )
}

#[test]
fn a_stream_is_valid_only_if_all_of_it_was_understood() {
    let checked = streamed(registers(None), "cas-register").unwrap();
    assert_eq!(
        (checked.events, checked.verdicts["linearizable"].valid),
        (8_000, Validity::Valid)
    );
    let with_suffix =
        |end: &'static str| streamed(registers(None).chain(end.as_bytes()), "cas-register");
    assert!(with_suffix("{\"process\":").unwrap().truncated);
    assert!(
        with_suffix("nonsense\n")
            .unwrap_err()
            .to_string()
            .starts_with("h:8001:")
    );
    let unchecked = with_suffix(r#"{"process":9999,"type":"invoke","f":"pop"}"#).unwrap();
    assert_eq!(
        unchecked.verdicts["linearizable"].reason,
        "the pop at index 8000 is not checked by this model"
    );
    assert!(matches!(
        streamed(registers(None), "ledger"),
        Err(StreamError::NeedsAll(_))
    ));
}

#[test]
fn a_violation_ends_a_stream_that_stays_open() {
    let (open, _writer) = std::io::pipe().unwrap();
    let checked = streamed(
        registers(Some(Planted::StaleRead)).chain(open),
        "cas-register",
    )
    .unwrap();
    assert_eq!(checked.verdicts["linearizable"].valid, Validity::Invalid);
}
