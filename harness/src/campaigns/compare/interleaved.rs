//! Runs of two variants in turns, so that what the machine does meanwhile hits both alike.
//!
//! Each round runs both variants with one seed, in random order. Runs lie in `a` and `b` below the folder of the comparison;
//! `rounds.json` has what was asked for, and `rounds.jsonl` a line for each round that has both runs. Whatever ends a
//! comparison, it goes on from there.

use super::{alike, subject};
use crate::campaigns::{expected_time, same_program};
use crate::exit::{Failure, Result};
use crate::run::prepare::{self, Checked};
use crate::run::session::Session;
use crate::run_store::remove_data;
use crate::spec::Spec;
use checker::Validity;
use results::Program;
use results::compare::{self, Comparison, headline};
use results::records::campaign::{Campaign, Header};
use results::trials::{self, ENOUGH, Finding};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Unless a time is given, rounds beyond the least that a verdict needs are made only within this.
const USUAL_TIME: Duration = Duration::from_secs(600);
/// The chance of a false alarm where there are enough pairs for it: less than usual, as they are looked at after each round.
const ALPHA: f64 = 0.02;

/// One of the two: flags of `shakedown test` and what they came to.
#[derive(Serialize, Deserialize)]
pub struct Variant {
    pub flags: String,
    /// Its name is `a` or `b`.
    pub spec: Spec,
    pub binary: Option<PathBuf>,
}

#[derive(Serialize, Deserialize)]
pub struct Pair {
    pub a: Variant,
    pub b: Variant,
}

/// What is settled before anything runs.
#[derive(Serialize, Deserialize)]
pub struct Rounds {
    pub pair: Pair,
    /// Of the first round; they count up.
    pub seed: u64,
    /// What the user has fixed: the number of rounds, or the seconds that they may take.
    pub repeats: Option<u32>,
    pub budget_s: Option<f64>,
    pub programs: [Option<Program>; 2],
    /// What both sides do without, one sentence each.
    pub left_out: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Round {
    /// Of `a` and `b`, below the folder of the comparison.
    pub runs: [PathBuf; 2],
    pub seconds: f64,
}

pub type Store = Campaign<Rounds>;

impl Header for Rounds {
    const NAME: &'static str = "rounds";
    const LINES: &'static str = "rounds.jsonl";
    type Line = Round;
}

impl Variant {
    pub fn checked(&self) -> Result<Checked> {
        prepare::check(self.spec.clone(), self.binary.clone())
    }
}

impl Pair {
    pub fn programs(&self) -> Result<[Option<Program>; 2]> {
        Ok([self.a.checked()?.program()?, self.b.checked()?.program()?])
    }

    /// What decides on the environment: the variant that has servers, if only one has.
    pub fn decisive(&self) -> Result<Checked> {
        let [env, other] = [&self.a, &self.b].map(|variant| &variant.spec.env);
        if env != other {
            return Err(Failure::usage(format!(
                "--ab: env {env} and {other}: both must run in the same"
            )));
        }
        let (a, b) = (self.a.checked()?, self.b.checked()?);
        Ok(match a.system.servers().is_some() {
            true => a,
            false => b,
        })
    }

    /// Makes so many rounds, and keeps nothing but their runs; ends early when the user interrupts.
    pub async fn run(
        &self,
        session: &Session,
        repeats: u32,
        first_seed: u64,
        folder: &Path,
    ) -> Result<()> {
        for round in 0..repeats {
            if self
                .round(session, round, first_seed, folder)
                .await?
                .is_none()
            {
                break;
            }
        }
        Ok(())
    }

