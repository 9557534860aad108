//! Tests that the conclusion of an exploration and its JUnit file agree, whatever happened to its records.

use super::junit;
use crate::analysis::explore::Summary;
use crate::analysis::explore::tests::{finding, header, round, sites};
use crate::analysis::statistics::random::Random;
use crate::records::explore::{Entry, Exploration, Outcome};
use checker::Validity;
use std::path::Path;

#[test]
fn no_damage_to_the_records_of_an_exploration_passes_or_hides_a_finding() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let mut header = Exploration {
            min_injections: 10,
            ..header()
        };
        // Each round is needed: there are just enough injections, and one round has more than may be undecided.
        let mut rounds = vec![round(&[("a", Outcome::Survived); 2]); 5];
        let mut others = vec![sites(&["a", "b"])];
        let status = |header: &Exploration, others: &[Entry], rounds: &[Entry]| {
            let summary = Summary::new(header, &[others, rounds].concat());
            let xml = junit(&summary, Path::new("."));
            let is_green = xml.contains("failures=\"0\" errors=\"0\"");
            assert_eq!(is_green, summary.valid == Validity::Valid, "seed {seed}");
            summary.conclusion.status().exit_code()
        };
        assert_eq!(status(&header, &others, &rounds), 0, "seed {seed}");
        let mut expected = 2;
        if random.below(2) == 0 {
            others.push(Entry::Finding(Box::new(finding("runs/round/1", "a"))));
            expected = 1;
        }
        for _ in 0..4 {
            let position = random.below(rounds.len());
            match random.below(4) {
                0 => drop(rounds.remove(position)),
                1 => rounds[position] = round(&[("a", Outcome::Undecided); 2]),
                2 => header.finished = false,
                _ => header.missing_parts = vec!["2/2".into()],
            }
            assert_eq!(status(&header, &others, &rounds), expected, "seed {seed}");
        }
    }
}
