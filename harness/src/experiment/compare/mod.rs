//! Compares stores, settings or builds. There are three forms.
//!
//! | form | modules |
//! |---|---|
//! | any number of sides, as an experiment | `sides` resolves them, `design` lays out the cells, and `trials` measures those in `faults` and `speed` |
//! | two variants of a test (`--ab`) | [`interleaved`] runs them, and [`alignment`] gives them the same faults |
//! | recorded runs | [`subject`] loads them, and [`origin`] determines the purpose of each |
//!
//! The statistics of the last two are in [`results::compare`].

pub mod alignment;
pub(crate) mod design;
mod faults;
pub mod interleaved;
pub mod origin;
pub(crate) mod sides;
mod speed;
pub mod subject;
pub(crate) mod trials;
