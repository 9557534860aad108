//! Determines which faults each shipped store supports, by the same rules as a run.

use nemesis::{Capabilities, FaultKind};
use std::sync::Arc;
use systems::System;
use systems::described::{Described, shipped};
use systems::registry::Options;

/// The faults that depend on a store's description. The others depend only on the environment.
const FAULTS: [FaultKind; 8] = [
    FaultKind::Lag,
    FaultKind::Transfer,
    FaultKind::Members,
    FaultKind::Wipe,
    FaultKind::Join,
    FaultKind::LoseEverything,
    FaultKind::Maintenance,
    FaultKind::ClientClock,
];

/// Returns each store with those of [`FAULTS`] that it supports on three nodes in `netns`. Nothing has to be installed.
pub(super) fn by_system() -> Vec<(&'static str, Vec<FaultKind>)> {
    let netns = Capabilities {
        name: "netns".into(),
        nodes: 3,
        cuts: true,
        no_shapes: None,
        reboots: false,
        no_clocks: None,
        no_disks: None,
    };
    // A run gives strata an archive if a fault needs one.
    let archiving = Options {
        settings: [("archive".into(), "folder".into())].into(),
        ..Options::default()
    };
    let described = shipped::all().iter().map(|description| {
        Described::uninstalled(description, &Default::default())
            .map(|system| Arc::new(system) as Arc<dyn System>)
    });
    let all = std::iter::once(systems::by_name(systems::strata::NAME, archiving))
        .chain(described)
        .flatten();
    all.map(|system| {
        (
            system.name(),
            nemesis::available(&FAULTS, &netns, system.as_ref()).0,
        )
    })
    .collect()
}

/// Renders [`by_system`] as a Markdown table with aligned columns.
pub(super) fn table() -> String {
    let mut table = tabled::builder::Builder::default();
    table.push_record(std::iter::once("system").chain(FAULTS.map(FaultKind::name)));
    for (name, supported) in by_system() {
        let marks = FAULTS.map(|kind| if supported.contains(&kind) { "yes" } else { "" });
        table.push_record(std::iter::once(name).chain(marks));
    }
    table
        .build()
        .with(tabled::settings::Style::markdown())
        .to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_table_in_the_docs_matches_the_descriptions() {
        assert_eq!(
            super::by_system().len(),
            1 + systems::described::shipped::all().len()
        );
        let (docs, table) = (
            include_str!("../../../../../docs/systems.md"),
            super::table(),
        );
        assert!(
            docs.contains(&table),
            "put this into docs/systems.md:\n{table}"
        );
    }
}
