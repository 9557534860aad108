//! Reduces a violation to a finding by repeating the suspect episode on fresh clusters, with one condition relaxed each time.
//!
//! A round has many faults, so its last episode is only a suspect. It becomes the cause when it fails again alone, and the same
//! load passes without faults. Its crash point is named only after the same fault has passed at other moments. Likewise, a sync is called missing only if a run has passed in which the disk performed that sync
//! and nothing else differed.
//!
//! The work is done in turns, one for each [`Stage`], so that a rare bug cannot keep the others from being reproduced.

use super::known::matching;
use super::replay::{NO_ERROR, NO_POWER_LOSS, Replay, Variant};
use super::trials::{Failing, MAX_REPETITIONS, MIN_REPETITIONS, Trial, Trials};
use super::variation::traffic::LOCAL_READS;
use super::variation::workloads::watch_traffic_names;
use super::violation::Violation;
use super::{cause, finding, missing_sync};
use crate::exit::Result;
use crate::series::reducer::{Effort, Reducer, Reduction};
use crate::spec::Setting;
use itertools::Itertools;
use nemesis::explore::Site;
use results::explore::{Cause, FailureRate, Finding, Observation, ShortRetention, kinds};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The number of turns that try to reproduce a violation: its last episode, its other links and the episodes before it, and the last one many times.
const REPRODUCTION_TURNS: u32 = 3;
/// In one attempt of the first of those turns, no repetition begins after this time. Each further turn adds as much.
const REPRODUCTION_TIME: Duration = Duration::from_secs(25);

const FEWER_INJECTIONS: &[Reduction<Variant>] = &[
    ("one link", |variant| variant.replay.with_one_link()),
    ("fewer faults", |variant| variant.replay.shorter()),
];
const MILDER_STEPS: &[Reduction<Variant>] = &[
    ("no injection", |variant| {
        variant.replay.without_injections()
    }),
    ("fewer side steps", |variant| {
        variant.replay.with_fewer_side_steps()
    }),
    // A second task may be needless too.
    ("still fewer side steps", |variant| {
        variant.replay.with_fewer_side_steps()
    }),
    ("no errors", |variant| variant.replay.without_errors()),
    ("milder conditions", |variant| variant.replay.milder()),
];
const SIMPLER_SETUP: &[Reduction<Variant>] = &[("no network faults", |variant| {
    variant.replay.without_network_faults()
})];

/// What the next turn of a violation does.
#[derive(Default)]
pub(super) enum Stage {
    #[default]
    Reproduce,
    /// Tries to reproduce it in another way, after this many vain turns.
    Retry(u32),
    Simplify(Box<Failing>),
    /// Finds the adjacent points at which it fails too, and whether it does with the default snapshot interval.
    Delimit(Box<Replay>),
    Done,
}

/// How many of the things that a failure needs are looked for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    First,
    All,
}

/// What the controls of a finding have shown. They leave its steps as they are.
#[derive(Default)]
struct Controls {
    has_fewest_injections: bool,
    needs_point: Option<bool>,
    /// The kinds of traffic without which a run has passed.
    traffic: Vec<String>,
    missing_sync: Option<missing_sync::Candidate>,
    short_interval: Option<String>,
    retention: Option<ShortRetention>,
}

