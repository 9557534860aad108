//! Chooses the base of each new checkpoint, using levels.
//!
//! Pages track changes since *any* index, so files are never merged by reading them. Instead, a checkpoint based on an
//! earlier point in the chain replaces all files after that point. Every [`FAN_IN`]th L0 file is written as an L1 file
//! instead, and every [`FAN_IN`]th L1 file as an L2 file. When the chain is full, the newest files of the same level
//! are replaced by one of the next level. When the increments together outweigh the full file, a new full file starts a
//! new chain.
//!
//! This bounds a chain at [`MAX_CHAIN`] = 16 files, and write amplification at 5. A change is written at most once per
//! level, and once more in the full file, whose cost is amortized over the increments. Increments of at least
//! 1/[`MIN_INCREMENT_DIVISOR`] of the state outweigh it before they reach L3, which gives the factor of 5. Smaller
//! increments are deferred until they are smaller than the log that they free. They can reach higher levels, though
//! ever more rarely (L3 after 216 of them, L5 after 2,016, L8 after 16,632). But at least half of the bytes that they
//! represent are log bytes, which are written only once, so the factor stays at 5.

use super::FileRef;
use crate::types::Index;

/// Number of levels with their own slots in a chain: L0, L1, and all older increments together.
pub(crate) const LEVELS: u8 = 3;
/// The level recorded in a full file. Increments can reach this level too, so a full file is identified by having no
/// base.
pub const FULL: u8 = LEVELS;
/// Number of files that one file of the next level replaces.
pub(crate) const FAN_IN: usize = 6;
/// Maximum number of files in a chain.
pub(crate) const MAX_CHAIN: usize = 1 + LEVELS as usize * (FAN_IN - 1);
/// The lowest level of the increments that are older than L1.
const OLDER: u8 = LEVELS - 1;
/// An increment is always worth writing if it is at least the size of the state divided by this number.
pub(crate) const MIN_INCREMENT_DIVISOR: u64 = 216;

/// The checkpoint strategy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Every checkpoint is full.
    Full,
    /// Each checkpoint is based on the previous one, until the chain reaches its maximum length.
    Incremental,
    #[default]
    Levels,
}

/// The level and the base of the next checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    pub level: u8,
    /// The index of the base, or 0 for a full checkpoint.
    pub base: Index,
}

impl Plan {
    /// The plan for a full checkpoint.
    pub const FULL: Self = Self {
        level: FULL,
        base: 0,
    };

    pub fn is_full(&self) -> bool {
        self.base == 0
    }
}

/// Plans the next checkpoint after `chain` (oldest first). The state's pages total `state_bytes`, of which
/// `changed_bytes` changed since the end of the chain.
pub fn plan(mode: Mode, chain: &[FileRef], state_bytes: u64, changed_bytes: u64) -> Plan {
    let Some(full) = chain.first() else {
        return Plan::FULL;
    };
    let increments = changed_bytes + chain[1..].iter().map(|file| file.bytes).sum::<u64>();
    if mode == Mode::Full || increments >= state_bytes.min(full.bytes) {
        return Plan::FULL;
    }
    if mode == Mode::Incremental {
        let has_room = chain.len() < MAX_CHAIN;
        // A full file is amortized if the increments are as large as a whole chain of minimum-size increments.
        let amortized =
            increments.saturating_mul(MIN_INCREMENT_DIVISOR) >= state_bytes * MAX_CHAIN as u64;
        return if has_room {
            on_top(chain, 0)
        } else if amortized {
            Plan::FULL
        } else {
            replace_newest(chain)
        };
    }
    let mut older = chain;
    for level in 0..OLDER {
        let of_level = count_newest_at_level(older, level);
        if of_level + 1 < FAN_IN {
            return on_top(older, level);
        }
        older = &older[..older.len() - of_level];
    }
    match older.len() {
        ..FAN_IN => on_top(older, OLDER),
        _ => replace_newest(older),
    }
}

/// Plans an increment based on the last of these files.
fn on_top(files: &[FileRef], level: u8) -> Plan {
    let base = files.last().map_or(0, |file| file.meta.index);
    Plan { level, base }
}

/// Plans an increment of the next level that replaces the newest files of equal level.
fn replace_newest(files: &[FileRef]) -> Plan {
    let level = files.last().map_or(0, |file| file.level);
    let retained = files.len() - count_newest_at_level(files, level);
    on_top(&files[..retained], level.saturating_add(1))
}

/// Counts the increments of this level at the end of the chain.
fn count_newest_at_level(files: &[FileRef], level: u8) -> usize {
    let newest = files.iter().rev();
    newest
        .take_while(|file| file.base > 0 && file.level == level)
        .count()
}

