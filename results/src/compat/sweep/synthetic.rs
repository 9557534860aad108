//! A synthetic sweep with known parameters: a restart takes R + S/B + N/r plus noise, throughput falls with the
//! checkpoint frequency, and a power loss drops unsynced writes.

use crate::analysis::statistics::random::Random;
use crate::records::sweep::*;
use checker::Validity;
use std::collections::BTreeMap;

const WRITES_PER_S: f64 = 5_000.0;
const REPLAY_PER_S: f64 = 100_000.0;
const LOAD_BYTES_PER_S: f64 = 1e9;
const STATE_BYTES: f64 = 2e7;
const RESTART_MS: f64 = 90.0;
const COLD_START_MS: f64 = 420.0;
const INTERVALS: [u64; 6] = [100, 1_000, 10_000, 50_000, 100_000, 0];

pub struct Synthetic {
    pub seed: u64,
    /// Relative standard deviation of a duration.
    pub noise: f64,
    pub recoveries: u32,
    /// Factor by which replay is slower than the calibration suggests.
    pub slower: f64,
}

impl Default for Synthetic {
    fn default() -> Self {
        Self {
            seed: 1,
            noise: 0.05,
            recoveries: 20,
            slower: 1.0,
        }
    }
}

impl Synthetic {
    pub fn sweep(&self) -> Sweep {
        let mut random = Random::new(self.seed);
        let mut sweep = Sweep {
            name: "made-up".into(),
            system: "strata".into(),
            varied: ["checkpoint.every", "checkpoint.mode", "sync"]
                .map(str::to_owned)
                .to_vec(),
            recoveries_wanted: self.recoveries,
            controls_wanted: 3,
            probe_ms: 20.0,
            sample_ms: 20.0,
            calibration: calibration(),
            cells: cells(),
            ..Sweep::default()
        };
        for cell in sweep.cells.clone() {
            let repeats = match cell.scenario {
                Scenario::Control => 3,
                _ => self.recoveries,
            };
            for number in 1..=repeats {
                sweep.repeats.push(self.repeat(&cell, number, &mut random));
            }
        }
        sweep
    }

    fn repeat(&self, cell: &Cell, number: u32, random: &mut Random) -> Repeat {
        let period = match cell.interval {
            Some(Interval::Entries(entries)) => entries as f64,
            _ => 300_000.0,
        };
        let age = random.unit() * period;
        // A full checkpoint costs more.
        let full = cell
            .settings
            .get("checkpoint.mode")
            .is_some_and(|mode| mode == "full");
        let share = if full { 40.0 } else { 8.0 } / period.min(300_000.0);
        let mut noisy = |value: f64| value * (1.0 + self.noise * random.normal());
        let restarts = cell.scenario.restarts();
        let load_and_replay_ms =
            STATE_BYTES / LOAD_BYTES_PER_S * 1e3 + age / REPLAY_PER_S * 1e3 * self.slower;
        let recoveries = match cell.scenario {
            Scenario::Control => Vec::new(),
            scenario => vec![Recovered {
                fault: 1,
                service: scenario
                    .takes_service()
                    .then(|| WaitTime::Ms(noisy(COLD_START_MS + load_and_replay_ms))),
                restart: Some(WaitTime::Ms(noisy(RESTART_MS + load_and_replay_ms))),
                phases_ms: BTreeMap::from([
                    ("load".to_owned(), STATE_BYTES / LOAD_BYTES_PER_S * 1e3),
                    ("replay".to_owned(), age / REPLAY_PER_S * 1e3 * self.slower),
                ]),
                age_entries: Some(age as u64),
                age_ms: Some(age / WRITES_PER_S * 1e3),
                calm_ms: None,
                replayed_entries: restarts.then_some(age as u64),
                loaded_bytes: restarts.then_some(STATE_BYTES as u64),
                received_bytes: None,
            }],
        };
        let lost_seconds = match (cell.scenario, cell.durability) {
            (Scenario::PowerLoss, Some(Durability::WithinSeconds(s))) => s * 0.8,
            (Scenario::PowerLoss, Some(Durability::Checkpointed)) => age / WRITES_PER_S,
            _ => 0.0,
        };
        Repeat {
            cell: cell.number,
            number,
            run: format!("runs/{}-{number}", cell.number),
            again: format!("shakedown test runs/{}-{number}/spec.yaml", cell.number),
            valid: Validity::Valid,
            recoveries,
            cost: Cost {
                written_bytes: None,
                longest_upload_s: None,
                entries_per_s: noisy(WRITES_PER_S * (1.0 - share.min(0.6))),
                entries: 100_000,
                p50_ms: Some(noisy(4.0)),
                p99_ms: Some(noisy(20.0 * (1.0 + share))),
                checkpoints: (100_000.0 / period) as u64,
                checkpoint_bytes: (100_000.0 / period * if full { STATE_BYTES } else { 1e6 })
                    as u64,
                write_amplification: Some(1.4),
                longest_pause_ms: Some(0.03),
                checkpoint_ms: Some(150.0),
                state_bytes: Some(STATE_BYTES as u64),
                disk_bytes: Some(60_000_000),
                resident_bytes: Some(90_000_000),
            },
            acknowledged: 2_000,
            lost: (lost_seconds * 100.0) as u64,
            lost_seconds,
            lost_span_seconds: lost_seconds,
            ..Repeat::default()
        }
    }
}

fn calibration() -> Calibration {
    let measured = |mean: f64| Measured::from_values(&[mean * 0.95, mean, mean * 1.05]);
    Calibration {
        loads_nothing: false,
        replay_per_s: measured(REPLAY_PER_S),
        replay_of_one_per_s: measured(REPLAY_PER_S),
        load_per_s: measured(LOAD_BYTES_PER_S),
        write_per_s: measured(WRITES_PER_S),
        restart_ms: measured(RESTART_MS),
        cold_start_ms: measured(COLD_START_MS),
        failover_ms: measured(350.0),
        install_per_s: measured(2e8),
        state_bytes: measured(STATE_BYTES),
        checkpoint_ms: measured(150.0),
    }
}

fn cells() -> Vec<Cell> {
    let mut cells: Vec<Cell> = Vec::new();
    let mut add = |scenario, settings: &[(&str, &str)], every: u64, durability| {
        let settings = settings
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string()));
        cells.push(Cell {
            number: cells.len() as u32 + 1,
            scenario,
            settings: settings.collect(),
            interval: Some(match every {
                0 => Interval::Never,
                every => Interval::Entries(every),
            }),
            durability: Some(durability),
            wanted: 0,
        });
    };
    for every in INTERVALS {
        let text = every.to_string();
        for mode in ["full", "levels"] {
            let settings = [
                ("checkpoint.every", text.as_str()),
                ("checkpoint.mode", mode),
            ];
            for scenario in [Scenario::Control, Scenario::KillFollower, Scenario::KillAll] {
                add(scenario, &settings, every, Durability::Always);
            }
        }
    }
    for (sync, durability) in [
        ("always", Durability::Always),
        ("interval=200ms", Durability::WithinSeconds(0.2)),
        ("never", Durability::Checkpointed),
    ] {
        let settings = [
            ("checkpoint.every", "1000"),
            ("checkpoint.mode", "levels"),
            ("sync", sync),
        ];
        add(Scenario::Control, &settings, 1_000, durability);
        add(Scenario::PowerLoss, &settings, 1_000, durability);
    }
    cells
}
