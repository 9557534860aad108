//! The points at a node's requests to the bucket.

use super::{PointSource, Selection};
use crate::{Context, Result};
use async_trait::async_trait;
use bucket::Gate;
use std::collections::BTreeMap;
use std::sync::Arc;
use testbed::Node;
use testbed::disk::{Freeze, Point, PointAction};

struct Requests(Arc<Gate>);

pub(super) fn source(ctx: &Context, node: &dyn Node) -> Option<Box<dyn PointSource>> {
    let bucket = ctx.system.bucket()?;
    Some(Box::new(Requests(bucket.gate(node.id().as_str()))))
}

#[async_trait]
impl PointSource for Requests {
    async fn totals(&self) -> Result<BTreeMap<Point, u64>> {
        Ok(self.0.totals())
    }

    async fn take_passes(&self) -> Result<Vec<(Point, u64)>> {
        Ok(self.0.take_passes())
    }

    async fn arm(&self, selection: Selection, skips: u64) -> Result<()> {
        match selection {
            Selection::Only(points) => self.0.arm(points, false, skips),
            Selection::AllExcept(points) => self.0.arm(points, true, skips),
        }
        Ok(())
    }

    async fn hit(&self) -> Result<Option<Freeze>> {
        Ok(self.0.hit())
    }

    async fn act(&self, action: PointAction) -> Result<()> {
        self.0.act(action);
        Ok(())
    }
}
