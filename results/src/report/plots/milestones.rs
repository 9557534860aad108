//! Plots the recovery from one fault as a timeline: client throughput at the top, then the milestones of the recovery,
//! then the recovery phases that the targets reported.

use super::rate;
use super::recovery::{frame, since_fault, times};
use crate::amounts::duration;
use crate::analysis::measure::{
    FaultSummary, Milestone, MilestoneKind, Rate, Recovery, Results, Rto, successes,
};
use crate::records::recorded::Recorded;
use crate::report::draw::{Axis, Canvas, Color, Font, Line, Plot, Point, Side};

const ROW: i32 = 22;
/// Height of the throughput chart. `GAP` is the space below it.
const THROUGHPUT_HEIGHT: i32 = 64;
const GAP: i32 = 10;
/// Number of throughput bins after t0.
const BINS: f64 = 120.0;
/// Longer reasons are truncated with an ellipsis.
const REASON_CHARS_MAX: usize = 104;

/// Returns a plot for each fault that took effect.
pub(super) fn each(recorded: &Recorded, results: &Results) -> Vec<(u32, Plot)> {
    let success_times: Vec<u64> = successes(recorded).iter().map(|(at, _)| *at).collect();
    results
        .faults
        .iter()
        .filter_map(|fault| {
            let t0 = fault.effective_ms?;
            let rto = fault.rto.as_ref()?;
            Some((fault.id, plot_fault(&success_times, fault, t0, rto)))
        })
        .collect()
}

fn plot_fault(success_times: &[u64], fault: &FaultSummary, t0: f64, rto: &Rto) -> Plot {
    let marks = Vec::from_iter(
        rto.timeline
            .iter()
            .filter(|milestone| is_shown(milestone.moment, rto)),
    );
    let spans = spans(rto, fault.heal_ms.map(|heal| (heal - t0).max(0.0)));
    let ends = marks.iter().filter_map(|mark| mark.at_ms);
    let ends = ends.chain(spans.iter().map(|span| span.to));
    let longest = ends.fold(200.0, f64::max);
    let title = format!(
        "Recovery from fault {}: {} {}, from the moment it took effect",
        fault.id,
        fault.title(),
        fault.targets.join(" ")
    );
    let name = format!("recovery-{:02}", fault.id);
    let rows = (marks.len() + spans.len()) as i32;
    let frame = frame(14, THROUGHPUT_HEIGHT + GAP + rows * ROW, 110);
    let x = since_fault(&frame, longest * 0.12, longest);
    Plot::draw(name, title, frame, |canvas| {
        let healed = marks
            .iter()
            .find(|mark| mark.moment == MilestoneKind::Healed);
        let healed = healed.and_then(|mark| mark.at_ms).unwrap_or(longest);
        let fault_span = (x.at(0.0), x.at(healed));
        canvas.bar(
            fault_span,
            (frame.top, frame.bottom),
            fault.color().into(),
            0.1,
        );
        times(canvas, &x);
        draw_throughput(canvas, &x, success_times, t0, longest, rto.baseline);
        let mut y = frame.top + THROUGHPUT_HEIGHT + GAP + ROW / 2;
        for mark in &marks {
            row_name(canvas, mark.moment.name(), y);
            draw_mark(canvas, &x, fault, mark, y);
            y += ROW;
        }
        for span in &spans {
            row_name(canvas, &span.name, y);
            let (from, to) = (x.at(span.from), x.at(span.to));
            canvas.bar((from, to), (y - 5, y + 5), span.color, 1.0);
            let elapsed = duration(((span.to - span.from) * 1e3).round() / 1e3);
            canvas.label(elapsed, (to.max(from + 1) + 8, y), Font::SMALL, Side::Left);
            y += ROW;
        }
    })
}

fn row_name(canvas: &mut Canvas, name: &str, y: i32) {
    canvas.label(name, (canvas.frame.left - 12, y), Font::NAME, Side::Right);
}

/// Returns whether a milestone applies. Only a fault that hit the leader or a majority needs an election, and only one
/// that caused an outage has a first success.
fn is_shown(moment: MilestoneKind, rto: &Rto) -> bool {
    match moment {
        MilestoneKind::Detected | MilestoneKind::Elected => rto.due,
        MilestoneKind::FirstOkNew | MilestoneKind::FirstOkKept | MilestoneKind::FirstWrite => {
            !rto.below_resolution
        }
        _ => true,
    }
}

