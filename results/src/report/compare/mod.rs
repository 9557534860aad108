//! Reports of comparisons.

mod document;
mod headline;

pub use document::document;

#[cfg(test)]
mod tests;
