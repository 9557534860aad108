//! Applies the `load` rules of a spec, and sends the requests that the steps of a scenario order.
//!
//! A server's rate is limited by hiding its clients from the workload. To reach a percentage of reads, operations are
//! generated until one is of the required kind. The others are reported to the workload as failed, and are neither sent
//! nor recorded.

use super::recovering::Recovering;
use crate::run::faults::ActiveFaults;
use crate::run::observe::recent::Recent;
use crate::run::prepare::PreparedRun;
use crate::spec::load::{LoadRule, RECOVERING};
use checker::{Event, Op, Phase, ProcessId, Reason};
use nemesis::scenario::{LoadControl, RequestKind};
use rand::RngExt;
use std::sync::Arc;
use systems::Clients;
use testbed::NodeId;
use workloads::generator::Boxed;
use workloads::{Context, Generator, Next};

const SECOND: u64 = 1_000_000_000;
/// Polling interval in nanoseconds, since roles and faults change without any client event.
const POLL_INTERVAL: u64 = 2_000_000;
/// The same while a scenario needs no requests, and while the load is throttled.
const RESTING_POLL_INTERVAL: u64 = 10_000_000;
/// After this many consecutive operations of the wrong kind, the client backs off. Some clients only read or only
/// write.
const MAX_DRAWS: usize = 64;
/// After this many draws without an append, any write will do.
const MAX_APPEND_DRAWS: usize = 16;
const BACKOFF: u64 = 100_000_000;
/// Operations per second for each follower of a store that serves only on its leader. A follower that wrongly serves
/// them is still noticed.
const FOLLOWER_RATE: u64 = 2;
/// The time between two requests to one server while a scenario's load is throttled.
const THROTTLED_GAP: u64 = SECOND / 8;

pub struct ServerLoad {
    workload: Boxed,
    rules: Vec<LoadRule>,
    nodes: Vec<NodeId>,
    /// For each server, when it was last sent a request.
    last_request: Vec<Option<u64>>,
    /// The mean time between two requests at the spec's rate, in nanoseconds.
    mean_gap: u64,
    /// For each client, when its backoff ends.
    backoff_until: Vec<u64>,
    active: ActiveFaults,
    recent: Recent,
    recovering: Recovering,
    control: Option<Arc<LoadControl>>,
    /// Randomly decides whether the next operation is a read, given the percentage of reads.
    reads: Box<dyn FnMut(u32) -> bool + Send>,
}

impl ServerLoad {
    /// Returns the run's workload generator, wrapped to follow the spec's rules if there are any.
    pub fn wrap(
        prepared: &PreparedRun,
        active: &ActiveFaults,
        recent: &Recent,
        recovering: &Recovering,
    ) -> Boxed {
        let (spec, workload) = (&prepared.spec, prepared.workload.generator(prepared.seed));
        let (mut rules, control) = (spec.load.clone(), prepared.load_control());
        if prepared.system.properties().clients == Clients::Leader {
            rules.push(LoadRule {
                servers: "follower".into(),
                during: None,
                rate: Some(FOLLOWER_RATE),
                read_percent: None,
            });
        }
        if rules.is_empty() && control.is_none() {
            return workload;
        }
        let mut random = workloads::seed::stream(prepared.seed, "load");
        Box::new(Self {
            workload,
            rules,
            control,
            nodes: prepared.nodes(),
            last_request: vec![None; spec.nodes],
            mean_gap: SECOND / spec.rate.max(1),
            backoff_until: vec![0; spec.clients],
            active: active.clone(),
            recent: recent.clone(),
            recovering: recovering.clone(),
            reads: Box::new(move |percent| random.random_ratio(percent, 100)),
        })
    }

    /// Returns the requests per second that go to followers which are expected to refuse them. They come on top of the spec's rate.
    pub fn follower_rate(prepared: &PreparedRun) -> u64 {
        if prepared.system.properties().clients == Clients::Leader && prepared.explorer.is_none() {
            FOLLOWER_RATE * (prepared.spec.nodes as u64).saturating_sub(1)
        } else {
            0
        }
    }

