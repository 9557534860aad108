//! Plots which probes were served over time, with one row for the service and one for each node. Each row shows
//! kept-open connections above new ones. Served probes are a thin line, and unserved probes a full bar.

use super::timeline::Timeline;
use crate::records::recorded::Recorded;
use crate::report::draw::{Color, Font, Plot, Side};
use checker::history::observed::Connection;
use std::collections::BTreeSet;

const LANE: i32 = 11;
const ROW: i32 = 2 * LANE + 6;

/// The outcome of the probes in one bin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bin {
    NoProbes,
    Served,
    Partly,
    NotServed,
}

pub(super) fn draw(recorded: &Recorded, time: &Timeline) -> Plot {
    let nodes: BTreeSet<&str> = recorded.probes.iter().map(|p| p.node.as_str()).collect();
    let rows: Vec<Option<&str>> = [None]
        .into_iter()
        .chain(nodes.into_iter().map(Some))
        .collect();
    let title =
        "Probes served over time: the service and each node, kept connections above new ones";
    let key = [
        ("served", Color::Green),
        ("partly", Color::Amber),
        ("not served", Color::Red),
    ];
    let height = rows.len() as i32 * ROW;
    time.time_plot("availability", title, height, &key, |canvas| {
        let (left, right) = (canvas.frame.left, canvas.frame.right);
        for (row, node) in rows.iter().enumerate() {
            let y = canvas.frame.top + row as i32 * ROW;
            let name = node.unwrap_or("service");
            canvas.label(name, (left - 42, y + ROW / 2), Font::NAME, Side::Right);
            canvas.line((left - 82, y + ROW), (right, y + ROW), Color::Grid);
            let lanes = [(Connection::Kept, "kept"), (Connection::New, "new")];
            for (lane, (connection, name)) in lanes.into_iter().enumerate() {
                let y = y + 3 + lane as i32 * LANE;
                let middle = y + LANE / 2;
                let small = Font::SMALL.size(10.0);
                canvas.label(name, (left - 8, middle), small, Side::Right);
                let counts = time.served(recorded, |probe| {
                    probe.connection == connection && node.is_none_or(|node| probe.node == node)
                });
                let bins = Vec::from_iter(counts.into_iter().map(bin));
                for (x, bin) in time.merge_bins(&bins) {
                    let (y, color) = match bin {
                        Bin::NoProbes => continue,
                        Bin::Served => ((middle - 1, middle + 1), Color::Green),
                        Bin::Partly => ((y + 2, y + LANE - 3), Color::Amber),
                        Bin::NotServed => ((y, y + LANE - 1), Color::Red),
                    };
                    canvas.bar(x, y, color, 1.0);
                }
            }
        }
    })
}

fn bin(served_and_total: (u32, u32)) -> Bin {
    match served_and_total {
        (_, 0) => Bin::NoProbes,
        (served, all) if served == all => Bin::Served,
        (0, _) => Bin::NotServed,
        _ => Bin::Partly,
    }
}
