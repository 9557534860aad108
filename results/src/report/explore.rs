//! The report of an exploration.

use crate::analysis::explore::Summary;
use crate::report::document::{Document, Facts, Section, Tone};

/// Returns what there is to tell of an exploration in this directory.
pub fn document(summary: &Summary, _directory: &std::path::Path) -> Document {
    let findings = summary.findings.iter().map(|merged| {
        let text = serde_json::to_string_pretty(merged).unwrap_or_default();
        crate::report::document::Block::Verbatim(text)
    });
    Document {
        title: "exploration".into(),
        verdict: Some((Tone::Doubt, summary.valid.to_string())),
        said: vec![summary.reason.as_str().into()],
        facts: Facts::default()
            .with(
                "rate",
                format!(
                    "{:.0} a minute",
                    summary.injections as f64 * 60.0 / summary.seconds
                ),
            )
            .with("killed", summary.sites_tried(|action| action == "kill")),
        sections: vec![Section::new("findings", "Findings").say_all(findings)],
        ..Document::default()
    }
}
