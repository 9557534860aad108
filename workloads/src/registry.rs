//! Creates workloads by name from the table in `catalog/mod.rs`, and verifies that table at compile time.

use crate::Workload;
use crate::catalog::{ALL, DEFINITIONS};
use crate::keys::Blocks;
use crate::objects::{ObjectKind, Objects};
use crate::union::Union;
use std::collections::BTreeMap;

/// A workload's entry in `shakedown list`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    pub name: &'static str,
    /// The name of its model in [`checker::checkers_for`], without the argument.
    pub model: &'static str,
    /// Its relative share of operations when several workloads run together.
    pub weight: u32,
    pub about: &'static str,
    /// The options that `NAME:OPTION=NUMBER` can set.
    pub options: &'static [WorkloadOption],
}

/// An option of a workload. `least` and `most` are its minimum and maximum values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkloadOption {
    pub name: &'static str,
    pub default: u64,
    /// The minimum value.
    pub least: u64,
    /// The maximum value.
    pub most: u64,
    pub about: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownWorkload {
    #[error("unknown workload {name:?}; known: {known} (join several with +)")]
    Name { name: String, known: String },
    #[error("workload {0:?} is named twice")]
    Twice(String),
    #[error("workload {workload:?} has no option {option:?}; it has: {known}")]
    Option {
        workload: String,
        option: String,
        known: String,
    },
    #[error("workload {workload:?}: {option}: expected a whole number from {least} to {most}")]
    Value {
        workload: String,
        option: String,
        /// The minimum value.
        least: u64,
        /// The maximum value.
        most: u64,
    },
}

/// The part of a workload's row that is not in its [`Description`].
pub(crate) struct Definition {
    pub keys: Blocks,
    pub create: fn(&Settings) -> Box<dyn Workload>,
}

/// A workload with the values of its options, including defaults.
pub(crate) struct Settings {
    description: &'static Description,
    values: BTreeMap<&'static str, u64>,
}

impl Settings {
    fn parse(description: &'static Description, text: &str) -> Result<Self, UnknownWorkload> {
        let workload = || description.name.to_owned();
        let mut selected: BTreeMap<_, _> = description
            .options
            .iter()
            .map(|option| (option.name, option.default))
            .collect();
        for part in text.split(':').filter(|part| !part.is_empty()) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let Some(option) = description.options.iter().find(|known| known.name == name) else {
                let known: Vec<&str> = description.options.iter().map(|known| known.name).collect();
                return Err(UnknownWorkload::Option {
                    workload: workload(),
                    option: name.to_owned(),
                    known: if known.is_empty() {
                        "none".to_owned()
                    } else {
                        known.join(", ")
                    },
                });
            };
            let value = value.parse().ok();
            let value = value.filter(|value| (option.least..=option.most).contains(value));
            let value = value.ok_or_else(|| UnknownWorkload::Value {
                workload: workload(),
                option: name.to_owned(),
                least: option.least,
                most: option.most,
            })?;
            selected.insert(option.name, value);
        }
        Ok(Self {
            description,
            values: selected,
        })
    }

    /// Returns the value of an option. Panics if the workload's row does not declare it.
    pub fn get(&self, option: &str) -> u64 {
        let Some(value) = self.values.get(option) else {
            panic!("workload {} has no option {option}", self.description.name)
        };
        *value
    }

    /// Returns the number of operations and the number of threads for each object.
    pub fn per_key(&self) -> (u64, u64) {
        (self.get("ops-per-key"), self.get("threads-per-key"))
    }

    /// Creates a workload of independent objects.
    pub fn objects(&self, kind: ObjectKind) -> Box<dyn Workload> {
        self.objects_of_model(kind, self.description.model.to_owned())
    }

    /// Creates a workload of independent objects whose model takes an argument.
    pub(crate) fn objects_with_argument(
        &self,
        kind: ObjectKind,
        argument: u64,
    ) -> Box<dyn Workload> {
        self.objects_of_model(kind, format!("{}={argument}", self.description.model))
    }

    fn objects_of_model(&self, kind: ObjectKind, model: String) -> Box<dyn Workload> {
        let (ops, threads) = self.per_key();
        Box::new(Objects::new(
            self.description.name,
            model,
            kind,
            ops,
            threads,
        ))
    }
}

