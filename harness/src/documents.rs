//! Tests of the documentation: links resolve, commands parse, and tables match the code.

use crate::cli::Cli;
use crate::experiment::sweep::spec::SweepSpec;
use checker::transactions::Isolation;
use clap::Parser;
use clap::error::ErrorKind;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use text::shell;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the path and text of every documentation page.
fn pages() -> Vec<(PathBuf, String)> {
    let mut directories = vec![root().join("docs")];
    let mut paths = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md"]
        .map(|name| root().join(name))
        .to_vec();
    paths.push(root().join("vagrant/README.md"));
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                directories.push(path)
            } else {
                paths.push(path)
            }
        }
    }
    let pages = paths
        .into_iter()
        .filter(|path| path.extension().is_some_and(|kind| kind == "md"));
    pages
        .map(|path| (path.clone(), fs::read_to_string(path).unwrap()))
        .collect()
}

fn page(name: &str) -> String {
    fs::read_to_string(root().join("docs").join(name)).unwrap()
}

/// Returns the lines outside code blocks, and the lines inside blocks of the given language.
fn parts<'a>(text: &'a str, language: &str) -> (Vec<&'a str>, Vec<&'a str>) {
    let (mut prose, mut code) = (Vec::new(), Vec::new());
    let mut block = None;
    for line in text.lines() {
        match (line.trim_start().strip_prefix("```"), block) {
            (Some(opened), None) => block = Some(opened),
            (Some(_), Some(_)) => block = None,
            (None, None) => prose.push(line),
            (None, Some(opened)) if opened == language => code.push(line),
            (None, Some(_)) => {}
        }
    }
    (prose, code)
}

/// Returns the URL fragment that GitHub generates for a heading.
fn fragment(heading: &str) -> String {
    let is_allowed = |c: &char| c.is_alphanumeric() || " -_".contains(*c);
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    text.chars()
        .filter(is_allowed)
        .collect::<String>()
        .replace(' ', "-")
}

#[test]
fn every_link_resolves_to_a_file_and_a_heading() {
    let mut links = 0;
    for (path, text) in pages() {
        let prose = parts(&text, "").0.join("\n");
        for link in prose.split("](").skip(1) {
            let link = link.split(')').next().unwrap();
            if link.starts_with("https://") {
                continue;
            }
            links += 1;
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let to = match file {
                "" => path.clone(),
                file => path.parent().unwrap().join(file),
            };
            assert!(to.exists(), "{}: {link} does not exist", path.display());
            if !heading.is_empty() {
                let text = fs::read_to_string(to).unwrap();
                let mut headings = parts(&text, "")
                    .0
                    .into_iter()
                    .filter(|line| line.starts_with('#'));
                assert!(
                    headings.any(|line| fragment(line) == heading),
                    "{}: {link} names no heading",
                    path.display()
                );
            }
        }
    }
    assert!(links > 50, "only {links} links were found");
}

/// Returns the `shakedown` arguments of a shell command, if it runs `shakedown` or its subcommand `strata`.
fn arguments(command: &str) -> Option<Vec<String>> {
    let args = shell::split(command).unwrap();
    let mut args = args
        .into_iter()
        .skip_while(|word| word.contains('=') || word == "sudo")
        .peekable();
    let program = args.next()?;
    let prefix = match program.rsplit('/').next()? {
        "shakedown" => vec!["shakedown".to_owned()],
        "strata" => vec!["shakedown".to_owned(), "strata".to_owned()],
        "cargo" if args.next_if(|word| word == "run").is_some() => {
            args.by_ref().find(|word| word == "--")?;
            vec!["shakedown".to_owned()]
        }
        _ => return None,
    };
    let is_shell_operator = |word: &String| [">", "&", "|"].contains(&word.as_str());
    Some(
        prefix
            .into_iter()
            .chain(args.take_while(|word| !is_shell_operator(word)))
            .collect(),
    )
}

#[test]
fn every_documented_command_parses() {
    let mut commands = 0;
    for (path, text) in pages() {
        let code = parts(&text, "sh").1.join("\n").replace("\\\n", " ");
        let lines = code.lines().map(|line| line.split(" #").next().unwrap());
        for command in lines.flat_map(|line| line.split("&&")) {
            let Some(arguments) = arguments(command) else {
                continue;
            };
            commands += 1;
            if let Err(error) = Cli::try_parse_from(&arguments) {
                let requested = [ErrorKind::DisplayHelp, ErrorKind::DisplayVersion];
                assert!(
                    requested.contains(&error.kind()),
                    "{}: {command}\n{error}",
                    path.display()
                );
            }
        }
    }
    assert!(commands > 50, "only {commands} commands were found");
}

