//! Validates the optional fields of a fault against its kind.

use super::ScheduledFault;
use crate::FaultKind;
use crate::cluster::links::Shape;

/// The fields of a fault, for suggestions.
const FIELDS: &str = "number kind variant target start_ms duration_ms pause_ms steady_within_ms settings when led_by peers \
                      files bits delay_ms sector_bytes task filler response failover_within_ms";

impl ScheduledFault {
    /// Returns an error message if a field does not apply to the fault's kind or has an invalid value.
    pub(crate) fn validate_details(&self) -> Option<String> {
        let (details, kind) = (&self.details, self.kind);
        if let Some(field) = details.unknown.keys().next() {
            let hint = text::similar::hint(field, FIELDS.split(' '));
            return Some(format!("a fault has no field `{field}`{hint}"));
        }
        let isolates =
            kind == FaultKind::Partition && matches!(self.variant_as(), None | Some(Shape::One));
        let has_peers = isolates
            || matches!(
                kind,
                FaultKind::Hold | FaultKind::SlowLink | FaultKind::Transfer
            );
        let tears = kind == FaultKind::PowerLoss && self.variant.is_some();
        let fields = serde_json::json!(details);
        let owners = [
            (
                "peers",
                has_peers,
                "hold, slow-link, transfer and the partition `one`",
            ),
            (
                "filler",
                isolates || matches!(kind, FaultKind::Kill | FaultKind::Hold),
                "kill, hold and the partition `one`",
            ),
            ("files", kind == FaultKind::Corrupt, "corrupt"),
            ("bits", kind == FaultKind::Corrupt, "corrupt"),
            ("delay_ms", kind == FaultKind::DiskSlow, "disk-slow"),
            ("response", kind == FaultKind::RequestError, "request-error"),
            ("task", kind == FaultKind::Maintenance, "maintenance"),
        ];
        for (field, is_owner, owner) in owners {
            if fields.get(field).is_some() && !is_owner {
                return Some(format!("`{field}` is for {owner}"));
            }
        }
        if kind == FaultKind::RequestError
            && self
                .crash_point()
                .is_none_or(|point| point.request().is_none())
        {
            return Some(
                "its `when.file` must name a request to the bucket (docs/buckets.md)".into(),
            );
        }
        if self.failover_within_ms.is_some()
            && !matches!(
                kind,
                FaultKind::Kill | FaultKind::Pause | FaultKind::Partition
            )
        {
            return Some("`failover_within_ms` is for kill, pause and partition".into());
        }
        if details.sector_bytes.is_some() && !tears {
            return Some("`sector_bytes` is for the variants of power-loss".into());
        }
        outside("bits", details.bits, 1, 1_000)
            .or(outside("delay_ms", details.delay_ms, 10, 10_000))
            .or(outside(
                "failover_within_ms",
                self.failover_within_ms,
                1,
                3_600_000,
            ))
            .or_else(|| details.filler?.why_invalid())
            .or_else(|| {
                let sector = details
                    .sector_bytes
                    .filter(|sector| ![512, 4096].contains(sector))?;
                Some(format!(
                    "sector_bytes: {sector} is neither 512 (a sector) nor 4096 (a page)"
                ))
            })
            .or_else(|| {
                let when = details.when.as_ref()?;
                match &when.file {
                    Some(name) => self.why_not_at(name, when),
                    None if when.on.is_some() || when.skip.is_some() => {
                        Some("`when.on` and `when.skip` need `when.file`".into())
                    }
                    None => when.why_not(),
                }
            })
    }
}

/// Returns an error message if the value of a field is out of range.
pub(crate) fn outside(field: &str, value: Option<u64>, min: u64, max: u64) -> Option<String> {
    let value = value.filter(|value| !(min..=max).contains(value))?;
    Some(format!("{field}: {value} is outside {min} to {max}"))
}
