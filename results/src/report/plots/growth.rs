//! Plots cost against input size on log-log axes, with an n log n reference line for each curve.

use crate::amounts::{count, duration};
use crate::report::draw::{Axis, Color, Frame, Line, Plot};

const COLORS: [Color; 6] = [
    Color::Blue,
    Color::Red,
    Color::Green,
    Color::Amber,
    Color::Pink,
    Color::Sky,
];

/// A named series of input sizes and durations in seconds.
#[derive(Clone, Debug, PartialEq)]
pub struct Curve {
    pub name: String,
    /// The points in ascending order of size. Sizes must be at least 2.
    pub points: Vec<(u64, f64)>,
}

/// Plots the curves, each with a dashed n log n line through its first point. Returns `None` if there are no points.
pub fn growth(name: &str, title: &str, curves: &[Curve]) -> Option<Plot> {
    let points = || curves.iter().flat_map(|curve| &curve.points);
    points().next()?;
    let frame = Frame::new(42, 338, 40);
    let sizes = points().map(|(size, _)| *size as f64);
    let x = Axis::decades(sizes, (frame.left, frame.right));
    let y = Axis::decades(
        points().map(|(_, seconds)| *seconds),
        (frame.bottom, frame.top),
    );
    let point_at = |size: u64, seconds: f64| (x.at(size as f64), y.at(seconds));
    Some(Plot::draw(name, title, frame, |canvas| {
        let names = curves.iter().map(|curve| curve.name.as_str());
        let key: Vec<(&str, Color)> = names.zip(COLORS.into_iter().cycle()).collect();
        canvas.key(&key);
        canvas.columns(&x, x.powers_of_ten(), |size| count(size as u64));
        canvas.rows(&y, y.powers_of_ten(), |seconds| duration(seconds * 1e3));
        for (curve, (_, color)) in curves.iter().zip(key) {
            let Some((first, first_seconds)) = curve.points.first().copied() else {
                continue;
            };
            let unit_cost = first_seconds / n_log_n(first);
            let ideal = curve
                .points
                .iter()
                .map(|(size, _)| point_at(*size, unit_cost * n_log_n(*size)));
            canvas.path(ideal, color, Line::Dashed(1));
            let measured = curve
                .points
                .iter()
                .map(|(size, seconds)| point_at(*size, *seconds));
            canvas.path(measured.clone(), color, Line::Solid(2));
            for at in measured {
                canvas.dot(at, 3, color, 1.0);
            }
        }
    }))
}

/// Returns n log2 n.
pub fn n_log_n(size: u64) -> f64 {
    size as f64 * (size as f64).log2()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn curves_have_an_n_log_n_reference_and_need_at_least_one_point() {
        let curve = |points: &[(u64, f64)]| Curve {
            name: "cas-register".into(),
            points: points.to_vec(),
        };
        assert_eq!(growth("g", "growth", &[curve(&[])]), None);
        let points = [(1_000, 0.001), (10_000, 0.013), (20_000, 0.03)];
        let text = growth("g", "growth", &[curve(&points)]).unwrap().document();
        assert!(text.contains("cas-register"), "{text}");
        assert!(text.contains("10,000"), "{text}");
        assert!(text.contains("100 ms"), "{text}");
        let lines = text
            .lines()
            .filter(|line| line.contains("<polyline") && line.contains("s-blue"));
        assert_eq!(lines.count(), 2, "{text}");
    }
}
