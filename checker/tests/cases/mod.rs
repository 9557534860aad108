//! The number of random histories that property tests check.

/// Returns `usual`, or the value of `SHAKEDOWN_HISTORIES` if that is larger.
pub fn cases(usual: u64) -> u64 {
    let wanted = std::env::var("SHAKEDOWN_HISTORIES");
    wanted.map_or(usual, |wanted| {
        usual.max(wanted.parse().expect("SHAKEDOWN_HISTORIES is a number"))
    })
}
