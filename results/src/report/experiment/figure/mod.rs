//! The figure of an experiment: correctness, RTO, RPO and costs, in panels that share the axis of variants.
//!
//! Each variant has a column. The curves of a second setting stand side by side, so that they share the vertical axes.

pub(super) mod panel;
mod rejoin;
pub(super) mod scale;

use super::{Report, counted};
use crate::amounts::count;
use crate::analysis::experiment::Row;
use crate::records::experiment::{Check, Fault, Interval, Metric};
use crate::records::measurement::Measurement;
use checker::Validity;
use itertools::Itertools;
use panel::{Area, Columns, Drawn, INK, Panel, Series, font};
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use scale::Scale;

const MIN_WIDTH: u32 = 1_100;
const MIN_COLUMN_WIDTH: u32 = 70;
/// A column of this width has room for words beside its counts.
const WIDE_COLUMN: u32 = 135;
/// The heights of a row of verdicts, of the panels' plots, and of the key.
const VERDICT_HEIGHT: u32 = 34;
const RTO_HEIGHT: u32 = 220;
const REJOIN_HEIGHT: u32 = 170;
const RPO_HEIGHT: u32 = 90;
const COST_HEIGHT: u32 = 170;
const KEY_HEIGHT: u32 = 44;
/// The palette of Okabe and Ito, which people with any colour vision can tell apart.
pub(super) const COLORS: [RGBColor; 7] = [
    RGBColor(0, 114, 178),
    RGBColor(230, 159, 0),
    RGBColor(0, 158, 115),
    RGBColor(204, 121, 167),
    RGBColor(86, 180, 233),
    RGBColor(213, 94, 0),
    RGBColor(90, 90, 90),
];
const KEY: &str = "● measured     ▲ lower bound     ○ predicted     red dashes: target     shaded: meets all targets";

