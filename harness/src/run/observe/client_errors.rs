//! Counts the distinct errors that clients and probes saw, for the report.

use crate::run::checks::server_logs::mask_numbers;
use checker::{History, Phase};
use itertools::Itertools;
use results::Run;
use results::diagnosis::ClientError;
use results::observe::Probe;
use std::cmp::Reverse;
use std::collections::HashMap;

/// Maximum number of distinct errors that are kept. Further ones are counted together.
const MAX_DISTINCT: usize = 100;
const MAX_CHARS: usize = 300;
const OTHERS: &str = "(further distinct errors)";

/// Returns the errors, the most frequent first. Errors that differ only in numbers are grouped under their first
/// occurrence.
pub fn count(run: &Run, history: &History, probes: &[Probe]) -> Vec<ClientError> {
    let client_errors = history
        .events
        .iter()
        .filter_map(|event| match &event.phase {
            Phase::Fail(reason) | Phase::Info(reason) => Some((
                event.time,
                &*reason.0,
                run.node_of_process(event.process.0),
                false,
            )),
            _ => None,
        });
    let probe_errors = probes.iter().filter_map(|probe| {
        Some((
            probe.done,
            probe.error.as_deref()?,
            Some(probe.node.as_str()),
            true,
        ))
    });
    let mut errors: HashMap<String, ClientError> = HashMap::new();
    for (time, mut text, node, is_probe) in client_errors
        .chain(probe_errors)
        .sorted_by_key(|(time, ..)| *time)
    {
        let mut pattern = pattern(text);
        if errors.len() >= MAX_DISTINCT && !errors.contains_key(&pattern) {
            (pattern, text) = (OTHERS.into(), OTHERS);
        }
        let error = errors.entry(pattern).or_insert_with(|| {
            ClientError::new(text::shown::abbreviate(text, MAX_CHARS).into_owned(), time)
        });
        error.note(time, node, is_probe);
    }
    let errors = errors.into_values();
    errors
        .sorted_by_key(|error| {
            (
                Reverse(error.operations + error.probes),
                error.error.clone(),
            )
        })
        .collect()
}

/// Masks all numbers except an HTTP status, which distinguishes errors.
fn pattern(error: &str) -> String {
    let error = text::shown::abbreviate(error, MAX_CHARS);
    let status = error
        .split_once("status ")
        .and_then(|(_, rest)| rest.get(..3));
    format!("{}{}", status.unwrap_or_default(), mask_numbers(&error))
}

#[cfg(test)]
mod tests {
    use super::*;
    use results::observe::Connection;

    #[test]
    fn a_rare_error_is_not_crowded_out_by_errors_that_differ_in_numbers() {
        let probe = |(time, error): (usize, String)| Probe {
            intended: 0,
            sent: 0,
            done: time as u64,
            node: "n2".into(),
            connection: Connection::New,
            write: false,
            ok: false,
            error: Some(error),
        };
        let timeouts = (0..500).map(|index| format!("timeout at index {index}"));
        let rare = std::iter::repeat_n("status 500 database disk image is malformed".to_owned(), 7);
        let errors = timeouts
            .chain(rare)
            .chain(["status 503".into(), "status 504".into()]);
        let probes = Vec::from_iter(errors.enumerate().map(probe));
        let errors = count(&Run::default(), &History::default(), &probes);
        let counts = Vec::from_iter(
            errors
                .iter()
                .map(|error| (error.error.as_str(), error.probes)),
        );
        let expected = [
            ("timeout at index 0", 500),
            ("status 500 database disk image is malformed", 7),
            ("status 503", 1),
            ("status 504", 1),
        ];
        assert_eq!(counts, expected);
    }
}
