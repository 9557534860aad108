//! Draws a timeline of operations with one lane per process. Numbers give the longest legal order, the offending
//! operation is red, a strip below shows the state, and background bands mark faults.

use super::layout::{Layout, Point};
use super::{captions, labels};
use crate::explain::wording::timestamp;
use crate::explain::{DrawnOperation, DrawnOutcome, Explanation, FaultSpan, LongestOrder};
use crate::page::draw::{Canvas, Color, Font, Frame, Line, Plot, Side};
use std::collections::BTreeMap;

const LANE_HEIGHT: i32 = 48;
const BAR_HEIGHT: i32 = 20;
/// Offset of a bar from the top of its lane. The label goes above the bar.
const BAR_TOP: i32 = 19;
const LINE_HEIGHT: i32 = 16;
const FAULT_LINE_HEIGHT: i32 = 15;
/// Process names are abbreviated below this width.
const NARROW: i32 = 600;
/// The font for the states that the offending operation could have observed.
const FINDING_FONT: Font = Font {
    size: 13.0,
    color: Color::Red,
    bold: true,
};

pub(super) fn draw(
    explanation: &Explanation,
    nodes: &BTreeMap<u64, String>,
    title: &str,
    width: i32,
) -> Plot {
    let narrow = width < NARROW;
    let operations = &explanation.operations;
    // Order lanes by first invocation, so that time runs from top left to bottom right.
    let mut processes: Vec<u64> = Vec::new();
    for drawn_op in operations {
        if !processes.contains(&drawn_op.process) {
            processes.push(drawn_op.process);
        }
    }
    let name = |process: &u64| match nodes.get(process) {
        Some(node) if narrow => format!("p{process} {node}"),
        None if narrow => format!("p{process}"),
        _ => captions::process(*process, nodes),
    };
    let names = processes
        .iter()
        .map(|process| labels::width(&name(process)));
    let layout = Layout::new(explanation, names.fold(40, i32::max) + 8, width);
    let top = 6 + explanation.faults.len() as i32 * FAULT_LINE_HEIGHT;
    let lanes_end = top + processes.len() as i32 * LANE_HEIGHT + 4;
    let states_top = lanes_end + 22;
    let room = layout.width() - 8;
    let placement = explanation.longest_order.as_ref();
    let finding = placement.map(|placement| {
        let stuck = &operations[placement.stuck];
        // Wrap earlier, because this font is larger and bold.
        labels::wrap(
            &format!(
                "✗ {}: {}",
                stuck.label,
                captions::describe_states(placement)
            ),
            room * 5 / 6,
        )
    });
    let finding = finding.unwrap_or_default();
    let finding_top = states_top + if placement.is_some() { 30 } else { 0 };
    let details_top = finding_top + finding.len() as i32 * LINE_HEIGHT + 8;
    let details = |drawn_op: &DrawnOperation| labels::wrap(&drawn_op.description, room);
    let max_detail_lines = operations
        .iter()
        .map(|drawn_op| details(drawn_op).len())
        .max()
        .unwrap_or(1);
    let frame = Frame {
        width: layout.width(),
        height: details_top + max_detail_lines as i32 * LINE_HEIGHT + 4,
        left: layout.left,
        right: layout.right,
        top,
        bottom: lanes_end,
    };
    let lane_top = |process: u64| {
        let at = processes.iter().position(|other| *other == process);
        top + at.unwrap_or_default() as i32 * LANE_HEIGHT
    };
    Plot::draw("lanes", title, frame, |canvas| {
        faults(canvas, &explanation.faults, &layout);
        for process in &processes {
            let y = lane_top(*process) + BAR_TOP + BAR_HEIGHT / 2;
            canvas.label(
                name(process),
                (4, y),
                Font::NAME.color(Color::Muted),
                Side::Left,
            );
            canvas.line((layout.left, y), (layout.right, y), Color::Grid);
        }
        if let Some(placement) = placement {
            // Connect each linearization point to the state strip.
            for point in &layout.points {
                let from = lane_top(operations[point.operation].process) + BAR_TOP + BAR_HEIGHT / 2;
                let line = [(point.x, from), (point.x, states_top + 20)];
                canvas.path(line, point_color(point), Line::Dotted(1));
            }
            states(canvas, placement, &layout, states_top);
        }
        for (at, drawn_op) in operations.iter().enumerate() {
            canvas.group("op", &drawn_op.description, |canvas| {
                operation(canvas, operations, at, &layout, lane_top(drawn_op.process));
                canvas.group("detail", "", |canvas| {
                    lines(canvas, &details(drawn_op), details_top, Font::NAME)
                });
            });
        }
        times(canvas, &layout);
        lines(canvas, &finding, finding_top, FINDING_FONT);
        let hint = if narrow {
            "Tap an operation for its details."
        } else {
            "Hover over an operation, or select it with the Tab key, for details."
        };
        canvas.group("hint", "", |canvas| {
            lines(canvas, &[hint.to_owned()], details_top, Font::SMALL)
        });
    })
}

