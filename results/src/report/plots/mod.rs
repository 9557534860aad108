//! Plots of runs, sweeps, comparisons and trends. They are drawn from binned data, never from individual operations.
//!
//! [`timeline`] has the time axis that the plots of a run share, and [`super::draw`] has the drawing primitives.

mod availability;
mod chains;
mod growth;
mod milestones;
mod operations;
mod overlay;
mod positions;
mod progression;
mod recovery;
mod series;
mod strips;
mod timeline;

use crate::amounts::rate;
use crate::analysis::measure::Results;
use crate::records::recorded::Recorded;
use crate::records::run_dir::{Result, RunDir, io_error, replace};
use std::fs;

pub use super::draw::{Plot, STYLE};
pub use growth::{Curve, growth, n_log_n};
pub use overlay::{changes, overlay};
pub use progression::{Dot, growing, progression, trend};
pub use series::Series;
use timeline::Timeline;

/// The plots of a run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plots {
    /// The plots over the whole run, which are stacked on a common time axis.
    pub timeline: Vec<Plot>,
    /// The data of these plots.
    pub series: Series,
    /// Overview of the recoveries from all faults, or `None` if no fault took effect.
    pub recoveries: Option<Plot>,
    /// The checkpoint chains over time, or `None` if no server reported one.
    pub chains: Option<Plot>,
    /// The recovery timeline of each effective fault, with the fault's number.
    pub recovery: Vec<(u32, Plot)>,
}

impl Plots {
    pub fn all(&self) -> impl Iterator<Item = &Plot> {
        let each = self.recovery.iter().map(|(_, plot)| plot);
        let single = self.recoveries.iter().chain(&self.chains);
        self.timeline.iter().chain(single).chain(each)
    }
}

pub fn draw(recorded: &Recorded, results: &Results) -> Plots {
    let time = Timeline::new(recorded);
    let series = Series::new(recorded, &time);
    let mut timeline = vec![
        strips::draw(recorded, &time),
        operations::latency(&series, &time),
        operations::throughput(&series, &time),
        availability::draw(recorded, &time),
    ];
    timeline.extend(positions::draw(recorded, &time));
    Plots {
        timeline,
        series,
        recoveries: recovery::overview(results),
        chains: chains::draw(recorded, results, &time),
        recovery: milestones::each(recorded, results),
    }
}

impl RunDir {
    pub fn write_plots(&self, plots: &Plots) -> Result<()> {
        let directory = self.plots();
        fs::create_dir_all(&directory).map_err(io_error("create", &directory))?;
        for plot in plots.all() {
            let path = directory.join(format!("{}.svg", plot.name));
            replace(&path, plot.document().as_bytes())?;
        }
        Ok(())
    }
}
