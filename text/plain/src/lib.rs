//! Text handling for `shakedown-judge`: escaping user-provided text for display and, with the `input` feature, reading
//! it.

#[cfg(feature = "input")]
pub mod input;
pub mod shown;
#[cfg(feature = "input")]
pub mod similar;
pub mod units;
