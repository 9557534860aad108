//! Compares the level `ordered` with real ext4 and xfs, on seeded random sequences of file operations.
//!
//! | direction | the test |
//! |---|---|
//! | no missed state | runs a sequence on the kernel with random writebacks and journal commits, and shuts the file system down. Some power loss of the model must leave the same files |
//! | no invented state | runs a sequence on the model, and cuts its power. It then chooses the writebacks and the commit that should lead there. ext4 or xfs must leave the same files |

pub mod real;
mod sequence;

use super::model::Snapshot;
use super::names::snapshot;
use super::{disk, tools};
use faultfs::{Filesystem, TornWrite};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use real::RealDisk;
use sequence::{BLOCK, Operation, Search, Sequence};
use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

/// Maximum number of power losses that are tried to find one state. The rarest state of a sequence has odds of about 1 in 700.
const MAX_POWER_LOSSES: u64 = 10_000;

#[test]
fn the_model_and_the_kernel_leave_the_same_states() {
    compare(0..8, sequence::known());
}

#[test]
#[ignore = "takes several minutes; `.ci/nightly kernel` runs it"]
fn the_model_and_the_kernel_agree_on_1000_sequences() {
    compare(8..1008, Vec::new());
}

fn compare(seeds: Range<u64>, known: Vec<Sequence>) {
    // This also gives the thread its own mount namespace.
    if disk(|_| ()).is_none() {
        return;
    }
    if !tools::is_installed("mount") || !["ext4", "xfs"].iter().all(|name| real::can_format(name)) {
        return tools::skip("mount, mkfs.ext4 or mkfs.xfs is not installed");
    }
    let kernels = Result::<Vec<_>, _>::from_iter(["ext4", "xfs"].map(RealDisk::new));
    let kernels = match kernels {
        Ok(kernels) => kernels,
        Err(why) => return tools::skip_unavailable(&why),
    };
    // Proving that the model misses a state takes minutes, so the test ends at the first difference.
    let check =
        |difference: Option<String>| assert!(difference.is_none(), "{}", difference.unwrap());
    let known = || {
        known
            .iter()
            .flat_map(|each| (0..6).map(move |seed| (each, seed)))
    };
    for (sequence, seed) in known() {
        check(invented_state(&kernels, sequence, seed));
    }
    for (sequence, seed) in known() {
        check(missed_state(&kernels[seed as usize % 2], sequence, seed));
    }
    for seed in seeds {
        check(invented_state(
            &kernels,
            &sequence::random(seed, Search::InventedState),
            seed,
        ));
        let sequence = sequence::random(seed, Search::MissedState);
        for kernel in &kernels {
            check(missed_state(kernel, &sequence, seed));
        }
    }
}

/// Runs a sequence on the model. Returns what a power loss leaves, and how many name operations it undoes.
fn simulate(sequence: &[Operation], seed: u64) -> (Snapshot, usize) {
    let (dir, disk) = disk(sequence::prepare).unwrap();
    disk.set_filesystem(Filesystem::Ordered, seed);
    disk.set_writeback_delay(Duration::MAX);
    sequence
        .iter()
        .for_each(|operation| operation.run(dir.path()));
    if seed.is_multiple_of(3) {
        disk.lose_power().unwrap();
    } else {
        let tear = TornWrite {
            seed: Pcg64::seed_from_u64(seed).random(),
            sector_bytes: BLOCK,
            reorders: true,
        };
        disk.tear(tear).unwrap();
    }
    (snapshot(dir.path()), disk.lost_operations().len())
}

fn missed_state(kernel: &RealDisk, sequence: &[Operation], seed: u64) -> Option<String> {
    let mut random = Pcg64::seed_from_u64(!seed);
    let found = kernel.crash_after(|root| {
        for operation in sequence {
            kernel.run(operation);
            if random.random_ratio(1, 3) {
                operation.write_back(root);
            }
            if random.random_ratio(1, 6) {
                kernel.commit();
            }
        }
    });
    let is_possible = (0..MAX_POWER_LOSSES).any(|seed| simulate(sequence, seed).0 == found);
    (!is_possible).then(|| {
        let (name, found) = (kernel.name, describe(&found));
        format!("seed {seed}: the model never leaves what {name} did:{found}\n  after {sequence:?}")
    })
}

fn invented_state(kernels: &[RealDisk], sequence: &[Operation], seed: u64) -> Option<String> {
    let (simulated, lost) = simulate(sequence, seed);
    let name_operations =
        Vec::from_iter((0..sequence.len()).filter(|at| sequence[*at].is_journaled()));
    let first_lost = name_operations.get(name_operations.len() - lost).copied();
    let survives = |tag| (simulated.values().flatten()).any(|content| content.contains(&tag));
    let mut states = String::new();
    for kernel in kernels {
        let found = kernel.crash_after(|root| {
            for (at, operation) in sequence.iter().enumerate() {
                if Some(at) == first_lost {
                    kernel.commit();
                }
                kernel.run(operation);
                // A later sync must find nothing to allocate, or it would commit the operations in between.
                if operation.tag().is_some_and(survives) || sequence::is_synced_later(sequence, at)
                {
                    operation.write_back(root);
                }
            }
            if first_lost.is_none() {
                kernel.commit();
            }
        });
        if found == simulated {
            return None;
        }
        write!(states, "\n  {} left{}", kernel.name, describe(&found)).unwrap();
    }
    let simulated = describe(&simulated);
    Some(format!(
        "seed {seed}: only the model leaves{simulated}{states}\n  after {sequence:?}"
    ))
}

/// Lists each file with the first byte of each block.
fn describe(snapshot: &Snapshot) -> String {
    let mut text = String::new();
    for (path, content) in snapshot {
        let blocks = content
            .iter()
            .flat_map(|content| content.iter().step_by(BLOCK as usize));
        write!(text, " {}{:?}", path.display(), Vec::from_iter(blocks)).unwrap();
    }
    text
}
