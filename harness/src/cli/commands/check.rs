//! `shakedown check`: checks a history file in any supported format.

use super::history_file;
use crate::cli::flags::{CheckLimits, Input, Output, heading};
use crate::exit::{At as _, Failure, Result};
use crate::run::checks::{evaluation, watchdog};
use crate::spec::Size;
use checker::explain::headline;
use checker::formats::{self, FileVerdicts, ParsedHistory};
use checker::{Budget, Checker, History, UnknownReason, Validity, Verdict};
use clap::Args;
use nix::sys::prctl::set_thp_disable;
use results::conclusion::{Conclusion, Status, Subject};
use results::explanation::Source;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use text::shown;

/// If the history alone fills the memory limit, checking may still use 1/`MEMORY_SHARE` of the limit, and at least
/// `MEMORY_MIN` bytes.
const MEMORY_SHARE: u64 = 4;
const MEMORY_MIN: u64 = 16 << 20;

/// Maximum length of a model in the summary: its argument may be a value of any size.
const MAX_MODEL_CHARS: usize = 200;

/// Interval between progress messages with `--stream`.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub struct Check {
    /// History file, optionally compressed with zstd; `-` for standard input
    pub history: PathBuf,
    /// Model to check against, or several joined by `+`; default: the model in the file's header
    #[arg(long, help_heading = heading::CHECKING)]
    pub model: Option<String>,
    /// Write a page that explains the violation with a minimal set of operations and a diagram
    #[arg(long, value_name = "HTML", help_heading = heading::OUTPUT)]
    pub explain: Option<PathBuf>,
    /// Check events as they arrive and then discard them, for endless input or files larger than memory. Stops at the
    /// first violation, and has no time limit by default
    #[arg(long, conflicts_with = "explain", help_heading = heading::CHECKING)]
    pub stream: bool,
    #[command(flatten)]
    pub input: Input,
    #[command(flatten)]
    pub limits: CheckLimits,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Check) -> Result<u8> {
    let progress = super::progress(args.output.quiet);
    let mut default = Budget::default();
    if args.stream {
        default.time = Duration::MAX;
    }
    let requested = Budget {
        time: args.limits.check_time.map_or(default.time, |span| span.0),
        memory: args
            .limits
            .check_memory
            .map_or(default.memory, |size| size.0 as usize),
    };
    let budget = watchdog::within_allocation_limit(requested);
    let limit = if budget == requested {
        "--check-memory"
    } else {
        "the limit of `ulimit -v` or `-d`"
    };
    progress.phase("read", &args.history.display().to_string());
    let started_at = Instant::now();
    let options = history_file::options(&args.input, None);
    let direct = match &args.model {
        _ if args.stream => Some(stream(args, budget, &|message| {
            progress.phase("check", message)
        })?),
        Some(model) if args.explain.is_none() && args.history.as_os_str() != "-" => {
            // Huge pages would double the memory of a small table. If the call fails, only memory is wasted.
            let _ = set_thp_disable(true);
            let checked = formats::check_sessions(&args.history, options, model, budget);
            let _ = set_thp_disable(false);
            checked
        }
        _ => None,
    };
    let (checked, cut, check_duration) = match direct {
        Some(checked) => (checked, false, started_at.elapsed()),
        None => check_in_memory(args, budget, &|message| progress.phase("check", message))?,
    };
    let FileVerdicts {
        model,
        format,
        events,
        truncated,
        notes,
        mut verdicts,
    } = checked;
    verdicts.values_mut().for_each(Verdict::shorten);
    let incomplete = match () {
        () if events == 0 => Some("the history has no operations: nothing was tested".to_owned()),
        () if cut => Some(format!(
            "only the first {} of text were read and checked; raise {limit}, or use --stream",
            Size(budget.memory as u64)
        )),
        () if truncated => Some(
            "the history ends in the middle of an event; the events before it were checked"
                .to_owned(),
        ),
        () => None,
    };
    verdicts.extend(incomplete.map(|why| {
        (
            "history".to_owned(),
            Verdict::unknown(UnknownReason::Other, why),
        )
    }));
    if let Some(path) = &args.explain {
        explain(path, args, &model, events, &verdicts)?;
    }
    let mut conclusion = Conclusion::default();
    for (name, verdict) in &verdicts {
        conclusion.add(
            Subject::Check,
            name,
            verdict.valid.into(),
            verdict.first_line(),
        );
    }
    let status = conclusion.status();
    progress.finish();
    let document = serde_json::json!({
        "valid": status, "conclusion": conclusion, "model": model, "format": format.name(),
        "events": events, "truncated": truncated,
        "notes": notes, "checks": verdicts,
        "seconds": check_duration.as_secs_f64(), "memory_max": watchdog::peak_resident_bytes(),
    });
    args.output.print(&document, || {
        print(&model, events, &verdicts, status);
        for note in &notes {
            println!("  note: {}", shown::inline(note));
        }
    })?;
    Ok(status.exit_code())
}

