//! How results are said.
//!
//! Each kind of result (a run, a suite's night, a sweep, a tuning, a comparison) has one function that makes a [`document`]
//! of it, which can be written for a terminal, as Markdown and as a page that works offline. [`junit`] is for build servers.
//! [`plots`] has the pictures of what was measured, [`explanation`] those of why a history is invalid, [`web`] has the pages of
//! `shakedown serve`.

pub mod compare;
pub mod document;
mod effects;
pub mod explanation;
pub mod explore;
pub mod junit;
pub mod plots;
pub mod run;
pub mod suite;
pub mod sweep;
pub mod table;
pub mod tune;
pub mod web;

use checker::page::draw;
pub use document::Document;
pub use run::render;
