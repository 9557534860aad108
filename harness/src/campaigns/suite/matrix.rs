//! What [`vary`] does for suites, by its earlier names.

pub use super::file::merge;
use crate::campaigns::vary::{self, Axes};
use serde_yaml::{Mapping, Value};

const MOST: usize = 1_000;

/// Fields of a test spec, and what is added to its name.
#[derive(Debug, PartialEq)]
pub struct Variant {
    pub suffix: String,
    pub fields: Mapping,
}

#[deprecated(note = "use vary::Axes::combinations")]
pub fn variants(matrix: &Mapping) -> Result<Vec<Variant>, String> {
    let axes: Axes = serde_yaml::from_value(Value::Mapping(matrix.clone()))
        .map_err(|error| format!("matrix: {error}"))?;
    if axes.count() > MOST {
        return Err(format!("matrix: more than {MOST} combinations"));
    }
    let variants = axes.combinations().into_iter().map(|combination| {
        let (mut words, mut fields) = (Vec::new(), Mapping::new());
        for (name, value) in combination {
            words.push(super::file::word(name, value));
            vary::assign(&mut fields, name, value.clone());
        }
        Variant {
            suffix: words.join("-"),
            fields,
        }
    });
    Ok(variants.collect())
}
