//! The section `trade-offs` of a description: anomalies that the store documents, and that an exploration should not stop at.

use super::description::DurationField;
use crate::PermittedAnomaly;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) struct TradeOff {
    /// What may happen, and why.
    about: String,
    /// The address of the page that documents it.
    source: String,
    /// What a client may see.
    anomaly: PermittedAnomaly,
    /// The kinds of fault during which a stale read may happen.
    #[serde(default)]
    during: Option<Vec<Fault>>,
    /// How long it may still happen after such a fault has ended, or after the failover.
    #[serde(default)]
    afterwards: Option<DurationField>,
    /// Whether the fault must have hit the leader. Otherwise any server that it has hit may be stale.
    #[serde(default)]
    needs_leader: bool,
}

/// The faults that can leave a deposed leader running.
#[derive(Clone, Copy, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Fault {
    Partition,
    Pause,
    Hold,
    SlowLink,
}

impl TradeOff {
    /// Returns whether it permits stale reads without naming the faults that cause them.
    pub fn lacks_faults(&self) -> bool {
        self.anomaly == PermittedAnomaly::StaleRead && self.during.is_none()
    }

    pub fn summary(&self, name: &str) -> crate::TradeOff {
        let kinds = self.during.iter().flatten().map(|fault| match fault {
            Fault::Partition => "partition",
            Fault::Pause => "pause",
            Fault::Hold => "hold",
            Fault::SlowLink => "slow-link",
        });
        crate::TradeOff {
            name: name.to_owned(),
            about: self.about.clone(),
            source: self.source.clone(),
            anomaly: self.anomaly,
            during: kinds.map(str::to_owned).collect(),
            needs_leader: self.needs_leader,
            afterwards: self.afterwards.map(|time| time.0).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::described::Description;

    #[test]
    fn only_a_stale_read_needs_its_faults() {
        let parse = |fields| {
            let text = format!(
                "system: a\nlibrary: {{program: [a], operations: [read]}}\n\
                 trade-offs: {{lease: {{about: a, source: b, {fields}}}}}"
            );
            Description::parse(&text, "store.yaml")
        };
        let error = parse("anomaly: stale-read").unwrap_err().to_string();
        assert!(error.contains("needs `during`"), "{error}");
        parse("anomaly: stale-read, during: [pause]").unwrap();
        parse("anomaly: failover-loss").unwrap();
    }
}
