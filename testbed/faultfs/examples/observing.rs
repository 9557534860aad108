//! Measures what it costs to observe crash points: the throughput of one disk with and without observation, alternating.
//!
//! ```sh
//! sudo cargo run --release -p shakedown-faultfs --example observing [SECONDS_PER_TURN]
//! ```
//!
//! The observed disk is armed as it is during crash-point exploration: at every point except 400 known ones. The
//! backing directory is in memory, so that the latency of a real disk does not hide the cost.

use faultfs::{Disk, Point};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

const TURNS: usize = 21;
const KNOWN_POINTS: usize = 400;
const APPENDS_PER_SEGMENT: usize = 64;

type Workload = fn(&Path, u64) -> io::Result<()>;

/// Writes one log segment with a sync after each append, and removes it.
fn append(root: &Path, number: u64) -> io::Result<()> {
    let path = root.join(format!("{number}.log"));
    let mut file = File::create(&path)?;
    for _ in 0..APPENDS_PER_SEGMENT {
        file.write_all(&[b'x'; 200])?;
        file.sync_data()?;
    }
    fs::remove_file(path)
}

/// Replaces a small file atomically. Every operation has a new path to mask.
fn replace(root: &Path, number: u64) -> io::Result<()> {
    let temporary = root.join(format!("{number}.tmp"));
    let mut file = File::create(&temporary)?;
    file.write_all(&[b'x'; 200])?;
    file.sync_all()?;
    fs::rename(temporary, root.join("state"))?;
    File::open(root)?.sync_all()
}

/// Returns the workload's iterations per second.
fn throughput(workload: Workload, root: &Path, time: Duration) -> io::Result<f64> {
    let (started_at, mut count) = (Instant::now(), 0);
    while started_at.elapsed() < time {
        workload(root, count)?;
        count += 1;
    }
    Ok(count as f64 / started_at.elapsed().as_secs_f64())
}

/// Returns the points that the disk has passed, preceded by enough synthetic ones to make a list of realistic length.
fn known_points(disk: &Disk) -> Result<Vec<Point>, Box<dyn Error>> {
    let passed = Vec::from_iter(disk.points().into_keys());
    let mut points = Vec::new();
    for (number, template) in (passed.len()..KNOWN_POINTS).zip(passed.iter().cycle()) {
        points.push(format!("{template}/{}", "z".repeat(number % 40 + 1)).parse()?);
    }
    points.extend(passed);
    Ok(points)
}

fn resident_memory() -> io::Result<String> {
    let status = fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    Ok(line.unwrap_or_default().trim().to_owned())
}

fn main() -> Result<(), Box<dyn Error>> {
    let seconds = std::env::args()
        .nth(1)
        .map_or(Ok(0.2), |text| text.parse())?;
    let time = Duration::try_from_secs_f64(seconds)?;
    unshare(CloneFlags::CLONE_NEWNS)?;
    let none = None::<&str>;
    mount(none, "/", none, MsFlags::MS_PRIVATE | MsFlags::MS_REC, none)?;
    // This hides the directory only from this process, and leaves nothing behind.
    let root = std::env::temp_dir();
    mount(Some("tmpfs"), &root, Some("tmpfs"), MsFlags::empty(), none)?;
    let disk = Disk::mount(&root)?;

    for (name, workload) in [("append", append as Workload), ("replace", replace)] {
        disk.arm(&[]);
        disk.set_observing(true);
        throughput(workload, &root, time)?;
        disk.arm_all_except(&known_points(&disk)?);
        let mut ratios = Vec::new();
        for _ in 0..TURNS {
            disk.set_observing(false);
            let unobserved = throughput(workload, &root, time)?;
            disk.set_observing(true);
            ratios.push(throughput(workload, &root, time)? / unobserved);
        }
        ratios.sort_by(f64::total_cmp);
        let [low, median, high] = [1, 2, 3].map(|quarter| ratios[TURNS * quarter / 4]);
        let memory = resident_memory()?;
        println!(
            "{name}: observed / unobserved throughput {median:.3} (quartiles {low:.3} to {high:.3}), memory {memory}"
        );
    }
    Ok(())
}
