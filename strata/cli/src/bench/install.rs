//! `strata bench install`: measures how much InstallSnapshot sends after a small change, compared with a full snapshot,
//! and how much it resends if the connection breaks halfway.
//!
//! Two Raft cores communicate within this process, using the server's own code for the leader's captures and the
//! follower's staging. The network is a queue, which is cleared to simulate the broken connection.

use super::Common;
use super::engine::{Engine, checkpoints, meta, raft_config};
use super::report::{Report, Samples, named};
use super::scratch::Scratch;
use crate::bench::amount::{Unit, amount};
use anyhow::{Result, bail};
use clap::Args;
use std::collections::VecDeque;
use std::path::Path;
use std::time::Instant;
use strata::checkpoint::chain::{Mode, Plan};
use strata::checkpoint::{Captured, Checkpoints};
use strata::machine::Machine;
use strata::raft::{Message, Raft, Ready, RecoveredLog};
use strata::transfer::Captures;
use strata::types::{HardState, ServerId};

#[derive(Debug, Args)]
pub struct Install {
    /// Size of the state in MiB
    #[arg(long, default_value_t = 256, value_parser = amount::<u64>(Unit::Mebibytes, ..))]
    mib: u64,
    /// Percentages of the pages to change while the follower is away
    #[arg(long, value_delimiter = ',', default_values_t = [0.1, 1.0, 10.0])]
    percent: Vec<f64>,
    #[arg(long, default_value_t = 256, value_parser = amount::<usize>(Unit::Bytes, ..))]
    value_bytes: usize,
    #[command(flatten)]
    pub(super) common: Common,
}

const LEADER: ServerId = ServerId(1);
const FOLLOWER: ServerId = ServerId(2);
const MEMBERS: [ServerId; 2] = [LEADER, FOLLOWER];

impl Install {
    pub fn run(&self, scratch: &Scratch) -> Result<Report> {
        let facts = named! {
            "MiB": self.mib, "value bytes": self.value_bytes, "window MiB": 4, "break": "once, in the middle",
        };
        let mut report = Report::new("install", facts);
        let mut resent_mib = Samples::default();
        let mut engine = Engine::filled(self.mib, self.value_bytes);
        for (number, &percent) in self.percent.iter().enumerate() {
            let follower = engine.machine.clone();
            engine.change(percent);
            let changed = engine.machine.counters().changed_bytes;
            let dir = scratch.dir(&format!("install{number}"))?;
            let mut pair = Pair::new(&dir, &mut engine.machine, follower)?;
            let started_at = Instant::now();
            let (sent, resent) = pair.transfer(changed / 2)?;
            let ms = started_at.elapsed().as_secs_f64() * 1e3;
            let full = engine.machine.counters().bytes;
            resent_mib.push(resent as f64 / (1 << 20) as f64);
            report.run(named! {
                "changed %": percent,
                "page bytes": changed,
                "full bytes": full,
                "sent": sent,
                "per page byte": (sent - resent) as f64 / changed as f64,
                "of full": sent as f64 / full as f64,
                "again": resent,
                "ms": ms,
            });
        }
        report.summarize(
            "bytes sent per changed page byte, without the break",
            "per page byte",
        );
        report.result("MiB sent again after the break", resent_mib);
        report.note("time includes applying the pages to the state, verifying its root hash and writing the increment");
        Ok(report)
    }
}

struct Pair<'a> {
    /// The leader's state.
    state: &'a mut Machine,
    /// The follower's state.
    live: Machine,
    leader: Raft,
    follower: Raft,
    checkpoints: Checkpoints,
    captures: Captures,
    wire: VecDeque<(ServerId, Message)>,
    now_ms: u64,
}

impl<'a> Pair<'a> {
    /// Sets up a follower with a checkpoint of its state, and a leader whose log is fully compacted.
    fn new(dir: &Path, state: &'a mut Machine, mut live: Machine) -> Result<Self> {
        let base = live.applied();
        let mut checkpoints = checkpoints(dir, Mode::Incremental)?;
        let captured = Captured::state(live.capture());
        checkpoints.write(&meta(base, MEMBERS), &captured, Plan::FULL, 0, None)?;
        Ok(Self {
            leader: raft(LEADER, state.applied())?,
            follower: raft(FOLLOWER, base)?,
            state,
            live,
            checkpoints,
            captures: Captures::default(),
            wire: VecDeque::new(),
            now_ms: 0,
        })
    }

    /// Transfers the leader's state, breaking the connection once after `break_after` bytes. Returns the bytes sent and
    /// resent.
    fn transfer(&mut self, break_after: u64) -> Result<(u64, u64)> {
        let mut broken = false;
        for _ in 0..2_000_000u64 {
            if self.follower.commit() >= self.state.applied() {
                let stats = self.leader.transfer_stats();
                return Ok((stats.bytes, stats.resent));
            }
            if !broken && self.leader.transfer_stats().bytes >= break_after.max(1) {
                broken = true;
                self.wire.clear();
            }
            match self.wire.pop_front() {
                Some((LEADER, message)) => self.leader.receive(FOLLOWER, message)?,
                Some((_, message)) => self.follower.receive(LEADER, message)?,
                None => {
                    self.now_ms += 10;
                    self.leader.tick(self.now_ms)?;
                }
            }
            self.process_ready()?;
        }
        bail!("the transfer did not finish")
    }

    /// Processes the `Ready` output of both cores until only messages remain.
    fn process_ready(&mut self) -> Result<()> {
        loop {
            let (leader, follower) = (self.leader.ready(), self.follower.ready());
            if leader == Ready::default() && follower == Ready::default() {
                return Ok(());
            }
            self.process_leader(leader)?;
            self.process_follower(follower)?;
        }
    }

    fn process_leader(&mut self, ready: Ready) -> Result<()> {
        let send = ready.send.into_iter().filter(|(to, _)| *to == FOLLOWER);
        self.wire.extend(send);
        for to in ready.offers {
            if let Some(transfer) = self.leader.offer(to, meta(self.state.applied(), MEMBERS)) {
                self.captures.hold(transfer, self.state.capture());
            }
        }
        for request in ready.chunks {
            let chunk = self.captures.read(&request);
            self.leader.chunk_read(&request, chunk);
        }
        if let Some(batch) = ready.store {
            self.leader.stored(batch.sequence)?;
        }
        Ok(())
    }

    fn process_follower(&mut self, ready: Ready) -> Result<()> {
        let send = ready.send.into_iter().filter(|(to, _)| *to == LEADER);
        self.wire.extend(send);
        for chunk in ready.stage {
            let (target, base) = (chunk.meta.index, chunk.base);
            let reached = self.checkpoints.stage(chunk)?;
            self.follower.staged(target, base, reached);
        }
        if let Some((meta, root)) = self.follower.installing().cloned() {
            let live_state = Some(self.live.capture());
            self.live = self.checkpoints.install(&meta, root, live_state, 0)?;
            self.follower.installed(meta);
        }
        if let Some(batch) = ready.store {
            self.follower.stored(batch.sequence)?;
        }
        Ok(())
    }
}

/// Creates a Raft core that has a checkpoint at `index` and no log after it.
fn raft(id: ServerId, index: u64) -> Result<Raft> {
    let restored = RecoveredLog {
        hard_state: HardState {
            term: 1,
            vote: None,
            commit: index,
        },
        snapshot: meta(index, MEMBERS),
        base: (index, 1),
        ..RecoveredLog::default()
    };
    Ok(Raft::new(raft_config(id, MEMBERS.into()), restored)?)
}
