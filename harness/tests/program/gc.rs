//! `shakedown gc` on a store of real runs. `other_files` tests what no command may remove.

mod other_files;

use crate::sandbox::Sandbox;
use serde_json::Value;

#[test]
fn only_unprotected_runs_are_removed_and_only_with_delete() {
    let sandbox = Sandbox::new();
    let spec = sandbox.write(
        "quick.yaml",
        "{name: quick, system: \"null\", nemesis: [], time: 1s, quiet_period: 0s, rate: 200, min_ops: 10, prefill: 0B}",
    );
    let (code, _, stderr) =
        sandbox.run(&["test", spec.to_str().unwrap(), "--repeats", "3", "--quiet"]);
    assert_eq!(code, 0, "{stderr}");
    sandbox.write("runs/quick/notes.txt", "mine");
    let runs = || {
        let directory = std::fs::read_dir(sandbox.dir.path().join("runs/quick")).unwrap();
        directory
            .filter(|entry| entry.as_ref().unwrap().path().is_dir())
            .count()
    };

    let (code, stdout, stderr) = sandbox.run(&["gc", "--keep-last", "2"]);
    assert_eq!(code, 0, "{stderr}");
    assert!(
        stdout.contains("would remove 1 run,") && stdout.contains("nothing was deleted"),
        "{stdout}"
    );
    assert_eq!(runs(), 3);

    let (code, stdout, stderr) = sandbox.run(&["gc", "--keep-last", "2", "--delete", "--json"]);
    assert_eq!(code, 0, "{stderr}");
    let printed: Value = serde_json::from_str(&stdout).unwrap();
    let is_removed = |run: &&Value| run["goes"] == true;
    assert_eq!(
        printed["runs"]
            .as_array()
            .unwrap()
            .iter()
            .filter(is_removed)
            .count(),
        1
    );
    assert_eq!(runs(), 2);
    assert!(sandbox.dir.path().join("runs/quick/notes.txt").exists());
    assert!(sandbox.dir.path().join("runs/latest/spec.yaml").exists());
}
