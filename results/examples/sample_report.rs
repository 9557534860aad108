//! Writes the directory of a synthetic run: `cargo run -p shakedown-results --example sample_report -- runs`.
//!
//! A second argument, `invalid` or `unknown`, sets the verdict. With `long`, the run lasts ten minutes and has more
//! than a million operations, which shows how long measuring and plotting take.

#[path = "../tests/long/mod.rs"]
mod long;
#[path = "../tests/specimen/mod.rs"]
mod specimen;
#[path = "../tests/violations/mod.rs"]
mod violations;

use results::{RunDir, junit, measure, plots, report, table};
use std::path::PathBuf;
use std::time::Instant;

fn main() -> Result<(), results::Error> {
    let mut args = std::env::args().skip(1);
    let root = PathBuf::from(args.next().unwrap_or_else(|| "runs".into()));
    let mut recorded = specimen::recorded();
    match args.next().as_deref() {
        Some("invalid") => {
            let mut all = violations::all().into_iter();
            let case = all.next().expect("there are violations");
            println!(
                "{} as {}: {} events\n",
                case.name,
                case.model,
                case.history.events.len()
            );
            let verdict = case.verdicts["linearizable"].clone();
            recorded.verdicts.insert("linearizable".into(), verdict);
            recorded.ledgers[0].lost = 41;
            recorded.ledgers[0].lost_seconds = 0.412;
        }
        Some("unknown") => {
            recorded.samples.clear();
            recorded.verdicts.remove("ledger");
        }
        Some("long") => recorded = long::repeated(&recorded, 10),
        _ => {}
    }
    let started_at = Instant::now();
    let results = measure(&recorded);
    let measured = started_at.elapsed();
    let plots = plots::draw(&recorded, &results);
    let drawn = started_at.elapsed() - measured;
    let spec = "name: smoke\nseed: 7\nsystem: strata\nsettings:\n  checkpoint.every: 1000\n  sync: always\n";
    let directory = RunDir::create(&root, &recorded.run.name, recorded.run.seed)?;
    directory.write_spec(spec)?;
    directory.write_results(&results)?;
    directory.write_plots(&plots)?;
    let page = report::render(&results, &plots, spec);
    directory.write_report(&page)?;
    directory.write_junit(&junit::render(&results))?;
    print!("{}", table::summary(&results, false));
    println!();
    print!("{}", table::faults(&results));
    println!(
        "\nreport: {} ({} events measured in {measured:.1?}, drawn in {drawn:.1?}, a page of {} kB)",
        directory.report().display(),
        recorded.history.events.len(),
        page.len() / 1_000
    );
    Ok(())
}
