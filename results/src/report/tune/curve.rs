//! The trade-off plot: recovery time, recovery point and each cost, in panels that share the interval axis.

use super::Report;
use crate::Measurement;
use crate::amounts::{count, duration, size};
use crate::report::draw::{Axis, Canvas, Color, Font, Frame, Line, Plot, Side};
use crate::sweep::{Spread, WaitTime};
use crate::tune::{CostReadings, TradeoffPoint, Tuning, VariantResult};

const WIDTH: i32 = 480;
const LEFT: i32 = 72;
const RIGHT: i32 = 466;
/// Distance between the outermost points and the edge of a panel.
const INSET: i32 = 28;
/// Heights of a panel's title, of the recovery panel, of the other panels, and of the axis labels.
const TITLE_HEIGHT: i32 = 34;
const RECOVERY_PANEL_HEIGHT: i32 = 150;
const PANEL_HEIGHT: i32 = 56;
const LABELS_HEIGHT: i32 = 22;

/// One measured interval.
struct Column<'a> {
    x: i32,
    label: String,
    point: &'a TradeoffPoint,
    tested: &'a VariantResult,
}

/// A cost panel.
struct Cost {
    title: &'static str,
    value: fn(&TradeoffPoint) -> Option<Spread>,
    reading: fn(&CostReadings) -> Measurement,
    unit: Unit,
    limit: Option<f64>,
}

#[derive(Clone, Copy)]
enum Unit {
    Milliseconds,
    Bytes,
    Count,
}

/// Returns `None` unless at least two intervals were measured. A state whose recovery is only predicted gets its own panel.
pub(super) fn plot(report: &Report<'_>) -> Option<Plot> {
    let (tuning, tradeoff, experiment) = (report.tuning, report.tradeoff, report.found);
    let (factor, predicted_bytes) = (experiment.factor(report.design)?, report.predicted_state());
    let measured = Vec::from_iter(tradeoff.points.iter().filter_map(|point| {
        let number = factor.level_of(point.variant)?.number?;
        Some((number, point, experiment.variant(point.variant)?))
    }));
    let [(shortest, ..), .., (longest, ..)] = measured[..] else {
        return None;
    };
    let x = Axis::new(
        (shortest as f64, longest as f64),
        (LEFT + INSET, RIGHT - INSET),
    )
    .by(f64::log10);
    let columns = Vec::from_iter(measured.into_iter().map(|(number, point, tested)| Column {
        x: x.at(number as f64),
        label: count(number),
        point,
        tested,
    }));
    let mut costs = costs(tuning);
    costs.retain(|cost| {
        columns
            .iter()
            .any(|column| (cost.value)(column.point).is_some())
    });
    let height = TITLE_HEIGHT
        + RECOVERY_PANEL_HEIGHT
        + 2 * LABELS_HEIGHT
        + (1 + costs.len() as i32) * (TITLE_HEIGHT + PANEL_HEIGHT)
        + predicted_bytes.map_or(0, |_| TITLE_HEIGHT + RECOVERY_PANEL_HEIGHT)
        + 40;
    let frame = Frame {
        width: WIDTH,
        height,
        left: LEFT,
        right: RIGHT,
        top: 0,
        bottom: 16,
    };
    let title = format!("Recovery and costs by {}", factor.name);
    Some(Plot::draw("tradeoff", title, frame, |canvas| {
        let mut panels = Panels {
            canvas,
            columns: &columns,
            recommended: experiment.chosen,
        };
        panels.recovery_time(report, predicted_bytes.is_none());
        if let Some(bytes) = predicted_bytes {
            panels.predicted_time(tuning, bytes);
        }
        panels.label_axis();
        panels.canvas.frame.bottom += LABELS_HEIGHT;
        panels.recovery_point(tuning);
        costs.iter().for_each(|cost| panels.cost(cost));
        panels.label_axis();
        let below = ((LEFT + RIGHT) / 2, height - 10);
        canvas.label(&factor.name, below, Font::NAME, Side::Center);
    }))
}

