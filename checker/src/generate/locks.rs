//! Generates histories of locks and semaphores. Each worker is an owner, and keeps that identity across crashes.

use super::Planted;
use super::script::Script;
use super::world::{Applied, Completion, Values, World, key, position};
use crate::store::Store;
use crate::{Op, Reason, Ret, Value};
use rand::RngExt;
use rand_pcg::Pcg64;

pub struct Locks {
    permits: usize,
    fenced: bool,
    locks: Vec<Lock>,
    /// For each worker, the lock that it holds or may hold.
    maybe_held: Vec<Option<usize>>,
}

#[derive(Clone, Default)]
struct Lock {
    /// The workers that hold the lock, with one entry per permit.
    holders: Vec<u32>,
    token: i64,
    /// The workers of crashed acquires, which may have taken the lock.
    crashed_acquires: Vec<u32>,
    /// Number of crashed releases, which may have freed the lock.
    crashed_releases: usize,
}

impl Locks {
    pub fn new(keys: usize, permits: u32, fenced: bool, workers: usize) -> Self {
        Self {
            permits: permits as usize,
            fenced,
            locks: vec![Lock::default(); keys],
            maybe_held: vec![None; workers],
        }
    }

    fn owner(op: &Op) -> u32 {
        match op {
            Op::Acquire {
                owner: Value::Int(owner),
                ..
            }
            | Op::Release {
                owner: Value::Int(owner),
                ..
            } => *owner as u32,
            _ => unreachable!("workers only acquire and release locks"),
        }
    }

    /// Adds a successful acquire to the script, whether or not the lock is free.
    fn acquire(&mut self, at: usize, worker: u32, script: &mut Script<'_>) {
        let ret = if self.fenced {
            self.locks[at].token += 1;
            Ret::Value(Value::Int(self.locks[at].token))
        } else {
            Ret::Done
        };
        script.ok_by(worker, acquire(at, worker), ret);
    }
}

fn acquire(at: usize, worker: u32) -> Op {
    Op::Acquire {
        key: key(at),
        owner: Value::Int(i64::from(worker)),
    }
}

fn release(at: usize, worker: u32) -> Op {
    Op::Release {
        key: key(at),
        owner: Value::Int(i64::from(worker)),
    }
}

impl World for Locks {
    fn next(&mut self, worker: u32, _: &mut Store, rng: &mut Pcg64, _: &mut Values) -> Op {
        match self.maybe_held[worker as usize] {
            Some(at) => release(at, worker),
            None => acquire(rng.random_range(0..self.locks.len()), worker),
        }
    }

    fn apply(&mut self, op: &Op, _: &mut Store) -> Applied {
        let worker = Self::owner(op);
        let lock = &mut self.locks[position(op)];
        if let Op::Release { .. } = op {
            let Some(held) = lock.holders.iter().position(|holder| *holder == worker) else {
                return Applied::Fail(Reason::new("not-held"));
            };
            lock.holders.swap_remove(held);
            return Applied::Ok(Ret::Done);
        }
        if lock.holders.len() == self.permits {
            return Applied::Wait;
        }
        lock.holders.push(worker);
        if !self.fenced {
            return Applied::Ok(Ret::Done);
        }
        lock.token += 1;
        Applied::Ok(Ret::Value(Value::Int(lock.token)))
    }

    fn completed(&mut self, worker: u32, op: &Op, outcome: Completion) {
        let at = position(op);
        let acquires = matches!(op, Op::Acquire { .. });
        // After a crash, a worker keeps releasing until it learns that it holds nothing.
        let holds =
            acquires == (outcome == Completion::Ok) && (acquires || outcome != Completion::Fail);
        self.maybe_held[worker as usize] = (holds || outcome == Completion::Crashed).then_some(at);
        if outcome == Completion::Crashed {
            if acquires {
                self.locks[at].crashed_acquires.push(worker)
            } else {
                self.locks[at].crashed_releases += 1
            }
        }
    }

    fn may_be_delayed(&self, op: &Op) -> bool {
        // A delayed acquire could take effect after its worker has stopped releasing, and the lock would then be held
        // forever.
        matches!(op, Op::Release { .. })
    }

    fn plant(&mut self, planted: Planted, script: &mut Script<'_>) -> bool {
        let at = script.rng.random_range(0..self.locks.len());
        // Release all permits first, so that the state of the lock is unambiguous.
        for worker in std::mem::take(&mut self.locks[at].holders) {
            script.ok_by(worker, release(at, worker), Ret::Done);
            self.maybe_held[worker as usize] = None;
        }
        match planted {
            Planted::TooManyHolders => {
                let excess = 1 + self.locks[at].crashed_releases;
                for _ in 0..self.permits + excess {
                    let worker = script.turn();
                    self.acquire(at, worker, script);
                }
            }
            Planted::ForeignRelease => {
                let crashed_count = |worker: u32| {
                    let crashed = &self.locks[at].crashed_acquires;
                    crashed.iter().filter(|other| **other == worker).count()
                };
                let worker = (0..script.workers()).min_by_key(|worker| crashed_count(*worker));
                let Some(worker) = worker else { return false };
                for _ in 0..=crashed_count(worker) {
                    script.ok_by(worker, release(at, worker), Ret::Done);
                }
            }
            Planted::StaleToken => {
                for _ in 0..2 {
                    let worker = script.turn();
                    self.acquire(at, worker, script);
                    self.locks[at].token -= 1;
                    script.ok_by(worker, release(at, worker), Ret::Done);
                }
            }
            _ => return false,
        }
        true
    }
}
