//! `shakedown system new` and `system show`: the files that a new description starts from.

use crate::cli::commands::print_escaped;
use crate::exit::{At as _, Failure, Result, VALID};
use clap::{Args, ValueEnum};
use itertools::Itertools;
use serde_json::json;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use systems::compose::{self, HTTP_TEMPLATE};
use systems::described::shipped;
use text::shell;

/// The part of the template that does not depend on the protocol.
const SERVER: &str = include_str!("templates/server.yaml");
const CLIENT: &str = include_str!("templates/client.yaml");

/// The store of the tutorial: its name, its description and its other files.
const TUTORIAL_STORE: (&str, &str, &[(&str, &str)]) = (
    "toykv",
    include_str!("../../../../../systems/examples/toykv/toykv.yaml"),
    &[
        (
            "toykv.py",
            include_str!("../../../../../systems/examples/toykv/toykv.py"),
        ),
        (
            "fix.patch",
            include_str!("../../../../../systems/examples/toykv/fix.patch"),
        ),
    ],
);

#[derive(Debug, Args)]
pub struct New {
    /// Output file, which must not exist yet
    #[arg(default_value = "mystore.yaml")]
    file: PathBuf,
    /// Also write a client program, for a store that speaks neither HTTP nor the Redis protocol
    #[arg(long, value_name = "LANGUAGE", conflicts_with = "compose")]
    client: Option<Language>,
    /// Describe a library that keeps its data in S3, and write a Python program around it
    #[arg(long, conflicts_with_all = ["client", "compose"])]
    bucket: bool,
    /// Describe the cluster of this Compose file
    #[arg(long, value_name = "FILE")]
    compose: Option<PathBuf>,
    /// The Compose services that are the servers [default: those with the most frequent image]
    #[arg(
        long,
        value_name = "NAMES",
        value_delimiter = ',',
        requires = "compose"
    )]
    service: Vec<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Language {
    Python,
    Go,
}

#[derive(Debug, Args)]
pub struct Show {
    /// Name of a shipped store (see `shakedown list`), or `toykv` for that of the tutorial
    name: String,
    /// Write the description and its client program to this directory
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

pub(super) fn new(args: &New) -> Result<u8> {
    let file = args.file.as_path();
    match (&args.compose, args.client) {
        (Some(compose), _) => from_compose(compose, &args.service, file),
        (None, Some(language)) => with_client(file, language),
        (None, None) if args.bucket => with_bucket(file),
        (None, None) => create(
            &[(file.into(), &[SERVER, HTTP_TEMPLATE].concat())],
            &try_command(file),
        ),
    }
}

fn with_client(file: &Path, language: Language) -> Result<u8> {
    let name = format!("{}-client", file.file_stem().unwrap_or_default().display());
    let (source, text) = match language {
        Language::Python => (format!("{name}.py"), include_str!("templates/client.py")),
        Language::Go => (format!("{name}.go"), include_str!("templates/client.go")),
    };
    let path = file.with_file_name(&source);
    let (program, next) = match language {
        Language::Python => (json!(["python3", source]), try_command(file)),
        Language::Go => {
            let built = file.with_file_name(&name);
            let build = shell::command([
                "go",
                "build",
                "-o",
                &built.to_string_lossy(),
                &path.to_string_lossy(),
            ]);
            (
                json!([format!("./{name}")]),
                format!("{build} && {}", try_command(file)),
            )
        }
    };
    let program = program.to_string().replace('{', "{{").replace('}', "}}");
    let description = SERVER.to_owned() + &CLIENT.replace("PROGRAM", &program);
    create(
        &[(file.into(), &description), (path, text)],
        &format!("fill in both, and run {next}"),
    )
}

fn with_bucket(file: &Path) -> Result<u8> {
    let source = format!(
        "{}-library.py",
        file.file_stem().unwrap_or_default().display()
    );
    let program = json!(format!(
        "{{here}}/{}",
        source.replace('{', "{{").replace('}', "}}")
    ));
    let description =
        include_str!("templates/bucket.yaml").replace("PROGRAM", &program.to_string());
    create(
        &[
            (file.into(), &description),
            (
                file.with_file_name(source),
                include_str!("templates/bucket.py"),
            ),
        ],
        &format!("fill in both, and run {}", try_command(file)),
    )
}

fn from_compose(compose: &Path, services: &[String], file: &Path) -> Result<u8> {
    let draft = compose::describe(compose, services, file).map_err(Failure::usage)?;
    let mut names = (1..)
        .zip(&draft.servers)
        .map(|(number, name)| format!("{name} is n{number}"));
    print_escaped(format_args!("{}", names.join(", ")));
    for note in &draft.notes {
        print_escaped(format_args!("to check: {note}"));
    }
    let next = match draft.nodes {
        Some(nodes) => format!("{} --nodes {nodes}", try_command(file)),
        None => "delete it, and translate fewer servers with --service".into(),
    };
    create(&[(file.into(), &draft.text)], &next)
}

pub(super) fn show(args: &Show) -> Result<u8> {
    let name = &args.name;
    let all = shipped::all()
        .iter()
        .map(|store| (&*store.system, &*store.text, store.files))
        .chain([TUTORIAL_STORE]);
    let Some((_, description, sources)) = all.clone().find(|(known, ..)| known == name) else {
        let names = || all.clone().map(|(name, ..)| name);
        let hint = text::similar::hint(name, names());
        return Err(Failure::usage(format!(
            "no description of `{name}` is shipped{hint}; known: {}",
            names().join(", ")
        )));
    };
    // The programs of a shipped library are written to each node. Those of a copy lie beside it.
    let description = &*sources
        .iter()
        .fold(description.to_owned(), |text, (name, _)| {
            text.replace(&format!("{{dir}}/{name}"), &format!("{{here}}/{name}"))
        });
    let Some(directory) = &args.out else {
        print!("{description}");
        if !sources.is_empty() {
            let files = sources.iter().map(|(name, _)| name).join(", ");
            eprintln!("It also needs {files}. To get all files, add --out DIR.");
        }
        return Ok(VALID);
    };
    std::fs::create_dir_all(directory).usage_at(directory)?;
    let file = directory.join(format!("{name}.yaml"));
    let mut files = vec![(file.clone(), description)];
    files.extend(
        sources
            .iter()
            .map(|(name, text)| (directory.join(name), *text)),
    );
    create(&files, &try_command(&file))
}

fn try_command(file: &Path) -> String {
    shell::command(["shakedown", "system", "try", &file.to_string_lossy()])
}

/// Writes the files, or none if one of them exists, and prints the next step.
fn create(files: &[(PathBuf, &str)], next: &str) -> Result<u8> {
    if let Some((path, _)) = files.iter().find(|(path, _)| path.exists()) {
        return Err("the file exists; remove it, or choose another name").usage_at(path);
    }
    for (path, text) in files {
        let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
        let mut file = std::fs::File::options()
            .write(true)
            .create_new(true)
            .mode(mode)
            .open(path)
            .usage_at(path)?;
        file.write_all(text.as_bytes()).usage_at(path)?;
    }
    let names = files.iter().map(|(path, _)| path.display()).join(", ");
    print_escaped(format_args!("wrote {names}; next: {next}"));
    Ok(VALID)
}

#[cfg(test)]
mod tests {
    use systems::described::Description;

    #[test]
    fn the_template_parses() {
        let text = &[super::SERVER, super::HTTP_TEMPLATE].concat();
        assert_eq!(
            Description::parse(text, "start.yaml").unwrap().system,
            "mystore"
        );
    }
}
