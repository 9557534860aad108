//! Decides from measurements whether one server has recovered, is advancing or is stuck.
//!
//! A server fails only for a lack of progress, never for being slow. Its *position* is its applied index, one for each
//! log, or the newest marker in its own copy where it reports no index. It is compared with the positions of the other
//! servers, not with a commit index: many stores commit entries that never reach the state machine.

use super::SECOND;

/// A server that has recovered is suspected again if it is behind and has not moved for this long.
const SUSPECT_AFTER: u64 = 2 * SECOND;
/// Measurements that are further apart do not show that a server was stuck in between.
const MAX_OBSERVATION_GAP: u64 = 10 * SECOND;
/// This many snapshots without progress from the log are a loop.
const SNAPSHOT_LOOP: u64 = 3;
/// Twice as many prove a loop after this time, even in a store that may take much longer to start.
const MAX_LOOP_TIMEOUT: u64 = 30 * SECOND;
/// Number of advances after a snapshot that show that log replication has resumed. A single advance could be the
/// snapshot itself, since counters are reported late.
const ADVANCES_AFTER_SNAPSHOT: u32 = 2;
/// A server is in step if it has reached the head of one to two such periods ago. Advances of a server
/// that is not in step must follow each other within two periods, or the later one may be the next snapshot.
const STEP_PERIOD: u64 = SECOND;

/// The measurements of a server at one point in time.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// Whether it responds to status requests.
    pub responds: bool,
    /// Why it is not ready; `None` if it is.
    pub not_ready: Option<String>,
    /// Empty if unknown.
    pub position: Vec<u64>,
    pub snapshots_installed: Option<u64>,
    /// Whether there are other signs of work, such as a snapshot that is arriving.
    pub is_working: bool,
    /// Whether it has served a client just now.
    pub serves: bool,
}

/// The state of the cluster as a whole.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// The highest position of any server, for each log.
    pub head: Vec<u64>,
    /// Whether writes have been committed within the last seconds.
    pub commits: bool,
    /// Whether it took writes before the last fault, and has taken none since.
    pub is_down: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symptom {
    Unresponsive,
    NotReady,
    Stalled,
    SnapshotLoop,
    /// No server accepts writes, so there is nothing to catch up with.
    NoService,
}

/// The recovery of one server process, from the end of a fault.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    pub is_recovered: bool,
    pub latest: Measurement,
    /// The position that it has to reach.
    pub goal: Vec<u64>,
    /// Snapshots that it has installed without advancing by the log in between.
    pub snapshots: u64,
    /// Its last known position, and when that last grew in each log.
    pub position: Vec<u64>,
    advanced_at: Vec<u64>,
    /// When the fault ended, or the server last had nothing to catch up on.
    since: u64,
    observed_at: Option<u64>,
    /// When the cluster was last seen not to commit.
    idle_at: u64,
    is_cluster_down: bool,
    worked_at: u64,
    responded_at: u64,
    first_snapshot_at: u64,
    advances_since_snapshot: u32,
    snapshot_counter: Option<u64>,
    /// Whether it must also be in step to have recovered.
    pub must_be_in_step: bool,
    /// The head at the start of the present [`STEP_PERIOD`], that time, and the head at the start of the previous one.
    recent_head: Vec<u64>,
    recent_head_at: u64,
    earlier_head: Vec<u64>,
}

