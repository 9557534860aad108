//! Points inside a running server at which one operation can be stopped, and the faults that are injected there.
//!
//! A [`PointSource`] reports the points that one node's server passes, and stops it at one of them. The search, its coverage and
//! its findings know points only by their names and through this trait. A new source is a file and a line in `SOURCES`.
//!
//! | module | job |
//! |---|---|
//! | `disk` | the source whose points are file operations |
//! | `function` | the source whose points are the entries of functions |
//! | `request` | the source whose points are requests to the bucket |
//! | `trap` | arms points on several nodes, and finds the one that is hit first |
//! | `at_point` | injects a fault while a server is stopped at a point |
//! | `hold` | keeps one operation waiting while the rest of its server goes on |

mod at_point;
mod disk;
mod function;
mod hold;
mod request;
mod trap;

pub(crate) use at_point::{AtPoint, REACHED_BY};
pub(crate) use hold::HeldOperation;
pub(crate) use trap::Trap;

use crate::{Context, Error, Result};
use async_trait::async_trait;
use futures::future::{join_all, try_join_all};
use std::collections::BTreeMap;
use testbed::disk::{Freeze, Point, PointAction};
use testbed::{Node, NodeId};

/// Returns the points of one kind that a node has, if it has any.
type Open = fn(&Context, &dyn Node) -> Option<Box<dyn PointSource>>;

const SOURCES: &[Open] = &[disk::source, function::source, request::source];

/// The points at which a source stops its server. It ignores those of other sources.
#[derive(Clone, Debug, PartialEq)]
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

/// Returns all points of a node, or an error if it has none.
pub(crate) fn source(ctx: &Context, id: &NodeId) -> Result<impl PointSource + use<>> {
    let node = ctx.node(id)?;
    let sources = Vec::from_iter(
        SOURCES
            .iter()
            .filter_map(|source| source(ctx, node.as_ref())),
    );
    if sources.is_empty() {
        return Err(Error::Failed(format!(
            "{id}: its disk does not support fault injection"
        )));
    }
    Ok(sources)
}

/// Returns what the operation at a point acts on, such as the kind of file `snap/*.tmp`.
pub(crate) fn subject(point: &Point) -> String {
    let name = point.to_string();
    let operands = name.splitn(3, ' ').last().unwrap_or_default();
    operands.split(" -> ").next().unwrap_or_default().to_owned()
}

/// Returns the pattern for the same side of the same file operation on any path, such as `before sync **`.
pub(crate) fn on_any_file(point: &Point) -> Point {
    let side = if point.is_before() { "before" } else { "after" };
    let pattern = format!("{side} {} **", point.operation());
    pattern.parse().expect("a file operation may have any path")
}

#[async_trait]
impl PointSource for Vec<Box<dyn PointSource>> {
    async fn totals(&self) -> Result<BTreeMap<Point, u64>> {
        let totals = try_join_all(self.iter().map(|source| source.totals())).await?;
        Ok(totals.into_iter().flatten().collect())
    }

    async fn take_passes(&self) -> Result<Vec<(Point, u64)>> {
        Ok(try_join_all(self.iter().map(|source| source.take_passes()))
            .await?
            .concat())
    }

    async fn arm(&self, selection: Selection, skips: u64) -> Result<()> {
        let armed = self
            .iter()
            .map(|source| source.arm(selection.clone(), skips));
        try_join_all(armed).await.map(drop)
    }

    async fn hit(&self) -> Result<Option<Freeze>> {
        let hits = try_join_all(self.iter().map(|source| source.hit())).await?;
        Ok(hits.into_iter().flatten().max_by_key(|hit| hit.elapsed))
    }

    async fn act(&self, action: PointAction) -> Result<()> {
        // One source that fails must not leave the others stopped.
        let results = join_all(self.iter().map(|source| source.act(action))).await;
        results.into_iter().collect()
    }
}
