//! Experiments with planted samples, for tests.

use super::{Observation, ObservedRecovery};
use crate::analysis::measure::Race;
use crate::records::experiment::{
    Cell, Check, Design, Experiment, Fault, Interval, LoadStep, Method, Metric, Side, Targets,
    Timeline, Trial, TunePlan, Variant,
};
use crate::records::measurement::Measurement::{self, Measured};
use crate::records::replication::Replication;
use checker::Validity;
use itertools::Itertools;

pub(crate) const INTERVALS: [u64; 5] = [1_000, 3_000, 10_000, 30_000, 100_000];
/// The factors by which the samples of three rounds differ from the truth.
const NOISE: [f64; 3] = [0.99, 1.0, 1.01];

/// Returns the seconds that a restart takes: 0.5, and 20 µs for each entry.
pub fn restart_s(log: f64) -> f64 {
    0.5 + 2e-5 * log
}

/// Returns a tuning of a store whose writes cost 1,000 bytes, and whose checkpoints cost 30 MB. The current interval is 10,000.
pub fn tuning(rto_s: Option<f64>) -> Experiment {
    let mut experiment = Experiment {
        system: "planted".into(),
        axis: "every".into(),
        judged: vec![Fault::KillAll],
        targets: Targets {
            rto_s,
            ..Targets::default()
        },
        budget_s: Some(600.0),
        ..Experiment::default()
    };
    for interval in INTERVALS {
        let variant = experiment.add_variant(interval);
        let log = interval as f64;
        experiment.plant(
            variant,
            Fault::Control,
            &[
                (Metric::BytesPerWrite, 1e3 + 3e7 / log),
                (Metric::P99, 0.01),
                (Metric::Memory, 1e8),
                (Metric::Disk, 1e8 + 1e3 * log),
            ],
        );
        experiment.plant(
            variant,
            Fault::KillAll,
            &[
                (Metric::Rto, restart_s(log)),
                (Metric::Log, log),
                (Metric::LogFill, 0.97),
            ],
        );
        experiment.plant(
            variant,
            Fault::PowerLoss,
            &[
                (Metric::Rto, restart_s(log)),
                (Metric::Rpo, 0.0),
                (Metric::WritesAtStake, 200.0),
            ],
        );
    }
    experiment
}

/// Like [`tuning`], with a valid check of each variant.
pub(crate) fn checked_tuning(rto_s: Option<f64>) -> Experiment {
    let mut experiment = tuning(rto_s);
    for variant in 0..INTERVALS.len() {
        let number = experiment.cells.len() as u32 + 1;
        experiment.cells.push(Cell {
            wanted: 1,
            priority: 1 + variant as u32,
            ..Cell::new(number, variant, Fault::KillAll, Method::Check)
        });
        experiment.trials.push(Trial {
            check: check(Validity::Valid, &format!("runs/{number}")),
            ..Trial::new(number, 1)
        });
    }
    experiment
}

/// The cells of each side of a [`comparison`].
pub const FAULTS: [Fault; 3] = [Fault::PauseLeader, Fault::Lag, Fault::Control];

/// Returns three rounds of sides whose times grow, and whose rates shrink, by a factor of three from one to the next.
pub fn comparison(names: &[&str]) -> Experiment {
    let variant = |name: &&str| Variant {
        name: (*name).to_owned(),
        side: Some(Side {
            acknowledgement: "survives".into(),
            ..Side::default()
        }),
        ..Variant::default()
    };
    let mut experiment = Experiment {
        title: "Comparison".into(),
        variants: names.iter().map(variant).collect(),
        ..Experiment::default()
    };
    for (number, (side, fault)) in (1..).zip((0..names.len()).cartesian_product(FAULTS)) {
        experiment.cells.push(Cell {
            wanted: 3,
            ..Cell::new(number, side, fault, fault.comparison_method())
        });
        for round in 1..=3 {
            let scale = 3f64.powi(side as i32) * (0.9 + 0.05 * f64::from(round));
            let mut trial = Trial::new(number, round);
            if fault == Fault::Control {
                trial.add(Metric::Throughput, Measured(9_000.0 / scale));
                for metric in [
                    Metric::P50,
                    Metric::P99,
                    Metric::Cpu,
                    Metric::Memory,
                    Metric::Disk,
                ] {
                    trial.add(metric, Measured(scale));
                }
                trial.steps = vec![LoadStep {
                    offered_per_s: 500.0,
                    acknowledged_per_s: 500.0,
                    p50_s: scale,
                    p99_s: scale,
                    is_saturated: false,
                }];
            } else {
                trial.add(Metric::recovery_from(fault), Measured(scale));
                trial.add(Metric::LostWrites, Measured(0.0));
                trial.timeline = Some(Timeline {
                    start_s: -1.0,
                    window_s: 0.5,
                    writes: vec![50, 50, 0, 0, 50],
                });
                trial.check = Some(Check {
                    verdict: Validity::Valid,
                    run: format!("runs/{side}-{round}"),
                    ..Check::default()
                });
            }
            experiment.trials.push(trial);
        }
    }
    experiment
}