fn stream(args: &Check, budget: Budget, report_progress: &dyn Fn(&str)) -> Result<FileVerdicts> {
    let path = &args.history;
    let (input, file): (Box<dyn BufRead + Send>, _) = if path.as_os_str() == "-" {
        (
            Box::new(BufReader::with_capacity(64 << 10, std::io::stdin())),
            "standard input".to_owned(),
        )
    } else {
        (
            Box::new(text::input::open(path).usage_at(path)?),
            path.display().to_string(),
        )
    };
    let mut last_report = Instant::now();
    let progress = |events| {
        if last_report.elapsed() > PROGRESS_INTERVAL {
            last_report = Instant::now();
            report_progress(&format!("{events} events so far"));
        }
    };
    let options = history_file::options(&args.input, None);
    formats::check_stream(
        input,
        &file,
        options,
        args.model.as_deref(),
        budget,
        progress,
    )
    .map_err(Failure::usage)
}

/// Loads the history into memory and checks it. Also returns whether the memory limit truncated it, and the checking
/// time.
fn check_in_memory(
    args: &Check,
    budget: Budget,
    report_progress: &dyn Fn(&str),
) -> Result<(FileVerdicts, bool, Duration)> {
    let ParsedHistory {
        history,
        format,
        cut,
        notes,
    } = history_file::read(
        &args.history,
        &args.input,
        args.model.as_deref(),
        Some(budget.memory as u64),
    )?;
    let model = match (&args.model, &history.header) {
        (Some(model), _) => model.clone(),
        (None, Some(header)) => header.model.clone(),
        (None, None) if history == History::default() => {
            return Err(Failure::usage(format!(
                "{}: the history has no events",
                args.history.display()
            )));
        }
        (None, None) => {
            return Err(Failure::usage(format!(
                "{}: no header names a model; give one with --model ({})",
                args.history.display(),
                checker::MODELS
                    .iter()
                    .map(|(name, _)| *name)
                    .collect::<Vec<_>>()
                    .join(", ")
            )));
        }
    };
    let checkers = checker::checkers_for(&model).map_err(Failure::usage)?;
    report_progress(&format!("{} events, model {model}", history.events.len()));
    let started_at = Instant::now();
    let job = CheckJob {
        history: Arc::new(history),
        checkers,
        budget,
        explains: args.explain.is_some(),
    };
    let history = Arc::clone(&job.history);
    let verdicts = FileVerdicts {
        model,
        format,
        events: history.events.len(),
        truncated: history.truncated,
        notes,
        verdicts: job.verdicts()?,
    };
    Ok((verdicts, cut, started_at.elapsed()))
}

/// A history and the checkers to run on it.
struct CheckJob {
    history: Arc<History>,
    checkers: Vec<Box<dyn Checker>>,
    /// The budget of each checker, including the explanation of its findings.
    budget: Budget,
    explains: bool,
}