/// Returns the spans between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Returns the cells of the table with this header line, row by row.
fn table<'a>(text: &'a str, heading: &str) -> Vec<Vec<&'a str>> {
    let (_, table) = text
        .split_once(heading)
        .unwrap_or_else(|| panic!("no table {heading}"));
    let rows = table
        .lines()
        .skip(2)
        .take_while(|line| line.starts_with('|'));
    rows.map(|row| row.split('|').skip(1).collect()).collect()
}

/// Returns the quoted names in the first column of a table.
fn first_column<'a>(text: &'a str, heading: &str) -> BTreeSet<&'a str> {
    table(text, heading)
        .into_iter()
        .flat_map(|row| quoted(row[0]))
        .collect()
}

#[test]
fn every_source_file_that_is_named_exists() {
    let mut named = 0;
    for (page, text) in pages() {
        let prose = parts(&text, "").0.join("\n");
        for path in quoted(&prose).filter(|text| text.contains("/src/") || text.contains("/tests/"))
        {
            // `<name>` is a placeholder, so only the path before it is checked.
            let known = path.split('<').next().unwrap();
            assert!(
                root().join(known).exists(),
                "{}: {path} is not there",
                page.display()
            );
            named += 1;
        }
    }
    assert!(named > 10, "only {named} files were found");
}

#[test]
fn the_extension_points_are_in_the_documented_files() {
    let text = page("extending.md");
    let mut looked_up = 0;
    for row in table(&text, "| addition | file | row |") {
        let mut names = Vec::new();
        for name in quoted(row[2]) {
            if !name.contains('/') {
                names.push(name);
                continue;
            }
            let source = fs::read_to_string(root().join(name)).unwrap();
            for name in names.drain(..) {
                assert!(source.contains(name), "{row:?}: there is no {name}");
                looked_up += 1;
            }
        }
    }
    assert!(looked_up > 8, "only {looked_up} names were looked up");
}

#[test]
fn the_table_of_faults_has_all_of_them() {
    let text = page("faults.md");
    let known: BTreeSet<_> = nemesis::random_kinds().map(|kind| kind.name()).collect();
    assert_eq!(first_column(&text, "| fault | what happens |"), known);
}

#[test]
fn the_table_of_stores_has_all_of_them() {
    let text = page("systems.md");
    let known: BTreeSet<_> = systems::list().iter().map(|system| system.name).collect();
    assert_eq!(first_column(&text, "| name | Debian packages |"), known);
}

#[test]
fn every_model_and_workload_is_documented() {
    let text = page("checking.md");
    let documented: BTreeSet<_> = quoted(&parts(&text, "").0.join("\n"))
        .map(|name| name.split(['=', ':']).next().unwrap().to_owned())
        .collect();
    let models = checker::MODELS.iter().map(|(name, _)| *name);
    for name in models.chain(workloads::ALL.iter().map(|workload| workload.name)) {
        assert!(
            documented.contains(name),
            "docs/checking.md does not mention {name}"
        );
    }
}

#[test]
fn the_table_of_isolation_levels_has_all_of_them() {
    let text = page("checking.md");
    let known = Isolation::all().map(|level| level.to_string());
    let known: BTreeSet<_> = known
        .filter(|level| !level.starts_with("strong-") && level != "strict-serializable")
        .collect();
    let documented = first_column(&text, "| level | extends |");
    assert_eq!(
        documented
            .into_iter()
            .map(str::to_owned)
            .collect::<BTreeSet<_>>(),
        known
    );
}

#[test]
fn the_documented_sweep_fields_and_defaults_match_the_code() {
    let text = page("sweeps.md");
    let rows = table(&text, "| field | default | meaning |");
    let documented: BTreeSet<_> = rows.iter().flat_map(|row| quoted(row[0])).collect();
    let rejection = serde_yaml::from_str::<SweepSpec>("no_such_field: 1")
        .unwrap_err()
        .to_string();
    // `part` is what `--part` stores.
    let known: BTreeSet<_> = quoted(&rejection)
        .skip(1)
        .filter(|name| *name != "part")
        .collect();
    assert_eq!(documented, known, "{rejection}");

    let fields = rows
        .iter()
        .flat_map(|row| quoted(row[0]).zip(quoted(row[1])));
    let defaults: String = fields
        .map(|(name, value)| format!("{name}: {value}\n"))
        .collect();
    let expected = SweepSpec {
        shared: Some(true),
        ..SweepSpec::default()
    };
    assert_eq!(
        serde_yaml::from_str::<SweepSpec>(&defaults).unwrap(),
        expected
    );
}
