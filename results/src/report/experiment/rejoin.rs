//! Words the race between an install and the compaction of the log.

use super::Report;
use crate::amounts::{count, duration, rate};
use crate::analysis::experiment::{Rejoin, Row};
use crate::records::measurement::Measurement;

impl Rejoin {
    /// Returns the margin in one sentence, and after a loop the remedy in another.
    pub(crate) fn sentence(&self) -> String {
        let time = |seconds: f64| duration(1e3 * seconds);
        let mut text = match self.install_s {
            Measurement::Missing(_) => return "A follower keeps installing snapshots.".into(),
            Measurement::AtLeast(seconds) => format!("An install takes at least {}", time(seconds)),
            install_s => format!("An install takes {}", install_s.format(time)),
        };
        let retained_s = self.retained_log_s.value();
        text.extend(
            retained_s.map(|log| format!(", and the log holds {} of your writes", time(log))),
        );
        let is_too_short = retained_s.is_some() && retained_s < self.install_s.value();
        text += &match (self.has_loop, self.max_writes_per_s) {
            (true, _) if is_too_short => ", so a follower never rejoins.".into(),
            (true, _) => ". A follower installed one snapshot after another.".into(),
            (false, Measurement::Predicted(max)) => {
                format!(". A follower rejoins up to about {}.", rate(max))
            }
            (false, Measurement::AtLeast(seen)) => {
                format!(". A follower rejoined at {}.", rate(seen))
            }
            (false, _) => ".".into(),
        };
        match (self.has_loop, self.needed_writes) {
            (true, Some(needed)) if is_too_short || retained_s.is_none() => {
                format!("{text} Keep at least {} entries.", count(needed as u64))
            }
            (true, None) => format!("{text} The link cannot carry the writes to all followers."),
            _ => text,
        }
    }
}

impl Report<'_> {
    /// Returns the margin of a variant, if a follower has installed a snapshot.
    pub(super) fn margin(&self, row: &Row) -> Option<String> {
        let sentence = row.rejoin?.sentence();
        let (first, rest) = sentence.split_at(1);
        let current = if self.variant(row).is_current {
            "the current "
        } else {
            ""
        };
        let name = row.name.strip_prefix(current).unwrap_or(&row.name);
        Some(format!(
            "With {current}{name}, {}{rest}",
            first.to_lowercase()
        ))
    }
}
