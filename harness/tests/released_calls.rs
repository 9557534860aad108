//! Calls the released API as a program written for an earlier release does, with the names and structs of that release.
//! `released_api` only checks that the names exist.
#![allow(deprecated)]

use checker::Validity;
use harness::campaigns::compare::alike::{faults, make_alike};
use harness::campaigns::compare::interleaved::{Pair, Variant};
use harness::campaigns::shrink::reduce::reduce;
use harness::run::judge::judge;
use harness::run::prepare::{check, plan};
use harness::run::session::{choose, within};
use harness::spec::Spec;
use nemesis::{Kind, Plan, Target};
use testbed::disk::Filesystem;

/// Two faults, of which the second waits for a crash point. The released structs have no fields for that or the file system.
const CRASH_POINT: &str = "
filesystem: posix
time: 20s
schedule:
  - {kind: pause, target: n1, start_ms: 1000, duration_ms: 1000}
  - {kind: power-loss, target: matched, start_ms: 5000, duration_ms: 1000, when: {file: after sync log, skip: 2}}";

fn spec(text: &str) -> Spec {
    Spec::parse(text, "test.yaml").unwrap()
}

#[test]
fn a_run_uses_the_fields_that_the_caller_has_changed_and_can_be_checked_again() {
    let runs = tempfile::tempdir().unwrap();
    let text = "{system: \"null\", nemesis: [], time: 1s, quiet: 0s, prefill: 0B, min_ops: 1}";
    let mut checked = check(spec(text), None).unwrap();
    checked.spec.clients = 3;
    let code = within(&checked, true, async |session| {
        let (choice, progress) = (choose(&checked)?, session.progress());
        let mut validated = check(checked.spec.clone(), None)?;
        validated.spec.name = "renamed".into();
        let directory = results::RunDir::create(runs.path(), "renamed", 7).unwrap();
        let prepared = validated.prepare(7, choice, runs.path(), progress).await?;
        assert_eq!((prepared.seed, prepared.spec.clients), (7, 3));
        assert_eq!(prepared.spec.name, "renamed");

        let spec = prepared.spec.clone();
        let run = harness::run::test(prepared, directory, progress, session.interrupt()).await?;
        assert_eq!(run.results.valid, Validity::Valid);
        let again = judge(run.folder, &spec, progress)?;
        assert_eq!(again.results.ops, run.results.ops);
        Ok(42)
    });
    assert_eq!(code.unwrap(), 42);
}

#[test]
fn a_plan_keeps_its_crash_point_when_it_is_stored_and_read_again() {
    let planned = plan(&spec(CRASH_POINT), &[Kind::Pause, Kind::PowerLoss], 1).unwrap();
    let json = serde_json::to_value(&planned).unwrap();
    assert_eq!(json["faults"][1]["when"]["file"], "after sync log");
    assert_eq!(json["faults"][1]["when"]["skip"], 2);
    assert_eq!(serde_json::from_value::<Plan>(json).unwrap(), planned);
}

#[test]
fn shrinking_keeps_the_crash_point_and_the_filesystem_of_the_fault_that_matters() {
    let has_power_loss = |spec: &Spec| {
        spec.schedule
            .iter()
            .any(|fault| fault.kind == Kind::PowerLoss)
    };
    let smallest = reduce(&spec(CRASH_POINT), |spec| Some(has_power_loss(spec))).unwrap();
    assert_eq!(smallest.schedule.len(), 1);
    assert_eq!(smallest.filesystem(), Some(Filesystem::Posix));
    let json = serde_json::to_value(&smallest).unwrap();
    assert_eq!(json["schedule"][0]["when"]["file"], "after sync log");
}

#[test]
fn aligning_a_comparison_changes_the_callers_pair() {
    let variant = || Variant {
        flags: String::new(),
        spec: spec("{nemesis: [kill], time: 5m}"),
        binary: Some("/bin/true".into()),
    };
    let mut pair = Pair {
        a: variant(),
        b: variant(),
    };
    assert_eq!(make_alike(&mut pair, "loopback", false).unwrap(), [""; 0]);
    assert!(pair.a.spec.time.0.as_secs() < 60);
    assert_eq!(pair.a.spec.time, pair.b.spec.time);
    let first = &faults(&pair.a.spec, 1).unwrap()[0];
    assert_eq!((first.kind, &first.target), (Kind::Kill, &Target::Leader));
}
