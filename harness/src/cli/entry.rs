//! The entry point of `shakedown`: parses the arguments, runs a command, and reports errors.

use super::Cli;
use crate::exit;
use crate::run::environment::vagrant;
use clap::Parser;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU8, Ordering};
use text::shown;

/// Runs the command in the arguments of this process.
pub fn main() -> ExitCode {
    if let Some(result) = systems::library::run_if_requested() {
        let result = result.inspect_err(|error| report(&error.to_string()));
        return result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    install_output_error_hook();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // Printing fails only if the output is closed.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() {
                exit::USAGE
            } else {
                exit::VALID
            });
        }
    };
    let outcome = catch_unwind(AssertUnwindSafe(|| super::run(cli)));
    vagrant::halt_started_machines();
    match (outcome, OUTPUT_FAILURE.load(Ordering::Relaxed)) {
        (Ok(Ok(code)), _) => ExitCode::from(code),
        (Ok(Err(failure)), _) => {
            report(&failure.to_string());
            ExitCode::from(failure.code())
        }
        (Err(panic), 0) => resume_unwind(panic),
        (Err(_), code) => ExitCode::from(code),
    }
}

/// Maximum length of a line of an error message, which may quote input of any size.
const MAX_ERROR_LINE_CHARS: usize = 4_000;

/// Prints an error. If that fails, the exit code still reports the failure.
fn report(message: &str) {
    let message = text::secrets::redact(message);
    let lines: Vec<_> = message
        .split('\n')
        .map(|line| shown::abbreviate(line, MAX_ERROR_LINE_CHARS))
        .collect();
    let _ = writeln!(
        std::io::stderr(),
        "shakedown: {}",
        shown::lines(&lines.join("\n"))
    );
}

/// The exit code that a shell reports for a program killed by SIGPIPE.
const CLOSED_PIPE: u8 = 128 + 13;

/// The exit code after printing has failed, or 0.
static OUTPUT_FAILURE: AtomicU8 = AtomicU8::new(0);

/// Installs a panic hook for failures of `println!`. A closed pipe, as in `shakedown list | head`, exits silently like
/// other Unix programs. Other write errors, such as a full disk, are harness failures. The main thread still unwinds,
/// so cleanup runs.
fn install_output_error_hook() {
    let default_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.payload().downcast_ref::<String>();
        let Some(text) = text.filter(|text| text.starts_with("failed printing to std")) else {
            return default_hook(panic);
        };
        let code = if text.contains("Broken pipe") {
            CLOSED_PIPE
        } else {
            report(text);
            exit::HARNESS
        };
        OUTPUT_FAILURE.store(code, Ordering::Relaxed);
        // A panic in another thread would not terminate the program.
        if std::thread::current().name() != Some("main") {
            std::process::exit(code.into());
        }
    }));
}
