//! `shakedown bisect`: finds the first version of a store that fails a test.

use crate::cli::flags::{Output, ReportFiles, RunsDir};
use crate::exit::{self, At as _, Failure, Result};
use crate::investigate::bisect::belief::Belief;
use crate::investigate::bisect::{Bisection, Trial, versions};
use crate::investigate::shrink::search::invalid_checks;
use crate::progress::Progress;
use crate::run::{prepare, session};
use crate::series::{descriptions, expected_time};
use crate::spec::{Span, TestSpec, scenario};
use crate::suite::runner::approximate_duration;
use clap::Args;
use results::RunDir;
use results::amounts::percent;
use results::report::document::{Document, Facts, Rows, Section, Tone, code};
use serde_json::json;
use std::collections::BTreeSet;
use std::path::PathBuf;

pub const HELP: &str = "After an interruption, repeat the command to resume.

Exit codes:
  0    the first bad version was found
  2    not found: no version failed, the good one failed, versions were skipped, or time ran out
  254  bad usage
  255  the harness itself failed";

#[derive(Debug, Args)]
pub struct Bisect {
    /// Versions from good to bad: programs, or releases or commits with --build. Two commits select the range between
    /// them
    #[arg(value_name = "VERSION", num_args = 2.., required = true)]
    pub versions: Vec<String>,
    /// A spec, or the directory of a failed run; default: the default spec of `shakedown test`
    #[arg(long, value_name = "PATH")]
    pub test: Option<PathBuf>,
    /// Shell command that builds $SHAKEDOWN_VERSION into the file $SHAKEDOWN_PROGRAM; for a commit it runs in a clone
    #[arg(long, value_name = "COMMAND")]
    pub build: Option<String>,
    /// How often a bad version fails, as 1/5, 0.2 or 20%; if in doubt, give a lower value
    #[arg(long, value_name = "SHARE", default_value = "1/5", value_parser = |text: &str| share(text, 0.01, 1.0))]
    pub failure_rate: f64,
    /// Required confidence in the result
    #[arg(long, value_name = "SHARE", default_value = "99%", value_parser = |text: &str| share(text, 0.6, 0.999_999))]
    pub confidence: f64,
    /// Time budget; no run is started that would exceed it
    #[arg(long = "for", value_name = "TIME")]
    pub time: Option<Span>,
    /// Print the expected number of runs and exit
    #[arg(long)]
    pub plan: bool,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub pages: ReportFiles,
    #[command(flatten)]
    pub output: Output,
}

fn share(text: &str, min: f64, max: f64) -> std::result::Result<f64, String> {
    let parts = text
        .strip_suffix('%')
        .map(|part| (part, "100"))
        .or(text.split_once('/'));
    let (part, whole) = parts.unwrap_or((text, "1"));
    let number = |text: &str| text.trim().parse::<f64>().ok();
    let share = number(part)
        .zip(number(whole))
        .map(|(part, whole)| part / whole);
    share
        .filter(|share| (min..=max).contains(share))
        .ok_or_else(|| {
            format!("expected a fraction from {min} to {max}, written as 4/5, 0.8 or 80%")
        })
}

pub fn run(args: &Bisect) -> Result<u8> {
    crate::run::prepare::set_planning(args.plan);
    let (file, checks) = test(args)?;
    let spec = file
        .as_deref()
        .map(TestSpec::read)
        .transpose()?
        .unwrap_or_default();
    spec.validate()?;
    let versions = versions::resolve(&args.versions, args.build.is_some())?;
    for version in versions.iter().filter(|_| args.build.is_none()) {
        session::choose_environment(&prepare::validate(
            spec.clone(),
            Some(std::path::absolute(&version.name)?),
        )?)?;
    }
    let mut belief = Belief::new(versions.len(), args.failure_rate, args.confidence);
    let ((typical_runs, max), run_time) = (belief.forecast(), expected_time(&spec));
    let forecast = format!(
        "{} versions; if a bad one fails {:.0} % of its runs, reaching {} confidence takes about {typical_runs} runs ({}), \
         and in 19 of 20 cases at most {max} ({}){}",
        versions.len(),
        args.failure_rate * 100.0,
        percent(args.confidence),
        approximate_duration(run_time * typical_runs as u32),
        approximate_duration(run_time * max as u32),
        if args.build.is_some() {
            ", plus the builds"
        } else {
            ""
        }
    );
    if args.plan {
        let names: Vec<&String> = versions.iter().map(|version| &version.name).collect();
        let plan = json!({"versions": names, "runs": typical_runs, "runs_most": max, "run_s": run_time.as_secs(), "confidence": args.confidence});
        args.output.print(&plan, || println!("{forecast}"))?;
        return Ok(exit::VALID);
    }
    let ids = Vec::from_iter(versions.iter().map(|version| &version.id));
    let name = directory_name(&ids, args.build.as_deref(), &spec, &checks)?;
    let bisection = Bisection {
        directory: args.store.runs.join("bisect").join(name),
        versions,
        build: args.build.clone(),
        spec: file,
        checks,
        time: args.time.map(|time| time.0.saturating_sub(run_time)),
    };
    let progress = Progress::new(args.output.quiet);
    progress.note(&forecast);
    let trials = session::runtime()?.block_on(bisection.run(&mut belief, &progress));
    progress.finish();
    print_result(args, &bisection, &belief, &trials?)
}

/// Returns a name that depends on all that decides the trials, so that only the same bisection is resumed.
fn directory_name(
    version_ids: &[&String],
    build: Option<&str>,
    spec: &TestSpec,
    checks: &BTreeSet<String>,
) -> Result<String> {
    let mut inputs = json!([version_ids, build, spec, checks]).to_string();
    inputs.extend(descriptions::hashes(spec));
    if let Some(file) = spec.scenario_entry().and_then(scenario::file) {
        inputs += &crate::spec::settings(file)?;
    }
    let hash = workloads::seed::derive(0, &inputs);
    Ok(format!("{}-{:08x}", spec.name, hash >> 32))
}

