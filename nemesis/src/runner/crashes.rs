//! Servers that end without our doing: noticed, recorded, and started again.

use super::{Group, Run, UnexpectedExit};
use crate::Result;
use crate::servers::STATUS_LIMIT;
use checker::history::faults::FaultRecord;
use futures::future::join_all;
use std::time::Duration;
use testbed::{NodeId, Process, ProcessState};
use tokio::time::timeout;

/// For a look at a process: one that takes longer is for the next time.
const WATCH_LIMIT: Duration = Duration::from_secs(1);

impl Run<'_> {
    /// Looks for servers that ended by themselves, and starts them again.
    pub(super) async fn restart_crashed(&self, group: Option<&Group<'_>>) -> Result<()> {
        let ctx = self.ctx;
        let Ok(mut extra) = self.extra.try_lock() else {
            return Ok(());
        };
        let is_watched = |id: &NodeId| !group.is_some_and(|group| group.may_end(id));
        let watched = self.started.iter().filter(|id| is_watched(id));
        let looks = watched
            .filter_map(|id| ctx.process(id))
            .map(|process| async move {
                let node = ctx.node(&process.node).ok()?;
                let state = timeout(WATCH_LIMIT, node.state(&process)).await;
                matches!(state, Ok(Ok(ProcessState::Gone))).then_some(process)
            });
        let gone: Vec<Process> = join_all(looks).await.into_iter().flatten().collect();
        for process in gone {
            let id = process.node.clone();
            // A fault may have hit it since it was looked at.
            if !is_watched(&id) || ctx.process(&id).as_ref() != Some(&process) {
                continue;
            }
            let exit = self.exit_report(process).await;
            *extra += 1;
            let record = FaultRecord::of_exit(
                *extra,
                exit.time,
                id.to_string(),
                exit.with_host,
                exit.error.clone(),
            );
            self.note(&record).await?;
            self.observer.lock().unexpected_exit(&exit);
            self.summary.lock().unexpected_exits.push(exit);
            self.ctx.forget(&id);
            if let Err(error) = self.ctx.start_server(&id).await {
                tracing::warn!(node = %id, %error, "server could not be started again");
            }
        }
        Ok(())
    }

    async fn exit_report(&self, process: Process) -> UnexpectedExit {
        let node = self.ctx.node(&process.node).ok();
        let host = node.and_then(|node| node.taken_down(&process));
        let with_host = host.is_some();
        let error = match host {
            Some(why) => format!("{}: process {} has ended: {why}", process.node, process.pid),
            None => match self.ctx.status(&process.node, STATUS_LIMIT).await {
                Err(error) => error.to_string(),
                Ok(_) => format!("{}: process {} has ended", process.node, process.pid),
            },
        };
        UnexpectedExit {
            error,
            with_host,
            time: self.ctx.clock.now(),
            pid: process.pid,
            node: process.node,
        }
    }
}