impl Trials<'_> {
    /// Takes the next turn, and updates the finding. `sites` are in the order of the store's operations.
    pub async fn take_turn(&mut self, sites: &[Site]) -> Result<()> {
        let began = Instant::now();
        let is_last_turn = matches!(self.violation.stage, Stage::Delimit(_));
        let next = match std::mem::take(&mut self.violation.stage) {
            Stage::Reproduce => self.reproduce(0).await?,
            Stage::Retry(turn) => self.reproduce(turn).await?,
            Stage::Simplify(failing) => self.simplify(*failing).await?,
            Stage::Delimit(replay) => {
                self.find_adjacent_points(&replay, sites).await?;
                self.try_default_interval(&replay).await?;
                Stage::Done
            }
            Stage::Done => Stage::Done,
        };
        let finding = &mut self.violation.finding;
        let has_more_to_reduce = finding.is_reproduced && !is_last_turn;
        finding.is_reduction_unfinished = self.is_cut_short || has_more_to_reduce;
        finding.turns += 1;
        finding.reduction_s += began.elapsed().as_secs_f64();
        // A turn that had no time for a single run would only begin again at once.
        let is_futile = self.is_cut_short && began.elapsed() < Duration::from_secs(1);
        self.violation.stage = if is_futile { Stage::Done } else { next };
        Ok(())
    }

    /// Returns whether the violation recurs with the trigger of a known finding, and vanishes without it.
    pub async fn depends_on(&mut self, known: &Cause) -> Result<bool> {
        let Some(failing) = self.first_failing(0).await? else {
            return Ok(false);
        };
        match matching::control(known, &failing.replay, &self.violation.setup) {
            Some(control) if known.looks_like(&self.seen) => {
                Ok(matches!(self.decide(control).await?, Trial::Passed))
            }
            _ => Ok(false),
        }
    }

    async fn reproduce(&mut self, turn: u32) -> Result<Stage> {
        if turn == 0
            && let Some(mut failing) = self.failing_without_faults().await?
        {
            // The round may have shown more, which another bug may have caused.
            let load_ms = self.seen.load_ms;
            self.seen = Observation {
                load_ms,
                ..cause::signs(&failing.run.results)
            };
            // The search can avoid the bug as soon as this turn has named one kind of traffic. The next turn finds the others.
            let controls = Controls {
                traffic: self.find_traffic(Wanted::First, &mut failing).await?,
                ..Controls::default()
            };
            self.update_finding(&failing, controls)?;
            return Ok(Stage::Simplify(failing));
        }
        if let Some(mut failing) = self.first_failing(turn).await? {
            if !self.violation.finding.is_reproduced {
                let mut controls = Controls::default();
                // The control of a whole chain would take long, so the next turn first finds the link that matters.
                if failing.replay.with_one_link().is_empty() {
                    controls.needs_point = self.needs_point(&failing.replay).await?;
                }
                // A task tells two bugs with the same damage apart, and its control is short.
                self.drop_needless_tasks(&mut failing).await?;
                self.update_finding(&failing, controls)?;
            }
            return Ok(Stage::Simplify(failing));
        }
        if turn + 1 < REPRODUCTION_TURNS {
            return Ok(Stage::Retry(turn + 1));
        }
        let finding = &mut self.violation.finding;
        if !finding.is_reproduced && !self.is_cut_short {
            let passes = finding
                .attempts
                .last()
                .map_or(0, |attempt| attempt.repetitions);
            finding.failure_rate = Some(FailureRate::new(0, passes));
            finding.spec = self.launcher.write_round_spec(&finding.round)?;
        }
        Ok(Stage::Done)
    }

    /// Runs the load alone. A bug that needs no fault recurs with any episode, and would be blamed on an innocent one.
    async fn failing_without_faults(&mut self) -> Result<Option<Box<Failing>>> {
        if self.violation.finding.is_reproduced || !self.has_time_for_load_alone() {
            return Ok(None);
        }
        let load_alone =
            |violation: &Violation| violation.replay(&violation.suspects).without_faults();
        let mut trial = self.decide(load_alone(&self.violation)).await?;
        // Another bug that needs no fault would end all further attempts too.
        let [unrelated, _] = self.traffic_by_relevance(&load_alone(&self.violation).replay);
        if !self.others.is_empty() && !unrelated.is_empty() && matches!(trial, Trial::Undecided) {
            self.violation.setup.leave_out(&unrelated);
            trial = self.decide(load_alone(&self.violation)).await?;
        }
        Ok(match trial {
            Trial::Failed(failing) => Some(failing),
            Trial::Passed | Trial::Undecided => None,
        })
    }

    /// Tries the suspects of one turn, until one fails as the violation did.
    async fn first_failing(&mut self, turn: u32) -> Result<Option<Box<Failing>>> {
        let suspects = &self.violation.suspects[..];
        let variant = |change: &str, episodes| Variant {
            change: change.to_owned(),
            replay: self.violation.replay(episodes),
        };
        let name = if self.violation.finding.is_reproduced {
            "the same steps again"
        } else {
            "the last episode alone"
        };
        let last = variant(name, &suspects[suspects.len().saturating_sub(1)..]);
        let nearest_link = last.replay.with_one_link().into_iter().take(1);
        let (candidates, repetitions) = match turn {
            0 => (nearest_link.chain([last]).collect(), MIN_REPETITIONS),
            1 => {
                let mut candidates = last.replay.with_other_links();
                if let [.., previous, _] = suspects {
                    candidates.push(variant(
                        "the episode before it alone",
                        std::slice::from_ref(previous),
                    ));
                    candidates.push(variant(
                        &format!("the last {} episodes", suspects.len()),
                        suspects,
                    ));
                }
                (candidates, MIN_REPETITIONS)
            }
            _ => (nearest_link.chain([last]).collect(), MAX_REPETITIONS),
        };
        for candidate in candidates {
            if let Trial::Failed(failing) = self
                .repeat(candidate, repetitions, REPRODUCTION_TIME * (turn + 1))
                .await?
            {
                return Ok(Some(failing));
            }
        }
        Ok(None)
    }

    /// What identifies the finding comes first, in case the time runs out.
    async fn simplify(&mut self, mut failing: Failing) -> Result<Stage> {
        // The first turn may have had no time for this run, which can save all others.
        if !failing.replay.scenario.is_empty() {
            self.adopt(failing.replay.without_faults(), &mut failing)
                .await?;
        }
        // The guilty link of a chain most likely fails as soon as the chain has, so the innocent ones need not pass in full.
        for link in failing.replay.with_one_link() {
            if !self.has_passed(&link.change)
                && let Trial::Failed(alone) = self
                    .repeat(link, failing.repetitions, REPRODUCTION_TIME)
                    .await?
            {
                failing = *alone;
                break;
            }
        }
        if failing.replay.with_one_link().is_empty() {
            self.needs_point(&failing.replay).await?;
        }
        let has_fewest_injections = self.apply(FEWER_INJECTIONS, &mut failing).await?;
        // If the time runs out, this result stands in for that of the milder steps. It is reused if no injection was dropped.
        self.needs_point(&failing.replay).await?;
        let mut controls = Controls {
            has_fewest_injections,
            ..Controls::default()
        };
        controls.traffic = self.find_traffic(Wanted::All, &mut failing).await?;
        self.drop_needless_tasks(&mut failing).await?;
        self.apply(MILDER_STEPS, &mut failing).await?;
        controls.missing_sync = self.find_missing_sync(&failing).await?;
        controls.needs_point = self.needs_point(&failing.replay).await?;
        self.apply(SIMPLER_SETUP, &mut failing).await?;
        self.restore_defaults(&mut failing).await?;

        controls
            .retention
            .clone_from(&self.violation.setup.retention);
        if let Some(retention) = &mut controls.retention {
            let default = (
                retention.setting.clone(),
                Setting(retention.store_default.clone()),
            );
            retention.is_needed = self
                .decide(failing.replay.with_setting(&default))
                .await?
                .has_passed();
        }
        if self.seen.kinds == [kinds::STALLED]
            && let Some(longer) = self.violation.setup.longer_interval.clone()
            && let Trial::Passed = self.decide(failing.replay.with_setting(&longer)).await?
        {
            controls.short_interval = Some(longer.0);
        }
        self.update_finding(&failing, controls)?;
        Ok(if self.is_cut_short {
            Stage::Simplify(Box::new(failing))
        } else {
            Stage::Delimit(Box::new(failing.replay))
        })
    }

    async fn drop_needless_tasks(&mut self, failing: &mut Failing) -> Result<()> {
        let tasks = failing.replay.scenario.tasks();
        for task in tasks.into_iter().unique() {
            if let Some(variant) = failing.replay.without_task(&task) {
                self.adopt(variant, failing).await?;
            }
        }
        Ok(())
    }

    /// Applies each reduction once. Returns whether all that is smaller than the result has passed.
    async fn apply(
        &mut self,
        reductions: &'static [Reduction<Variant>],
        failing: &mut Failing,
    ) -> Result<bool> {
        let start = Variant {
            change: String::new(),
            replay: failing.replay.clone(),
        };
        let mut reducer = Reducer::new(start, reductions, Effort::OnePass);
        while let Some((_, variant)) = reducer.next_candidate() {
            let trial = self.decide(variant.clone()).await?;
            reducer.record(variant, trial.outcome());
            if let Trial::Failed(smaller) = trial {
                *failing = *smaller;
            }
        }
        Ok(!reducer.has_undecided())
    }

    /// Goes on with a variant if it fails too, and returns whether it has.
    async fn adopt(&mut self, variant: Variant, failing: &mut Failing) -> Result<bool> {
        let Trial::Failed(simpler) = self.decide(variant).await? else {
            return Ok(false);
        };
        *failing = *simpler;
        Ok(true)
    }

    /// Drops the kinds of traffic that the failure does not need, and returns those that it does.
    async fn find_traffic(&mut self, wanted: Wanted, failing: &mut Failing) -> Result<Vec<String>> {
        let groups = self.traffic_by_relevance(&failing.replay);
        self.find_needed(groups.into(), Replay::without_traffic, wanted, failing)
            .await
    }

    /// Divides the traffic into that of watches and the rest. A bug rarely needs both, and the one that it less likely needs comes first.
    fn traffic_by_relevance(&self, replay: &Replay) -> [Vec<String>; 2] {
        let mut names = replay.traffic.clone();
        // Without the reads that have shown a violation, a run would pass although the bug is there.
        if self.seen.kinds.iter().any(|kind| kind == kinds::DIVERGED) {
            names.retain(|name| name != LOCAL_READS);
        }
        let (of_watch, rest) = names
            .into_iter()
            .partition(|name| watch_traffic_names().contains(&name.as_str()));
        let is_of_watch = |kind: &String| kinds::OF_WATCHES.contains(&kind.as_str());
        if self.seen.kinds.iter().any(is_of_watch) {
            [rest, of_watch]
        } else {
            [of_watch, rest]
        }
    }

    /// Drops the drawn settings that the failure does not need.
    async fn restore_defaults(&mut self, failing: &mut Failing) -> Result<()> {
        // A short snapshot interval stays even if it is not needed, since it brings many points within reach.
        let mut names = Vec::from_iter(failing.replay.settings.keys().cloned());
        names.retain(|name| self.violation.setup.interval != Some(name));
        self.find_needed(vec![names], Replay::with_defaults_of, Wanted::All, failing)
            .await
            .map(drop)
    }

    /// Leaves out each group of names, then each half of it, and so on. Returns those without which a run has passed.
    async fn find_needed(
        &mut self,
        mut groups: Vec<Vec<String>>,
        without: fn(&Replay, &[String]) -> Variant,
        wanted: Wanted,
        failing: &mut Failing,
    ) -> Result<Vec<String>> {
        groups.retain(|group| !group.is_empty());
        let (mut groups, mut needed) = (VecDeque::from(groups), Vec::new());
        while let Some(mut group) = groups.pop_front() {
            match self.decide(without(&failing.replay, &group)).await? {
                Trial::Failed(simpler) => *failing = *simpler,
                _ if group.len() > 1 => {
                    let second_half = group.split_off(group.len() / 2);
                    groups.push_front(second_half);
                    groups.push_front(group);
                }
                Trial::Passed if wanted == Wanted::First => return Ok(group),
                Trial::Passed => needed.extend(group),
                Trial::Undecided => {}
            }
        }
        Ok(needed)
    }

    async fn find_missing_sync(
        &mut self,
        failing: &Failing,
    ) -> Result<Option<missing_sync::Candidate>> {
        let described = finding::describe(
            &failing.replay,
            &failing.run,
            failing.episode.as_ref(),
            true,
        );
        for candidate in missing_sync::candidates(&described) {
            let is_supplied = self.violation.setup.syncs.contains(&candidate.point);
            let variant = failing.replay.with_sync(candidate.point.clone());
            if !is_supplied
                && !self.has_failed(&variant.change)
                && let Trial::Passed = self.decide(variant).await?
            {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    async fn try_default_interval(&mut self, replay: &Replay) -> Result<()> {
        if let Some(name) = self
            .violation
            .setup
            .interval
            .filter(|name| replay.settings.contains_key(*name))
        {
            self.repeat(
                replay.with_defaults_of(&[name.into()]),
                MIN_REPETITIONS,
                REPRODUCTION_TIME,
            )
            .await?;
        }
        Ok(())
    }

    /// Describes the finding by the simplest run that has failed.
    fn update_finding(&mut self, failing: &Failing, controls: Controls) -> Result<()> {
        let Failing {
            replay,
            run,
            episode,
            repetitions,
        } = failing;
        let setup = self.violation.setup.for_replay(replay);
        let rate = FailureRate::new(1, *repetitions);
        let mut finding = finding::describe(
            replay,
            run,
            episode.as_ref(),
            controls.has_fewest_injections,
        );
        finding.run = self.launcher.relative(run.directory.path());
        finding.spec =
            self.launcher
                .write_finding_specs(replay, &setup.spec, run, episode.as_ref(), rate)?;
        finding.is_reproduced = true;
        finding.failure_rate = Some(rate);
        // Among several injections, the control does not say whose point it is.
        let is_ambiguous = replay.hits().len() > 1 && !controls.has_fewest_injections;
        finding.needs_point = match controls.needs_point {
            Some(true) if is_ambiguous => None,
            decided => decided,
        };
        finding.retention = controls.retention.or(setup.retention.clone());

        let mut seen = setup.observe(run, episode.as_slice(), &finding);
        seen.kinds.clone_from(&self.seen.kinds);
        seen.errors.clone_from(&self.seen.errors);
        seen.differs.clone_from(&self.seen.differs);
        seen.load_ms = self.seen.load_ms;
        let mut cause = self.proved_cause(&finding, replay);
        cause.responders.extend(
            seen.responder
                .filter(|state| self.seen.responder != Some(*state)),
        );
        seen.responder = self.seen.responder.or(seen.responder);
        cause.traffic = controls.traffic;
        cause.short_interval = controls.short_interval;
        if let Some(sync) = controls.missing_sync {
            cause.missing_sync = Some(sync.point.to_string());
            finding.missing_sync = Some(sync.description);
        }
        finding.cause = Some(cause);
        finding.observation = Some(seen);

        let earlier = std::mem::take(&mut self.violation.finding);
        finding.round = earlier.round;
        finding.position = earlier.position;
        finding.found_after_s = earlier.found_after_s;
        finding.attempts = earlier.attempts;
        finding.turns = earlier.turns;
        finding.reduction_s = earlier.reduction_s;
        finding.share_s = earlier.share_s;
        self.violation.finding = finding;
        Ok(())
    }

    /// Returns a cause with only those conditions and tasks without which a run has passed.
    fn proved_cause(&self, finding: &Finding, replay: &Replay) -> Cause {
        let mut cause = cause::from_record(finding, &self.seen);
        let are_mildest = match cause.conditions.as_str() {
            "io-error" => self.has_passed(NO_ERROR),
            _ => !replay.loses_power() || self.has_passed(NO_POWER_LOSS),
        };
        if !are_mildest {
            cause.conditions = "unknown".into();
        }
        // A crash that fails at any moment does so in every scenario.
        if are_mildest
            && finding.needs_point == Some(false)
            && finding.site.is_some()
            && cause.situation.is_none()
        {
            cause.scenario.take_if(|name| cause::is_chain(name));
        }
        let mut tasks = replay.scenario.tasks().into_iter();
        cause.task = tasks.rfind(|task| {
            replay
                .without_task(task)
                .is_some_and(|without| self.has_passed(&without.change))
        });
        cause
    }
}