fn costs(tuning: &Tuning) -> Vec<Cost> {
    let cost = |title, value, reading, unit, limit| Cost {
        title,
        value,
        reading,
        unit,
        limit,
    };
    let (limits, bytes) = (tuning.limits, |limit: Option<u64>| Some(limit? as f64));
    vec![
        cost(
            "Maximum writes per second",
            |point| point.max_writes_per_s,
            |costs| costs.max_writes_per_s,
            Unit::Count,
            None,
        ),
        cost(
            "p99 write latency",
            |point| point.p99_ms,
            |costs| costs.p99_ms,
            Unit::Milliseconds,
            limits.p99_ms,
        ),
        cost(
            "Bytes written to disk per write",
            |point| point.disk_bytes_per_write,
            |costs| costs.bytes_per_write,
            Unit::Bytes,
            None,
        ),
        cost(
            "Peak memory",
            |point| point.memory_bytes,
            |costs| costs.memory_bytes,
            Unit::Bytes,
            bytes(limits.memory_bytes),
        ),
        cost(
            "Peak disk usage",
            |point| point.disk_bytes,
            |costs| costs.disk_bytes,
            Unit::Bytes,
            bytes(limits.disk_bytes),
        ),
    ]
}

/// Draws panels from top to bottom. The canvas's frame is that of the current panel.
struct Panels<'a> {
    canvas: &'a mut Canvas,
    columns: &'a [Column<'a>],
    recommended: Option<usize>,
}

