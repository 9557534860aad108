//! Final reads from every server, which distinguish lost data (no server has it) from stale reads (some server lacks
//! it).

use super::{Boxed, Retries, earlier};
use crate::final_reads::PAUSE;
use crate::{Context, Generator, Next};
use checker::{Event, Op, Phase, Ret};
use std::collections::BTreeSet;

/// A server is skipped after this many failures of one read, because some servers never serve clients.
const MAX_ATTEMPTS: u32 = 3;

/// Runs the inner generator, then repeats its successful reads on all other servers. If servers return lists of
/// different lengths, the server with the longest is read once more: a history does not name servers, so only a later
/// read shows that an element was not lost.
///
/// Threads are assigned to servers round-robin, and each server has at least one.
pub struct EveryServer {
    inner: Boxed,
    threads: u64,
    round: Round,
    reads: Vec<Read>,
    /// For each server, the pending reads as indexes into `reads`, with their remaining attempts.
    due: Vec<Retries<(usize, u32)>>,
    skipped_servers: BTreeSet<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Round {
    Inner,
    Others,
    Longest,
}

struct Read {
    op: Op,
    /// The greatest length that was returned, and the server that returned it.
    longest: (usize, usize),
    differs: bool,
}

impl EveryServer {
    pub fn new(inner: Boxed, servers: usize, threads: u64) -> Self {
        Self {
            inner,
            threads,
            round: Round::Inner,
            reads: Vec::new(),
            due: (0..servers).map(|_| Retries::new([])).collect(),
            skipped_servers: BTreeSet::new(),
        }
    }

    /// Returns the indexes of the servers that have not completed all of their reads.
    pub fn incomplete_servers(&self) -> impl Iterator<Item = usize> {
        (0..self.due.len()).filter(|server| {
            self.round == Round::Inner
                || self.skipped_servers.contains(server)
                || !self.due[*server].is_empty()
        })
    }

    fn begin(&mut self, round: Round, should_read: fn(&Read, usize) -> bool) {
        self.round = round;
        for (server, due) in self.due.iter_mut().enumerate() {
            let indexes = (0..self.reads.len()).filter(|at| should_read(&self.reads[*at], server));
            *due = Retries::new(indexes.map(|at| (at, MAX_ATTEMPTS)));
        }
    }

    fn poll_servers(&mut self, ctx: &Context<'_>) -> Next {
        let servers = self.due.len();
        let mut pending = None;
        for (server, due) in self.due.iter_mut().enumerate() {
            let mut free = ctx.free.iter().copied();
            let free = free.find(|process| ctx.thread(*process) as usize % servers == server);
            let server_ctx = Context {
                free: free.as_slice(),
                ..*ctx
            };
            match due.next(&server_ctx, |(at, _), process| {
                (process, self.reads[*at].op.clone())
            }) {
                Next::Done => {}
                Next::Pending { until } => pending = Some(earlier(pending.flatten(), until)),
                op => return op,
            }
        }
        pending.map_or(Next::Done, |until| Next::Pending { until })
    }
}

impl Generator for EveryServer {
    fn next(&mut self, ctx: &Context<'_>) -> Next {
        loop {
            let next = match self.round {
                Round::Inner => self.inner.next(ctx),
                _ => self.poll_servers(ctx),
            };
            match (next, self.round) {
                (Next::Done, Round::Inner) => {
                    // Lists reveal lost writes, so read them first in case time runs out.
                    self.reads
                        .sort_by_key(|read| !matches!(read.op, Op::List { .. }));
                    self.begin(Round::Others, |read, server| read.longest.1 != server);
                }
                (Next::Done, Round::Others) => self.begin(Round::Longest, |read, server| {
                    read.differs && read.longest.1 == server
                }),
                (next, _) => return next,
            }
        }
    }

    fn observe(&mut self, event: &Event) {
        let server = (event.process.0 % self.threads) as usize % self.due.len();
        let length = match &event.phase {
            Phase::Ok(Ret::List(items)) => Some(items.len()),
            Phase::Ok(_) => Some(0),
            _ => None,
        };
        if self.round == Round::Inner {
            self.inner.observe(event);
            if let Some(length) = length.filter(|_| event.op.is_read_only()) {
                self.reads.push(Read {
                    op: event.op.clone(),
                    longest: (length, server),
                    differs: false,
                });
            }
            return;
        }
        match (self.due[server].completed(event), length) {
            (None, _) => {}
            (Some((at, _)), Some(length)) => {
                let read = &mut self.reads[at];
                read.differs |= length != read.longest.0;
                read.longest = read.longest.max((length, server));
            }
            (Some((_, 1)), None) => {
                self.due[server] = Retries::new([]);
                self.skipped_servers.insert(server);
            }
            (Some((at, tries)), None) => {
                self.due[server].retry_first(event, PAUSE, (at, tries - 1))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::{Key, ProcessId, Reason};

    #[test]
    fn all_servers_are_read_a_failing_one_is_skipped_and_the_longest_list_is_reread() {
        let inner = crate::final_reads::until_ok([Op::List { key: Key::Int(1) }]);
        let mut reads = EveryServer::new(inner, 4, 4);
        let free = [0, 1, 2, 3].map(ProcessId);
        let (mut invoked, mut time) = (Vec::new(), 0);
        loop {
            match reads.next(&Context {
                time,
                free: &free,
                threads: 4,
            }) {
                Next::Done => break,
                Next::Pending { until } => time = until.unwrap(),
                Next::Op(process, op) => {
                    invoked.push(process.0);
                    let phase = match process.0 {
                        1 => Phase::Ok(Ret::List([1, 2].into())),
                        2 => Phase::Fail(Reason::new("replica")),
                        _ => Phase::Ok(Ret::List([1].into())),
                    };
                    reads.observe(&Event {
                        index: 0,
                        time,
                        process,
                        phase,
                        op,
                    });
                }
            }
        }
        assert_eq!(invoked, [0, 1, 2, 3, 2, 2, 1]);
        assert_eq!(Vec::from_iter(reads.incomplete_servers()), [2]);
    }
}
