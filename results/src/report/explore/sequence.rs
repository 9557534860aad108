//! Draws the store's file operations in the order in which they were seen, with the outcome of each action at each point.

use super::phase_names;
use crate::analysis::explore::Summary;
use crate::records::explore::{SiteCoverage, Tally};
use crate::report::document::Block;
use itertools::Itertools;
use maud::{Html, html};

/// The order of the columns, and what each action does. Actions of a later release follow these.
const ACTIONS: [(&str, &str); 26] = [
    ("kill", "kills the server"),
    ("power-loss", "cuts the power of its node"),
    ("power-loss-all", "cuts the power of all nodes"),
    (
        "torn-write",
        "cuts the power and keeps a part of the unsynced data",
    ),
    ("eio", "fails the operation with EIO"),
    ("enospc", "fails the operation with ENOSPC"),
    ("delay", "delays the operation"),
    ("kill-sender", "kills the leader during a catch-up"),
    ("cut-link", "partitions the follower during its catch-up"),
    (
        "hold-link",
        "holds the leader's packets until another server leads",
    ),
    (
        "witness-kill",
        "kills a server that is then the only holder of some acknowledged writes",
    ),
    ("witness-power-loss", "cuts the power of such a server"),
    (
        "witness-torn-write",
        "does the same, and keeps a part of the unsynced data",
    ),
    (
        "witness-eio",
        "fails an operation of such a server with EIO",
    ),
    ("hold", "holds the operation while other steps run"),
    ("hold-request", "does the same with a request to the bucket"),
    (
        "hold-response",
        "holds the response to a write, and then loses it",
    ),
    ("hold-upload", "holds a write until all disks are lost"),
    ("server-error", "responds with 500"),
    ("upload-timeout", "responds with 400"),
    (
        "conflict",
        "responds with 409, which S3 only does beside another request for the same key",
    ),
    ("error-in-200", "responds with 200 and an error document"),
    ("throttle", "responds to all requests of the node with 503"),
    ("cut-body", "breaks the connection during the response"),
    (
        "late-effect",
        "resets the connection, and applies the write later",
    ),
    ("reset", "applies the write, and resets the connection"),
];

pub(super) fn draw(summary: &Summary) -> Option<Block> {
    summary.sites.first()?;
    let groups = phase_names(summary).flat_map(|phase| {
        let sites = || summary.sites.iter().filter(|site| site.site.phase == phase);
        let roles = sites().map(|coverage| &coverage.site.role).unique();
        Vec::from_iter(roles.map(|role| {
            let sites = Vec::from_iter(sites().filter(|coverage| coverage.site.role == *role));
            (format!("{phase}, {role}"), sites)
        }))
    });
    let markup = html! {
        style { (Html::from_already_escaped_const(include_str!("sequence.css"))) }
        (legend())
        @for (title, sites) in groups { (group(&title, &sites)) }
    };
    Some(Block::Drawn(markup, Vec::new()))
}

fn legend() -> Html {
    let example = |tried, survived, failed| {
        Some(Tally {
            tried,
            survived,
            failed,
        })
    };
    let entries = [
        (example(3, 3, 0), "survived all 3 injections"),
        (example(3, 2, 0), "survived 2 of 3; the other is undecided"),
        (example(3, 2, 1), "a violation is attributed to 1 of 3"),
        (example(1, 0, 0), "tried once, undecided"),
        (example(0, 0, 0), "never reached with this action"),
        (None, "blank: the action does not apply"),
    ];
    html! {
        p.lead { "File operations in the order in which they were first seen. A fault can hit before or after each." }
        ul.legend { @for (tally, meaning) in entries { li { (cell(tally.as_ref())) " " (meaning) } } }
        details {
            summary { "What the actions do" }
            ul { @for (name, meaning) in ACTIONS { li { code { (name) } " " (meaning) } } }
        }
    }
}

/// Splits a point into its side and its operation, as `before` and `sync log`.
fn split(coverage: &SiteCoverage) -> (&str, &str) {
    let point = &coverage.site.point;
    point.split_once(' ').unwrap_or(("", point))
}

/// Draws the sites of one phase and role.
fn group(title: &str, sites: &[&SiteCoverage]) -> Html {
    let operations = sites.iter().map(|coverage| split(coverage).1).unique();
    let rank = |action: &&String| {
        ACTIONS
            .iter()
            .take_while(|(name, _)| name != action)
            .count()
    };
    let actions = sites.iter().flat_map(|coverage| coverage.actions.keys());
    let actions = Vec::from_iter(actions.unique().sorted_by_key(rank));
    if actions.is_empty() {
        return html! { details.observed {
            summary { strong { (title) } ": only observed, nothing is injected" }
            ol { @for operation in operations { li { code { (operation) } } } }
        } };
    }
    html! {
        h3 { (title) }
        table.sequence {
            thead { tr {
                th.operation { "operation" } th.side { "point" }
                @for action in &actions { th scope="col" { span { (action) } } }
            } }
            @for (number, operation) in (1..).zip(operations) {
                @let points = sites.iter().filter(|coverage| split(coverage).1 == operation);
                @let points = Vec::from_iter(points.sorted_by_key(|coverage| split(coverage).0 != "before"));
                tbody { @for (position, coverage) in points.iter().enumerate() { tr {
                    @if position == 0 {
                        th.operation scope="rowgroup" rowspan=(points.len()) { small { (number) } " " code { (operation) } }
                    }
                    th.side scope="row" { (split(coverage).0) }
                    @for action in &actions { td { (cell(coverage.actions.get(*action))) } }
                } } }
            }
        }
    }
}

/// Draws the outcome of one action at one point. Each state has its own symbol as well as a colour.
fn cell(tally: Option<&Tally>) -> Html {
    let Some(tally) = tally else {
        return html! { span.cell {} };
    };
    let (class, sign, count) = match *tally {
        Tally { tried: 0, .. } => {
            return html! { span.cell.unreached title="never reached" { "○" } };
        }
        Tally { failed: 1.., .. } => ("failed", "✗", tally.failed),
        Tally { survived: 1.., .. } => ("survived", "✓", tally.survived),
        _ => ("undecided", "?", tally.tried),
    };
    let title = format!(
        "{} tried: {} survived, {} failed, {} undecided",
        tally.tried,
        tally.survived,
        tally.failed,
        tally.undecided()
    );
    html! {
        span.cell.(class) title=(title) { (sign) (count) @if count < tally.tried { wbr; "/" (tally.tried) } }
    }
}
