//! Nights of one suite, of which each machine ran some of the tests.

use super::{BUILD_ONCE, in_words, keep};
use crate::campaigns::{self, same_program};
use crate::exit::{At as _, Failure, Result};
use itertools::Itertools;
use results::report::Document;
use results::suite::store::Night;
use results::suite::{Plan, Run, Summary};
use std::path::{Path, PathBuf};

/// Makes a night of all of them below `runs`, and shows it.
pub fn suite(folders: &[PathBuf], runs: &Path) -> Result<(Night, Summary, Document)> {
    let nights: Vec<Night> = folders.iter().map(|folder| Night::at(folder)).collect();
    let plans = nights.iter().map(Night::header).try_collect();
    let plans: Vec<Plan> = plans.map_err(Failure::usage)?;
    let mut plan = joined(&plans, folders)?;
    let place = campaigns::suite::open(runs, &plan.name)?;
    let mut history = place.history().map_err(Failure::usage)?;
    let night = place.begin(&campaigns::stamp(jiff::Timestamp::now()))?;
    plan.night = night.name();
    let mut made: Vec<Run> = Vec::new();
    let mut remarks = Vec::new();
    for (part, own) in nights.iter().zip(&plans) {
        let runs = part.lines().map_err(Failure::usage)?;
        let tests: Vec<&str> = own.tests.iter().map(|test| test.name.as_str()).collect();
        remarks.push(format!(
            "{} ran on {}: {}.",
            tests.join(", "),
            in_words(&own.machine),
            Summary::of(own, runs.clone(), false, Vec::new()).size()
        ));
        for run in runs {
            let run = Run {
                run: keep(part.path(), night.path(), &run.run)?,
                night: night.name(),
                number: made.len() as u32 + 1,
                ..run
            };
            night.append(&run)?;
            history.append(&run)?;
            made.push(run);
        }
    }
    // With the plan the folder counts as a night: last.
    night.settle(&plan)?;
    // Writes the seeds that failed here, so that they run first from now on.
    place.corpus(&history).map_err(Failure::usage)?;
    let mut summary = Summary::of(&plan, made, false, remarks);
    let said = campaigns::suite::conclude(&night, &mut summary, &history.runs)?;
    Ok((night, summary, said))
}

/// One plan with the tests of all.
fn joined(plans: &[Plan], folders: &[PathBuf]) -> Result<Plan> {
    let first = &plans[0];
    let mut all = Plan {
        tests: Vec::new(),
        machine: Vec::new(),
        ..first.clone()
    };
    for (plan, folder) in plans.iter().zip(folders) {
        same_program(folder, &first.program, &plan.program, BUILD_ONCE)?;
        if plan.name != first.name {
            let why = format!(
                "it is of suite {}, and the first is of {}",
                plan.name, first.name
            );
            return Err(why).usage_at(folder);
        }
        for test in &plan.tests {
            if all.tests.iter().any(|known| known.name == test.name) {
                let why = format!(
                    "test {} was run in another part as well; --part gives each its own",
                    test.name
                );
                return Err(why).usage_at(folder);
            }
            all.tests.push(test.clone());
        }
    }
    Ok(all)
}
