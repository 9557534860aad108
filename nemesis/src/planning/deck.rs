//! Seeded sampling without replacement. As in a deck of cards, every item is drawn once before any is repeated.

use crate::faults::definition;
use crate::planning::definition::Targets;
use crate::planning::plan::Variant;
use crate::planning::schedule::Schedule;
use crate::{FaultKind, Stream, Target};

/// Chooses the variant and the target of each fault of one kind.
pub trait Draw: Send {
    /// Draws the next variant and target. `requested` is the user's target, if any, which applies to faults that allow a
    /// choice.
    fn draw(&mut self, requested: Option<&Target>) -> (Option<Variant>, Target);
}

/// A shuffled deck that is reshuffled when it runs out.
pub struct Deck<T> {
    cards: Vec<T>,
    remaining: Vec<T>,
    stream: Stream,
}

impl<T: Clone> Deck<T> {
    /// Creates a deck. Each name has its own random stream, so its draws do not depend on other decks.
    pub fn new(seed: u64, name: &str, cards: Vec<T>) -> Self {
        Self {
            cards,
            remaining: Vec::new(),
            stream: Stream::derive(seed, &format!("nemesis/{name}")),
        }
    }

    pub fn draw(&mut self) -> Option<T> {
        if self.remaining.is_empty() {
            self.remaining = self.cards.clone();
            self.stream.shuffle(&mut self.remaining);
        }
        self.remaining.pop()
    }
}

impl Draw for Deck<Target> {
    fn draw(&mut self, requested: Option<&Target>) -> (Option<Variant>, Target) {
        let drawn = Deck::draw(self);
        (None, requested.cloned().or(drawn).unwrap_or(Target::One))
    }
}

/// Wraps a function of the requested target as a [`Draw`].
pub(crate) fn from_fn(
    draw: impl FnMut(Option<&Target>) -> (Option<Variant>, Target) + Send + 'static,
) -> Box<dyn Draw> {
    Box::new(draw)
}

impl<F: FnMut(Option<&Target>) -> (Option<Variant>, Target) + Send> Draw for F {
    fn draw(&mut self, requested: Option<&Target>) -> (Option<Variant>, Target) {
        self(requested)
    }
}

/// Draws variants and targets from two independent decks, whose random streams are derived from `name`.
pub(crate) fn for_variants(
    seed: u64,
    name: &str,
    variants: impl IntoIterator<Item: Into<Variant>>,
    targets: &[Target],
) -> Box<dyn Draw> {
    let mut variants = Deck::new(seed, name, variants.into_iter().map(Into::into).collect());
    let mut targets = Deck::new(seed, &format!("{name}/targets"), targets.to_vec());
    from_fn(move |requested| (variants.draw(), Draw::draw(&mut targets, requested).1))
}

/// Returns the source of variants and targets for faults of this kind.
pub(crate) fn for_kind(kind: FaultKind, schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    match &definition(kind).targets {
        Targets::Always(target) => from_fn(|_| (None, target.clone())),
        Targets::Any(roles) => {
            let possible = roles
                .iter()
                .filter(|role| role.exists_among(schedule.nodes));
            Box::new(Deck::new(seed, kind.name(), possible.cloned().collect()))
        }
        Targets::Own(deck) => deck(schedule, seed),
    }
}
