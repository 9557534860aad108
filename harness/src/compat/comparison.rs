//! The released structs of an A/B comparison.

use super::convert_all;
use super::runs::ValidatedSpec;
use super::spec::Spec;
use crate::campaigns::compare::alignment;
use crate::campaigns::compare::interleaved::{
    ComparedVariant, ComparisonPlan, ComparisonStore, Round, VariantPair,
};
use crate::exit::Result;
use crate::run::session::Session;
use nemesis::PlannedFault;
use results::Program;
use results::compare::Comparison;
use results::records::campaign::{Campaign, Header};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// One side of a comparison.
#[derive(Clone, Serialize, Deserialize)]
pub struct Variant {
    pub flags: String,
    pub spec: Spec,
    pub binary: Option<PathBuf>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Pair {
    pub a: Variant,
    pub b: Variant,
}

/// The configuration of a comparison.
#[derive(Clone, Serialize, Deserialize)]
pub struct Rounds {
    pub pair: Pair,
    pub seed: u64,
    pub repeats: Option<u32>,
    pub budget_s: Option<f64>,
    pub programs: [Option<Program>; 2],
    pub left_out: Vec<String>,
}

convert_fields!(Variant, ComparedVariant: flags spec binary);
convert_fields!(Pair, VariantPair: a b);

impl From<Rounds> for ComparisonPlan {
    fn from(rounds: Rounds) -> Self {
        Self {
            pair: rounds.pair.into(),
            seed: rounds.seed,
            repeats: rounds.repeats,
            budget_s: rounds.budget_s,
            programs: rounds.programs,
            left_out: rounds.left_out,
            names: None,
            skipped_faults: Vec::new(),
            forbids_regression: false,
        }
    }
}

pub type Store = Campaign<Rounds>;

impl Header for Rounds {
    const NAME: &'static str = ComparisonPlan::NAME;
    const LINES: &'static str = ComparisonPlan::LINES;
    type Line = Round;
}

impl Variant {
    pub fn checked(&self) -> Result<ValidatedSpec> {
        ComparedVariant::from(self.clone())
            .checked()
            .map(Into::into)
    }
}

impl Pair {
    fn current(&self) -> VariantPair {
        self.clone().into()
    }

    pub fn programs(&self) -> Result<[Option<Program>; 2]> {
        self.current().programs()
    }

    pub fn decisive(&self) -> Result<ValidatedSpec> {
        self.current().decisive().map(Into::into)
    }

    pub async fn run(
        &self,
        session: &Session,
        repeats: u32,
        first_seed: u64,
        dir: &Path,
    ) -> Result<()> {
        for round in 0..repeats {
            if self
                .current()
                .round(session, round, first_seed, dir)
                .await?
                .is_none()
            {
                break;
            }
        }
        Ok(())
    }
}

impl Rounds {
    fn current(&self) -> ComparisonPlan {
        self.clone().into()
    }

    pub fn estimate(&self) -> String {
        self.current().estimate()
    }

    pub async fn run(&self, session: &Session, store: &Store) -> Result<()> {
        self.current()
            .run(session, &ComparisonStore::at(store.path()))
            .await
    }

    pub fn comparison(&self, store: &Store, recoveries: bool) -> Result<Comparison> {
        self.current()
            .comparison(&ComparisonStore::at(store.path()), recoveries)
    }
}

pub fn align(pair: &mut Pair, environment: &str, keep_time: bool) -> Result<Vec<String>> {
    let mut current = pair.current();
    let left_out = alignment::align_variants(&mut current, environment, keep_time);
    *pair = current.into();
    left_out
}

pub fn faults(spec: &Spec, seed: u64) -> Result<Vec<PlannedFault>> {
    Ok(convert_all(&alignment::schedule(&spec.current(), seed)?))
}
