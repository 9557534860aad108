//! The pictures of runs, sweeps, comparisons and trends, made from binned data, never from single operations.
//! [`timeline`] holds what those over the time of a run share; how anything is drawn is the matter of [`super::draw`].

mod availability;
mod chains;
mod growth;
mod milestones;
mod operations;
mod overlay;
mod progression;
mod recovery;
mod series;
mod strips;
pub mod sweep;
mod timeline;

use crate::amounts::rate;
use crate::analysis::measure::Results;
use crate::records::folder::{Folder, Result, io_error, replace};
use crate::records::recorded::Recorded;
use std::fs;

pub use super::draw::{Picture, STYLE};
pub use growth::{Curve, growth, n_log_n};
pub use overlay::{changes, overlay};
pub use progression::{Dot, growing, progression, trend};
pub use series::Series;
use timeline::Timeline;

/// The pictures of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plots {
    /// Over the time of the run, one above the other on the same scale.
    pub timeline: Vec<Picture>,
    /// What these are drawn from.
    pub series: Series,
    /// The recoveries of all faults; `None` when no fault took effect.
    pub recoveries: Option<Picture>,
    /// The chains of checkpoint files over time; `None` when no server told of one.
    pub chains: Option<Picture>,
    /// The timeline of each fault that took effect, by its number.
    pub recovery: Vec<(u32, Picture)>,
}

impl Plots {
    pub fn pictures(&self) -> impl Iterator<Item = &Picture> {
        let each = self.recovery.iter().map(|(_, picture)| picture);
        let single = self.recoveries.iter().chain(&self.chains);
        self.timeline.iter().chain(single).chain(each)
    }
}

pub fn draw(recorded: &Recorded, results: &Results) -> Plots {
    let time = Timeline::of(recorded);
    let series = Series::of(recorded, &time);
    Plots {
        timeline: vec![
            strips::draw(recorded, &time),
            operations::latency(&series, &time),
            operations::throughput(&series, &time),
            availability::draw(recorded, &time),
        ],
        series,
        recoveries: recovery::overview(results),
        chains: chains::draw(recorded, results, &time),
        recovery: milestones::each(recorded, results),
    }
}

impl Folder {
    pub fn write_plots(&self, plots: &Plots) -> Result<()> {
        let folder = self.plots();
        fs::create_dir_all(&folder).map_err(io_error("create", &folder))?;
        for picture in plots.pictures() {
            let path = folder.join(format!("{}.svg", picture.name));
            replace(&path, picture.document().as_bytes())?;
        }
        Ok(())
    }
}
