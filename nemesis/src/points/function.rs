//! The points at the entries of a traced server's functions.
//!
//! A program has thousands, so they are no sites of the search: this source lists none, and arms only those that are named.
//! `explore::functions` chooses among them.

use super::{PointSource, Selection};
use crate::{Context, Result};
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::sync::Arc;
use testbed::Node;
use testbed::disk::{Freeze, Point, PointAction};
use testbed::tracer::Tracer;

struct FunctionEntries(Arc<Tracer>);

pub(super) fn source(_: &Context, node: &dyn Node) -> Option<Box<dyn PointSource>> {
    Some(Box::new(FunctionEntries(node.tracer()?)))
}

#[async_trait]
impl PointSource for FunctionEntries {
    async fn totals(&self) -> Result<BTreeMap<Point, u64>> {
        let reached = self.0.catalog().reached();
        Ok(reached
            .iter()
            .map(|name| (Point::at_function(name), 1))
            .collect())
    }

    async fn take_passes(&self) -> Result<Vec<(Point, u64)>> {
        Ok(Vec::new())
    }

    async fn arm(&self, selection: Selection, _skips: u64) -> Result<()> {
        if let Selection::Only(points) = selection {
            (self.0).arm(points.iter().filter_map(Point::function).map(str::to_owned));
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
