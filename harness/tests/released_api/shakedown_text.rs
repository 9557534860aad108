//! The released names of the crate `shakedown_text`.

paths! {
    use shakedown_text::input::{MAX_CONFIG_BYTES, read_config};
    use shakedown_text::input::{SETTINGS_MAX, Text, not_utf8, open, settings};
    use shakedown_text::shown::{abbreviate, capitalize, inline};
    use shakedown_text::shown::{annotation, capital, count, lines, markdown, markdown_code, short, word, xml};
    use shakedown_text::similar::closest;
    use shakedown_text::similar::{hint, to};
    use shakedown_text::{input, shown, similar};
}
