//! Runs of the test store `shipper.py`, for the tests of membership changes and of backups.

use crate::sandbox::Sandbox;
use crate::tools::{has, skip_unavailable};
use serde_json::Value;

/// Returns a sandbox with `shipper.yaml`, to which `sections` are added; or `None` if the test has to be skipped.
pub fn sandbox(sections: &str) -> Option<Sandbox> {
    if !has(&["python3"]) {
        return None;
    }
    let sandbox = Sandbox::new();
    let (code, _, why_not) = sandbox.run(&["test", "--env", "netns", "--plan"]);
    if code != 0 {
        skip_unavailable(&why_not);
        return None;
    }
    sandbox.write("shipper.py", include_str!("../stores/shipper.py"));
    sandbox.write(
        "shipper.yaml",
        &[include_str!("../stores/shipper.yaml"), sections].concat(),
    );
    Some(sandbox)
}

/// Runs a schedule, asserts the exit code, and returns the results.
pub fn run(sandbox: &Sandbox, schedule: &str, flags: &str, code: i32) -> Value {
    let spec = format!(
        "{{system: shipper.yaml, nodes: 3, time: 5s, rate: 40, clients: 3, min_ops: 10, prefill: 0B, probe_every: 100ms, \
         quiet_period: 0s, nemesis: [], schedule: [{schedule}]}}"
    );
    sandbox.write("spec.yaml", &spec);
    crate::blame::run_expecting(
        sandbox,
        format!("test spec.yaml -q {flags}").trim_end(),
        code,
    );
    sandbox.results()
}
