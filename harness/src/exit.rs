//! The exit codes of all commands, and the errors that abort a command without a verdict.

use results::MachineFailure;
use std::fmt;
use std::path::Path;

/// Everything that was asked for was judged, and passed.
pub const VALID: u8 = 0;
/// A violation was proved.
pub const INVALID: u8 = 1;
/// Something that was asked for did not run, or was not decided.
pub const UNKNOWN: u8 = 2;
/// The command line, the spec or an input file is wrong.
pub const USAGE: u8 = 254;
/// The harness itself failed.
pub const HARNESS: u8 = 255;

/// The list of exit codes in `--help`.
pub const HELP: &str = "Exit codes:
  0    valid: everything that was asked for was judged, and passed
  1    invalid: a violation was proved
  2    unknown: something that was asked for was not judged
  3    a stated threshold was missed
  254  bad usage: command line, spec or input file
  255  the harness itself failed
If several apply, the order of precedence is 1, 255, 3, 2, 0.";

/// An error that aborts a command without a verdict.
#[derive(Debug)]
pub enum Failure {
    /// The user's input is wrong; the text names the field, file or node.
    Usage(anyhow::Error),
    /// The harness or its environment failed.
    Harness(anyhow::Error),
}

pub type Result<T> = std::result::Result<T, Failure>;

impl Failure {
    pub fn usage(text: impl fmt::Display) -> Self {
        Failure::Usage(anyhow::anyhow!("{text}"))
    }

    pub fn harness(text: impl fmt::Display) -> Self {
        Failure::Harness(anyhow::anyhow!("{text}"))
    }

    /// Prefixes the message with the subject that it is about.
    pub fn context(self, what: impl fmt::Display) -> Self {
        match self {
            Failure::Usage(_) => Failure::usage(format!("{what}: {self}")),
            Failure::Harness(error) if error.is::<MachineFailure>() => {
                Failure::Harness(error.context(what.to_string()))
            }
            Failure::Harness(_) => Failure::harness(format!("{what}: {self}")),
        }
    }

    /// Marks it as the consequence of a failure of the machine.
    pub fn caused_by(self, cause: MachineFailure) -> Self {
        let (Failure::Usage(error) | Failure::Harness(error)) = self;
        Failure::Harness(error.context(cause))
    }

    /// Returns the failure of the machine that has caused it. It then says nothing about the store or the test.
    pub fn machine_failure(&self) -> Option<&MachineFailure> {
        let (Failure::Usage(error) | Failure::Harness(error)) = self;
        error.downcast_ref()
    }

    pub fn code(&self) -> u8 {
        match self {
            Failure::Usage(_) => USAGE,
            Failure::Harness(_) if self.machine_failure().is_some() => UNKNOWN,
            Failure::Harness(_) => HARNESS,
        }
    }
}

/// Converts an error into a [`Failure`] whose message starts with a path.
pub trait At<T> {
    /// Reports a usage error: the user named the path or has to fix the file.
    fn usage_at(self, path: &Path) -> Result<T>;
    /// Reports a harness failure.
    fn harness_at(self, path: &Path) -> Result<T>;
}

impl<T, E: fmt::Display> At<T> for std::result::Result<T, E> {
    fn usage_at(self, path: &Path) -> Result<T> {
        self.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
    }

    fn harness_at(self, path: &Path) -> Result<T> {
        self.map_err(|error| Failure::harness(format!("{}: {error}", path.display())))
    }
}

/// Any error that is not explicitly a usage error is a harness failure.
impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Failure::Harness(error.into())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Failure::Usage(error) | Failure::Harness(error)) = self;
        let mut message = error.to_string();
        // The errors of our libraries quote their causes, because they are also printed on their own.
        for cause in error.chain().skip(1).map(ToString::to_string) {
            if !message.ends_with(&cause) {
                message = format!("{message}: {cause}");
            }
        }
        f.write_str(&message)
    }
}

/// Returns the result of a command, unless it failed after it had recorded a violation. The error is then only reported, because a
/// proved violation outranks it.
pub fn unless_violated(result: Result<u8>, is_violated: impl FnOnce() -> bool) -> Result<u8> {
    match result {
        Err(failure) if is_violated() => {
            let message = failure.to_string();
            eprintln!("shakedown: {}", text::shown::lines(&message));
            eprintln!("shakedown: a violation had been proved before this error");
            Ok(INVALID)
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_printed_once_whether_or_not_its_error_quotes_it() {
        let cause = || std::io::Error::other("disk on fire");
        let quoting = results::Error::Io {
            verb: "write",
            path: "a".into(),
            source: cause(),
        };
        let failure = Failure::from(quoting).context("run 1");
        assert_eq!(failure.to_string(), "run 1: cannot write a: disk on fire");
        let failure = Failure::from(anyhow::Error::from(cause()).context("cannot write a"));
        assert_eq!(failure.to_string(), "cannot write a: disk on fire");
    }

    #[test]
    fn a_violation_outranks_a_later_error() {
        let code = |is_violated| {
            let result = unless_violated(Err(Failure::harness("disk full")), || is_violated);
            result.unwrap_or_else(|failure| failure.code())
        };
        assert_eq!([code(true), code(false)], [INVALID, HARNESS]);
    }

    #[test]
    fn a_library_error_is_a_harness_failure() {
        let failure: Failure = std::io::Error::other("disk on fire").into();
        assert_eq!(
            (failure.code(), failure.to_string().as_str()),
            (255, "disk on fire")
        );
    }
}
