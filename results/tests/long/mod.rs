//! Builds an arbitrarily long run by repeating a short one.

use checker::ProcessId;
use results::Recorded;

/// Concatenates `times` copies of a run. Each copy has new fault and process numbers, and continues the servers' terms
/// and indexes.
pub fn repeated(short: &Recorded, times: u64) -> Recorded {
    let length = short.marks.load_end;
    let faults = short
        .faults
        .iter()
        .map(|record| record.fault)
        .max()
        .unwrap_or(0);
    let term = short
        .samples
        .iter()
        .map(|sample| sample.term)
        .max()
        .unwrap_or(0);
    let index = short
        .samples
        .iter()
        .filter_map(|sample| sample.commit)
        .max()
        .unwrap_or(0);
    let mut long = Recorded {
        run: short.run.clone(),
        marks: short.marks,
        verdicts: short.verdicts.clone(),
        ledgers: short.ledgers.clone(),
        method: short.method,
        ..Recorded::default()
    };
    long.run.scheduled_faults = (u64::from(short.run.scheduled_faults) * times) as u32;
    long.history.header = short.history.header.clone();
    for n in 0..times {
        let time_offset = n * length;
        let is_included = |time: &u64| *time < short.marks.load_end || n + 1 == times;
        for event in short.history.events.iter().filter(|e| is_included(&e.time)) {
            let mut event = event.clone();
            event.index = long.history.events.len() as u64;
            event.time += time_offset;
            event.process = ProcessId(event.process.0 + n * 1_000_000);
            long.history.events.push(event);
        }
        for record in &short.faults {
            let mut record = record.clone();
            record.time += time_offset;
            record.fault += n as u32 * faults;
            long.faults.push(record);
        }
        for probe in short
            .probes
            .iter()
            .filter(|probe| is_included(&probe.intended))
        {
            let mut probe = probe.clone();
            probe.intended += time_offset;
            probe.sent += time_offset;
            probe.done += time_offset;
            long.probes.push(probe);
        }
        for sample in short
            .samples
            .iter()
            .filter(|sample| is_included(&sample.time))
        {
            let mut sample = sample.clone();
            sample.time += time_offset;
            let status = &mut sample.status;
            status.term += n * term;
            status.commit = status.commit.map(|commit| commit + n * index);
            status.applied = status.applied.map(|applied| applied + n * index);
            long.samples.push(sample);
        }
    }
    for mark in [
        &mut long.marks.load_end,
        &mut long.marks.all_healed,
        &mut long.marks.final_reads_start,
        &mut long.marks.end,
    ] {
        *mark += (times - 1) * length;
    }
    long
}
