use super::*;
use checker::History;

const SECOND: u64 = 1_000_000_000;

/// At each second from 1 to 9, that number is appended to list 1, then to list 2, and then written to register 3.
fn writes() -> Writes {
    let mut text = String::new();
    for second in 1..=9 {
        for (key, f) in [(1, "append"), (2, "append"), (3, "write")] {
            for (offset, kind) in [(0, "invoke"), (1, "ok")] {
                let time = second * SECOND + (2 * key + offset) * SECOND / 10;
                text += &format!(
                    "{{\"time\":{time},\"process\":1,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":{key},\"value\":{second}}}\n"
                );
            }
        }
    }
    let history = History::from_reader(text.as_bytes(), "test").unwrap();
    Writes::new(&history.operations().unwrap())
}

fn contents(first: &[i64], second: &[i64], register: i64) -> Vec<(Op, Ret)> {
    let register = if register == 0 {
        Value::Nil
    } else {
        Value::Int(register)
    };
    let results = [
        Ret::List(first.to_vec()),
        Ret::List(second.to_vec()),
        Ret::Value(register),
    ];
    writes().reads().into_iter().zip(results).collect()
}

/// Checks a backup that was taken from second 3 to second 6.
fn violation(first: &[i64], second: &[i64], register: i64) -> String {
    let violation = writes()
        .cut(&contents(first, second, register))
        .violation(3 * SECOND..6 * SECOND, true);
    violation.unwrap_or_default()
}

#[test]
fn every_moment_of_the_backup_is_a_consistent_cut() {
    assert_eq!(violation(&[1, 2], &[1, 2], 2), "");
    assert_eq!(violation(&[1, 2, 3], &[1, 2], 2), "");
    assert_eq!(violation(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5], 5), "");
}

#[test]
fn a_backup_must_have_what_was_acknowledged_before_it_and_nothing_from_after_it() {
    assert_eq!(
        violation(&[1], &[], 2),
        "lacks at least 3 writes that were acknowledged before it began, such as 1 of key 2 at 1.500 s"
    );
    assert!(
        violation(&[1, 2], &[1, 2], 1)
            .starts_with("lacks a write that was acknowledged before it began, such as 2 of key 3")
    );
    assert!(violation(&[1, 2], &[1, 2], 0).contains("such as 1 of key 3"));
    assert!(violation(&[1, 2, 3, 4, 5, 6], &[1, 2, 3, 4, 5], 5).contains("after it had finished"));
}

#[test]
fn keys_from_different_moments_are_invalid_only_in_a_point_in_time_backup() {
    assert_eq!(
        violation(&[1, 2], &[1, 2, 3, 4], 4),
        "is not a consistent cut: it has 4 of key 3, which was invoked at 4.600 s, but lacks 3 of key 1, which had been \
         acknowledged at 3.300 s"
    );
    let per_key = |first: &[i64]| {
        writes()
            .cut(&contents(first, &[1, 2, 3, 4], 4))
            .violation(3 * SECOND..6 * SECOND, false)
    };
    assert_eq!(per_key(&[1, 2]), None);
    assert!(per_key(&[1, 2, 4]).is_some_and(|reason| reason.contains("lacks 3 of key 1")));
}

#[test]
fn contents_that_no_write_explains_are_invalid() {
    assert_eq!(violation(&[1, 2, 2], &[1, 2], 2), "has 2 in list 1 twice");
    assert_eq!(
        violation(&[2, 1], &[1, 2], 2),
        "has 1 in list 1 after 2, which was appended later"
    );
    assert!(violation(&[1, 2, 77], &[1, 2], 2).contains("no such append"));
    assert!(violation(&[1, 2], &[1, 2], 77).contains("no such write"));
}

#[test]
fn writes_lost_by_an_earlier_restore_are_not_counted_again() {
    let lost = 2 * SECOND..4 * SECOND;
    let writes = writes().after_losses(&[lost]);
    let cut = writes.cut(&contents(&[1, 4], &[1, 4], 4));
    assert_eq!(cut.violation(5 * SECOND..6 * SECOND, true), None);
    assert_eq!(
        cut.loss(6_800_000_000, 7 * SECOND),
        Loss {
            writes: 4,
            seconds: 1.5
        }
    );
}

#[test]
fn an_append_that_the_final_read_lacks_too_was_lost_by_the_cluster() {
    let event = |second: u64, kind: &str, f: &str, value: &str| {
        format!(
            "{{\"time\":{},\"process\":1,\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":1,\"value\":{value}}}\n",
            second * SECOND
        )
    };
    let appends = [(1, "1"), (5, "2")].map(|(second, value)| {
        event(second, "invoke", "append", value) + &event(second + 1, "ok", "append", value)
    });
    let text =
        appends.concat() + &event(9, "invoke", "list", "null") + &event(10, "ok", "list", "[1]");
    let history = History::from_reader(text.as_bytes(), "test").unwrap();
    let operations = history.operations().unwrap();
    let lost = |since| Writes::new(&operations).lost_by_cluster(&operations, since);
    assert_eq!(lost(0).first(), Some(&(5 * SECOND..7 * SECOND)));
    assert_eq!((lost(0).len(), lost(8 * SECOND).len()), (1, 0));
}
