//! All that is said of a suite's night: the verdict first, then what is wrong with the command that repeats it, then the
//! tests with their thresholds, then the nights before.

use super::Links;
use crate::amounts::duration;
use crate::analysis::metrics::{self, Metric};
use crate::report::document::{
    Block, Card, Document, Facts, Rows, Section, Text, Tone, bad, below, footer, good, strong,
    texts,
};
use crate::report::plots;
use crate::suite::reds::Red;
use crate::suite::summary::{Outcome, Summary, Tested};
use crate::suite::trend::Trend;
use crate::suite::{Because, Ended};
use ::text::shown::capital;

/// `trends`: none where nobody looked over the nights. Links lead to the reports of the runs, below the night's folder.
pub fn document(summary: &Summary, trends: Option<&[Trend]>) -> Document {
    linked(summary, trends, Links::Night)
}

fn tone(outcome: Outcome) -> Tone {
    match outcome {
        Outcome::Valid => Tone::Good,
        Outcome::Unknown => Tone::Doubt,
        Outcome::Missed | Outcome::Invalid | Outcome::Broken => Tone::Bad,
    }
}

/// A night that has not come to its end is not green.
pub(crate) fn verdict(summary: &Summary) -> (Tone, String) {
    match summary.outcome {
        Outcome::Valid if !summary.finished => (Tone::Doubt, "valid so far".into()),
        outcome => (tone(outcome), outcome.to_string()),
    }
}

pub(crate) fn linked(summary: &Summary, trends: Option<&[Trend]>, links: Links) -> Document {
    let seconds: f64 = summary.runs.iter().map(|run| run.took_s).sum();
    let facts = Facts::default()
        .with("night", &summary.night)
        .with(
            "made",
            format!("{} in {}", summary.size(), duration(seconds * 1e3)),
        )
        .with("seed", summary.seed)
        .with("started", &summary.started)
        .with_any("program", summary.program.as_ref());
    let going_on = !summary.finished && !summary.resume.is_empty();
    let reds = summary.reds();
    let of = |outcome| reds.iter().filter(move |red| red.outcome == outcome);
    let listed = |id, title, outcome| {
        let lines = of(outcome).map(|red| match red.run {
            Some(run) => {
                strong(red.test)
                    + format!(", seed {}: {red} ", run.seed)
                    + links.run(summary, &run.run)
            }
            None => strong(red.test) + format!(": {red}"),
        });
        Section::new(id, title).say(Block::List(lines.collect()))
    };
    let sections = [
        Section::new("violations", "Violations")
            .say_all(of(Outcome::Invalid).map(|red| card(summary, red, links))),
        listed("missed", "Thresholds missed", Outcome::Missed),
        listed("broken", "Could not be made", Outcome::Broken),
        listed("unknown", "Proved nothing", Outcome::Unknown),
        missing(summary),
        tests(summary),
        watched(summary),
        over_nights(summary, trends),
        runs(summary, links),
        method(),
    ];
    Document {
        title: format!("{} {}", summary.name, summary.night),
        verdict: Some(verdict(summary)),
        heading: summary.name.as_str().into(),
        said: texts(std::iter::once(&summary.sentence).chain(&summary.remarks)),
        facts,
        commands: Vec::from_iter(going_on.then(|| ("go on with", summary.resume.clone()))),
        sections: sections.into(),
        footer: footer(
            &summary.version,
            &["results.json", "suite.jsonl", "junit.xml", "summary.md"],
        ),
        ..Document::default()
    }
}

pub(super) fn card(summary: &Summary, red: &Red, links: Links) -> Card {
    let details = red
        .details()
        .into_iter()
        .map(|said| Block::Says((capital(&said) + ".").into()));
    let run = red.run.map_or("", |run| &run.run);
    // They name files of the run.
    let commands = red
        .commands()
        .into_iter()
        .filter(|_| !summary.removed.contains(run));
    let commands = commands.map(|(what, command)| Block::Command(what, command));
    let seed = red.run.map(|run| format!(", seed {}", run.seed));
    Card {
        verdict: (tone(red.outcome), red.outcome.to_string()),
        name: red.test.to_owned() + &seed.unwrap_or_default(),
        meaning: None,
        said: strong(format!("[{}] ", red.blame)) + &red.reason + " " + links.run(summary, run),
        blocks: details.chain(commands).collect(),
    }
}

/// Those that regressed are among the thresholds missed.
fn watched(summary: &Summary) -> Section {
    let watched = summary.watched.iter().filter(|watch| watch.since.is_none());
    let lines = watched
        .map(|watch| strong(&watch.test) + format!(", {}: {}", watch.metric, watch.sentence));
    Section::new("watched", "Against earlier nights").say(Block::List(lines.collect()))
}

fn missing(summary: &Summary) -> Section {
    let runs = summary.missing.iter();
    let runs = runs.map(|run| format!("{}, seed {}", run.test, run.seed).into());
    Section::new("missing", "Planned and not made: the night ended before")
        .say(Block::List(runs.collect()))
}

/// What people compare stores by: shown wherever it was measured.
const USUAL: [&str; 5] = [
    "throughput.ok",
    "availability.up",
    "rto.first_success_p50",
    "rto.first_success_max",
    "rpo.lost",
];

