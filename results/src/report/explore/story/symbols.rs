//! The shapes of a story's drawing, and the legend of those that it uses. Each has a label or an outline of its own as
//! well as a color.

use crate::records::story::{FaultEffect, ServerState, Story};
use crate::report::draw::{Canvas, Color, Font, Frame, Line, Point, Side, width};

const LEGEND_ROW_HEIGHT: i32 = 20;
const SAMPLE_WIDTH: i32 = 22;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Symbol {
    State(ServerState),
    Fault(FaultEffect),
    Crash,
    Exit,
    Violation,
}

/// The entries of the legend, in order. The bars of crashes and pauses have the colors of the states that they cause.
const MEANINGS: [(Symbol, &str); 13] = [
    (Symbol::State(ServerState::Running), "running"),
    (Symbol::State(ServerState::Leader), "leader"),
    (Symbol::State(ServerState::Down), "down"),
    (Symbol::State(ServerState::Paused), "paused"),
    (Symbol::State(ServerState::Unresponsive), "no response"),
    (Symbol::Crash, "injected crash"),
    (Symbol::Exit, "unexpected exit"),
    (Symbol::Fault(FaultEffect::CutLinks), "links cut"),
    (
        Symbol::Fault(FaultEffect::HeldLinks),
        "packets held, then delivered",
    ),
    (
        Symbol::Fault(FaultEffect::HeldRequests),
        "requests held, then delivered",
    ),
    (Symbol::Fault(FaultEffect::SlowLinks), "links degraded"),
    (Symbol::Fault(FaultEffect::Other), "other fault"),
    (Symbol::Violation, "violation"),
];

impl Symbol {
    pub fn draw(self, canvas: &mut Canvas, x: (i32, i32), y: (i32, i32)) {
        let centre = ((x.0 + x.1) / 2, (y.0 + y.1) / 2);
        let mut shade = |color, opacity| {
            canvas.bar(x, y, color, opacity);
            canvas.bar((x.0, x.0 + 2), y, color, 1.0);
        };
        match self {
            Symbol::State(ServerState::Running) => canvas.bar(x, y, Color::Quiet, 1.0),
            Symbol::State(ServerState::Leader) => shade(Color::Blue, 0.35),
            Symbol::State(ServerState::Down) | Symbol::Fault(FaultEffect::Crash) => {
                shade(Color::Muted, 0.45);
            }
            Symbol::State(ServerState::Paused) | Symbol::Fault(FaultEffect::Pause) => {
                shade(Color::Pink, 0.4);
            }
            Symbol::State(ServerState::Unresponsive) => {
                canvas.bar(x, y, Color::Page, 1.0);
                canvas.outline(x, y, Color::Muted, Line::Dotted(1));
            }
            Symbol::Fault(FaultEffect::CutLinks) => shade(Color::Amber, 0.4),
            Symbol::Fault(FaultEffect::HeldLinks) => held(canvas, x, y, Color::Amber),
            Symbol::Fault(FaultEffect::HeldRequests) => held(canvas, x, y, Color::Sky),
            Symbol::Fault(FaultEffect::SlowLinks) => {
                canvas.bar(x, y, Color::Amber, 0.1);
                canvas.outline(x, y, Color::Amber, Line::Dotted(1));
            }
            Symbol::Fault(FaultEffect::Other) => shade(Color::Green, 0.3),
            Symbol::Crash => crash(canvas, centre, Color::Ink),
            Symbol::Exit => crash(canvas, centre, Color::Red),
            Symbol::Violation => violation(canvas, centre),
        }
    }

    fn is_in(self, story: &Story) -> bool {
        let mut spans = story.lanes.iter().flat_map(|lane| &lane.spans);
        match self {
            Symbol::State(ServerState::Running) => true,
            Symbol::State(state) => spans.any(|span| span.state == state),
            Symbol::Fault(effect) => story.faults.iter().any(|fault| fault.effect == effect),
            Symbol::Crash => Symbol::Fault(FaultEffect::Crash).is_in(story),
            Symbol::Exit => story.lanes.iter().any(|lane| !lane.exits_ms.is_empty()),
            Symbol::Violation => story.violation.is_some(),
        }
    }
}

/// Draws a queue whose solid end marks the delivery.
fn held(canvas: &mut Canvas, x: (i32, i32), y: (i32, i32), color: Color) {
    canvas.bar(x, y, color, 0.15);
    canvas.outline(x, y, color, Line::Solid(1));
    canvas.bar((x.0.max(x.1 - 4), x.1), y, color, 1.0);
}

pub(super) fn crash(canvas: &mut Canvas, at: Point, color: Color) {
    canvas.cross(at, 5, color);
}

pub(super) fn violation(canvas: &mut Canvas, (x, y): Point) {
    let diamond = [(x - 7, y), (x, y - 7), (x + 7, y), (x, y + 7)];
    canvas.area(diamond, Color::Red, 1.0);
}

/// The symbols that a story uses, each with its meaning and its position relative to the top of the legend.
pub(super) struct Legend(Vec<(Symbol, &'static str, Point)>);

impl Legend {
    pub fn new(story: &Story, frame: Frame) -> Self {
        let (mut x, mut y) = (frame.left, 0);
        let used = MEANINGS
            .into_iter()
            .filter(|(symbol, _)| symbol.is_in(story));
        let entries = used.map(|(symbol, meaning)| {
            let entry_width = SAMPLE_WIDTH + 6 + width(meaning);
            if x + entry_width > frame.width {
                (x, y) = (frame.left, y + LEGEND_ROW_HEIGHT);
            }
            let at = (x, y);
            x += entry_width + 14;
            (symbol, meaning, at)
        });
        Self(entries.collect())
    }

    pub fn height(&self) -> i32 {
        self.0
            .last()
            .map_or(0, |(_, _, (_, y))| y + LEGEND_ROW_HEIGHT)
    }

    pub fn draw(&self, canvas: &mut Canvas, top: i32) {
        for &(symbol, meaning, (x, y)) in &self.0 {
            let middle = top + y + LEGEND_ROW_HEIGHT / 2;
            symbol.draw(canvas, (x, x + SAMPLE_WIDTH), (middle - 6, middle + 6));
            let at = (x + SAMPLE_WIDTH + 6, middle);
            canvas.label(meaning, at, Font::SMALL, Side::Left);
        }
    }
}
