//! Checks the history while it is recorded, so that a violation is reported when it happens.
//!
//! The checkers that support this receive every event on a separate thread. Their results are only an early warning:
//! the verdict of the run comes from the recorded file, which all checkers read afterwards.

use crate::progress::Progress;
use checker::{Budget, Checker, Event, OnlineChecker, UnknownReason, Validity, Verdict};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use tokio::sync::watch;

/// Maximum number of queued events. Beyond this, online checking is abandoned so that it cannot exhaust the memory.
const MAX_QUEUED_EVENTS: usize = 500_000;

/// Maximum memory of an online checker in an exploration. Its crashes leave many writes indeterminate, and a search of their orders
/// would take the CPU and the memory from the other rounds. The check of the recorded file has the whole budget, and faster procedures.
const MAX_MEMORY_IN_EXPLORATION: usize = 16 << 20;

/// Returns the share of a run's budget that its online checkers get in an exploration.
pub(crate) fn budget_in_exploration(budget: Budget) -> Budget {
    Budget {
        memory: budget.memory.min(MAX_MEMORY_IN_EXPLORATION),
        ..budget
    }
}

/// The online checkers of a run in progress.
pub struct OnlineCheckers {
    events: Events,
    thread: JoinHandle<Vec<Verdict>>,
}

/// A handle for submitting events to the online checkers.
#[derive(Clone)]
pub struct Events {
    sender: Sender<Event>,
    queued: Arc<AtomicUsize>,
}

impl Events {
    /// Submits the next event. Returns false if online checking has stopped.
    #[must_use]
    pub fn send(&self, event: &Event) -> bool {
        self.queued.fetch_add(1, Ordering::Relaxed) < MAX_QUEUED_EVENTS
            && self.sender.send(event.clone()).is_ok()
    }
}

impl OnlineCheckers {
    /// Starts the checkers that support online checking, or returns `None` if none does. `violated` is set to true when
    /// one of them proves a violation, unless `may_be_excused` returns true for it.
    pub(crate) fn start(
        checkers: &[Box<dyn Checker>],
        budget: Budget,
        progress: Progress,
        violated: watch::Sender<bool>,
        may_be_excused: impl Fn() -> bool + Send + 'static,
    ) -> std::io::Result<Option<Self>> {
        let report = move |verdict: &Verdict| {
            if !may_be_excused() {
                progress.note(&format!("violation: {}", verdict.reason));
                violated.send_replace(true);
            }
        };
        let watches = checkers
            .iter()
            .filter_map(|checker| checker.online_checker(budget));
        let watches: Vec<Box<dyn OnlineChecker>> = watches.collect();
        if watches.is_empty() {
            return Ok(None);
        }
        let (sender, receiver) = channel();
        let queued = Arc::new(AtomicUsize::new(0));
        let events = Events {
            sender,
            queued: queued.clone(),
        };
        let thread = std::thread::Builder::new()
            .name("online".into())
            .spawn(move || run_checkers(watches, &receiver, &queued, report))?;
        Ok(Some(Self { events, thread }))
    }

    pub fn events(&self) -> Events {
        self.events.clone()
    }

    /// Waits until all submitted events are checked, and returns each checker's verdict.
    pub fn finish(self) -> Vec<Verdict> {
        drop(self.events);
        self.thread.join().unwrap_or_else(|_| {
            vec![Verdict::unknown(
                UnknownReason::CheckerFailed,
                "the online checker panicked",
            )]
        })
    }
}

