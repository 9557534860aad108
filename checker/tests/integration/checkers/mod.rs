//! Tests the checkers that need no search against their definitions, by comparing their verdicts on small random
//! histories with those of brute-force oracles.
//!
//! `simulation` generates the histories and `agreement` compares the verdicts. Most other files test one checker each.
//! `golden` runs text scripts with their full expected output, `jepsen` covers Jepsen's file formats, `shapes` covers
//! values and results of every type, and `corruption` tests every model end to end against a reference.

mod agreement;
mod availability;
mod bank;
mod causal;
mod causal_reverse;
mod commit_order;
mod convergent_counter;
mod corruption;
mod counter_bounds;
mod direct;
mod golden;
mod jepsen;
mod kafka;
mod kafka_corrupted;
mod kafka_jepsen;
mod ledger;
mod limits;
mod long_fork;
mod monotonic;
mod set_full;
mod shapes;
mod simulation;
mod subscriptions;
mod timestamped;
mod together;
mod total_queue;
mod transfers;
mod unique_ids;
mod variants;
