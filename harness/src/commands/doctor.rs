//! `shakedown doctor`: reports which features and systems are available on this machine.

use crate::exit::{HARNESS, Result, VALID};
use crate::flags::Output;
use clap::Args;
use serde_json::json;
use testbed::doctor::{self, EnvironmentKind, Status};

#[derive(Debug, Args)]
pub struct Doctor {
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Doctor) -> Result<u8> {
    let found = doctor::examine();
    let choice = doctor::choose(EnvironmentKind::Auto);
    let systems = systems::described::shipped::installed();
    let programs = systems.iter().map(|(name, program)| {
        let program = program.as_ref().ok();
        json!({"name": name, "program": program})
    });
    let document = json!({
        "abilities": found, "auto": choice.as_ref().map_err(ToString::to_string),
        "systems": Vec::from_iter(programs),
    });
    args.output.print(&document, || {
        for capability in &found {
            let mark = match capability.status {
                Status::Works => "works",
                Status::Missing => "missing",
            };
            let (ability, reason) = (capability.ability.to_string(), &capability.reason);
            println!("{mark:<8} {ability:<20} {reason}");
            if let Some(remedy) = &capability.remedy {
                println!("{:<29} {remedy}", "");
            }
        }
        println!("\nsystems (--system):");
        for (name, program) in &systems {
            match program {
                Ok(path) => println!("{:<8} {name:<20} {}", "found", path.display()),
                Err(why) => println!("{:<8} {name:<20} {why}", "missing"),
            }
        }
        println!();
        match &choice {
            Ok(choice) => println!("a run would use {}: {}", choice.name, choice.why),
            Err(error) => println!("no environment works here: {error}"),
        }
    })?;
    Ok(if choice.is_ok() { VALID } else { HARNESS })
}
