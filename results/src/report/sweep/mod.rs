//! Reports of sweeps.

mod backups;
mod document;
pub(crate) mod wording;

use crate::sweep::{Findings, Sweep};
pub use document::{document, document_with_buckets};

pub fn page(sweep: &Sweep, findings: &Findings) -> String {
    document(sweep, findings).html()
}

pub fn text(sweep: &Sweep, findings: &Findings) -> String {
    document(sweep, findings).terminal(false)
}

pub fn markdown(sweep: &Sweep, findings: &Findings) -> String {
    document(sweep, findings).markdown()
}

#[cfg(test)]
mod tests;
