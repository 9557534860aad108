//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them.

#[cfg(feature = "input")]
pub(crate) mod input {
    pub use crate::input::{MAX_CONFIG_BYTES as SETTINGS_MAX, read_config as settings};
}

pub(crate) mod shown {
    pub use crate::shown::{abbreviate as short, capitalize as capital, inline as word};
}

#[cfg(feature = "input")]
pub(crate) mod similar {
    pub use crate::similar::closest as to;
}
