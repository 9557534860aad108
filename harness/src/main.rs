//! See [`harness`].

use clap::Parser;
use harness::{cli::Cli, exit, run::vagrant};
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;
use std::sync::atomic::{AtomicU8, Ordering};
use text::shown;

/// That of the program `strata`, because this one is a server as well: see there.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    end_quietly_when_nobody_reads();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            // Printing can fail only when nobody reads.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() {
                exit::USAGE
            } else {
                exit::VALID
            });
        }
    };
    let ended = catch_unwind(AssertUnwindSafe(|| harness::cli::run(cli)));
    vagrant::leave_as_found();
    match (ended, OUTPUT_FAILURE.load(Ordering::Relaxed)) {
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

/// Prints an error. If that fails, the exit code still tells what happened.
fn report(message: &str) {
    let lines: Vec<_> = message
        .split('\n')
        .map(|line| shown::short(line, MAX_ERROR_LINE_CHARS))
        .collect();
    let _ = writeln!(
        std::io::stderr(),
        "shakedown: {}",
        shown::lines(&lines.join("\n"))
    );
}

/// What a shell says of a program that SIGPIPE ended.
const CLOSED_PIPE: u8 = 128 + 13;

/// The exit code after printing has failed, or 0.
static OUTPUT_FAILURE: AtomicU8 = AtomicU8::new(0);

/// `shakedown list | head` is no mistake of anybody: printing to a pipe that was closed ends the program, as it ends
/// others, and not with the message of a defect. Other write errors, such as a full disk, are failures of the harness. What the
/// command had begun is undone on the way out.
fn end_quietly_when_nobody_reads() {
    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let text = panic.payload().downcast_ref::<String>();
        let Some(text) = text.filter(|text| text.starts_with("failed printing to std")) else {
            return usual(panic);
        };
        let code = if text.contains("Broken pipe") {
            CLOSED_PIPE
        } else {
            report(text);
            exit::HARNESS
        };
        OUTPUT_FAILURE.store(code, Ordering::Relaxed);
        // Only the end of the main thread ends the program.
        if std::thread::current().name() != Some("main") {
            std::process::exit(code.into());
        }
    }));
}
