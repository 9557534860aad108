//! Decks of cards: what is drawn in turn, in an order from the seed, so that everything comes before anything comes
//! again.

use crate::definition::{Definition, Targets};
use crate::plan::Variant;
use crate::schedule::Schedule;
use crate::stream::Stream;
use crate::{Kind, Target};

/// Chooses the variant and the target of each fault of one kind.
pub trait Draw: Send {
    /// `asked`: the target that was asked for, if any, for faults that leave a choice.
    fn draw(&mut self, asked: Option<&Target>) -> (Option<Variant>, Target);
}

/// A shuffled deck that is shuffled again when it is used up.
pub struct Deck<T> {
    cards: Vec<T>,
    left: Vec<T>,
    stream: Stream,
}

impl<T: Clone> Deck<T> {
    /// Each name has a stream of its own: what is drawn here does not depend on other decks.
    pub fn new(seed: u64, name: &str, cards: Vec<T>) -> Self {
        Self {
            cards,
            left: Vec::new(),
            stream: Stream::derive(seed, &format!("nemesis/{name}")),
        }
    }

    pub fn draw(&mut self) -> Option<T> {
        if self.left.is_empty() {
            self.left = self.cards.clone();
            self.stream.shuffle(&mut self.left);
        }
        self.left.pop()
    }
}

impl Draw for Deck<Target> {
    fn draw(&mut self, asked: Option<&Target>) -> (Option<Variant>, Target) {
        let drawn = Deck::draw(self);
        (None, asked.cloned().or(drawn).unwrap_or(Target::One))
    }
}

/// Draws by a function of the target that was asked for.
pub(crate) fn by(
    draw: impl FnMut(Option<&Target>) -> (Option<Variant>, Target) + Send + 'static,
) -> Box<dyn Draw> {
    Box::new(draw)
}

impl<F: FnMut(Option<&Target>) -> (Option<Variant>, Target) + Send> Draw for F {
    fn draw(&mut self, asked: Option<&Target>) -> (Option<Variant>, Target) {
        self(asked)
    }
}

/// Every way of a kind of fault in turn, and whom it hits, from decks that are shuffled under this name.
pub(crate) fn of_ways(
    seed: u64,
    name: &str,
    ways: impl IntoIterator<Item: Into<Variant>>,
    targets: &[Target],
) -> Box<dyn Draw> {
    let mut ways = Deck::new(seed, name, ways.into_iter().map(Into::into).collect());
    let mut targets = Deck::new(seed, &format!("{name}/targets"), targets.to_vec());
    by(move |asked| (ways.draw(), Draw::draw(&mut targets, asked).1))
}

/// What the faults of this kind are drawn from.
pub(crate) fn of(kind: Kind, schedule: &Schedule, seed: u64) -> Box<dyn Draw> {
    let Definition { name, targets, .. } = kind.definition();
    match targets {
        Targets::Always(target) => by(|_| (None, target.clone())),
        Targets::Any(roles) => {
            let possible = roles
                .iter()
                .filter(|role| role.exists_among(schedule.nodes));
            Box::new(Deck::new(seed, name, possible.cloned().collect()))
        }
        Targets::Own(deck) => deck(schedule, seed),
    }
}
