//! `shakedown compare`: compares recorded runs, or runs two variants alternately and compares them. [`stores`] measures any number of sides.

mod stores;

use super::experiment::{exit_code, why_stopped};
use super::test::Test;
use crate::cli::flags::{Output, ReportFiles, RunsDir};
use crate::exit::{At as _, Failure, Result};
use crate::experiment::compare::interleaved::{
    ComparedVariant, ComparisonPlan, ComparisonStore, VariantPair,
};
use crate::experiment::compare::trials::SidesStore;
use crate::experiment::compare::{alignment, subject};
use crate::run::{prepare, session};
use crate::run_store::remove_data_of_unfinished;
use crate::series::{self, NewDir, descriptions};
use crate::spec::Span;
use clap::{Args, FromArgMatches as _};
use results::compare::{self, Comparison, Context, Request};
use serde::Serialize;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use text::shell;

#[derive(Debug, Args)]
pub struct Compare {
    /// The sides, each a store or a description, as in etcd or etcd:election.ms=300,name=fast,program=bin/etcd. Or two runs
    /// or directories of runs: base and new. With --with: the base runs. Or the directory of a comparison to resume
    #[arg(
        value_name = "SIDE|RUN",
        required_unless_present = "ab",
        conflicts_with = "ab"
    )]
    pub paths: Vec<PathBuf>,
    /// The new runs
    #[arg(long, value_name = "RUN", num_args = 1.., conflicts_with = "ab")]
    pub with: Vec<PathBuf>,
    /// Run two variants alternately, each given as one string of `shakedown test` flags
    #[arg(long, num_args = 2, value_names = ["BASE", "NEW"], allow_hyphen_values = true)]
    pub ab: Option<Vec<String>>,
    /// Number of rounds; default: 3, and more if --for allows. With --ab: 8, and more while recovery is undecided
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    pub repeats: Option<u32>,
    /// Time budget
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    #[command(flatten)]
    pub(crate) resume: crate::cli::flags::Resume,
    /// Fixes the operations and the times of faults
    #[arg(long)]
    pub seed: Option<u64>,
    /// Names of the two sides in the report
    #[arg(long, num_args = 2, value_names = ["BASE", "NEW"], action = clap::ArgAction::Set)]
    names: Option<Vec<String>>,
    /// Compare runs even if their machines, loads or faults differ
    #[arg(long, conflicts_with = "ab")]
    pub allow_different: bool,
    #[command(flatten)]
    pub pages: ReportFiles,
    /// Exit with code 3 if a metric regressed, and with 2 if a test could not be compared
    #[arg(long)]
    pub fail_on_regression: bool,
    #[command(flatten)]
    sides: Box<stores::SideFlags>,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

impl Compare {
    fn names(&self) -> Option<[String; 2]> {
        self.names.clone()?.try_into().ok()
    }
}

/// The JSON form of a comparison.
#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    comparison: &'a Comparison,
    #[serde(flatten)]
    context: &'a Context,
}

pub fn run(args: &Compare) -> Result<u8> {
    args.resume
        .check(args.paths.first().map(PathBuf::as_path))?;
    args.pages.check()?;
    match args.paths.as_slice() {
        [directory] if args.with.is_empty() && SidesStore::exists_at(directory) => {
            return stores::resume(args, directory);
        }
        paths if args.with.is_empty() && paths.iter().any(|path| !path.is_dir()) => {
            return stores::begin(args);
        }
        _ if args.sides.is_given() => {
            return Err(Failure::usage(
                "--after, --state and the other flags of the sides need stores as arguments, as in `shakedown compare etcd nats`",
            ));
        }
        _ if args.ab.is_none() && (args.repeats.is_some() || args.seed.is_some()) => {
            return Err(Failure::usage(
                "--repeats and --seed need --ab, or stores as arguments",
            ));
        }
        _ => {}
    }
    match (&args.ab, args.paths.as_slice()) {
        (Some(flags), _) => begin(args, &flags[0], &flags[1]),
        (None, [dir]) if args.with.is_empty() && ComparisonStore::exists_at(dir) => {
            resume(args, dir)
        }
        _ if args.time.is_some() => Err(Failure::usage(
            "--for: this needs stores as arguments, --ab, or the directory of a comparison",
        )),
        _ => {
            // Reading the histories is slow, and only the HTML page and the JSON use them.
            let recoveries = args.pages.html.is_some() || args.output.json;
            let read = |paths| subject::side(&label(paths), paths, recoveries);
            let (base, new) = sides(args)?;
            let (base, new) = (read(base)?, read(new)?);
            let mut context = Context::new(&base.side, &new.side);
            context.names = args.names();
            let mut comparison =
                compare::compare(&base.side, &new.side, args.allow_different, compare::ALPHA);
            comparison
                .left_out
                .extend(base.left_out.into_iter().chain(new.left_out));
            comparison.restate(&context);
            let request = Request {
                forbids_regression: args.fail_on_regression,
                ..Request::default()
            };
            context.conclusion = comparison.conclude(&base.side, &new.side, &request);
            let delivered = deliver(args, &comparison, &context, None);
            exit_code(context.conclusion.status(), Ok(()), delivered)
        }
    }
}

