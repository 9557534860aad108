//! Rejects documents that would take too much time or memory to parse. The limits are listed in docs/spec.md.
//!
//! The limits apply to the size after expanding all aliases. That size is computed in one pass that expands nothing and
//! stops as soon as a limit is exceeded.

use super::events::{Events, Kind};
use std::collections::HashMap;

/// Maximum nesting of lists and maps. The parser's time per token grows with the depth.
const MAX_DEPTH: usize = 100;
/// Maximum number of scalars, lists and maps. Each takes about 200 bytes while the document is read.
const MAX_VALUES: usize = 500_000;
/// Maximum total length of scalars and tags.
const MAX_BYTES: usize = 16 << 20;
/// Maximum number of `%TAG` directives. The parser compares each with all earlier ones.
const MAX_DIRECTIVES: usize = 100;

/// Line and column, if known, and the problem.
type Rejection = (Option<(usize, usize)>, String);

#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
    depth: usize,
}

/// A list or map that has not ended yet.
struct OpenCollection {
    /// Index of its anchor.
    anchor: Option<usize>,
    /// Size of the document before it.
    before: Size,
    /// Depth of its deepest child.
    depth: usize,
}

struct Anchor {
    /// None until the value has ended.
    size: Option<Size>,
    is_redefinition: bool,
}

