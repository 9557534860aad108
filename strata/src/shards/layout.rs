//! Maps keys and requests to shards.

use super::MAX_SHARDS;
use crate::api::{KvOp, Scan};
use crate::types::ShardId;
use std::fmt;

/// A partition of the key space into ordered ranges. Must be the same on all servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The start key of every shard except shard 0.
    bounds: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LayoutError {
    #[error("{0} shards: the number must be from 1 to {MAX_SHARDS}")]
    Count(usize),
    #[error("the bounds {0:?} and {1:?} are not in ascending order")]
    Order(String, String),
}

/// The shards that a request refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    One(ShardId),
    /// Every shard.
    All,
    /// The keys span at least these two shards.
    Apart(ShardId, ShardId),
}

/// The characters that keys are assumed to start with.
const ALPHABET: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

impl Layout {
    /// Creates a layout with a shard starting at each bound, and one before the first.
    pub fn with_bounds(bounds: Vec<String>) -> Result<Self, LayoutError> {
        if bounds.len() >= MAX_SHARDS {
            return Err(LayoutError::Count(bounds.len() + 1));
        }
        let mut before = "";
        for bound in &bounds {
            if bound.as_str() <= before {
                return Err(LayoutError::Order(before.to_owned(), bound.clone()));
            }
            before = bound;
        }
        Ok(Self { bounds })
    }

    /// Creates a layout whose shards are equally large if keys start with uniformly distributed letters and digits.
    pub fn even(shards: usize) -> Result<Self, LayoutError> {
        if !(1..=MAX_SHARDS).contains(&shards) {
            return Err(LayoutError::Count(shards));
        }
        let pairs = ALPHABET.len() * ALPHABET.len();
        let bound = |shard: usize| {
            let at = shard * pairs / shards;
            let letters = [ALPHABET[at / ALPHABET.len()], ALPHABET[at % ALPHABET.len()]];
            letters.map(char::from).iter().collect()
        };
        Self::with_bounds((1..shards).map(bound).collect())
    }

    pub fn shards(&self) -> usize {
        self.bounds.len() + 1
    }

    pub fn all(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..self.shards() as u16).map(ShardId)
    }

    pub fn bounds(&self) -> &[String] {
        &self.bounds
    }

    pub fn shard_of(&self, key: &str) -> ShardId {
        let before = self.bounds.partition_point(|bound| bound.as_str() <= key);
        ShardId(before as u16)
    }

    /// Returns the first key of the next shard, or `None` for the last shard.
    pub(crate) fn end_of(&self, shard: ShardId) -> Option<&str> {
        self.bounds.get(shard.index()).map(String::as_str)
    }

    /// Returns a hash of the layout.
    pub(crate) fn fingerprint(&self) -> u64 {
        let crc = self.bounds.iter().fold(0, |crc, bound| {
            let crc = crc32c::crc32c_append(crc, &(bound.len() as u32).to_le_bytes());
            crc32c::crc32c_append(crc, bound.as_bytes())
        });
        (self.bounds.len() as u64) << 32 | u64::from(crc)
    }

    pub fn route(&self, op: &KvOp) -> Route {
        let mut shards = op.keys().map(|key| self.shard_of(key));
        let Some(first) = shards.next() else {
            return match op {
                KvOp::Register => Route::All,
                _ => Route::One(ShardId::default()),
            };
        };
        match shards.find(|shard| *shard != first) {
            Some(other) => Route::Apart(first, other),
            None => Route::One(first),
        }
    }

    /// Limits a scan to its shard. Returns the key to continue from if the scan extended further.
    pub(crate) fn clip(&self, scan: &mut Scan) -> Option<String> {
        let end = self.end_of(self.shard_of(&scan.from))?;
        if scan.to.as_deref().is_some_and(|to| to <= end) {
            return None;
        }
        scan.to = Some(end.to_owned());
        scan.to.clone()
    }
}

