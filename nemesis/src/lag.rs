//! Lag: a follower is held away from its peers until the leader has compacted its log past it, so that
//! the log alone can't bring it back and the leader has to send an image.
//!
//! Proof: the leader's first log index lies beyond the next one that the follower needs; afterwards, the
//! follower counts an image more than before, of all the state or of what had changed, and has applied what
//! was committed when it returned.
//!
//! Appends that were queued in TCP connections survive the partition, so the follower may catch up from them and
//! need no snapshot. It is then isolated again, and this time its connections are reset; where the network cannot
//! do that, it is held twice as long. The first attempt resets nothing, because a queued append that races with a
//! snapshot exposes real bugs. If no attempt succeeds, the fault is healed with `images_installed: 0`, which fails
//! the gate `lag-installs-snapshot`.

use crate::definition::{Definition, Lasts, Need, Rhythm, Targets};
use crate::partition::{self, Partition};
use crate::snapshots::SnapshotCounter;
use crate::{
    Aim, Context, Effect, Error, Kind, Nemesis, PlannedFault, Result, Stream, Target, View, links,
    proof_of,
};
use async_trait::async_trait;
use checker::history::faults::{FaultColor, FaultTraits};
use parking_lot::Mutex;
use serde_json::json;
use std::time::Duration;
use systems::ServerStatus;
use testbed::NodeId;
use tokio::time::Instant;

/// Bounds the wait for the leader's compaction, and the one for the follower's return.
const WAIT_LIMIT: Duration = Duration::from_secs(30);
const POLL_PAUSE: Duration = Duration::from_millis(50);
/// What was under way when the links were cut must not arrive after all: kernels repeat it for as long as
/// a connection lives, so the follower is held away for longer than servers keep a silent one.
const LEAST_HOLD: Duration = Duration::from_secs(3);
/// Interval between two checks of whether a follower that is catching up has crashed.
const CRASH_POLL_PAUSE: Duration = Duration::from_secs(2);
/// Maximum number of times that one fault isolates its follower.
const MAX_ATTEMPTS: u32 = 3;
/// How long a follower that has caught up may take to report its snapshot. Counters are cached for up to a second.
const COUNTER_DELAY: Duration = Duration::from_millis(1_500);

pub static DEFINITION: Definition = Definition {
    name: "lag",
    description: "a follower is held away until the leader's log no longer reaches back to it",
    least_nodes: 3,
    needs: &[Need::Links, Need::CompactedLog],
    rhythm: Rhythm::Every(30_000),
    lasts: Lasts::UntilEffective(3_500),
    overhead_ms: 1_500,
    targets: Targets::Always(Target::Follower),
    traits: |_| FaultTraits {
        color: FaultColor::Sky,
        keeps_away: true,
        forces_image: true,
        ..FaultTraits::default()
    },
    create: |_| Box::new(Lag::default()),
};

#[derive(Default)]
pub struct Lag {
    partition: Partition,
    /// Set when the leader's log no longer reaches back to it.
    behind: Option<Behind>,
}

struct Behind {
    follower: NodeId,
    aim: Aim,
    snapshots: Mutex<SnapshotCounter>,
}

#[async_trait]
impl Nemesis for Lag {
    fn kind(&self) -> Kind {
        Kind::Lag
    }

    fn limit(&self) -> Duration {
        // The last attempt begins within one limit, then waits for the compaction and for the follower.
        3 * WAIT_LIMIT + Duration::from_secs(10)
    }

    fn aim(&self, fault: &PlannedFault, view: &View, stream: &mut Stream) -> Result<Aim> {
        let mut nodes = fault.target.resolve(view, stream)?;
        nodes.truncate(1);
        let cuts = links::isolate(&nodes, &view.nodes());
        Ok(partition::aim_at(nodes, cuts, view, None))
    }

    async fn inject(&mut self, ctx: &Context, aim: &Aim) -> Result<Effect> {
        let follower = aim.nodes[0].clone();
        let cut = self.partition.inject(ctx, aim).await?;
        let (held, first) = await_compaction(ctx, &follower, LEAST_HOLD).await?;
        let last = held.last_index;
        self.behind = Some(Behind {
            follower,
            aim: aim.clone(),
            snapshots: Mutex::new(SnapshotCounter::new(&held)),
        });
        let mut proof = cut.proof;
        proof.extend(proof_of([
            ("cut_at", json!(cut.at)),
            ("leader_first_index", json!(first)),
            ("follower_last_index", json!(last)),
        ]));
        Ok(Effect::now(ctx, proof))
    }

    async fn heal(&mut self, ctx: &Context) -> Result<Effect> {
        let Some(behind) = self.behind.take() else {
            return self.partition.heal(ctx).await;
        };
        let retry_until = Instant::now() + WAIT_LIMIT;
        let (mut attempts, mut retry_error) = (1, None);
        loop {
            let goal = highest_index(&View::take(ctx).await);
            let mut effect = self.partition.heal(ctx).await?;
            let caught_up_at = behind.await_catch_up(ctx, goal).await?;
            let (view, images) = behind.await_snapshot(ctx).await;
            if images == 0
                && attempts < MAX_ATTEMPTS
                && retry_error.is_none()
                && Instant::now() < retry_until
                && behind.can_be_isolated_again(&view, goal)
            {
                retry_error = self.isolate_again(ctx, &behind, attempts).await.err();
                attempts += 1;
                continue;
            }
            let status = view.status(&behind.follower).cloned().unwrap_or_default();
            let since = caught_up_at.saturating_sub(effect.at) / 1_000_000;
            effect.proof.extend(proof_of([
                ("images_installed", json!(images)),
                ("image_base", json!(status.snapshot_last_base)),
                ("image_bytes", json!(status.snapshot_last_bytes)),
                ("caught_up_to", json!(goal)),
                ("caught_up_after_ms", json!(since)),
            ]));
            if attempts > 1 {
                effect.proof.insert("attempts".into(), json!(attempts));
            }
            if let Some(error) = retry_error {
                let error = json!(error.to_string());
                effect.proof.insert("retry_error".into(), error);
            }
            return Ok(effect);
        }
    }
}

