//! Merges the parts of a suite run whose tests were distributed over several machines.

use super::{BUILD_ONCE, copy_run, describe_machine};
use crate::campaigns::{self, same_program};
use crate::exit::{At as _, Failure, Result};
use itertools::Itertools;
use results::report::Document;
use results::suite::store::SuiteRunDir;
use results::suite::{Plan, Run, Summary};
use std::path::{Path, PathBuf};

/// Merges the parts into a new suite run below `runs`, and writes its reports.
pub fn suite(dirs: &[PathBuf], runs: &Path) -> Result<(SuiteRunDir, Summary, Document)> {
    let suite_runs: Vec<SuiteRunDir> = dirs.iter().map(|dir| SuiteRunDir::at(dir)).collect();
    let plans = suite_runs.iter().map(SuiteRunDir::header).try_collect();
    let plans: Vec<Plan> = plans.map_err(Failure::usage)?;
    let mut plan = merge_plans(&plans, dirs)?;
    let suite_dir = campaigns::suite::open(runs, &plan.name)?;
    let mut history = suite_dir.history().map_err(Failure::usage)?;
    let suite_run = suite_dir.begin(&campaigns::stamp(jiff::Timestamp::now()))?;
    plan.night = suite_run.name();
    let mut merged_runs: Vec<Run> = Vec::new();
    let mut remarks = Vec::new();
    for (part, part_plan) in suite_runs.iter().zip(&plans) {
        let runs = part.lines().map_err(Failure::usage)?;
        let tests: Vec<&str> = part_plan
            .tests
            .iter()
            .map(|test| test.name.as_str())
            .collect();
        remarks.push(format!(
            "{} ran on {}: {}.",
            tests.join(", "),
            describe_machine(&part_plan.machine),
            Summary::new(part_plan, runs.clone(), false, Vec::new()).size()
        ));
        for run in runs {
            let run = Run {
                run: copy_run(part.path(), suite_run.path(), &run.run)?,
                night: suite_run.name(),
                number: merged_runs.len() as u32 + 1,
                ..run
            };
            suite_run.append(&run)?;
            history.append(&run)?;
            merged_runs.push(run);
        }
    }
    // Write the plan last, because it marks the directory as a suite run.
    suite_run.write_header(&plan)?;
    // Record the failing seeds in the corpus, so that later suite runs start with them.
    suite_dir.corpus(&history).map_err(Failure::usage)?;
    let mut summary = Summary::new(&plan, merged_runs, false, remarks);
    let document = campaigns::suite::conclude(&suite_run, &mut summary, &history.runs)?;
    Ok((suite_run, summary, document))
}

/// Returns a plan with the tests of all parts.
fn merge_plans(plans: &[Plan], dirs: &[PathBuf]) -> Result<Plan> {
    let first = &plans[0];
    let mut merged = Plan {
        tests: Vec::new(),
        machine: Vec::new(),
        ..first.clone()
    };
    for (plan, dir) in plans.iter().zip(dirs) {
        same_program(dir, &first.program, &plan.program, BUILD_ONCE)?;
        if plan.name != first.name {
            let why = format!(
                "this part belongs to suite {}, but the first part belongs to {}",
                plan.name, first.name
            );
            return Err(why).usage_at(dir);
        }
        for test in &plan.tests {
            if merged.tests.iter().any(|known| known.name == test.name) {
                let why = format!(
                    "test {} was run in another part as well; give each machine its own --part",
                    test.name
                );
                return Err(why).usage_at(dir);
            }
            merged.tests.push(test.clone());
        }
    }
    Ok(merged)
}
