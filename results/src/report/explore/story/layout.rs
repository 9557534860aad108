//! Places the lanes, and the bars and labels of the faults within them. All positions are in pixels.

use super::wording;
use crate::records::story::{ServerLane, Story, StoryFault, Violation};
use crate::report::draw::{Axis, Frame, width};
use itertools::Itertools;

pub(super) const BAND_HEIGHT: i32 = 22;
pub(super) const ROW_HEIGHT: i32 = 20;
pub(super) const PADDING: i32 = 4;
/// Space above and below the content of a lane.
const LANE_MARGIN: i32 = 7;
/// Minimum distance between two faults in a row, and between a label and a mark on the band.
const GAP: i32 = 9;

pub(super) struct LaneLayout<'a> {
    pub lane: &'a ServerLane,
    /// The violation, if it belongs to this lane.
    pub violation: Option<&'a Violation>,
    pub band_top: i32,
    pub bars: Vec<FaultBar<'a>>,
    pub bottom: i32,
}

/// A fault on one lane.
pub(super) struct FaultBar<'a> {
    pub fault: &'a StoryFault,
    pub x: (i32, i32),
    pub top: i32,
    pub label: String,
    /// The extent of the fault's number and the label.
    pub label_x: (i32, i32),
}

impl FaultBar<'_> {
    /// Returns the extent of the bar together with its label.
    pub fn extent(&self) -> (i32, i32) {
        (self.x.0.min(self.label_x.0), self.x.1.max(self.label_x.1))
    }
}

/// Stacks the lanes from `top` downwards. Only the horizontal bounds of `frame` are used.
pub(super) fn lanes<'a>(
    story: &'a Story,
    time: &Axis,
    frame: Frame,
    mut top: i32,
) -> Vec<LaneLayout<'a>> {
    let place = |lane: &'a ServerLane| {
        let violation = story.violation.as_ref();
        let violation = violation.filter(|v| v.node.as_ref() == Some(&lane.node));
        let band_top = top + violation.map_or(LANE_MARGIN, |_| ROW_HEIGHT + 2);
        let first_row = band_top + BAND_HEIGHT + 1;
        let mut bars: Vec<FaultBar> = Vec::new();
        for fault in &story.faults {
            let Some(label) = wording::fault_label(story, fault, &lane.node) else {
                continue;
            };
            let to_ms = fault.to_ms.unwrap_or(story.to_ms);
            let x = (time.at(fault.from_ms), time.at(to_ms));
            let label_width = badge_width(&fault.number.to_string()) + PADDING + width(&label);
            let mut bar = FaultBar {
                fault,
                x,
                top: first_row,
                label,
                label_x: place_label(x, label_width, frame),
            };
            while bars.iter().any(|placed| collide(placed, &bar)) {
                bar.top += ROW_HEIGHT;
            }
            bars.push(bar);
        }
        let row_ends = bars.iter().map(|bar| bar.top + ROW_HEIGHT);
        top = row_ends.fold(first_row, i32::max) + LANE_MARGIN;
        LaneLayout {
            lane,
            violation,
            band_top,
            bars,
            bottom: top,
        }
    };
    story.lanes.iter().map(place).collect()
}

/// Puts a label on its bar if it fits, or else beside it. If there is no room there either, it overhangs the bar.
fn place_label(bar: (i32, i32), width: i32, frame: Frame) -> (i32, i32) {
    let left = if width + PADDING <= bar.1 - bar.0 {
        bar.0 + PADDING
    } else if bar.1 + PADDING + width <= frame.width {
        bar.1 + PADDING
    } else if bar.0 - PADDING - width >= frame.left {
        bar.0 - PADDING - width
    } else {
        (bar.0 + PADDING).min(frame.width - width)
    };
    (left, left + width)
}

fn collide(a: &FaultBar, b: &FaultBar) -> bool {
    a.top == b.top && a.extent().0 < b.extent().1 + GAP && b.extent().0 < a.extent().1 + GAP
}

pub(super) fn badge_width(number: &str) -> i32 {
    width(number) + 2 * PADDING
}

/// Returns the first position in the range `x` at which a text touches none of the `marks`.
pub(super) fn free_position(x: (i32, i32), marks: &[i32], text: &str) -> Option<i32> {
    let inner = marks.iter().copied().filter(|m| (x.0..x.1).contains(m));
    let edges = inner.chain([x.0, x.1]).sorted();
    let mut gaps = edges.tuple_windows();
    let (from, _) = gaps.find(|(from, to)| width(text) + GAP + PADDING <= to - from)?;
    Some(from + GAP)
}