pub fn check(text: &str) -> Result<(), Rejection> {
    if let Some(index) = text.lines().position(|line| line.starts_with("<<<<<<< ")) {
        return Err((
            Some((index + 1, 1)),
            "an unresolved merge conflict begins here".into(),
        ));
    }
    if text.matches("%TAG").count() > MAX_DIRECTIVES {
        return Err((None, format!("more than {MAX_DIRECTIVES} %TAG directives")));
    }
    let mut total = Size::default();
    let mut open: Vec<OpenCollection> = Vec::new();
    let mut anchors: Vec<Anchor> = Vec::new();
    let mut names: HashMap<Vec<u8>, usize> = HashMap::new();
    // The first alias of a redefined anchor, and the index of that anchor.
    let mut ambiguous: Option<(usize, (usize, usize))> = None;
    for event in Events::new(text) {
        let refuse = |problem: String| Err((Some(event.position), problem));
        let event_size = Size {
            values: 1,
            bytes: event.bytes,
            depth: 0,
        };
        let mut define = |name: Option<Vec<u8>>, size| {
            let is_redefinition = names.insert(name?, anchors.len()).is_some();
            anchors.push(Anchor {
                size,
                is_redefinition,
            });
            Some(anchors.len() - 1)
        };
        let added = match event.kind {
            Kind::Boundary => continue,
            Kind::Scalar { .. } => {
                define(event.anchor, Some(event_size));
                event_size
            }
            Kind::List | Kind::Map => {
                open.push(OpenCollection {
                    anchor: define(event.anchor, None),
                    before: total,
                    depth: 0,
                });
                event_size
            }
            Kind::Close => {
                let Some(closed) = open.pop() else { continue };
                let depth = closed.depth + 1;
                if let Some(index) = closed.anchor {
                    anchors[index].size = Some(Size {
                        values: total.values - closed.before.values,
                        bytes: total.bytes - closed.before.bytes,
                        depth,
                    });
                }
                Size {
                    depth,
                    ..Size::default()
                }
            }
            Kind::Alias => {
                // The deserializer stops at an unknown anchor too, and reports it.
                let Some(&index) = event.anchor.and_then(|name| names.get(&name)) else {
                    break;
                };
                if anchors[index].is_redefinition && ambiguous.is_none_or(|(i, _)| index < i) {
                    ambiguous = Some((index, event.position));
                }
                match anchors[index].size {
                    Some(size) => size,
                    None => return refuse("an alias refers to a value that contains it".into()),
                }
            }
        };
        total.values += added.values;
        total.bytes += added.bytes;
        if let Some(parent) = open.last_mut() {
            parent.depth = parent.depth.max(added.depth);
        }
        if open.len() + added.depth > MAX_DEPTH {
            return refuse(format!(
                "lists and maps are nested more than {MAX_DEPTH} levels deep"
            ));
        }
        if total.values > MAX_VALUES {
            return refuse(format!(
                "more than {MAX_VALUES} values, counting every alias as a copy"
            ));
        }
        if total.bytes > MAX_BYTES {
            return refuse(format!(
                "more than {} MiB of text, counting every alias as a copy",
                MAX_BYTES >> 20
            ));
        }
    }
    // `serde_yaml` gives a redefined anchor the same id as the anchor after it, so this alias would yield the wrong value.
    match ambiguous {
        Some((index, position)) if index + 1 < anchors.len() => Err((
            Some(position),
            "this alias refers to an anchor that is defined twice; rename one of them".into(),
        )),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::yaml::parse;
    use serde_yaml::Value;

    fn read(text: &str) -> Result<Value, String> {
        parse(text, "a.yaml").map_err(|error| error.to_string())
    }

    #[track_caller]
    fn assert_refused(text: &str, problem: &str) {
        let error = read(text).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }

    #[test]
    fn deep_nesting_is_refused_in_every_syntax() {
        for level in ["[", "{a: ", "[\n", "- ", "? ", "[{\"]\": ", "[ # ]\n"] {
            assert_refused(&level.repeat(200_000), "more than 100 levels");
        }
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(read(&nested(100)).is_ok());
        assert_refused(&nested(101), "a.yaml:1:101: lists and maps are nested");
        assert_refused(&format!("a\n---\n{}", nested(200_000)), "100 levels");
        let (open, close) = ("[".repeat(60), "]".repeat(60));
        let by_alias = format!("a: &a {}\nb: {open}*a{close}", nested(60));
        assert_refused(&by_alias, "a.yaml:2:64: lists and maps are nested");
    }

    #[test]
    fn brackets_in_text_are_not_nesting() {
        let many = "[{".repeat(500);
        let text = format!("a: '{many}'\nb: |\n  {many}\nc: x{many} # {many}");
        assert!(read(&text).is_ok());
    }

    #[test]
    fn aliases_count_as_copies() {
        let (long, aliases) = ("x".repeat(100_000), "*a,".repeat(30_000));
        for value in [long.clone(), format!("[{long}]"), format!("!{long} x")] {
            assert_refused(&format!("a: &a {value}\nb: [{aliases}]"), "16 MiB");
        }
        let mut doubling = "a0: &a0 []\n".to_owned();
        for i in 0..60 {
            doubling += &format!("a{0}: &a{0} [*a{i}, *a{i}]\n", i + 1);
        }
        assert_refused(&doubling, "more than 500000 values");
        assert_refused("&a [x, *a]", "contains it");
        assert_refused("[*a]", "unknown anchor");
        assert_eq!(read("[&a [x], *a]"), read("[[x], [x]]"));
    }

    #[test]
    fn tag_directives_cannot_multiply_the_work() {
        let (prefix, tagged) = ("x".repeat(100_000), "!a!b x,".repeat(30_000));
        assert_refused(&format!("%TAG !a! {prefix}\n---\n[{tagged}]"), "16 MiB");
        let many = String::from_iter((0..1000).map(|i| format!("%TAG !a{i}! x\n")));
        assert_refused(&(many + "---\na"), "%TAG");
    }

    #[test]
    fn an_alias_never_yields_the_value_of_another_anchor() {
        assert_refused("[&a 1, &a 2, *a, &b 3]", "defined twice");
        assert_eq!(read("[&a 1, *a, &a 2, *a]"), read("[1, 1, 2, 2]"));
        assert_eq!(read("[&a 1, &a 2, &b 3, *b]"), read("[1, 2, 3, 3]"));
    }
}
