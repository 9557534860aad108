//! Names what a description gets wrong without an error: selectors that select nothing, and checks that it cannot enable.

use super::Trial;
use checker::{Op, Outcome, Ret, Value};
use nemesis::View;
use systems::ServerStatus;

/// Something that a description lacks, and what a test cannot do without it.
pub(super) struct Gap {
    missing: &'static str,
    consequence: &'static str,
}

impl Trial {
    /// Adds the selector that is probably to blame for a wrong result.
    pub(super) fn with_likely_cause(&self, mismatch: String, op: &Op, outcome: &Outcome) -> String {
        let Some(selector) = self.described.and_then(|store| store.value_selector(op)) else {
            return mismatch;
        };
        let selects_nothing =
            || format!("{mismatch}. `value: {selector}` selects nothing in this response");
        match outcome {
            _ if op.key().is_some_and(|key| self.keys_in_doubt.contains(key)) => mismatch,
            Outcome::Ok(Ret::Value(Value::Nil)) => selects_nothing(),
            Outcome::Ok(Ret::List(items)) if items.is_empty() => selects_nothing(),
            Outcome::Ok(Ret::Value(Value::Text(text))) if text.is_empty() => {
                format!(
                    "{mismatch}. If the empty string means that there is no such key, write `value: {selector}|non-empty`"
                )
            }
            _ => mismatch,
        }
    }

    /// Reports each selector under `reports` that finds nothing on any server.
    pub(super) async fn try_selectors(&mut self) {
        let system = self.system.clone();
        let Some(monitor) = system.monitor() else {
            return;
        };
        for idle in monitor.idle_selectors(self.deadline()).await {
            let problem = format!(
                "`{}` under `reports` selects no usable value on any server",
                idle.selector
            );
            if idle.may_appear_later {
                let advice = "If it is a counter that is absent until it is first incremented, add `|or-zero`";
                self.report.step("status", &format!("{problem}. {advice}"));
                self.report.untried.push(format!("`{}`", idle.selector));
            } else {
                self.report.passed = false;
                self.report.step("status", &format!("WRONG: {problem}"));
            }
        }
    }

    /// Returns the checks and measurements that the description does not enable. The cluster must be healthy.
    pub(super) async fn gaps(&self) -> Vec<Gap> {
        let view = View::take(&self.context).await;
        let nodes = view.nodes();
        let reports = |has_field: fn(&ServerStatus) -> bool| {
            nodes
                .iter()
                .filter_map(|node| view.status(node))
                .any(has_field)
        };
        let has_operation = |name: &str| self.ops.iter().any(|op| op.name() == name);
        let has_local_reads = self
            .ops
            .iter()
            .any(|op| self.system.supports_local_read(op));
        let shows_compaction = self
            .system
            .monitor()
            .is_some_and(|monitor| monitor.reports_log_start());
        let mut rows = vec![
            (
                has_operation("cas"),
                "`cas`",
                "registers are checked only with reads and writes",
            ),
            (
                has_operation("append") && has_operation("list"),
                "`append` and `list`",
                "a test does not count lost writes",
            ),
            (
                !self.system.intervals().is_empty(),
                "a setting with `means`",
                "`tune` has no snapshot interval to vary",
            ),
        ];
        if nodes.len() > 1 {
            rows.extend([
                (
                    view.reports_roles(),
                    "`is-leader`",
                    "faults cannot target the leader, and failovers are not timed",
                ),
                (
                    reports(|status| status.term > 0),
                    "`term` under `reports`",
                    "two leaders in one term go unnoticed",
                ),
                (
                    reports(|status| status.applied.is_some()),
                    "`applied` under `reports`",
                    "a follower's lag is not measured",
                ),
                (
                    has_local_reads,
                    "`local-reads`",
                    "the replicas are not compared",
                ),
                (
                    shows_compaction || self.system.snapshots().is_some(),
                    "`snapshots`",
                    "the fault `lag` is not available",
                ),
            ]);
        }
        let missing = rows.into_iter().filter(|(is_present, ..)| !is_present);
        missing
            .map(|(_, missing, consequence)| Gap {
                missing,
                consequence,
            })
            .collect()
    }

    pub(super) fn report_gaps(&mut self, gaps: &[Gap]) {
        if self.described.is_none() {
            return;
        }
        for Gap {
            missing,
            consequence,
        } in gaps
        {
            self.report
                .step("lacks", &format!("without {missing}, {consequence}"));
        }
    }
}
