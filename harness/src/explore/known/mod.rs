//! Known findings: violations that a team has accepted, and trade-offs that a store documents. They do not fail an exploration.
//!
//! While a finding is believed to be there, the search mostly leaves out its trigger. Its reproducer shows when it is fixed.
//!
//! | module | job |
//! |---|---|
//! | `file` | the file that a team commits, and the reproducers beside it |
//! | `validation` | refuses an entry with an unknown word, or that would match nearly everything |
//! | `avoidance` | what a round leaves out |
//! | `matching` | whether a violation is known, or which run would decide that |
//! | `trade_offs` | whether a run shows nothing but a documented trade-off |

pub(super) mod avoidance;
pub(crate) mod file;
pub(super) mod matching;
pub(crate) mod trade_offs;
mod validation;
