//! The checkers that need no search, held against their definitions: each verdict on random small
//! histories is that of an oracle that compares everything with everything.
//!
//! `scene` plays random clients, `agreement` compares verdicts; then one file for each checker. `golden` has histories as
//! text with all that is said of them, `jepsen` files as Jepsen writes them, `shapes` values and results of every shape.
//! `corruption` holds every model against a reference, from text to verdict.

mod agreement;
mod availability;
mod bank;
#[path = "../cases/mod.rs"]
mod cases;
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
#[path = "../notation/mod.rs"]
mod notation;
mod scene;
mod set_full;
mod shapes;
mod subscriptions;
mod timestamped;
mod together;
mod total_queue;
mod transfers;
mod unique_ids;
mod variants;
