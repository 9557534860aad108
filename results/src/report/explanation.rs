//! Embeds the explanations of violations, which [`checker::page`] draws, in reports.

use super::document::Block;
use checker::explain::Explanation;
use checker::page::evidence;
pub use checker::page::{Source, page, section};

/// Returns the block for an explanation. The surrounding document must state the reason for the verdict.
pub(crate) fn block(explanation: &Explanation) -> Block {
    Block::Drawn(section(explanation), evidence(explanation))
}
