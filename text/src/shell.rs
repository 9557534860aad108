//! Splits and quotes command-line arguments.

/// Splits flags that a user has written into arguments at whitespace, honoring quotes. Returns `None` if a quote is not closed.
///
/// Unlike in a shell, `\` and `#` have no special meaning, so flag values can contain them.
pub fn split(text: &str) -> Option<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    for c in text.chars() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some(_), c) => word.get_or_insert_default().push(c),
            (None, '"' | '\'') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, c) if c.is_whitespace() => words.extend(word.take()),
            (None, c) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    quote.is_none().then_some(words)
}

/// Replaces a leading `~/` by the home directory, where no shell has done so.
pub fn expand_home(word: &str) -> String {
    match (word.strip_prefix("~/"), std::env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{}/{rest}", home.trim_end_matches('/')),
        _ => word.to_owned(),
    }
}

/// Quotes an argument for a POSIX shell, unless it contains only safe characters.
pub fn quoted(word: &str) -> String {
    // `shlex` also quotes `=`, `,` and `%`, which are safe in an argument and common in flags such as `--set a=b`.
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "-_./=:,+@%".contains(c);
    if !word.is_empty() && word.chars().all(is_safe) {
        return word.to_owned();
    }
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a NUL byte is an error").into_owned()
}

/// Quotes arguments and joins them into a command line.
pub fn command<'w>(words: impl IntoIterator<Item = &'w str>) -> String {
    Vec::from_iter(words.into_iter().map(quoted)).join(" ")
}

/// Returns the arguments of a command line that [`command`] has joined, or `None` if it is malformed.
pub fn arguments(command: &str) -> Option<Vec<String>> {
    shlex::split(command)
}

#[cfg(test)]
mod tests {
    use super::{arguments, command, quoted, split};

    #[test]
    fn quotes_keep_words_together() {
        let words = split("  --time 5s --set 'a=b c' --name \"\" ").unwrap();
        assert_eq!(words, ["--time", "5s", "--set", "a=b c", "--name", ""]);
        assert_eq!(split("").unwrap(), Vec::<String>::new());
    }

    #[test]
    fn an_open_quote_is_refused() {
        assert_eq!(split("--set 'a=b"), None);
    }

    #[test]
    fn a_quoted_word_is_one_word() {
        for word in ["plain", "two words", "it's", "", "a=b;c", "$HOME", "a\\b"] {
            assert_eq!(arguments(&quoted(word)).unwrap(), [word]);
        }
        assert_eq!(quoted("--set=a,b"), "--set=a,b");
        assert_eq!(command(["cat", "my file"]), "cat 'my file'");
    }

    #[test]
    fn a_shell_treats_a_quoted_word_literally() {
        let odd = "it's $HOME; `ls` \\ \"x\"";
        let output = std::process::Command::new("sh")
            .args(["-c", &format!("printf %s {}", quoted(odd))])
            .output()
            .unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), odd);
    }
}
