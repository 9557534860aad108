//! Parses text that users provide, and displays it safely.
//!
//! | module | purpose |
//! |---|---|
//! | [`input`] | reads histories, which may be compressed or UTF-16, and configuration files |
//! | [`yaml`] | parses configuration files, with errors that give the line, column, field and expected value |
//! | [`shown`] | escapes text for terminals, XML, Markdown and GitHub workflow commands |
//! | [`secrets`] | replaces secrets by references, and finds them in what servers write |
//! | [`similar`] | suggests a known name for a misspelled one |
//! | [`shell`] | splits and quotes command-line arguments |
//! | [`units`] | parses sizes and durations with units |
//!
//! This crate is independent of histories and tests. All code that reads a user's file or displays user-provided text
//! goes through it.
//!
//! The checker needs only a part of it, and other projects build the checker. The feature `input` therefore adds [`input`] and
//! [`similar`], and `settings` adds the rest.

#[cfg(feature = "input")]
pub mod input;
#[cfg(feature = "settings")]
pub mod secrets;
#[cfg(feature = "settings")]
pub mod shell;
pub mod shown;
#[cfg(feature = "input")]
pub mod similar;
pub mod units;
#[cfg(feature = "settings")]
pub mod yaml;

/// The version of all packages and programs.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");
