//! The released structs of shrinking.

use super::runs::ValidatedSpec;
use super::spec::Spec;
use crate::campaigns::shrink::attempts::{CandidateRun, Count};
use crate::campaigns::shrink::reduce::{NextCandidate, reduce_by};
use crate::campaigns::shrink::search::summarize_size;
use crate::campaigns::shrink::{
    AttemptEnd, Attempts, SearchLimits, ShrinkOutcome, ShrinkSearch, StopReason, storage,
};
use crate::exit::Result;
use crate::run::session::Session;
use results::RunDir;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// One run of a candidate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(from = "CandidateRun", into = "CandidateRun")]
pub struct Attempt {
    pub spec: Spec,
    pub ended: AttemptEnd,
    pub because: String,
    pub run: Option<PathBuf>,
}

/// A candidate whose outcome is needed before the search can continue.
#[derive(Clone, Debug, PartialEq)]
pub struct PendingCandidate {
    pub candidate: Spec,
    pub smallest: Spec,
    pub trial: &'static str,
}

/// A search for a smaller failing run.
#[derive(Clone)]
pub struct Search {
    pub base: Spec,
    pub checks: BTreeSet<String>,
    pub limits: SearchLimits,
    pub binary: Option<PathBuf>,
    pub runs: PathBuf,
}

/// The result of a search.
#[derive(Clone, Debug, Serialize)]
pub struct Shrunk {
    pub ended: StopReason,
    pub smallest: Spec,
    pub reproduced: Count,
    pub runs: usize,
}

convert_fields!(Attempt, CandidateRun: spec ended because run);
convert_fields!(NextCandidate => PendingCandidate: candidate smallest trial);
convert_fields!(Search => ShrinkSearch: base checks limits binary runs);
convert_fields!(Shrunk, ShrinkOutcome: ended smallest reproduced runs);

impl Attempts {
    pub fn append(&mut self, attempt: &Attempt) -> Result<()> {
        self.add(&attempt.clone().into())
    }

    pub fn count(&self, candidate: &Spec) -> Count {
        self.count_of(&candidate.current())
    }
}

impl Search {
    pub async fn run(&self, session: &Session, attempts: &mut Attempts) -> Result<Shrunk> {
        Ok(ShrinkSearch::from(self.clone())
            .run(session, attempts)
            .await?
            .into())
    }
}

pub fn reduce(
    base: &Spec,
    fails: impl Fn(&Spec) -> Option<bool>,
) -> std::result::Result<Spec, Box<PendingCandidate>> {
    reduce_by(&base.current(), |_, candidate| {
        fails(&candidate.clone().into())
    })
    .map(Spec::from)
    .map_err(|next| Box::new((*next).into()))
}

pub fn describe_size(spec: &Spec) -> String {
    summarize_size(&spec.current())
}

pub fn base(directory: &RunDir, binary: Option<PathBuf>) -> Result<ValidatedSpec> {
    storage::base_test(directory, binary).map(Into::into)
}

pub fn save(run: &Path, search: &Search, shrunk: &Shrunk) -> Result<PathBuf> {
    storage::save_smallest(run, &search.clone().into(), &shrunk.clone().into())
}

pub fn write(path: &Path, spec: &Spec) -> Result<()> {
    storage::write_spec(path, &spec.current())
}
