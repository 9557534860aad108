//! Embeds the explanations of violations, which [`checker::page`] draws, in reports.

use super::document::Block;
use checker::explain::Explanation;
use checker::page::evidence;
pub use checker::page::{Source, page, section};
use std::collections::BTreeMap;

/// Returns the block for an explanation. The surrounding document must state the reason for the verdict.
pub(crate) fn block(explanation: &Explanation, nodes: &BTreeMap<u64, String>) -> Block {
    Block::Drawn(section(explanation, nodes), evidence(explanation))
}
