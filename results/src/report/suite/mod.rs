//! Reports of suite runs, for people and for CI servers.

pub mod annotations;
mod document;
pub mod junit;
mod links;
pub mod overview;
mod plan;

pub use document::document;
pub(crate) use document::verdict;
pub use links::Links;
pub use plan::plan;

#[cfg(test)]
mod conclusion_tests;
#[cfg(test)]
mod tests;
