//! Tests of the metrics and the reports, on synthetic runs.

mod browser;
mod explanations;
mod intervals;
mod long_run;
mod measures;
mod observations;
mod onset;
mod outputs;

// What the tests share.
#[path = "../long/mod.rs"]
mod long;
#[path = "../specimen/mod.rs"]
mod specimen;
#[path = "../../../harness/tests/tools/mod.rs"]
mod tools;
#[path = "../violations/mod.rs"]
mod violations;