impl CheckJob {
    /// Runs the checkers within the budget and returns their verdicts, with explanations if requested.
    fn verdicts(self) -> Result<BTreeMap<String, Verdict>> {
        let limit = self.budget.memory as u64;
        let resident = watchdog::resident_bytes().unwrap_or(0);
        let memory = limit.saturating_sub(resident);
        let memory = memory.max(limit / MEMORY_SHARE).max(MEMORY_MIN);
        let names = self.checkers.iter().map(|checker| checker.name());
        let names: Vec<&str> = names.filter(|name| *name != "stats").collect();
        let time = evaluation::total_time_limit(&self.checkers, self.budget);
        let budget = Budget {
            time: self.budget.time,
            memory: memory as usize,
        };
        let bounds = watchdog::Bounds {
            // Leave some slack: a checker that stops at its own limit gives a better reason.
            time: time + time / 20 + Duration::from_millis(50),
            memory: resident + memory,
        };
        let checked = watchdog::within(bounds, move |results| {
            self.run_checkers(budget, time, results)
        });
        let (verdicts, end) = checked.map_err(Failure::harness)?;
        let verdict = match end {
            watchdog::WatchdogStop::ByItself => {
                Verdict::unknown(UnknownReason::CheckerFailed, "the checker itself failed")
            }
            watchdog::WatchdogStop::OutOfTime => Verdict::unknown(
                UnknownReason::TimeLimit,
                format!("time ran out after {:.1} s", time.as_secs_f64()),
            ),
            watchdog::WatchdogStop::OutOfMemory => Verdict::unknown(
                UnknownReason::MemoryLimit,
                format!("memory ran out: the limit is {}", Size(limit)),
            ),
        };
        let unknown = |name: &&str| ((*name).to_owned(), verdict.clone());
        Ok(verdicts.unwrap_or_else(|| names.iter().map(unknown).collect()))
    }

    /// Sends the verdicts at once, again with their headlines, and again after they have been explained.
    fn run_checkers(
        self,
        budget: Budget,
        time: Duration,
        results: &std::sync::mpsc::Sender<BTreeMap<String, Verdict>>,
    ) {
        let started_at = Instant::now();
        let mut verdicts = evaluation::verdicts(&self.history, &self.checkers, budget);
        // The receiver is gone if a limit was reached.
        let _ = results.send(verdicts.clone());
        let invalid = |verdict: &Verdict| verdict.valid == Validity::Invalid;
        if !verdicts.values().any(invalid) {
            return;
        }
        // A history file does not record which nodes its clients contacted.
        headline::add_all(&self.history, &self.checkers, &mut verdicts, &|_| None);
        let _ = results.send(verdicts.clone());
        if self.explains {
            let left = Budget {
                time: time.saturating_sub(started_at.elapsed()),
                ..budget
            };
            evaluation::explain(&self.history, &self.checkers, &mut verdicts, left);
            let _ = results.send(verdicts);
        }
    }
}

/// Writes the page that explains the violations, or states that there are none.
fn explain(
    path: &Path,
    args: &Check,
    model: &str,
    events: usize,
    verdicts: &BTreeMap<String, Verdict>,
) -> Result<()> {
    let name = args.history.file_name().unwrap_or(args.history.as_os_str());
    let source = Source {
        file: &name.to_string_lossy(),
        model,
        events,
    };
    std::fs::write(path, results::explanation::page(&source, verdicts)).usage_at(path)
}

fn print(model: &str, events: usize, verdicts: &BTreeMap<String, Verdict>, status: Status) {
    let model = shown::abbreviate(model, MAX_MODEL_CHARS);
    let model = shown::inline(&model);
    println!("{status}: {events} events, model {model}");
    for (name, verdict) in verdicts {
        match verdict.first_line() {
            "" => println!("  {name}: {}", verdict.valid),
            reason => println!("  {name}: {}: {}", verdict.valid, shown::inline(reason)),
        }
        if let Some(details) = verdict.second_line() {
            println!("    {}", shown::inline(details));
        }
    }
}
