//! Which checkpoint interval meets a target: [`controlled`] says what the trials of a design come to, [`tested`] what is known
//! of each variant, [`answer`] which setting follows. [`model`] is a line through the recoveries, for what is computed beyond them.

mod answer;
mod beyond;
mod controlled;
mod model;
mod tested;

pub use answer::{Answer, Choice, Outcome, Tried, two_digits};
pub use beyond::Beyond;
pub use controlled::Controlled;
pub use model::Model;
pub use tested::{Miss, Tested};