/// Returns the spec file of the test, and the checks whose violation counts as a failure.
fn test(args: &Bisect) -> Result<(Option<PathBuf>, BTreeSet<String>)> {
    let Some(run) = args.test.as_ref().filter(|path| path.is_dir()) else {
        return Ok((args.test.clone(), BTreeSet::new()));
    };
    let directory = RunDir::open(run).map_err(Failure::usage)?;
    let checks = invalid_checks(&directory.read_results().map_err(Failure::usage)?);
    if checks.is_empty() {
        Err("no check proved a violation, so there is nothing to look for").usage_at(run)
    } else {
        Ok((Some(directory.spec()), checks))
    }
}

/// Returns the first bad version, if it is known, and a sentence that states the result.
fn conclusion<'a>(
    bisection: &'a Bisection,
    belief: &Belief,
    runs: usize,
) -> (Option<&'a str>, String) {
    let name = |at: usize| bisection.versions[at].name.as_str();
    let (suspect, failed, all) = (
        belief.first_suspect(),
        belief.first_failed(),
        belief.versions.len(),
    );
    let confidence_text = format!("{} confidence", percent(belief.certainty()));
    let sentence = match (belief.next().is_some(), failed == all) {
        _ if runs == 0
            && belief
                .versions
                .iter()
                .any(|version_tally| version_tally.skipped.is_some()) =>
        {
            "no version could be tested".to_owned()
        }
        (true, true) => "no version has failed yet; repeat the command to continue".to_owned(),
        (true, false) => format!(
            "{} is the first that has failed so far ({confidence_text}); repeat the command to continue",
            name(failed)
        ),
        (false, true) if suspect < all => format!(
            "no version failed, and those from {} on could not be tested",
            name(suspect)
        ),
        (false, true) => format!(
            "no version failed, not even {}; if it fails less often, lower --failure-rate",
            name(all - 1)
        ),
        _ if failed == 0 => format!("{} fails too; start from an older version", name(0)),
        _ if suspect < failed => format!(
            "the first bad version is one from {} to {} ({confidence_text}); only the last of these could be tested",
            name(suspect),
            name(failed)
        ),
        _ => {
            return (
                Some(name(failed)),
                format!(
                    "the first bad version is {} ({confidence_text})",
                    name(failed)
                ),
            );
        }
    };
    (None, sentence)
}

fn print_result(
    args: &Bisect,
    bisection: &Bisection,
    belief: &Belief,
    trials: &[Trial],
) -> Result<u8> {
    let (found, sentence) = conclusion(bisection, belief, trials.len());
    let proof = trials
        .iter()
        .find(|trial| trial.failed && trial.version == belief.first_failed());
    let versions = || bisection.versions.iter().zip(&belief.versions);
    let tried =
        versions().filter(|(_, tally)| tally.failed + tally.passed > 0 || tally.skipped.is_some());
    let rows = Rows::new(tried)
        .text("version", |(version, _)| &version.name)
        .number("failed", |(_, tally)| tally.failed)
        .number("passed", |(_, tally)| tally.passed)
        .text("", |(_, tally)| {
            tally
                .skipped
                .as_ref()
                .map(|why| format!("skipped: {why}"))
                .unwrap_or_default()
        });
    let (tone, word, exit) = match found {
        Some(_) => (Tone::Good, "found", exit::VALID),
        None => (Tone::Doubt, "unknown", exit::UNKNOWN),
    };
    let report_document = Document {
        title: "bisection".into(),
        heading: "First bad version".into(),
        verdict: Some((tone, word.into())),
        conclusions: vec![sentence.as_str().into()],
        facts: Facts::default()
            .with("runs", trials.len())
            .with(
                "assumed",
                format!(
                    "every version from the first bad one on fails {:.0} % of its runs",
                    belief.rate() * 100.0
                ),
            )
            .with_any("violation", proof.map(|trial| &trial.reason))
            .with("directory", code(bisection.directory.display())),
        sections: vec![Section::new("versions", "Versions that were tried").push(rows)],
        ..Document::default()
    };
    let versions = versions()
        .map(|(version, tally)| json!({"name": version.name, "id": version.id, "runs": tally}));
    let value = json!({
        "first_bad": found, "sentence": sentence, "certainty": belief.certainty(), "rate": belief.rate(),
        "versions": Vec::from_iter(versions), "runs": trials, "folder": bisection.directory,
    });
    let report = proof.map(|trial| trial.run.join("report.html"));
    super::print_result(
        &report_document,
        &value,
        (args.output, &args.pages),
        report.as_deref(),
    )?;
    Ok(exit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_file_of_the_store_or_the_scenario_starts_another_bisection() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).unwrap();
            path.display().to_string()
        };
        write("client.sh", "true");
        let description = "{system: a, port: 80, server: {start: [sh]}, client: {program: [sh, '{here}/client.sh'], operations: [read]}}";
        let spec = TestSpec {
            system: write("a.yaml", description),
            nemesis: vec![write("steps.yaml", "steps: [{kill: leader}]")],
            ..TestSpec::default()
        };
        let name = || directory_name(&[], None, &spec, &BTreeSet::new()).unwrap();
        for (file, text) in [
            ("client.sh", "false"),
            ("steps.yaml", "steps: [{kill: all}]"),
        ] {
            let before = name();
            assert_eq!(name(), before);
            write(file, text);
            assert_ne!(name(), before, "{file}");
        }
    }
}
