//! The horizontal scale: intervals are logarithmic, and "never" has a separate position.

use super::FRAME;
use crate::amounts::format_interval;
use crate::report::draw::{Axis, Canvas, Color, Font, Side, width};
use crate::sweep::Interval;

/// Pixels between the longest interval and "never".
const NEVER_GAP: i32 = 90;
/// Pixels before the first position and after the last.
const MARGIN: i32 = 44;

/// A labelled vertical line.
#[derive(Clone, Debug, PartialEq)]
pub struct Mark {
    /// Position on the scale, in the unit of the intervals.
    pub at: f64,
    pub name: String,
}

pub struct Scale {
    /// The finite intervals, from the shortest.
    intervals: Vec<(f64, String)>,
    never: bool,
}

impl Scale {
    pub fn new(intervals: impl Iterator<Item = Interval>) -> Self {
        let mut scale = Self {
            intervals: Vec::new(),
            never: false,
        };
        for interval in intervals {
            match amount(interval) {
                Some(amount) => scale.intervals.push((amount, format_interval(interval))),
                None => scale.never = true,
            }
        }
        scale.intervals.sort_by(|(a, _), (b, _)| a.total_cmp(b));
        scale.intervals.dedup_by(|(a, _), (b, _)| a == b);
        scale
    }

    pub fn x(&self, interval: Interval) -> i32 {
        match amount(interval) {
            None => FRAME.right - MARGIN,
            Some(amount) => self.at(amount),
        }
    }

    /// Returns the position of an interval, clamped to the scale.
    fn at(&self, amount: f64) -> i32 {
        let never = if self.never { NEVER_GAP } else { 0 };
        let (left, right) = (FRAME.left + MARGIN, FRAME.right - MARGIN - never);
        match self.bounds() {
            Some((low, high)) if high > low => {
                Axis::new((low, high), (left, right)).by(f64::ln).at(amount)
            }
            // A single interval is centred.
            _ => (left + right) / 2,
        }
    }

    fn bounds(&self) -> Option<(f64, f64)> {
        Some((self.intervals.first()?.0, self.intervals.last()?.0))
    }

    pub fn draw(&self, canvas: &mut Canvas) {
        let never = self.never.then(|| (self.x(Interval::Never), "never"));
        let ticks = self.intervals.iter();
        let ticks = ticks.map(|(amount, text)| (self.at(*amount), text.as_str()));
        let bottom = FRAME.bottom;
        let mut next_free_x = i32::MIN;
        for (x, text) in ticks.chain(never) {
            canvas.line((x, bottom), (x, bottom + 4), Color::Muted);
            let half = width(text) / 2;
            // A label that would overlap the previous one moves down a line.
            let below = if x - half < next_free_x { 28 } else { 14 };
            next_free_x = x + half + 6;
            canvas.label(text, (x, bottom + below), Font::SMALL, Side::Center);
        }
    }

    /// Draws the marks that lie within the scale.
    pub fn marks(&self, canvas: &mut Canvas, marks: &[Mark]) {
        let shown = |mark: &&Mark| {
            let bounds = self.bounds();
            bounds.is_some_and(|(low, high)| (low..=high).contains(&mark.at))
        };
        for (row, mark) in marks.iter().filter(shown).enumerate() {
            let x = self.at(mark.at);
            canvas.column(x, Color::Ink);
            let (x, side) = if x > FRAME.width * 2 / 3 {
                (x - 5, Side::Right)
            } else {
                (x + 5, Side::Left)
            };
            let y = FRAME.top + 7 + 13 * row as i32;
            canvas.label(&mark.name, (x, y), Font::SMALL.color(Color::Ink), side);
        }
    }
}

fn amount(interval: Interval) -> Option<f64> {
    (interval != Interval::Never).then(|| crate::analysis::experiment::rank(interval))
}
