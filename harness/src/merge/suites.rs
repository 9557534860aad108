//! Merges the parts of a suite run whose tests were distributed over several machines.

use super::{BUILD_ONCE, copy_run, describe_machine, explorations};
use crate::exit::{At as _, Failure, Result};
use crate::explore;
use crate::series::part::{self, Part};
use crate::series::{self, same_program};
use crate::suite;
use crate::suite::exploring;
use crate::suite::spec::SPREAD;
use itertools::Itertools;
use results::report::Document;
use results::suite::store::SuiteRunDir;
use results::suite::{Plan, Run, RunOutcome, Summary, Test};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use text::shell;

/// Merges the parts into a new suite run below `runs`, and writes its reports.
pub fn suite(dirs: &[PathBuf], runs: &Path) -> Result<(SuiteRunDir, Summary, Document)> {
    let suite_runs: Vec<SuiteRunDir> = dirs.iter().map(|dir| SuiteRunDir::at(dir)).collect();
    let plans = suite_runs.iter().map(SuiteRunDir::header).try_collect();
    let plans: Vec<Plan> = plans.map_err(Failure::usage)?;
    let mut plan = merge_plans(&plans, dirs)?;
    plan.incomplete_parts = incomplete_parts(&suite_runs, &plans)?;
    let suite_dir = suite::open(runs, &plan.name)?;
    let mut history = suite_dir.history().map_err(Failure::usage)?;
    let suite_run = suite_dir.begin(&series::stamp(jiff::Timestamp::now()))?;
    plan.night = suite_run.name();
    let mut merged_runs: Vec<Run> = Vec::new();
    let mut remarks = Vec::new();
    let spread = plan.tests.iter().filter(|test| is_spread(test));
    let mut spread = BTreeMap::from_iter(spread.map(|test| (test.name.clone(), Vec::new())));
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
        let mut findings = part.findings().map_err(Failure::usage)?;
        findings.retain(|status| !spread.contains_key(&status.test));
        let (explorations, runs): (Vec<_>, Vec<_>) = runs
            .into_iter()
            .partition(|run| spread.contains_key(&run.test) && !run.run.is_empty());
        for (test, runs) in explorations
            .into_iter()
            .into_group_map_by(|run| run.test.clone())
        {
            spread.entry(test).or_default().push((part.path(), runs));
        }
        for mut run in runs {
            let copy = copy_run(part.path(), suite_run.path(), &run.run)?;
            let directory = std::path::absolute(suite_run.path().join(&copy))?;
            for status in findings
                .iter_mut()
                .filter(|status| status.run.starts_with(&format!("{}/", run.run)))
            {
                status.repeat = relocated(&status.repeat, &run.run, &directory);
                status.run = status.run.replacen(&run.run, &copy, 1);
                status.spec = status.spec.replacen(&run.run, &copy, 1);
            }
            (run.repeat, run.run) = (relocated(&run.repeat, &run.run, &directory), copy);
            merged_runs.push(run);
        }
        exploring::add_findings(&suite_run, findings)?;
    }
    for parts in spread.values().filter(|parts| !parts.is_empty()) {
        merged_runs.push(merge_exploration(&suite_run, parts, &mut plan)?);
    }
    for (number, run) in (1..).zip(&mut merged_runs) {
        (run.night, run.number) = (suite_run.name(), number);
        suite_run.append(run)?;
        history.append(run)?;
    }
    // Write the plan last, because it marks the directory as a suite run.
    suite_run.write_header(&plan)?;
    // Record the failing seeds in the corpus, so that later suite runs start with them.
    suite_dir.corpus(&history).map_err(Failure::usage)?;
    let mut summary = Summary::new(&plan, merged_runs, false, remarks);
    let document = suite::conclude(&suite_run, &mut summary, &history.runs)?;
    Ok((suite_run, summary, document))
}

