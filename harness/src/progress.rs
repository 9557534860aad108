//! Shows progress during a run: a single updating line on a terminal, and periodic lines elsewhere. Progress goes to
//! standard error, because standard output is for results.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;
use std::io::IsTerminal;
use std::sync::Arc;
use std::time::{Duration, Instant};
use text::shown;

/// Interval between lines when standard error is not a terminal.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// Prints a warning about the user's input, also with `--quiet`. Input is checked many times, but each warning appears once.
pub(crate) fn warn(text: &str) {
    static PRINTED: Mutex<Vec<String>> = Mutex::new(Vec::new());
    let mut printed = PRINTED.lock();
    if !testbed::netns::is_reexecuted() && !printed.iter().any(|earlier| earlier == text) {
        printed.push(text.to_owned());
        eprintln!("warning: {}", shown::lines(&shown::inline(text)));
    }
}

/// The values shown in the progress line. Those that are `None` are omitted.
#[derive(Clone, Debug, Default)]
pub struct ProgressState {
    pub elapsed: Option<Duration>,
    pub total: Option<Duration>,
    pub ops_per_second: Option<f64>,
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
    pub faults: Vec<String>,
    pub fault_number: Option<(u32, u32)>,
    pub leader: Option<String>,
}

/// Shows progress; cheap to clone and to call often.
#[derive(Clone)]
pub struct Progress {
    bar: Option<ProgressBar>,
    heartbeat: Arc<Mutex<Heartbeat>>,
    quiet: bool,
}

#[derive(Default)]
struct Heartbeat {
    phase: String,
    last: Option<Instant>,
}

impl Progress {
    /// Creates a display. With `quiet`, it shows nothing.
    pub fn new(quiet: bool) -> Self {
        let terminal = std::io::stderr().is_terminal()
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        let bar = (terminal && !quiet).then(|| {
            let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
            bar.set_style(
                ProgressStyle::with_template("{spinner} {prefix:<8} {wide_msg}")
                    .expect("a constant template"),
            );
            bar.enable_steady_tick(Duration::from_millis(120));
            bar
        });
        Self {
            bar,
            heartbeat: Arc::default(),
            quiet,
        }
    }

    /// Announces the start of a phase.
    pub fn phase(&self, name: &str, what: &str) {
        let what = &*shown::inline(what);
        let mut heartbeat = self.heartbeat.lock();
        heartbeat.phase = name.to_owned();
        heartbeat.last = Some(Instant::now());
        match &self.bar {
            Some(bar) => {
                bar.set_prefix(name.to_owned());
                bar.set_message(what.to_owned());
            }
            None if !self.quiet => eprintln!("{name}: {what}"),
            None => {}
        }
    }

    /// Returns the name of the current phase.
    pub(crate) fn current_phase(&self) -> String {
        self.heartbeat.lock().phase.clone()
    }

    /// Updates the progress line from the current state.
    pub fn update(&self, now: &ProgressState) {
        self.show(now.line());
    }

    /// Sets the progress line to arbitrary text.
    pub fn show(&self, line: String) {
        match &self.bar {
            Some(bar) => bar.set_message(line),
            None if self.quiet => {}
            None => {
                let mut heartbeat = self.heartbeat.lock();
                if heartbeat
                    .last
                    .is_none_or(|last| last.elapsed() >= HEARTBEAT)
                {
                    heartbeat.last = Some(Instant::now());
                    eprintln!("{}: {line}", heartbeat.phase);
                }
            }
        }
    }

    /// Prints a permanent line.
    pub fn note(&self, line: &str) {
        let line = &*shown::lines(line);
        match &self.bar {
            Some(bar) => bar.suspend(|| eprintln!("{line}")),
            None if !self.quiet => eprintln!("{line}"),
            None => {}
        }
    }

    /// Clears the progress line.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

impl ProgressState {
    fn line(&self) -> String {
        let mut parts = Vec::new();
        match (self.elapsed, self.total) {
            // The load continues until the last planned fault has been healed.
            (Some(elapsed), Some(total)) if elapsed.as_secs() > total.as_secs() => {
                parts.push(format!(
                    "{}/{} s, finishing the faults",
                    elapsed.as_secs(),
                    total.as_secs()
                ))
            }
            (Some(elapsed), Some(total)) => {
                parts.push(format!("{}/{} s", elapsed.as_secs(), total.as_secs()))
            }
            (Some(elapsed), None) => parts.push(format!("{} s", elapsed.as_secs())),
            _ => {}
        }
        if let Some(rate) = self.ops_per_second {
            parts.push(format!("{rate:.0} ops/s"));
        }
        parts.push(format!(
            "ok {} fail {} info {}",
            self.ok, self.fail, self.info
        ));
        if let Some((number, of)) = self.fault_number {
            parts.push(format!("fault {number}/{of}"));
        }
        parts.push(match self.faults.as_slice() {
            [] => "no fault active".into(),
            faults => faults.join(", "),
        });
        parts.push(format!(
            "leader {}",
            self.leader.as_deref().unwrap_or("unknown")
        ));
        parts.join("  ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_shows_the_active_faults_and_the_leader() {
        let now = ProgressState {
            elapsed: Some(Duration::from_secs(12)),
            total: Some(Duration::from_secs(60)),
            ops_per_second: Some(498.7),
            ok: 10,
            fail: 2,
            info: 1,
            faults: vec!["kill n3".into()],
            fault_number: Some((4, 22)),
            leader: Some("n2".into()),
        };
        assert_eq!(
            now.line(),
            "12/60 s  499 ops/s  ok 10 fail 2 info 1  fault 4/22  kill n3  leader n2"
        );
    }
}