fn run_checkers(
    mut watches: Vec<Box<dyn OnlineChecker>>,
    events: &Receiver<Event>,
    queued: &AtomicUsize,
    report: impl Fn(&Verdict),
) -> Vec<Verdict> {
    for event in events {
        queued.fetch_sub(1, Ordering::Relaxed);
        let mut decided = 0;
        for watch in &mut watches {
            let was_decided = watch.early().is_some();
            watch.observe(&event);
            let Some(verdict) = watch.early() else {
                continue;
            };
            decided += 1;
            if !was_decided && verdict.valid == Validity::Invalid {
                report(verdict);
            }
        }
        if decided == watches.len() {
            break;
        }
    }
    watches.into_iter().map(OnlineChecker::finish).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::{Key, Op, Phase, ProcessId, Ret, Value};

    fn events(read: i64) -> Vec<Event> {
        let key = || Key::Int(1);
        let write = || Op::Write {
            key: key(),
            value: Value::Int(1),
        };
        let value = Ret::Value(Value::Int(read));
        [
            (Phase::Invoke, write()),
            (Phase::Ok(Ret::Done), write()),
            (Phase::Invoke, Op::Read { key: key() }),
            (Phase::Ok(value), Op::Read { key: key() }),
        ]
        .into_iter()
        .zip(0..)
        .map(|((phase, op), index)| Event {
            index,
            time: index,
            process: ProcessId(1),
            phase,
            op,
        })
        .collect()
    }

    fn verdicts_after_read(read: i64) -> (Vec<Verdict>, bool) {
        let checkers = checker::checkers_for("cas-register").unwrap();
        let (violated, violation) = watch::channel(false);
        let progress = Progress::new(true);
        let online =
            OnlineCheckers::start(&checkers, Budget::default(), progress, violated, || false)
                .unwrap()
                .unwrap();
        let sender_handle = online.events();
        for event in events(read) {
            assert!(sender_handle.send(&event));
        }
        drop(sender_handle);
        let verdicts = online.finish();
        (verdicts, *violation.borrow())
    }

    #[test]
    fn only_online_checkers_receive_the_events() {
        let (verdicts, _) = verdicts_after_read(1);
        // The `stats` checker does not run online.
        assert_eq!(verdicts.len(), 1);
        assert_eq!(verdicts[0].valid, Validity::Valid);
    }

    #[test]
    fn a_violation_on_a_key_that_is_never_used_again_is_reported_a_second_later() {
        let checkers = checker::checkers_for("cas-register").unwrap();
        let mut watches = checkers
            .iter()
            .flat_map(|each| each.online_checker(Budget::default()));
        let mut watch = watches.next().unwrap();
        events(2).iter().for_each(|event| watch.observe(event));
        for mut later in events(1).split_off(2) {
            (later.index, later.time) = (later.index + 2, later.time + 1_000_000_000);
            later.op = Op::Read { key: Key::Int(2) };
            watch.observe(&later);
        }
        let reason = &watch.early().unwrap().reason;
        assert!(reason.starts_with("key 1 "), "{reason}");
    }

    #[test]
    fn an_exploration_leaves_many_indeterminate_appends_to_the_check_of_the_file() {
        let key = || Key::Int(1);
        let append = |value: i64| (value as u64, Op::Append { key: key(), value });
        let (appends, read) = (|| (1..=12).map(append), (0, Op::List { key: key() }));
        let timeout = || Phase::Info(checker::Reason::new("timeout"));
        let phases = appends()
            .map(|each| (Phase::Invoke, each))
            .chain(appends().map(|each| (timeout(), each)))
            .chain([
                (Phase::Invoke, read.clone()),
                (Phase::Ok(Ret::List(Vec::from_iter((1..=12).rev()))), read),
            ]);
        let events = phases
            .zip(0..)
            .map(|((phase, (process, op)), index)| Event {
                index,
                time: index,
                process: ProcessId(process),
                phase,
                op,
            });
        let history = checker::History {
            events: events.collect(),
            ..Default::default()
        };
        let checkers = checker::checkers_for("log").unwrap();
        let budget = budget_in_exploration(Budget::default());
        let (checker, mut online) = checkers
            .iter()
            .find_map(|each| Some((each, each.online_checker(budget)?)))
            .unwrap();
        history
            .events
            .iter()
            .for_each(|event| online.observe(event));
        let reason = online.finish().unknown_reason();
        assert_eq!(reason, Some(checker::UnknownReason::MemoryLimit));
        assert_eq!(checker.check(&history, budget).valid, Validity::Valid);
    }

    #[test]
    fn a_violation_is_found() {
        let (verdicts, _) = verdicts_after_read(2);
        assert_eq!(verdicts[0].valid, Validity::Invalid);
    }
}
