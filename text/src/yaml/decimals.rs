//! Keeps the digits of a decimal where a file expects text. YAML would read the release `3.10` as the number 3.1.

use super::tree::{Content, Node};
use std::collections::BTreeSet;
use std::ops::Range;

/// The fields whose values, at any depth, are passed to a store as text: its settings, and the commands that start it.
const TEXT_FIELDS: [&str; 11] = [
    "settings",
    "vary",
    "with",
    "release",
    "start",
    "prepare",
    "entrypoint",
    "environment",
    "helpers",
    "program",
    "command",
];

/// Returns the document with quotes around each decimal in such a field that would change if it were read as a number.
pub fn quote(document: &str) -> String {
    // An alias leads to the same scalar again.
    let mut decimals = BTreeSet::new();
    if let Some(root) = Node::parse(document) {
        collect(&root, false, &mut |range| {
            decimals.insert((range.start, range.end));
        });
    }
    let mut quoted = document.to_owned();
    for (start, end) in decimals.into_iter().rev() {
        quoted.insert(end, '"');
        quoted.insert(start, '"');
    }
    quoted
}

/// Reports the byte range of each decimal that needs quotes.
fn collect(node: &Node, is_text: bool, report: &mut dyn FnMut(Range<usize>)) {
    match &node.content {
        Content::Scalar { text, is_plain } => {
            if is_text && *is_plain && changes_as_number(text) {
                report(node.end - text.len()..node.end);
            }
        }
        Content::List(items) => items.iter().for_each(|item| collect(item, is_text, report)),
        Content::Map(children) => {
            for [key, value] in children.as_chunks().0 {
                let is_text_field = key.text().is_some_and(|key| TEXT_FIELDS.contains(&key));
                collect(value, is_text || is_text_field, report);
            }
        }
    }
}

/// A number with an exponent, such as `1.5e3`, is meant as a count, and is not a decimal here.
fn changes_as_number(text: &str) -> bool {
    let is_decimal = text.contains('.') && !text.contains(['e', 'E']);
    is_decimal
        && text
            .parse::<f64>()
            .is_ok_and(|number| number.to_string() != text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_decimals_that_a_text_field_would_lose_get_quotes() {
        for (document, expected) in [
            (
                "settings: {é: 3.10, b: 0.5, c: '1.0', d: 1.0e3}",
                r#"settings: {é: "3.10", b: 0.5, c: '1.0', d: 1.0e3}"#,
            ),
            (
                "\u{feff}# →\r\nvary:\r\n  a: [&v 1.0, *v] # 2.0",
                "\u{feff}# →\r\nvary:\r\n  a: [&v \"1.0\", *v] # 2.0",
            ),
            (
                "start:\n- 2.50  \n- 7\nratio: 0.50",
                "start:\n- \"2.50\"  \n- 7\nratio: 0.50",
            ),
        ] {
            assert_eq!(quote(document), expected);
        }
    }
}
