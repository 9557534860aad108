//! A YAML document as a tree whose nodes know their positions.

use super::events::{Event, Events, Kind};
use super::renamed::Renamed;
use std::collections::HashMap;
use std::rc::Rc;

#[derive(Clone)]
pub struct Node {
    pub content: Content,
    /// Line and column, counted from 1. An alias has the position of its anchor.
    pub position: (usize, usize),
    /// For a scalar, the byte offset of its end.
    pub end: usize,
}

#[derive(Clone)]
pub enum Content {
    /// Only a plain (unquoted) scalar can be a number, a boolean or null.
    Scalar {
        text: String,
        is_plain: bool,
    },
    List(Rc<[Node]>),
    /// Keys and values, alternating.
    Map(Rc<[Node]>),
}

impl Node {
    /// Returns the root, or `None` for an empty document. The text must be within the [limits](super::limits).
    pub fn parse(text: &str) -> Option<Self> {
        let mut anchors: HashMap<Vec<u8>, Self> = HashMap::new();
        // The start event and the children of each list or map that has not ended yet.
        let mut open: Vec<(Event, Vec<Self>)> = Vec::new();
        for event in Events::new(text) {
            let (event, children) = match event.kind {
                Kind::Boundary => continue,
                Kind::List | Kind::Map => {
                    open.push((event, Vec::new()));
                    continue;
                }
                Kind::Close => open.pop()?,
                Kind::Scalar { .. } | Kind::Alias => (event, Vec::new()),
            };
            let (position, end) = (event.position, event.end);
            let at = |content| Self {
                content,
                position,
                end,
            };
            let node = match event.kind {
                Kind::Scalar { text, is_plain } => at(Content::Scalar { text, is_plain }),
                Kind::List => at(Content::List(children.into())),
                Kind::Map => at(Content::Map(children.into())),
                _ => anchors.get(event.anchor.as_ref()?)?.clone(),
            };
            anchors.extend(event.anchor.map(|anchor| (anchor, node.clone())));
            match open.last_mut() {
                Some((_, siblings)) => siblings.push(node),
                None => return Some(node),
            }
        }
        None
    }

    /// Returns the text of a scalar.
    pub fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Scalar { text, .. } => Some(text),
            _ => None,
        }
    }

    /// Returns the node at a path such as `tests[2].settings.sync`. Keys may contain dots, and a renamed key matches
    /// under both of its names.
    pub fn find(&self, path: &str, renamed: Renamed) -> Option<&Self> {
        if path.is_empty() {
            return Some(self);
        }
        match &self.content {
            Content::Scalar { .. } => None,
            Content::List(items) => {
                let (index, rest) = path.strip_prefix('[')?.split_once(']')?;
                items
                    .get(index.parse::<usize>().ok()?)?
                    .find(strip_separator(rest)?, renamed)
            }
            Content::Map(children) => children.as_chunks().0.iter().find_map(|[key, value]| {
                let key = key.text()?;
                let mut names = std::iter::once(key).chain(renamed.other_name(key));
                names.find_map(|name| {
                    value.find(strip_separator(path.strip_prefix(name)?)?, renamed)
                })
            }),
        }
    }
}

/// Strips the separator from `rest`, the text after a path segment. Returns `None` if the segment has not ended there.
fn strip_separator(rest: &str) -> Option<&str> {
    if rest.is_empty() || rest.starts_with('[') {
        Some(rest)
    } else {
        rest.strip_prefix('.')
    }
}
