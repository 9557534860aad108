//! Deserializes the scalar values of a spec. Errors are raised inside the visitors, so that the parser adds their
//! location.

use super::{Setting, Size, Span};
use serde::de::{Deserialize, Deserializer, Error, Visitor};
use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

/// A visitor for a value that is written as a number with a unit.
struct WithUnit<T> {
    what: &'static str,
    /// Units to suggest if the value has none.
    units: [&'static str; 2],
    value: PhantomData<T>,
}

impl<T: FromStr<Err = String>> WithUnit<T> {
    fn no_unit<E: Error>(&self, number: impl fmt::Display) -> Result<T, E> {
        let [first_unit, second_unit] = self.units;
        Err(E::custom(format!(
            "`{number}` has no unit; write it with its unit, such as {number}{first_unit} or {number}{second_unit}"
        )))
    }
}

impl<T: FromStr<Err = String>> Visitor<'_> for WithUnit<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [first_unit, second_unit] = self.units;
        write!(f, "{}, such as 5{first_unit} or 50{second_unit}", self.what)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        match text.parse::<f64>() {
            Ok(number) if text != "0" => self.no_unit(number),
            _ => text.parse().map_err(E::custom),
        }
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<T, E> {
        self.visit_str(&number.to_string())
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<T, E> {
        Err(E::custom(format!("`{number}` must not be negative")))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<T, E> {
        self.no_unit(number)
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WithUnit {
            what: "a duration with its unit",
            units: ["s", "ms"],
            value: PhantomData,
        })
    }
}

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(WithUnit {
            what: "a size with its unit",
            units: ["MiB", "KiB"],
            value: PhantomData,
        })
    }
}

impl Setting {
    /// YAML reads both `1.0` and `1e3` as floats. The first is meant as a decimal, and the second as a count.
    pub(crate) fn from_float(value: f64) -> Self {
        if value.fract() == 0.0 && value.abs() < 1e3 {
            Self(format!("{value:.1}"))
        } else {
            Self(value.to_string())
        }
    }
}

/// Settings may be written as YAML numbers and booleans; they are kept as text.
impl<'de> Deserialize<'de> for Setting {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Scalar;
        impl Visitor<'_> for Scalar {
            type Value = Setting;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, a number or a boolean")
            }

            fn visit_bool<E: Error>(self, value: bool) -> Result<Setting, E> {
                Ok(Setting(value.to_string()))
            }

            fn visit_i64<E: Error>(self, value: i64) -> Result<Setting, E> {
                Ok(Setting(value.to_string()))
            }

            fn visit_u64<E: Error>(self, value: u64) -> Result<Setting, E> {
                Ok(Setting(value.to_string()))
            }

            fn visit_f64<E: Error>(self, value: f64) -> Result<Setting, E> {
                Ok(Setting::from_float(value))
            }

            fn visit_str<E: Error>(self, value: &str) -> Result<Setting, E> {
                Ok(Setting(value.to_owned()))
            }
        }
        deserializer.deserialize_any(Scalar)
    }
}