impl Lag {
    async fn isolate_again(
        &mut self,
        ctx: &Context,
        behind: &Behind,
        failed_attempts: u32,
    ) -> Result<()> {
        self.partition.inject(ctx, &behind.aim).await?;
        let (network, mut hold) = (partition::network(ctx)?, LEAST_HOLD);
        for link in &behind.aim.cuts {
            if !network.reset_until_mended(&link.from, &link.to).await? {
                hold = LEAST_HOLD * 2u32.pow(failed_attempts);
            }
        }
        await_compaction(ctx, &behind.follower, hold).await?;
        Ok(())
    }
}

impl Behind {
    /// Waits until the follower has applied `goal`, and returns the time at which that was seen.
    async fn await_catch_up(&self, ctx: &Context, goal: u64) -> Result<u64> {
        let follower = &self.follower;
        let caught_up = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
            let silent = || Error::Failed(format!("{follower} does not answer after its return"));
            let status = view.status(follower).ok_or_else(silent)?;
            let images = self.snapshots.lock().observe(status);
            if status.applied >= Some(goal) {
                return Ok(ctx.clock.now());
            }
            Err(Error::Failed(format!(
                "{WAIT_LIMIT:?} after its return {follower} has applied {} of {goal} entries and installed {images} images",
                status.applied.unwrap_or_default(),
            )))
        });
        tokio::select! {
            biased;
            caught_up = caught_up => caught_up,
            () = self.await_crash(ctx) => Err(Error::Failed(format!("{follower} exited while it was catching up"))),
        }
    }

    /// Returns when the follower has exited by itself. A fault that kills a server forgets its process soon afterwards.
    async fn await_crash(&self, ctx: &Context) {
        let mut exited = None;
        loop {
            let process = ctx.process(&self.follower);
            if exited.is_some() && exited == process {
                return;
            }
            let is_gone = matches!(ctx.running(&self.follower).await, Ok(None));
            exited = process.filter(|_| is_gone);
            tokio::time::sleep(CRASH_POLL_PAUSE).await;
        }
    }

    /// Gives the follower's counter a moment to show a snapshot. Returns the last view and the count.
    async fn await_snapshot(&self, ctx: &Context) -> (View, u64) {
        let deadline = Instant::now() + COUNTER_DELAY;
        loop {
            let view = View::take(ctx).await;
            let images = match view.status(&self.follower) {
                Some(status) => self.snapshots.lock().observe(status),
                None => self.snapshots.lock().total(),
            };
            if images > 0 || Instant::now() >= deadline {
                return (view, images);
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
    }

    /// Another attempt must not take the leader or the majority away, and is useless unless the log still grows.
    fn can_be_isolated_again(&self, view: &View, earlier_index: u64) -> bool {
        view.why_not_whole().is_none()
            && view.leader() != Some(&self.follower)
            && highest_index(view) > earlier_index
    }
}

/// Returns the highest index that is known to be committed. Not every store reports a commit index.
pub(crate) fn highest_index(view: &View) -> u64 {
    let applied = view.answers().filter_map(|(_, status)| status.applied);
    applied.fold(view.committed(), u64::max)
}

/// Waits for at least `hold`, until no other server's log reaches back to the isolated follower. Returns the
/// follower's status and the leader's first log index.
async fn await_compaction(
    ctx: &Context,
    follower: &NodeId,
    hold: Duration,
) -> Result<(ServerStatus, Option<u64>)> {
    let began = Instant::now();
    let passed = View::until(ctx, WAIT_LIMIT, POLL_PAUSE, |view| {
        let leader = view.leader().filter(|leader| *leader != follower);
        let ahead = leader.and_then(|leader| view.status(leader));
        let held = view.status(follower);
        if let (Some(ahead), Some(held)) = (ahead, held)
            && began.elapsed() >= hold
            && has_passed(ahead, held)
            // The others too: whoever leads when the follower returns must have left it behind.
            && view.answers().all(|(node, peer)| node == follower || has_passed(peer, held))
        {
            return Ok((held.clone(), ahead.first_index));
        }
        let silent = view
            .nodes()
            .into_iter()
            .find(|node| view.status(node).is_none());
        let advice = match (silent, ahead) {
            (Some(node), _) if held.is_none() || ahead.is_none() => {
                format!("{node} does not respond; see its log")
            }
            (_, None) => format!("no other server is the leader ({})", view.summary()),
            _ => "write more, or checkpoint more often".to_owned(),
        };
        let or_unknown =
            |index: Option<u64>| index.map_or("unknown".into(), |index| index.to_string());
        Err(Error::NoEffect(format!(
            "in {WAIT_LIMIT:?} the leader's first log index ({}) did not pass the last one of {follower} ({}): {advice}",
            or_unknown(ahead.and_then(|status| status.first_index)),
            or_unknown(held.and_then(|status| status.last_index)),
        )))
    });
    passed.await
}

/// Whether the log of one no longer holds the next entry that the other needs.
fn has_passed(ahead: &ServerStatus, held: &ServerStatus) -> bool {
    let indices = ahead.first_index.zip(held.last_index);
    indices.is_some_and(|(first, last)| first > last + 1)
}
