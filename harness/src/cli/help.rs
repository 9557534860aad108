//! The layout of `--help`: commands grouped by task, and examples for the main commands.

use crate::cli::commands::tune;
use crate::explore;
use crate::spec::TestSpec;
use clap::{Arg, Command};
use itertools::Itertools;
use serde_json::Value;

/// The headings of `shakedown --help`, each with its commands. A test checks that every visible command is listed.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Test a store", &["test", "explore", "suite", "system"]),
    (
        "Investigate a failure",
        &["analyze", "shrink", "bisect", "evidence", "accept"],
    ),
    ("Measure and tune", &["compare", "sweep", "tune", "bench"]),
    ("Work with histories", &["check", "convert", "gen-history"]),
    ("Manage runs", &["serve", "report", "merge", "gc", "heal"]),
    ("Use the built-in store", &["cluster", "strata", "sim"]),
    ("Set up", &["doctor", "list", "completions", "man"]),
];

pub(super) const OVERVIEW: &str = "Examples:
  shakedown doctor                                # see what works on this machine
  shakedown test                                  # test the built-in store for a minute
  shakedown test --system etcd --nemesis kill     # test another store
  shakedown help test                             # show the flags and examples of a command";

pub(super) const TEST: &str =
    "A store may have other defaults. `shakedown system show STORE` prints them.

Examples:
  shakedown test --system etcd --nodes 3 --nemesis kill,partition --time 2m
  shakedown test --set reads=local                # provoke stale reads in the built-in store
  shakedown test my.yaml --repeats 10             # run a spec with ten seeds
  shakedown test runs/latest/spec.yaml            # repeat the newest run";

pub(super) const EXPLORE: &str = "Examples:
  shakedown explore --system etcd --for 10m
  shakedown explore --system mystore.yaml --fail-fast     # stop at the first finding";

pub(super) const ACCEPT: &str = "Examples:
  shakedown accept runs/suites/nightly/20260102T030405Z --issue https://example.org/issues/17
  shakedown explore --system mystore.yaml --known known-findings.yaml";

pub(super) const SUITE: &str = "Examples:
  shakedown suite suites/smoke.yaml --junit junit.xml
  shakedown suite suites/nightly.yaml --for 6h            # as many runs as fit into six hours
  shakedown suite suites/nightly.yaml --part 2/8          # on the second of eight machines";

pub(super) const SYSTEM: &str = "Examples:
  shakedown system new mystore.yaml                       # start from a template
  shakedown system new mystore.yaml --compose compose.yaml
  shakedown system new mystore.yaml --client python       # with a client program
  shakedown system show etcd --out mystore                # start from a shipped store
  shakedown system try mystore.yaml                       # perform each operation once";

pub(super) const SHRINK: &str = "Examples:
  shakedown shrink runs/test/20260102T030405Z-7 --for 30m --out smaller.yaml";

pub(super) const BISECT: &str = "Examples:
  shakedown bisect v1/strata v2/strata v3/strata --test smaller.yaml
  shakedown bisect v1.0 HEAD --test smaller.yaml --failure-rate 1/10 --build ./build.sh";

pub(super) const COMPARE: &str = "Examples:
  shakedown compare etcd zookeeper nats redis-sentinel --for 30m
  shakedown compare etcd etcd:election.ms=300 --after kill-leader
  shakedown compare runs/monday runs/tuesday --fail-on-regression
  shakedown compare --ab '--binary old/strata' '--binary new/strata'";

pub(super) const SWEEP: &str = "Examples:
  shakedown sweep suites/snapshot-interval.yaml --plan    # show the grid and its duration
  shakedown sweep suites/snapshot-interval.yaml --rto 2s --rpo 0";

pub(super) const TUNE: &str = "Examples:
  shakedown tune --rto 1s --rpo 0
  shakedown tune --system etcd --rto 2s --memory 2GiB";

pub(super) const CHECK: &str = "Examples:
  shakedown check history.edn --model list-append         # a history from Jepsen
  shakedown check history.jsonl --explain why.html        # explain a violation
  shakedown check - --stream --model cas-register         # check standard input as it arrives";

pub(super) const GC: &str = "Examples:
  shakedown gc --keep-last 20                             # list what would be removed
  shakedown gc --keep-days 14 --max-bytes 20GiB --delete";

