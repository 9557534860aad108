//! Tries the status and the operator's procedures of a description, with the code that faults use, and shows their responses.

use super::{RETRY_PAUSE, Trial};
use crate::exit::Result;
use crate::run::checks::recovery::events::EventKind;
use crate::run::checks::replicas::{IdleComparison, Written};
use itertools::Itertools;
use nemesis::{Capabilities, Context, FaultKind, ScheduledFault, Target, View};
use std::time::{Duration, Instant};
use systems::Call;
use systems::{Backups, ServerStatus, Snapshots};
use testbed::NodeId;

/// Time for a ready cluster to agree on a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

impl Trial {
    /// Shows the status of each server and what was read from it. If the description can name a leader, there must be one.
    pub(super) async fn try_status(&mut self) {
        let view = self.settled_view().await;
        for node in view.nodes() {
            self.system.take_exchanges();
            let status = self.context.status(&node, self.deadline()).await;
            let exchanges = self.system.take_exchanges();
            self.report.passed &= status.is_ok();
            let summary = status.map_or_else(
                |error| format!("WRONG: {error}"),
                |status| describe(&status),
            );
            self.report
                .step("status", &format!("status of {node}: {summary}"));
            self.report.exchanges("status", &exchanges);
        }
        if !view.reports_roles() {
            if view.nodes().len() > 1 {
                self.report.step("leader", "the description has no `is-leader` in `server.status`, so faults cannot target a leader");
            }
        } else if view.leader().is_none() {
            let problem =
                "no server reports being the leader. Compare `is-leader` with the responses above";
            self.conclude("leader", Some(problem.into()));
        }
    }