impl Report<'_> {
    /// Returns the figure as an SVG document, or `None` if there are no variants yet.
    pub fn figure(&self) -> Option<String> {
        let rows = self.rows();
        if rows.is_empty() {
            return None;
        }
        let columns = self.columns(&rows);
        let plots = [
            VERDICT_HEIGHT * self.faults().len().max(1) as u32,
            RTO_HEIGHT,
            REJOIN_HEIGHT,
            RPO_HEIGHT,
            COST_HEIGHT,
        ];
        let mut heights = plots.map(|plot| plot + columns.panel_margin());
        if rows.iter().all(|row| row.rejoin.is_none()) {
            heights[2] = 0;
        }
        let size = (columns.width, heights.iter().sum::<u32>() + KEY_HEIGHT);
        render(size, "Correctness, RTO, RPO and costs", |root| {
            self.draw(root, &rows, &columns, heights)
        })
    }

    fn columns(&self, rows: &[&Row]) -> Columns {
        let label = |row: &&Row| {
            let variant = self.variant(row);
            let tag = if variant.is_current && rows.len() <= 7 {
                " (current)"
            } else if variant.is_current {
                "*"
            } else {
                ""
            };
            format!("{}{tag}", abbreviate(&variant.label, 20))
        };
        Columns {
            labels: rows.iter().map(label).collect(),
            curves: rows
                .iter()
                .map(|row| abbreviate(&self.variant(row).curve, 60))
                .collect(),
            is_acceptable: rows
                .iter()
                .map(|row| self.summary.advice.acceptable.contains(&row.variant))
                .collect(),
            width: MIN_WIDTH.max(panel::MARGINS + MIN_COLUMN_WIDTH * rows.len() as u32),
        }
    }

    fn draw(&self, root: &Area<'_>, rows: &[&Row], columns: &Columns, heights: [u32; 5]) -> Drawn {
        let (verdicts, rest) = root.split_vertically(heights[0]);
        let (rto, rest) = rest.split_vertically(heights[1]);
        let (rejoin, rest) = rest.split_vertically(heights[2]);
        let (rpo, rest) = rest.split_vertically(heights[3]);
        let (costs, key) = rest.split_vertically(heights[4]);
        self.draw_verdicts(&verdicts, rows, columns)?;
        self.draw_rto(&rto, rows, columns)?;
        if heights[2] > 0 {
            rejoin::draw(&rejoin, rows, columns)?;
        }
        self.draw_rpo(&rpo, rows, columns)?;
        self.draw_costs(&costs, rows, columns)?;
        let center = (columns.width - panel::LEGEND_WIDTH + panel::LABEL_WIDTH) as i32 / 2;
        let centered = |size| font(size).pos(Pos::new(HPos::Center, VPos::Top));
        key.draw_text(
            &abbreviate(&self.experiment.axis, 80),
            &centered(17),
            (center, 0),
        )?;
        key.draw_text(&KEY.replace("  ", "\u{2003}"), &centered(14), (center, 24))
    }

    fn draw_verdicts(&self, area: &Area<'_>, rows: &[&Row], columns: &Columns) -> Drawn {
        let faults = Vec::from_iter(self.faults().into_iter().rev());
        let title = "Correctness: the operations checked, checkpoints and snapshot transfers. Blue: valid, but none was seen";
        let name = |place: &f64| {
            faults
                .get(*place as usize)
                .map_or("no fault", |fault| fault.name())
                .to_owned()
        };
        let mut panel = Panel::new(
            area,
            title,
            columns,
            Scale::places(faults.len().max(1), 0.0),
            &name,
        )?;
        let faults = if faults.is_empty() {
            vec![Fault::Control]
        } else {
            faults.clone()
        };
        for ((x, row), (y, fault)) in rows
            .iter()
            .enumerate()
            .cartesian_product(faults.iter().enumerate())
        {
            let check = row
                .fault(*fault)
                .and_then(|result| Some(&result.correctness.as_ref()?.check));
            let takes_checkpoints = self.variant(row).interval != Some(Interval::Never);
            let is_exercised = check.is_some_and(|check| {
                let has_checkpoint = check.checkpoints > Some(0) || check.transfers > Some(0);
                (has_checkpoint || !takes_checkpoints)
                    && (*fault != Fault::Lag || check.transfers > Some(0))
            });
            if *fault == Fault::Lag && self.experiment.has_loop(row.variant) {
                let lines = [
                    "✗ loop".into(),
                    counted(check.and_then(|check| check.transfers), "transfer"),
                ];
                panel.tile((x as f64, y as f64), (RGBColor(250, 215, 210), INK), lines)?;
                continue;
            }
            let (fill, ink) = match check.map(|check| check.verdict) {
                Some(Validity::Valid) if !is_exercised => (RGBColor(222, 232, 243), INK),
                Some(Validity::Valid) => (RGBColor(214, 240, 222), INK),
                Some(Validity::Invalid) => (RGBColor(200, 30, 30), WHITE),
                Some(Validity::Unknown) => (RGBColor(255, 236, 179), INK),
                None => (RGBColor(238, 238, 238), INK),
            };
            panel.tile(
                (x as f64, y as f64),
                (fill, ink),
                verdict_lines(check, columns.column_width() >= WIDE_COLUMN),
            )?;
        }
        Ok(())
    }

    fn draw_rto(&self, area: &Area<'_>, rows: &[&Row], columns: &Columns) -> Drawn {
        let faults = self.faults();
        let series = Vec::from_iter(faults.iter().zip(COLORS).map(|(fault, color)| {
            let estimates = Vec::from_iter(rows.iter().map(|row| {
                row.fault(*fault)
                    .map(|result| result.recovery.clone())
                    .unwrap_or_default()
            }));
            let suffix = if fault.takes_service() {
                ""
            } else {
                " (catch-up)"
            };
            Series {
                name: format!("{fault}{suffix}"),
                color,
                values: estimates.iter().map(|estimate| estimate.median).collect(),
                samples: estimates
                    .into_iter()
                    .map(|estimate| estimate.samples)
                    .collect(),
            }
        }));
        let target = |metric: Metric| {
            let faults = self.experiment.judged_by(metric).into_iter().join(", ");
            Some((
                self.experiment.targets.limit(metric)?,
                format!("{} for {faults}", metric.title()),
            ))
        };
        let targets = Vec::from_iter(
            [Metric::Rto, Metric::CatchUp]
                .into_iter()
                .filter_map(target),
        );
        let limits = targets.iter().map(|(seconds, _)| *seconds);
        let scale = Scale::logarithmic(series.iter().flat_map(Series::all_values).chain(limits));
        let mut panel = Panel::new(
            area,
            "RTO: every recovery, and the median",
            columns,
            scale,
            &|seconds| Metric::Rto.format(*seconds),
        )?;
        panel.plot(&series, &targets)
    }

    fn draw_rpo(&self, area: &Area<'_>, rows: &[&Row], columns: &Columns) -> Drawn {
        let series = Series {
            name: "worst loss".into(),
            color: COLORS[0],
            values: rows.iter().map(|row| row.rpo.reading).collect(),
            samples: rows.iter().map(|row| row.rpo.samples.clone()).collect(),
        };
        let target = self.experiment.targets.rpo_s;
        let max_loss = series.all_values().reduce(f64::max);
        let writes: u64 = rows.iter().map(|row| row.writes_at_stake).sum();
        let title = match max_loss {
            Some(0.0) if writes > 0 => format!(
                "RPO: none of {} acknowledged writes was lost",
                count(writes)
            ),
            _ => "RPO: the period whose acknowledged writes are lost".to_owned(),
        };
        let scale = Scale::linear(
            max_loss
                .unwrap_or(0.0)
                .max(target.unwrap_or(0.0))
                .max(if max_loss > Some(0.0) { 1e-3 } else { 0.0 }),
        );
        let mut panel = Panel::new(area, &title, columns, scale, &|seconds| {
            Metric::Rpo.format(*seconds)
        })?;
        panel.plot(
            &[series],
            &Vec::from_iter(target.map(|seconds| (seconds, "RPO".to_owned()))),
        )
    }

    fn draw_costs(&self, area: &Area<'_>, rows: &[&Row], columns: &Columns) -> Drawn {
        let (mut series, mut targets) = (Vec::new(), Vec::new());
        let has_current = rows.iter().any(|row| self.variant(row).is_current);
        for (metric, color) in self
            .measured_costs()
            .filter(|metric| *metric != Metric::Throughput)
            .zip(COLORS)
        {
            let known = rows.iter().filter_map(|row| {
                Some((
                    *row,
                    row.costs[&metric]
                        .reading
                        .value()
                        .filter(|value| *value > 0.0)?,
                ))
            });
            // If the current setting has no value, the first that has one takes its place.
            let Some((reference, unit)) =
                known.min_by_key(|(row, _)| !self.variant(row).is_current)
            else {
                continue;
            };
            let variant = self.variant(reference);
            let title = if metric == Metric::CheckpointBytesPerWrite {
                "checkpoint bytes"
            } else {
                metric.title()
            };
            let name = if variant.is_current {
                title.to_owned()
            } else {
                format!("{title} ({})", abbreviate(&variant.label, 9))
            };
            let values: Vec<Measurement> = rows
                .iter()
                .map(|row| row.costs[&metric].reading.scaled(unit.recip()))
                .collect();
            series.push(Series {
                name,
                color,
                values,
                samples: Vec::new(),
            });
            targets.extend(
                self.experiment
                    .targets
                    .limit(metric)
                    .map(|limit| (limit / unit, metric.title().to_owned())),
            );
        }
        let title = if has_current {
            "Costs, relative to the current setting"
        } else {
            "Costs, relative to the setting in the legend"
        };
        let scale = Scale::logarithmic(
            series
                .iter()
                .flat_map(Series::all_values)
                .chain(targets.iter().map(|(limit, _)| *limit)),
        );
        let mut panel = Panel::new(area, title, columns, scale, &|ratio| {
            format!("{}×", (ratio * 1e4).round() / 1e4)
        })?;
        panel.plot(&series, &targets)
    }
}

