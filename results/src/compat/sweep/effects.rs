//! Estimates the effect of each setting on recovery, by pairing the rounds of cells that differ only in that setting.

use crate::analysis::trials::Effect;
use crate::records::sweep::{Cell, Measure, Scenario, Sweep};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CellEffect {
    pub scenario: Scenario,
    /// The other settings that the sweep varies, which both cells share.
    pub held: BTreeMap<String, String>,
    #[serde(flatten)]
    pub effect: Effect,
}

/// Compares each value with the first value of its setting.
pub fn effects(sweep: &Sweep) -> Vec<CellEffect> {
    let settings = sweep
        .cells
        .iter()
        .flat_map(|cell| cell.settings.keys().map(move |name| (cell, name)));
    settings
        .filter_map(|(cell, name)| effect(sweep, cell, name))
        .collect()
}

fn effect(sweep: &Sweep, cell: &Cell, name: &str) -> Option<CellEffect> {
    let others = |cell: &Cell| {
        let mut others = cell.settings.clone();
        others.remove(name).map(|_| others)
    };
    let (scenario, held) = (cell.scenario, others(cell)?);
    let is_matching =
        |other: &&Cell| other.scenario == scenario && others(other).as_ref() == Some(&held);
    let base = sweep
        .cells
        .iter()
        .find(is_matching)
        .filter(|base| base.number != cell.number)?;
    let (measure, resolution) = if scenario.takes_service() {
        (Measure::Service, sweep.probe_ms)
    } else {
        (Measure::Restart, sweep.sample_ms)
    };
    let pairs = sweep.repeats_of(base.number).filter_map(|base_run| {
        let other_run = sweep
            .repeats_of(cell.number)
            .find(|other_run| other_run.number == base_run.number)?;
        base_run.mean_ms(measure).zip(other_run.mean_ms(measure))
    });
    let what = [name, &base.settings[name], &cell.settings[name]];
    let effect = Effect::estimate(what, "recovery_ms", &Vec::from_iter(pairs), resolution)?;
    Some(CellEffect {
        scenario,
        held,
        effect,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::sweep::{Recovered, Repeat, WaitTime};

    #[test]
    fn only_cells_that_differ_in_one_setting_are_compared() {
        let mut sweep = Sweep::default();
        for (cell, (every, idle)) in (1..).zip([(1, 1), (1, 2), (5, 1), (5, 2)]) {
            let settings = [("every", every), ("idle", idle)]
                .map(|(name, value)| (name.to_owned(), value.to_string()));
            sweep.cells.push(Cell {
                number: cell,
                scenario: Scenario::KillAll,
                settings: settings.into(),
                interval: None,
                durability: None,
                wanted: 4,
            });
            sweep.repeats.extend((1..=4).map(|number| {
                // The machine gets slower from round to round.
                let service = Some(WaitTime::Ms(f64::from(100 * every + 300 * number)));
                Repeat {
                    cell,
                    number,
                    recoveries: vec![Recovered {
                        service,
                        ..Recovered::default()
                    }],
                    ..Repeat::default()
                }
            }));
        }
        let found = effects(&sweep);
        let found = Vec::from_iter(found.iter().map(|cell_effect| {
            (
                &*cell_effect.effect.of,
                cell_effect.effect.difference,
                cell_effect.effect.differs(),
            )
        }));
        let (idle, every) = (("idle", 0.0, false), ("every", 400.0, true));
        assert_eq!(found, [idle, every, every, idle]);
    }
}
