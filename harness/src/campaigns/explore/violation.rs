//! A violation, with all that is needed to repeat it.

use super::reduce::Stage;
use super::replay::Replay;
use super::search::Launcher;
use super::{cause, finding};
use crate::exit::Result;
use crate::run::evaluation::CheckedRun;
use crate::spec::{Setting, TestSpec};
use nemesis::explore::Episode;
use results::explore::{FailureRate, Finding, Observation, ShortRetention};
use std::collections::BTreeMap;
use testbed::disk::Point;

/// How the run that has failed was set up. Its repetitions begin with the same.
#[derive(Clone, Default)]
pub(super) struct Setup {
    /// Its spec, without `settings`.
    pub spec: TestSpec,
    /// The drawn settings that differ from the store's defaults.
    pub settings: BTreeMap<String, String>,
    /// The points after which the disks have synced for the store.
    pub syncs: Vec<Point>,
    /// The name of the snapshot interval, and a longer value if one of the shortest was drawn.
    pub interval: Option<&'static str>,
    pub longer_interval: Option<(String, Setting)>,
    pub retention: Option<ShortRetention>,
}

#[derive(Default)]
pub(super) struct Violation {
    pub finding: Finding,
    pub setup: Setup,
    /// The episodes that may have caused it, the most likely last.
    pub suspects: Vec<Episode>,
    /// The known finding whose reproducer it is from.
    pub reproduces: Option<String>,
    /// The known findings whose controls have not confirmed a match.
    pub refuted: Vec<String>,
    pub stage: Stage,
}

impl Setup {
    pub fn observe(
        &self,
        run: &CheckedRun,
        suspects: &[Episode],
        finding: &Finding,
    ) -> Observation {
        let mut seen = cause::observe(run, suspects);
        seen.traffic.clone_from(&self.spec.traffic);
        seen.supplied_syncs
            .extend(self.syncs.iter().map(Point::to_string));
        seen.has_short_interval = self.longer_interval.is_some();
        seen.logged
            .extend(finding.first_error.as_deref().map(cause::mask_quotation));
        seen
    }

    /// Returns the setup of a run of this replay.
    pub fn for_replay(&self, replay: &Replay) -> Self {
        let mut setup = self.clone();
        setup.spec.filesystem = replay.filesystem;
        setup.spec.traffic.clone_from(&replay.traffic);
        setup.settings.clone_from(&replay.settings);
        setup.syncs.extend(replay.added_sync.clone());
        setup
    }
}

impl Violation {
    /// Describes the violation of a run, and writes the files that repeat it.
    pub fn new(
        launcher: &Launcher<'_>,
        run: &CheckedRun,
        setup: Setup,
        suspects: Vec<Episode>,
    ) -> Result<Self> {
        let mut violation = Self {
            setup,
            suspects,
            ..Self::default()
        };
        let Self {
            setup, suspects, ..
        } = &violation;
        let (earlier, last) = suspects.split_at(suspects.len().saturating_sub(1));
        let replay = violation.replay(last);
        let mut finding = finding::describe(&replay, run, last.first(), false);
        finding.run = launcher.relative(run.folder.path());
        finding.round.clone_from(&finding.run);
        // Only a reduction shows which of the faults matter.
        finding.conditions = "unknown".into();
        finding.retention.clone_from(&setup.retention);
        finding.spec = launcher.write_finding_specs(
            &replay,
            &setup.spec,
            run,
            last.first(),
            FailureRate::default(),
        )?;
        launcher.write_earlier_episodes(run, earlier)?;
        let seen = setup.observe(run, suspects, &finding);
        finding.cause = Some(cause::from_record(&finding, &seen));
        finding.observation = Some(seen);
        violation.finding = finding;
        Ok(violation)
    }

    pub fn replay(&self, episodes: &[Episode]) -> Replay {
        let mut replay = Replay::new(episodes, &self.setup.spec);
        replay.settings.clone_from(&self.setup.settings);
        replay.nearest.clone_from(&self.finding.site);
        replay
    }
}
