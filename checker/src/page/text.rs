//! Clips and wraps text in diagrams.

pub(super) use crate::page::draw::width;

/// Truncates text to a width in pixels, marking the cut with an ellipsis.
pub(super) fn clip(text: &str, to: i32) -> String {
    let room = (to / width("x")).max(1) as usize;
    if text.chars().count() <= room {
        return text.to_owned();
    }
    let mut cut: String = text.chars().take(room.saturating_sub(1)).collect();
    cut.push('…');
    cut
}

/// Wraps text at word boundaries to a width in pixels. A word that is too long is clipped on its own line.
pub(super) fn wrap(text: &str, to: i32) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut line = String::new();
    for word in text.split_whitespace() {
        let longer = width(&line) + width(word) + width(" ");
        if !line.is_empty() && longer > to {
            lines.push(clip(&std::mem::take(&mut line), to));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    if !line.is_empty() {
        lines.push(clip(&line, to));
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
