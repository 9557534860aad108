//! The former API of [`vary`] for suites, kept for compatibility.

pub use crate::campaigns::suite::file::merge;
use crate::campaigns::suite::file::name_suffix;
use crate::campaigns::vary::{self, Axes};
use serde_yaml::{Mapping, Value};

const MAX_COMBINATIONS: usize = 1_000;

/// The fields of a test spec, and the suffix for its name.
#[derive(Debug, PartialEq)]
pub struct Variant {
    pub suffix: String,
    pub fields: Mapping,
}

#[deprecated(note = "use vary::Axes::combinations")]
pub fn variants(matrix: &Mapping) -> Result<Vec<Variant>, String> {
    let axes: Axes = serde_yaml::from_value(Value::Mapping(matrix.clone()))
        .map_err(|error| format!("matrix: {error}"))?;
    if axes.count() > MAX_COMBINATIONS {
        return Err(format!("matrix: more than {MAX_COMBINATIONS} combinations"));
    }
    let variants = axes.combinations().into_iter().map(|combination| {
        let (mut name_parts, mut fields) = (Vec::new(), Mapping::new());
        for (name, value) in combination {
            name_parts.push(name_suffix(name, value));
            vary::assign(&mut fields, name, value.clone());
        }
        Variant {
            suffix: name_parts.join("-"),
            fields,
        }
    });
    Ok(variants.collect())
}
