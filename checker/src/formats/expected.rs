//! The type of result that each model expects from a `read`.
//!
//! Jepsen uses `read` for registers, sets, lists and banks alike. The results usually distinguish them, but not if the
//! server responds incorrectly or always returns nil. The model decides those cases.

use crate::model::catalogue;
pub(super) use crate::registry::ReadShape as Shape;
use crate::registry::{self, Reads};
use crate::{Key, Value};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expected {
    pub shape: Shape,
    /// Whether the model gives a read of nil a meaning. Knossos's registers ignore such reads.
    pub uses_nil: bool,
}

impl Expected {
    const UNKNOWN: Self = Self {
        shape: Shape::Any,
        uses_nil: false,
    };

    /// Parses `model`, which is empty or has the syntax of [`checkers_for`](crate::checkers_for).
    pub fn new(model: &str) -> Self {
        let parts = model.split('+').filter_map(Self::from_part);
        let joined = parts.reduce(|a, b| Self {
            shape: if a.shape == b.shape {
                a.shape
            } else {
                Shape::Any
            },
            uses_nil: a.uses_nil && b.uses_nil,
        });
        joined.unwrap_or(Self::UNKNOWN)
    }

    /// Returns `None` for models without reads.
    fn from_part(model: &str) -> Option<Self> {
        let Some(definition) = registry::definition_of(model) else {
            return Some(Self::UNKNOWN);
        };
        let (shape, uses_nil) = match definition.reads {
            Reads::None => return None,
            Reads::Returning(shape) => (shape, true),
            Reads::IgnoringNil(shape) => (shape, false),
            Reads::OfInnerModel => {
                return Self::from_part(
                    model.split_once(':').map_or("register", |(_, inner)| inner),
                );
            }
        };
        Some(Self { shape, uses_nil })
    }
}

/// Returns the accounts to which `model` gives an initial balance, as in `linearizable-bank=0:100,1:0`.
pub fn initial_accounts(model: &str) -> Vec<Key> {
    // The bank may be inside another model, as in `bounded-staleness=1s:linearizable-bank=0:1`.
    let arguments = model.split('+').filter_map(|part| {
        let (_, rest) = part.split_once("linearizable-bank")?;
        rest.trim_start().strip_prefix('=')
    });
    let balances = arguments.filter_map(|text| catalogue::initial_values(Some(text)));
    balances.flat_map(BTreeMap::into_keys).collect()
}

/// Returns whether the keys of `model` begin as the empty string, as in `key-value=""`.
pub fn starts_empty(model: &str) -> bool {
    model.split('+').any(|part| {
        // The model may be inside another one, as in `sequential:key-value=""`.
        let Some((name, argument)) = part.rsplit_once('=') else {
            return false;
        };
        let is_single_value = ["key-value", "register"]
            .iter()
            .any(|end| name.trim_end().ends_with(end));
        is_single_value && catalogue::value(argument.trim()) == Value::from("")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_model_is_listed() {
        for (model, _) in crate::MODELS {
            assert_ne!(
                Expected::from_part(model),
                Some(Expected::UNKNOWN),
                "{model}"
            );
        }
    }

    #[test]
    fn only_a_linearizable_bank_has_initial_accounts() {
        for (model, accounts) in [
            ("linearizable-bank=0:5, 2:0", &[0, 2][..]),
            ("sequential:linearizable-bank=1:5", &[1]),
            ("bounded-staleness=1s:linearizable-bank=1:5", &[1]),
            ("bounded-staleness=1s:linearizable-bank", &[]),
            ("multi-register=0:5 + linearizable-bank", &[]),
        ] {
            let accounts = Vec::from_iter(accounts.iter().copied().map(Key::Int));
            assert_eq!(initial_accounts(model), accounts, "{model}");
        }
    }

    #[test]
    fn joined_models_expect_only_what_they_agree_on() {
        for (model, shape) in [
            ("set-full=linearizable + log+mutex", Shape::List),
            ("bounded-staleness=1s:set", Shape::List),
            ("register+set", Shape::Any),
            ("", Shape::Any),
        ] {
            assert_eq!(Expected::new(model).shape, shape, "{model}");
        }
    }
}
