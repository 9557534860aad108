//! Checks logs whose records have offsets, such as Kafka partitions.
//!
//! Each key is one log. A send adds a unique value and returns its offset; a poll returns consecutive records and may
//! stop anywhere. Offsets may have gaps. All results must fit one log, in which a record comes after all that were
//! acknowledged or polled before it was sent.
//!
//! Histories come in two forms. In shakedown's, each [`Op::Poll`] specifies its starting offset. In Jepsen's and
//! Maelstrom's, a consumer tracks its own positions, and sends and polls may be steps of a transaction.
//!
//! | module | purpose |
//! |---|---|
//! | `request` | the operations of Jepsen's form |
//! | `collect` | groups the sends and polls of both forms by log, and tracks the consumers |
//! | `log` | the rules for one log |
//! | `commits` | the rule that transactions poll only committed records |

mod collect;
mod commits;
mod log;
pub(crate) mod request;

use crate::findings::{Findings, examine};
use crate::history::Operation;
use crate::meter::{Exhausted, Meter};
use crate::registry::{Create, Definition, Reads};
use crate::{Budget, Checker, History, Op, Ret, UnknownReason, Verdict};

pub(super) static DEFINITION: Definition = Definition {
    name: "kafka",
    help: "send and poll, by offset or with Jepsen's assign, subscribe and transactions: no record is lost, \
        duplicated, skipped, reordered or polled uncommitted; `kafka=allow-unseen`: the last records need \
        not be polled",
    property: "No acknowledged record was lost, duplicated, skipped or reordered.",
    reads: Reads::None,
    confirm: None,
    create: Create::WithArgument(|argument| match argument {
        None => Some(Box::new(Kafka)),
        Some("allow-unseen") => Some(Box::new(AllowUnseen)),
        Some(_) => None,
    }),
};

/// Checks sends and polls, in O(n log n).
#[derive(Clone, Copy, Debug, Default)]
pub struct Kafka;

type Ref<'a> = &'a Operation<'a>;

impl Checker for Kafka {
    fn name(&self) -> &'static str {
        DEFINITION.name
    }

    fn covers(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Send { .. } | Op::Poll { .. }) || request::is_request(op)
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |all, meter| check(all, false, meter))
    }
}

/// Like [`Kafka`], but records that the polls never reached do not make the verdict unknown.
pub(crate) struct AllowUnseen;

impl Checker for AllowUnseen {
    fn name(&self) -> &'static str {
        Kafka.name()
    }

    fn covers(&self, op: &Op, ret: Option<&Ret>) -> bool {
        Kafka.covers(op, ret)
    }

    fn check(&self, history: &History, budget: Budget) -> Verdict {
        examine(history, budget, |all, meter| check(all, true, meter))
    }
}

/// The offset that Kafka clients report when the real one is unknown.
pub(crate) const UNKNOWN_OFFSET: i64 = -1;

pub(crate) fn known_offset(offset: i64) -> Option<i64> {
    (offset != UNKNOWN_OFFSET).then_some(offset)
}

fn check(
    operations: &[Operation<'_>],
    allows_unseen: bool,
    meter: &mut Meter,
) -> Result<Verdict, Exhausted> {
    let mut collected = collect::collect(operations, meter)?;
    if let Some(reason) = collected.repeated_send {
        return Ok(Verdict::unknown(UnknownReason::Other, reason));
    }
    let mut findings = Findings::new(&[
        ("lost", "lost records"),
        ("duplicated", "duplicate records"),
        ("unexpected", "unexpected records"),
        ("uncommitted", "dirty reads"),
        ("reordered", "records out of order"),
        ("skipped", "skipped records"),
    ]);
    let committed = commits::proved_by_polls(&collected.logs);
    if collected.has_mixed_transactions {
        commits::check(&collected.logs, &mut findings, meter)?;
    }
    let context = log::Context {
        committed: &committed,
        has_all_polls: collected.unreadable.is_none(),
    };
    let (mut acknowledged, mut polled, mut unseen) = (0, 0, 0);
    let mut unknown_reason = collected.unreadable;
    for (key, log) in &mut collected.logs {
        let summary = log.check(key, &context, &mut findings, meter)?;
        acknowledged += summary.acknowledged;
        polled += summary.polled;
        unseen += summary.unseen;
        unknown_reason = unknown_reason.or(summary.unknown_reason);
    }
    let verdict = findings.verdict(|| match (unknown_reason, acknowledged, unseen) {
        (Some(reason), ..) => Verdict::unknown(UnknownReason::Other, reason),
        (_, 0, _) => Verdict::too_little_data("no send was acknowledged"),
        (_, _, 0) => Verdict::valid(),
        _ if polled == 0 && allows_unseen => Verdict::too_little_data("no poll returned a record"),
        _ if allows_unseen => Verdict::valid(),
        _ => Verdict::too_little_data(format!(
            "acknowledged records were never polled ({unseen} in total): at the end of the test, poll each log from the beginning until a poll is empty, or use the model kafka=allow-unseen"
        )),
    });
    Ok(verdict
        .with("logs", collected.logs.len())
        .with_acknowledged(acknowledged)
        .with("polled", polled)
        .with("unseen", unseen))
}