fn draw_mark(canvas: &mut Canvas, x: &Axis, fault: &FaultSummary, mark: &Milestone, y: i32) {
    let from = x.at(0.0);
    let Some(to) = mark.at_ms.map(|ms| x.at(ms)) else {
        let why = shortened(mark.reason.as_deref().unwrap_or("unknown"));
        return canvas.label(why, (from + 8, y), Font::SMALL, Side::Left);
    };
    let text = match (mark.moment, fault.effective_ms) {
        (MilestoneKind::Effective, Some(at)) => format!("t0, {} into the run", duration(at)),
        _ => mark.format_at(),
    };
    let color = match mark.moment {
        MilestoneKind::Effective => fault.color().into(),
        MilestoneKind::FirstFailed
        | MilestoneKind::FirstOkNew
        | MilestoneKind::FirstOkKept
        | MilestoneKind::FirstWrite => Color::Red,
        MilestoneKind::Detected => Color::Amber,
        MilestoneKind::Elected => Color::Pink,
        MilestoneKind::ThroughputBack | MilestoneKind::P99Back => Color::Blue,
        MilestoneKind::HealBegun | MilestoneKind::Healed => Color::Muted,
        MilestoneKind::Rejoined => Color::Green,
    };
    canvas.bar((from, to), (y - 1, y + 1), color, 0.55);
    canvas.dot((to, y), 5, color, 1.0);
    canvas.label(text, (to + 12, y), Font::NAME.size(11.5), Side::Left);
}

fn shortened(reason: &str) -> String {
    match reason.char_indices().nth(REASON_CHARS_MAX) {
        None => reason.to_owned(),
        Some((end, _)) => format!("{}...", reason[..end].trim_end()),
    }
}

/// Draws the client throughput around the fault, with the baseline for comparison.
fn draw_throughput(
    canvas: &mut Canvas,
    x: &Axis,
    success_times: &[u64],
    t0: f64,
    longest: f64,
    before: Option<Rate>,
) {
    let bin = (longest / BINS).max(20.0);
    let first = -(longest * 0.12 / bin).floor().min((t0 / bin).floor()) as i32;
    let count_in = |from: f64, to: f64| {
        let index_at = |ms: f64| success_times.partition_point(|at| (*at as f64) < (t0 + ms) * 1e6);
        index_at(to) - index_at(from)
    };
    let rates: Vec<(f64, f64)> = (first..(longest / bin).ceil() as i32)
        .map(|n| {
            let from = f64::from(n) * bin;
            (from, count_in(from, from + bin) as f64 * 1e3 / bin)
        })
        .collect();
    let baseline_rate = before.map(|rate| rate.ops_per_second);
    let all = rates.iter().map(|(_, rate)| *rate).chain(baseline_rate);
    let (left, right, top) = (canvas.frame.left, canvas.frame.right, canvas.frame.top);
    let floor = top + THROUGHPUT_HEIGHT;
    let y = Axis::new((0.0, all.fold(1.0, f64::max)), (floor, top));
    let mut steps: Vec<Point> = Vec::new();
    for (from, rate) in rates {
        let (height, end) = (y.at(rate), x.at(from + bin));
        // Merge adjacent bins of equal height into one step.
        match steps.last_mut() {
            Some(last) if last.1 == height => last.0 = end,
            _ => steps.extend([(x.at(from), height), (end, height)]),
        }
    }
    canvas.under(&steps, floor, Color::Blue);
    canvas.path(steps, Color::Blue, Line::Solid(2));
    row_name(canvas, "client throughput", top + THROUGHPUT_HEIGHT / 2);
    if let Some(baseline_rate) = baseline_rate {
        canvas.line(
            (left, y.at(baseline_rate)),
            (right, y.at(baseline_rate)),
            Color::Muted,
        );
        let text = format!("before: {}", rate(baseline_rate));
        canvas.label(
            text,
            (right + 8, y.at(baseline_rate)),
            Font::SMALL,
            Side::Left,
        );
    }
    canvas.line((left, floor), (right, floor), Color::Grid);
}

/// An interval that is drawn below the milestones.
struct Span {
    name: String,
    from: f64,
    to: f64,
    color: Color,
}

/// Returns the intervals until the targets served again, and the recovery phases that restarted servers reported.
fn spans(rto: &Rto, heal: Option<f64>) -> Vec<Span> {
    let Some(heal) = heal else {
        return Vec::new();
    };
    let mut spans = Vec::new();
    let mut push = |name: String, from: f64, elapsed: f64, color| {
        spans.push(Span {
            name,
            from,
            to: from + elapsed,
            color,
        });
    };
    for (name, elapsed) in [
        ("targets serve, new", rto.reconnect_new_ms),
        ("targets serve, kept", rto.reconnect_kept_ms),
    ] {
        if let Some(elapsed) = elapsed {
            push(name.into(), heal, elapsed, Color::Sky);
        }
    }
    for (node, recovery) in &rto.recovery {
        let mut from = heal;
        let is_top_level = |(phase, _): &(&str, f64)| Recovery::part_of(phase).is_none();
        for (phase, elapsed) in recovery.phases().filter(is_top_level) {
            push(format!("{node} {phase}"), from, elapsed, Color::Muted);
            from += elapsed;
        }
    }
    spans
}
