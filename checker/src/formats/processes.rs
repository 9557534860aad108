//! Gives numbers to the processes that have names in the file.

use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use text::shown::abbreviate;

/// Maximum number of names that the note lists.
const MAX_LISTED: usize = 12;
const MAX_NAME_CHARS: usize = 60;

#[derive(Debug, Default)]
pub struct ProcessNames {
    numbers: FxHashMap<String, u64>,
    names: BTreeMap<u64, String>,
    /// All numbers below this one are in use.
    next: u64,
}

impl ProcessNames {
    pub fn contains(&self, name: &str) -> bool {
        self.numbers.contains_key(name)
    }

    /// Returns whether a name has taken this number, so that a process with that number in the file needs another.
    #[inline]
    pub fn has_taken(&self, number: u64) -> bool {
        !self.names.is_empty() && self.names.contains_key(&number)
    }

    /// Returns the number of a name. A new name gets the number that it spells, or else the lowest one that is free. `is_used`
    /// returns whether a process without a name has a number.
    pub fn number(&mut self, name: &str, is_used: impl Fn(u64) -> bool) -> u64 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let is_free = |number: &u64| !self.names.contains_key(number) && !is_used(*number);
        while !is_free(&self.next) {
            self.next += 1;
        }
        let number = name.parse().ok().filter(is_free).unwrap_or(self.next);
        self.numbers.insert(name.to_owned(), number);
        self.names.insert(number, name.to_owned());
        number
    }

    /// Returns a remark such as `process 0 is "writer"`, if the number stands for a name.
    pub fn describe(&self, number: u64) -> Option<String> {
        let name = self.names.get(&number)?;
        let shown = abbreviate(name, MAX_NAME_CHARS);
        (*name != number.to_string()).then(|| format!("process {number} is {shown:?}"))
    }

    /// Returns a note that lists the names, since verdicts show only numbers.
    pub fn note(&self) -> Option<String> {
        let mut all = self
            .names
            .keys()
            .filter_map(|number| self.describe(*number));
        let listed = Vec::from_iter(all.by_ref().take(MAX_LISTED));
        let others = match all.next() {
            Some(_) => ", and so on in the order of their first events",
            None => "",
        };
        (!listed.is_empty()).then(|| listed.join(", ") + others)
    }
}
