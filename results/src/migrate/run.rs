//! The record of a run from a release that stored its deviations and its missing faults as sentences.

use crate::records::recorded::{Deviation, Run};

/// Moves the facts that were stored among the sentences of `not_exercised` into their fields.
pub fn run(run: &mut Run) {
    for sentence in std::mem::take(&mut run.not_exercised) {
        let after = |prefix: &str| sentence.strip_prefix(prefix)?.strip_suffix('.');
        if let Some(kinds) = after("Faults: none of these was planned: ") {
            run.unplanned_faults = kinds.split(", ").map(str::to_owned).collect();
            continue;
        }
        if let Some(list) = after("The store's own defaults were replaced by ")
            && let Some(deviations) = deviations(list)
        {
            run.deviations = deviations;
            continue;
        }
        // The report still shows this sentence, because it has the reason.
        if let Some((kind, _)) = after("Fault ").and_then(|rest| rest.split_once(": "))
            && !run.unavailable_faults.iter().any(|known| known == kind)
        {
            run.unavailable_faults.push(kind.to_owned());
        }
        run.not_exercised.push(sentence);
    }
}

/// Parses a list such as `a=1 (stock: 2), b='x y' (stock: z)`.
fn deviations(list: &str) -> Option<Vec<Deviation>> {
    let unquote = |word: &str| Some(text::shell::split(word)?.concat());
    let parse = |item: &str| {
        let (key, values) = item.split_once('=')?;
        let (value, stock) = values.split_once(" (stock: ")?;
        Some(Deviation {
            key: key.to_owned(),
            value: unquote(value)?,
            stock: unquote(stock)?,
        })
    };
    list.strip_suffix(')')?.split("), ").map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_facts_in_stored_sentences_become_fields() {
        let replaced = "The store's own defaults were replaced by retention=trailing=100 (stock: trailing=500), save='60 1' (stock: '').";
        let sentences = [
            "Faults: none of these was planned: pause, lag.",
            "Fault lag: no log.",
            replaced,
        ];
        let mut stored = Run {
            not_exercised: sentences.map(String::from).into(),
            ..Run::default()
        };
        // The second call must change nothing.
        for _ in 0..2 {
            run(&mut stored);
            assert_eq!(stored.unplanned_faults, ["pause", "lag"]);
            assert_eq!(stored.unavailable_faults, ["lag"]);
            assert_eq!(stored.not_exercised, ["Fault lag: no log."]);
            let deviations = stored.deviations.iter();
            let deviations =
                Vec::from_iter(deviations.map(|each| [&*each.key, &each.value, &each.stock]));
            assert_eq!(
                deviations,
                [
                    ["retention", "trailing=100", "trailing=500"],
                    ["save", "60 1", ""]
                ]
            );
        }
    }
}