impl Progress {
    pub fn new(since: u64) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }

    pub fn observe(&mut self, now: u64, measurement: Measurement, cluster: &Cluster) {
        // If the harness itself was suspended, nothing is known of the time in between.
        if self
            .observed_at
            .replace(now)
            .is_some_and(|before| now > before + MAX_OBSERVATION_GAP)
        {
            self.since = now;
        }
        self.is_cluster_down = cluster.is_down;
        if !cluster.commits {
            self.idle_at = now;
        }
        if now >= self.recent_head_at + STEP_PERIOD {
            self.earlier_head = std::mem::replace(&mut self.recent_head, cluster.head.clone());
            self.recent_head_at = now;
        }
        // The head may have gone back.
        for (earlier, head) in self.earlier_head.iter_mut().zip(&cluster.head) {
            *earlier = (*earlier).min(*head);
        }
        self.update_position(now, &measurement);
        if measurement.is_working {
            self.worked_at = now;
        }
        if measurement.responds {
            self.responded_at = now;
        }
        self.latest = measurement;
        if self.is_recovered {
            self.goal.clone_from(&cluster.head);
            if !self.is_behind() && self.latest.responds {
                self.since = now;
            }
            let is_stalled = self.is_behind() && now >= self.stuck_since() + SUSPECT_AFTER;
            let is_silent = now >= self.responded_at + SUSPECT_AFTER;
            self.is_recovered = !is_stalled && !is_silent && self.snapshots < SNAPSHOT_LOOP;
            return;
        }
        if self.goal.is_empty() {
            self.goal.clone_from(&cluster.head);
        }
        // The head goes back when all servers lose unsynced entries, or a deposed leader discards its own.
        for (goal, head) in self.goal.iter_mut().zip(&cluster.head) {
            *goal = (*goal).min(*head);
        }
        let follows_log = self.snapshots == 0 && !self.lacks_step() || !cluster.commits;
        self.is_recovered = self.latest.responds
            && self.latest.not_ready.is_none()
            && !self.is_behind()
            && follows_log
            && !cluster.is_down;
        if self.is_recovered {
            self.since = now;
        }
    }

    /// Makes the server prove again that it is ready and reaches the present head.
    pub fn verify_again(&mut self) {
        if self.is_recovered {
            self.is_recovered = false;
            self.goal.clear();
        }
    }

    fn update_position(&mut self, now: u64, measurement: &Measurement) {
        let mut has_advanced = false;
        let previous_advance = self.advanced_at.iter().copied().max().unwrap_or(now);
        if !measurement.position.is_empty() {
            self.advanced_at
                .resize(measurement.position.len(), self.since);
            let logs = measurement.position.iter().zip(&self.position);
            for (advanced_at, (position, before)) in self.advanced_at.iter_mut().zip(logs) {
                if position > before {
                    (*advanced_at, has_advanced) = (now, true);
                }
            }
            self.position.clone_from(&measurement.position);
        }
        let counters = measurement.snapshots_installed.zip(self.snapshot_counter);
        let installed = counters.map_or(0, |(counter, before)| counter.saturating_sub(before));
        self.snapshot_counter = measurement.snapshots_installed.or(self.snapshot_counter);
        if installed > 0 {
            if self.snapshots == 0 {
                self.first_snapshot_at = now;
            }
            self.snapshots += installed;
            self.advances_since_snapshot = 0;
        } else if has_advanced {
            if !self.is_in_step() && now > previous_advance + 2 * STEP_PERIOD {
                self.advances_since_snapshot = 0;
            }
            self.advances_since_snapshot += 1;
            if self.advances_since_snapshot >= ADVANCES_AFTER_SNAPSHOT {
                self.snapshots = 0;
            }
        }
    }

    fn is_in_step(&self) -> bool {
        let mut logs = self.position.iter().zip(&self.earlier_head);
        logs.all(|(position, head)| position >= head)
    }

    /// Returns whether it may have passed its goal with a snapshot that it has not counted yet.
    fn lacks_step(&self) -> bool {
        self.must_be_in_step && self.snapshot_counter.is_some() && !self.is_in_step()
    }

    /// Returns whether it is known to be short of its goal.
    pub fn is_behind(&self) -> bool {
        let mut logs = self.position.iter().zip(&self.goal);
        logs.any(|(position, goal)| position < goal)
    }

    /// Returns whether it responds, and still has to show that it can follow the log.
    pub fn is_catching_up(&self) -> bool {
        !self.is_recovered
            && self.latest.responds
            && (self.is_behind() || self.snapshots > 0 || self.lacks_step())
    }

    /// Returns the time of its last sign of progress. Of several logs, the one that has been stuck longest counts.
    pub fn stuck_since(&self) -> u64 {
        if self.snapshots >= SNAPSHOT_LOOP {
            return self.first_snapshot_at;
        }
        let logs = self.position.iter().zip(&self.goal).zip(&self.advanced_at);
        let lagging = logs.filter(|((position, goal), _)| position < goal);
        let advanced_at = lagging.map(|(_, at)| *at).min();
        let advanced_at = advanced_at.or(self.advanced_at.iter().copied().max());
        advanced_at.unwrap_or(0).max(self.worked_at).max(self.since)
    }

    /// Returns the symptom of a server that has not recovered. It proves a failure only if it persists.
    pub fn symptom(&self) -> Symptom {
        if self.snapshots >= SNAPSHOT_LOOP {
            Symptom::SnapshotLoop
        } else if !self.latest.responds {
            Symptom::Unresponsive
        } else if self.is_cluster_down {
            Symptom::NoService
        } else if self.is_behind() || self.latest.not_ready.is_none() {
            Symptom::Stalled
        } else {
            Symptom::NotReady
        }
    }

    /// Returns whether the server has made no progress for `timeout`, although nothing kept it from doing so.
    pub fn has_failed(&self, now: u64, timeout: u64) -> bool {
        let timeout = if self.snapshots >= 2 * SNAPSHOT_LOOP {
            timeout.min(MAX_LOOP_TIMEOUT)
        } else {
            timeout
        };
        let others_commit = now >= self.idle_at + timeout;
        let is_proof = match self.symptom() {
            Symptom::SnapshotLoop => others_commit,
            Symptom::NoService => true,
            Symptom::Stalled => others_commit && self.is_behind(),
            Symptom::NotReady => others_commit && !self.latest.serves,
            Symptom::Unresponsive => {
                !self.latest.serves && now >= self.responded_at.max(self.since) + timeout
            }
        };
        !self.is_recovered && is_proof && now >= self.stuck_since() + timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: u64 = 30 * SECOND;

    fn at(position: u64) -> Measurement {
        Measurement {
            responds: true,
            position: vec![position],
            ..Measurement::default()
        }
    }

    /// Measures a server once a second for two minutes, while the head grows from 1,000 by 10 a second. Returns when it
    /// recovers (`Ok`) or fails (`Err`).
    fn outcome(
        commits: bool,
        measure: impl Fn(u64) -> Measurement,
    ) -> Option<Result<u64, (u64, Symptom)>> {
        let mut progress = Progress::new(0);
        progress.must_be_in_step = true;
        (0..120).find_map(|second| {
            let head = vec![1_000 + 10 * second];
            let (now, cluster) = (
                second * SECOND,
                Cluster {
                    head,
                    commits,
                    is_down: false,
                },
            );
            progress.observe(now, measure(second), &cluster);
            let has_failed = progress.has_failed(now, TIMEOUT);
            let failure = has_failed.then(|| Err((second, progress.symptom())));
            progress.is_recovered.then_some(Ok(second)).or(failure)
        })
    }

    #[test]
    fn a_server_that_applies_nothing_fails_only_while_the_others_commit() {
        assert_eq!(outcome(true, |_| at(1)), Some(Err((30, Symptom::Stalled))));
        assert_eq!(outcome(false, |_| at(1)), None);
    }

    #[test]
    fn a_slow_server_never_fails() {
        assert_eq!(outcome(true, |second| at(second / 20)), None);
        assert_eq!(outcome(true, |second| at(10 * second)), Some(Ok(100)));
        let receiving_a_snapshot = |_| Measurement {
            is_working: true,
            ..at(1)
        };
        assert_eq!(outcome(true, receiving_a_snapshot), None);
    }

    #[test]
    fn a_server_that_only_advances_by_snapshots_is_in_a_loop() {
        let with_snapshots = |position, count| Measurement {
            snapshots_installed: Some(count),
            ..at(position)
        };
        let looping = |second: u64| with_snapshots(990 + 50 * (second / 5), second / 5);
        assert_eq!(
            outcome(true, looping),
            Some(Err((35, Symptom::SnapshotLoop)))
        );
        let once = |second: u64| match second {
            0..5 => with_snapshots(1, 0),
            _ => with_snapshots(1_000 + 10 * second, 1),
        };
        assert_eq!(outcome(true, once), Some(Ok(7)));
    }

    #[test]
    fn a_few_entries_between_two_snapshots_do_not_end_a_loop() {
        // Each snapshot is as old as its install takes, and is counted a second after it has been applied.
        let looping = |second: u64| Measurement {
            snapshots_installed: Some(second.saturating_sub(1) / 6),
            ..at(940 + 60 * (second / 6) + u64::from(second % 6 >= 2))
        };
        assert!(matches!(
            outcome(true, looping),
            Some(Err((_, Symptom::SnapshotLoop)))
        ));
    }

    #[test]
    fn after_a_snapshot_a_server_has_recovered_only_when_it_is_near_the_head() {
        let replaying = |second: u64| Measurement {
            snapshots_installed: Some(second.min(1)),
            ..at(900 + 15 * second)
        };
        // It passes its goal after 7 s.
        assert_eq!(outcome(true, replaying), Some(Ok(18)));
    }

    #[test]
    fn only_a_long_loop_is_proved_before_the_timeout_of_a_store_that_starts_slowly() {
        let failed_at = |install_s: u64| {
            let mut progress = Progress::new(0);
            (0..200).find(|second| {
                let installs = second / install_s;
                let measurement = Measurement {
                    snapshots_installed: Some(installs),
                    ..at(installs)
                };
                let cluster = Cluster {
                    head: vec![1_000 + second],
                    commits: true,
                    is_down: false,
                };
                progress.observe(second * SECOND, measurement, &cluster);
                assert!(progress.is_catching_up());
                progress.has_failed(second * SECOND, 120 * SECOND)
            })
        };
        assert_eq!([1, 10, 40].map(failed_at), [Some(31), Some(60), Some(160)]);
    }

    #[test]
    fn a_server_must_respond_and_become_ready() {
        assert_eq!(
            outcome(true, |_| Measurement::default()),
            Some(Err((30, Symptom::Unresponsive)))
        );
        let not_ready = |serves| Measurement {
            responds: true,
            not_ready: Some("no leader".into()),
            serves,
            ..Measurement::default()
        };
        assert_eq!(
            outcome(true, |_| not_ready(false)),
            Some(Err((30, Symptom::NotReady)))
        );
        assert_eq!(outcome(true, |_| not_ready(true)), None);
    }

    #[test]
    fn time_without_commits_or_without_measurements_is_not_held_against_a_server() {
        let cluster = |commits| Cluster {
            head: vec![9],
            commits,
            is_down: false,
        };
        let mut idle = Progress::new(0);
        (0..=60).for_each(|second| idle.observe(second * SECOND, at(1), &cluster(second == 60)));
        assert!(!idle.has_failed(60 * SECOND, TIMEOUT));
        let mut unobserved = Progress::new(0);
        unobserved.observe(0, at(1), &cluster(true));
        unobserved.observe(60 * SECOND, at(1), &cluster(true));
        assert!(!unobserved.has_failed(60 * SECOND, TIMEOUT));
    }

    #[test]
    fn servers_that_are_all_stuck_at_the_same_index_have_not_recovered() {
        let cluster = Cluster {
            head: vec![0],
            commits: false,
            is_down: true,
        };
        let mut progress = Progress::new(0);
        (0..=30).for_each(|second| progress.observe(second * SECOND, at(0), &cluster));
        assert!(progress.has_failed(30 * SECOND, TIMEOUT));
        assert_eq!(progress.symptom(), Symptom::NoService);
    }

    #[test]
    fn one_stuck_log_is_not_hidden_by_another_that_advances() {
        let mut progress = Progress::new(0);
        let cluster = Cluster {
            head: vec![1_000, 1_000],
            commits: true,
            is_down: false,
        };
        for second in 0..=30 {
            let position = vec![second, 7];
            progress.observe(second * SECOND, Measurement { position, ..at(0) }, &cluster);
        }
        assert!(progress.has_failed(30 * SECOND, TIMEOUT));
    }

    #[test]
    fn a_server_that_stops_applying_later_is_suspected_again() {
        let mut progress = Progress::new(0);
        for second in 0..10 {
            let head = vec![10 * second];
            let cluster = Cluster {
                head,
                commits: true,
                is_down: false,
            };
            progress.observe(second * SECOND, at(10 * second.min(5)), &cluster);
            assert_eq!(progress.is_recovered, second < 7, "{second}");
        }
    }
}
