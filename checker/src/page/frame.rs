//! The HTML skeleton and styles shared by all of shakedown's pages.

use crate::Validity;
use maud::{DOCTYPE, Html, html};

pub fn style() -> String {
    [super::draw::STYLE, super::sheet::STYLE, super::style::STYLE].concat()
}

/// Renders a verdict as a badge with a symbol and a word.
pub fn badge(valid: Validity) -> Html {
    let sign = match valid {
        Validity::Valid => "✓",
        Validity::Unknown => "?",
        Validity::Invalid => "✗",
    };
    html! {
        span.badge.(valid) { span.sign aria-hidden="true" { (sign) } " " (valid.to_string().to_uppercase()) }
    }
}

/// Renders a self-contained page. It may run one script, given with its hash for the content security policy.
pub fn document(title: &str, content: Html, script: Option<(&str, String)>) -> String {
    let scripts = script
        .as_ref()
        .map(|(_, hash)| format!("; script-src '{hash}'"));
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'{}",
        scripts.unwrap_or_default()
    );
    let head = html! {
        // Forbid loading external resources, even if recorded text contains markup.
        meta http-equiv="Content-Security-Policy" content=(policy);
        title { (title) }
        style { (Html::from_already_escaped(style())) }
    };
    let script = html! { @if let Some((script, _)) = script { script { (Html::from_already_escaped(script.to_owned())) } } };
    around(head, html! { (content) (script) })
}

/// Wraps `head` and `body` in an HTML document.
pub fn around(head: Html, body: Html) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                (head)
            }
            body { (body) }
        }
    };
    text::shown::page(&page.into_string()).into_owned()
}
