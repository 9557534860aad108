//! Splits a command into words as Compose does. That is not as a shell does: there are no comments, and a backslash
//! escapes any character outside of single quotes.

const OPERATORS: [char; 5] = [';', '&', '|', '<', '>'];

/// Returns the words, and the shell operator at which they end, if any. Returns `None` if a quote is not closed.
pub fn split(line: &str) -> Option<(Vec<String>, Option<char>)> {
    let (mut words, mut word) = (Vec::new(), None::<String>);
    let (mut letters, mut quote, mut operator) = (line.chars(), None, None);
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None | Some('"'), '\\') => word.get_or_insert_default().push(letters.next()?),
            (None, '"' | '\'') => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, _) if OPERATORS.contains(&letter) => {
                // In `2>log`, the number belongs to the redirection.
                word.take_if(|word| letter == '>' && word.parse::<u32>().is_ok());
                operator = Some(letter);
                break;
            }
            _ => word.get_or_insert_default().push(letter),
        }
    }
    words.extend(word);
    quote.is_none().then_some((words, operator))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_begins_no_comment_and_an_operator_ends_the_command() {
        for (line, words, operator) in [
            (
                "db --label #a  --sync",
                &["db", "--label", "#a", "--sync"][..],
                None,
            ),
            (
                r#"db '' 'a \ b' "c \" ;" d\ e"#,
                &["db", "", r"a \ b", "c \" ;", "d e"],
                None,
            ),
            ("db -v && other", &["db", "-v"], Some('&')),
            ("db 2>log", &["db"], Some('>')),
        ] {
            let (found, end) = split(line).unwrap();
            assert!(
                found == words && end == operator,
                "{line}: {found:?} {end:?}"
            );
        }
        assert_eq!(split("db 'open"), None);
    }
}
