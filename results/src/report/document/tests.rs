use super::*;

/// Server responses can contain arbitrary text.
const UNSAFE_TEXT: &str = "<b>|x\n::error::\x1b[31m";

fn document() -> Document {
    let rows = Rows::new([UNSAFE_TEXT, "b"])
        .text("name", |name| code(name))
        .group("waited")
        .number("p50", |_| 1u32)
        .wide(true)
        .number("p95", |_| 2u32)
        .wide(false)
        .number("max", |_| None::<u32>);
    Document {
        verdict: Some((Tone::Bad, "invalid".into())),
        conclusions: texts([UNSAFE_TEXT]),
        sections: vec![
            Section::new("times", "Times")
                .push(rows)
                .explain("How to read it")
                .push(link("report", "../../etc/report.html") + link("report", "a/report.html")),
            Section::new("none", "Nothing").push(Block::List(Vec::new())),
        ],
        ..Document::default()
    }
}

#[test]
fn invisible_characters_reach_no_page_and_no_plot() {
    let hostile = "a\x1b[31m\u{202e}b";
    let document = Document {
        title: hostile.into(),
        conclusions: texts([hostile]),
        sections: vec![Section::new("a", hostile).push(Block::folded(
            hostile,
            vec![Block::Verbatim(hostile.into())],
        ))],
        ..Document::default()
    };
    let plot = Plot::draw(
        "a",
        hostile,
        checker::page::draw::Frame::new(10, 10, 10),
        |_| {},
    );
    let served = crate::web::refused(hostile, hostile);
    for page in [
        document.html(),
        document.markdown(),
        served,
        plot.document(),
    ] {
        assert!(
            !page.contains(['\x1b', '\u{202e}']) && page.contains("u{202e}b"),
            "{page}"
        );
    }
}

#[test]
fn a_terminal_abbreviates_a_long_value_but_no_command() {
    for value in ["x".repeat(3_000), "x ".repeat(1_500)] {
        let table = Rows::new([&value]).text("setting", |value| *value);
        let mut document = Document {
            conclusions: texts([format!("Use a={value}: it meets the RTO.")]),
            sections: vec![Section::new("a", "A").push(table)],
            ..Document::default()
        };
        let shown = document.terminal(false);
        assert!(
            shown.len() < 1_000 && shown.contains("it meets the RTO."),
            "{shown}"
        );
        document.commands.push(("repeat with", value.clone()));
        assert!(document.terminal(false).contains(&value));
    }
}

#[test]
fn recorded_text_is_escaped_in_every_format() {
    let [terminal, markdown, page] = [
        document().terminal(false),
        document().markdown(),
        document().html(),
    ];
    assert!(
        !terminal.contains('\x1b') && !terminal.contains("\n::error"),
        "{terminal}"
    );
    assert!(markdown.contains("| `<b>\\|x"), "{markdown}");
    assert!(
        !markdown.contains('\x1b') && !markdown.contains("\n::error"),
        "{markdown}"
    );
    assert!(
        page.contains("&lt;b&gt;|x") && !page.contains("<b>"),
        "{page}"
    );
}

#[test]
fn the_terminal_omits_details_that_other_formats_include() {
    let terminal = document().terminal(false);
    assert!(terminal.contains("waited p50  max\n"), "{terminal}");
    assert!(!terminal.contains("How to read it") && !terminal.contains("Nothing"));
    let markdown = document().markdown();
    assert!(
        markdown.contains("| name | waited p50 | p95 | max |\n|---|--:|--:|--:|"),
        "{markdown}"
    );
    assert!(markdown.contains("How to read it") && !markdown.contains("Nothing"));
    assert!(document().html().contains("<th colspan=\"3\">waited</th>"));
}

#[test]
fn links_stay_below_the_directory_of_the_document() {
    assert!(document().html().contains("href=\"a/report.html\""));
    for output in [
        document().terminal(false),
        document().markdown(),
        document().html(),
    ] {
        assert!(!output.contains("../"), "{output}");
    }
}

/// Returns the visible characters of Markdown as a CommonMark parser with GitHub's extensions reads them, and those in bold.
/// Panics at any structure that documents are not meant to have.
fn parsed(markdown: &str) -> (String, String) {
    use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
    let (mut all, mut bold, mut is_bold) = (String::new(), String::new(), false);
    let mut lists = 0;
    for event in Parser::new_ext(
        markdown,
        Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH,
    ) {
        match event {
            Event::Text(text) | Event::Code(text) => {
                all += &text;
                bold += if is_bold { &text } else { "" };
            }
            Event::Start(Tag::Strong) => is_bold = true,
            Event::End(TagEnd::Strong) => is_bold = false,
            Event::InlineHtml(tag) if tag.ends_with("strong>") => is_bold = &*tag == "<strong>",
            Event::InlineHtml(tag) if tag.ends_with("code>") => {}
            Event::Start(Tag::List(None)) if lists == 0 => lists += 1,
            Event::Start(Tag::Paragraph | Tag::Heading { .. } | Tag::Item | Tag::Link { .. })
            | Event::Start(Tag::Table(_) | Tag::TableHead | Tag::TableRow | Tag::TableCell)
            | Event::End(_) => {}
            other => panic!("{other:?} in {markdown}"),
        }
    }
    (all.replace(' ', ""), bold.replace(' ', ""))
}

#[test]
fn a_commonmark_parser_reads_the_text_and_the_emphasis_that_were_meant() {
    let words = [
        "[store] ", "a", " b", "(c)", " ", "_d_", "e_f", "~~g~~", "*", "- h", "1. i", "---",
        "    j", " # k", "<l>&amp;", "m!", "n|o",
    ];
    let styles: [fn(&'static str) -> Text; 4] =
        [Text::from, strong, code, |text| link(text, "a.html")];
    let spans = Vec::from_iter(
        words
            .iter()
            .flat_map(|word| styles.map(|style| style(word))),
    );
    for (first, second) in itertools::iproduct!(&spans, &spans) {
        let text = first.clone() + second.clone();
        let visible = |only_bold: bool| {
            let spans = text
                .0
                .iter()
                .filter(|span| !only_bold || span.style == SpanStyle::Strong);
            String::from_iter(spans.map(|span| span.text.replace(' ', "")))
        };
        let section = Section::new("a", "")
            .push(Block::List(vec![text.clone()]))
            .push(Rows::new([&text]).text("", |text| Text::clone(text)));
        let document = Document {
            conclusions: vec![text.clone()],
            sections: vec![section],
            ..Document::default()
        };
        let (markdown, expected) = (document.markdown(), (visible(false), visible(true)));
        let (all, bold) = parsed(&markdown);
        // A blank column may be omitted.
        if !expected.0.is_empty() {
            assert_eq!(
                (all, bold),
                (expected.0.repeat(3), expected.1.repeat(3)),
                "{markdown}"
            );
        }
    }
}

#[test]
fn the_summary_of_folded_details_is_html_because_markdown_is_not_read_there() {
    let folded = Block::Folded(Folded {
        summary: strong("[a]") + code("<b>"),
        ..Folded::default()
    });
    let document = Document {
        sections: vec![Section::new("a", "A").push(folded)],
        ..Document::default()
    };
    let summary = "<summary><strong>[a]</strong><code>&lt;b&gt;</code></summary>";
    assert!(document.markdown().contains(summary));
}

#[test]
fn a_quoted_log_cannot_give_commands_to_a_ci_runner() {
    let mut document = document();
    document.conclusions.push("panic: ##[error]word".into());
    assert!(
        document
            .terminal(true)
            .contains("panic: #\\u{23}[error]word")
    );
}
