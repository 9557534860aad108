//! `shakedown check`: judge a history file, whoever wrote it.

use super::history_file;
use crate::exit::{At as _, Failure, Result, code_of};
use crate::flags::{CheckLimits, Input, Output};
use crate::run::{judge, watched};
use crate::spec::Size;
use checker::formats::{self, Judged, Reading};
use checker::{Budget, Checker, History, Validity, Verdict};
use clap::Args;
use nix::sys::prctl::set_thp_disable;
use results::explanation::Source;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use text::shown;

/// Judging may take so much memory beside a history that fills the limit by itself: a share of the limit, and
/// at all.
const MEMORY_SHARE: u64 = 4;
const MEMORY_MIN: u64 = 16 << 20;

/// Maximum length of a model in the summary: its argument may be a value of any size.
const MAX_MODEL_CHARS: usize = 200;

/// How far a stream has come.
const TELL_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub struct Check {
    /// History file, compressed by zstd or not; `-` for standard input
    pub history: PathBuf,
    /// Model to judge by, or several joined by `+`; default: what the file's header names
    #[arg(long)]
    pub model: Option<String>,
    /// Write a page that shows why the history is invalid: the few operations that are wrong by
    /// themselves, as a picture and in words
    #[arg(long, value_name = "HTML")]
    pub explain: Option<PathBuf>,
    /// Judge events as they come and forget them: for endless input, and files larger than the memory. Ends at the first
    /// violation, and has no time limit unless one is given
    #[arg(long, conflicts_with = "explain")]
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
    let budget = Budget {
        time: args.limits.check_time.map_or(default.time, |span| span.0),
        memory: args
            .limits
            .check_memory
            .map_or(default.memory, |size| size.0 as usize),
    };
    progress.phase("read", &args.history.display().to_string());
    let began = Instant::now();
    let options = history_file::options(&args.input, None);
    let direct = match &args.model {
        _ if args.stream => Some(stream(args, budget, &|said| progress.phase("judge", said))?),
        Some(model) if args.explain.is_none() && args.history.as_os_str() != "-" => {
            // Huge pages would double the memory of a small table. Where this is refused, that is all.
            let _ = set_thp_disable(true);
            let judged = formats::check_sessions(&args.history, options, model, budget);
            let _ = set_thp_disable(false);
            judged
        }
        _ => None,
    };
    let (judged, cut, took) = match direct {
        Some(judged) => (judged, false, began.elapsed()),
        None => whole(args, budget, &|said| progress.phase("judge", said))?,
    };
    let Judged {
        model,
        format,
        events,
        truncated,
        notes,
        mut verdicts,
    } = judged;
    verdicts.values_mut().for_each(Verdict::shorten);
    let lacking = match () {
        () if events == 0 => Some("the history has no operations: nothing was tested".to_owned()),
        () if cut => Some(format!(
            "only the first {} of text were read: as much as --check-memory allows; judged up to there (--stream reads on)",
            Size(budget.memory as u64)
        )),
        () if truncated => {
            Some("the history ends in the middle of an event; judged up to there".to_owned())
        }
        () => None,
    };
    verdicts.extend(lacking.map(|why| ("history".to_owned(), Verdict::unknown(why))));
    if let Some(path) = &args.explain {
        explain(path, args, &model, events, &verdicts)?;
    }
    let worst = verdicts
        .values()
        .map(|verdict| verdict.valid)
        .max()
        .unwrap_or(Validity::Unknown);
    progress.finish();
    let document = serde_json::json!({
        "valid": worst, "model": model, "format": format.name(),
        "events": events, "truncated": truncated,
        "notes": notes, "checks": verdicts,
        "seconds": took.as_secs_f64(), "memory_max": watched::held_at_most(),
    });
    args.output.print(&document, || {
        print(&model, events, &verdicts, worst);
        for note in &notes {
            println!("  note: {}", shown::word(note));
        }
    })?;
    Ok(code_of(worst))
}

