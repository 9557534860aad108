//! Presentation of results.
//!
//! Each kind of result (a run, a suite run, a sweep, a tuning, a comparison) has one function that builds a
//! [`document`], which can be rendered for a terminal, as Markdown or as a self-contained HTML page. [`junit`] writes
//! files for CI servers. [`plots`] draws the metrics, [`explanation`] shows why a history is invalid, and [`web`] has
//! the pages of `shakedown serve`.

pub mod compare;
pub mod document;
mod effects;
pub mod explanation;
pub mod explore;
mod findings;
pub mod junit;
pub mod plots;
mod recommendation;
pub mod run;
pub mod suite;
pub mod sweep;
pub mod table;
pub mod tune;
pub mod web;

use checker::page::draw;
pub use document::Document;
pub use run::render;