pub fn check(verdict: Validity, run: &str) -> Option<Check> {
    Some(Check {
        verdict,
        reason: "a reason".into(),
        run: run.into(),
        operations: Some(100),
        checkpoints: Some(2),
        transfers: Some(1),
        ..Check::default()
    })
}

/// Returns a valid run. It has one recovery if `service_s` is given.
pub fn valid_run(service_s: Option<Measurement>) -> Observation {
    let recovery = |seconds| ObservedRecovery {
        service_s: Some(seconds),
        ..ObservedRecovery::default()
    };
    Observation {
        check: Check {
            verdict: Validity::Valid,
            ..Check::default()
        },
        recoveries: Vec::from_iter(service_s.map(recovery)),
        acknowledged: 100,
        ..Observation::default()
    }
}

impl Experiment {
    pub(crate) fn add_variant(&mut self, interval: u64) -> usize {
        let settings = [("every".to_owned(), interval.to_string())].into();
        let variant = Variant::new(settings, "every", Some(Interval::Entries(interval)));
        self.variants.push(Variant {
            is_current: interval == 10_000,
            config_lines: vec![format!("--every={interval}")],
            ..variant
        });
        self.variants.len() - 1
    }

    /// Adds a cell with three trials, and returns its number.
    pub(crate) fn plant(&mut self, variant: usize, fault: Fault, values: &[(Metric, f64)]) -> u32 {
        let number = self.cells.len() as u32 + 1;
        self.cells.push(Cell {
            wanted: 3,
            state_bytes: self.state_bytes,
            ..Cell::new(number, variant, fault, Method::Crash)
        });
        for (round, noise) in (1..).zip(NOISE) {
            let mut trial = Trial::new(number, round);
            for (metric, value) in values {
                trial.add(*metric, Measured(value * noise));
            }
            self.trials.push(trial);
        }
        number
    }

    /// Changes the readings of a metric of one variant.
    pub(crate) fn change(
        &mut self,
        variant: usize,
        metric: Metric,
        change: impl Fn(Measurement) -> Measurement,
    ) {
        let cells = Vec::from_iter(
            self.cells
                .iter()
                .filter(|cell| cell.variant == variant)
                .map(|cell| cell.number),
        );
        let samples = self
            .trials
            .iter_mut()
            .filter(|trial| cells.contains(&trial.cell))
            .flat_map(|trial| &mut trial.samples);
        for sample in samples.filter(|sample| sample.metric == metric) {
            sample.reading = change(sample.reading);
        }
    }

    pub(crate) fn forget(&mut self, variant: usize) {
        let cells = Vec::from_iter(
            self.cells
                .iter()
                .filter(|cell| cell.variant == variant)
                .map(|cell| cell.number),
        );
        self.trials.retain(|trial| !cells.contains(&trial.cell));
    }
}

/// Returns a tuning whose installs take 5 s, at this share of the user's rate. Each variant keeps a log of its interval.
pub fn with_catch_ups(load_share: f64) -> Experiment {
    const WRITES_PER_S: f64 = 1_000.0;
    let mut experiment = tuning(None);
    experiment.tuning = Some(TunePlan {
        design: Design {
            writes_per_s: WRITES_PER_S,
            ..Design::default()
        },
        ..TunePlan::default()
    });
    for (variant, interval) in INTERVALS.into_iter().enumerate() {
        let cell = experiment.plant(variant, Fault::Lag, &[(Metric::CatchUp, 5.0)]);
        let retained = interval as f64 / 4.0;
        let replication = Replication {
            writes_per_s: WRITES_PER_S,
            is_rate_exact: true,
            index_counts_writes: true,
            retained_writes: Some(retained),
            followers: 2,
            ..Replication::default()
        };
        let race = Race {
            install_s: Some(5.0),
            entries_per_s: Some(load_share * WRITES_PER_S),
            ..Race::default()
        };
        let is_loop = 5.0 * load_share * WRITES_PER_S > retained;
        for trial in experiment
            .trials
            .iter_mut()
            .filter(|trial| trial.cell == cell)
        {
            trial.add_race(replication, &race, is_loop);
        }
    }
    experiment
}
