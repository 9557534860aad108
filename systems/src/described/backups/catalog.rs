//! The backups of one cluster, and whether that cluster is lost or being restored.

use crate::backups::Backup;
use crate::{Client, Result};
use async_trait::async_trait;
use checker::{Op, Outcome, Reason};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;

#[derive(Default)]
pub(in crate::described) struct Catalog {
    state: Mutex<State>,
    is_suspended: watch::Sender<bool>,
    refuses_clients: Arc<AtomicBool>,
}

#[derive(Default)]
struct State {
    backups: Vec<Backup>,
    attempts: u32,
    /// Number of backups, from the start of the list, that belong to clusters that have been lost.
    stale_backups: usize,
}

impl Catalog {
    pub fn clear(&self) {
        *self.state.lock() = State::default();
        self.admit_clients();
        self.resume();
    }

    pub fn all(&self) -> Vec<Backup> {
        self.state.lock().backups.clone()
    }

    /// Returns the highest backup number assigned so far.
    pub fn attempts(&self) -> u32 {
        self.state.lock().attempts
    }

    pub fn newest(&self) -> Option<Backup> {
        let state = self.state.lock();
        state.backups[state.stale_backups..].last().cloned()
    }

    /// Returns the base for an incremental backup in the current attempt. There is none after a failed attempt, which
    /// may have consumed changes.
    pub fn next_base(&self) -> Option<Backup> {
        let attempts = self.attempts();
        self.newest().filter(|newest| newest.number + 1 == attempts)
    }

    /// Takes a backup with the next number, unless backups are suspended before it has finished.
    pub async fn record<F>(&self, take: impl FnOnce(u32) -> F) -> Result<Option<Backup>>
    where
        F: Future<Output = Result<Backup>>,
    {
        let mut is_suspended = self.is_suspended.subscribe();
        let attempt = async {
            let number = {
                let mut state = self.state.lock();
                state.attempts += 1;
                state.attempts
            };
            take(number).await
        };
        let backup = tokio::select! {
            biased;
            _ = is_suspended.wait_for(|is_suspended| *is_suspended) => return Ok(None),
            backup = attempt => backup?,
        };
        let mut state = self.state.lock();
        if *self.is_suspended.borrow() {
            return Ok(None);
        }
        state.backups.push(backup.clone());
        Ok(Some(backup))
    }

    pub fn suspend(&self) {
        let _no_backup_is_added = self.state.lock();
        self.is_suspended.send_replace(true);
    }

    pub fn resume(&self) {
        self.is_suspended.send_replace(false);
    }

    pub fn begin_restore(&self) {
        self.suspend();
        self.refuses_clients.store(true, Ordering::Relaxed);
        let mut state = self.state.lock();
        state.stale_backups = state.backups.len();
    }

    pub fn admit_clients(&self) {
        self.refuses_clients.store(false, Ordering::Relaxed);
    }

    /// Returns a client that sends nothing during a restore. A cluster that starts empty would accept writes and then lose them.
    pub fn gate(&self, client: Box<dyn Client>) -> Box<dyn Client> {
        Box::new(Gated {
            client,
            is_closed: self.refuses_clients.clone(),
        })
    }
}

struct Gated {
    client: Box<dyn Client>,
    is_closed: Arc<AtomicBool>,
}

impl Gated {
    fn refusal(&mut self) -> Option<Outcome> {
        self.is_closed.load(Ordering::Relaxed).then(|| {
            self.client.disconnect();
            Outcome::Fail(Reason::new("connect: the cluster is being restored"))
        })
    }
}

#[async_trait]
impl Client for Gated {
    async fn invoke(&mut self, op: &Op, deadline: Duration) -> Outcome {
        match self.refusal() {
            Some(refusal) => refusal,
            None => self.client.invoke(op, deadline).await,
        }
    }

    async fn trace(&mut self, op: &Op, deadline: Duration) -> (Outcome, Vec<String>) {
        self.client.trace(op, deadline).await
    }

    async fn read_local(&mut self, read: &Op, deadline: Duration) -> Outcome {
        match self.refusal() {
            Some(refusal) => refusal,
            None => self.client.read_local(read, deadline).await,
        }
    }

    fn disconnect(&mut self) {
        self.client.disconnect();
    }
}
