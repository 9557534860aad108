//! Replaces the parts of a path that differ between runs with `*`: numbers, hashes and the random parts of temporary names.
//!
//! The rules look only at the shape of each word. When in doubt they mask, because a name that is too coarse can still
//! be reached, but one that changes cannot. Masking is idempotent.

/// Words that consist of hexadecimal digits but are far more likely to be words.
const HEX_WORDS: [&str; 8] = ["add", "bad", "bdb", "cf", "db", "dead", "fdb", "feed"];
/// Lengths of the random part after `tmp`: 6 in C and Rust, 8 in Python.
const TEMPORARY_LENGTHS: [usize; 2] = [6, 8];

/// Returns the path with its variable parts masked.
pub fn mask(path: &str) -> String {
    let mut masked = String::with_capacity(path.len());
    let mut rest = path;
    while let Some(first) = rest.chars().next() {
        let word = prefix(rest, |letter| letter.is_ascii_alphanumeric());
        let consumed = if let Some(name) = temporary_name(rest) {
            masked.push_str("tmp*");
            name.len()
        } else if first == '*' {
            push_star(&mut masked);
            1
        } else if word.is_empty() {
            masked.push(first);
            first.len_utf8()
        } else {
            let stem = stable_stem(word);
            masked.push_str(stem);
            if stem.len() < word.len() {
                push_star(&mut masked);
            }
            word.len()
        };
        rest = &rest[consumed..];
    }
    masked
}

fn prefix(text: &str, belongs: impl Fn(char) -> bool) -> &str {
    &text[..text.find(|letter| !belongs(letter)).unwrap_or(text.len())]
}

/// Returns the name at the start of `text` if it is `tmp` followed by a random part.
fn temporary_name(text: &str) -> Option<&str> {
    let is_random = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let random = prefix(text.strip_prefix("tmp")?, is_random);
    (TEMPORARY_LENGTHS.contains(&random.len())).then(|| &text[.."tmp".len() + random.len()])
}

/// Appends a `*`. Masked words that are joined by `-` or `_`, as in a UUID or a date, become one.
fn push_star(masked: &mut String) {
    if masked.ends_with("*-") || masked.ends_with("*_") {
        masked.pop();
    } else if !masked.ends_with('*') {
        masked.push('*');
    }
}

/// Returns the start of a word that is the same in every run: all of it, the letters before a counter, or nothing.
fn stable_stem(word: &str) -> &str {
    let stem = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_number = is_hex && !HEX_WORDS.contains(&word);
    if is_number || !is_word(stem) {
        ""
    } else {
        stem
    }
}

/// Returns whether these are only letters, in lowercase, uppercase or camel case.
fn is_word(text: &str) -> bool {
    let is_lowercase = |part: &str| part.bytes().all(|byte| byte.is_ascii_lowercase());
    let mut humps = text.split(|letter: char| letter.is_ascii_uppercase());
    let is_camel_case = humps.next().is_some_and(is_lowercase)
        && humps.all(|hump| hump.len() >= 2 && is_lowercase(hump));
    is_camel_case || text.bytes().all(|byte| byte.is_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use super::mask;

    #[test]
    fn numbers_and_random_parts_are_masked_and_words_are_kept() {
        for (path, expected) in [
            ("wal/0000000000000001-00000000000003e8.wal", "wal/*.wal"),
            ("snap/000000000000abcd.snap.db", "snap/*.snap.db"),
            ("snap/db", "snap/db"),
            ("version-2/log.ff", "version-*/log.*"),
            ("currentEpoch.tmp", "currentEpoch.tmp"),
            ("MANIFEST-000005", "MANIFEST-*"),
            ("segment12.log", "segment*.log"),
            ("550e8400-e29b-41d4-abcd-446655440000/meta", "*/meta"),
            ("01ARZ3NDEKTSV4RRFFQ69G5FAV/index", "*/index"),
            ("tmpk_wqzrst.json", "tmp*.json"),
            (".tmpabcxyz", ".tmp*"),
            ("tmp4139018745", "tmp*"),
            ("state.xK9pQz", "state.*"),
            ("state.xKrPQz", "state.*"),
            (
                "log_inprogress_17 -> log_17-40",
                "log_inprogress_* -> log_*",
            ),
            ("日志/7", "日志/*"),
            (".", "."),
        ] {
            assert_eq!(mask(path), expected);
            assert_eq!(mask(expected), expected);
        }
    }
}
