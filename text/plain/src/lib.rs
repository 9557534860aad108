//! Text handling for `shakedown-judge`: escaping user-provided text for display and, with the `input` feature, reading
//! it.

#[doc(hidden)]
mod compat;
#[cfg(feature = "input")]
pub mod input;
pub mod shown;
#[cfg(feature = "input")]
pub mod similar;
#[doc(hidden)]
pub mod units;
