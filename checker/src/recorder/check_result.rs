//! The result of checking a recording: the verdicts, a text rendering of the violation, and an HTML page.

use crate::explain::{self, DrawnOutcome, Explanation};
use crate::{Budget, Checker, History, Validity, Verdict, check_all};
use std::collections::BTreeMap;
use std::fmt;
use text::shown;

/// The verdicts for a recording. `Display` prints the counterexample, if there is one.
#[derive(Clone, Debug)]
#[must_use = "call `assert`, or check `validity`"]
pub struct CheckResult {
    model: String,
    events: usize,
    verdicts: BTreeMap<String, Verdict>,
}

impl CheckResult {
    pub(super) fn new(
        history: &History,
        model: &str,
        checkers: &[Box<dyn Checker>],
        budget: Budget,
    ) -> Self {
        let mut verdicts = check_all(history, checkers, budget);
        let time = budget.time.min(explain::DEFAULT_TIME_LIMIT);
        explain::explain_all(history, checkers, &mut verdicts, Budget { time, ..budget });
        verdicts.values_mut().for_each(Verdict::shorten);
        Self {
            model: model.to_owned(),
            events: history.events.len(),
            verdicts,
        }
    }

    pub(super) fn unexplained(model: &str, events: usize, verdict: Verdict) -> Self {
        Self {
            model: model.to_owned(),
            events,
            verdicts: [(model.to_owned(), verdict)].into(),
        }
    }

    pub(super) fn amend(&mut self, amend: impl Fn(&mut Explanation)) {
        for verdict in self.verdicts.values_mut() {
            if let Some(explanation) = &mut verdict.explanation {
                amend(explanation);
            }
        }
    }

    /// Returns the worst of the verdicts.
    pub fn validity(&self) -> Validity {
        self.verdicts
            .values()
            .map(|verdict| verdict.valid)
            .max()
            .unwrap_or_default()
    }

    /// Returns the verdict of each checker. An invalid one has its counterexample in [`Verdict::explanation`].
    pub fn verdicts(&self) -> &BTreeMap<String, Verdict> {
        &self.verdicts
    }

    /// Panics unless the recording is valid. This includes an exhausted budget and an empty recording.
    ///
    /// With the `page` feature, a diagram of the violation is written to `target/shakedown/TEST.html`, or to the
    /// directory given by the environment variable `SHAKEDOWN_PAGES`.
    #[track_caller]
    pub fn assert(&self) {
        match self.validity() {
            Validity::Valid => {}
            #[cfg(feature = "page")]
            Validity::Invalid => panic!("{self}{}", self.write_page()),
            _ => panic!("{self}"),
        }
    }
}

#[cfg(feature = "page")]
impl CheckResult {
    /// Renders a self-contained HTML page.
    pub fn page(&self, title: &str) -> String {
        let source = crate::page::Source {
            file: title,
            model: &self.model,
            events: self.events,
        };
        crate::page::page(&source, &self.verdicts)
    }

    /// Writes the page, and returns a line with its path or the error.
    fn write_page(&self) -> String {
        use std::{env, fs, path::PathBuf};
        let program = env::current_exe().unwrap_or_default();
        // Cargo marks its target directory with this file.
        let target = program
            .ancestors()
            .find(|dir| dir.join("CACHEDIR.TAG").exists());
        let default_dir = target.unwrap_or("target".as_ref()).join("shakedown");
        let dir = env::var_os("SHAKEDOWN_PAGES").map_or(default_dir, PathBuf::from);
        // The test harness names each thread after its test.
        let thread = std::thread::current();
        let test = thread.name().unwrap_or("history");
        let path =
            dir.join(test.replace(|c: char| !c.is_alphanumeric() && c != '_', "-") + ".html");
        match fs::create_dir_all(&dir).and_then(|()| fs::write(&path, self.page(test))) {
            Ok(()) => format!("diagram: {}", path.display()),
            Err(error) => format!("cannot write the diagram to {}: {error}", path.display()),
        }
    }
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.validity() == Validity::Valid {
            return writeln!(f, "valid: {} events, {}", self.events, self.model);
        }
        for verdict in self
            .verdicts
            .values()
            .filter(|verdict| verdict.valid != Validity::Valid)
        {
            writeln!(f, "{}: {}", verdict.valid, shown::inline(&verdict.reason))?;
            if let Some(explanation) = verdict.explanation() {
                timeline(explanation, f)?;
            }
        }
        Ok(())
    }
}

/// Prints one line per operation, with a bar from its invocation to its completion.
fn timeline(explanation: &Explanation, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let Explanation {
        operations, core, ..
    } = explanation;
    let ends = operations
        .iter()
        .map(|operation| operation.completed_at.unwrap_or(operation.invoked_at + 1));
    let last = ends.max().unwrap_or(0);
    writeln!(f)?;
    for operation in operations {
        let (end, mark) = operation.completed_at.map_or((last, '>'), |end| (end, '|'));
        let bar = format!(
            "{}|{}{mark}",
            "  ".repeat(operation.invoked_at),
            "-".repeat(2 * (end - operation.invoked_at) - 1)
        );
        let remark = match operation.outcome {
            _ if operation.stuck => "  <- impossible",
            DrawnOutcome::Happened => "",
            DrawnOutcome::Failed => "  (failed)",
            DrawnOutcome::Unknown => "  (outcome unknown)",
        };
        let (width, label) = (2 * last + 1, shown::inline(&operation.label));
        writeln!(
            f,
            "  process {:<3} {bar:width$}  {label}{remark}",
            operation.process
        )?;
    }
    write!(
        f,
        "\n{} of {} operations are shown",
        operations.len(),
        core.total
    )?;
    core.remarks
        .iter()
        .try_for_each(|remark| write!(f, "; {}", shown::inline(remark)))?;
    writeln!(f)
}
