//! Breadth-first search: advances from one deadline to the next, keeping every configuration that is possible there.
//!
//! This is just-in-time linearization (Lowe 2017): at each deadline, entries are linearized only until the entry with
//! that deadline has been. Configurations from earlier deadlines can be discarded, so memory use depends on concurrency
//! rather than on the length of the history. This strategy refutes a history fastest when it has many indeterminate
//! operations, because a configuration that used fewer of them subsumes all that used more.

use super::depth;
use super::memo::Memo;
use super::moves::{Configuration, Move, Moves};
use super::search::{Limit, Limiter, Limits, SearchOutcome, SearchResult};
use super::slots::Slots;
use std::collections::BTreeMap;

/// Marks an initial configuration, which has no predecessor.
const ROOT: u32 = u32::MAX;

/// The configurations that share the same next deadline.
pub struct Layer<S> {
    memo: Memo<S>,
    waiting: Vec<Node<S>>,
}

struct Node<S> {
    configuration: Configuration<S>,
    /// An index into [`Breadth::traces`].
    trace: u32,
}

pub struct Breadth<'m, 's, S> {
    moves: &'m mut Moves<'s>,
    layers: BTreeMap<u32, Layer<S>>,
    /// For each configuration, the trace of its predecessor and the entry that led to it. `None` if traces are not
    /// kept.
    traces: Option<Vec<(u32, u32)>>,
    /// See [`Memo::new`].
    max_sets: usize,
    discarded: bool,
    limiter: &'m mut Limiter,
}

impl<'m, 's, S: Slots> Breadth<'m, 's, S> {
    /// Starts a search from `roots`. Set `traces` to be able to recover the linearization afterwards. See [`Memo::new`]
    /// for `max_sets`.
    pub fn new(
        moves: &'m mut Moves<'s>,
        roots: impl IntoIterator<Item = Configuration<S>>,
        traces: bool,
        max_sets: usize,
        limiter: &'m mut Limiter,
    ) -> Self {
        let mut breadth = Self {
            max_sets,
            discarded: false,
            moves,
            layers: BTreeMap::new(),
            traces: traces.then(Vec::new),
            limiter,
        };
        for mut root in roots {
            breadth.moves.settle(&mut root, true, &mut |_| {});
            breadth.admit(root, ROOT, ROOT);
        }
        breadth
    }

    /// Advances until every configuration has rank `until` or higher. Returns false if no configuration is left.
    pub fn advance(&mut self, until: u32) -> Result<bool, Limit> {
        let mut optional: Vec<Move> = Vec::new();
        while let Some(rank) = self.layers.keys().next().copied() {
            if rank >= until {
                return Ok(true);
            }
            self.limiter.reached = rank;
            while let Some(node) = self.layers.get_mut(&rank).and_then(Layer::next) {
                let mut tried = 0;
                let from = &node.configuration;
                while let Some(step) = self.moves.next_required(from, &mut tried) {
                    self.try_step(&node, step)?;
                }
                self.moves.optional(from, &mut optional);
                while let Some(step) = optional.pop() {
                    self.try_step(&node, step)?;
                }
            }
            if let Some(layer) = self.layers.remove(&rank) {
                self.discarded |= layer.memo.discarded();
            }
        }
        Ok(false)
    }

    fn try_step(&mut self, from: &Node<S>, step: Move) -> Result<(), Limit> {
        let mut to = from.configuration.clone();
        self.moves.take(&mut to, step, &mut |_| {});
        if !self.admit(to, from.trace, step.entry) {
            return Ok(());
        }
        let traces = self.traces.as_ref().map_or(0, Vec::capacity);
        let memory = || {
            self.moves.memory()
                + self.layers.values().map(Layer::memory).sum::<usize>()
                + traces * size_of::<(u32, u32)>()
        };
        self.limiter.exceeded(memory).map_or(Ok(()), Err)
    }

    fn admit(&mut self, configuration: Configuration<S>, before: u32, entry: u32) -> bool {
        let moves = &self.moves;
        let layer = self
            .layers
            .entry(configuration.rank)
            .or_insert_with(|| Layer {
                memo: Memo::new(moves.counts_optional(), self.max_sets),
                waiting: Vec::new(),
            });
        if !layer.memo.admit(&configuration) {
            return false;
        }
        let trace = match &mut self.traces {
            Some(traces) => {
                traces.push((before, entry));
                traces.len() as u32 - 1
            }
            None => ROOT,
        };
        layer.waiting.push(Node {
            configuration,
            trace,
        });
        true
    }

    /// Returns the rank that the search has reached.
    pub fn reached(&self) -> u32 {
        self.limiter.reached
    }

    /// Returns whether any configuration was discarded because of `max_sets`; see [`Memo::new`].
    pub fn discarded(&self) -> bool {
        self.discarded || self.layers.values().any(|layer| layer.memo.discarded())
    }

    /// Returns the current configurations, except those that another one subsumes.
    pub fn into_configurations(self) -> Vec<Configuration<S>> {
        let mut configurations = Vec::new();
        for mut layer in self.layers.into_values() {
            while let Some(node) = layer.next() {
                configurations.push(node.configuration);
            }
        }
        configurations
    }

    /// Returns the sequence of entries that led to a final configuration.
    fn steps(&self) -> Vec<u32> {
        let last = self
            .layers
            .values()
            .next_back()
            .and_then(|layer| layer.waiting.last());
        let traces = self.traces.as_deref().unwrap_or_default();
        let mut steps = Vec::new();
        let mut at = last.map_or(ROOT, |node| node.trace);
        while let Some((before, entry)) = traces.get(at as usize)
            && *entry != ROOT
        {
            steps.push(*entry);
            at = *before;
        }
        steps.reverse();
        steps
    }
}

impl<S: Slots> Layer<S> {
    fn next(&mut self) -> Option<Node<S>> {
        loop {
            let node = self.waiting.pop()?;
            if self.memo.is_current(&node.configuration) {
                return Some(node);
            }
        }
    }

    fn memory(&self) -> usize {
        self.memo.memory() + self.waiting.capacity() * size_of::<Node<S>>()
    }
}

pub fn search<S: Slots>(moves: &mut Moves<'_>, limits: Limits, base_memory: usize) -> SearchResult {
    let end = moves.schedule.len();
    let root = Configuration::<S>::first(moves.initial());
    let mut limiter = Limiter::new(limits, base_memory);
    let mut breadth = Breadth::<S>::new(moves, [root], true, usize::MAX, &mut limiter);
    let outcome = breadth.advance(end);
    let steps = breadth.steps();
    limiter.found(match outcome {
        Ok(true) => SearchOutcome::Linearizable(depth::replay::<S>(moves, &steps)),
        Ok(false) => SearchOutcome::NotLinearizable,
        Err(limit) => SearchOutcome::OutOf(limit),
    })
}
