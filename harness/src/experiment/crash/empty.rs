//! Times restarts without data. The difference between a cluster and a single server is the cost of the election.

use super::{Restarts, state_timeout};
use crate::exit::{Failure, Result};
use crate::run::prepare::ValidatedTest;
use crate::run::{READY_TIMEOUT, servers};
use results::Measurement;
use std::time::Duration;
use systems::System;
use tokio::time::{Instant, timeout};

/// Bounds for the number of restarts. Election timeouts are random, so one says little.
const MIN_RESTARTS: usize = 3;
const MAX_RESTARTS: usize = 8;

impl Restarts {
    /// Starts a new cluster, and kills it when it has accepted a write.
    pub async fn bootstrap(&self, system: &dyn System) -> Result<()> {
        self.deploy(system).await?;
        servers::wait_ready(system, READY_TIMEOUT, |_| {}).await?;
        let written = timeout(READY_TIMEOUT, self.first_write(system)).await;
        written.map_err(|_| {
            Failure::harness(format!("no write was accepted within {READY_TIMEOUT:?}"))
        })??;
        self.kill(system).await
    }

    /// Returns the milliseconds to the first write of as many restarts as fit into `budget`.
    pub async fn time_empty(&self, checked: &ValidatedTest, budget: Duration) -> Result<Vec<f64>> {
        self.bootstrap(checked.system.as_ref()).await?;
        let (start, mut times) = (Instant::now(), Vec::new());
        while times.len() < MIN_RESTARTS || times.len() < MAX_RESTARTS && start.elapsed() < budget {
            times.push(self.start_serving(checked).await?);
            self.kill(checked.system.as_ref()).await?;
        }
        Ok(times)
    }

    /// Starts the servers on existing data, and returns the milliseconds to the first write. A timeout is an error.
    pub(super) async fn start_serving(&self, checked: &ValidatedTest) -> Result<f64> {
        let (system, limit) = (checked.system.as_ref(), state_timeout(checked));
        if let Measurement::Measured(seconds) = self.time_to_serve(system, limit).await? {
            return Ok(1e3 * seconds);
        }
        self.kill(system).await?;
        Err(Failure::harness(format!(
            "the cluster accepted no write within {limit:?} of its start"
        )))
    }
}
