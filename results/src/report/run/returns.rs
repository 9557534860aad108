//! Describes how servers caught up after faults.

use crate::amounts::{count, ratio, size};
use crate::analysis::experiment::Rejoin;
use crate::analysis::measure::{CatchUp, CatchUpMethod, FaultSummary, Margin, Results};

/// Summarizes how many servers caught up by each means, and how many bytes that took.
pub(super) fn catch_up_summary(results: &Results) -> Option<String> {
    let all = || {
        results
            .faults
            .iter()
            .flat_map(|fault| fault.returns.iter().map(move |catch_up| (fault, catch_up)))
    };
    let catch_ups = || {
        all()
            .filter(|(fault, catch_up)| !catch_up.is_loop(fault))
            .map(|(_, catch_up)| catch_up)
    };
    let mut parts: Vec<String> = [
        CatchUpMethod::Delta,
        CatchUpMethod::Full,
        CatchUpMethod::Log,
    ]
    .into_iter()
    .filter_map(|by| {
        let matching = || catch_ups().filter(|catch_up| catch_up.by == by);
        let sum = |bytes: fn(&CatchUp) -> u64| matching().map(bytes).sum::<u64>();
        let (bytes, full) = (
            sum(|catch_up| catch_up.bytes),
            sum(|catch_up| catch_up.full_bytes),
        );
        let name = match by {
            CatchUpMethod::Full => "by full snapshot",
            CatchUpMethod::Delta => "by delta snapshot",
            CatchUpMethod::Log => "from the log",
        };
        let cost = match (by, bytes, full) {
            (CatchUpMethod::Log, ..) | (_, 0, _) => String::new(),
            (CatchUpMethod::Delta, bytes, full) if full > 0 => format!(
                " ({} transferred, {} of the full {})",
                size(bytes),
                ratio(Some(bytes as f64 / full as f64)),
                size(full)
            ),
            (_, bytes, _) => format!(" ({} transferred)", size(bytes)),
        };
        let n = matching().count();
        (n > 0).then(|| format!("{n} {name}{cost}"))
    })
    .collect();
    let loops = all().filter(|(fault, catch_up)| catch_up.is_loop(fault));
    parts.extend(loops.map(|(_, catch_up)| {
        format!(
            "{} had not after {} snapshots",
            catch_up.node, catch_up.images
        )
    }));
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Describes the closest race between an install and the compaction of the log.
pub(super) fn closest_race(results: &Results) -> Option<String> {
    let replication = results.run.replication?;
    let margins = results.faults.iter().flat_map(|fault| {
        fault.returns.iter().filter_map(move |catch_up| {
            Margin::new(
                replication,
                &catch_up.race_after(fault),
                catch_up.is_loop(fault),
            )
        })
    });
    let closest = margins
        .max_by(|a, b| (a.is_loop.cmp(&b.is_loop)).then(a.install_s.total_cmp(&b.install_s)))?;
    Some(Rejoin::from(closest).sentence())
}

impl CatchUp {
    /// Describes the catch-up in one sentence, for the details of its fault.
    pub(crate) fn sentence(&self, fault: &FaultSummary) -> String {
        let Self {
            node,
            images: snapshots,
            ..
        } = self;
        let snapshots = match snapshots {
            1 => "1 snapshot".to_owned(),
            n => format!("{n} snapshots"),
        };
        let bytes = match (self.bytes, self.ratio) {
            (0, _) => String::new(),
            (bytes, None) => format!(", {} transferred", size(bytes)),
            (bytes, part) => format!(
                ", {} transferred, {} of the {} that full snapshots would have taken",
                size(bytes),
                ratio(part),
                size(self.full_bytes)
            ),
        };
        match (self.by, self.base) {
            _ if self.is_loop(fault) => {
                format!("{node} had not caught up after {snapshots}{bytes}.")
            }
            (CatchUpMethod::Log, _) => format!("{node} caught up from the log alone."),
            (CatchUpMethod::Delta, Some(base)) => format!(
                "{node} caught up with the changes since index {}: {snapshots}{bytes}.",
                count(base)
            ),
            (CatchUpMethod::Delta, None) => {
                format!("{node} caught up with only the changes: {snapshots}{bytes}.")
            }
            (CatchUpMethod::Full, _) => {
                format!("{node} caught up with the full state: {snapshots}{bytes}.")
            }
        }
    }
}
