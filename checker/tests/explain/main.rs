//! Tests that explanations are correct, minimal and independently verified.

mod claims;
mod counterexamples;
#[path = "../notation/mod.rs"]
mod notation;
mod script;
mod transactions;
