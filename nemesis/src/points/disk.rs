//! The points before and after each operation on a simulated disk.

use super::{PointSource, Selection};
use crate::faults::disks::run_blocking;
use crate::{Context, Result};
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::sync::Arc;
use testbed::Node;
use testbed::disk::{Disk, Freeze, Point, PointAction};

struct FileOperations(Arc<dyn Disk>);

pub(super) fn source(_: &Context, node: &dyn Node) -> Option<Box<dyn PointSource>> {
    Some(Box::new(FileOperations(node.disk()?)))
}

#[async_trait]
impl PointSource for FileOperations {
    async fn totals(&self) -> Result<BTreeMap<Point, u64>> {
        Ok(run_blocking(&self.0, |disk| disk.points()).await??)
    }

    async fn take_passes(&self) -> Result<Vec<(Point, u64)>> {
        Ok(run_blocking(&self.0, |disk| disk.drain_points()).await??)
    }

    async fn arm(&self, mut selection: Selection, skips: u64) -> Result<()> {
        // The disk compares each of its operations with all of them.
        let (Selection::Only(points) | Selection::AllExcept(points)) = &mut selection;
        points.retain(Point::is_at_file);
        let armed = run_blocking(&self.0, move |disk| {
            if skips > 0 {
                disk.skip(skips)?;
            }
            match selection {
                Selection::Only(points) => disk.arm(&points),
                Selection::AllExcept(points) => disk.arm_all_except(&points),
            }
        });
        Ok(armed.await??)
    }

    async fn hit(&self) -> Result<Option<Freeze>> {
        Ok(run_blocking(&self.0, |disk| disk.frozen()).await??)
    }

    async fn act(&self, action: PointAction) -> Result<()> {
        Ok(run_blocking(&self.0, move |disk| disk.act(action)).await??)
    }
}
