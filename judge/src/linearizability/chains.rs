//! The answer without a search, where every value is installed once.
//!
//! Then each observer names its installer. A cas from v can only be the next to install something after
//! v was installed, as v does not come back. So a write and what observes its value, and if there is a
//! cas among these, that cas and what observes its value, and so on, form a *chain* that no other
//! installer can interrupt. Within a chain all is fixed but the order of the reads of one value: by
//! call serves, if any order does.
//!
//! What is left is the order of the chains. Of chains A and B, A must come first if some entry of A has
//! its deadline before the call of some entry of B: if the earliest deadline f of A comes before the
//! latest call s of B. So a chain takes part with its *zone* alone, the time between its f and its s
//! (Gibbons and Korach 1997 for writes and reads; see [`zones`](super::zones)). Where no two zones
//! contradict one another, the chains in the order of the beginnings of their zones, min(f, s), keep all
//! of these demands. Say A before B is demanded although B's zone begins first. B's zone is not
//! backward, or it would begin with s(B), after f(A) and so after the beginning of A's. So it is
//! forward, and f(A) lies within it: A's is a forward zone that overlaps it, or a backward one within
//! it, and these contradict it.
//!
//! So there is a linearization if and only if this order is one; and that is looked at, entry by entry:
//! an answer that there is one comes with its proof.

use super::entries::{Entry, Values};
use super::look_ahead::Proof;
use crate::graph::Rows;

/// The answer for entries that all have deadlines and values with one installer each (the initial
/// value: none).
pub fn order(entries: &[Entry<'_>], values: &Values) -> Proof {
    let effects = (0..)
        .zip(entries)
        .map(|(at, entry)| (at, values.effects[entry.class as usize]));
    // Who reads each value, in the order of the calls, and who replaces it by cas.
    let observers = |installs: bool| {
        let some = effects
            .clone()
            .filter(move |(_, effect)| effect.installs.is_some() == installs);
        Rows::of(
            values.count as usize,
            some.filter_map(|(at, effect)| Some((effect.observes?, at))),
        )
    };
    let (reads, cas_from) = (observers(false), observers(true));
    let mut order: Vec<u32> = Vec::with_capacity(entries.len());
    let mut chains: Vec<Chain> = Vec::new();
    // The initial value heads a chain that begins before everything.
    let heads = effects.filter(|(_, effect)| effect.is_blind());
    let heads = heads.filter_map(|(at, effect)| Some((Some(at), effect.installs?)));
    for (installer, value) in std::iter::once((None, values.initial)).chain(heads) {
        let start = order.len();
        order.extend(installer);
        let mut held = value;
        loop {
            order.extend_from_slice(reads.row(held));
            let Some(&cas) = cas_from.row(held).last() else {
                break;
            };
            order.push(cas);
            match values.effects[entries[cas as usize].class as usize].installs {
                Some(to) => held = to,
                None => break,
            }
        }
        let members = || order[start..].iter().map(|at| &entries[*at as usize]);
        let begins = match installer {
            None => 0,
            Some(_) => {
                let earliest_deadline = members().map(|entry| entry.deadline).min();
                let latest_call = members().map(|entry| entry.call).max();
                // After the initial chain.
                1 + earliest_deadline.min(latest_call).unwrap_or_default()
            }
        };
        chains.push(Chain {
            begins,
            start,
            end: order.len(),
        });
    }
    // A cas that no chain leads to observes a value that was never there.
    if order.len() < entries.len() {
        let mut there = vec![false; entries.len()];
        order.iter().for_each(|at| there[*at as usize] = true);
        let missing = (0..).zip(there).filter(|(_, there)| !there);
        return Err(missing.take(1).map(|(at, _)| at).collect());
    }
    chains.sort_by_key(|chain| chain.begins);
    let mut sorted: Vec<u32> = Vec::with_capacity(entries.len());
    for chain in chains {
        sorted.extend_from_slice(&order[chain.start..chain.end]);
    }
    match against_time(entries, &sorted) {
        None => Ok(sorted),
        Some(pair) => Err(pair.to_vec()),
    }
}

/// A chain's place in the list of entries, and when its zone begins.
struct Chain {
    begins: u32,
    start: usize,
    end: usize,
}

/// An entry that has its deadline before the call of one that is ahead of it, and that one, if there are any.
fn against_time(entries: &[Entry<'_>], order: &[u32]) -> Option<[u32; 2]> {
    let (mut latest_call, mut latest) = (0, 0);
    order.iter().find_map(|at| {
        let entry = &entries[*at as usize];
        if entry.call > latest_call {
            (latest_call, latest) = (entry.call, *at);
        }
        (entry.deadline <= latest_call).then_some([latest, *at])
    })
}