/// Tests in rows; in columns the usual measures, and those with a threshold.
fn tests(summary: &Summary) -> Section {
    let expected = |metric: &Metric| {
        summary
            .tests
            .iter()
            .any(|test| test.expect.contains_key(metric.name))
    };
    let usual = |metric: &Metric| {
        USUAL.contains(&metric.name)
            && summary
                .tests
                .iter()
                .any(|test| test.median(metric.name).is_some())
    };
    let mut rows = Rows::of(&summary.tests)
        .text("test", |test| &test.name)
        .text("runs", |test| {
            let missed =
                !test.missed.is_empty() || summary.regressed().any(|watch| watch.test == test.name);
            match missed {
                true => outcomes(test) + ", " + bad(Outcome::Missed),
                false => outcomes(test),
            }
        });
    for metric in metrics::ALL
        .iter()
        .filter(|metric| expected(metric) || usual(metric))
    {
        rows = rows
            .wide(!expected(metric))
            .number(metric.name, |test| cell(test, metric))
            .meaning(metric.help);
    }
    Section::new("tests", "Tests").say(rows).explain(
        "Medians over the runs of the night, reruns left out, with what is expected of every run.",
    )
}

fn outcomes(test: &Tested) -> Text {
    let counts = [
        (test.invalid, "invalid"),
        (test.broken, "broken"),
        (test.unknown, "unknown"),
    ];
    match test.runs {
        0 => "none".into(),
        runs if test.valid == runs => format!("{runs} valid").into(),
        runs => counts.iter().filter(|(count, _)| *count > 0).fold(
            format!("{} of {runs} valid", test.valid).into(),
            |text: Text, (count, word)| text + ", " + bad(format!("{count} {word}")),
        ),
    }
}

fn cell(test: &Tested, metric: &Metric) -> Text {
    let expected = test.expect.get(metric.name);
    let found = match (test.median(metric.name), expected) {
        (Some(median), _) => test.resolution.shown(median, metric).into(),
        (None, Some(_)) if test.runs > 0 => bad("not measured"),
        (None, _) => "-".into(),
    };
    let missed = test.missed.get(metric.name);
    let missed =
        missed.map(|missed| ", ".to_owned() + &format!("missed in {missed} of {}", test.runs));
    let Some(expected) = expected else {
        return found;
    };
    found + below(format!("expected {expected}{}", missed.unwrap_or_default()))
}

fn over_nights(summary: &Summary, trends: Option<&[Trend]>) -> Section {
    let shifts = summary.shifts.iter().map(|shift| match shift.worse {
        true => bad("▼ ") + format!("{shift}."),
        false => good("▲ ") + format!("{shift}."),
    });
    let section = Section::new("trend", "Over the nights").say(Block::List(shifts.collect()));
    let Some(trends) = trends else {
        return section;
    };
    let picture = |trend: &Trend| Block::Picture(plots::trend(trend), false);
    let (changed, same): (Vec<&Trend>, Vec<&Trend>) =
        trends.iter().partition(|trend| !trend.changes.is_empty());
    let same = summary.tests.iter().filter_map(|test| {
        let of_test = same.iter().filter(|trend| trend.test == test.name);
        let pictures: Vec<Block> = of_test.map(|trend| picture(trend)).collect();
        let title = format!("{}: measures whose level did not change", test.name);
        (!pictures.is_empty()).then(|| Block::folded(title, pictures))
    });
    let told = match (trends.is_empty(), summary.shifts.is_empty()) {
        (true, _) => Some("A trend needs a second night."),
        (false, true) => Some("No measure changed its level, as far as can be told."),
        (false, false) => None,
    };
    section
        .more_all(told)
        .more_all(changed.into_iter().map(picture))
        .more_all(same)
}

fn runs(summary: &Summary, links: Links) -> Section {
    let rows = Rows::of(&summary.runs)
        .text("test", |run| &run.test)
        .text("seed", |run| run.seed)
        .text("ended", |run| {
            let ended = match run.ended {
                Ended::Valid => good("valid"),
                Ended::Unknown => "unknown".into(),
                Ended::Invalid | Ended::Broken => bad(run.ended),
            };
            match run.missed().count() {
                0 => ended,
                missed => ended + ", " + bad(format!("missed {missed}")),
            }
        })
        .number("took", |run| duration(run.took_s * 1e3))
        .text("why", |run| match run.because {
            Because::Planned => "",
            Because::Corpus => "failed before",
            Because::Rerun => "rerun",
        })
        .text("report", |run| links.run(summary, &run.run))
        .faint(|run| run.because == Because::Rerun);
    Section::new("runs", "Runs").more(rows)
}

fn method() -> Section {
    Section::new("method", "How this is judged").explain("The worst run decides: one that could not be made, then a proved violation, then a threshold missed, then a run that \
         proved nothing. A threshold on a measure that a run does not have is missed. A seed that proved a violation is run \
         again to state how often it fails; runs that pass then change nothing, and the interval is that of Clopper and \
         Pearson. A trend has one value a night, the median of the planned runs of the test; its level changed where ranks \
         before and after differ more than in shuffled orders of the same values (after Pettitt, at 5 % for all series of \
         the page together, but no stricter than 1 in 1,000 each), by at least 2 %. A measure regressed if its \
         latest three or seven nights are at least 10 % worse than those before, and chance does that to any measure of the \
         suite in at most 1 of 1,000 nights.")
}
