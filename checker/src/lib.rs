//! Re-exports [`shakedown_judge`] with all features enabled, for the other crates of this workspace. The sources are in
//! `judge/src`.

pub use shakedown_judge::*;
