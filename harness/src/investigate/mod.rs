//! What follows a failure: [`shrink`] makes its run smaller, [`bisect`] finds the version that introduced it, and
//! [`evidence`] packs it for a bug report.

pub(crate) mod bisect;
pub(crate) mod evidence;
pub(crate) mod shrink;
