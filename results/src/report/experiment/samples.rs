//! Exports every sample of an experiment as CSV.

use crate::records::experiment::{Experiment, Fault, Sample, Unit};
use crate::records::measurement::Measurement;
use std::borrow::Cow;

impl Experiment {
    /// Returns `samples.csv`. The fault of a cost is empty, and so is a value that was not measured.
    pub fn samples_csv(&self) -> String {
        let mut csv = String::from("variant,fault,round,metric,value,unit,basis\n");
        for trial in &self.trials {
            let Some(cell) = self.cell(trial.cell) else {
                continue;
            };
            let variant = field(&self.variants[cell.variant].name);
            let fault = match cell.fault {
                Fault::Control => "",
                fault => fault.name(),
            };
            for Sample { metric, reading } in self.samples(cell, trial) {
                let unit = match metric.unit() {
                    Unit::Seconds => "s",
                    Unit::Bytes => "B",
                    Unit::PerSecond => "1/s",
                    Unit::Count | Unit::Ratio => "",
                };
                let basis = match reading {
                    Measurement::Measured(_) => "measured",
                    Measurement::AtLeast(_) => "at-least",
                    Measurement::AtMost(_) => "at-most",
                    Measurement::Predicted(_) => "predicted",
                    Measurement::Missing(_) => "not-measured",
                };
                let value = reading.value().map_or(String::new(), number);
                let metric = serde_json::json!(metric);
                csv += &format!(
                    "{variant},{fault},{},{},{value},{unit},{basis}\n",
                    trial.round,
                    metric.as_str().unwrap_or_default()
                );
            }
        }
        csv
    }
}

/// Formats a value to a millionth. A loss that is shorter than that does not become 0.
fn number(value: f64) -> String {
    let millionths = (value * 1e6).round().max(f64::from(value > 0.0));
    (millionths / 1e6).to_string()
}

/// Quotes a user's text as in RFC 4180, and keeps a spreadsheet from taking it for a formula.
pub(super) fn field(text: &str) -> Cow<'_, str> {
    let mut field = text::shown::inline(text);
    if field.trim_start().starts_with(['=', '+', '-', '@']) {
        field = format!("'{field}").into();
    }
    // Some spreadsheets split at semicolons.
    if field.contains([',', ';', '"']) {
        field = format!("\"{}\"", field.replace('"', "\"\"")).into();
    }
    field
}
