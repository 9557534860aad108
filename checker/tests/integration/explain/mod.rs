//! Tests that explanations are correct, minimal and independently verified.

mod claims;
mod counterexamples;
mod script;
mod transactions;
