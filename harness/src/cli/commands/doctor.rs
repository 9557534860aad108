//! `shakedown doctor`: reports which features and systems are available on this machine.

use crate::cli::flags::Output;
use crate::exit::{HARNESS, Result, VALID};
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
    let no_tracing = testbed::tracer::unavailable();
    let document = json!({
        "tracing": {"works": no_tracing.is_none(), "reason": no_tracing},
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
        let mark = if no_tracing.is_none() { "works" } else { "missing" };
        println!("{mark:<8} {:<20} {}", "tracing", no_tracing.as_deref().unwrap_or("tested"));
        if no_tracing.is_some() {
            let remedy = "only points at functions need it. kernel.yama.ptrace_scope must be 0 or 1; a container needs --cap-add SYS_PTRACE";
            println!("{:<29} {remedy}", "");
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
