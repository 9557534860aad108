//! Computes the increase of server counters. They reset to 0 when the server restarts, so subtracting two samples would
//! undercount.

use checker::history::observed::Sample;

/// Returns the increase of a counter over chronological samples of one node, starting from `before` or from 0.
pub(crate) fn growth<'a>(
    before: Option<&'a Sample>,
    samples: impl Iterator<Item = &'a Sample>,
    counter: impl Fn(&Sample) -> u64,
) -> u64 {
    let mut last = before;
    let mut total = 0;
    for sample in samples.filter(|sample| sample.up) {
        total += increase(last, sample, &counter);
        last = Some(sample);
    }
    total
}

/// Returns the increase of a counter between two consecutive samples of one node.
pub(crate) fn increase(
    last: Option<&Sample>,
    sample: &Sample,
    counter: impl Fn(&Sample) -> u64,
) -> u64 {
    let count = counter(sample);
    let same_process = last.filter(|last| !has_restarted(last, sample));
    // A counter that went down was reset, even if the server reports no uptime.
    count
        .checked_sub(same_process.map_or(0, counter))
        .unwrap_or(count)
}

/// Returns whether the uptime has decreased or is shorter than the time since the last sample. An uptime of zero means
/// unknown.
fn has_restarted(last: &Sample, sample: &Sample) -> bool {
    let gap_ms = sample.time.saturating_sub(last.time) / 1_000_000;
    sample.uptime_ms < last.uptime_ms || (1..gap_ms).contains(&sample.uptime_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::history::observed::ServerStatus;

    fn sample(uptime_ms: u64, count: u64) -> Sample {
        Sample {
            up: true,
            status: ServerStatus {
                uptime_ms,
                checkpoint_bytes_written: count,
                ..ServerStatus::default()
            },
            ..Sample::default()
        }
    }

    #[test]
    fn counts_are_summed_across_restarts() {
        let samples = [
            sample(100, 3),
            sample(200, 5),
            Sample::default(),
            sample(10, 1),
            sample(60, 4),
        ];
        let total_growth = |before, samples: &[Sample]| {
            growth(before, samples.iter(), |sample| {
                sample.checkpoint_bytes_written
            })
        };
        assert_eq!(total_growth(None, &samples), 9);
        assert_eq!(total_growth(Some(&samples[0]), &samples[1..]), 6);
        assert_eq!(total_growth(None, &[]), 0);
        // Without an uptime, only the counter shows the restart.
        assert_eq!(
            total_growth(None, &[sample(0, 5), sample(0, 2), sample(0, 3)]),
            8
        );
        // The second process has a longer uptime than the first had, but started after the first sample.
        let later = Sample {
            time: 1_000_000_000,
            ..sample(400, 1)
        };
        assert_eq!(total_growth(None, &[sample(300, 1), later]), 2);
    }
}
