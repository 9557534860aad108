//! The plots of a comparison: every recovery, the writes around each failover, and latency against load. A side has one colour in all.

use super::super::figure::panel::{Area, Drawn, GRID, INK, font};
use super::super::figure::scale::Scale;
use super::super::figure::{COLORS, abbreviate, render};
use super::ComparisonReport;
use crate::analysis::experiment::StandingsRow;
use crate::analysis::statistics::median;
use crate::records::experiment::{Fault, LoadStep, Metric, Timeline, Trial};
use crate::records::measurement::Measurement;
use itertools::Itertools;
use plotters::element::DashedPathElement;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

const WIDTH: u32 = 1_100;
/// The room for the labels left of a plot, and for the legend right of it.
const LABEL_WIDTH: u32 = 215;
const LEGEND_WIDTH: u32 = 200;
const MAX_NAME_CHARS: usize = 28;
const TITLE_HEIGHT: u32 = 54;
const AXIS_HEIGHT: u32 = 30;
const LEGEND_LINE_HEIGHT: u32 = 20;
/// The heights of one side's dots in a row, of one side's timeline, and of the plot of latencies.
const DOTS_HEIGHT: u32 = 11;
const TIMELINE_HEIGHT: u32 = 56;
const LATENCY_HEIGHT: u32 = 330;
const AXIS: RGBColor = RGBColor(150, 154, 160);

type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<Scale, Scale>>;

#[derive(Clone, Copy)]
enum Plot {
    Recoveries,
    Timelines,
    Latencies,
}

impl Plot {
    /// Returns its file, its title and its key.
    fn texts(self) -> [&'static str; 3] {
        match self {
            Self::Recoveries => [
                "recoveries.svg",
                "Every recovery",
                "A dot is one recovery, a triangle a lower bound, and the bar the median.",
            ],
            Self::Timelines => [
                "throughput.svg",
                "Writes around a failover",
                "Acknowledged writes per second, without those of the removed leader, in the round with the median recovery. A line marks that recovery.",
            ],
            Self::Latencies => [
                "latency.svg",
                "Latency against load",
                "Solid lines are the p50 and dashed ones the p99, as medians of the rounds. A dotted line marks the sustained rate.",
            ],
        }
    }
}

fn color(side: usize) -> RGBColor {
    COLORS[side % COLORS.len()]
}

