//! Comparisons: which runs are meant, what is known of them, and runs made in turns.
//!
//! [`subject`] reads runs into the sides of a comparison, [`origin`] tells what each was made for, [`interleaved`] makes
//! the runs of an A/B comparison, which [`alike`] gives the same faults;
//! what follows from them is [`results::compare`].

pub mod alike;
pub mod interleaved;
pub mod origin;
pub mod subject;
