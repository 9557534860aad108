//! Crash points: names for the moments before and after each operation that changes a file or a directory.
//!
//! A name consists of the side, the operation and its masked paths, as in `after rename snap/*.tmp -> snap/*.db`. It
//! includes no threads, offsets or sizes, so it is the same in every run. `mask` hides the parts of a path that vary,
//! `trace` records what has happened, and `gate` freezes the disk at a point.

pub(crate) mod gate;
mod mask;
pub(crate) mod request;
pub(crate) mod trace;

use request::RequestKind;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Separates the two paths of a rename or a link.
const ARROW: &str = " -> ";
/// Stands for all paths of an operation. No masked path equals it.
const ANY_PATH: &str = "**";

/// The moment before or after a file operation. It is parsed from its name, and displayed as its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Point {
    masked_paths: String,
    kind: OperationKind,
    side: Side,
}

/// The error for a string that is not the name of a [`Point`].
#[derive(Debug, thiserror::Error)]
#[error("`{name}` is not a crash point: {problem}")]
pub struct ParsePointError {
    name: String,
    problem: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Side {
    Before,
    After,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum OperationKind {
    Create,
    Mkdir,
    Write,
    Sync,
    SyncDir,
    Truncate,
    Fallocate,
    Rename,
    Link,
    Unlink,
    Rmdir,
    Xattr,
    /// The entry of a function. No disk passes it.
    Call,
    Request(RequestKind),
}

impl Side {
    const ALL: [Self; 2] = [Self::Before, Self::After];

    fn name(self) -> &'static str {
        match self {
            Self::Before => "before",
            Self::After => "after",
        }
    }
}

impl OperationKind {
    const ALL: [Self; 13] = [
        Self::Create,
        Self::Mkdir,
        Self::Write,
        Self::Sync,
        Self::SyncDir,
        Self::Truncate,
        Self::Fallocate,
        Self::Rename,
        Self::Link,
        Self::Unlink,
        Self::Rmdir,
        Self::Xattr,
        Self::Call,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Mkdir => "mkdir",
            Self::Write => "write",
            Self::Sync => "sync",
            Self::SyncDir => "sync-dir",
            Self::Truncate => "truncate",
            Self::Fallocate => "fallocate",
            Self::Rename => "rename",
            Self::Link => "link",
            Self::Unlink => "unlink",
            Self::Rmdir => "rmdir",
            Self::Xattr => "xattr",
            Self::Call => "call",
            Self::Request(kind) => kind.name(),
        }
    }
}

impl Point {
    /// Returns the point at the entry of a function, whose name is `before call NAME`.
    pub fn at_function(name: &str) -> Self {
        Self {
            masked_paths: name.to_owned(),
            kind: OperationKind::Call,
            side: Side::Before,
        }
    }

    /// Returns the name of its function, unless it is at a file operation.
    pub fn function(&self) -> Option<&str> {
        (self.kind == OperationKind::Call).then_some(&self.masked_paths)
    }

    /// Returns whether the operation has yet to happen at this point.
    pub fn is_before(&self) -> bool {
        self.side == Side::Before
    }

    /// Returns the point before the same operation.
    pub fn before(&self) -> Self {
        Self {
            side: Side::Before,
            ..self.clone()
        }
    }

    /// Returns whether it stands for its operation on any file, as `before sync **` does.
    pub fn has_any_path(&self) -> bool {
        self.masked_paths == ANY_PATH
    }

    /// Returns the name of its operation, such as `rename` or `sync-dir`.
    pub fn operation(&self) -> &'static str {
        self.kind.name()
    }
}

impl FromStr for Point {
    type Err = ParsePointError;

    /// Parses a name. Its paths are masked, so `wal/17.log` means the same as `wal/*.log`.
    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let error = |problem: &str| ParsePointError {
            name: name.to_owned(),
            problem: problem.to_owned(),
        };
        let mut tokens = name.splitn(3, ' ');
        let (side, kind) = (tokens.next(), tokens.next());
        let paths = tokens.next().unwrap_or_default();
        let side = (Side::ALL.into_iter())
            .find(|known| Some(known.name()) == side)
            .ok_or_else(|| error("it must start with `before` or `after`"))?;
        let requests = RequestKind::NAMES.map(|(kind, _)| OperationKind::Request(kind));
        let kinds = OperationKind::ALL.into_iter().chain(requests);
        let kind = kinds
            .clone()
            .find(|known| Some(known.name()) == kind)
            .ok_or_else(|| {
                let known = Vec::from_iter(kinds.map(OperationKind::name)).join(", ");
                error(&format!("the second word must be one of {known}"))
            })?;
        if let OperationKind::Request(request) = kind {
            if request.is_read() && side == Side::Before {
                return Err(error(
                    "a request that only reads has just the point `after` it",
                ));
            }
            return Ok(Self {
                side,
                ..Self::at_request(request, paths)
            });
        }
        if kind == OperationKind::Call {
            let is_entry = side == Side::Before && !["", ANY_PATH].contains(&paths);
            let point = is_entry.then(|| Self::at_function(paths));
            return point.ok_or_else(|| error("write a function as `before call NAME`"));
        }
        if paths.is_empty() || paths.starts_with('/') {
            return Err(error(
                "it must end with a path relative to the data directory",
            ));
        }
        let masked_paths = match kind {
            _ if paths == ANY_PATH => ANY_PATH.to_owned(),
            OperationKind::Rename | OperationKind::Link if !paths.contains(ARROW) => {
                return Err(error("it needs two paths, as in `old -> new`"));
            }
            _ => mask::mask(paths),
        };
        Ok(Self {
            masked_paths,
            kind,
            side,
        })
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (side, kind) = (self.side.name(), self.kind.name());
        write!(f, "{side} {kind} {}", self.masked_paths)
    }
}

impl TryFrom<String> for Point {
    type Error = ParsePointError;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        name.parse()
    }
}

impl From<Point> for String {
    fn from(point: Point) -> Self {
        point.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_parsed_with_its_paths_masked() {
        let point: Point = "after rename snap/7.tmp -> snap/*.db".parse().unwrap();
        assert_eq!(point.to_string(), "after rename snap/*.tmp -> snap/*.db");
    }

    #[test]
    fn only_two_stars_stand_for_any_path() {
        for (name, is_any) in [
            ("after rename **", true),
            ("after sync *", false),
            ("after sync a/**", false),
        ] {
            assert_eq!(
                name.parse::<Point>().unwrap().has_any_path(),
                is_any,
                "{name}"
            );
        }
    }

    #[test]
    fn a_malformed_name_is_refused_with_the_reason() {
        for (name, reason) in [
            ("rename a -> b", "`before` or `after`"),
            ("after fsync log", "one of create, mkdir, write, sync,"),
            ("after write", "a path relative"),
            ("after write /data/log", "a path relative"),
            ("before rename log", "two paths"),
            ("after call main.run", "`before call NAME`"),
        ] {
            let error = name.parse::<Point>().unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