/// Splits the paths into the base runs and the new runs.
fn sides(args: &Compare) -> Result<(&[PathBuf], &[PathBuf])> {
    match (args.paths.as_slice(), args.with.as_slice()) {
        ([base, new], []) => Ok((std::slice::from_ref(base), std::slice::from_ref(new))),
        (runs, []) => Err(Failure::usage(format!(
            "give two runs, or put the new ones after --with; {} given",
            runs.len()
        ))),
        (base, new) => Ok((base, new)),
    }
}

fn label(paths: &[PathBuf]) -> String {
    match paths {
        [first, .., last] => format!(
            "{} to {} ({} paths)",
            first.display(),
            last.display(),
            paths.len()
        ),
        [one] => one.display().to_string(),
        [] => String::new(),
    }
}

/// Parses a string of `shakedown test` flags. `letter` names the variant in errors and in the comparison's directory.
/// Also returns whether a flag or a spec file sets the length of a run.
fn variant(flags: &str, letter: &str) -> Result<(ComparedVariant, bool)> {
    let variant_error = |error: &dyn Display| Failure::usage(format!("--ab, {letter}: {error}"));
    let args = shell::split(flags).ok_or_else(|| variant_error(&"a quote is not closed"))?;
    // No shell has seen these words.
    let expand = |word: &String| match word.rsplit_once('=') {
        Some((name, value)) => format!("{name}={}", shell::expand_home(value)),
        None => shell::expand_home(word),
    };
    let args = args.iter().map(expand);
    let command = clap::Command::new("test").no_binary_name(true);
    let matches = Test::augment_args(command.bin_name("shakedown test")).try_get_matches_from(args);
    let test = matches.and_then(|matches| Test::from_arg_matches(&matches));
    let test = test.map_err(|error| variant_error(&error.render()))?;
    let refused = [
        (test.seed.is_some(), "--seed"),
        (test.repeats != 1, "--repeats"),
        (test.plan, "--plan"),
        (test.name.is_some(), "--name"),
    ];
    if let Some((_, flag)) = refused.into_iter().find(|(is_set, _)| *is_set) {
        let why = format!("{flag} belongs to the comparison, not to a variant");
        return Err(variant_error(&why));
    }
    let mut spec = test.to_spec()?;
    spec.name = letter.to_owned();
    let variant = ComparedVariant {
        // They become the name of the side.
        flags: text::secrets::redact(flags).into_owned(),
        spec,
        binary: test.binary,
    };
    Ok((variant, test.time.is_some() || test.spec.is_some()))
}

fn begin(args: &Compare, a: &str, b: &str) -> Result<u8> {
    let ((a, a_has_time), (b, b_has_time)) = (variant(a, "a")?, variant(b, "b")?);
    let (mut pair, keep_time) = (VariantPair { a, b }, a_has_time || b_has_time);
    session::with_session(&pair.decisive()?, args.output.quiet, async |session| {
        let rounds = ComparisonPlan {
            // The alignment removes these from the specs, so it comes second.
            skipped_faults: pair.skipped_faults(session.environment())?,
            forbids_regression: args.fail_on_regression,
            left_out: alignment::align_variants(&mut pair, session.environment(), keep_time)?,
            programs: pair.programs()?,
            pair,
            seed: args.seed.unwrap_or_else(prepare::fresh_seed),
            repeats: args.repeats,
            names: args.names(),
            budget_s: args.time.map(|time| time.0.as_secs_f64()),
        };
        let time = series::stamp(jiff::Timestamp::now());
        let name = format!("compare-{time}-{}", rounds.seed);
        let directory = NewDir::create(&args.store.runs, &name, "compare", None)?;
        descriptions::pin(&directory.path, rounds.pair.specs())?;
        session.progress().note(&rounds.estimate());
        run_alternately(
            args,
            session,
            &rounds,
            &ComparisonStore::at(&directory.path),
        )
        .await
    })
}