impl ComparisonReport<'_> {
    /// Returns the file name and the SVG document of each plot that has samples.
    pub fn plots(&self) -> Vec<(&'static str, String)> {
        let document = |(plot, height): (Plot, u32)| {
            let [file, title, _] = plot.texts();
            Some((
                file,
                render((WIDTH, height), title, |area| self.draw(plot, area))?,
            ))
        };
        self.heights().into_iter().filter_map(document).collect()
    }

    /// Returns all plots as one SVG document.
    pub fn figure(&self) -> Option<String> {
        let plots = self.heights();
        let height = plots
            .iter()
            .map(|(_, height)| *height)
            .reduce(|a, b| a + b)?;
        render(
            (WIDTH, height),
            "Recoveries, throughput and latency",
            |root| {
                let mut rest = root.clone();
                for (plot, height) in plots {
                    let (area, below) = rest.split_vertically(height);
                    self.draw(plot, &area)?;
                    rest = below;
                }
                Ok(())
            },
        )
    }

    fn heights(&self) -> Vec<(Plot, u32)> {
        let sides = self.sides().len() as u32;
        let (rows, lanes) = (self.recovery_rows().len() as u32, self.lanes().len() as u32);
        let has_steps = self.sides().any(|side| !self.median_steps(side).is_empty());
        let legend = LEGEND_LINE_HEIGHT * sides;
        let plots = [
            (rows > 0).then_some((
                Plot::Recoveries,
                (rows * DOTS_HEIGHT * (sides + 2)).max(legend),
            )),
            (lanes > 0).then_some((
                Plot::Timelines,
                LEGEND_LINE_HEIGHT + lanes * TIMELINE_HEIGHT,
            )),
            has_steps.then_some((Plot::Latencies, LATENCY_HEIGHT.max(legend))),
        ];
        plots
            .into_iter()
            .flatten()
            .map(|(plot, height)| (plot, TITLE_HEIGHT + height + AXIS_HEIGHT))
            .collect()
    }

    fn draw(&self, plot: Plot, area: &Area<'_>) -> Drawn {
        let [_, title, key] = plot.texts();
        area.draw_text(
            title,
            &("sans-serif", 19, FontStyle::Bold).into_font().color(&INK),
            (12, 10),
        )?;
        area.draw_text(key, &font(15), (12, 32))?;
        let below_title = area.margin(TITLE_HEIGHT, 0, 0, 0);
        let (chart, legend) = below_title.split_horizontally(WIDTH - LEGEND_WIDTH);
        match plot {
            Plot::Recoveries => self.draw_recoveries(&chart)?,
            Plot::Latencies => self.draw_latencies(&chart)?,
            // Each side has a labelled lane.
            Plot::Timelines => return self.draw_timelines(&below_title),
        }
        for side in self.sides() {
            let y = (LEGEND_LINE_HEIGHT * side as u32 + 10) as i32;
            legend.draw(&Circle::new((18, y), 5, color(side).filled()))?;
            legend.draw_text(
                &abbreviate(self.name(side), MAX_NAME_CHARS),
                &font(15).pos(Pos::new(HPos::Left, VPos::Center)),
                (30, y),
            )?;
        }
        Ok(())
    }

    fn recovery_rows(&self) -> Vec<&StandingsRow> {
        let rows = self.standings.rows.iter().filter(|row| {
            row.fault != Fault::Control && row.metric == Metric::recovery_from(row.fault)
        });
        rows.filter(|row| row.sides.iter().any(|side| side.range().is_some()))
            .collect()
    }

    fn draw_recoveries(&self, area: &Area<'_>) -> Drawn {
        let rows = Vec::from_iter(self.recovery_rows().into_iter().rev());
        let samples = rows
            .iter()
            .flat_map(|row| &row.sides)
            .flat_map(|side| &side.samples);
        let x = Scale::logarithmic(samples.filter_map(|sample| sample.value()));
        let (left, right) = (x.range.start, x.range.end);
        let mut chart = chart(
            area,
            LABEL_WIDTH,
            AXIS_HEIGHT,
            x,
            Scale::places(rows.len(), 0.0),
        )?;
        chart
            .configure_mesh()
            .disable_y_mesh()
            .bold_line_style(GRID)
            .axis_style(AXIS)
            .label_style(font(15))
            .x_label_formatter(&|seconds| Metric::Rto.format(*seconds))
            .y_label_formatter(&|place| rows[*place as usize].title().to_owned())
            .draw()?;
        let lane = 1.0 / (self.sides().len() + 2) as f64;
        for (place, row) in rows.iter().enumerate() {
            let top = place as f64 + 0.5;
            chart.draw_series([PathElement::new([(left, top), (right, top)], GRID)])?;
            for (side, standing) in row.sides.iter().enumerate() {
                let (y, style) = (
                    top - lane * (side as f64 + 1.5),
                    color(side).mix(0.75).filled(),
                );
                for sample in &standing.samples {
                    match *sample {
                        Measurement::Measured(x) => {
                            chart.draw_series([Circle::new((x, y), 4, style)])?;
                        }
                        Measurement::AtLeast(x) => {
                            chart.draw_series([TriangleMarker::new((x, y), 6, style)])?;
                        }
                        _ => {}
                    }
                }
                let bar = standing.median.value().map(|x| {
                    PathElement::new(
                        [(x, y - 0.7 * lane), (x, y + 0.7 * lane)],
                        color(side).stroke_width(2),
                    )
                });
                chart.draw_series(bar)?;
            }
        }
        Ok(())
    }

    /// Returns the timeline of the round with the median recovery, and the time of that recovery.
    fn timeline(&self, side: usize, fault: Fault) -> Option<(&Timeline, f64)> {
        let trials = self.experiment.trials_with(side, fault);
        let rounds = Vec::from_iter(
            trials
                .filter_map(|trial: &Trial| trial.timeline.as_ref().zip(trial.value(Metric::Rto)))
                .sorted_by(|a, b| a.1.total_cmp(&b.1)),
        );
        rounds.get(rounds.len() / 2).copied()
    }

    /// Returns the sides that have a timeline.
    fn lanes(&self) -> Vec<usize> {
        self.sides()
            .filter(|side| {
                Fault::FAILOVERS
                    .iter()
                    .any(|fault| self.timeline(*side, *fault).is_some())
            })
            .collect()
    }

    fn draw_timelines(&self, area: &Area<'_>) -> Drawn {
        let lanes = self.lanes();
        let faults = Fault::FAILOVERS.into_iter().filter(|fault| {
            lanes
                .iter()
                .any(|side| self.timeline(*side, *fault).is_some())
        });
        let faults = Vec::from_iter(faults);
        let timelines = Vec::from_iter(
            lanes
                .iter()
                .cartesian_product(&faults)
                .filter_map(|(side, fault)| Some(self.timeline(*side, *fault)?.0)),
        );
        let end_s = timelines
            .iter()
            .flat_map(|timeline| windows(timeline))
            .map(|(_, end_s, _)| end_s)
            .fold(1.0, f64::max);
        let mut x = Scale::linear(end_s / 1.1);
        x.range.start = timelines
            .iter()
            .map(|timeline| timeline.start_s)
            .fold(0.0, f64::min);
        // The burst after an outage would flatten everything else.
        let before = timelines
            .iter()
            .flat_map(|timeline| windows(timeline))
            .filter(|(_, end_s, _)| *end_s <= 0.0);
        let mut y = Scale::linear(1.2 * before.map(|(.., rate)| rate).fold(1.0, f64::max));
        (y.range.start, y.ticks) = (
            0.0,
            y.ticks
                .iter()
                .copied()
                .rfind(|tick| *tick > 0.0 && *tick < 0.9 * y.range.end)
                .into_iter()
                .collect(),
        );
        let (names, plots) = area.split_horizontally(LABEL_WIDTH - 45);
        for (lane, side) in lanes.iter().enumerate() {
            let middle = LEGEND_LINE_HEIGHT + TIMELINE_HEIGHT * lane as u32 + TIMELINE_HEIGHT / 2;
            let style = font(15).pos(Pos::new(HPos::Left, VPos::Center));
            names.draw_text(
                &abbreviate(self.name(*side), MAX_NAME_CHARS),
                &style,
                (12, middle as i32),
            )?;
        }
        for (column, fault) in plots.split_evenly((1, faults.len())).iter().zip(faults) {
            let title = self
                .standings
                .row(fault, Metric::Rto)
                .map_or("", |row| row.title());
            column.draw_text(title, &font(15), (45, 2))?;
            let mut rest = column.margin(LEGEND_LINE_HEIGHT, 0, 0, 10);
            for side in &lanes {
                let axis_height = if Some(side) == lanes.last() {
                    AXIS_HEIGHT
                } else {
                    0
                };
                let (own, below) = rest.split_vertically(TIMELINE_HEIGHT + axis_height);
                let own = own.margin(6, 0, 0, 0);
                draw_timeline(
                    chart(&own, 45, axis_height, x.clone(), y.clone())?,
                    color(*side),
                    self.timeline(*side, fault),
                )?;
                rest = below;
            }
        }
        Ok(())
    }

    /// Returns the rate, the p50 and the p99 of each load that a side kept up with, as medians of the rounds, by rate.
    fn median_steps(&self, side: usize) -> Vec<[f64; 3]> {
        let steps = self
            .experiment
            .trials_with(side, Fault::Control)
            .flat_map(|trial| trial.steps.iter().enumerate());
        let medians = steps
            .filter(|(_, step)| !step.is_saturated)
            .into_group_map()
            .into_values()
            .filter_map(|rounds| {
                let middle = |value: fn(&LoadStep) -> f64| {
                    median(&Vec::from_iter(rounds.iter().copied().map(value)))
                };
                Some([
                    middle(|step| step.offered_per_s)?,
                    middle(|step| step.p50_s)?,
                    middle(|step| step.p99_s)?,
                ])
            });
        medians.sorted_by(|a, b| a[0].total_cmp(&b[0])).collect()
    }

    fn draw_latencies(&self, area: &Area<'_>) -> Drawn {
        let steps = Vec::from_iter(self.sides().map(|side| self.median_steps(side)));
        let sustained = |side: usize| {
            self.standings
                .row(Fault::Control, Metric::Throughput)?
                .sides[side]
                .median
                .value()
        };
        let x = Scale::logarithmic(
            steps
                .iter()
                .flatten()
                .map(|[rate, ..]| *rate)
                .chain(self.sides().filter_map(sustained)),
        );
        let y = Scale::logarithmic(
            steps
                .iter()
                .flatten()
                .flat_map(|[_, p50, p99]| [*p50, *p99]),
        );
        let (bottom, top) = (y.range.start, y.range.end);
        let mut chart = chart(area, LABEL_WIDTH, AXIS_HEIGHT, x, y)?;
        chart
            .configure_mesh()
            .bold_line_style(GRID)
            .axis_style(AXIS)
            .label_style(font(15))
            .x_label_formatter(&|rate| Metric::Throughput.format(*rate))
            .y_label_formatter(&|seconds| Metric::P50.format(*seconds))
            .draw()?;
        for (side, steps) in steps.iter().enumerate() {
            let [p50, p99] = [1, 2]
                .map(|column| Vec::from_iter(steps.iter().map(|step| (step[0], step[column]))));
            let style = color(side).stroke_width(2);
            chart.draw_series(
                p50.iter()
                    .chain(&p99)
                    .map(|point| Circle::new(*point, 3, color(side).filled())),
            )?;
            chart.draw_series([PathElement::new(p50, style)])?;
            chart.draw_series([DashedPathElement::new(p99, 7, 5, style)])?;
            chart
                .draw_series(sustained(side).map(|rate| {
                    DashedPathElement::new([(rate, bottom), (rate, top)], 2, 4, style)
                }))?;
        }
        Ok(())
    }
}

