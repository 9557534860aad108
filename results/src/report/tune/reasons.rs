//! Explains the answer of a tuning: why a setting is recommended, where the recovery time goes, and what a power loss takes.

use super::Report;
use super::controlled::targets;
use crate::amounts::{count, duration, optional, size};
use crate::report::document::{Rows, Section, code};
use crate::report::recommendation::Wording;
use crate::sweep::{Spread, WaitTime};
use crate::tune::{BASELINE, Gain, TradeoffPoint, VariantResult};
use itertools::Itertools;

/// Formats the period whose writes a power loss took.
pub(super) fn lost(time: WaitTime) -> String {
    match time {
        WaitTime::LongerThanMs(ms) => format!("≥ {}", duration(ms)),
        time if time.reading().known() == 0.0 => "0".into(),
        time => duration(time.reading().known()),
    }
}

impl Report<'_> {
    pub fn point(&self, variant: usize) -> Option<&TradeoffPoint> {
        self.tradeoff
            .points
            .iter()
            .find(|point| point.variant == variant)
    }

    /// Returns the recommendation with its reason, and its evidence.
    pub fn recommendation(&self, chosen: &VariantResult) -> Vec<String> {
        let (name, targets) = (&chosen.name, targets(self.tuning));
        let advice = if chosen.variant == BASELINE {
            format!(
                "Keep {name}: it meets {targets}, and no other value that does was measured to be better."
            )
        } else if let Some(gains) = self.gains(chosen.variant) {
            format!("Use {name}: it meets {targets}, with {gains}.")
        } else if (self.found.variant(BASELINE))
            .is_some_and(|current| current.status() == crate::TargetStatus::Undecided)
        {
            format!("Use {name}: it meets {targets}, and the current setting was not shown to.")
        } else {
            format!("Use {name}: it meets {targets}, and the current setting does not.")
        };
        [vec![advice], self.evidence(chosen)].concat()
    }

    fn gains(&self, chosen: usize) -> Option<String> {
        let (new, old) = (self.point(chosen)?, self.point(BASELINE)?);
        let compare =
            |what: &str, cost: fn(&TradeoffPoint) -> Option<Spread>, format: fn(f64) -> String| {
                Some(format!(
                    "{} {what} instead of {}",
                    format(cost(new)?.mean),
                    format(cost(old)?.mean)
                ))
            };
        let bytes = |bytes: f64| size(bytes as u64);
        let mut gains = self.tradeoff.gains.iter().filter_map(|gain| match gain {
            Gain::Throughput => compare(
                "writes per second",
                |point| point.max_writes_per_s,
                |rate| count(rate as u64),
            ),
            Gain::Latency => compare("of p99 latency", |point| point.p99_ms, duration),
            Gain::DiskWrites => compare(
                "written per write",
                |point| point.disk_bytes_per_write,
                bytes,
            ),
        });
        let gains = Some(gains.join(", and ")).filter(|gains| !gains.is_empty())?;
        let memory = compare("of memory", |point| point.memory_bytes, bytes);
        Some([gains].into_iter().chain(memory).join(". It needs "))
    }

    /// Returns sentences about the parts of a recovery, with the recommended or else the current setting.
    pub fn time_sentences(&self) -> Vec<String> {
        let point = self.point(self.found.chosen.unwrap_or(BASELINE));
        let Some((point, parts)) = point.and_then(|point| Some((point, point.breakdown.as_ref()?)))
        else {
            return Vec::new();
        };
        let mut line = format!(
            "With {}, one server restarts in {} at the median",
            point.setting,
            duration(parts.one_server_ms)
        );
        if !self.sizing.elections_ms(point.variant).is_empty() {
            line += &format!(
                "; if all restart, the election adds {}",
                duration(parts.election_ms)
            );
        }
        let mut lines = vec![line + "."];
        lines.extend(parts.replay_ms.map(|replay_ms| {
            format!(
                "The server spends {} on starting and loading its state, which no interval changes, and {} on replaying its log.",
                duration(parts.one_server_ms - replay_ms),
                duration(replay_ms)
            )
        }));
        if parts.replay_ms.is_none()
            && let [shortest, _, ..] = &self.tradeoff.points[..]
            && shortest.interval_writes.is_some()
            && let Some(parts) = &shortest.breakdown
        {
            lines.push(format!(
                "Starting and loading the state takes {} even with the shortest log.",
                duration(parts.one_server_ms)
            ));
        }
        if parts.read_bytes == Some(0.0) && !self.sizing.is_in_memory && !self.sizing.is_throttled()
        {
            lines.push(
                "The server read nothing from the disk, so these restarts may not have been cold."
                    .into(),
            );
        }
        lines
    }

    pub fn loss_sentence(&self) -> Option<String> {
        let point = self.point(self.found.chosen.unwrap_or(BASELINE))?;
        let Some(time) = point.power_loss else {
            let why = self.sizing.why_no_power_loss.as_ref()?;
            return Some(format!("The RPO was not measured: {why}."));
        };
        let setting = &point.setting;
        Some(match time {
            WaitTime::Ms(0.0) => {
                format!("With {setting}, a power loss took no acknowledged write.")
            }
            WaitTime::LongerThanMs(_) => {
                let why = self.sizing.why_no_power_loss.as_ref().map_or_else(
                    || "it did not hit the worst moment of a checkpoint cycle with all of your data".to_owned(),
                    |why| format!("it was only a kill: {why}"),
                );
                format!(
                    "With {setting}, a crash took {} of acknowledged writes. That is a lower bound, because {why}.",
                    lost(time)
                )
            }
            _ => format!(
                "With {setting}, a crash at the worst moment took {} of acknowledged writes.",
                lost(time)
            ),
        })
    }

    pub fn time_section(&self) -> Section {
        let section = Section::new("time", "Where the time goes");
        let points = self.tradeoff.points.iter();
        let points =
            Vec::from_iter(points.filter_map(|point| Some((point, point.breakdown.as_ref()?))));
        if points.is_empty() {
            return section;
        }
        let rows = Rows::new(points)
            .stacked()
            .text("setting", |(point, _)| code(&point.setting))
            .number("one server", |(_, parts)| duration(parts.one_server_ms))
            .number("reading", |(_, parts)| optional(parts.reading_ms))
            .number("bytes read", |(_, parts)| {
                parts.read_bytes.map(|bytes| size(bytes as u64))
            })
            .number("CPU", |(_, parts)| optional(parts.cpu_ms))
            .number("replay", |(_, parts)| optional(parts.replay_ms))
            .number("election", |(_, parts)| duration(parts.election_ms));
        section.push(rows).explain(
            "These are medians for one server with the machine to itself. Reading is what a cold restart takes beyond a warm one, \
             CPU is the sum over all threads, and replay follows from the effect of the interval, if one was shown. The three \
             overlap. The election is added when all servers restart.",
        )
    }
}
