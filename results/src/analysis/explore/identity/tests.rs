use super::*;
use serde_json::{Value, from_value, json};

/// Returns a lost write after a power loss at `a`, with these changes.
fn seen(changes: Value) -> Observation {
    let mut fields = json!({
        "symptom": "wrong-data", "kinds": ["lost-write"], "faults": ["kill", "power-loss"], "scenarios": ["s"],
        "injections": [{"action": "power-loss", "phase": "steady", "point": "a"}],
    });
    fields
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    from_value(fields).unwrap()
}

fn crash_loop(error: &str) -> Observation {
    seen(json!({"symptom": "does-not-recover", "kinds": ["crash-loop"], "errors": [error]}))
}

fn at(action: &str, point: &str) -> Value {
    json!({"action": action, "phase": "steady", "point": point})
}

#[test]
fn an_entry_matches_only_if_each_of_its_fields_does() {
    for (entry, expected) in [
        (
            json!({"kinds": ["lost-write"], "injection": at("kill", "a")}),
            true,
        ),
        (
            json!({"kinds": ["stale-read"], "injection": at("kill", "a")}),
            false,
        ),
        (
            json!({"symptom": "crash", "injection": at("kill", "a")}),
            false,
        ),
        (json!({"injection": at("torn-write", "a")}), false),
        (json!({"injection": at("kill", "b")}), false),
        (
            json!({"injection": at("kill", "b"), "also-at": ["a"]}),
            true,
        ),
        (
            json!({"injection": {"action": "kill", "phase": "recovery", "point": "b"}, "also-at": ["a"]}),
            false,
        ),
        (json!({"conditions": "lost-data"}), true),
        (json!({"conditions": "io-error"}), false),
        (json!({"faults": ["disk-error", "power-loss"]}), true),
        (json!({"faults": ["disk-error"]}), false),
        (json!({"missing-sync": "log"}), true),
        (json!({"missing-sync": "term"}), false),
        (json!({"scenario": "s"}), true),
        (json!({"scenario": "s", "task": "move"}), false),
        (json!({"traffic": ["lease"]}), false),
        (json!({"responders": ["resumed-leader"]}), false),
        (json!({"errors": ["slow disk"]}), false),
        (
            json!({"errors": ["slow disk"], "kinds": ["lost-write"]}),
            true,
        ),
        (
            json!({"errors": ["bad index"], "kinds": ["lost-write"]}),
            false,
        ),
    ] {
        let cause: Cause = from_value(entry.clone()).unwrap();
        let seen = seen(json!({"supplied_syncs": ["term"], "logged": ["WARN slow disk"]}));
        assert_eq!(cause.matches(&seen), expected, "{entry}");
    }
}

#[test]
fn a_crash_of_the_earlier_release_is_known_by_its_error_and_hides_no_loss() {
    let matches = json!({"symptom": "does-not-recover", "messages": ["crash-loop: # #:#:# bad index #"], "injection": at("kill", "b")});
    let entry = json!({"name": "a", "title": "", "issue": "", "system": "", "accepted": "2026", "matches": matches});
    let mut entry: KnownFinding = from_value(entry).unwrap();
    for _ in 0..2 {
        crate::migrate::known_finding(&mut entry);
        assert!(entry.matches.matches(&crash_loop("bad index #")));
        assert!(!entry.matches.matches(&crash_loop("bad term #")));
        assert!(!entry.matches.matches(&seen(
            json!({"kinds": ["lost-write", "crash-loop"], "errors": ["bad index #"]})
        )));
        assert_eq!(
            entry.triggers(),
            [Trigger::Injection {
                action: "kill",
                point: "b",
                in_steady: true,
            }]
        );
    }
    let finding = Finding {
        observation: Some(crash_loop("bad term #")),
        ..Finding::default()
    };
    assert!(
        finding
            .resemblance(&[entry])
            .unwrap()
            .starts_with("a. If it is that bug, add `bad term #` to its `errors`")
    );
}

#[test]
fn a_repetition_with_another_error_or_kind_is_another_failure() {
    let of_kind = |kind: &str| seen(json!({"kinds": [kind]}));
    let no_service = seen(json!({"symptom": "does-not-recover", "kinds": ["no-service"]}));
    let deposed = seen(json!({"kinds": ["stale-read"], "responder": "deposed-leader"}));
    for (first, repetition, expected) in [
        (of_kind("lost-write"), of_kind("stale-read"), true),
        (of_kind("stale-read"), of_kind("lost-write"), true),
        (deposed, of_kind("lost-write"), false),
        (of_kind("duplicate-append"), of_kind("lost-write"), false),
        (no_service, crash_loop("bad index"), false),
        (crash_loop("bad term"), crash_loop("bad index"), false),
        (crash_loop("bad index"), crash_loop("bad index"), true),
    ] {
        assert_eq!(
            first.recurs_in(&repetition),
            expected,
            "{first:?} {repetition:?}"
        );
    }
}
