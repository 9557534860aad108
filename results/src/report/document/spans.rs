//! Rich text: spans with a style and an optional link. Text from users and servers is escaped in every format.

use checker::Validity;
use std::ops::Add;

/// A sequence of styled spans, concatenated with `+`: `Text::from("see ") + code("results.json")`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Text(pub(super) Vec<Span>);

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Span {
    pub text: String,
    pub style: SpanStyle,
    /// An anchor in the document, such as `#recovery`, or a file below its directory.
    pub link: Option<String>,
    /// Tooltip text.
    pub hint: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanStyle {
    Plain,
    Code,
    Strong,
    Good,
    Bad,
    /// Shown on a separate line, if the format allows it.
    Below,
    Badge(Tone),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    Good,
    Doubt,
    Bad,
}

impl Text {
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|span| span.text.is_empty())
    }

    /// Returns the length in characters.
    pub(super) fn length(&self) -> usize {
        self.0.iter().map(|span| span.text.chars().count()).sum()
    }

    /// Links the text to one of our own pages. The caller must ensure that the URL is safe.
    pub(crate) fn linked_to(mut self, address: &str) -> Self {
        for span in &mut self.0 {
            span.link = Some(address.to_owned());
        }
        self
    }

    /// Sets the tooltip.
    pub fn hint(mut self, hint: Option<&str>) -> Self {
        for span in &mut self.0 {
            span.hint = hint.map(str::to_owned);
        }
        self
    }
}

fn span(text: impl ToString, style: SpanStyle) -> Text {
    Text(vec![Span {
        text: text.to_string(),
        style,
        link: None,
        hint: None,
    }])
}

pub fn code(text: impl ToString) -> Text {
    span(text, SpanStyle::Code)
}

pub fn strong(text: impl ToString) -> Text {
    span(text, SpanStyle::Strong)
}

pub fn good(text: impl ToString) -> Text {
    span(text, SpanStyle::Good)
}

pub fn bad(text: impl ToString) -> Text {
    span(text, SpanStyle::Bad)
}

pub fn below(text: impl ToString) -> Text {
    span(text, SpanStyle::Below)
}

pub fn badged(tone: Tone, word: impl ToString) -> Text {
    span(word, SpanStyle::Badge(tone))
}

/// Returns a link to an anchor or to a file below the document's directory. Any other target yields plain text.
pub fn link(text: impl ToString, target: impl Into<String>) -> Text {
    let target = target.into();
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./#".contains(c);
    let is_below = !target.starts_with('/') && !target.contains("..") && target.chars().all(plain);
    let mut linked = span(text, SpanStyle::Plain);
    linked.0[0].link = is_below.then_some(target);
    linked
}

/// Returns a link to an external source if `address` is a simple HTTPS URL, and plain text otherwise.
pub fn cited(text: impl ToString, address: &str) -> Text {
    let mut cited = link(text, address.strip_prefix("https://").unwrap_or("/"));
    if let Some(target) = &mut cited.0[0].link {
        address.clone_into(target);
    }
    cited
}

/// Returns a link to the report of a run directory below the document's, or empty text if `run` is empty.
pub fn report_of(run: &str) -> Text {
    match run {
        "" => Text::default(),
        run => link("report", format!("{run}/report.html")),
    }
}

impl Tone {
    /// Returns a symbol, so that a verdict does not depend on color.
    pub(super) fn sign(self) -> &'static str {
        match self {
            Tone::Good => "✓",
            Tone::Doubt => "?",
            Tone::Bad => "✗",
        }
    }

    /// Returns an emoji, for formats without colored text.
    pub(super) fn emoji(self) -> &'static str {
        match self {
            Tone::Good => "✅",
            Tone::Doubt => "❔",
            Tone::Bad => "❌",
        }
    }

    /// Returns the CSS class, which is named after the corresponding verdict.
    pub(super) fn class(self) -> &'static str {
        match self {
            Tone::Good => "valid",
            Tone::Doubt => "unknown",
            Tone::Bad => "invalid",
        }
    }
}

impl From<Validity> for Tone {
    fn from(valid: Validity) -> Self {
        match valid {
            Validity::Valid => Tone::Good,
            Validity::Unknown => Tone::Doubt,
            Validity::Invalid => Tone::Bad,
        }
    }
}

impl<T: Into<Text>> Add<T> for Text {
    type Output = Text;

    fn add(mut self, more: T) -> Text {
        self.0.extend(more.into().0);
        self
    }
}

/// Renders `None` as a dash.
impl<T: Into<Text>> From<Option<T>> for Text {
    fn from(text: Option<T>) -> Self {
        text.map_or_else(|| "-".into(), Into::into)
    }
}

macro_rules! plain {
    ($($type:ty)*) => {$(
        impl From<$type> for Text {
            fn from(text: $type) -> Self {
                span(text, SpanStyle::Plain)
            }
        }
    )*};
}

plain!(&str String &String u32 u64 usize);
