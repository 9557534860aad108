//! What all pages of shakedown have around their content.

use crate::Validity;
use maud::{DOCTYPE, Markup, PreEscaped, html};

pub fn style() -> String {
    [super::draw::STYLE, super::sheet::STYLE, super::style::STYLE].concat()
}

/// The verdict as a word with a sign.
pub fn badge(valid: Validity) -> Markup {
    let sign = match valid {
        Validity::Valid => "✓",
        Validity::Unknown => "?",
        Validity::Invalid => "✗",
    };
    html! {
        span.badge.(valid) { span.sign aria-hidden="true" { (sign) } " " (valid.to_string().to_uppercase()) }
    }
}

/// A page that needs nothing besides itself. It runs at most one script, which comes with its hash for the policy.
pub fn document(title: &str, content: Markup, script: Option<(&str, String)>) -> String {
    let scripts = script
        .as_ref()
        .map(|(_, hash)| format!("; script-src '{hash}'"));
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'{}",
        scripts.unwrap_or_default()
    );
    let head = html! {
        // Nothing is loaded from anywhere, whatever a recorded text may say.
        meta http-equiv="Content-Security-Policy" content=(policy);
        title { (title) }
        style { (PreEscaped(style())) }
    };
    let script = html! { @if let Some((script, _)) = script { script { (PreEscaped(script)) } } };
    around(head, html! { (content) (script) })
}

/// Any page, with what it adds to the head.
pub fn around(head: Markup, body: Markup) -> String {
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
    page.into_string()
}
