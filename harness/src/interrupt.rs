//! Handles Ctrl-C. The first one stops the load, after which the run is healed, saved and checked. The second exits at
//! once.

use futures::FutureExt;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// A terminal sends Ctrl-C to every process of the foreground group, and a supervising process may pass it
/// on: signals closer together than this count as one.
const DEBOUNCE: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub struct Interrupt {
    receiver: watch::Receiver<bool>,
}

impl Interrupt {
    /// Listens for SIGINT and SIGTERM from now on. Must be called inside the runtime.
    pub fn listen() -> std::io::Result<Self> {
        use tokio::signal::unix::{SignalKind, signal};
        let mut interrupts = signal(SignalKind::interrupt())?;
        let mut terminations = signal(SignalKind::terminate())?;
        let (sender, receiver) = watch::channel(false);
        let work = async move {
            let mut first: Option<Instant> = None;
            loop {
                tokio::select! {
                    _ = interrupts.recv() => {}
                    _ = terminations.recv() => {}
                }
                match first {
                    None => {
                        first = Some(Instant::now());
                        eprintln!(
                            "stopping: healing, then checking the history so far (press Ctrl-C again to exit at once)"
                        );
                        sender.send_replace(true);
                    }
                    Some(first) if first.elapsed() > DEBOUNCE => {
                        // Child processes and namespaces die with this process; `shakedown heal` cleans up the rest.
                        std::process::exit(130);
                    }
                    Some(_) => {}
                }
            }
        };
        tokio::spawn(work.boxed());
        Ok(Self { receiver })
    }

    /// Returns an interrupt that also happens when `true` is sent. Must be called inside the runtime.
    pub(crate) fn with_trigger(&self) -> (Self, watch::Sender<bool>) {
        let (trigger, receiver) = watch::channel(self.happened());
        let (parent, sender) = (self.clone(), trigger.clone());
        let work = async move {
            tokio::select! {
                () = parent.wait() => drop(sender.send_replace(true)),
                () = sender.closed() => {}
            }
        };
        tokio::spawn(work.boxed());
        (Self { receiver }, trigger)
    }

    pub fn watch(&self) -> watch::Receiver<bool> {
        self.receiver.clone()
    }

    pub async fn wait(&self) {
        // The sender lives as long as the runtime.
        let _ = self.watch().wait_for(|happened| *happened).await;
    }

    pub fn happened(&self) -> bool {
        *self.receiver.borrow()
    }
}
