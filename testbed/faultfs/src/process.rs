//! Identifies the process behind a request, to distinguish a retry from a restart, and a live caller from a killed one.

use std::{fs, io};

/// A process. The start time distinguishes it from a later one with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pid: u32,
    start_ticks: u64,
}

impl Process {
    /// Returns the process that a thread belongs to, or `None` if `/proc` does not show it. FUSE requests name the thread.
    pub fn from_thread(thread: u32) -> Option<Self> {
        let status = fs::read(format!("/proc/{thread}/status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        let pid = status.lines().find_map(|line| line.strip_prefix("Tgid:"))?;
        Self::running(pid.trim().parse().ok()?)
    }

    pub fn has_exited(self) -> bool {
        Self::running(self.pid) != Some(self)
    }

    /// Returns the process with this id, unless it is a zombie.
    fn running(pid: u32) -> Option<Self> {
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The command name, field 2 in proc_pid_stat(5), may contain spaces and parentheses.
        let fields = Vec::from_iter(stat.rsplit_once(')')?.1.split_whitespace());
        let field = |number: usize| fields.get(number - 3).copied();
        let (state, threads, start_ticks) = (field(3)?, field(20)?, field(22)?.parse().ok()?);
        // The main thread is also a zombie if it exits before the others.
        let is_zombie = matches!(state, "Z" | "X") && matches!(threads, "0" | "1");
        (!is_zombie).then_some(Self { pid, start_ticks })
    }
}

/// Returns whether one of these signals is pending for a thread, which then handles it before it runs any more of its own
/// code. Also returns true if the thread no longer exists.
pub fn has_signal_pending(thread: u32, signals: &[i32]) -> bool {
    let status = match fs::read(format!("/proc/{thread}/status")) {
        Ok(status) => status,
        // FUSE reports 0 for a thread outside of this pid namespace.
        Err(error) => return thread != 0 && error.kind() == io::ErrorKind::NotFound,
    };
    let signal_mask = signals
        .iter()
        .fold(0, |set, signal| set | 1 << (signal - 1));
    String::from_utf8_lossy(&status)
        .lines()
        .filter_map(|line| {
            line.strip_prefix("SigPnd:")
                .or(line.strip_prefix("ShdPnd:"))
        })
        .any(|set| u64::from_str_radix(set.trim(), 16).is_ok_and(|set| set & signal_mask != 0))
}
