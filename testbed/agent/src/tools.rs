//! Runs the host's external programs: `nft`, `tc`, `ip` and `unshare`.

use std::io::{ErrorKind, Read, Write};
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use testbed::remote::protocol::TOOL_TIMEOUT;
use testbed::{Error, Result};

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// Runs a program with `input` on its standard input, and returns its standard output. An error includes its standard
/// error. Blocks.
pub fn run(program: &str, args: &[&str], input: &str) -> Result<String> {
    PendingCommand::start(program, args)?.finish(input)
}

/// A started program that is waiting for its input. It does nothing without input, and exits if its parent does.
pub struct PendingCommand {
    /// The command line, for error messages.
    command: String,
    child: Child,
}

impl PendingCommand {
    pub fn start(program: &str, args: &[&str]) -> Result<Self> {
        let command = format!("{program} {}", args.join(" "));
        let started = Command::new(program)
            .args(args)
            // The `PATH` of a non-login shell may lack the system directories.
            .env(
                "PATH",
                "/usr/local/sbin:/usr/sbin:/sbin:/usr/local/bin:/usr/bin:/bin",
            )
            .env("LC_ALL", "C")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let child = started.map_err(|error| match error.kind() {
            ErrorKind::NotFound => Error::Unsupported(format!("the program {program} is missing")),
            _ => failed(&command, &error.to_string()),
        })?;
        Ok(Self { command, child })
    }

    /// Sends the input and waits for the program to exit, like [`run`].
    pub fn finish(mut self, input: &str) -> Result<String> {
        let command = std::mem::take(&mut self.command);
        let failed = |what: &str| failed(&command, what);
        // Read both pipes concurrently, because a full pipe would block the program.
        let stdout_reader = reader(self.child.stdout.take());
        let stderr_reader = reader(self.child.stderr.take());
        if let Some(mut stdin) = self.child.stdin.take() {
            match stdin.write_all(input.as_bytes()) {
                // It exited before reading all input. Its standard error explains why.
                Err(error) if error.kind() == ErrorKind::BrokenPipe => {}
                written => written.map_err(|error| failed(&error.to_string()))?,
            }
        }
        let deadline = Instant::now() + TOOL_TIMEOUT;
        let status = loop {
            let exited = self.child.try_wait();
            match exited.map_err(|error| failed(&error.to_string()))? {
                Some(status) => break status,
                None if Instant::now() >= deadline => {
                    return Err(failed(&format!("timed out after {TOOL_TIMEOUT:?}")));
                }
                None => std::thread::sleep(POLL_INTERVAL),
            }
        };
        let text = |reader: JoinHandle<String>| reader.join().unwrap_or_default();
        if status.success() {
            Ok(text(stdout_reader))
        } else {
            Err(failed(text(stderr_reader).trim()))
        }
    }
}

impl Drop for PendingCommand {
    fn drop(&mut self) {
        // A child that has already been reaped is not signalled.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn failed(command: &str, what: &str) -> Error {
    Error::Failed(format!("{command}: {what}"))
}

fn reader(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<String> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            // Keep partial output after a read error.
            let _ = pipe.read_to_end(&mut bytes);
        }
        String::from_utf8_lossy(&bytes).into_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_and_errors_of_a_program_are_returned() {
        assert_eq!(run("cat", &[], "abc").unwrap(), "abc");
        let long = "x".repeat(1 << 20);
        assert_eq!(run("cat", &[], "").unwrap(), "");
        assert_eq!(
            run("head", &["-c", "1000000", "/dev/zero"], &long)
                .unwrap()
                .len(),
            1_000_000
        );
        let error = run("ls", &["/no/such/place"], "").unwrap_err().to_string();
        assert!(error.starts_with("ls /no/such/place: "), "{error}");
        let error = run("no-such-program-at-all", &[], "").unwrap_err();
        assert_eq!(
            error.to_string(),
            "the program no-such-program-at-all is missing"
        );
    }
}
