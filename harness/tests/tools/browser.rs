//! The browser that tests show pages in.

use super::skip;
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};

const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// The browser that is installed, with the arguments for showing a page of ours to nobody; `None`, and says so, where
/// there is none.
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
    // Without it, it won't start for root.
    let is_root = std::fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0);
    line.extend(is_root.then_some("--no-sandbox"));
    Some(line)
}