impl Panels<'_> {
    /// Starts the next panel, and returns its vertical axis, which includes `values` and `target`.
    fn begin(
        &mut self,
        (title, height, unit): (&str, i32, Unit),
        values: impl Iterator<Item = f64>,
        target: Option<f64>,
    ) -> Axis {
        let canvas = &mut *self.canvas;
        let top = canvas.frame.bottom + TITLE_HEIGHT;
        (canvas.frame.top, canvas.frame.bottom) = (top, top + height);
        canvas.label(title, (LEFT, top - 11), Font::NAME.bold(), Side::Left);
        let max = values.chain(target).fold(0.0, f64::max);
        let y = canvas.frame.y(0.0, 1.1 * max.max(1.0));
        let parts = if height == RECOVERY_PANEL_HEIGHT {
            5
        } else {
            3
        };
        match unit {
            _ if max == 0.0 => canvas.rows(&y, vec![0.0], |_| "0".into()),
            Unit::Milliseconds => canvas.rows(&y, y.steps(parts), duration),
            Unit::Bytes => canvas.rows(&y, y.steps_of_bytes(parts), |bytes| size(bytes as u64)),
            Unit::Count => canvas.rows(&y, y.steps(parts), |number| count(number as u64)),
        }
        for column in self.columns {
            if self.recommended == Some(column.point.variant) {
                canvas.bar(
                    (column.x - 8, column.x + 8),
                    (top, top + height),
                    Color::Green,
                    0.2,
                );
            }
            canvas.column(column.x, Color::Grid);
        }
        if let Some(target) = target.map(|target| y.at(target)) {
            canvas.path(
                [(LEFT, target), (RIGHT, target)],
                Color::Red,
                Line::Dashed(2),
            );
            let font = Font::SMALL.color(Color::Red);
            canvas.label("target", (LEFT + 2, target - 8), font, Side::Left);
        }
        y
    }

    fn series(&mut self, y: &Axis, color: Color, value: impl Fn(&Column) -> Option<f64>) {
        let columns = self.columns.iter();
        let points =
            Vec::from_iter(columns.filter_map(|column| Some((column.x, y.at(value(column)?)))));
        self.canvas.path(points.clone(), color, Line::Solid(2));
        for point in points {
            self.canvas.dot(point, 3, color, 1.0);
        }
    }

    /// Draws the recoveries of the measured state. The target applies to them only if that is the user's size.
    fn recovery_time(&mut self, report: &Report<'_>, has_target: bool) {
        let p95 = |column: &Column| {
            column.tested.p95_ms
                - if has_target {
                    0.0
                } else {
                    column.tested.computed_ms
                }
        };
        let columns = self.columns;

        let mut key = vec![("p95", Color::Blue), ("each recovery", Color::Muted)];
        if columns.iter().any(|column| column.point.warm_ms.is_some()) {
            key.push(("warm median", Color::Amber));
        }
        key.extend(self.recommended.map(|_| ("recommended", Color::Green)));
        self.canvas.key_from(20, &key);

        let times = columns.iter().flat_map(|column| {
            let recoveries = column
                .tested
                .recoveries
                .iter()
                .map(|recovery| recovery.reading().known());
            recoveries.chain([p95(column)]).chain(column.point.warm_ms)
        });
        let title = match report.design.prefill_bytes {
            0 => format!("{} (RTO)", report.measured_time()),
            bytes => format!(
                "{} (RTO), measured at {}",
                report.measured_time(),
                size(bytes)
            ),
        };
        let y = self.begin(
            (&title, RECOVERY_PANEL_HEIGHT, Unit::Milliseconds),
            times,
            report.tuning.target.rto_ms.filter(|_| has_target),
        );
        for column in columns {
            for reading in column
                .tested
                .recoveries
                .iter()
                .map(|recovery| recovery.reading())
            {
                let at = (column.x, y.at(reading.known()));
                if reading.is_exact() {
                    self.canvas.dot(at, 2, Color::Muted, 0.7);
                } else {
                    self.canvas.at_least(at, Color::Muted);
                }
            }
        }
        self.series(&y, Color::Amber, |column| column.point.warm_ms);
        self.series(&y, Color::Blue, |column| Some(p95(column)));
    }

    fn predicted_time(&mut self, tuning: &Tuning, state_bytes: u64) {
        let title = format!("p95, predicted for {}", size(state_bytes));
        let times = self.columns.iter().map(|column| column.tested.p95_ms);
        let y = self.begin(
            (&title, RECOVERY_PANEL_HEIGHT, Unit::Milliseconds),
            times,
            tuning.target.rto_ms,
        );
        self.series(&y, Color::Blue, |column| Some(column.tested.p95_ms));
    }

    /// Draws the measured losses, or else those that the settings allow.
    fn recovery_point(&mut self, tuning: &Tuning) {
        let columns = self.columns;
        let is_measured = columns
            .iter()
            .any(|column| column.point.power_loss.is_some());
        let (title, value): (_, fn(&Column) -> Option<f64>) = if is_measured {
            ("Writes lost in a power loss (RPO), measured", |column| {
                Some(column.point.power_loss?.reading().known())
            })
        } else {
            (
                "Writes at risk in a power loss (RPO), by the settings",
                |column| Some(column.point.rpo_s? * 1e3),
            )
        };
        let y = self.begin(
            (title, PANEL_HEIGHT, Unit::Milliseconds),
            columns.iter().filter_map(value),
            tuning.target.rpo_s.map(|seconds| seconds * 1e3),
        );
        self.series(&y, Color::Blue, value);
        for column in columns {
            if let Some(WaitTime::LongerThanMs(ms)) = column.point.power_loss {
                self.canvas.at_least((column.x, y.at(ms)), Color::Ink);
            }
        }
        if columns.iter().all(|column| value(column).is_none()) {
            let center = ((LEFT + RIGHT) / 2, self.canvas.frame.top + PANEL_HEIGHT / 2);
            self.canvas
                .label("unknown", center, Font::SMALL, Side::Center);
        }
    }

    fn cost(&mut self, cost: &Cost) {
        let reading = |column: &Column| (cost.reading)(&column.point.readings.costs);
        // An upper bound is left out, because the plots have no mark for one.
        let spread = |column: &Column| match reading(column) {
            Measurement::AtMost(_) => None,
            _ => (cost.value)(column.point),
        };
        let values = self.columns.iter().filter_map(spread);
        let highs = values.map(|spread| spread.high.unwrap_or(spread.mean));
        let y = self.begin((cost.title, PANEL_HEIGHT, cost.unit), highs, cost.limit);
        for column in self.columns {
            if let Some((low, high)) = spread(column).and_then(|spread| spread.low.zip(spread.high))
            {
                let ends = [low, high].map(|value| (column.x, y.at(value)));
                self.canvas.path(ends, Color::Sky, Line::Solid(3));
            }
        }
        self.series(&y, Color::Blue, |column| Some(spread(column)?.mean));
        for column in self.columns {
            if let Measurement::AtLeast(value) = reading(column) {
                self.canvas.at_least((column.x, y.at(value)), Color::Ink);
            }
        }
    }

    /// Labels the intervals below the current panel. A label that would overlap the previous one is left out.
    fn label_axis(&mut self) {
        let (mut free_from, y) = (0, self.canvas.frame.bottom + 13);
        for column in self.columns {
            let half = crate::report::draw::width(&column.label) / 2;
            if column.x - half >= free_from {
                self.canvas
                    .label(&column.label, (column.x, y), Font::SMALL, Side::Center);
                free_from = column.x + half + 4;
            }
        }
    }
}
