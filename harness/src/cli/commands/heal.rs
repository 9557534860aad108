//! `shakedown heal`: cleans up after runs whose harness was killed.

use super::print_escaped;
use crate::cli::flags::{Output, RunsDir};
use crate::exit::{Failure, HARNESS, Result, VALID};
use crate::run::environment::machines;
use crate::run::session;
use crate::run_store;
use clap::Args;
use nemesis::HealReport;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use testbed::doctor::{self, EnvironmentKind};

#[derive(Debug, Args)]
pub struct Heal {
    /// Clean up the machines of this environment (ssh or vagrant) instead of the local one
    #[arg(long)]
    pub env: Option<String>,
    /// For ssh, the file that lists the machines; for vagrant, the directory of the Vagrantfile
    #[arg(long, visible_alias = "hosts", value_name = "PATH")]
    pub inventory: Option<PathBuf>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Heal) -> Result<u8> {
    let env = args.env.as_deref().unwrap_or("auto");
    let name = machines::environment(env, args.inventory.as_deref());
    let kind: EnvironmentKind = name
        .parse()
        .map_err(|error| Failure::usage(format!("--env: {error}")))?;
    if kind.is_remote() {
        machines(name, kind, args)
    } else if args.inventory.is_some() {
        Err(machines::unused_inventory(name))
    } else {
        heal_local(args)
    }
}

/// Cleans up remote machines. Their agents find and report the leftovers, which the local runs do not record.
fn machines(name: &str, kind: EnvironmentKind, args: &Heal) -> Result<u8> {
    doctor::choose(kind).map_err(Failure::usage)?;
    let listed = machines::list(name, args.inventory.as_deref(), usize::MAX, &|line| {
        eprintln!("{line}")
    })?;
    let healed = session::runtime()?.block_on(machines::heal(listed));
    let clean = healed.iter().all(|(_, outcome)| match outcome {
        Ok(agent_report) => agent_report
            .as_deref()
            .is_none_or(|agent_report| cleanup_failures(agent_report).is_empty()),
        Err(_) => false,
    });
    let found = |text: &String| serde_json::from_str(text).unwrap_or(Value::String(text.clone()));
    let list = healed.iter().map(|(machine, outcome)| match outcome {
        Ok(agent_report) => json!({"machine": machine, "found": agent_report.as_ref().map(found)}),
        Err(error) => json!({"machine": machine, "error": error.to_string()}),
    });
    args.output.print(&Vec::from_iter(list), || {
        for (machine, outcome) in &healed {
            match outcome {
                Ok(None) => print_escaped(format_args!("{machine}: nothing to clean up")),
                Ok(Some(agent_report)) => {
                    print_escaped(format_args!("{machine}: {}", summarize(agent_report)))
                }
                Err(error) => print_escaped(format_args!("{error}")),
            }
        }
    })?;
    Ok(if clean { VALID } else { HARNESS })
}

/// Returns the cleanup failures in an agent's JSON report.
fn cleanup_failures(agent_report: &str) -> Vec<String> {
    match serde_json::from_str::<Value>(agent_report) {
        Ok(found) => serde_json::from_value(found["failed"].clone()).unwrap_or_default(),
        Err(_) => vec![format!(
            "unexpected response from the agent: {agent_report:?}"
        )],
    }
}

/// Formats a count with the matching form of its noun.
fn counted(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}

/// Summarizes an agent's JSON report in one line.
fn summarize(agent_report: &str) -> String {
    let found: Value = serde_json::from_str(agent_report).unwrap_or_default();
    let count = |name: &str| found[name].as_array().map_or(0, Vec::len);
    let rules = match found["rules"].as_bool() {
        Some(true) => ", rules removed",
        _ => "",
    };
    let mut text = format!(
        "{} terminated, {} terminated, {} removed{rules}",
        counted(count("agents"), "agent", "agents"),
        counted(count("ended"), "process", "processes"),
        counted(count("removed"), "directory", "directories")
    );
    if count("running") > 0 {
        text.push_str(&format!(
            "; {} still in progress and left alone",
            counted(count("running"), "run", "runs")
        ));
    }
    for directory in found["foreign"].as_array().into_iter().flatten() {
        let directory = directory.as_str().unwrap_or_default();
        text.push_str(&format!(
            "; {directory} does not belong to shakedown and was left alone"
        ));
    }
    for failure in cleanup_failures(agent_report) {
        text.push_str(&format!("; FAILED: {failure}"));
    }
    text
}

fn heal_local(args: &Heal) -> Result<u8> {
    let mut reports = Vec::new();
    for (directory, _) in run_store::walk(&args.store.runs).flatten() {
        if directory.join(nemesis::PROCESSES_FILE).exists() {
            let report = nemesis::heal(&directory)?;
            reports.push((directory, report));
        }
    }
    let clean = reports.iter().all(|(_, report)| report.survived.is_empty());
    let list = reports.iter();
    let list = list.map(|(directory, report)| json!({"run": directory, "found": report}));
    args.output.print(&Vec::from_iter(list), || {
        for (directory, report) in &reports {
            describe(directory, report);
        }
        let ended: usize = reports.iter().map(|(_, report)| report.ended.len()).sum();
        println!(
            "{} inspected, {} terminated",
            counted(reports.len(), "run", "runs"),
            counted(ended, "process", "processes")
        );
    })?;
    Ok(if clean { VALID } else { HARNESS })
}

fn describe(directory: &Path, report: &HealReport) {
    let path = directory.display().to_string();
    let name = text::shown::inline(&path);
    if let Some(pid) = report.running {
        println!("{name}: still running under process {pid}; left alone");
    }
    if let Some(why) = &report.elsewhere
        && !report.unhealed.is_empty()
    {
        println!("{name}: faults were not healed; {why}");
    }
    for process in &report.ended {
        println!(
            "{name}: terminated process {} of {}",
            process.pid, process.node
        );
    }
    for process in &report.survived {
        println!(
            "{name}: process {} of {} could not be terminated",
            process.pid, process.node
        );
    }
}
