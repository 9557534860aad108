//! Tests of the checks, the formats and the recorder, through the public API.

mod checkers;
mod documented_api;
mod explain;
mod foreign;
mod formats_fuzz;
mod generated;
mod models;
mod online;
mod planted;
mod recorder;
mod shared_data;
mod transactions;

// What the tests share.
mod cases;
#[path = "../notation/mod.rs"]
mod notation;
#[path = "../../../harness/tests/tools/mod.rs"]
mod tools;
