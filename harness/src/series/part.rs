//! `--part 2/8`: the share of a series that one of several machines runs.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A merge lists each missing part, so their number needs a limit.
const MAX_PARTS: usize = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Part {
    /// Number of this part, starting at 1.
    number: usize,
    count: usize,
}

impl Part {
    /// Returns whether the item at this zero-based index belongs to this part. Each index belongs to exactly one part.
    pub fn has(self, index: usize) -> bool {
        index % self.count == self.number - 1
    }
}

/// Returns the parts that are needed to complete these. Fails if they do not come from one split.
pub(crate) fn missing(present: &[Part]) -> Result<Vec<Part>, String> {
    let Some(first) = present.first() else {
        return Ok(Vec::new());
    };
    let count = first.count;
    if let Some(other) = present.iter().find(|part| part.count != count) {
        return Err(format!(
            "the parts {first} and {other} do not belong together; split the work in one way on all machines"
        ));
    }
    let all = (1..=count).map(|number| Part { number, count });
    Ok(all.filter(|part| !present.contains(part)).collect())
}

impl FromStr for Part {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers = text.split_once('/').and_then(|(number, count)| {
            Some((number.trim().parse().ok()?, count.trim().parse().ok()?))
        });
        match numbers {
            Some((_, count)) if count > MAX_PARTS => {
                Err(format!("{text:?}: there can be at most {MAX_PARTS} parts"))
            }
            Some((number, count)) if (1..=count).contains(&number) => Ok(Self { number, count }),
            _ => Err(format!(
                "{text:?}: expected a part and the number of parts, such as 2/8"
            )),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.count)
    }
}

impl TryFrom<String> for Part {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Part> for String {
    fn from(part: Part) -> Self {
        part.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_index_is_in_exactly_one_part() {
        let parts: Vec<Part> = (1..=3).map(|n| format!("{n}/3").parse().unwrap()).collect();
        for index in 0..10 {
            let owners = parts.iter().filter(|part| part.has(index));
            assert_eq!(owners.count(), 1, "{index}");
        }
    }

    #[test]
    fn the_missing_parts_of_one_split_are_listed() {
        let parts = |texts: &[&str]| Vec::from_iter(texts.iter().map(|text| text.parse().unwrap()));
        assert_eq!(missing(&parts(&["3/3", "1/3"])), Ok(parts(&["2/3"])));
        assert_eq!(missing(&parts(&["2/2", "1/2"])), Ok(Vec::new()));
        assert!(missing(&parts(&["1/2", "2/3"])).is_err());
    }

    #[test]
    fn malformed_parts_are_rejected() {
        for text in ["0/3", "4/3", "1", "a/b", "1/0", "-1/3"] {
            assert!(
                text.parse::<Part>().unwrap_err().contains("as 2/8"),
                "{text}"
            );
        }
    }
}
