//! Tests the linearizability check for every model.

use crate::models::corrupt;
use crate::models::definition::linearizable;
use checker::explain::verify;
use checker::generate::{self, Kind};
use checker::history::Operation;
use checker::linearizability::Linearizable;
use checker::model::Decision;
use checker::model::{self, Footprint, Model, OperationClass};
use checker::{Budget, Checker, History, Key, Op, Ret, Validity, Value, checkers_for};
use rand::SeedableRng;
use rand_pcg::Pcg64;
use std::time::Duration;

/// Number of small histories for each model and each value setting.
const CASES: u64 = 1_200;

/// Number of larger histories for each model.
const LARGER: u64 = 100;

/// The sequential models, each with two settings for the number of distinct values. 0 makes every value unique.
const MODELS: [(Kind, [usize; 2]); 12] = [
    (Kind::CasRegister, [0, 2]),
    (Kind::KeyValue, [0, 2]),
    (Kind::MultiRegister, [0, 2]),
    (Kind::Mutex, [0, 0]),
    (Kind::FencedLock, [0, 0]),
    (Kind::Semaphore(2), [0, 0]),
    (Kind::Counter, [1, 3]),
    (Kind::Set, [0, 2]),
    (Kind::FifoQueue, [0, 2]),
    (Kind::Stack, [0, 2]),
    (Kind::Log, [0, 2]),
    (Kind::Register, [0, 3]),
];

/// Exposes only a model's `step`, which disables all model-specific optimizations.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Opaque<M>(M);

impl<M: Model> Model for Opaque<M> {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        self.0.step(op, ret).map(Opaque)
    }

    fn partition(op: &Op) -> Option<Key> {
        M::partition(op)
    }
}

/// Exposes a model's `step` and footprints, but not its decision procedure.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Searched<M>(M);

impl<M: Model> Model for Searched<M> {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        self.0.step(op, ret).map(Searched)
    }

    fn partition(op: &Op) -> Option<Key> {
        M::partition(op)
    }

    fn footprint(op: &Op, ret: Option<&Ret>) -> Option<Footprint> {
        M::footprint(op, ret)
    }

    fn footprints(&self, operations: &[OperationClass<'_>]) -> Option<Vec<Footprint>> {
        self.0.footprints(operations)
    }

    fn value(&self) -> Option<Value> {
        self.0.value()
    }
}

/// Panics with the reason if `order` is not a linearization.
fn assert_witness<M: Model>(initial: &M, operations: &[Operation<'_>], order: &[usize]) {
    verify::linearization(initial, operations, order)
        .unwrap_or_else(|flaw| panic!("{order:?}: {flaw}"));
}

/// Compares every way of checking a model with the definition.
struct Compare {
    kind: Kind,
    values: usize,
}

impl model::Visitor for Compare {
    type Output = ();

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) {
        let (mut good, mut bad, mut decided) = (0, 0, 0);
        for seed in 0..crate::cases::cases(CASES) {
            let mut rng = Pcg64::seed_from_u64(seed);
            let history = corrupt::small(self.kind, self.values, seed, &mut rng);
            let operations = history.operations().unwrap();
            let is_linearizable = linearizable(&initial, &operations);
            let succeeded = operations.iter().any(|operation| operation.is_ok());
            let expected = match (is_linearizable, succeeded) {
                (_, false) => Validity::Unknown,
                (true, _) => Validity::Valid,
                (false, _) => Validity::Invalid,
            };
            let checkers: [Box<dyn Checker>; 3] = [
                Box::new(Linearizable::new(initial.clone(), owns)),
                Box::new(Linearizable::new(Searched(initial.clone()), owns)),
                Box::new(Linearizable::new(Opaque(initial.clone()), owns)),
            ];
            for (at, checker) in checkers.iter().enumerate() {
                let verdict = checker.check(&history, Budget::default());
                assert_eq!(
                    verdict.valid, expected,
                    "{} seed {seed} checker {at}: {} {:#?}",
                    self.kind, verdict.reason, history.events
                );
            }
            if let Some(decision) = initial.decide(&operations, u32::MAX) {
                decided += 1;
                match decision {
                    Decision::Linearizable(order) => assert_witness(&initial, &operations, &order),
                    Decision::NotLinearizable => assert!(!is_linearizable),
                }
            }
            if is_linearizable { good += 1 } else { bad += 1 }
        }
        println!(
            "{} with {} values: {good} good, {bad} bad, {decided} decided",
            self.kind, self.values
        );
        // The comparison is meaningful only if both outcomes occur.
        assert!(
            good > CASES / 20 && bad > CASES / 20,
            "{}: {good} good, {bad} bad",
            self.kind
        );
        let special = matches!(
            self.kind,
            Kind::Counter | Kind::Set | Kind::FifoQueue | Kind::Log
        );
        let has_precondition = self.values == usize::from(self.kind == Kind::Counter);
        assert!(
            !(special && has_precondition) || decided > CASES / 2,
            "{decided}"
        );
    }
}

