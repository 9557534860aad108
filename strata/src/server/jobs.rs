//! The job queues of the replica threads. Each thread owns a subset of the shards.

use super::core::Job;
use crate::replica::Input;
use crate::types::ShardId;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

/// Sends jobs to the replica threads.
#[derive(Clone)]
pub struct Jobs {
    threads: Arc<[Sender<(ShardId, Job)>]>,
    shards: usize,
}

/// The error returned when the replica threads have stopped because the process is exiting.
#[derive(Debug)]
pub struct Stopped;

impl Jobs {
    /// Creates the queues for `shards` shards on up to `threads` threads, and returns each thread's receiver.
    pub fn new(shards: usize, threads: usize) -> (Self, Vec<Receiver<(ShardId, Job)>>) {
        let (threads, queues): (Vec<_>, Vec<_>) =
            (0..threads.clamp(1, shards)).map(|_| channel()).unzip();
        let threads = threads.into();
        (Self { threads, shards }, queues)
    }

    pub fn threads(&self) -> usize {
        self.threads.len()
    }

    pub fn has(&self, shard: ShardId) -> bool {
        shard.index() < self.shards
    }

    pub fn send(&self, shard: ShardId, job: Job) -> Result<(), Stopped> {
        let thread = &self.threads[shard.index() % self.threads.len()];
        thread.send((shard, job)).map_err(|_| Stopped)
    }

    pub fn input(&self, shard: ShardId, input: Input) -> Result<(), Stopped> {
        self.send(shard, Job::Input(input))
    }

    /// Sends an input to every shard.
    pub(crate) fn to_all(&self, input: impl Fn() -> Input) -> Result<(), Stopped> {
        let mut shards = (0..self.shards as u16).map(ShardId);
        shards.try_for_each(|shard| self.input(shard, input()))
    }

    /// Sends a job to every thread.
    pub(crate) fn to_threads(&self, job: impl Fn() -> Job) -> Result<(), Stopped> {
        let mut threads = self.threads.iter();
        threads.try_for_each(|thread| thread.send((ShardId(0), job())).map_err(|_| Stopped))
    }
}
