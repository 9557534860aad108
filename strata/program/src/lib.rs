//! The `strata` program. It combines the store ([`strata`]), its simulation ([`sim`]) and its benchmarks
//! ([`mod@bench`]) behind one command line ([`cli`]), and re-exports all three.

pub mod cli;

pub use benchmarks as bench;
pub use simulation as sim;
pub use strata::*;