#[test]
fn every_model_matches_the_definition() {
    let compare_model = |kind: Kind, values| {
        let argument = matches!(kind, Kind::Semaphore(_)).then_some("2");
        model::visit_by_name(kind.name(), argument, Compare { kind, values })
            .expect("the model exists");
    };
    std::thread::scope(|scope| {
        for (kind, values) in MODELS {
            for values in values {
                scope.spawn(move || compare_model(kind, values));
            }
        }
    });
}

/// Compares the optimized check with the plain search, on histories too large for the brute-force definition.
struct CompareLarger {
    kind: Kind,
    values: usize,
}

impl model::Visitor for CompareLarger {
    type Output = ();

    fn visit<M: Model + 'static>(self, initial: M, owns: fn(&Op) -> bool) {
        let (mut bad, mut undecided) = (0, 0);
        for seed in 0..LARGER {
            let mut rng = Pcg64::seed_from_u64(seed);
            let parameters = generate::History {
                operations: 40,
                processes: 5,
                keys: 1 + usize::from(self.kind == Kind::MultiRegister),
                crashed: [0.0, 0.05][seed as usize % 2],
                ..medium(self.kind, self.values, seed)
            };
            let mut history = parameters.generate().unwrap();
            corrupt::corrupt(&mut history, &mut rng);
            let known = Linearizable::new(initial.clone(), owns);
            let plain = Linearizable::new(Opaque(initial.clone()), owns);
            let budget = Budget {
                time: Duration::from_millis(500),
                ..Budget::default()
            };
            let known = known.check(&history, budget);
            let plain = plain.check(&history, budget);
            if known.valid == Validity::Unknown || plain.valid == Validity::Unknown {
                undecided += 1;
                continue;
            }
            assert_eq!(known.valid, plain.valid, "{} seed {seed}", self.kind);
            bad += u64::from(known.valid == Validity::Invalid);
            if let Some(Decision::Linearizable(order)) =
                initial.decide(&history.operations().unwrap(), u32::MAX)
            {
                assert_witness(&initial, &history.operations().unwrap(), &order);
            }
        }
        println!(
            "{}: {bad} of {LARGER} bad, {undecided} undecided",
            self.kind
        );
        assert!(bad > 0 && undecided < LARGER / 2, "{}", self.kind);
    }
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_optimized_and_plain_searches_agree_on_larger_histories() {
    for (kind, [values, _]) in MODELS {
        let argument = match kind {
            Kind::Semaphore(_) => Some("2"),
            _ => None,
        };
        let compare = CompareLarger { kind, values };
        model::visit_by_name(kind.name(), argument, compare).expect("the model exists");
    }
}

fn medium(kind: Kind, values: usize, seed: u64) -> generate::History {
    generate::History {
        model: kind,
        operations: 60,
        processes: 4,
        keys: 2,
        values,
        crashed: 0.04,
        planted: None,
        seed,
    }
}

fn check_history(kind: Kind, history: &History) -> checker::Verdict {
    let checkers = checkers_for(&kind.to_string()).unwrap();
    checkers
        .last()
        .expect("every model has a checker")
        .check(history, Budget::default())
}

/// Returns every kind that can be both generated and checked, with two settings for the number of distinct values.
fn checkable_kinds() -> Vec<(Kind, [usize; 2])> {
    let known = |kind: &Kind| checkers_for(&kind.to_string()).is_ok();
    let all = Kind::ALL.into_iter().filter(known);
    all.map(|kind| {
        let model = MODELS.iter().find(|(model, _)| *model == kind);
        (kind, model.map_or([0, 3], |(_, values)| *values))
    })
    .collect()
}

#[test]
fn generated_histories_are_valid() {
    for (kind, values) in checkable_kinds() {
        for seed in 0..20 {
            let parameters = medium(kind, values[seed as usize % 2], seed);
            let verdict = check_history(kind, &parameters.generate().unwrap());
            assert_eq!(
                verdict.valid,
                Validity::Valid,
                "{parameters:?}: {}",
                verdict.reason
            );
            // Every linearization must have been verified against the definition.
            if MODELS.iter().any(|(model, _)| *model == kind) {
                let details = verdict.details();
                let detail = |name: &str| details.get(name);
                assert_ne!(detail("confirmed"), None, "{parameters:?}");
                assert_eq!(detail("objects"), detail("confirmed"), "{parameters:?}");
            }
        }
    }
}

#[test]
fn planted_violations_are_found() {
    for (kind, values) in checkable_kinds() {
        for planted in kind.plantable() {
            for seed in 0..8 {
                let parameters = generate::History {
                    planted: Some(*planted),
                    ..medium(kind, values[seed as usize % 2], seed)
                };
                let verdict = check_history(kind, &parameters.generate().unwrap());
                assert_eq!(
                    verdict.valid,
                    Validity::Invalid,
                    "{parameters:?}: {}",
                    verdict.reason
                );
                assert!(!verdict.reason.is_empty());
            }
        }
    }
}
