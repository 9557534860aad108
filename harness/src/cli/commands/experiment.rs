//! How `tune`, `sweep` and `compare` end: the records so far are reported, however the trials have stopped, and their conclusion
//! gives the exit code.

use crate::cli::flags::{Output, ReportFiles};
use crate::exit::Result;
use crate::experiment::{Reports, attributed};
use crate::run::session::Session;
use results::conclusion::{Item, Outcome, Status, Subject};

/// Returns the item that says why the trials have stopped before their end, if they have.
pub(super) fn why_stopped<T>(session: &Session, ran: &Result<T>) -> Option<Item> {
    match ran {
        Err(failure) => Some(stopped(&systems::log_excerpt::one_line(
            &failure.to_string(),
        ))),
        Ok(_) if session.interrupt().happened() => Some(stopped("the command was interrupted")),
        Ok(_) => None,
    }
}

pub(super) fn stopped(reason: &str) -> Item {
    Item {
        subject: Subject::Run,
        name: "of the remaining trials".into(),
        outcome: Outcome::NotJudged,
        reason: reason.into(),
    }
}

/// Writes and prints the reports, and returns the exit code. `ran` is how the trials have ended.
pub(super) fn finish(
    ran: Result<()>,
    reports: Result<Reports>,
    output: (Output, &ReportFiles),
) -> Result<u8> {
    let ran = ran.map_err(attributed);
    let reports = match reports {
        Ok(reports) => reports,
        Err(failure) => return ran.and(Err(failure)),
    };
    let (status, written) = (reports.conclusion.status(), reports.write());
    if status != Status::Invalid
        && ran
            .as_ref()
            .is_err_and(|failure| failure.machine_failure().is_none())
    {
        return exit_code(status, ran, written);
    }
    // A full disk must not keep the result from the terminal.
    let page = written.is_ok().then(|| reports.page());
    let printed = super::print_result(&reports.document, &reports.json, output, page.as_deref());
    exit_code(status, ran, written.and(printed))
}

/// Returns the exit code of a status, unless an error has stopped the trials or the delivery of their reports. No error outranks a
/// violation, and a failure of the machine is already part of the status.
pub(super) fn exit_code(status: Status, ran: Result<()>, delivered: Result<()>) -> Result<u8> {
    if let Err(failure) = ran.and(delivered) {
        if status != Status::Invalid && failure.machine_failure().is_none() {
            return Err(failure);
        }
        eprintln!("shakedown: {}", text::shown::inline(&failure.to_string()));
    }
    Ok(status.exit_code())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Failure;
    use crate::experiment::machine_error;
    use results::{MachineFailure, MachineFailureKind};

    #[test]
    fn no_error_hides_a_violation_and_a_failure_of_the_machine_is_unknown() {
        let code = |status, ran, delivered| {
            exit_code(status, ran, delivered).unwrap_or_else(|failure| failure.code())
        };
        let broken = || Err(Failure::harness("it broke"));
        let full = || {
            Err(machine_error(MachineFailure::new(
                MachineFailureKind::FullDisk,
                "it is full",
            )))
        };
        assert_eq!(code(Status::Invalid, broken(), Ok(())), 1);
        assert_eq!(code(Status::Invalid, Ok(()), broken()), 1);
        assert_eq!(code(Status::Unknown, broken(), Ok(())), 255);
        assert_eq!(code(Status::Valid, Ok(()), broken()), 255);
        assert_eq!(code(Status::Unknown, full(), Ok(())), 2);
    }
}
