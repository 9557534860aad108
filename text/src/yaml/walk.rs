//! Traverses a YAML document to detect duplicate keys and to locate values.
//!
//! The parser reports positions only in errors, so the traversal deliberately fails when it reaches either.

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use std::collections::HashSet;
use std::fmt;

/// Fails if the text is not valid YAML or a map has a duplicate key.
pub fn check(text: &str) -> Result<(), serde_yaml::Error> {
    PathVisitor(None).deserialize(serde_yaml::Deserializer::from_str(text))
}

/// Returns the line and column of the value at a path such as `tests[2].settings.sync`. Keys may contain dots.
pub fn position(text: &str, path: &str) -> Option<(usize, usize)> {
    let deserializer = serde_yaml::Deserializer::from_str(text);
    let error = PathVisitor(Some(path)).deserialize(deserializer).err()?;
    let at = error.location()?;
    error
        .to_string()
        .contains(ARRIVED)
        .then(|| (at.line(), at.column()))
}

const ARRIVED: &str = "arrived at the value that was looked for";

/// A visitor that holds the remaining path to the target, or `None` in subtrees that do not contain it.
struct PathVisitor<'a>(Option<&'a str>);

impl PathVisitor<'_> {
    /// Fails with [`ARRIVED`] if the current value is the target.
    fn end<E: Error>(&self) -> Result<(), E> {
        if self.0 == Some("") {
            Err(E::custom(ARRIVED))
        } else {
            Ok(())
        }
    }

    /// Returns the path that remains after descending into the child `name`.
    fn descend(&self, name: &str) -> Option<&str> {
        let rest = self.0?.strip_prefix(name)?;
        match rest.as_bytes() {
            [] | [b'[', ..] => Some(rest),
            [b'.', ..] => Some(&rest[1..]),
            _ => None,
        }
    }
}

impl<'de> DeserializeSeed<'de> for PathVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for PathVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.end()?;
        let mut seen = HashSet::new();
        while let Some(name) = map.next_key_seed(UniqueKey(&mut seen))? {
            map.next_value_seed(PathVisitor(self.descend(&name)))?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.end()?;
        let mut at = 0;
        while let Some(()) =
            list.next_element_seed(PathVisitor(self.descend(&format!("[{at}]"))))?
        {
            at += 1;
        }
        Ok(())
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<(), A::Error> {
        let (_, value) = tagged.variant::<IgnoredAny>()?;
        value.newtype_variant_seed(PathVisitor(None))
    }

    /// Accepts an empty document.
    fn visit_none<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_i128<E: Error>(self, _: i128) -> Result<(), E> {
        self.end()
    }

    fn visit_u128<E: Error>(self, _: u128) -> Result<(), E> {
        self.end()
    }

    fn visit_bool<E: Error>(self, _: bool) -> Result<(), E> {
        self.end()
    }

    fn visit_i64<E: Error>(self, _: i64) -> Result<(), E> {
        self.end()
    }

    fn visit_u64<E: Error>(self, _: u64) -> Result<(), E> {
        self.end()
    }

    fn visit_f64<E: Error>(self, _: f64) -> Result<(), E> {
        self.end()
    }

    fn visit_str<E: Error>(self, _: &str) -> Result<(), E> {
        self.end()
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.end()
    }
}

/// Deserializes a map key and rejects duplicates.
struct UniqueKey<'a>(&'a mut HashSet<String>);

impl UniqueKey<'_> {
    fn take<E: Error>(self, name: String) -> Result<String, E> {
        if self.0.insert(name.clone()) {
            Ok(name)
        } else {
            Err(E::custom(format!("duplicate key `{name}`")))
        }
    }
}

impl<'de> DeserializeSeed<'de> for UniqueKey<'_> {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for UniqueKey<'_> {
    type Value = String;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a scalar key")
    }

    fn visit_str<E: Error>(self, name: &str) -> Result<String, E> {
        self.take(name.to_owned())
    }

    fn visit_bool<E: Error>(self, name: bool) -> Result<String, E> {
        self.take(name.to_string())
    }

    fn visit_i64<E: Error>(self, name: i64) -> Result<String, E> {
        self.take(name.to_string())
    }

    fn visit_u64<E: Error>(self, name: u64) -> Result<String, E> {
        self.take(name.to_string())
    }

    fn visit_f64<E: Error>(self, name: f64) -> Result<String, E> {
        self.take(name.to_string())
    }

    fn visit_unit<E: Error>(self) -> Result<String, E> {
        self.take("null".to_owned())
    }
}
