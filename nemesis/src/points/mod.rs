//! Points inside a running server at which one operation can be stopped, and the faults that are injected there.
//!
//! A [`PointSource`] reports the points that one node's server passes, and stops it at one of them. The search, its coverage and
//! its findings know points only by their names and through this trait.
//!
//! | module | job |
//! |---|---|
//! | `disk` | the source whose points are file operations |
//! | `trap` | arms points on several nodes, and finds the one that is hit first |
//! | `at_point` | injects a fault while a server is stopped at a point |
//! | `hold` | keeps one operation waiting while the rest of its server goes on |

mod at_point;
mod disk;
mod hold;
mod trap;

pub(crate) use at_point::{AtPoint, REACHED_BY};
pub(crate) use hold::HeldOperation;
pub(crate) use trap::Trap;

use crate::{Context, Result};
use async_trait::async_trait;
use std::collections::BTreeMap;
use testbed::NodeId;
use testbed::disk::{Freeze, Point, PointAction};

/// The points at which a source stops its server.
pub(crate) enum Selection {
    Only(Vec<Point>),
    /// This includes the points that the server has never passed.
    AllExcept(Vec<Point>),
}

/// The points of one node.
#[async_trait]
pub(crate) trait PointSource: Send + Sync {
    /// Returns how often each point has been passed since the server first started.
    async fn totals(&self) -> Result<BTreeMap<Point, u64>>;
    /// Returns how often each point has been passed since the last call, in the order of their first passes.
    async fn take_passes(&self) -> Result<Vec<(Point, u64)>>;
    /// Stops the server at the first of these points that it has passed `skips` times already.
    async fn arm(&self, selection: Selection, skips: u64) -> Result<()>;
    /// Returns the point at which the server is stopped, if it is.
    async fn hit(&self) -> Result<Option<Freeze>>;
    /// Disarms all points, and releases, delays or fails the operation at which the server is stopped.
    async fn act(&self, action: PointAction) -> Result<()>;
}

/// Returns the points of a node, or an error if it has none.
pub(crate) fn source(ctx: &Context, node: &NodeId) -> Result<impl PointSource + use<>> {
    Ok(disk::FileOperations(crate::faults::disks::for_node(
        ctx, node,
    )?))
}
