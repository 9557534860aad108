//! The `shakedown` program from outside, as its users meet it.

mod archive;
mod bisect;
mod blame;
mod board;
mod crash_points;
mod disk;
mod earlier;
mod evidence;
mod explorations;
mod explore;
mod faults;
mod filesystem;
mod gc;
mod images;
mod kept;
mod parts;
mod paths;
mod plans;
mod recovery;
mod replicas;
mod runs;
mod serve;
mod slow;
mod ssh;
mod suites;
mod sweeps;
mod systems;
#[path = "../tools/mod.rs"]
mod tools;
mod tunes;
mod upgrades;
mod usage;
mod vagrant;
mod workflows;
mod workplace;