/// Formats the layout as, for example, `3 shards, bounds g,p`.
impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.shards() {
            1 => f.write_str("1 shard"),
            shards => {
                write!(f, "{shards} shards, bounds ")?;
                f.write_str(&self.bounds.join(","))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Request;

    fn layout(bounds: &[&str]) -> Layout {
        Layout::with_bounds(bounds.iter().map(|bound| (*bound).to_owned()).collect()).unwrap()
    }

    fn op(json: &str) -> KvOp {
        serde_json::from_str::<Request>(json).unwrap().op
    }

    #[test]
    fn a_key_belongs_to_the_shard_that_begins_at_it_or_before_it() {
        let layout = layout(&["g", "p"]);
        let shards =
            ["", "a", "fz", "g", "ga", "o", "p", "z", "ä"].map(|key| layout.shard_of(key).0);
        assert_eq!(shards, [0, 0, 0, 1, 1, 1, 2, 2, 2]);
        assert_eq!(layout.end_of(ShardId(1)), Some("p"));
        assert_eq!(layout.end_of(ShardId(2)), None);
        assert_eq!(Layout::default().shard_of("anything"), ShardId(0));
    }

    #[test]
    fn shards_without_bounds_share_letters_and_digits_evenly() {
        for shards in [1, 2, 7, 64, MAX_SHARDS] {
            let layout = Layout::even(shards).unwrap();
            assert_eq!(layout.shards(), shards);
            let mut keys = vec![0; shards];
            for one in ALPHABET {
                for two in ALPHABET {
                    let key = String::from_utf8(vec![*one, *two, b'x']).unwrap();
                    keys[layout.shard_of(&key).index()] += 1;
                }
            }
            let (smallest, largest) = (keys.iter().min().unwrap(), keys.iter().max().unwrap());
            assert!(largest - smallest <= 1, "{shards}: {keys:?}");
        }
        assert!(Layout::even(0).is_err() && Layout::even(MAX_SHARDS + 1).is_err());
    }

    #[test]
    fn unordered_bounds_are_reported() {
        for (bounds, named) in [
            (vec!["b", "a"], "\"b\" and \"a\""),
            (vec![""], "\"\" and \"\""),
        ] {
            let bounds = bounds.into_iter().map(str::to_owned).collect();
            let error = Layout::with_bounds(bounds).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }

    #[test]
    fn a_request_is_for_the_shard_of_all_its_keys_or_for_none() {
        let layout = layout(&["g", "p"]);
        for (json, route) in [
            (r#"{"op":"get","key":"h"}"#, Route::One(ShardId(1))),
            (r#"{"op":"register"}"#, Route::All),
            (r#"{"op":"scan","from":"q"}"#, Route::One(ShardId(2))),
            (
                r#"{"op":"txn","if":[{"key":"g","is":null}],"steps":[{"op":"get","key":"o"}]}"#,
                Route::One(ShardId(1)),
            ),
            (
                r#"{"op":"txn","if":[{"key":"a","is":null}],"steps":[{"op":"get","key":"z"}]}"#,
                Route::Apart(ShardId(0), ShardId(2)),
            ),
        ] {
            assert_eq!(layout.route(&op(json)), route, "{json}");
        }
    }

    #[test]
    fn a_scan_stops_at_its_shard_and_returns_the_next_key() {
        let layout = layout(&["g", "p"]);
        for (from, to, clipped, next) in [
            ("a", None, Some("g"), Some("g")),
            ("a", Some("c"), Some("c"), None),
            ("a", Some("g"), Some("g"), None),
            ("g", Some("z"), Some("p"), Some("p")),
            ("x", None, None, None),
        ] {
            let mut scan = Scan {
                from: from.into(),
                to: to.map(Into::into),
                ..Scan::default()
            };
            assert_eq!(layout.clip(&mut scan).as_deref(), next);
            assert_eq!(scan.to.as_deref(), clipped);
        }
    }

    #[test]
    fn different_layouts_have_different_fingerprints() {
        let all = [
            layout(&[]),
            layout(&["a"]),
            layout(&["b"]),
            layout(&["a", "b"]),
            layout(&["ab"]),
        ];
        for (index, one) in all.iter().enumerate() {
            for other in &all[index + 1..] {
                assert_ne!(one.fingerprint(), other.fingerprint());
            }
        }
    }
}
