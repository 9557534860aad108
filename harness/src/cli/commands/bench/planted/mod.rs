//! `shakedown bench planted`: compares the cost of checking a history with and without one violation.
//!
//! Each history is written to a file and checked by a separate `shakedown check` process, as a user would do it. That
//! gives the elapsed time and the peak memory of each check.

mod corrupt;
mod histories;

use self::histories::Source;
use crate::cli::flags::{CheckLimits, Output};
use crate::exit::{Failure, Result, VALID};
use crate::progress::Progress;
use checker::History;
use checker::history::jsonl::Writer;
use clap::Args;
use serde::{Deserialize, Serialize};
use std::io::{BufWriter, Seek, Write};
use std::process::{Command, Stdio};
use std::time::Instant;
use tabled::builder::Builder;

/// Positions of the violation, as fractions of the history.
const POSITIONS: [(&str, f64); 3] = [("early", 0.02), ("middle", 0.5), ("end", 1.0)];

#[derive(Debug, Args)]
pub struct BenchPlanted {
    /// History lengths, in operations
    #[arg(long, value_delimiter = ',', default_values_t = [1_000usize, 10_000, 100_000])]
    pub sizes: Vec<usize>,
    /// Only use histories whose name contains one of these words, such as `set` or `workload`
    #[arg(long, value_delimiter = ',', value_name = "WORD")]
    pub only: Vec<String>,
    /// Plant one violation in the middle of each history, instead of every kind at three positions
    #[arg(long)]
    pub one: bool,
    /// Number of clients
    #[arg(long, default_value_t = 20)]
    pub clients: usize,
    /// Also explain the violations
    #[arg(long)]
    pub explain: bool,
    #[command(flatten)]
    pub limits: CheckLimits,
    #[command(flatten)]
    pub output: Output,
}

/// The verdict and the cost of checking one file.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct CheckCost {
    valid: checker::Validity,
    /// Wall-clock time of the whole process.
    #[serde(default)]
    seconds: f64,
    memory_max: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Row {
    history: String,
    operations: usize,
    violation: &'static str,
    place: &'static str,
    without: CheckCost,
    with: CheckCost,
}

pub fn run(args: &BenchPlanted) -> Result<u8> {
    let progress = crate::cli::commands::progress(args.output.quiet);
    let rows = measure(args, &progress)?;
    progress.finish();
    args.output.print(&rows, || {
        let (table, cores) = (table(&rows), crate::cli::commands::cores());
        println!("{table}\n{} clients, {cores} cores", args.clients);
    })?;
    Ok(VALID)
}

fn measure(args: &BenchPlanted, progress: &Progress) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    let is_selected = |source: &Source| {
        let name = source.name();
        args.only.is_empty() || args.only.iter().any(|word| name.contains(word))
    };
    for source in Source::all().into_iter().filter(is_selected) {
        for operations in &args.sizes {
            progress.phase(
                "bench",
                &format!("{}, {operations} operations", source.name()),
            );
            let valid_history = source.valid_history(*operations, args.clients)?;
            let without = check_cost(&valid_history.history, args)?;
            let planted = source.violations().into_iter().flat_map(|violation| {
                let positions = POSITIONS
                    .iter()
                    .filter(|(position, _)| !args.one || *position == "middle");
                positions.map(move |(position, fraction)| (violation, *position, *fraction))
            });
            for (violation, position, fraction) in planted {
                let what = format!(
                    "{}, {operations} operations, {} {position}",
                    source.name(),
                    violation.name()
                );
                progress.phase("bench", &what);
                let invalid_history = valid_history.with_violation(violation, fraction)?;
                if let Some(invalid_history) = invalid_history {
                    let with = check_cost(&invalid_history, args)?;
                    rows.push(Row {
                        history: source.name(),
                        operations: *operations,
                        violation: violation.name(),
                        place: position,
                        without: without.clone(),
                        with,
                    });
                    if args.one {
                        break;
                    }
                }
            }
        }
    }
    Ok(rows)
}

/// Checks a history in a child process. The file is unnamed, so it disappears with its last reader even after a crash.
fn check_cost(history: &History, args: &BenchPlanted) -> Result<CheckCost> {
    let mut file = tempfile::tempfile()?;
    let header = history
        .header
        .as_ref()
        .ok_or_else(|| Failure::harness("the generated history has no header to name its model"))?;
    let mut writer = Writer::new(BufWriter::new(&mut file), header)?;
    for event in &history.events {
        writer.append(event)?;
    }
    writer.into_inner()?.flush()?;
    file.rewind()?;
    let mut command = Command::new(std::env::current_exe()?);
    command
        .args(["check", "-", "--json", "--quiet"])
        .stdin(file);
    if let Some(time) = &args.limits.check_time {
        command.arg("--check-time").arg(time.to_string());
    }
    if let Some(memory) = &args.limits.check_memory {
        command.arg("--check-memory").arg(memory.to_string());
    }
    let page = if args.explain {
        Some(tempfile::NamedTempFile::with_suffix(".html")?)
    } else {
        None
    };
    if let Some(page) = &page {
        command.arg("--explain").arg(page.path());
    }
    let started_at = Instant::now();
    let output = command.stderr(Stdio::inherit()).output()?;
    let seconds = started_at.elapsed().as_secs_f64();
    let check_cost: CheckCost = serde_json::from_slice(&output.stdout)?;
    Ok(CheckCost {
        seconds,
        ..check_cost
    })
}

fn table(rows: &[Row]) -> String {
    let mut table = Builder::default();
    table.push_record([
        "history",
        "operations",
        "violation",
        "",
        "verdict",
        "time",
        "without",
        "",
        "memory",
        "without",
        "",
    ]);
    for row in rows {
        let [with, without] = [&row.with, &row.without];
        let memory = |check_cost: &CheckCost| check_cost.memory_max.unwrap_or_default();
        let times = |a: f64, b: f64| format!("{:.1}x", a / b);
        table.push_record([
            row.history.clone(),
            results::amounts::count(row.operations as u64),
            row.violation.to_owned(),
            row.place.to_owned(),
            match without.valid {
                checker::Validity::Valid => with.valid.to_string(),
                other => format!("{}, without it {other}", with.valid),
            },
            results::amounts::duration(with.seconds * 1e3),
            results::amounts::duration(without.seconds * 1e3),
            times(with.seconds, without.seconds),
            results::amounts::size(memory(with)),
            results::amounts::size(memory(without)),
            times(memory(with) as f64, memory(without) as f64),
        ]);
    }
    super::render_table(table, 5)
}
