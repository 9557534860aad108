//! Follows the `load` rules of a spec.
//!
//! A server's rate is kept by hiding its clients from the workload. For a share of reads, operations are drawn until one is of
//! the wanted kind; the workload is told that the others failed, and they are neither sent nor recorded.

use super::faults::ActiveFaults;
use super::prepare::Prepared;
use super::recovering::Recovering;
use crate::spec::load::{LoadRule, RECOVERING};
use crate::watch::recent::Recent;
use checker::{Event, Phase, ProcessId, Reason};
use rand::RngExt;
use testbed::NodeId;
use workloads::generator::Boxed;
use workloads::{Context, Generator, Next};

const SECOND: u64 = 1_000_000_000;
/// Roles and faults change without an event of the clients: so often is looked again, in nanoseconds.
const LOOK_AGAIN: u64 = 2_000_000;
/// If so many operations in a row are of the other kind, the client rests: some only read, or only write.
const DRAWS: usize = 64;
const REST: u64 = 100_000_000;

pub struct ServerLoad {
    workload: Boxed,
    rules: Vec<LoadRule>,
    nodes: Vec<NodeId>,
    /// By server: when it was last asked.
    asked: Vec<Option<u64>>,
    /// By client: until when it rests.
    rests: Vec<u64>,
    active: ActiveFaults,
    recent: Recent,
    recovering: Recovering,
    /// Whether to read, given the percentage.
    reads: Box<dyn FnMut(u32) -> bool + Send>,
}

impl ServerLoad {
    /// The workload of a run, under its rules.
    pub fn of(
        prepared: &Prepared,
        active: &ActiveFaults,
        recent: &Recent,
        recovering: &Recovering,
    ) -> Boxed {
        let (spec, workload) = (&prepared.spec, prepared.workload.generator(prepared.seed));
        if spec.load.is_empty() {
            return workload;
        }
        let mut random = workloads::seed::stream(prepared.seed, "load");
        Box::new(Self {
            workload,
            rules: spec.load.clone(),
            nodes: prepared.nodes(),
            asked: vec![None; spec.nodes],
            rests: vec![0; spec.clients],
            active: active.clone(),
            recent: recent.clone(),
            recovering: recovering.clone(),
            reads: Box::new(move |percent| random.random_ratio(percent, 100)),
        })
    }

    fn rule(&self, node: &str) -> Option<&LoadRule> {
        let leads = || self.recent.leader().is_some_and(|leader| leader == node);
        self.rules.iter().find(|rule| {
            let hit = self.active.targets(rule.during);
            (rule.during.is_none() || hit.is_some())
                && match rule.servers.as_str() {
                    "all" => true,
                    RECOVERING => self.recovering.is_now(),
                    "leader" => leads(),
                    "follower" => !leads(),
                    "hit" => hit.iter().flatten().any(|target| target == node),
                    name => name == node,
                }
        })
    }

    /// The next operation of one process: a read or none, if that is said.
    fn draw(&mut self, ctx: &Context<'_>, process: ProcessId, read: Option<bool>) -> Next {
        for _ in 0..DRAWS {
            match self.workload.next(&Context {
                free: &[process],
                ..*ctx
            }) {
                Next::Op(process, op) if read.is_some_and(|read| read != op.is_read_only()) => {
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
        self.rests[ctx.thread(process) as usize] = ctx.time + REST;
        Next::Pending { until: None }
    }
}

impl Generator for ServerLoad {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        for &process in ctx.free {
            let client = ctx.thread(process) as usize;
            let server = client % self.nodes.len();
            let rule = self.rule(self.nodes[server].as_str());
            let (rate, percent) = rule.map_or((None, None), |rule| (rule.rate, rule.read_percent));
            let is_due = rate.is_none_or(|rate| {
                rate > 0 && self.asked[server].is_none_or(|last| last + SECOND / rate <= ctx.time)
            });
            if !is_due || ctx.time < self.rests[client] {
                continue;
            }
            let read = percent.map(&mut self.reads);
            match self.draw(ctx, process, read) {
                Next::Pending { .. } => {}
                next => {
                    self.asked[server] = Some(ctx.time);
                    return next;
                }
            }
        }
        Next::Pending {
            until: Some(ctx.time + LOOK_AGAIN),
        }
    }

    fn observe(&mut self, event: &Event) {
        self.workload.observe(event);
    }
}
