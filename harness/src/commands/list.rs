//! `shakedown list`: prints the available systems, workloads, faults, scenarios, environments, models and metrics.

mod support;

use crate::exit::{Result, VALID};
use crate::flags::Output;
use clap::Args;
use nemesis::Kind;
use nemesis::clock::Jump;
use nemesis::links::Shape;
use nemesis::members::Change;
use nemesis::scenario::Scenario;
use nemesis::slow_link::Quality;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use testbed::environments;

#[derive(Debug, Args)]
pub struct List {
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &List) -> Result<u8> {
    let systems = systems::list();
    args.output
        .print(&document(&systems), || print_text(&systems))?;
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
    let faults = Kind::ALL
        .iter()
        .map(|kind| (kind.name(), kind.description()));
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

fn print_text(systems: &[systems::registry::SystemDoc]) {
    println!("systems (--system)");
    for system in systems {
        row(system.name, system.description);
        for setting in &system.settings {
            println!("      --set {}={}", setting.key, setting.default);
            println!("          {}; {}", setting.help, setting.allowed);
        }
    }
    println!("\nworkloads (--workload NAME, or NAME:OPTION=NUMBER:...)");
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
    println!("\nfaults (--nemesis)");
    for kind in Kind::ALL {
        row(kind.name(), kind.description());
    }
    println!("\nfaults that depend on the system\n{}", support::table());
    println!("\npartitions: {}", Shape::ALL.map(Shape::name).join(", "));
    println!("members: {}", Change::ALL.map(Change::name).join(", "));
    println!("slow links: {}", Quality::ALL.map(Quality::name).join(", "));
    println!("clocks: {}", Jump::ALL.map(Jump::name).join(", "));
    println!("\nscenarios (explore --only, test --scenario)");
    for scenario in Scenario::built_in() {
        println!("  {:<21} {}", scenario.name(), scenario.about());
    }
    println!("\nenvironments (--env)");
    row("auto", "netns where it works, else loopback");
    for known in environments::ALL {
        row(known.name, known.help);
    }
    println!("\nmodels (check --model)");
    for (name, about) in checker::MODELS {
        row(name, about);
    }
    println!("\nmetrics (expect: in a suite)");
    for metric in results::metrics::ALL {
        let (name, example) = (metric.name, metric.unit.example());
        println!("  {name:<31} {}, as {example}", metric.help);
    }
}

fn row(name: &str, about: &str) {
    println!("  {name:<14} {about}");
}
