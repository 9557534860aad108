//! Runs of the test store `shipper.py`, for the tests of membership changes and of backups.

use crate::tools::{has, skip_unavailable};
use crate::workplace::Workplace;
use serde_json::Value;

/// Returns a workplace with `shipper.yaml`, to which `sections` are added; or `None` if the test has to be skipped.
pub fn workplace(sections: &str) -> Option<Workplace> {
    if !has(&["python3"]) {
        return None;
    }
    let place = Workplace::new();
    let (code, _, why_not) = place.run(&["test", "--env", "netns", "--plan"]);
    if code != 0 {
        skip_unavailable(&why_not);
        return None;
    }
    place.write("shipper.py", include_str!("../stores/shipper.py"));
    place.write(
        "shipper.yaml",
        &[include_str!("../stores/shipper.yaml"), sections].concat(),
    );
    Some(place)
}

/// Runs a schedule, asserts the exit code, and returns the results.
pub fn run(place: &Workplace, schedule: &str, flags: &str, code: i32) -> Value {
    let spec = format!(
        "{{system: shipper.yaml, nodes: 3, time: 5s, rate: 40, clients: 3, min_ops: 10, prefill: 0B, probe_every: 100ms, \
         quiet: 0s, nemesis: [], schedule: [{schedule}]}}"
    );
    place.write("spec.yaml", &spec);
    crate::blame::run_expecting(place, format!("test spec.yaml -q {flags}").trim_end(), code);
    place.results()
}
