//! `shakedown list`: prints the available systems, workloads, faults, scenarios, environments, models and metrics.

mod support;

use crate::cli::flags::Output;
use crate::exit::{Result, VALID};
use clap::{Args, ValueEnum};
use nemesis::scenario::Scenario;
use nemesis::{Change, Jump, Quality, Shape};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use testbed::environments;

#[derive(Debug, Args)]
pub struct List {
    /// Print only this list
    #[arg(value_enum)]
    topic: Option<Topic>,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, ValueEnum)]
enum Topic {
    Systems,
    Workloads,
    Faults,
    Scenarios,
    Environments,
    Models,
    Metrics,
}

impl Topic {
    /// Returns its keys in the JSON document.
    fn keys(self) -> &'static [&'static str] {
        match self {
            Self::Systems => &["systems"],
            Self::Workloads => &["workloads"],
            Self::Faults => &[
                "faults",
                "supported_faults",
                "partitions",
                "members",
                "slow_links",
                "clocks",
            ],
            Self::Scenarios => &["scenarios"],
            Self::Environments => &["environments"],
            Self::Models => &["models"],
            Self::Metrics => &["metrics"],
        }
    }

    fn print(self, systems: &[systems::registry::SystemDoc]) {
        match self {
            Self::Systems => print_systems(systems),
            Self::Workloads => print_workloads(),
            Self::Faults => print_faults(),
            Self::Scenarios => print_scenarios(),
            Self::Environments => print_environments(),
            Self::Models => print_models(),
            Self::Metrics => print_metrics(),
        }
    }
}

pub fn run(args: &List) -> Result<u8> {
    let systems = systems::list();
    let mut document = document(&systems);
    if let (Some(topic), Some(lists)) = (args.topic, document.as_object_mut()) {
        lists.retain(|key, _| topic.keys().contains(&key.as_str()));
    }
    args.output.print(&document, || match args.topic {
        Some(topic) => topic.print(&systems),
        None => {
            for (position, topic) in Topic::value_variants().iter().enumerate() {
                if position > 0 {
                    println!();
                }
                topic.print(&systems);
            }
        }
    })?;
    Ok(VALID)
}

fn document(systems: &[systems::registry::SystemDoc]) -> Value {
    let described = |(name, about): (&str, &str)| json!({"name": name, "description": about});
    let workloads = workloads::ALL.iter().map(|workload| {
        let options = workload.options.iter().map(|option| {
            json!({
                "name": option.name, "default": option.default, "least": option.least,
                "most": option.most, "description": option.about,
            })
        });
        json!({
            "name": workload.name, "model": workload.model, "description": workload.about,
            "options": Vec::from_iter(options),
        })
    });
    let faults = nemesis::random_kinds().map(|kind| (kind.name(), nemesis::describe_kind(kind)));
    let metrics = results::metrics::ALL.iter().map(|metric| {
        json!({"name": metric.name, "written_as": metric.unit.example(), "description": metric.help})
    });
    json!({
        "systems": systems, "workloads": Vec::from_iter(workloads),
        "faults": Vec::from_iter(faults.map(described)),
        "scenarios": Vec::from_iter(Scenario::built_in().map(|each| described((each.name(), each.about())))),
        "supported_faults": BTreeMap::from_iter(support::by_system()),
        "partitions": Shape::ALL.map(Shape::name), "members": Change::ALL.map(Change::name),
        "slow_links": Quality::ALL.map(Quality::name), "clocks": Jump::ALL.map(Jump::name),
        "models": Vec::from_iter(checker::MODELS.iter().copied().map(described)),
        "metrics": Vec::from_iter(metrics), "environments": environments::ALL.map(|known| known.name),
    })
}

fn print_systems(systems: &[systems::registry::SystemDoc]) {
    println!("systems (--system)");
    for system in systems {
        row(system.name, system.description);
        for setting in &system.settings {
            println!("      --set {}={}", setting.key, setting.default);
            println!("          {}; {}", setting.help, setting.allowed);
        }
    }
}

fn print_workloads() {
    println!("workloads (--workload NAME, or NAME:OPTION=NUMBER:...)");
    for workload in workloads::ALL {
        row(workload.name, workload.about);
        for option in workload.options {
            println!("      {}={}", option.name, option.default);
            println!(
                "          {}; {} to {}",
                option.about, option.least, option.most
            );
        }
    }
}

fn print_faults() {
    println!("faults (--nemesis)");
    for kind in nemesis::random_kinds() {
        row(kind.name(), nemesis::describe_kind(kind));
    }
    println!("\nfaults that depend on the system\n{}", support::table());
    println!("\npartitions: {}", Shape::ALL.map(Shape::name).join(", "));
    println!("members: {}", Change::ALL.map(Change::name).join(", "));
    println!("slow links: {}", Quality::ALL.map(Quality::name).join(", "));
    println!("clocks: {}", Jump::ALL.map(Jump::name).join(", "));
}

fn print_scenarios() {
    println!("scenarios (explore --only, test --scenario)");
    for scenario in Scenario::built_in() {
        println!("  {:<21} {}", scenario.name(), scenario.about());
    }
}

fn print_environments() {
    println!("environments (--env)");
    row("auto", "netns where it works, else loopback");
    for known in environments::ALL {
        row(known.name, known.help);
    }
}

fn print_models() {
    println!("models (check --model)");
    for (name, about) in checker::MODELS {
        row(name, about);
    }
}

fn print_metrics() {
    println!("metrics (expect: in a suite)");
    for metric in results::metrics::ALL {
        let (name, example) = (metric.name, metric.unit.example());
        println!("  {name:<31} {}, as {example}", metric.help);
    }
}

fn row(name: &str, about: &str) {
    println!("  {name:<14} {about}");
}