/// Returns the parts that are missing or have not finished, each with the reason.
fn incomplete_parts(
    suite_runs: &[SuiteRunDir],
    plans: &[Plan],
) -> Result<BTreeMap<String, String>> {
    let (mut incomplete, mut present) = (BTreeMap::new(), Vec::new());
    for (suite_run, plan) in suite_runs.iter().zip(plans) {
        let part = part_of(plan);
        present.extend(part);
        // This input may itself be the result of a merge.
        incomplete.extend(plan.incomplete_parts.clone());
        let is_finished = suite_run.summary().map_err(Failure::usage)?.finished;
        if !is_finished && plan.incomplete_parts.is_empty() {
            let name = part.map_or(plan.night.clone(), |part| part.to_string());
            incomplete.insert(name, "it has not finished".to_owned());
        }
    }
    for part in part::missing(&present).map_err(Failure::usage)? {
        let why = "it is not among the merged directories, so its tests are not listed";
        incomplete.insert(part.to_string(), why.to_owned());
    }
    Ok(incomplete)
}

/// Returns the part that a suite run has executed. Releases up to 0.3.0 stored it only in the command that resumes it.
fn part_of(plan: &Plan) -> Option<Part> {
    if let Some(part) = &plan.part {
        return part.parse().ok();
    }
    let args = shell::arguments(&plan.resume)?;
    let words = args.iter().flat_map(|arg| arg.splitn(2, '='));
    words
        .skip_while(|word| *word != "--part")
        .nth(1)?
        .parse()
        .ok()
}

/// Returns whether a test is an exploration that runs in every part.
fn is_spread(test: &Test) -> bool {
    test.spec.get(SPREAD).is_some()
}

/// Merges the explorations of one test, given the directory and the runs of each part, and returns them as one run.
fn merge_exploration(
    suite_run: &SuiteRunDir,
    parts: &[(&Path, Vec<Run>)],
    plan: &mut Plan,
) -> Result<Run> {
    let directories = parts
        .iter()
        .map(|(part, runs)| Vec::from_iter(runs.iter().map(|run| part.join(&run.run))));
    let mut run = parts[0].1[0].clone();
    let store = explorations::of_suite(
        &Vec::from_iter(directories),
        suite_run.path().join(&run.run),
    )?;
    let summary = store.summary()?;
    explore::publish(&store, &summary)?;
    run.checks.clear();
    let findings = exploring::record(suite_run, &store, &summary, &mut run)?;
    exploring::add_findings(suite_run, findings)?;
    let runs = || parts.iter().flat_map(|(_, runs)| runs);
    run.took_s = runs().map(|run| run.took_s).sum();
    run.blame = run.blame_given(
        runs()
            .find_map(|run| run.blame)
            .filter(|_| run.ended == RunOutcome::Unknown),
    );
    for test in plan.tests.iter_mut().filter(|test| test.name == run.test) {
        test.seeds = vec![run.seed];
    }
    Ok(run)
}

/// Returns a command whose file is in the directory `run`, for a copy of that in `directory`.
fn relocated(command: &str, run: &str, directory: &Path) -> String {
    let mut args = shell::arguments(command).unwrap_or_default();
    let Some((_, file)) = args
        .get(2)
        .and_then(|path| path.split_once(&format!("{run}/")))
    else {
        return command.to_owned();
    };
    args[2] = directory.join(file).display().to_string();
    shell::command(args.iter().map(String::as_str))
}

/// Returns a plan with the tests of all parts.
fn merge_plans(plans: &[Plan], dirs: &[PathBuf]) -> Result<Plan> {
    let first = &plans[0];
    let mut merged = Plan {
        tests: Vec::new(),
        machine: Vec::new(),
        part: None,
        // Only the parts can be resumed.
        resume: String::new(),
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
            if let Some(known) = merged.tests.iter().find(|known| known.name == test.name) {
                if is_spread(known) && is_spread(test) {
                    continue;
                }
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
