//! The output of a benchmark: every run, and the medians with their range.

use serde_json::{Map, Value, json};

/// An ordered list of named values.
pub type Named = Vec<(&'static str, Value)>;

/// Builds a [`Named`] from serializable values.
macro_rules! named {
    ($($name:literal: $value:expr),* $(,)?) => {
        vec![$(($name, serde_json::json!($value))),*]
    };
}
pub(crate) use named;

/// The values of one metric over repeated runs.
#[derive(Clone, Default)]
pub struct Samples(Vec<f64>);

impl Samples {
    pub fn single(value: f64) -> Self {
        Self(vec![value])
    }

    pub fn push(&mut self, value: f64) {
        self.0.push(value);
    }

    pub fn median(&self) -> f64 {
        let mut sorted = self.0.clone();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        match sorted.len() {
            0 => f64::NAN,
            n if n % 2 == 1 => sorted[middle],
            _ => (sorted[middle - 1] + sorted[middle]) / 2.0,
        }
    }

    fn min(&self) -> f64 {
        self.0.iter().copied().fold(f64::INFINITY, f64::min)
    }

    fn max(&self) -> f64 {
        self.0.iter().copied().fold(f64::NEG_INFINITY, f64::max)
    }
}

pub struct Report {
    command: &'static str,
    facts: Named,
    /// The metrics of each run. All runs have the same metric names.
    runs: Vec<Named>,
    results: Vec<(String, Samples)>,
    notes: Vec<String>,
}

impl Report {
    /// Creates a report. `facts` are the parameters that all runs share.
    pub fn new(command: &'static str, mut facts: Named) -> Self {
        let cores = std::thread::available_parallelism().map_or(0, |cores| cores.get());
        facts.extend(named! { "strata": text::RELEASE, "cores": cores });
        Self {
            command,
            facts,
            runs: Vec::new(),
            results: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Records one run, and prints it to standard error immediately, because a benchmark takes minutes.
    pub fn run(&mut self, metrics: Named) {
        eprintln!("{}", format_inline(&metrics));
        self.runs.push(metrics);
    }

    /// Returns the samples of a metric for each of `variants` variants that ran in turn.
    pub fn by_variant(&self, metric: &str, variants: usize) -> Vec<Samples> {
        let mut samples = vec![Samples::default(); variants];
        let metrics = self.runs.iter().flatten();
        for (turn, (_, value)) in metrics.filter(|(name, _)| *name == metric).enumerate() {
            samples[turn % variants].push(value.as_f64().unwrap_or(f64::NAN));
        }
        samples
    }

    /// Adds a result that summarizes a metric over all runs.
    pub fn summarize(&mut self, what: &str, metric: &str) {
        self.result(what, self.by_variant(metric, 1).remove(0));
    }

    /// Adds a result, which is shown with its median and range.
    pub fn result(&mut self, what: impl Into<String>, samples: Samples) {
        self.results.push((what.into(), samples));
    }

    /// Adds a caveat that readers need to interpret the results.
    pub fn note(&mut self, text: impl Into<String>) {
        self.notes.push(text.into());
    }

    pub fn json(&self) -> String {
        let object = |named: &Named| -> Map<String, Value> {
            let fields = named.iter().cloned();
            fields.map(|(name, value)| (name.into(), value)).collect()
        };
        let results = self.results.iter().map(|(what, samples)| {
            json!({"what": what, "median": samples.median(), "min": samples.min(),
                   "max": samples.max(), "n": samples.0.len()})
        });
        let document = json!({
            "command": self.command,
            "facts": object(&self.facts),
            "runs": self.runs.iter().map(object).collect::<Vec<_>>(),
            "results": results.collect::<Vec<_>>(),
            "notes": self.notes,
        });
        document.to_string()
    }

    pub fn text(&self) -> String {
        let head = self.runs.first().into_iter();
        let head = head.map(|run| run.iter().map(|(name, _)| (*name).into()).collect());
        let rows = self.runs.iter();
        let rows = rows.map(|run| run.iter().map(|(_, value)| cell(value)).collect());
        let runs = table(head.chain(rows).collect());
        let head = ["", "median", "min", "max", "n"].map(String::from);
        let rows = self.results.iter().map(|(what, samples)| {
            let [median, min, max] = [samples.median(), samples.min(), samples.max()].map(number);
            vec![what.clone(), median, min, max, samples.0.len().to_string()]
        });
        let results = table([head.to_vec()].into_iter().chain(rows).collect());
        let notes: String = self
            .notes
            .iter()
            .map(|note| format!("- {note}\n"))
            .collect();
        let (command, facts) = (self.command, format_inline(&self.facts));
        format!("strata bench {command}\n{facts}\n\n{runs}\n{results}{notes}")
    }
}

fn format_inline(named: &Named) -> String {
    let named = named
        .iter()
        .map(|(name, value)| format!("{name} {}", cell(value)));
    named.collect::<Vec<_>>().join(", ")
}

fn cell(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Number(float) if float.is_f64() => number(float.as_f64().unwrap_or(f64::NAN)),
        Value::Null => "-".into(),
        other => other.to_string(),
    }
}

/// Formats a number with about three or four significant digits.
fn number(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 => format!("{value:.0}"),
        middle if middle >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

/// Formats a table. The first column is left-aligned, and the others are right-aligned.
fn table(rows: Vec<Vec<String>>) -> String {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..rows.first().map_or(0, Vec::len))
        .map(|column| width(column).unwrap_or(0))
        .collect();
    let mut text = String::new();
    for row in &rows {
        let mut content = String::new();
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            content += &match column {
                0 => format!("{cell:<width$}"),
                _ => format!("  {cell:>width$}"),
            };
        }
        text += content.trim_end();
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(values: &[f64]) -> Samples {
        Samples(values.to_vec())
    }

    #[test]
    fn samples_have_a_median_and_a_range() {
        let odd = samples(&[2.0, 3.0, 1.0]);
        assert_eq!((odd.median(), odd.min(), odd.max()), (2.0, 1.0, 3.0));
        assert_eq!(samples(&[4.0, 1.0]).median(), 2.5);
        assert!(samples(&[]).median().is_nan());
    }

    #[test]
    fn the_text_has_the_facts_every_run_the_results_and_the_notes() {
        let mut report = Report::new("x", named! { "sync": "always" });
        report.run(named! { "system": "strata", "puts/s": 1234.5 });
        report.result("ratio", samples(&[2.0]));
        report.note("closed loop");
        let text = report.text();
        for part in [
            "sync always",
            "cores",
            "strata    1234",
            "ratio    2.00",
            "- closed loop",
        ] {
            assert!(text.contains(part), "{part:?} is missing in:\n{text}");
        }
        let json: Value = serde_json::from_str(&report.json()).unwrap();
        assert_eq!(json["runs"][0]["puts/s"], json!(1234.5));
        assert_eq!(json["results"][0]["median"], json!(2.0));
    }
}
