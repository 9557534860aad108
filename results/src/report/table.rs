//! Renders the results of a run for a terminal.

use super::plots::Plots;
use super::run;
use crate::analysis::measure::Results;

/// Renders the summary: the verdict, the key metrics, any problems, the recovery by kind of fault, and what was not
/// exercised.
pub fn summary(results: &Results, colour: bool) -> String {
    run::document(results, &Plots::default(), "").terminal(colour)
}

/// Renders a table with the recovery from each fault.
pub fn faults(results: &Results) -> String {
    run::fault_by_fault(results).terminal()
}
