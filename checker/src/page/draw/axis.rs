//! Maps values to pixel coordinates and chooses tick marks.

/// A mapping from a range of values to a range of pixels. Values outside the range are clamped.
#[derive(Clone, Copy, Debug)]
pub struct Axis {
    values: (f64, f64),
    pixels: (i32, i32),
    /// The scale function, such as the identity or a logarithm.
    scale: fn(f64) -> f64,
}

impl Axis {
    /// Creates a linear axis that maps `values.0` to `pixels.0` and `values.1` to `pixels.1`.
    pub fn new(values: (f64, f64), pixels: (i32, i32)) -> Self {
        Self {
            values,
            pixels,
            scale: |value| value,
        }
    }

    /// Sets the scale function, which must be increasing, such as a logarithm.
    pub fn by(self, scale: fn(f64) -> f64) -> Self {
        Self { scale, ..self }
    }

    /// Creates a logarithmic axis that covers `values` and starts and ends at a power of ten.
    pub fn decades(values: impl Iterator<Item = f64>, pixels: (i32, i32)) -> Self {
        let (low, high) = values.fold((f64::INFINITY, f64::NEG_INFINITY), |(low, high), value| {
            (low.min(value), high.max(value))
        });
        let from = low.max(1e-9).log10().floor();
        let to = high.max(1e-9).log10().ceil().max(from + 1.0);
        Self::new((10f64.powf(from), 10f64.powf(to)), pixels).by(f64::log10)
    }

    pub fn at(&self, value: f64) -> i32 {
        let [from, to, value] = [self.values.0, self.values.1, value].map(self.scale);
        let fraction = ((value - from) / (to - from)).clamp(0.0, 1.0);
        self.pixels.0 + (fraction * f64::from(self.pixels.1 - self.pixels.0)).round() as i32
    }

    /// Returns ticks at multiples of a round number that divide the axis into at most `parts` intervals.
    pub fn steps(&self, parts: u32) -> Vec<f64> {
        self.multiples(round_step(self.values.1 - self.values.0, parts))
    }

    fn multiples(&self, step: f64) -> Vec<f64> {
        let (from, to) = self.values;
        // Compute 3 / 5 rather than 3 * 0.2, which is 0.6000000000000001.
        let nth = |n: i64| {
            if step < 1.0 {
                n as f64 / (1.0 / step).round()
            } else {
                n as f64 * step
            }
        };
        let first = (from / step).ceil() as i64;
        (first..)
            .map(nth)
            .take_while(|value| *value <= to)
            .collect()
    }

    pub fn powers_of_ten(&self) -> Vec<f64> {
        let [from, to] = [self.values.0, self.values.1].map(f64::log10);
        // The logarithm of an exact power of ten may be slightly off an integer.
        let powers = (from - 1e-9).ceil() as i32..=(to + 1e-9).floor() as i32;
        powers.map(|power| 10f64.powi(power)).collect()
    }
}

/// Returns the smallest step of 1, 2 or 5 times a power of ten that divides `span` into at most `parts` intervals.
fn round_step(span: f64, parts: u32) -> f64 {
    let min_step = span / f64::from(parts);
    let magnitude = 10f64.powf(min_step.log10().floor());
    let steps = [1.0, 2.0, 5.0].map(|n| n * magnitude);
    let smallest_step = steps.into_iter().find(|step| *step >= min_step);
    smallest_step.unwrap_or(10.0 * magnitude)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ends_of_an_axis_are_those_of_its_pixels() {
        let axis = Axis::new((0.0, 50.0), (110, 10));
        assert_eq!(
            [0.0, 25.0, 50.0, 70.0].map(|v| axis.at(v)),
            [110, 60, 10, 10]
        );
        assert_eq!(axis.steps(5), [0.0, 10.0, 20.0, 30.0, 40.0, 50.0]);
    }

    #[test]
    fn steps_are_round_and_few() {
        assert_eq!(round_step(60.0, 12), 5.0);
        assert_eq!(round_step(61.0, 12), 10.0);
        assert_eq!(round_step(0.9, 10), 0.1);
        assert_eq!(round_step(7.0, 10), 1.0);
        let short = Axis::new((0.5, 1.5), (0, 100));
        assert_eq!(short.steps(6), [0.6, 0.8, 1.0, 1.2, 1.4]);
    }

    #[test]
    fn decades_reach_from_one_power_of_ten_to_another() {
        let axis = Axis::decades([20.0, 4_000.0].into_iter(), (0, 90));
        assert_eq!([10.0, 100.0, 10_000.0].map(|v| axis.at(v)), [0, 30, 90]);
        assert_eq!(axis.powers_of_ten(), [10.0, 100.0, 1_000.0, 10_000.0]);
        let small = Axis::decades([0.001, 0.002].into_iter(), (0, 1));
        assert_eq!(small.powers_of_ten().len(), 2);
    }
}
