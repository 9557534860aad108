//! Builds the states of a tuning without a sizing: one with `--writes`, or one that an earlier release started.

use super::{RETRY_TIME, Restarts, nominal_time, overwrites};
use crate::campaigns::tune::design::{Speed, writes_made};
use crate::exit::{Failure, Result};
use crate::progress::Progress;
use crate::run::READY_TIMEOUT;
use crate::run::maintenance::Maintenance;
use crate::run::prefill::Writes;
use crate::run::prepare::ValidatedSpec;
use results::statistics::{median, quantile};
use results::sweep::Cost;
use results::tune::Design;
use std::time::Duration;
use testbed::files;
use tokio::time::{Instant, sleep};

/// Time for followers to receive the last write.
const REPLICATION_DELAY: Duration = Duration::from_millis(300);

impl Restarts {
    /// Measures how long a cluster takes to start, and how fast it accepts writes.
    pub async fn pilot(&self, checked: &ValidatedSpec) -> Result<Speed> {
        let speed = self.measure_speed(checked).await?;
        self.kill(checked.system.as_ref()).await?;
        Ok(speed)
    }

    /// Writes the whole state of a variant on a new cluster, and keeps it. Returns the cost, and the log length if it is known.
    pub async fn write_state(
        &mut self,
        slot: usize,
        checked: &ValidatedSpec,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<(Cost, Option<u64>)> {
        let system = checked.system.as_ref();
        files::remove_dir(&self.path(slot, ""))?;
        self.deploy(system).await?;
        system.ready(READY_TIMEOUT).await?;
        let load = self.write_all(checked, design, seed, progress);
        let (cost, peaks) = self.with_peaks(system, load).await?;
        let log = self.log(checked).await.filter(|log| log.bytes.is_none());
        let cost = self.complete(system, cost, &peaks).await;
        self.keep(slot, checked).await?;
        self.seal(slot)?;
        Ok((cost, log.map(|log| log.writes)))
    }

    /// Writes the prefill at full speed, and then the remaining writes at the rate of the design.
    async fn write_all(
        &self,
        checked: &ValidatedSpec,
        design: &Design,
        seed: u64,
        progress: &Progress,
    ) -> Result<Cost> {
        let (system, spec) = (checked.system.as_ref(), &checked.spec);
        let expected = Duration::from_secs_f64(design.setup_s + design.load_s);
        let prefill = Writes::filling(spec.prefill.0, spec.deadline.0);
        progress.phase("prefill", &spec.prefill.to_string());
        prefill
            .make_shown(
                system,
                &self.nodes(),
                Instant::now() + RETRY_TIME + 2 * expected,
                progress,
            )
            .await?
            .map_err(Failure::harness)?;
        let maintenance = Maintenance::new(system, spec, progress);
        maintenance.once().await;
        let writes = Writes {
            rate: Some(design.writes_per_s),
            ..overwrites(
                spec,
                writes_made(design).saturating_sub(prefill.count),
                seed,
            )
        };
        let start = Instant::now();
        let load = self.send(system, &writes, expected);
        let latencies = maintenance
            .run_during(|| nominal_time(&writes, design), load)
            .await?;
        let entries_per_s = latencies.len() as f64 / start.elapsed().as_secs_f64();
        sleep(REPLICATION_DELAY).await;
        Ok(Cost {
            entries_per_s,
            entries: prefill.count + writes.count,
            p50_ms: median(&latencies),
            p99_ms: quantile(&latencies, 0.99),
            ..Cost::default()
        })
    }
}