fn lines(canvas: &mut Canvas, lines: &[String], top: i32, font: Font) {
    for (row, line) in lines.iter().enumerate() {
        canvas.label(
            line,
            (4, top + 8 + row as i32 * LINE_HEIGHT),
            font,
            Side::Left,
        );
    }
}

fn point_color(point: &Point) -> Color {
    match point.number {
        Some(_) => Color::Blue,
        None => Color::Red,
    }
}

/// Draws a bar from invocation to completion, with its label above and its number inside.
fn operation(
    canvas: &mut Canvas,
    operations: &[DrawnOperation],
    at: usize,
    layout: &Layout,
    top: i32,
) {
    let drawn_op = &operations[at];
    let (from, to) = (
        layout.x[drawn_op.invoked_at],
        layout.end_of(drawn_op.completed_at),
    );
    let ending = match drawn_op.outcome {
        DrawnOutcome::Happened => "",
        DrawnOutcome::Failed => " (failed)",
        DrawnOutcome::Unknown => " (unknown)",
    };
    let label = labels::clip(
        &format!("{}{ending}", drawn_op.label),
        layout.room(drawn_op, operations),
    );
    // A nearly transparent rectangle extends the hover area to the full height of the lane.
    let hover_range = (from, to.max(from + labels::width(&label)));
    canvas.bar(hover_range, (top, top + LANE_HEIGHT - 4), Color::Page, 0.01);
    let (fill, outline, line) = match drawn_op.outcome {
        _ if drawn_op.stuck => (Some((Color::Red, 0.16)), Color::Red, Line::Solid(2)),
        _ if drawn_op.is_context => (None, Color::Muted, Line::Solid(1)),
        DrawnOutcome::Happened => (Some((Color::Quiet, 1.0)), Color::Blue, Line::Solid(2)),
        DrawnOutcome::Failed => (None, Color::Muted, Line::Dotted(2)),
        DrawnOutcome::Unknown => (Some((Color::Quiet, 0.5)), Color::Amber, Line::Dashed(2)),
    };
    let (above, below) = (top + BAR_TOP, top + BAR_TOP + BAR_HEIGHT);
    if let Some((color, opacity)) = fill {
        canvas.bar((from, to), (above, below), color, opacity);
    }
    match drawn_op.completed_at {
        Some(_) => canvas.outline((from, to), (above, below), outline, line),
        // Leave the right side open: the operation may take effect at any later time.
        None => {
            let open_outline = [(to, above), (from, above), (from, below), (to, below)];
            canvas.path(open_outline, outline, line);
        }
    }
    let font = if drawn_op.stuck {
        Font::NAME.color(Color::Red).bold()
    } else {
        Font::NAME
    };
    canvas.label(label, (from, top + 9), font, Side::Left);
    let middle = (above + below) / 2;
    for point in layout.points.iter().filter(|point| point.operation == at) {
        number(canvas, point, middle);
    }
    if drawn_op.stuck && layout.points.is_empty() {
        violation_marker(canvas, ((from + to) / 2, middle));
    }
}

