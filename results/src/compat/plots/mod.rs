//! The plots of sweeps up to 0.2.0. No page has them any more.

mod cost;
mod durations;
mod scale;

pub use crate::amounts::format_interval;
pub use cost::costs;
pub use durations::{durations, phases};
pub use scale::Mark;

use crate::report::draw::{Axis, Color, Frame};

const FRAME: Frame = Frame::new(46, 248, 46);

/// Returns the colour of a curve. Colours repeat after five curves.
fn color(curve: usize) -> Color {
    const COLORS: [Color; 5] = [
        Color::Blue,
        Color::Amber,
        Color::Green,
        Color::Pink,
        Color::Sky,
    ];
    COLORS[curve % COLORS.len()]
}

/// Returns the legend. A curve without a name is labelled as the measurement.
fn key<'a>(curves: impl Iterator<Item = &'a str>) -> Vec<(&'a str, Color)> {
    let named = |(at, name): (usize, &'a str)| match name {
        "" => ("measured", color(at)),
        name => (name, color(at)),
    };
    curves.enumerate().map(named).collect()
}

/// Returns a vertical axis for these values, with a margin above the highest.
fn up_to(values: impl Iterator<Item = f64>) -> Axis {
    let max = values.filter(|value| value.is_finite()).fold(0.0, f64::max);
    FRAME.y(0.0, if max > 0.0 { max * 1.12 } else { 1.0 })
}

#[cfg(test)]
mod tests {
    use crate::compat::sweep::synthetic::Synthetic;
    use crate::report::plots::Plot;
    use crate::sweep::{Scenario, Target, WaitTime, analyse};

    fn count(plot: &Plot, what: &str) -> usize {
        plot.inline().matches(what).count()
    }

    #[test]
    fn every_recovery_is_a_point() {
        let sweep = Synthetic::default().sweep();
        let findings = analyse(&sweep, Target::default());
        let chart = &findings.charts[0];
        let points: usize = chart
            .curves
            .iter()
            .flat_map(|curve| &curve.places)
            .map(|curve_cell| curve_cell.points.len())
            .sum();
        let plot = super::durations(chart, &[]);
        assert!(points >= 240);
        assert_eq!(count(&plot, "<circle"), points);
        assert!(plot.inline().contains("never\n"));
    }

    #[test]
    fn censored_recoveries_are_marked_and_not_omitted() {
        let mut sweep = Synthetic::default().sweep();
        let killed = |cell: &&crate::sweep::Cell| cell.scenario == Scenario::KillFollower;
        let cell = sweep.cells.iter().find(killed).unwrap().number;
        for repeat in sweep
            .repeats
            .iter_mut()
            .filter(|repeat| repeat.cell == cell)
        {
            repeat.recoveries[0].restart = Some(WaitTime::LongerThanMs(700.0));
        }
        let findings = analyse(&sweep, Target::default());
        let plot = super::durations(&findings.charts[0], &[]);
        assert_eq!(count(&plot, "<polygon"), 20);
    }

    #[test]
    fn a_sweep_with_few_runs_can_be_plotted() {
        let mut sweep = Synthetic::default().sweep();
        sweep.repeats.truncate(25);
        let findings = analyse(&sweep, Target::default());
        for chart in &findings.charts {
            super::durations(chart, &[]);
            super::phases(chart);
        }
        super::costs(&findings.costs);
        super::costs(&[]);
    }
}
