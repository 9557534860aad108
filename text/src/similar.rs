//! "Did you mean" suggestions for misspelled names.

/// Maximum length of a name to find a suggestion for.
const MAX_NAME_LEN: usize = 64;

/// Returns the known name that differs from `name` only in case, punctuation or a typo.
pub fn closest<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    let letters = letters(name);
    if letters.is_empty() || letters.len() > MAX_NAME_LEN {
        return None;
    }
    known
        .into_iter()
        .map(|known| (distance(&letters, &self::letters(known)), known))
        .filter_map(|(distance, known)| Some((distance?, known)))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, known)| known)
}

/// Returns `; did you mean ...?`, or an empty string if no known name is similar.
pub fn hint<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> String {
    closest(name, known).map_or_else(String::new, |known| format!("; did you mean `{known}`?"))
}

fn letters(name: &str) -> String {
    name.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

/// Returns the edit distance between two names, or `None` if they are not similar.
fn distance(one: &str, other: &str) -> Option<usize> {
    let shorter = one.chars().count().min(other.chars().count());
    let edits = strsim::damerau_levenshtein(one, other);
    let is_prefix = shorter >= 3 && (one.starts_with(other) || other.starts_with(one));
    (edits == 0 || edits <= shorter / 3 || is_prefix).then_some(edits)
}

#[cfg(test)]
mod tests {
    use super::{closest, hint};

    #[test]
    fn a_typo_is_recognized_and_an_unrelated_word_is_not() {
        let known = ["process", "type", "f", "key", "value", "check_time"];
        for (name, intended) in [
            ("Process", Some("process")),
            ("proces", Some("process")),
            ("val", Some("value")),
            ("vlaue", Some("value")),
            ("values", Some("value")),
            ("checkTime", Some("check_time")),
            ("check-time", Some("check_time")),
            ("F", Some("f")),
            ("node", None),
            ("k", None),
            ("", None),
        ] {
            assert_eq!(closest(name, known), intended, "{name}");
        }
        let settings = ["checkpoint.every", "log.retention", "sync"];
        assert_eq!(
            closest("checkpont.every", settings),
            Some("checkpoint.every")
        );
        for typo in ["syn", "snyc"] {
            assert_eq!(hint(typo, settings), "; did you mean `sync`?");
        }
        assert_eq!(hint("electron", settings), "");
    }
}
