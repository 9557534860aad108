//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them.

pub(crate) mod root {
    pub use crate::{DiskFault as Trouble, TornWrite as Tear};
}
