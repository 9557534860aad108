//! Records the calls that the disk has refused although ext4 accepts them. A store that fails afterwards may be correct.

use nix::libc;
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The first refusal of a call that ext4 accepts.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Refusal {
    /// The call, such as `ioctl(FS_IOC_GETVERSION)`.
    pub call: String,
    /// Its file, relative to the disk's root.
    pub path: String,
    /// The error that the caller received.
    pub errno: i32,
    /// Whether the call would have changed what is stored or what is durable. Programs routinely do without the others.
    pub affects_data: bool,
    /// The time since the refusal. Unlike a timestamp, it does not depend on the clock of the disk's machine.
    pub age: Duration,
}

/// A call that ext4 accepts.
#[derive(Clone, Copy)]
pub struct Call {
    name: &'static str,
    affects_data: bool,
}

impl Call {
    /// A query, a hint or an optimization.
    pub const fn optional(name: &'static str) -> Self {
        let affects_data = false;
        Self { name, affects_data }
    }

    /// A call that changes what is stored or what is durable.
    pub const fn essential(name: &'static str) -> Self {
        let affects_data = true;
        Self { name, affects_data }
    }
}

/// The first refusal of each call, oldest first.
#[derive(Default)]
pub struct Refusals(Vec<(Instant, Refusal)>);

impl Refusals {
    pub fn record(&mut self, call: Call, path: Option<PathBuf>, errno: i32) {
        if self.0.iter().all(|(_, known)| known.call != call.name) {
            let path = path.map_or("a file without a name".into(), |path| {
                let path = if path.as_os_str().is_empty() {
                    ".".into()
                } else {
                    path
                };
                path.display().to_string()
            });
            let refusal = Refusal {
                call: call.name.into(),
                path,
                errno,
                affects_data: call.affects_data,
                age: Duration::ZERO,
            };
            self.0.push((Instant::now(), refusal));
        }
    }

    pub fn list(&self) -> Vec<Refusal> {
        let with_age = |(since, refusal): &(Instant, Refusal)| Refusal {
            age: since.elapsed(),
            ..refusal.clone()
        };
        self.0.iter().map(with_age).collect()
    }
}

/// Returns whether an error of the backing file system means that it lacks a feature.
pub fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EOPNOTSUPP)
}