fn number(canvas: &mut Canvas, point: &Point, y: i32) {
    let Some(number) = point.number else {
        return violation_marker(canvas, (point.x, y));
    };
    canvas.dot((point.x, y), 8, Color::Blue, 1.0);
    let font = Font::SMALL.color(Color::Page).bold();
    canvas.label(number.to_string(), (point.x, y), font, Side::Center);
}

fn violation_marker(canvas: &mut Canvas, at: (i32, i32)) {
    canvas.dot(at, 8, Color::Red, 1.0);
    canvas.cross(at, 3, Color::Page);
}

/// Draws the state strip. Each state starts at the linearization point that produces it.
fn states(canvas: &mut Canvas, placement: &LongestOrder, layout: &Layout, top: i32) {
    let mut segments: Vec<(i32, &str)> = vec![(layout.left, placement.initial.as_str())];
    for point in &layout.points {
        let step = point
            .number
            .and_then(|number| placement.order.get(number - 1));
        // An operation that leaves the state unchanged does not start a new segment.
        match (step, segments.last()) {
            (Some(step), Some((_, before))) if step.after != *before => {
                segments.push((point.x, &step.after));
            }
            _ => {}
        }
    }
    let ends = segments.iter().skip(1).map(|(x, _)| *x);
    let ends: Vec<i32> = ends.chain([layout.right]).collect();
    let middle = top + 10;
    canvas.label(
        "state",
        (4, middle),
        Font::NAME.color(Color::Muted),
        Side::Left,
    );
    for ((from, state), to) in segments.into_iter().zip(ends) {
        canvas.group("", state, |canvas| {
            canvas.bar((from + 1, to - 1), (top, top + 20), Color::Quiet, 1.0);
            if to - from > labels::width("xx") {
                let state = labels::clip(state, to - from - 6);
                canvas.label(state, ((from + to) / 2, middle), Font::NAME, Side::Center);
            }
        });
    }
    for point in layout.points.iter().filter(|point| point.number.is_none()) {
        violation_marker(canvas, (point.x, middle));
    }
}

/// Draws each fault as a band behind the lanes, with its name on a separate line.
fn faults(canvas: &mut Canvas, faults: &[FaultSpan], layout: &Layout) {
    for (row, fault) in faults.iter().enumerate() {
        let (from, to) = layout.span(fault.from_at, fault.to_at);
        let top = 3 + row as i32 * FAULT_LINE_HEIGHT;
        let room = layout.width() - from - 6;
        let until = fault.to.map_or("the end".to_owned(), timestamp);
        let tooltip = format!("{}, {} to {until}", fault.name, timestamp(fault.from));
        canvas.group("", &tooltip, |canvas| {
            let bottom = canvas.frame.bottom;
            canvas.bar((from, to), (top, bottom), fault.color.into(), 0.15);
            let (text, x, side) = if room > 60 {
                (labels::clip(&fault.name, room), from + 4, Side::Left)
            } else {
                (fault.name.clone(), to - 4, Side::Right)
            };
            canvas.label(text, (x, top + 7), Font::SMALL, side);
        });
    }
}

/// Draws as many timestamps as fit below the lanes.
fn times(canvas: &mut Canvas, layout: &Layout) {
    // The history has no timestamps.
    if layout.times.iter().all(|time| *time == 0) {
        return;
    }
    let y = canvas.frame.bottom;
    let (mut free_from, mut last) = (0, String::new());
    for (x, time) in layout.x.iter().copied().zip(&layout.times) {
        let label = timestamp(*time);
        // The font is smaller than the one used in the lanes.
        let half = labels::width(&label) * 23 / 50;
        if x - half >= free_from && x + half <= layout.width() && label != last {
            canvas.line((x, y - 2), (x, y + 3), Color::Muted);
            canvas.label(&label, (x, y + 10), Font::SMALL, Side::Center);
            (free_from, last) = (x + half + 10, label);
        }
    }
}
