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

pub mod secrets;
pub mod shell;
pub mod units;
pub mod yaml;

pub use shakedown_text::{input, shown, similar};

/// The version that the programs report. Those of the crates stay within 0.1, because their API is compatible.
pub const RELEASE: &str = "0.3.0";

#[cfg(test)]
mod tests {
    use super::RELEASE;

    #[test]
    fn the_wheel_and_the_changelog_have_the_version_of_the_programs() {
        assert!(
            include_str!("../../pyproject.toml").contains(&format!("\nversion = \"{RELEASE}\"\n"))
        );
        assert!(include_str!("../../CHANGELOG.md").contains(&format!("\n## {RELEASE}\n")));
    }

    #[test]
    fn binstall_asks_for_the_release_that_is_tagged() {
        let manifest = include_str!("../../harness/Cargo.toml");
        assert!(manifest.contains(&format!("/download/v{RELEASE}/shakedown-{RELEASE}-")));
        assert!(manifest.contains(&format!("bin-dir = \"shakedown-{RELEASE}-")));
    }
}
