//! Decides linearizability without a search when every value is installed only once.
//!
//! In that case each observer identifies its installer. A CAS from v must be the next operation to install a value
//! after v, because v never returns. A write, the observers of its value, the CAS among them if there is one, the
//! observers of that CAS's value, and so on, therefore form a *chain* that no other installer can interrupt. The order
//! within a chain is fixed except for the reads of one value, and if any order of those works, call order does.
//!
//! It remains to order the chains. Chain A must precede chain B if some entry of A has its deadline before the call of
//! some entry of B, that is, if A's earliest deadline f is before B's latest call s. Only a chain's *zone*, the
//! interval between its f and its s, therefore matters (Gibbons and Korach 1997, for reads and writes; see
//! [`zones`](super::zones)). If no two zones conflict, sorting the chains by the start of their zones, min(f, s),
//! satisfies all these constraints. To see why, suppose that A must precede B although B's zone starts first. B's zone
//! cannot be backward, because it would then start at s(B), which is after f(A) and hence after the start of A's zone.
//! So it is forward and contains f(A). A's zone is then either a forward zone that overlaps it or a backward zone
//! inside it, and both are conflicts.
//!
//! A linearization therefore exists if and only if this order is one. The order is checked entry by entry, so a
//! positive result comes with its proof.

use super::entries::{Entry, Values};
use super::look_ahead::Proof;
use crate::graph::Rows;

/// Decides linearizability. All entries must have deadlines, and each value must have exactly one installer, except for
/// the initial value, which must have none.
pub fn order(entries: &[Entry<'_>], values: &Values) -> Proof {
    let effects = (0..)
        .zip(entries)
        .map(|(at, entry)| (at, values.effects[entry.class as usize]));
    // Group the observers of each value in call order: its reads, and the CAS operations that replace it.
    let observers = |installs: bool| {
        let matching = effects
            .clone()
            .filter(move |(_, effect)| effect.installs.is_some() == installs);
        Rows::from_pairs(
            values.count as usize,
            matching.filter_map(|(at, effect)| Some((effect.observes?, at))),
        )
    };
    let (reads, cas_from) = (observers(false), observers(true));
    let mut order: Vec<u32> = Vec::with_capacity(entries.len());
    let mut chains: Vec<Chain> = Vec::new();
    // The initial value starts a chain that precedes all others.
    let heads = effects.filter(|(_, effect)| effect.is_blind());
    let heads = heads.filter_map(|(at, effect)| Some((Some(at), effect.installs?)));
    for (installer, value) in std::iter::once((None, values.initial)).chain(heads) {
        let start = order.len();
        order.extend(installer);
        let mut current_value = value;
        loop {
            order.extend_from_slice(reads.row(current_value));
            let Some(&cas) = cas_from.row(current_value).last() else {
                break;
            };
            order.push(cas);
            match values.effects[entries[cas as usize].class as usize].installs {
                Some(to) => current_value = to,
                None => break,
            }
        }
        let members = || order[start..].iter().map(|at| &entries[*at as usize]);
        let zone_start = match installer {
            None => 0,
            Some(_) => {
                let earliest_deadline = members().map(|entry| entry.deadline).min();
                let latest_call = members().map(|entry| entry.call).max();
                // Add 1 so that the chain sorts after the initial one.
                1 + earliest_deadline.min(latest_call).unwrap_or_default()
            }
        };
        chains.push(Chain {
            zone_start,
            start,
            end: order.len(),
        });
    }
    // A CAS that is in no chain observes a value that the object never held.
    if order.len() < entries.len() {
        let mut is_ordered = vec![false; entries.len()];
        order.iter().for_each(|at| is_ordered[*at as usize] = true);
        let missing = (0..).zip(is_ordered).filter(|(_, is_ordered)| !is_ordered);
        return Err(missing.take(1).map(|(at, _)| at).collect());
    }
    chains.sort_by_key(|chain| chain.zone_start);
    let mut sorted: Vec<u32> = Vec::with_capacity(entries.len());
    for chain in chains {
        sorted.extend_from_slice(&order[chain.start..chain.end]);
    }
    match real_time_violation(entries, &sorted) {
        None => Ok(sorted),
        Some(pair) => Err(pair.to_vec()),
    }
}

/// A chain's range in the list of entries, and the start of its zone.
struct Chain {
    zone_start: u32,
    start: usize,
    end: usize,
}

/// Finds two entries that `order` puts in the opposite of their real-time order.
fn real_time_violation(entries: &[Entry<'_>], order: &[u32]) -> Option<[u32; 2]> {
    let (mut latest_call, mut latest) = (0, 0);
    order.iter().find_map(|at| {
        let entry = &entries[*at as usize];
        if entry.call > latest_call {
            (latest_call, latest) = (entry.call, *at);
        }
        (entry.deadline <= latest_call).then_some([latest, *at])
    })
}