/// Returns whether enough has changed to justify a checkpoint, regardless of how much log it frees.
pub(crate) fn worth_it(state_bytes: u64, changed_bytes: u64) -> bool {
    changed_bytes.saturating_mul(MIN_INCREMENT_DIVISOR) >= state_bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(level: u8, base: Index, index: Index, bytes: u64) -> FileRef {
        FileRef::for_tests(level, base, index, bytes)
    }

    /// Simulates checkpoints of `changed` bytes each on a state of `state` bytes. Returns the longest chain, the
    /// highest level, and the write amplification in the worst case, where nothing changes twice.
    fn simulate(mode: Mode, state: u64, changed: u64, rounds: u64) -> (usize, u8, f64) {
        let (mut chain, mut written): (Vec<FileRef>, _) = (Vec::new(), 0u64);
        let (mut longest, mut highest) = (0, 0);
        for round in 1..=rounds {
            let plan = plan(mode, &chain, state, changed);
            chain.retain(|file| file.meta.index <= plan.base);
            let since = round - plan.base;
            let bytes = if plan.is_full() {
                state
            } else {
                highest = highest.max(plan.level);
                since * changed
            };
            chain.push(file(plan.level, plan.base, round, bytes));
            longest = longest.max(chain.len());
            written += if round == 1 { 0 } else { bytes };
        }
        (longest, highest, written as f64 / (changed * rounds) as f64)
    }

    #[test]
    fn chain_and_write_amplification_stay_within_their_bounds() {
        for share in [1, 2, 3, 7, 20, 50, 100, 150, MIN_INCREMENT_DIVISOR] {
            let (longest, _, amplification) = simulate(Mode::Levels, share * 1_000, 1_000, 3_000);
            assert!(longest <= MAX_CHAIN, "{share}: {longest} files");
            assert!(amplification <= 5.0, "{share}: {amplification}");
            assert!(simulate(Mode::Incremental, share * 1_000, 1_000, 3_000).0 <= MAX_CHAIN);
        }
        assert!(
            !worth_it(MIN_INCREMENT_DIVISOR * 1_000, 999)
                && worth_it(MIN_INCREMENT_DIVISOR * 1_000, 1_000)
        );
    }

    #[test]
    fn increments_far_below_their_share_keep_the_bounds_where_the_log_counts() {
        for (share, highest) in [(300, 3), (2_000, 4), (5_000, 6), (16_000, 7)] {
            let (state, rounds) = (share * 1_000, 3 * share);
            let (longest, reached, amplification) = simulate(Mode::Levels, state, 1_000, rounds);
            assert!(longest <= MAX_CHAIN, "1/{share}: {longest} files");
            assert_eq!(reached, highest, "1/{share}");
            // Such increments are at most as large as the log that they free.
            assert!(amplification / 2.0 <= 5.0, "1/{share}: {amplification}");
            // Writing a full file whenever the chain is full costs more, but is amortized too.
            let (longest, _, amplification) = simulate(Mode::Incremental, state, 1_000, rounds);
            assert!(longest <= MAX_CHAIN, "1/{share}: {longest} files");
            assert!(amplification <= 17.0, "1/{share}: {amplification}");
        }
    }

    #[test]
    fn small_increments_after_a_large_one_do_not_write_it_again_and_again() {
        // A third of the state changes once, and after that only the same few pages change.
        let (state, burst, few) = (3_000_000, 1_000_000, 10);
        for mode in [Mode::Levels, Mode::Incremental] {
            let mut chain = vec![file(FULL, 0, 1, state), file(0, 1, 2, burst)];
            let mut written = 0;
            for round in 3..=20_000 {
                let plan = plan(mode, &chain, state, few);
                chain.retain(|file| file.meta.index <= plan.base);
                let bytes = match plan.base {
                    0 => state,
                    1 => burst + few,
                    _ => few,
                };
                written += bytes;
                chain.push(file(plan.level, plan.base, round, bytes));
                assert!(chain.len() <= MAX_CHAIN);
            }
            assert!(written < 3 * state, "{mode:?}: {written}");
        }
    }

    #[test]
    fn the_sixth_of_a_level_is_one_of_the_next_and_covers_the_five_before_it() {
        let mut chain = vec![file(FULL, 0, 10, 1_000_000)];
        for index in 11..16 {
            let next = plan(Mode::Levels, &chain, 1_000_000, 10);
            assert_eq!(
                next,
                Plan {
                    level: 0,
                    base: index - 1
                }
            );
            chain.push(file(0, index - 1, index, 10));
        }
        assert_eq!(
            plan(Mode::Levels, &chain, 1_000_000, 10),
            Plan { level: 1, base: 10 }
        );
    }

    #[test]
    fn increments_that_outweigh_the_full_file_end_its_chain() {
        let chain = [file(FULL, 0, 10, 1_000), file(0, 10, 20, 900)];
        assert_eq!(plan(Mode::Levels, &chain, 1_000, 100), Plan::FULL);
        assert_eq!(plan(Mode::Levels, &chain, 1_000, 50).base, 20);
        assert_eq!(plan(Mode::Full, &chain, 1_000, 50), Plan::FULL);
    }
}
