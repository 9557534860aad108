//! Plots the active faults and the leader over time, with one row per kind of fault and one for the leader.

use super::timeline::{Timeline, fitting};
use crate::records::recorded::Recorded;
use crate::report::draw::{Canvas, Color, Font, Plot, Side};
use checker::history::observed::Sample;
use std::collections::{BTreeMap, BTreeSet};

const ROW: i32 = 24;

pub(super) fn draw(recorded: &Recorded, time: &Timeline) -> Plot {
    let kinds: BTreeSet<&str> = time.faults.iter().map(|band| band.kind.name()).collect();
    let frame = Timeline::frame(8, (kinds.len() as i32 + 1) * ROW);
    let title = "Faults in effect and the leader, over time";
    Plot::draw("faults", title, frame, |canvas| {
        time.times(canvas);
        let mut y = frame.top;
        for kind in &kinds {
            row_name(canvas, kind, y);
            for band in time.faults.iter().filter(|band| band.kind.name() == *kind) {
                let (from, to) = (time.x(band.from), time.x(band.to));
                canvas.bar((from, to), (y + 3, y + ROW - 3), band.color, 0.3);
                canvas.bar((from, from + 3), (y + 3, y + ROW - 3), band.color, 1.0);
                // Put the number on the bar, or to its right if it does not fit. Add the targets only if there is room.
                let number = band.id.to_string();
                let texts = [format!("{number} {}", band.targets), number.clone()];
                let (x, text) = match fitting(texts, to - from - 8) {
                    Some(text) => (from + 7, text),
                    None => (to + 3, number),
                };
                canvas.label(text, (x, y + ROW / 2), SMALL, Side::Left);
            }
            y += ROW;
        }
        row_name(canvas, "leader", y);
        for leadership in leaderships(&recorded.samples) {
            let (from, to) = (time.x(leadership.from), time.x(leadership.to));
            let middle = y + ROW / 2;
            match leadership.leader {
                _ if to <= from => {}
                None => canvas.bar((from, to), (middle - 1, middle + 1), Color::Red, 1.0),
                Some((node, term)) => {
                    canvas.bar((from, to), (y + 3, y + ROW - 3), Color::Quiet, 1.0);
                    canvas.bar((from, from + 2), (y + 3, y + ROW - 3), Color::Blue, 1.0);
                    let texts = [format!("{node} term {term}"), node];
                    if let Some(text) = fitting(texts, to - from - 8) {
                        canvas.label(text, (from + 6, middle), SMALL, Side::Left);
                    }
                }
            }
        }
    })
}

const SMALL: Font = Font {
    color: Color::Ink,
    ..Font::SMALL
};

fn row_name(canvas: &mut Canvas, name: &str, y: i32) {
    let at = (canvas.frame.left - 8, y + ROW / 2);
    canvas.label(name, at, Font::NAME, Side::Right);
}

/// An interval with a single leader, or with none.
pub(super) struct Leadership {
    pub from: u64,
    pub to: u64,
    /// The leader's node and term.
    pub leader: Option<(String, u64)>,
}

/// Derives the leader over time from the samples. A server's claim to be the leader holds until its next sample. Among
/// several claims, the highest term wins.
pub(super) fn leaderships(samples: &[Sample]) -> Vec<Leadership> {
    let mut claims: BTreeMap<&str, u64> = BTreeMap::new();
    let mut leaderships: Vec<Leadership> = Vec::new();
    for sample in samples {
        if sample.up && sample.role == "leader" {
            claims.insert(&sample.node, sample.term)
        } else {
            claims.remove(sample.node.as_str())
        };
        let highest = claims.iter().max_by_key(|(_, term)| **term);
        let leader = highest.map(|(node, term)| (node.to_string(), *term));
        if let Some(last) = leaderships.last_mut() {
            last.to = sample.time;
            if last.leader == leader {
                continue;
            }
        }
        leaderships.push(Leadership {
            from: sample.time,
            to: sample.time,
            leader,
        });
    }
    leaderships
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(time: u64, node: &str, role: &str, term: u64) -> Sample {
        let text = format!(
            r#"{{"time":{time},"node":"{node}","up":{},"role":"{role}","term":{term}}}"#,
            !role.is_empty()
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn a_leadership_lasts_until_the_leader_is_gone_or_a_higher_term_appears() {
        let leaderships = leaderships(&[
            sample(10, "n1", "leader", 2),
            sample(11, "n2", "follower", 2),
            sample(20, "n1", "leader", 2),
            sample(21, "n2", "leader", 3),
            sample(30, "n1", "leader", 2),
            sample(31, "n2", "", 0),
            sample(40, "n1", "follower", 4),
        ]);
        let lines: Vec<String> = leaderships
            .iter()
            .map(|leadership| match &leadership.leader {
                Some((node, term)) => {
                    format!(
                        "{node} in {term} from {} to {}",
                        leadership.from, leadership.to
                    )
                }
                None => format!("none from {} to {}", leadership.from, leadership.to),
            })
            .collect();
        assert_eq!(
            lines,
            [
                "n1 in 2 from 10 to 21",
                "n2 in 3 from 21 to 31",
                "n1 in 2 from 31 to 40",
                "none from 40 to 40",
            ]
        );
    }
}
