//! Draws the story of a finding, with one lane for each server.
//!
//! A lane has a band with the server's states. The violation is marked above the band, and the faults that hit the
//! server or its links are in rows below it. `layout` assigns those rows so that no labels overlap, `wording` has the
//! labels and tooltips, and `symbols` has the shapes and their legend.

mod layout;
mod symbols;
#[cfg(test)]
mod tests;
mod wording;

use crate::records::story::{FaultEffect, StateSpan, Story, Violation};
use crate::report::document::{Block, explained};
use crate::report::draw::{Axis, Canvas, Color, Font, Frame, Line, Plot, Side, width};
use layout::{BAND_HEIGHT, FaultBar, LaneLayout, PADDING, ROW_HEIGHT};
use symbols::{Legend, Symbol};

const TITLE: &str = "Servers, faults and the violation over time";
const LABEL: Font = Font {
    color: Color::Ink,
    ..Font::SMALL
};
/// Height of the time axis with its labels.
const AXIS_HEIGHT: i32 = 30;
const MAX_TICKS: u32 = 12;
/// Maximum number of characters of a node's name that fit to the left of its lane.
const MAX_NODE_CHARS: usize = 10;

/// Returns the drawing and a note on how to read it.
pub(super) fn blocks(story: &Story) -> [Block; 2] {
    let note = "Each server has a lane, with the faults that hit it or its links below. Fault numbers and times are \
                those of the run that failed. Point at a shape for details.";
    [Block::Plot(draw(story), false), explained(note)]
}

fn draw(story: &Story) -> Plot {
    let bounds = Frame::new(0, 0, 0);
    let time = bounds.x(story.from_ms, story.to_ms);
    // A violation without a server is marked above all lanes.
    let has_lane = |v: &&Violation| story.lanes.iter().any(|l| Some(&l.node) == v.node.as_ref());
    let global_violation = story.violation.as_ref().filter(|v| !has_lane(v));
    let top = 4 + global_violation.map_or(0, |_| ROW_HEIGHT);
    let lanes = layout::lanes(story, &time, bounds, top);
    let bottom = lanes.last().map_or(top, |lane| lane.bottom);
    let legend = Legend::new(story, bounds);
    let frame = Frame::new(top, bottom - top, AXIS_HEIGHT + legend.height());
    Plot::draw("story", TITLE, frame, |canvas| {
        let seconds = frame.x(story.from_ms / 1e3, story.to_ms / 1e3);
        if story.from_ms < story.to_ms {
            canvas.columns(&seconds, seconds.steps(MAX_TICKS), |s| format!("{s} s"));
        }
        canvas.line((0, top), (frame.right, top), Color::Grid);
        if let Some(violation) = global_violation {
            draw_violation(canvas, story, &time, violation, (top, bottom));
        }
        for lane in &lanes {
            draw_lane(canvas, story, &time, lane);
        }
        legend.draw(canvas, bottom + AXIS_HEIGHT);
    })
}

fn draw_lane(canvas: &mut Canvas, story: &Story, time: &Axis, layout: &LaneLayout) {
    let Frame { left, right, .. } = canvas.frame;
    let node = &layout.lane.node;
    let band = (layout.band_top, layout.band_top + BAND_HEIGHT);
    let middle = band.0 + BAND_HEIGHT / 2;
    canvas.line((0, layout.bottom), (right, layout.bottom), Color::Grid);
    canvas.group("", node, |canvas| {
        let name = wording::shorten(node, MAX_NODE_CHARS);
        canvas.label(name, (left - 16, middle), Font::NAME.bold(), Side::Right);
    });
    canvas.bar((left, right), band, Color::Quiet, 1.0);

    let crashes = layout.bars.iter();
    let crashes = Vec::from_iter(crashes.filter(|bar| bar.fault.effect == FaultEffect::Crash));
    let exits = layout.lane.exits_ms.iter();
    let mut marks = Vec::from_iter(exits.clone().map(|exit| time.at(*exit)));
    marks.extend(crashes.iter().map(|bar| bar.x.0));
    marks.extend(layout.violation.map(|v| time.at(v.time_ms)));
    for span in &layout.lane.spans {
        canvas.group("", &wording::span_tooltip(node, span), |canvas| {
            draw_span(canvas, time, span, band, &marks);
        });
    }
    for bar in &layout.bars {
        draw_fault(canvas, bar);
    }
    for bar in crashes {
        canvas.group("", &wording::fault_tooltip(bar.fault), |canvas| {
            symbols::crash(canvas, (bar.x.0, middle), Color::Ink);
        });
    }
    for exit in exits {
        canvas.group("", &wording::exit_tooltip(node, *exit), |canvas| {
            symbols::crash(canvas, (time.at(*exit), middle), Color::Red);
        });
    }
    if let Some(violation) = layout.violation {
        draw_violation(canvas, story, time, violation, band);
    }
}

