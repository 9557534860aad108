//! Records the jobs of a search when they have ended.

use super::{Begun, Ended, Search, repeat};
use crate::campaigns::explore::activity::Usage;
use crate::campaigns::explore::variation::workloads;
use crate::campaigns::explore::violation::Violation;
use crate::campaigns::explore::{cause, outcome, retention, triage};
use crate::exit::{Failure, Result};
use crate::run::evaluation::CheckedRun;
use crate::run::recovery::events;
use crate::run::server_logs::{ServerLogs, errors_only_after};
use crate::run::{machine_failure, replicas, traffic};

use crate::run_store::remove_data;
use checker::Validity;
use nemesis::explore::RoundLog;
use results::MachineFailureKind;
use results::explore::{Entry, EpisodeRecord, Outcome, Reproduction, Round};
use std::time::Duration;

fn reproduction(name: Option<String>, passes: u32) -> Option<Reproduction> {
    let mut reproduction = Reproduction::default();
    (reproduction.name, reproduction.passes) = (name?, passes);
    Some(reproduction)
}

impl Search<'_> {
    /// Records a job, and frees the disk space that is no longer needed.
    pub(super) fn finish_job(&mut self, ended: Ended<'_>, usage: Usage) -> Result<()> {
        self.record(ended, usage)?;
        // A repeat needs a turn after all if the reduction shows its finding to be narrower. Its run may have been removed by then.
        self.unreduced
            .retain(|each| self.launcher.store.path().join(&each.finding.run).exists());

        let waiting = self
            .unreduced
            .iter()
            .chain(self.unidentified.iter().map(|(violation, _)| violation));
        let waiting = waiting
            .map(|each| &each.finding)
            .filter(|finding| triage::needs_turn(finding, &self.summary))
            .map(|finding| &finding.round);
        let waiting = waiting.chain(&self.in_trials).map(String::as_str);
        let waiting = waiting.chain(self.summary.statuses.iter().map(|status| &*status.run));
        let waiting = waiting.chain(self.summary.rounds_to_repeat().map(|round| &*round.run));
        retention::enforce(self.launcher.store.path(), &self.summary, waiting)
    }

    fn record(&mut self, ended: Ended<'_>, usage: Usage) -> Result<()> {
        let (round, run) = match ended {
            Ended::Round(ended) => *ended,
            Ended::Turn(trials, result) => {
                return self.record_turn(*trials, usage.share).and(result);
            }
            Ended::Control(ended, is_confirmed) => {
                let (trials, entry) = *ended;
                return self.record_control(trials, entry, is_confirmed?, usage.share);
            }
        };
        let failure = match run {
            Ok(checked) => {
                self.errors.should_stop(true);
                let tried_before = self.summary.actions_tried().0;
                self.record_round(round, checked, usage)?;
                let is_fruitless = self.summary.actions_tried().0 == tried_before;
                self.fruitless_rounds = if is_fruitless {
                    self.fruitless_rounds + 1
                } else {
                    0
                };
                return Ok(());
            }
            Err(failure) => failure,
        };
        // If a round fails to run before any injection, the setup is wrong, so do not retry.
        let has_worked = self.summary.has_injected() || self.explorer.injections() > 0;
        // A reproducer may name a setting that the store no longer has.
        let is_reproducer = round.reproduces.is_some();
        let is_excused = match failure.machine_failure().map(|cause| cause.kind) {
            // Fewer rounds at once may end it.
            Some(MachineFailureKind::Starvation) => true,
            // The search can be resumed once the shortage is over.
            Some(_) if !has_worked => return Err(failure),
            _ => is_reproducer,
        };
        if !is_excused && (!has_worked || self.errors.should_stop(false)) {
            let catalog = nemesis::internal::catalog(&self.explorer);
            if !has_worked && catalog.is_some_and(|catalog| !catalog.reached().is_empty()) {
                return Err(Failure::harness(format!(
                    "{failure}\nThe tracer had set breakpoints in the server. If `shakedown system try` passes, the server may check \
                     its own code or use ptrace: pass `--without functions`"
                )));
            }
            return Err(failure);
        }
        (self.launcher.session.progress()).note(&format!("a round failed to run: {failure}"));
        let mut record = Round::default();
        (record.seed, record.seconds) = (round.seed, round.at.elapsed().as_secs_f64());
        (record.share_s, record.reason) = (Some(usage.share.as_secs_f64()), failure.to_string());
        (record.repeats, record.reproduces) = (round.repeats, reproduction(round.reproduces, 0));
        record.blame = Some(crate::campaigns::suite::runner::blame_for(&failure));
        self.append(Entry::Round(record))
    }

    fn record_round(&mut self, begun: Begun, checked: CheckedRun, usage: Usage) -> Result<()> {
        let (took, log) = (begun.at.elapsed(), begun.explorer.take_round());
        let marks = &checked.results.marks;
        let overhead = took.saturating_sub(Duration::from_nanos(
            marks.load_end.saturating_sub(marks.load_start),
        ));
        let is_stopped = self.launcher.rounds.interrupt().happened();
        if checked.results.valid != Validity::Invalid && !is_stopped {
            self.overhead = Some(self.overhead.map_or(overhead, |min| min.min(overhead)));
        }

        let load_time = took.saturating_sub(overhead);
        if log.episodes.is_empty()
            && load_time < begun.spec.time.0 / 2
            && checked.results.valid != Validity::Invalid
        {
            self.lost_draws.extend(begun.new_index);
        }

        let is_replay = begun.repeats.is_some() || begun.reproduces.is_some();
        if !is_replay {
            self.record_discoveries(&log)?;
        }
        let suspects = outcome::suspects(&checked, &log.episodes, &self.trade_offs);
        let mut round = outcome::round(&checked, &log, suspects.last().copied());
        let was_starved = machine_failure::was_starved(&checked.results);
        outcome::excuse_bypass(&mut round, was_starved, self.summary.injections > 0);
        if let Some(obstacle) = crate::run::disk_limits::obstacle(&checked.results) {
            (round.bypassed, round.reason) = (true, obstacle.to_owned());
        }
        (round.run, round.seconds) = (
            self.launcher.relative(checked.folder.path()),
            took.as_secs_f64(),
        );
        (round.share_s, round.steps) = (Some(usage.share.as_secs_f64()), usage.steps);
        round.settings = begun.spec.system_settings();
        round
            .settings
            .retain(|name, _| !self.header.settings.contains_key(name));
        let mut suspects = Vec::from_iter(suspects.iter().map(|at| log.episodes[*at].clone()));
        round.repeats = begun.repeats;
        round.traffic = workloads::traffic(&begun.spec);
        round.workloads = workloads::names(&begun.spec);
        round.traffic_tallies = traffic::read(&checked.folder)?;
        round.digest_parts = replicas::compared_parts(&events::read(&checked.folder)?);
        if let Some(first) = checked.recorded.faults.first() {
            round.logged_errors = errors_only_after(
                &ServerLogs::new(&checked.folder, marks.load_end),
                first.time,
            );
        }
        round.avoided_for = begun.avoided_for;
        if machine_failure::hiding_violation(&checked.results).is_some() {
            outcome::excuse(&mut round, checked.results.reason.clone());
            if suspects.is_empty() {
                suspects.extend(log.episodes.last().cloned());
            }
            repeat::save(checked.folder.path(), &begun.spec, &suspects)?;
        }
        let is_exercised = begun.spec.nemesis.is_empty()
            || log
                .episodes
                .iter()
                .any(|episode| episode.abandoned.is_none());
        let is_cut_short = self.launcher.session.interrupt().happened();
        if round.repeats.is_some()
            && round.valid == Some(Validity::Valid)
            && (!is_exercised || is_cut_short)
        {
            round.valid = Some(Validity::Unknown);
            round.reason = "the repeated steps did not run to their end".into();
        }
        // An injection without a verdict has shown nothing, so the search tries it again.
        let hits = log.episodes.iter().flat_map(|episode| &episode.hits);
        for (hit, injection) in hits.zip(&round.injections) {
            if injection.outcome == Outcome::Undecided && !is_replay {
                nemesis::internal::retract(&self.explorer, hit);
            }
        }
        let has_passed = |episode: &&EpisodeRecord| {
            episode.outcome == Outcome::Survived && episode.abandoned.is_none()
        };
        let passes = match round.episodes.iter().filter(has_passed).count() {
            0 if begun.spec.nemesis.is_empty() => usize::from(round.valid == Some(Validity::Valid)),
            passes => passes,
        };
        round.reproduces = reproduction(begun.reproduces, passes as u32);
        if round.valid == Some(Validity::Invalid) {
            let setup = self.setup(begun.spec, nemesis::internal::added_syncs(&begun.explorer));
            let violations = cause::violations(checked);
            for position in 0..violations.len() {
                let mut violation = Violation::new(
                    self.launcher,
                    (&violations, position),
                    setup.clone(),
                    suspects.clone(),
                    &self.trade_offs,
                )?;
                violation.reproduces = round.reproduces.as_ref().map(|run| run.name.clone());
                self.record_violation(violation)?;
            }
            return self.append(Entry::Round(round));
        }
        if round.valid == Some(Validity::Unknown) && !is_stopped && round.reproduces.is_none() {
            let note = format!(
                "round {} is undecided: {}",
                self.summary.rounds.len() + 1,
                round.reason
            );
            self.launcher.session.progress().note(&note);
        }
        self.append(Entry::Round(round))?;
        remove_data(checked.folder.path())
    }

    /// Records the sites, the functions and the scenarios, if they have changed.
    fn record_discoveries(&mut self, log: &RoundLog) -> Result<()> {
        let sites = outcome::sites(log, &self.explorer);
        let last_sites = self
            .entries
            .iter()
            .rfind(|entry| matches!(entry, Entry::Sites { .. }));
        if last_sites != Some(&sites) {
            self.append(sites)?;
        }
        if let Some(catalog) = nemesis::internal::catalog(&self.explorer) {
            let packages = self.summary.functions.news(catalog.coverage());
            if !packages.is_empty() {
                self.append(Entry::Functions { packages })?;
            }
        }
        let reach = outcome::reach(&self.explorer);
        if reach != self.summary.reach {
            self.append(Entry::Reach(reach))?;
        }
        let scenarios = outcome::scenarios(log, self.spec.nodes, &self.explorer);
        if !log.scenarios.is_empty() && !self.entries.contains(&scenarios) {
            self.append(scenarios)?;
        }
        Ok(())
    }
}
