//! The number of random histories that property tests check.

/// Returns `default_count`, or the value of `SHAKEDOWN_HISTORIES` if that is larger.
pub fn cases(default_count: u64) -> u64 {
    let configured = std::env::var("SHAKEDOWN_HISTORIES");
    configured.map_or(default_count, |configured| {
        default_count.max(configured.parse().expect("SHAKEDOWN_HISTORIES is a number"))
    })
}