/// Draws a state, with the longest label that fits between the `marks` on the band.
fn draw_span(canvas: &mut Canvas, time: &Axis, span: &StateSpan, y: (i32, i32), marks: &[i32]) {
    let x = (time.at(span.from_ms), time.at(span.to_ms));
    Symbol::State(span.state).draw(canvas, x, y);
    let mut labels = wording::span_labels(span).into_iter();
    let placed = labels.find_map(|text| Some((layout::free_position(x, marks, &text)?, text)));
    if let Some((left, text)) = placed {
        canvas.label(text, (left, (y.0 + y.1) / 2), LABEL, Side::Left);
    }
}

fn draw_fault(canvas: &mut Canvas, bar: &FaultBar) {
    let y = (bar.top + 2, bar.top + ROW_HEIGHT - 2);
    let middle = bar.top + ROW_HEIGHT / 2;
    let number = bar.fault.number.to_string();
    // The width of a text is only estimated, so a label is anchored at the end that touches its bar.
    let ((left, right), badge_width) = (bar.label_x, layout::badge_width(&number));
    let (badge, anchor, side) = if right <= bar.x.0 {
        (
            (right - badge_width, right),
            right - badge_width - PADDING,
            Side::Right,
        )
    } else {
        (
            (left, left + badge_width),
            left + badge_width + PADDING,
            Side::Left,
        )
    };
    canvas.group("", &wording::fault_tooltip(bar.fault), |canvas| {
        // Keep the grid lines out of the label.
        canvas.bar(bar.label_x, y, Color::Page, 1.0);
        Symbol::Fault(bar.fault.effect).draw(canvas, bar.x, y);
        canvas.bar(badge, (y.0 + 1, y.1 - 1), Color::Ink, 1.0);
        let (centre, inverted) = ((badge.0 + badge.1) / 2, LABEL.color(Color::Page).bold());
        canvas.label(number, (centre, middle), inverted, Side::Center);
        canvas.label(&bar.label, (anchor, middle), LABEL, side);
    });
}

/// Marks the violation across `y`, with its label in the row above. One that is outside the story's interval gets an
/// arrow at the edge instead.
fn draw_violation(
    canvas: &mut Canvas,
    story: &Story,
    time: &Axis,
    violation: &Violation,
    y: (i32, i32),
) {
    let Frame { left, right, .. } = canvas.frame;
    let (x, middle) = (time.at(violation.time_ms), y.0 - ROW_HEIGHT / 2);
    let tooltip = wording::violation_tooltip(violation);
    canvas.group("", &tooltip, |canvas| {
        let (room_left, room_right) = (x - left - 12, right - x - 12);
        let max_chars = room_left.max(room_right) / width("x");
        let label = wording::violation_label(story, violation, max_chars as usize);
        let (anchor, side, extent) = if width(&label) <= room_right {
            (x + 12, Side::Left, (x + 12, x + 12 + width(&label)))
        } else {
            (x - 12, Side::Right, (x - 12 - width(&label), x - 12))
        };
        canvas.bar(extent, (middle - 7, middle + 7), Color::Page, 1.0);
        canvas.label(
            label,
            (anchor, middle),
            LABEL.color(Color::Red).bold(),
            side,
        );
        if (story.from_ms..=story.to_ms).contains(&violation.time_ms) {
            canvas.path([(x, middle), (x, y.1)], Color::Red, Line::Solid(2));
            symbols::violation(canvas, (x, middle));
        } else {
            let tip = if violation.time_ms < story.from_ms {
                -7
            } else {
                7
            };
            let arrow = [
                (x - tip, middle - 7),
                (x + tip, middle),
                (x - tip, middle + 7),
            ];
            canvas.area(arrow, Color::Red, 1.0);
        }
    });
}