    fn rule(&self, node: &str) -> Option<&LoadRule> {
        let is_leader = || self.recent.leader().is_some_and(|leader| leader == node);
        self.rules.iter().find(|rule| {
            let fault_targets = self.active.targets(rule.during);
            (rule.during.is_none() || fault_targets.is_some())
                && match rule.servers.as_str() {
                    "all" => true,
                    RECOVERING => {
                        let is_forced = self
                            .control
                            .as_ref()
                            .is_some_and(|control| control.is_forced());
                        self.recovering.is_active() && !is_forced
                    }
                    "leader" => is_leader(),
                    "follower" => !is_leader(),
                    "hit" => fault_targets.iter().flatten().any(|target| target == node),
                    name => name == node,
                }
        })
    }

    /// Generates the next operation of one process, which must be of this kind if one is given.
    fn draw(&mut self, ctx: &Context<'_>, process: ProcessId, kind: Option<RequestKind>) -> Next {
        for draws in 0..MAX_DRAWS {
            let fits = |op: &Op| match kind {
                None => true,
                Some(RequestKind::Read) => op.is_read_only(),
                Some(RequestKind::Append) if draws < MAX_APPEND_DRAWS => {
                    matches!(op, Op::Append { .. })
                }
                Some(_) => !op.is_read_only(),
            };
            match self.workload.next(&Context {
                free: &[process],
                ..*ctx
            }) {
                Next::Op(process, op) if !fits(&op) => {
                    for phase in [Phase::Invoke, Phase::Fail(Reason::new("not-sent"))] {
                        self.workload.observe(&Event {
                            index: 0,
                            time: ctx.time,
                            process,
                            phase,
                            op: op.clone(),
                        });
                    }
                }
                next => return next,
            }
        }
        self.backoff_until[ctx.thread(process) as usize] = ctx.time + BACKOFF;
        Next::Pending { until: None }
    }
}

fn request_kind(is_read: bool) -> RequestKind {
    if is_read {
        RequestKind::Read
    } else {
        RequestKind::Write
    }
}

impl Generator for ServerLoad {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        let control = self.control.clone();
        // The rate would otherwise make up for the silence, and send many times what a burst needs.
        let last_request = self.last_request.iter().flatten().max();
        let is_early = last_request.is_some_and(|last| ctx.time < last + self.mean_gap);
        let must_wait = is_early
            && control
                .as_ref()
                .is_some_and(|control| control.is_in_bursts());
        let is_throttled = control
            .as_ref()
            .is_some_and(|control| control.is_throttled());
        for &process in ctx.free {
            let client = ctx.thread(process) as usize;
            let server = client % self.nodes.len();
            let has_recent_request =
                self.last_request[server].is_some_and(|last| ctx.time < last + THROTTLED_GAP);
            if is_throttled && has_recent_request {
                continue;
            }
            let ordered = control
                .as_ref()
                .and_then(|control| control.wanted(&self.nodes[server]));
            let is_paused =
                must_wait || control.as_ref().is_some_and(|control| control.is_paused());
            let rule = self.rule(self.nodes[server].as_str());
            let (rate, percent) = rule.map_or((None, None), |rule| (rule.rate, rule.read_percent));
            let is_due = rate.is_none_or(|rate| {
                rate > 0
                    && self.last_request[server].is_none_or(|last| last + SECOND / rate <= ctx.time)
            });
            if ordered.is_none() && (is_paused || !is_due) || ctx.time < self.backoff_until[client]
            {
                continue;
            }
            let kind = ordered.or_else(|| percent.map(&mut self.reads).map(request_kind));
            let next = self.draw(ctx, process, kind);
            if let (Next::Op(_, op), Some(control)) = (&next, &control) {
                let kind = request_kind(op.is_read_only());
                control.record_invocation(client, kind, ordered.is_some(), ctx.time);
            }
            if !matches!(next, Next::Pending { .. }) {
                self.last_request[server] = Some(ctx.time);
                return next;
            }
        }
        let is_resting = control.is_some_and(|control| control.is_paused() && !control.has_order());
        let interval = if is_resting || is_throttled {
            RESTING_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        };
        Next::Pending {
            until: Some(ctx.time + interval),
        }
    }

    fn observe(&mut self, event: &Event) {
        if let Some(control) = self
            .control
            .as_ref()
            .filter(|_| event.phase != Phase::Invoke)
        {
            let client = event.process.0 as usize % self.backoff_until.len();
            control.record_completion(client, matches!(event.phase, Phase::Ok(_)));
        }
        self.workload.observe(event);
    }
}
