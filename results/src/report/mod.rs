//! Presentation of results.
//!
//! Each kind of result (a run, a suite run, an experiment, a comparison) has one function that builds a
//! [`document`], which can be rendered for a terminal, as Markdown or as a self-contained HTML page. [`junit`] writes
//! files for CI servers. [`plots`] draws the metrics, [`explanation`] shows why a history is invalid, and [`web`] has
//! the pages of `shakedown serve`.

pub mod compare;
mod conclusion;
pub mod document;
pub(crate) mod experiment;
pub mod explanation;
pub mod explore;
mod findings;
pub mod junit;
pub mod plots;

pub mod run;
pub mod suite;

pub mod table;

pub mod web;

pub(crate) use checker::page::draw;
pub use document::Document;
pub use run::render;
