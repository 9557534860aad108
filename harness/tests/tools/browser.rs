//! Finds the browser in which tests display pages.

use super::skip;
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Returns the command line of an installed browser in headless mode. If there is none, reports a skipped test and
/// returns `None`.
pub fn command_line() -> Option<Vec<&'static str>> {
    let starts = |name: &&&str| {
        let mut version = Command::new(name);
        version.arg("--version");
        let version = version.stdout(Stdio::null()).stderr(Stdio::null());
        version.status().is_ok_and(|status| status.success())
    };
    let Some(name) = BROWSERS.iter().find(starts) else {
        skip(&format!("no browser is installed: {}", BROWSERS.join(", ")));
        return None;
    };
    let mut line = vec![
        *name,
        "--headless",
        "--disable-gpu",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        "--no-first-run",
    ];
    // The browser refuses to start as root with its sandbox enabled.
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    line.extend(is_root.then_some("--no-sandbox"));
    Some(line)
}