fn chart<'a, 'b>(
    area: &'a Area<'b>,
    label_width: u32,
    axis_height: u32,
    x: Scale,
    y: Scale,
) -> Drawn<Chart<'a, 'b>> {
    ChartBuilder::on(area)
        .x_label_area_size(axis_height)
        .y_label_area_size(label_width)
        .build_cartesian_2d(x, y)
}

/// Returns the start, the end and the rate of each window.
fn windows(timeline: &Timeline) -> impl Iterator<Item = (f64, f64, f64)> {
    timeline.writes.iter().enumerate().map(|(window, writes)| {
        let start_s = timeline.start_s + window as f64 * timeline.window_s;
        (
            start_s,
            start_s + timeline.window_s,
            f64::from(*writes) / timeline.window_s,
        )
    })
}

fn draw_timeline(
    mut chart: Chart<'_, '_>,
    color: RGBColor,
    timeline: Option<(&Timeline, f64)>,
) -> Drawn {
    chart
        .configure_mesh()
        .bold_line_style(GRID)
        .axis_style(AXIS)
        .label_style(font(13))
        .x_label_formatter(&|seconds| format!("{} s", (seconds * 1e3).round() / 1e3))
        .y_label_formatter(&|rate| Metric::Throughput.format(*rate))
        .draw()?;
    let Some((timeline, recovery_s)) = timeline else {
        return Ok(());
    };
    let (right, top) = (chart.x_range().end, chart.y_range().end);
    let end_s = windows(timeline).last().map_or(0.0, |(_, end_s, _)| end_s);
    let outline = windows(timeline).flat_map(|(from, to, rate)| [(from, rate), (to, rate)]);
    let outline = Vec::from_iter(
        [(timeline.start_s, 0.0)]
            .into_iter()
            .chain(outline)
            .chain([(end_s, 0.0)]),
    );
    chart.draw_series([Polygon::new(outline, color.mix(0.75).filled())])?;
    // An empty plot would look like an outage.
    chart.draw_series([Rectangle::new(
        [(end_s, 0.0), (right, top)],
        GRID.mix(0.6).filled(),
    )])?;
    chart
        .draw_series([PathElement::new(
            [(recovery_s, 0.0), (recovery_s, top)],
            INK,
        )])
        .map(drop)
}
