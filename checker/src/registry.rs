//! Defines what a check declares about itself, and looks up checkers by model name. The list is in `checks/mod.rs`.

use crate::checks::{ALL, linearizability, stats};
use crate::history::Operation;
use crate::transactions::{Isolation, TransactionChecker};
use crate::verdict::Checker;

/// Everything about a model that the command line, the parsers, the explanations and the reports need.
pub(crate) struct Definition {
    /// The name in history headers and on the command line. It also names the verdict, unless the check is one of
    /// linearizability.
    pub name: &'static str,
    /// One line for `shakedown list`.
    pub help: &'static str,
    /// One sentence for reports, which states what holds if the verdict is valid.
    pub property: &'static str,
    #[cfg_attr(not(feature = "formats"), allow(dead_code))]
    pub reads: Reads,
    /// Confirms a violation without the checker's code. With `None`, the checker itself rechecks the counterexample.
    pub confirm: Option<Confirm>,
    pub create: Create,
}

/// Describes how a counterexample (the first argument) violates a property, given the whole history (the second).
pub(crate) type Confirm = fn(&[Operation<'_>], &[Operation<'_>]) -> Option<String>;

/// The constructor of a checker. It returns `None` if an argument is invalid.
pub(crate) enum Create {
    /// The model takes no argument.
    Plain(fn() -> Box<dyn Checker>),
    /// Receives the text after `=`, if there is any.
    WithArgument(fn(Option<&str>) -> Option<Box<dyn Checker>>),
    /// Receives the whole text, such as `bounded-staleness=1s:set`.
    Parse(fn(&str) -> Option<Box<dyn Checker>>),
}

/// What a `read` returns under a model. The parsers need this, because other tools use `read` for all data types.
#[derive(Clone, Copy)]
#[cfg_attr(not(feature = "formats"), allow(dead_code))]
pub(crate) enum Reads {
    /// The model has no reads.
    None,
    Returning(ReadShape),
    /// A read of nil carries no information, as for Knossos's registers.
    IgnoringNil(ReadShape),
    /// The model after the `:` decides.
    OfInnerModel,
}

/// The type of a read's result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReadShape {
    /// There is no model, or its parts disagree.
    #[default]
    Any,
    /// One value.
    Single,
    /// One number, which is initially 0.
    Counter,
    /// One value, or a map of several registers.
    Registers,
    /// One balance, or a map of all accounts.
    Accounts,
    /// A map of all accounts.
    Bank,
    /// A list or a set.
    List,
}

/// The models that [`checkers_for`] accepts, with their descriptions.
pub const MODELS: &[(&str, &str)] = &{
    let mut models = [("", ""); ALL.len()];
    let mut index = 0;
    while index < ALL.len() {
        models[index] = (ALL[index].name, ALL[index].help);
        index += 1;
    }
    models
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnknownModel {
    #[error("{}; known: {known} (join several with +)", unknown(name))]
    Name { name: String, known: String },
    /// The model exists, but its argument is invalid.
    #[error("invalid argument in model {name:?}; {base}: {help}{}", levels(base))]
    Argument {
        name: String,
        base: &'static str,
        help: &'static str,
    },
}

/// Lists the isolation levels, if a model takes one as its argument.
fn levels(model: &str) -> String {
    if TransactionChecker::by_name(model).is_none() {
        return String::new();
    }
    let names = Vec::from_iter(Isolation::all().map(Isolation::name));
    format!(". The isolation levels are {}", names.join(", "))
}

fn unknown(name: &str) -> String {
    match name {
        "" => "no model was specified".to_owned(),
        name => format!("unknown model {name:?}"),
    }
}

impl UnknownModel {
    fn new(name: &str) -> Self {
        match definition_of(name) {
            Some(definition) => UnknownModel::Argument {
                name: name.to_owned(),
                base: definition.name,
                help: definition.help,
            },
            None => {
                let known: Vec<&str> = MODELS.iter().map(|(name, _)| *name).collect();
                UnknownModel::Name {
                    name: name.to_owned(),
                    known: known.join(", "),
                }
            }
        }
    }
}

/// Returns the checkers for `model`, which has the syntax of a history header: one or more model names joined by `+`,
/// each optionally followed by `=` and an argument. The first checker is always [`Stats`](stats::Stats).
pub fn checkers_for(model: &str) -> Result<Vec<Box<dyn Checker>>, UnknownModel> {
    let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(stats::Stats)];
    for name in model.split('+').map(str::trim) {
        let found = definition_of(name).and_then(|definition| definition.checker(name));
        checkers.push(found.ok_or_else(|| UnknownModel::new(name))?);
    }
    Ok(checkers)
}

/// Returns one sentence that states what holds if the verdict with this name is valid, or `None` if no model has a
/// verdict of that name.
pub fn property_of(check: &str) -> Option<&'static str> {
    if check == linearizability::NAME {
        return Some(linearizability::PROPERTY);
    }
    Some(definition_of(check)?.property)
}

/// Looks up a model by its name, which may be followed by arguments.
pub(crate) fn definition_of(model: &str) -> Option<&'static Definition> {
    let name = model.split(['=', ':']).next()?.trim();
    ALL.iter().copied().find(|known| known.name == name)
}

impl Definition {
    /// Creates the checker for `model`, which is this model's name with any arguments.
    fn checker(&self, model: &str) -> Option<Box<dyn Checker>> {
        let (name, argument) = match model.split_once('=') {
            Some((name, argument)) => (name.trim(), Some(argument.trim())),
            None => (model, None),
        };
        match self.create {
            Create::Parse(parse) => parse(model),
            _ if name != self.name => None,
            Create::Plain(create) => argument.is_none().then(create),
            Create::WithArgument(create) => create(argument),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_verdict_of_every_model_has_the_property_that_the_model_declares() {
        for model in ALL {
            let verdict = checkers_for(model.name).unwrap()[1].name();
            assert_eq!(property_of(verdict), Some(model.property), "{verdict}");
            assert!(model.property.ends_with('.'), "{verdict}");
        }
        assert_eq!(property_of("elle"), None);
    }

    #[test]
    fn models_are_found_by_name_and_joined() {
        for (name, _) in MODELS {
            assert_eq!(checkers_for(name).unwrap().len(), 2);
        }
        assert!(MODELS.is_sorted_by_key(|(name, _)| name));
        assert_eq!(checkers_for("cas-register+ledger").unwrap().len(), 3);
        let error = checkers_for("queue").map(|_| ()).unwrap_err().to_string();
        assert!(
            error.starts_with("unknown model \"queue\"; known: adya-g2, bank, batches, "),
            "{error}"
        );
        let error = checkers_for("semaphore=x").map(|_| ()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "invalid argument in model \"semaphore=x\"; semaphore: acquire and release of permits; \
             semaphore=N sets their number (default 1); linearizable"
        );
        for valid_name in [
            "semaphore=3",
            "bank=-7",
            "bank=overdrafts",
            "set-full=linearizable",
            "sequential:register",
        ] {
            assert!(checkers_for(valid_name).is_ok(), "{valid_name}");
        }
        for invalid_name in [
            "semaphore=0",
            "semaphore=x",
            "multi-register=x",
            "multi-register=x:1,x:2",
            "linearizable-bank=0:",
            "mutex=2",
            "ledger=1",
            "bank=much",
            "bank:register",
            "list-append=session-causal",
            "monotonic=client",
            "causal=",
            "=",
            "",
        ] {
            assert!(checkers_for(invalid_name).is_err(), "{invalid_name}");
        }
    }
}
