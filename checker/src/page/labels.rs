//! Clips and wraps text in diagrams.

pub(super) use crate::page::draw::width;

/// Truncates text to a width in pixels, marking the cut with an ellipsis.
pub(super) fn clip(text: &str, max_width: i32) -> String {
    let max_chars = (max_width / width("x")).max(1) as usize;
    if text.chars().count() <= max_chars {
        return text.to_owned();
    }
    let mut clipped: String = text.chars().take(max_chars.saturating_sub(1)).collect();
    clipped.push('…');
    clipped
}

/// Wraps text at word boundaries to a width in pixels. A word that is too long is clipped on its own line.
pub(super) fn wrap(text: &str, max_width: i32) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        let extended_width = width(&line) + width(word) + width(" ");
        if !line.is_empty() && extended_width > max_width {
            lines.push(clip(&std::mem::take(&mut line), max_width));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    if !line.is_empty() {
        lines.push(clip(&line, max_width));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_broken_between_words_and_cut_where_a_word_is_too_long() {
        assert_eq!(
            wrap("one two three", width("12345678")),
            ["one two", "three"]
        );
        assert_eq!(wrap("abcdefghijkl m", width("12345")), ["abcd…", "m"]);
        assert_eq!(wrap("", 50), [""; 0]);
        assert_eq!(clip("äöü", width("123")), "äöü");
        assert_eq!(clip("äöüß", width("123")), "äö…");
    }
}
