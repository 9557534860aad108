//! An interval of a run that is measured as if it were a separate run. Sweeps use this to measure several cells in one
//! run.
//!
//! Earlier events are excluded from all counts, but status samples go back to the start of the run, because they show
//! the age of the servers' state. The final reads belong to every interval, because they show which of its writes
//! survived.

use crate::records::recorded::{Marks, Recorded};
use checker::history::observed::Probe;
use checker::{History, Phase};
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

/// An interval of a run. Times are nanoseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunInterval {
    pub from: u64,
    pub to: u64,
    /// The numbers of the first and the last fault in the interval, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub faults: Option<(u32, u32)>,
}

impl RunInterval {
    fn contains_fault(&self, fault: u32) -> bool {
        self.faults
            .is_some_and(|(first, last)| (first..=last).contains(&fault))
    }

    /// Extracts the records of this interval. The verdicts and ledgers remain those of the whole run.
    pub fn extract(&self, whole: &Recorded) -> Recorded {
        let (from, to) = (self.from, self.to);
        let records = whole
            .faults
            .iter()
            .filter(|record| self.contains_fault(record.fault));
        let within = |probes: &[Probe]| {
            let probes = probes
                .iter()
                .filter(|probe| (from..to).contains(&probe.intended));
            probes.cloned().collect()
        };
        let samples = whole.samples.iter().filter(|sample| sample.time < to);
        let mut run = whole.run.clone();
        run.scheduled_faults = self.faults.map_or(0, |(first, last)| last + 1 - first);
        Recorded {
            run,
            history: self.history(whole),
            faults: records.cloned().collect(),
            probes: within(&whole.probes),
            write_probes: within(&whole.write_probes),
            catch_ups: whole.catch_ups.clone(),
            rate: whole.rate,
            samples: samples.cloned().collect(),
            marks: Marks {
                load_start: from,
                load_end: to,
                all_healed: to,
                final_reads_start: to,
                end: to,
            },
            verdicts: whole.verdicts.clone(),
            ledgers: whole.ledgers.clone(),
            method: whole.method,
        }
    }

    /// Returns the operations that were invoked in this interval, and the final reads. It keeps the events of all faults: without
    /// them, a read after the interval's last append would count as a final read, and hide what a fault then destroyed.
    fn history(&self, whole: &Recorded) -> History {
        let final_reads = whole.marks.final_reads_start;
        let mut pending = HashSet::new();
        let events = whole.history.events.iter().filter(|event| {
            let is_invocation = event.phase == Phase::Invoke;
            if !is_invocation {
                return pending.remove(&event.process);
            }
            let belongs = (self.from..self.to).contains(&event.time)
                || (final_reads > 0 && event.time >= final_reads);
            belongs && pending.insert(event.process)
        });
        History {
            events: events.cloned().collect(),
            nemesis: whole.history.nemesis.clone(),
            header: whole.history.header.clone(),
            ..History::default()
        }
    }
}
