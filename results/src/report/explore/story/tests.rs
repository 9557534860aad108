use super::*;
use crate::analysis::explore::Summary;
use crate::analysis::explore::tests::header;
use crate::analysis::story::tests::{inject, lose_write, report, run};
use crate::records::explore::{Entry, Finding};
use crate::report::document::Document;
use itertools::Itertools;
use serde_json::json;
use std::path::Path;

fn document(story: Story) -> Document {
    let finding = Finding {
        story: Some(story),
        ..Finding::default()
    };
    let summary = Summary::new(&header(), &[Entry::Finding(Box::new(finding))]);
    crate::report::explore::document(&summary, Path::new("x"))
}

/// Returns a story with twelve faults, most of which overlap or are too short for their labels.
fn crowded() -> Story {
    let mut run = run(3);
    report(&mut run, "n1", "leader", 2, 0..9_000);
    report(&mut run, "n1", "follower", 3, 9_000..45_000);
    report(&mut run, "n2", "leader", 3, 6_000..45_000);
    let reach = json!({"reach": {"n1": "n1", "n2": "n2 n3", "n3": "n2 n3"}});
    inject(&mut run, "partition one", "n1", 5_000..9_000, reach);
    inject(
        &mut run,
        "hold requests",
        "n1",
        5_500..30_000,
        json!({"links": "n1->n3"}),
    );
    for start in (6_000..10_000).step_by(500) {
        inject(&mut run, "kill", "n3", start..start + 100, json!({}));
    }
    inject(&mut run, "disk-slow", "n2", 20_000..21_000, json!({}));
    let point = json!({"point": "after rename snap/*.tmp -> snap/*.db", "reached_by": "n2"});
    inject(&mut run, "power-loss", "n1 n2 n3", 41_000..41_300, point);
    lose_write(&mut run, 0, 5_800);
    Story::new(&run, 1).unwrap()
}

#[test]
fn the_page_has_the_drawing_and_the_terminal_does_not() {
    let document = document(crowded());
    let (page, terminal) = (document.html(), document.terminal(false));
    let parts = [
        TITLE,
        "leader, term 3",
        "cut to/from n2, n3",
        "requests held to n3",
        "power-loss after rename snap/*.tmp -&gt; snap/*.db",
        "Lost write, acknowledged on n1 at 5.80 s: append 17 to key 3",
    ];
    for part in parts {
        assert!(page.contains(part), "{part:?} is missing");
        assert!(!terminal.contains(part), "{part:?} is in the terminal");
    }
}

#[test]
fn labels_neither_overlap_nor_leave_the_drawing() {
    let (story, frame) = (crowded(), Frame::new(0, 0, 0));
    let lanes = layout::lanes(&story, &frame.x(story.from_ms, story.to_ms), frame, 0);
    let bars = lanes.iter().flat_map(|lane| &lane.bars).collect_vec();
    assert_eq!(bars.len(), 14);
    for (position, a) in bars.iter().enumerate() {
        assert!(a.extent().0 >= 0 && a.extent().1 <= frame.width);
        for b in &bars[..position] {
            let is_beside = a.extent().1 < b.extent().0 || b.extent().1 < a.extent().0;
            assert!(is_beside || (a.top - b.top).abs() >= ROW_HEIGHT);
        }
    }
}

#[test]
fn recorded_text_is_escaped() {
    let stored = json!(crowded()).to_string();
    let markup = r#"<q x=\"&\">"#;
    let texts = ["n2", "snap/", "disk-slow", "append"];
    let stored = texts.iter().fold(stored, |all, t| all.replace(t, markup));
    let svg = draw(&serde_json::from_str(&stored).unwrap()).inline();
    assert!(svg.contains("&lt;q x=&quot;&amp;&quot;&gt;"));
    assert!(!svg.contains("<q") && !svg.contains("\"&\""));
}

#[test]
fn a_violation_outside_the_interval_is_labelled_with_its_time() {
    let mut story = crowded();
    story.violation.as_mut().unwrap().time_ms = 300_000.0;
    assert!(draw(&story).inline().contains("later, at 300.00 s"));
}

#[test]
fn an_empty_story_can_be_drawn() {
    assert!(draw(&Story::default()).inline().contains(TITLE));
}
