//! `shakedown system`: tools for writing the description of a store.

mod compose;
mod scratch;
mod trial;

use crate::exit::{At as _, Failure, Result, VALID};
use crate::flags::Output;
use clap::{Args, Subcommand};
use std::io::Write;
use std::path::PathBuf;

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
    #[arg(long, default_value_t = 3)]
    pub nodes: usize,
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
            print!("{}", include_str!("schema.json"));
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
    let mut nodes = String::new();
    if let Some(draft) = draft {
        let names = (1..)
            .zip(&draft.servers)
            .map(|(number, name)| format!("{name} is n{number}"));
        super::print_escaped(format_args!("{}", Vec::from_iter(names).join(", ")));
        for note in draft.notes {
            super::print_escaped(format_args!("to check: {note}"));
        }
        nodes = format!(" --nodes {}", draft.servers.len());
    }
    let file = args.file.display();
    super::print_escaped(format_args!(
        "wrote {file}; next: shakedown system try {file}{nodes}"
    ));
    Ok(VALID)
}

#[cfg(test)]
mod tests {
    use systems::described::Description;

    /// Returns the fields that the parser lists as allowed when it rejects an unknown one.
    fn known(text: &str) -> Vec<String> {
        let error = Description::parse(text, "test.yaml")
            .unwrap_err()
            .to_string();
        let (_, known) = error.split_once("unknown field `nothing`").expect(&error);
        known
            .split('`')
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn the_schema_has_the_fields_that_the_parser_knows() {
        let schema: serde_json::Value = serde_json::from_str(include_str!("schema.json")).unwrap();
        let head = "{system: a, port: 1, server: {start: [a]}";
        let places = [
            ("/properties", format!("{head}, nothing: 1}}")),
            ("/$defs/server/properties", "{server: {nothing: 1}}".into()),
            (
                "/$defs/setting/properties",
                "{settings: {a: {nothing: 1}}}".into(),
            ),
            (
                "/$defs/list/properties",
                "{server: {lists: {a: {nothing: 1}}}}".into(),
            ),
            (
                "/$defs/by-place/properties",
                "{server: {texts: {a: {nothing: 1}}}}".into(),
            ),
            (
                "/$defs/ask/properties",
                "{server: {form: {nothing: 1}}}".into(),
            ),
            (
                "/$defs/upkeep/properties",
                "{upkeep: {a: {nothing: 1}}}".into(),
            ),
            (
                "/properties/nodes/items/properties",
                "{system: a, nodes: [{nothing: 1}]}".into(),
            ),
            ("/$defs/client/properties", "{client: {nothing: 1}}".into()),
            (
                "/properties/maelstrom/properties",
                "{maelstrom: {nothing: 1}}".into(),
            ),
        ];
        for (path, text) in places {
            let fields = schema.pointer(path).unwrap().as_object().unwrap();
            let mut written: Vec<String> = fields.keys().cloned().collect();
            let mut known = known(&text);
            written.sort();
            known.sort();
            assert_eq!(written, known, "{path}");
        }
    }

    #[test]
    fn the_template_parses() {
        let text = include_str!("start.yaml");
        assert_eq!(
            Description::parse(text, "start.yaml").unwrap().system,
            "mystore"
        );
    }
}
