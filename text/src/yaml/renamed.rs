//! The former names of fields and values, which a file format still accepts.

/// Pairs of a current name and its former name.
#[derive(Clone, Copy, Debug, Default)]
pub struct Renamed(&'static [(&'static str, &'static str)]);

impl Renamed {
    pub const fn new(pairs: &'static [(&'static str, &'static str)]) -> Self {
        Self(pairs)
    }

    /// Returns the former name for a current one.
    pub fn former(self, name: &str) -> Option<&'static str> {
        let pair = self.0.iter().find(|(current, _)| *current == name);
        pair.map(|(_, former)| *former)
    }

    /// Returns the current name for a former one, and any other name as it is.
    pub fn current(self, name: &str) -> &str {
        let pair = self.0.iter().find(|(_, former)| *former == name);
        pair.map_or(name, |(current, _)| current)
    }

    /// Returns the former name for a current one, and the current name for a former one.
    pub fn other_name(self, name: &str) -> Option<&'static str> {
        let pair = self.0.iter().find(|(_, former)| *former == name);
        pair.map(|(current, _)| *current).or(self.former(name))
    }
}
