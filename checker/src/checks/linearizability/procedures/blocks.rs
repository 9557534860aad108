//! Orders operations that form a known sequence of blocks, with a free order inside each block.

use super::{Proof, Span};

/// Linearizes operations that are each tagged with a block number. A linearization exists unless real time requires an
/// operation to precede one from an earlier block. Within a block, call order respects real time.
pub fn decide(mut members: Vec<(u64, Span<'_>)>) -> Proof {
    members.sort_unstable_by_key(|(block, span)| (*block, span.call));
    let mut latest_call = 0;
    let all = members.as_slice();
    let mut rest = all;
    while let Some((block, _)) = rest.first() {
        let (members, after) = rest.split_at(rest.partition_point(|(other, _)| other == block));
        if let Some((_, violator)) = members.iter().find(|(_, span)| span.deadline < latest_call) {
            // Report the first operation of an earlier block that was called after this deadline.
            let before = all.iter().take_while(|(other, _)| other < block);
            let called_later = before.filter(|(_, span)| span.call > violator.deadline);
            let first = called_later.min_by_key(|(_, span)| span.call);
            return Err(first
                .map(|(_, span)| span.at)
                .into_iter()
                .chain([violator.at])
                .collect());
        }
        if let Some((_, last)) = members.last() {
            latest_call = latest_call.max(last.call);
        }
        rest = after;
    }
    Ok(members.iter().map(|(_, span)| span.at).collect())
}