/// Creates a workload by name. `register+ledger` runs both, and `bank:accounts=4` sets an option.
pub fn by_name(name: &str) -> Result<Box<dyn Workload>, UnknownWorkload> {
    let mut parts = Vec::new();
    let mut names: Vec<&str> = Vec::new();
    for part in name.split('+').map(str::trim) {
        let (part, options) = part.split_once(':').unwrap_or((part, ""));
        if names.contains(&part) {
            return Err(UnknownWorkload::Twice(part.to_owned()));
        }
        names.push(part);
        let mut rows = ALL.iter().zip(DEFINITIONS);
        let Some((known, definition)) = rows.find(|(known, _)| known.name == part) else {
            let known: Vec<&str> = ALL.iter().map(|known| known.name).collect();
            return Err(UnknownWorkload::Name {
                name: part.to_owned(),
                known: known.join(", "),
            });
        };
        let settings = Settings::parse(known, options)?;
        parts.push((known.weight, (definition.create)(&settings)));
    }
    if parts.len() == 1
        && let Some((_, only)) = parts.pop()
    {
        return Ok(only);
    }
    Ok(Box::new(Union::new(parts)))
}

/// Panics if a workload names an unknown model, or shares its name or a block of keys with another.
pub(crate) const fn verify(descriptions: &[Description], definitions: &[Definition]) {
    let mut row = 0;
    while row < descriptions.len() {
        assert!(
            is_model(descriptions[row].model),
            "a workload's model is not listed in checker/src/checks/mod.rs"
        );
        let mut earlier = 0;
        while earlier < row {
            assert!(
                !are_equal(descriptions[row].name, descriptions[earlier].name),
                "two workloads have the same name"
            );
            assert!(
                !definitions[row].keys.overlaps(definitions[earlier].keys),
                "two workloads share a block of keys"
            );
            earlier += 1;
        }
        row += 1;
    }
}

const fn is_model(name: &str) -> bool {
    let mut models = checker::MODELS;
    while let [(model, _), rest @ ..] = models {
        if are_equal(model, name) {
            return true;
        }
        models = rest;
    }
    false
}

/// Compares strings in a constant, where `==` is not available.
const fn are_equal(a: &str, b: &str) -> bool {
    let (mut a, mut b) = (a.as_bytes(), b.as_bytes());
    while let ([first_a, rest_a @ ..], [first_b, rest_b @ ..]) = (a, b) {
        if *first_a != *first_b {
            return false;
        }
        (a, b) = (rest_a, rest_b);
    }
    a.is_empty() && b.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::store::{BLOCK, BlockType};

    /// Verifies a table whose rows have a name, a model and a block of registers.
    fn verify_rows(rows: [(&'static str, &'static str, i64); 2]) {
        let descriptions = rows.map(|(name, model, _)| Description {
            name,
            model,
            ..ALL[0]
        });
        let definitions = rows.map(|(.., block)| Definition {
            keys: Blocks::new(BlockType::Registers, &[block]),
            create: DEFINITIONS[0].create,
        });
        verify(&descriptions, &definitions);
    }

    #[test]
    #[should_panic(expected = "model is not listed")]
    fn an_unknown_model_is_rejected() {
        verify_rows([("a", "set", 80), ("b", "set-", 81)]);
    }

    #[test]
    #[should_panic(expected = "the same name")]
    fn a_repeated_name_is_rejected() {
        verify_rows([("a", "set", 80), ("a", "set", 81)]);
    }

    #[test]
    #[should_panic(expected = "share a block")]
    fn a_shared_block_is_rejected() {
        verify_rows([("a", "set", 80), ("b", "set", 80)]);
    }

    #[test]
    #[should_panic(expected = "has another type")]
    fn a_block_of_another_type_is_rejected() {
        verify_rows([("a", "set", 80), ("b", "set", 18)]);
    }

    #[test]
    #[should_panic(expected = "reserved for the harness")]
    fn a_block_of_the_harness_is_rejected() {
        verify_rows([("a", "set", 80), ("b", "set", 1_024)]);
    }

    #[test]
    fn every_workload_stays_in_its_declared_blocks() {
        let named = |name: &str| ALL.iter().position(|known| known.name == name).unwrap();
        for name in ALL
            .iter()
            .map(|known| known.name)
            .chain(["semaphore:permits=16"])
        {
            let declared = DEFINITIONS[named(name.split(':').next().unwrap())].keys;
            for block in by_name(name)
                .unwrap()
                .blocks()
                .into_iter()
                .map(|key| key / BLOCK)
            {
                let used = Blocks::new(BlockType::from_block(block), &[block]);
                assert!(declared.overlaps(used), "{name}: block {block}");
            }
        }
    }
}