fn stream(args: &Check, budget: Budget, tell: &dyn Fn(&str)) -> Result<Judged> {
    let path = &args.history;
    let (input, file): (Box<dyn BufRead + Send>, _) = match path.as_os_str() == "-" {
        true => (
            Box::new(BufReader::with_capacity(64 << 10, std::io::stdin())),
            "standard input".to_owned(),
        ),
        false => (
            Box::new(text::input::open(path).usage_at(path)?),
            path.display().to_string(),
        ),
    };
    let mut told = Instant::now();
    let progress = |events| {
        if told.elapsed() > TELL_EVERY {
            told = Instant::now();
            tell(&format!("{events} events so far"));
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

/// Reads the history and judges it. Tells whether it was too long to be read to its end, and how long judging took.
fn whole(args: &Check, budget: Budget, tell: &dyn Fn(&str)) -> Result<(Judged, bool, Duration)> {
    let Reading {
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
                "{}: there is no event in it",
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
    tell(&format!("{} events, model {model}", history.events.len()));
    let began = Instant::now();
    let judging = Judging {
        history: Arc::new(history),
        checkers,
        budget,
        explains: args.explain.is_some(),
    };
    let history = Arc::clone(&judging.history);
    let judged = Judged {
        model,
        format,
        events: history.events.len(),
        truncated: history.truncated,
        notes,
        verdicts: judging.verdicts()?,
    };
    Ok((judged, cut, began.elapsed()))
}

/// A history with those who judge it.
struct Judging {
    history: Arc<History>,
    checkers: Vec<Box<dyn Checker>>,
    /// Of each checker; the explanation of what it finds is part of it.
    budget: Budget,
    explains: bool,
}

impl Judging {
    /// The verdicts, explained if they should be, within the budget.
    fn verdicts(self) -> Result<BTreeMap<String, Verdict>> {
        let limit = self.budget.memory as u64;
        let held = watched::held().unwrap_or(0);
        let memory = limit.saturating_sub(held);
        let memory = memory.max(limit / MEMORY_SHARE).max(MEMORY_MIN);
        let names = self.checkers.iter().map(|checker| checker.name());
        let names: Vec<&str> = names.filter(|name| *name != "stats").collect();
        let time = judge::time_of(&self.checkers, self.budget);
        let budget = Budget {
            time: self.budget.time,
            memory: memory as usize,
        };
        let bounds = watched::Bounds {
            // Checkers that end by themselves say more.
            time: time + time / 20 + Duration::from_millis(50),
            memory: held + memory,
        };
        let judged = watched::within(bounds, move |results| self.judge(budget, time, results));
        let (verdicts, end) = judged.map_err(Failure::harness)?;
        let why = match end {
            watched::End::ByItself => "the checker itself failed".to_owned(),
            watched::End::OutOfTime => format!("time ran out after {:.1} s", time.as_secs_f64()),
            watched::End::OutOfMemory => format!("memory ran out: {} are allowed", Size(limit)),
        };
        let unknown = |name: &&str| ((*name).to_owned(), Verdict::unknown(&why));
        Ok(verdicts.unwrap_or_else(|| names.iter().map(unknown).collect()))
    }

    /// Hands over the verdicts first, and again when they are explained.
    fn judge(
        self,
        budget: Budget,
        time: Duration,
        results: &std::sync::mpsc::Sender<BTreeMap<String, Verdict>>,
    ) {
        let began = Instant::now();
        let mut verdicts = judge::verdicts(&self.history, &self.checkers, budget);
        // Nobody may be there to hear it any more.
        let _ = results.send(verdicts.clone());
        let invalid = |verdict: &Verdict| verdict.valid == Validity::Invalid;
        if self.explains && verdicts.values().any(invalid) {
            let left = Budget {
                time: time.saturating_sub(began.elapsed()),
                ..budget
            };
            judge::explain(&self.history, &self.checkers, &mut verdicts, left);
            let _ = results.send(verdicts);
        }
    }
}

/// Writes the page that shows why, and that says so where nothing is wrong.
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

fn print(model: &str, events: usize, verdicts: &BTreeMap<String, Verdict>, worst: Validity) {
    let model = shown::short(model, MAX_MODEL_CHARS);
    let model = shown::word(&model);
    println!("{worst}: {events} events, model {model}");
    for (name, verdict) in verdicts {
        match verdict.reason.as_str() {
            "" => println!("  {name}: {}", verdict.valid),
            reason => println!("  {name}: {}: {}", verdict.valid, shown::word(reason)),
        }
    }
}
