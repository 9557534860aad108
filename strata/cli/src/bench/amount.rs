//! Parses the flags whose name has a unit, so that `--seconds 90` and `--seconds 1.5m` are the same.

use std::ops::RangeBounds;
pub use text::units::Unit;

/// Returns the parser of a flag that counts `unit`, within `range`.
pub fn amount<T: TryFrom<u64>>(
    unit: Unit,
    range: impl RangeBounds<u64> + std::fmt::Debug + Clone,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| {
        let count = unit.count(text)?;
        let number = T::try_from(count).ok().filter(|_| range.contains(&count));
        number.ok_or_else(|| format!("{count} is not in {range:?}"))
    }
}
