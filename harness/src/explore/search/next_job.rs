//! Decides what a search does next. No I/O: the loop in [`super`] describes its state, and carries out the answer.

/// Maximum number of repeats that may be postponed. Those that are left at the end make the search overrun its time.
const MAX_POSTPONED_REPEATS: usize = 2;

/// How far a search has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Searching,
    /// Its time is over. What the verdict depends on still runs.
    OutOfTime,
    /// More rounds would add nothing that was asked for, as after the first finding with `--fail-fast`.
    Answered,
    /// It was interrupted, or has failed. The jobs that have begun must end by themselves, so that they clean up.
    Stopping,
}

/// A kind of job. Each runs one cluster at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Job {
    Round,
    /// The steps of a known finding.
    Reproducer,
    /// The control that decides whether a violation is a known finding.
    Identification,
    /// The end of a round whose failure an overloaded machine may have caused.
    Repeat,
    Reduction,
}

/// The state of a search.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub stage: Stage,
    pub running: Vec<Job>,
    pub max_jobs: usize,
    /// The jobs besides rounds that have something to do.
    pub waiting: Vec<Job>,
    pub has_findings: bool,
    /// Whether the next reduction is that of a finding which keeps ending rounds.
    pub has_urgent_reduction: bool,
    /// Whether a round has been in one step for long, as it is while it proves a stall.
    pub has_slow_round: bool,
    /// The number of rounds that wait for their repeat.
    pub open_repeats: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Start(Job),
    Wait,
    Finish,
}

impl Status {
    pub fn next(&self) -> Next {
        let order = [
            Job::Identification,
            Job::Repeat,
            Job::Reproducer,
            Job::Reduction,
            Job::Round,
        ];
        match order.into_iter().find(|job| self.wants(*job)) {
            Some(job) if self.has_room_for(job) => Next::Start(job),
            None if self.running.is_empty() => Next::Finish,
            // Nothing overtakes a job that waits for room.
            _ => Next::Wait,
        }
    }

    fn wants(&self, job: Job) -> bool {
        let is_searching = self.stage == Stage::Searching;
        match job {
            Job::Round => is_searching,
            _ if !self.waiting.contains(&job) => false,
            Job::Identification => !self.running.contains(&job),
            _ if self.stage == Stage::Stopping => false,
            Job::Reproducer => is_searching && !self.running.contains(&job),
            Job::Repeat if is_searching => !self.postpones_repeats(),
            // Once there is a finding, no repeat can change the verdict of a search that is over.
            Job::Repeat => !(self.has_findings && self.is_identified()),
            Job::Reduction => self.is_identified() && self.allows_reduction(),
        }
    }

    /// Returns whether another reduction may run. A second one is better than rounds that end in a known way.
    fn allows_reduction(&self) -> bool {
        let running = self.running.iter().filter(|job| **job == Job::Reduction);
        let is_urgent = self.has_urgent_reduction && self.stage == Stage::Searching;
        let max = if is_urgent { self.max_jobs / 2 } else { 1 };
        running.count() < max.max(1)
    }

    /// Returns whether the machine would be idle for too long until it is free for a repeat. The slow round may also end with
    /// a finding, after which the verdict needs no repeat.
    fn postpones_repeats(&self) -> bool {
        self.has_slow_round && self.open_repeats <= MAX_POSTPONED_REPEATS
    }

    /// Returns whether every violation is known to be new or not.
    pub fn is_identified(&self) -> bool {
        let mut jobs = self.waiting.iter().chain(&self.running);
        !jobs.any(|job| *job == Job::Identification)
    }

    fn has_room_for(&self, job: Job) -> bool {
        // A repeat must show the store on a free machine. The last reductions can afford that too.
        let runs_alone =
            job == Job::Repeat || job == Job::Reduction && self.stage != Stage::Searching;
        if runs_alone || self.running.contains(&Job::Repeat) {
            return self.running.is_empty();
        }
        self.running.len() < self.max_jobs
    }
}

#[cfg(test)]
mod tests {
    use super::Job::*;
    use super::Next::*;
    use super::Stage::*;
    use super::*;

    /// The story, the stage, what runs, what waits, and what comes next with two jobs at most.
    type Line = (&'static str, Stage, &'static [Job], &'static [Job], Next);

    #[test]
    fn each_state_has_its_next_job() {
        #[rustfmt::skip]
        let script: &[Line] = &[
            ("a search begins", Searching, &[], &[], Start(Round)),
            ("no job exceeds the limit", Searching, &[Round, Round], &[Identification, Reduction], Wait),
            ("reproducers come first", Searching, &[], &[Reproducer], Start(Reproducer)),
            ("but one at a time", Searching, &[Reproducer], &[Reproducer], Start(Round)),
            ("and none after the time", OutOfTime, &[], &[Reproducer], Finish),
            ("a violation is identified before any is reduced", Searching, &[Round], &[Reduction, Identification], Start(Identification)),
            ("a reduction runs beside the rounds", Searching, &[Round], &[Reduction], Start(Reduction)),
            ("only one does", Searching, &[Reduction], &[Reduction], Start(Round)),
            ("a repeat waits until the machine is free", Searching, &[Round], &[Repeat], Wait),
            ("then it begins", Searching, &[], &[Repeat], Start(Repeat)),
            ("and stays alone", Searching, &[Repeat], &[], Wait),
            ("no round begins after the time", OutOfTime, &[Round], &[], Wait),
            ("the verdict needs the repeat", OutOfTime, &[], &[Repeat], Start(Repeat)),
            ("the last reduction waits for the rounds", Answered, &[Round], &[Reduction], Wait),
            ("an answer needs no reproducer", Answered, &[], &[Reproducer], Finish),
            ("an interrupt still sorts the violations", Stopping, &[], &[Reduction, Identification], Start(Identification)),
            ("but starts nothing else", Stopping, &[], &[Reduction, Repeat, Reproducer], Finish),
        ];
        for (story, stage, running, waiting, expected) in script {
            let status = Status {
                stage: *stage,
                running: running.to_vec(),
                waiting: waiting.to_vec(),
                max_jobs: 2,
                ..Status::default()
            };
            assert_eq!(status.next(), *expected, "{story}");
        }
    }

    #[test]
    fn rounds_go_on_beside_a_slow_one_until_too_many_repeats_wait() {
        for (open_repeats, expected) in [
            (MAX_POSTPONED_REPEATS, Start(Round)),
            (MAX_POSTPONED_REPEATS + 1, Wait),
        ] {
            let status = Status {
                running: vec![Round],
                waiting: vec![Repeat],
                max_jobs: 2,
                has_slow_round: true,
                open_repeats,
                ..Status::default()
            };
            assert_eq!(status.next(), expected);
        }
    }

    #[test]
    fn findings_that_keep_ending_rounds_get_up_to_half_of_the_jobs() {
        for (running, expected) in [(1, Start(Reduction)), (2, Start(Round))] {
            let status = Status {
                running: vec![Reduction; running],
                waiting: vec![Reduction],
                max_jobs: 4,
                has_urgent_reduction: true,
                ..Status::default()
            };
            assert_eq!(status.next(), expected);
        }
    }

    #[test]
    fn a_search_that_is_over_and_has_failed_repeats_nothing() {
        let status = Status {
            stage: OutOfTime,
            waiting: vec![Repeat],
            max_jobs: 1,
            has_findings: true,
            ..Status::default()
        };
        assert_eq!(status.next(), Finish);
    }
}