/// Returns an SVG document that shrinks with its page. `label` describes it for a screen reader.
pub(super) fn render(
    size: (u32, u32),
    label: &'static str,
    draw: impl FnOnce(&Area<'_>) -> Drawn,
) -> Option<String> {
    let mut svg = String::new();
    let root = SVGBackend::with_string(&mut svg, size).into_drawing_area();
    // Drawing into a string cannot fail.
    root.fill(&WHITE)
        .and_then(|()| draw(&root))
        .and_then(|()| root.present())
        .ok()?;
    drop(root);
    let attributes =
        format!(r#"<svg role="img" aria-label="{label}" style="max-width:100%;height:auto" "#);
    Some(text::shown::page(&svg).replacen("<svg ", &attributes, 1))
}

/// Returns the two lines of a verdict's tile.
fn verdict_lines(check: Option<&Check>, is_wide: bool) -> [String; 2] {
    let Some(check) = check else {
        return ["not checked".into(), String::new()];
    };
    let (sign, word) = match check.verdict {
        Validity::Valid => ("✓", "valid"),
        Validity::Unknown => ("?", "unknown"),
        Validity::Invalid => ("✗", "violation"),
    };
    let number = |number: Option<u64>| number.map_or("?".into(), count);
    match (check.operations, is_wide) {
        (None, _) => [format!("{sign} {word}"), String::new()],
        (operations, true) => [
            format!("{sign} {word}, {} ops", number(operations)),
            format!(
                "{}, {}",
                counted(check.checkpoints, "checkpoint"),
                counted(check.transfers, "transfer")
            ),
        ],
        (operations, false) => [
            format!("{sign} {}", number(operations)),
            format!(
                "{} / {}",
                number(check.checkpoints),
                number(check.transfers)
            ),
        ],
    }
}

/// Shortens a user's text, and makes its control characters visible, which XML does not allow.
pub(super) fn abbreviate(text: &str, max_length: usize) -> String {
    text::shown::abbreviate(&text::shown::inline(text), max_length).into_owned()
}
