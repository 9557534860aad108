//! The released functions that report a sweep or a tuning. They return the report of its experiment, whatever analysis they are given.

pub mod sweep {
    use crate::BucketUsage;
    use crate::experiment::{Experiment, Report, backup_sections};
    use crate::report::Document;
    use crate::sweep::{Findings, Sweep};
    use std::collections::BTreeMap;

    pub fn document(sweep: &Sweep, findings: &Findings) -> Document {
        document_with_buckets(sweep, findings, &BTreeMap::new())
    }

    pub fn document_with_buckets(
        sweep: &Sweep,
        findings: &Findings,
        buckets: &BTreeMap<String, BucketUsage>,
    ) -> Document {
        let experiment = Experiment {
            targets: findings.recommendation.target.into(),
            ..Experiment::from_sweep(sweep)
        };
        Report::new(&experiment).document(backup_sections(sweep, buckets))
    }

    pub fn page(sweep: &Sweep, findings: &Findings) -> String {
        document(sweep, findings).html()
    }

    pub fn text(sweep: &Sweep, findings: &Findings) -> String {
        document(sweep, findings).terminal(false)
    }

    pub fn markdown(sweep: &Sweep, findings: &Findings) -> String {
        document(sweep, findings).markdown()
    }
}

pub mod tune {
    use crate::compat::tunings::from_earlier_tuning;
    use crate::experiment::Report;
    use crate::report::Document;
    use crate::tune::{Sizing, Tradeoff, Tuning, TuningResult};

    pub fn document(tuning: &Tuning, _result: &TuningResult) -> Document {
        Tradeoff::default().document(tuning, &Sizing::converted(tuning))
    }

    /// Returns the first sentence of the report.
    pub fn sentence(tuning: &Tuning, _result: &TuningResult) -> String {
        Tradeoff::default().sentence(tuning, &Sizing::converted(tuning))
    }

    pub fn page(tuning: &Tuning, result: &TuningResult) -> String {
        document(tuning, result).html()
    }

    pub fn text(tuning: &Tuning, result: &TuningResult) -> String {
        document(tuning, result).terminal(false)
    }

    impl Tradeoff {
        /// Returns the first sentence of the report.
        pub fn sentence(&self, tuning: &Tuning, sizing: &Sizing) -> String {
            Report::new(&from_earlier_tuning(tuning, sizing)).sentence()
        }

        /// Returns the report of the tuning.
        pub fn document(&self, tuning: &Tuning, sizing: &Sizing) -> Document {
            Report::new(&from_earlier_tuning(tuning, sizing)).document(Vec::new())
        }
    }
}