    /// `None` if it was interrupted.
    async fn round(
        &self,
        session: &Session,
        round: u32,
        first_seed: u64,
        folder: &Path,
    ) -> Result<Option<Round>> {
        let (seed, began) = (first_seed.wrapping_add(round.into()), Instant::now());
        let mut runs = [PathBuf::new(), PathBuf::new()];
        for (variant, run) in trials::order(
            first_seed,
            round,
            [&self.a, &self.b].into_iter().zip(&mut runs),
        ) {
            let mut spec = variant.spec.clone();
            if self.a.spec.nemesis == self.b.spec.nemesis
                && self.a.spec.schedule == self.b.spec.schedule
            {
                spec.schedule = alike::faults(&spec, seed)?;
            }
            let progress = session.progress();
            progress.note(&format!(
                "round {}, {}: {}",
                round + 1,
                spec.name,
                variant.flags
            ));
            let judged = session
                .run(spec, seed, variant.binary.clone(), folder)
                .await?;
            progress.note(&format!(
                "{}: {}",
                judged.results.valid, judged.results.reason
            ));
            if judged.results.valid != Validity::Invalid {
                remove_data(judged.folder.path())?;
            }
            if session.interrupt().happened() {
                return Ok(None);
            }
            *run = judged.folder.path().strip_prefix(folder)?.to_owned();
        }
        Ok(Some(Round {
            runs,
            seconds: began.elapsed().as_secs_f64(),
        }))
    }
}

impl Rounds {
    /// How many rounds are planned, and how long they take.
    pub fn estimate(&self) -> String {
        let round = expected_time(&self.pair.a.spec) + expected_time(&self.pair.b.spec);
        let (least, most) = (self.repeats.unwrap_or(ENOUGH as u32), self.budget());
        let time = crate::spec::Span::whole_seconds;
        let planned = format!(
            "{least} rounds of two runs take about {}",
            time(round * least)
        );
        match self.budget_s {
            Some(_) if most < round * least => {
                format!("{planned}; {} may be too short for a verdict", time(most))
            }
            _ if self.repeats.is_some() || most < round * least => planned,
            _ => format!(
                "{planned}; while recovery is undecided more follow, for {} at most",
                time(most)
            ),
        }
    }

    fn budget(&self) -> Duration {
        self.budget_s.map_or(USUAL_TIME, Duration::from_secs_f64)
    }

    /// Until recovery is decided, the time is over, or it is interrupted.
    pub async fn run(&self, session: &Session, store: &Store) -> Result<()> {
        while !session.interrupt().happened() && self.wants_more(store)? {
            for (begun, now) in self.programs.iter().zip(self.pair.programs()?) {
                same_program(store.path(), begun, &now, "begin a new comparison")?;
            }
            let number = store.lines()?.len() as u32;
            if let Some(round) = self
                .pair
                .round(session, number, self.seed, store.path())
                .await?
            {
                store.append(&round)?;
            }
        }
        Ok(())
    }

    fn wants_more(&self, store: &Store) -> Result<bool> {
        let done = store.lines()?;
        let seconds = || done.iter().map(|round| round.seconds);
        let has_time =
            seconds().sum::<f64>() + seconds().fold(0.0, f64::max) <= self.budget().as_secs_f64();
        if done.len() < self.repeats.map_or(ENOUGH, |repeats| repeats as usize) {
            return Ok(has_time || self.budget_s.is_none());
        }
        if self.repeats.is_some() || !has_time {
            return Ok(false);
        }
        let effects = self.comparison(store, false)?.effects;
        let recovery = effects
            .iter()
            .find(|effect| effect.on == headline::RECOVERY);
        Ok(recovery.is_some_and(|effect| effect.finding == Finding::NotShown))
    }

    /// Of the whole rounds. `recoveries`: with what is read from the histories.
    pub fn comparison(&self, store: &Store, recoveries: bool) -> Result<Comparison> {
        let done = store.lines()?;
        let side = |at: usize, variant: &Variant| {
            let paths = Vec::from_iter(done.iter().map(|round| store.path().join(&round.runs[at])));
            let label = Some(variant.flags.trim()).filter(|flags| !flags.is_empty());
            subject::side(label.unwrap_or("the defaults"), &paths, recoveries).map(|read| read.side)
        };
        let alpha = if done.len() < ENOUGH {
            compare::ALPHA
        } else {
            ALPHA
        };
        let mut comparison = compare::compare_at(
            &side(0, &self.pair.a)?,
            &side(1, &self.pair.b)?,
            true,
            alpha,
        );
        comparison.left_out.extend_from_slice(&self.left_out);
        for (side, variant) in [("base", &self.pair.a), ("new", &self.pair.b)] {
            let said = results::amounts::assigned(&variant.checked()?.settings(), ", ");
            comparison
                .conditions
                .insert(format!("settings of {side}"), said);
        }
        Ok(comparison)
    }
}