    async fn settled_view(&self) -> View {
        let deadline = Instant::now() + LEADER_TIMEOUT.max(4 * self.deadline());
        loop {
            let view = View::take(&self.context).await;
            if view.why_unhealthy().is_none() || Instant::now() >= deadline {
                return view;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Tries each procedure that the description has. One that fails may have damaged the cluster, so it is the last.
    pub(super) async fn try_procedures(&mut self) -> Result<()> {
        let (system, context) = (self.system.clone(), self.context.clone());
        for task in system.task_names() {
            let perform = async |_| Ok(system.run_task(task).await?);
            self.try_procedure(&format!("maintenance task `{task}`"), perform)
                .await;
        }
        if let Some(sender) = system.traffic() {
            for traffic in sender.kinds() {
                let send = async |view: View| {
                    let call = Call {
                        name: traffic.name.to_owned(),
                        target: view.leader().or(view.nodes().first()).cloned(),
                        arguments: traffic.draw(|_| 0),
                    };
                    Ok(sender.send_traffic(&call).await?)
                };
                self.try_procedure(&format!("traffic `{}`", traffic.name), send)
                    .await;
            }
        }
        if system.digests().is_some() {
            let mut empty = Vec::new();
            self.try_procedure("digest", async |_| {
                compare_digests(&context).await.map(|parts| empty = parts)
            })
            .await;
            for part in empty {
                let warning = format!(
                    "warning: the part `{part}` of the digest is null on every server, so it compared nothing. Check its `value`"
                );
                self.report.step("digest", &warning);
            }
        }
        // A compaction may have removed the events.
        self.ops
            .retain(|op| !matches!(op, checker::Op::Watch { .. }));
        self.try_fault(FaultKind::Wipe).await;
        if let Some(snapshots) = system.snapshots() {
            let take = async |view: View| {
                Ok(snapshots
                    .take(view.leader().unwrap_or(&view.nodes()[0]))
                    .await?)
            };
            let rules = snapshots.rules();
            if rules.can_take {
                self.try_procedure("snapshots.take", take).await;
            }
            if !rules.stranded.is_empty()
                && !rules.repairs_by_wipe
                && self.environment.nodes().len() > 1
            {
                let timeout = self.ready_timeout();
                self.try_procedure("repair", async |view| {
                    repair(&context, snapshots, &view, timeout).await
                })
                .await;
            }
        }
        if let Some(backups) = system.backups() {
            self.try_backups(backups).await?;
        }
        // This comes last, because some stores take long to settle after it.
        self.try_fault(FaultKind::Transfer).await;
        Ok(())
    }

    pub(super) async fn try_second_writer(&mut self) -> Result<()> {
        let bucket = self.system.bucket_use();
        if bucket.is_none_or(|bucket| bucket.writers == systems::Writers::One) {
            return Ok(());
        }
        let context = self.context.clone();
        let take_over = async |view: View| {
            let fault = ScheduledFault::new(
                FaultKind::Takeover,
                Target::Node(view.nodes()[0].clone()),
                0,
            );
            Ok(nemesis::inject_and_heal(&context, &fault, &view).await?)
        };
        self.try_procedure("second writer", take_over).await;
        if self.report.passed {
            self.read_again("second writer").await?;
        }
        Ok(())
    }

    async fn try_fault(&mut self, kind: FaultKind) {
        let context = self.context.clone();
        let capabilities = Capabilities::from_environment(self.environment.as_ref());
        if nemesis::check(&[kind], &capabilities, self.system.as_ref()).is_ok() {
            self.try_procedure(kind.name(), async |view| {
                inject_and_heal(&context, kind, &view).await
            })
            .await;
        }
    }

    async fn try_backups(&mut self, backups: &dyn Backups) -> Result<()> {
        if let Err(missing) = backups.check_installed() {
            self.report.untried.push(format!("backups ({missing})"));
            return Ok(());
        }
        // The second backup is incremental if the store has such backups.
        for step in ["backup", "second backup"] {
            self.try_procedure(step, async |_| Ok(backups.take().await.map(drop)?))
                .await;
        }
        let context = self.context.clone();
        let restore = async |_| {
            let backup = backups
                .newest()
                .ok_or(anyhow::anyhow!("no backup was taken"))?;
            Ok(nemesis::restore(&context, &backup).await.map(drop)?)
        };
        self.try_procedure("restore", restore).await;
        if self.report.passed {
            self.read_again("restore").await?;
        }
        Ok(())
    }

    async fn try_procedure(
        &mut self,
        step: &str,
        procedure: impl AsyncFnOnce(View) -> anyhow::Result<()>,
    ) {
        if !self.report.passed {
            return self.report.untried.push(step.to_owned());
        }
        let view = self.settled_view().await;
        self.system.take_exchanges();
        let result = procedure(view).await;
        let mut exchanges = self.system.take_exchanges();
        exchanges.retain(|exchange| !exchange.is_status);
        self.conclude(step, result.err().map(|error| error.to_string()));
        self.report.exchanges(step, &exchanges);
    }
}

/// Returns the parts that are null on every server.
async fn compare_digests(context: &Context) -> anyhow::Result<Vec<String>> {
    let (events, _) = IdleComparison::new(context.clone(), Written::default(), false)
        .compare(Default::default())
        .await;
    match events.into_iter().last() {
        Some(EventKind::DigestDiffered(finding)) => {
            anyhow::bail!(
                "{} {}. Select only what all servers share",
                finding.node,
                finding.description
            )
        }
        Some(EventKind::DigestsUnknown { error }) => anyhow::bail!(error),
        Some(EventKind::DigestsAgreed { mut parts }) => {
            parts.retain(|_, has_value| !*has_value);
            Ok(parts.into_keys().collect())
        }
        _ => Ok(Vec::new()),
    }
}

fn follower(view: &View) -> NodeId {
    let mut nodes = view.nodes().into_iter();
    nodes
        .rfind(|node| Some(node) != view.leader())
        .expect("the cluster has several servers")
}

async fn inject_and_heal(context: &Context, kind: FaultKind, view: &View) -> anyhow::Result<()> {
    let mut fault = ScheduledFault::new(kind, Target::Nodes(vec![follower(view)]), 0);
    if kind == FaultKind::Transfer {
        fault.details.peers = Some(std::mem::replace(&mut fault.target, Target::Leader));
    }
    Ok(nemesis::inject_and_heal(context, &fault, view).await?)
}

async fn repair(
    context: &Context,
    snapshots: &dyn Snapshots,
    view: &View,
    timeout: Duration,
) -> anyhow::Result<()> {
    snapshots.repair(&follower(view)).await?;
    Ok(context.system.ready(timeout).await?)
}

fn describe(status: &ServerStatus) -> String {
    let numbers = [
        ("term", (status.term > 0).then_some(status.term)),
        ("commit", status.commit),
        ("applied", status.applied),
        ("first-index", status.first_index),
        ("last-index", status.last_index),
        ("snapshots-installed", status.snapshots_installed),
    ];
    let numbers = numbers
        .into_iter()
        .filter_map(|(name, number)| Some(format!("{name} {}", number?)));
    let role = if status.role.is_empty() {
        "responds"
    } else {
        &status.role
    };
    [role.to_owned()].into_iter().chain(numbers).join(", ")
}