pub(super) const SIM: &str = "Examples:
  shakedown sim --repeats 10000 --fail-fast               # stop at the first violation
  shakedown sim --seed 42                                 # repeat one seed in detail";

/// Returns the end of a long help text: the exit codes, followed by the examples.
pub(super) fn after(exit_codes: &str, examples: &str) -> String {
    format!("{exit_codes}\n\n{examples}")
}

/// Adds to the help of each flag the value that its command's default spec has.
pub(super) fn add_defaults(program: Command) -> Command {
    let shared = ["system", "env", "nodes"];
    let load = [
        "prefill",
        "workload",
        "rate",
        "clients",
        "deadline",
        "check_time",
        "check_memory",
    ];
    let own_of_test = ["name", "nemesis", "time", "min_ops", "quiet_period"];
    let commands = [
        (
            "test",
            TestSpec::default(),
            [&shared[..], &load, &own_of_test].concat(),
        ),
        (
            "explore",
            explore::default_spec(None).unwrap_or_default(),
            [&shared[..], &load].concat(),
        ),
        ("tune", tune::default_spec(), shared.to_vec()),
        ("sweep", TestSpec::default(), shared.to_vec()),
    ];
    commands
        .into_iter()
        .fold(program, |program, (name, spec, flags)| {
            let fields = serde_json::json!(spec);
            program.mut_subcommand(name, |command| {
                command.mut_args(|flag| with_default(flag, &flags, &fields))
            })
        })
}

fn with_default(flag: Arg, listed: &[&str], fields: &Value) -> Arg {
    let field = match flag.get_id().as_str() {
        name if !listed.contains(&name) => return flag,
        "workload" => "workloads",
        name => name,
    };
    let plain = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    let default = match &fields[field] {
        Value::Array(items) => items.iter().map(plain).join(","),
        value => plain(value),
    };
    let help = format!(
        "{} [default: {default}]",
        flag.get_help().cloned().unwrap_or_default()
    );
    flag.help(help)
}

/// Replaces the flat list of commands in the help with [`GROUPS`].
///
/// Clap has no headings for subcommands, so the list is written into the help template. Manual pages and completions do
/// not use the template and are unaffected.
pub(super) fn group_commands(program: Command) -> Command {
    let styles = program.get_styles();
    let (header, literal) = (*styles.get_header(), *styles.get_literal());
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n\n");
    for (heading, names) in GROUPS {
        template += &format!("{header}{heading}:{header:#}\n");
        for command in names
            .iter()
            .filter_map(|name| program.find_subcommand(name))
        {
            let name = command.get_name();
            let about = command.get_about().cloned().unwrap_or_default();
            template += &format!("  {literal}{name:<11}{literal:#}  {about}\n");
        }
        template.push('\n');
    }
    template += &format!("{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::error::ErrorKind;
    use clap::{CommandFactory, Parser};

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let program = Cli::command();
        let visible = program
            .get_subcommands()
            .filter(|command| !command.is_hide_set());
        let grouped = GROUPS.iter().flat_map(|(_, names)| names.iter().copied());
        assert_eq!(
            grouped.sorted().collect_vec(),
            visible.map(Command::get_name).sorted().collect_vec()
        );
    }

    #[test]
    fn the_overview_fits_into_100_columns() {
        let help = Cli::command().render_help().to_string();
        assert!(help.contains("Test a store:\n  test "), "{help}");
        assert!(help.lines().all(|line| line.len() <= 100), "{help}");
    }

    #[test]
    fn every_example_parses() {
        let program = Cli::command();
        let commands = program.get_subcommands().chain([&program]);
        let texts = commands.filter_map(Command::get_after_help).join("\n");
        let examples = texts
            .lines()
            .filter(|line| line.starts_with("  shakedown "));
        let examples = examples.collect_vec();
        assert!(examples.len() > 20, "{texts}");
        for example in examples {
            let command = example.split(" #").next().unwrap();
            if let Err(error) = Cli::try_parse_from(text::shell::split(command).unwrap()) {
                assert_eq!(error.kind(), ErrorKind::DisplayHelp, "{example}\n{error}");
            }
        }
    }
}