fn resume(args: &Compare, directory: &Path) -> Result<u8> {
    let store = ComparisonStore::at(directory);
    let mut rounds = store.header().map_err(Failure::usage)?;
    rounds.names = args.names().or(rounds.names);
    rounds.forbids_regression |= args.fail_on_regression;
    if let Some(more) = args.time {
        let spent: f64 = store.lines()?.iter().map(|round| round.seconds).sum();
        (rounds.repeats, rounds.budget_s) = (None, Some(spent + more.0.as_secs_f64()));
    }
    session::with_session(
        &rounds.pair.decisive()?,
        args.output.quiet,
        async |session| {
            let _lock = series::lock(directory)?;
            if args.time.is_some() || store.lines()?.len() < rounds.min_rounds() {
                rounds.check_programs(directory)?;
                descriptions::pin(directory, rounds.pair.specs())?;
            }
            remove_data_of_unfinished(directory)?;
            run_alternately(args, session, &rounds, &store).await
        },
    )
}

/// Runs the rounds that are due, in a directory that the caller has locked.
async fn run_alternately(
    args: &Compare,
    session: &session::Session,
    rounds: &ComparisonPlan,
    store: &ComparisonStore,
) -> Result<u8> {
    store.write_header(rounds)?;
    let resume = series::resume_command("compare", store.path(), None);
    let progress = session.progress();
    for what in &rounds.left_out {
        progress.note(&format!("left out {what}"));
    }
    progress.note(&format!("to resume after an interruption: {resume}"));
    let ran = rounds.run(session, store).await;
    progress.finish();
    let (comparison, context) = match rounds.comparison(store, true, why_stopped(session, &ran)) {
        Ok(compared) => compared,
        Err(failure) => return ran.and(Err(failure)),
    };
    let delivered = deliver(args, &comparison, &context, Some(store.path()));
    if session.interrupt().happened() {
        eprintln!("interrupted; resume with: {}", text::shown::inline(&resume));
    }
    exit_code(context.conclusion.status(), ran, delivered)
}

/// Writes the pages of an A/B comparison again, and returns its document and its page. Returns `None` for any other directory.
pub(super) fn rewrite(directory: &Path) -> Result<Option<(results::report::Document, PathBuf)>> {
    if !ComparisonStore::exists_at(directory) {
        return Ok(None);
    }
    let store = ComparisonStore::at(directory);
    let (comparison, context) = store
        .header()
        .map_err(Failure::usage)?
        .comparison(&store, true, None)?;
    let document = compare::document(&comparison, &context);
    store.write("compare.md", &document.markdown())?;
    store.write("compare.html", &document.html())?;
    Ok(Some((document, directory.join("compare.html"))))
}

/// Prints the comparison and writes its reports. `directory` is the directory of an A/B comparison, where the reports go
/// by default.
fn deliver(
    args: &Compare,
    comparison: &Comparison,
    context: &Context,
    directory: Option<&Path>,
) -> Result<()> {
    let json = Report {
        comparison,
        context,
    };
    let in_directory = |name: &str| directory.map(|directory| directory.join(name));
    let ReportFiles { html, markdown } = args.pages.clone();
    let pages = ReportFiles {
        html: html.or_else(|| in_directory("compare.html")),
        markdown: markdown.or_else(|| in_directory("compare.md")),
    };
    if let Some(path) = in_directory("comparison.json") {
        std::fs::write(&path, serde_json::to_string_pretty(&json)?).usage_at(&path)?;
    }
    let report = compare::document(comparison, context);
    super::print_result(&report, &json, (args.output, &pages), pages.html.as_deref())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit;

    fn rejection(a: &str, b: &str) -> String {
        let pair =
            variant(a, "a").and_then(|(a, _)| variant(b, "b").map(|(b, _)| VariantPair { a, b }));
        let failure = pair.and_then(|pair| pair.decisive());
        let failure = failure.err().expect("it is refused");
        assert_eq!(failure.code(), exit::USAGE);
        failure.to_string()
    }

    #[test]
    fn flags_of_the_comparison_are_rejected_in_a_variant() {
        assert!(rejection("--seed 1", "").starts_with("--ab, a: --seed"));
        assert!(rejection("", "--repeats 2").starts_with("--ab, b: --repeats"));
    }

    #[test]
    fn an_unknown_flag_names_its_variant() {
        let text = rejection("--time 5s", "--tiem 5s");
        assert!(
            text.starts_with("--ab, b:") && text.contains("--tiem"),
            "{text}"
        );
    }

    #[test]
    fn variants_must_use_the_same_environment() {
        let text = rejection("--env loopback", "--env netns");
        assert!(text.contains("loopback and netns"), "{text}");
    }
}
