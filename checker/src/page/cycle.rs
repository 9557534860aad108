//! Draws a dependency cycle. Transactions are stacked boxes joined by labelled arrows, and the last arrow leads back to
//! the first box. Anomalies without a cycle are drawn as boxes without arrows.

use super::labels;
use crate::explain::{CycleStep, DrawnAnomaly};
use crate::page::draw::{Canvas, Color, Font, Frame, Line, Plot, Side};

/// The x coordinate of the return arrow, to the left of the boxes.
const RETURN_ARROW_X: i32 = 18;
const BOX_X: i32 = 38;
const LINE_HEIGHT: i32 = 17;
const PADDING: i32 = 9;
/// The x coordinate of the arrows between boxes.
const ARROW_X: i32 = BOX_X + 26;
const ARROWHEAD_SIZE: i32 = 5;
const MIN_WIDTH: i32 = 416;
/// The x coordinate of a dependency's name. Its evidence follows at `EVIDENCE_X`.
const NAME: i32 = ARROW_X + 14;
const NAME_WIDTH: i32 = 62;
const EVIDENCE_X: i32 = NAME + NAME_WIDTH + 8;

/// The layout of a transaction and its outgoing dependency.
struct Row<'a> {
    step: &'a CycleStep,
    lines: Vec<String>,
    top: i32,
    bottom: i32,
    why: Vec<String>,
    /// The y coordinate at which the next row starts.
    end: i32,
}

pub(super) fn draw(anomaly: &DrawnAnomaly, title: &str, width: i32) -> Plot {
    let names = anomaly.steps.iter().map(|step| labels::width(&name(step)));
    let text_left = BOX_X + PADDING + names.fold(0, i32::max) + PADDING;
    let longest = anomaly.steps.iter().map(|step| {
        let boxed = text_left + labels::width(text_without_name(step)) + PADDING + 4;
        boxed.max(EVIDENCE_X + labels::width(&step.why) + 2)
    });
    // Shrink to the widest text plus a margin.
    let width = width.min((longest.fold(0, i32::max) * 11 / 10).max(MIN_WIDTH));
    let mut end = 4;
    let rows = anomaly.steps.iter().map(|step| {
        let lines = labels::wrap(text_without_name(step), width - text_left - PADDING - 4);
        let (top, bottom) = (
            end,
            end + lines.len() as i32 * LINE_HEIGHT + 2 * PADDING - 3,
        );
        let why = match step.edge {
            Some(_) => labels::wrap(&step.why, width - EVIDENCE_X - 2),
            None => Vec::new(),
        };
        end = bottom
            + match step.edge {
                Some(_) => (why.len() as i32 * LINE_HEIGHT + 20).max(44),
                None => 12,
            };
        Row {
            step,
            lines,
            top,
            bottom,
            why,
            end,
        }
    });
    let rows: Vec<Row<'_>> = rows.collect();
    let frame = Frame {
        width,
        height: end + 4,
        left: text_left,
        right: width - 4,
        top: 4,
        bottom: end,
    };
    Plot::draw("cycle", title, frame, |canvas| {
        for (at, row) in rows.iter().enumerate() {
            transaction(canvas, row);
            if let Some(edge) = &row.step.edge {
                let (color, line) = edge_style(edge);
                if at + 1 == rows.len() {
                    return_arrow(
                        canvas,
                        rows[0].top + (rows[0].bottom - rows[0].top) / 2,
                        row,
                        color,
                        line,
                    )
                } else {
                    canvas.path(
                        [(ARROW_X, row.bottom), (ARROW_X, row.end - ARROWHEAD_SIZE)],
                        color,
                        line,
                    );
                    let (left, right) = (ARROW_X - ARROWHEAD_SIZE, ARROW_X + ARROWHEAD_SIZE);
                    let above = row.end - 2 * ARROWHEAD_SIZE;
                    canvas.area(
                        [(ARROW_X, row.end), (left, above), (right, above)],
                        color,
                        1.0,
                    );
                }
                dependency(canvas, row, edge, color);
            }
        }
    })
}

fn name(step: &CycleStep) -> String {
    format!("T{}", step.index)
}

/// Returns a transaction's text without its leading name.
fn text_without_name(step: &CycleStep) -> &str {
    let rest = step.text.strip_prefix(&name(step));
    rest.map_or(&step.text, |rest| rest.trim_start_matches(':').trim_start())
}

fn transaction(canvas: &mut Canvas, row: &Row<'_>) {
    let tooltip = format!("{}, invoked at index {}", row.step.text, row.step.index);
    canvas.group("txn", &tooltip, |canvas| {
        let Frame { left, right, .. } = canvas.frame;
        let (top, bottom) = (row.top, row.bottom);
        canvas.bar((BOX_X, right), (top, bottom), Color::Quiet, 1.0);
        canvas.outline((BOX_X, right), (top, bottom), Color::Muted, Line::Solid(1));
        let first = top + PADDING + 6;
        canvas.label(
            name(row.step),
            (BOX_X + PADDING, first),
            Font::NAME.bold(),
            Side::Left,
        );
        for (at, line) in row.lines.iter().enumerate() {
            canvas.label(
                line,
                (left, first + at as i32 * LINE_HEIGHT),
                Font::NAME,
                Side::Left,
            );
        }
    });
}

/// Draws the name of a dependency and its evidence beside the arrow.
fn dependency(canvas: &mut Canvas, row: &Row<'_>, edge: &str, color: Color) {
    let lines = row.why.len().max(1) as i32;
    let first = (row.bottom + row.end) / 2 - (lines - 1) * LINE_HEIGHT / 2;
    canvas.bar(
        (NAME, NAME + NAME_WIDTH),
        (first - 9, first + 8),
        color,
        1.0,
    );
    let font = Font::NAME.color(Color::Page).bold();
    canvas.label(edge, (NAME + NAME_WIDTH / 2, first), font, Side::Center);
    for (at, line) in row.why.iter().enumerate() {
        canvas.label(
            line,
            (EVIDENCE_X, first + at as i32 * LINE_HEIGHT),
            Font::NAME,
            Side::Left,
        );
    }
}

/// Draws the arrow from the last transaction back to the first.
fn return_arrow(canvas: &mut Canvas, to: i32, last: &Row<'_>, color: Color, line: Line) {
    let below = last.end - 6;
    let points = [
        (ARROW_X, last.bottom),
        (ARROW_X, below),
        (RETURN_ARROW_X, below),
        (RETURN_ARROW_X, to),
        (BOX_X - ARROWHEAD_SIZE, to),
    ];
    canvas.path(points, color, line);
    let before = BOX_X - 2 * ARROWHEAD_SIZE;
    canvas.area(
        [
            (BOX_X, to),
            (before, to - ARROWHEAD_SIZE),
            (before, to + ARROWHEAD_SIZE),
        ],
        color,
        1.0,
    );
}

/// Returns the color and line style for a type of dependency.
fn edge_style(edge: &str) -> (Color, Line) {
    match edge {
        "ww" => (Color::Blue, Line::Solid(2)),
        "wr" => (Color::Green, Line::Solid(2)),
        "rw" => (Color::Red, Line::Dashed(2)),
        _ => (Color::Muted, Line::Dotted(2)),
    }
}
