//! `shakedown bench check`: measures how checking time grows with the length of a history.

use crate::cli::flags::Output;
use crate::exit::{At as _, Failure, Result, VALID};
use crate::progress::Progress;
use checker::generate::{History, Kind, Planted};
use checker::{Budget, Validity};
use clap::Args;
use results::plots::{Curve, growth, n_log_n};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tabled::builder::Builder;

#[derive(Debug, Args)]
pub struct BenchCheck {
    /// History lengths, in operations
    #[arg(long, value_delimiter = ',', default_values_t = [10_000u64, 20_000, 40_000, 80_000, 160_000, 320_000])]
    pub sizes: Vec<u64>,
    /// Number of times to check each history
    #[arg(long, default_value_t = 3)]
    pub repeats: u32,
    /// Plot the times to this SVG file
    #[arg(long, value_name = "SVG")]
    pub plot: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

/// A named kind of history, which is generated at several lengths.
type Family = (&'static str, History);

/// The checking time of a family at one length.
struct Measured {
    operations: u64,
    /// The minimum over all repeats.
    seconds: f64,
}

fn families() -> [Family; 5] {
    let baseline = History {
        processes: 10,
        seed: 1,
        ..History::default()
    };
    let stale = History {
        planted: Some(Planted::StaleRead),
        ..baseline.clone()
    };
    let unique = History {
        model: Kind::Register,
        processes: 50,
        values: 0,
        ..baseline.clone()
    };
    let keys = History {
        model: Kind::KeyValue,
        processes: 100,
        keys: 100,
        crashed: 0.01,
        ..baseline.clone()
    };
    let lists = History {
        model: Kind::ListAppend,
        processes: 20,
        keys: 10,
        values: 0,
        ..baseline.clone()
    };
    [
        ("cas-register", baseline),
        ("stale read", stale),
        ("unique values", unique),
        ("key-value", keys),
        ("list-append", lists),
    ]
}

pub fn run(args: &BenchCheck) -> Result<u8> {
    if args.sizes.iter().any(|size| *size < 2) || args.repeats == 0 {
        return Err(Failure::usage(
            "--sizes must be at least 2, and --repeats at least 1",
        ));
    }
    let mut sizes = args.sizes.clone();
    sizes.sort_unstable();
    sizes.dedup();
    let progress = crate::cli::commands::progress(args.output.quiet);
    let mut measured: Vec<(Family, Vec<Measured>)> = Vec::new();
    for family in families() {
        let sizes = sizes.iter();
        let times = sizes.map(|size| measure(&family, *size, args.repeats, &progress));
        let times = times.collect::<Result<Vec<_>>>()?;
        measured.push((family, times));
    }
    progress.finish();
    if let Some(path) = &args.plot {
        let curves = measured.iter().map(|((name, _), times)| Curve {
            name: (*name).to_owned(),
            points: Vec::from_iter(times.iter().map(|time| (time.operations, time.seconds))),
        });
        let title =
            "Checking time by number of operations; thin lines: n log n from the first point";
        let chart = growth("check-growth", title, &Vec::from_iter(curves))
            .ok_or_else(|| Failure::usage("--sizes: nothing to plot"))?;
        std::fs::write(path, chart.document()).usage_at(path)?;
    }
    let document = document(&measured, args.repeats);
    args.output.print(&document, || {
        let (table, cores) = (table(&measured), crate::cli::commands::cores());
        println!("{table}\nfastest of {} each; {cores} cores", args.repeats);
    })?;
    Ok(VALID)
}

fn measure(
    (name, history): &Family,
    operations: u64,
    repeats: u32,
    progress: &Progress,
) -> Result<Measured> {
    progress.phase("bench", &format!("{name}, {operations} operations"));
    let parameters = History {
        operations: operations as usize,
        ..history.clone()
    };
    let expected = match parameters.planted {
        Some(_) => Validity::Invalid,
        None => Validity::Valid,
    };
    let failed = |error| Failure::harness(format!("{name}: {error}"));
    let history = parameters.generate().map_err(failed)?;
    let model = parameters.model.to_string();
    let mut checkers = checker::checkers_for(&model).map_err(Failure::harness)?;
    checkers.retain(|checker| checker.name() != "stats");
    let budget = Budget {
        time: Duration::from_secs(300),
        memory: 4 << 30,
    };
    let mut fastest = f64::INFINITY;
    for _ in 0..repeats {
        let started_at = Instant::now();
        for checker in &checkers {
            let validity = checker.decide(&history, budget);
            if validity != expected {
                return Err(Failure::harness(format!(
                    "{name} of {operations} operations is {validity}, not {expected}"
                )));
            }
        }
        fastest = fastest.min(started_at.elapsed().as_secs_f64());
    }
    Ok(Measured {
        operations,
        seconds: fastest,
    })
}

fn table(measured: &[(Family, Vec<Measured>)]) -> String {
    let mut rows = Builder::default();
    rows.push_record(["history", "operations", "time", "ns / (n log2 n)"]);
    for ((name, _), times) in measured {
        for time in times {
            rows.push_record([
                (*name).to_owned(),
                results::amounts::count(time.operations),
                results::amounts::duration(time.seconds * 1e3),
                format!("{:.1}", time.seconds * 1e9 / n_log_n(time.operations)),
            ]);
        }
    }
    super::render_table(rows, 1)
}

fn document(measured: &[(Family, Vec<Measured>)], repeats: u32) -> serde_json::Value {
    let rows = measured.iter().flat_map(|((name, history), times)| {
        times.iter().map(move |time| {
            serde_json::json!({
                "history": name, "model": history.model.to_string(), "operations": time.operations,
                "seconds": time.seconds, "ns_per_n_log2_n": time.seconds * 1e9 / n_log_n(time.operations),
            })
        })
    });
    serde_json::json!({
        "rows": rows.collect::<Vec<_>>(), "repeats": repeats, "cores": crate::cli::commands::cores(),
    })
}
