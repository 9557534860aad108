//! `shakedown system`: tools for writing the description of a store.

mod compose;
mod scratch;
mod trial;

use crate::exit::{At as _, Failure, Result, VALID};
use crate::flags::Output;
use clap::{Args, Subcommand};
use std::io::Write;
use std::path::PathBuf;
use systems::described::Description;

/// The template that `system new` writes.
const START: &str = include_str!("start.yaml");

#[derive(Debug, Args)]
pub struct System {
    #[command(subcommand)]
    pub action: SystemAction,
}

#[derive(Debug, Subcommand)]
pub enum SystemAction {
    /// Start a cluster, perform each operation once, and show each request, its response and the outcome
    Try(Try),
    /// Write a commented template for a new description
    New(New),
    /// Print the JSON schema of descriptions, for editors
    Schema,
}

#[derive(Debug, Args)]
pub struct Try {
    /// A description file, or the name of a system
    pub system: String,
    /// Number of servers [default: that of the description's `defaults`, or 3]
    #[arg(long)]
    pub nodes: Option<usize>,
    /// A setting of the system; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Server program, instead of the one in the description
    #[arg(long, value_name = "PATH")]
    pub binary: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
}

#[derive(Debug, Args)]
pub struct New {
    /// Output file, which must not exist yet
    #[arg(default_value = "mystore.yaml")]
    pub file: PathBuf,
    /// Describe the cluster of this Compose file
    #[arg(long, value_name = "FILE")]
    pub compose: Option<PathBuf>,
    /// The Compose services that are the servers [default: those with the most frequent image]
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "compose"
    )]
    pub service: Vec<String>,
}

pub fn run(args: &System) -> Result<u8> {
    match &args.action {
        SystemAction::Try(args) => trial::run(args),
        SystemAction::New(args) => new(args),
        SystemAction::Schema => {
            println!("{:#}", Description::schema());
            Ok(VALID)
        }
    }
}

fn new(args: &New) -> Result<u8> {
    let draft = args
        .compose
        .as_ref()
        .map(|compose| compose::describe(compose, &args.service, &args.file));
    let draft = draft.transpose().map_err(Failure::usage)?;
    let text = draft.as_ref().map_or(START, |draft| &draft.text);
    let mut new = std::fs::File::create_new(&args.file).usage_at(&args.file)?;
    new.write_all(text.as_bytes()).usage_at(&args.file)?;
    let file = args.file.display();
    let mut next = format!("shakedown system try {file}");
    if let Some(draft) = draft {
        let names = (1..)
            .zip(&draft.servers)
            .map(|(number, name)| format!("{name} is n{number}"));
        super::print_escaped(format_args!("{}", Vec::from_iter(names).join(", ")));
        for note in draft.notes {
            super::print_escaped(format_args!("to check: {note}"));
        }
        next = match draft.nodes {
            Some(nodes) => format!("{next} --nodes {nodes}"),
            None => "delete it, and translate fewer servers with --service".into(),
        };
    }
    super::print_escaped(format_args!("wrote {file}; next: {next}"));
    Ok(VALID)
}

#[cfg(test)]
mod tests {
    use systems::described::Description;

    #[test]
    fn the_template_parses() {
        let text = include_str!("start.yaml");
        assert_eq!(
            Description::parse(text, "start.yaml").unwrap().system,
            "mystore"
        );
    }
}
