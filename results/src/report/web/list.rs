//! The list of runs, newest first, with filters and pagination.

use super::row::{Row, State};
use super::{Section, encoded, page};
use crate::amounts::{count, duration, pluralize};
use maud::{Html, html};
use std::collections::BTreeSet;

/// Number of rows per page.
pub(crate) const ROWS: usize = 100;

/// The filters and the page that the user has selected.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filter {
    /// Search terms, all of which a run must match.
    pub search: String,
    pub verdict: String,
    pub system: String,
    pub name: String,
    /// Page number, starting at 1.
    pub page: usize,
}

impl Filter {
    /// Parses the form fields. Unknown fields are ignored, because an old bookmark may contain them.
    pub fn from_fields(fields: &[(String, String)]) -> Self {
        let field = |name: &str| {
            let found = fields.iter().find(|(field, _)| field == name);
            found.map(|(_, value)| value.trim().to_owned())
        };
        Self {
            search: field("q").unwrap_or_default(),
            verdict: field("verdict").unwrap_or_default(),
            system: field("system").unwrap_or_default(),
            name: field("name").unwrap_or_default(),
            page: field("page")
                .and_then(|page| page.parse().ok())
                .unwrap_or(1)
                .max(1),
        }
    }

    fn is_set(&self) -> bool {
        [&self.search, &self.verdict, &self.system, &self.name]
            .iter()
            .any(|field| !field.is_empty())
    }

    fn accepts(&self, row: &Row) -> bool {
        let field_matches = |expected: &str, value: &str| expected.is_empty() || expected == value;
        field_matches(&self.verdict, row.word())
            && field_matches(&self.system, &row.system)
            && field_matches(&self.name, &row.name)
            && self
                .search
                .split_whitespace()
                .all(|word| row.mentions(&word.to_lowercase()))
    }

    fn address(&self, page: usize) -> String {
        let fields = [
            ("q", &self.search),
            ("verdict", &self.verdict),
            ("system", &self.system),
            ("name", &self.name),
        ];
        let mut address = format!("/?page={page}");
        for (field, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
            address += &format!("&{field}={}", encoded(value));
        }
        address
    }
}

/// Renders the list. `rows` may be in any order, and `store` is the path of the run store.
pub fn render(rows: &[Row], filter: &Filter, store: &str) -> String {
    let mut shown: Vec<&Row> = rows.iter().filter(|row| filter.accepts(row)).collect();
    shown.sort_by_cached_key(|row| std::cmp::Reverse(row.moment()));
    let pages = shown.len().div_ceil(ROWS).max(1);
    let number = filter.page.min(pages);
    let page_rows = &shown[(number - 1) * ROWS..(number * ROWS).min(shown.len())];
    let reruns = shown.iter().filter(|row| row.is_rerun).count();
    let content = html! {
        h1 { "Runs" }
        @if rows.is_empty() {
            p.reason { "No runs yet in " code { (store) } "." }
            p { "Create one with " code { "shakedown test --runs " (store) } " and load this page again." }
        } @else {
            (form(rows, filter))
            p.lead role="status" {
                @if filter.is_set() { (count((shown.len() - reruns) as u64)) " of " }
                (pluralize(rows.iter().filter(|row| !row.is_rerun).count(), "run"))
                @if reruns > 0 { " and " (pluralize(reruns, "rerun")) }
                @if pages > 1 { ", page " (number) " of " (pages) }
            }
            @if page_rows.is_empty() { p { "No run matches the filter. " a href="/" { "Show all" } } }
            @else { (table(page_rows)) (pagination(filter, number, pages)) }
        }
    };
    page("Runs", Section::Runs, content)
}

fn form(rows: &[Row], filter: &Filter) -> Html {
    let distinct_values = |column: fn(&Row) -> &str| -> BTreeSet<&str> {
        rows.iter()
            .map(column)
            .filter(|text| !text.is_empty())
            .collect()
    };
    html! {
        form.filter method="get" action="/" role="search" {
            label { "Search" input #search type="search" name="q" value=(filter.search) placeholder="name, seed, fault ..."; }
            (choice("verdict", "Verdict", State::NAMES.into_iter().chain([Row::MISSED]), &filter.verdict))
            (choice("system", "System", distinct_values(|row| &row.system), &filter.system))
            (choice("name", "Name", distinct_values(|row| &row.name), &filter.name))
            button { "Show" }
            @if filter.is_set() { a href="/" { "Clear" } }
        }
    }
}

/// Renders a drop-down field with the given values.
pub(super) fn choice<'a>(
    field: &str,
    label: &str,
    values: impl IntoIterator<Item = &'a str>,
    chosen: &str,
) -> Html {
    html! {
        label { (label) select name=(field) {
            option value="" { "all" }
            @for value in values { option value=(value) selected[value == chosen] { (value) } }
        } }
    }
}

fn table(rows: &[&Row]) -> Html {
    html! {
        form #compare method="get" action="/compare" {
            div.scroll { table.runs {
                thead { tr {
                    th title="base of a comparison" { "base" } th title="new in a comparison" { "new" }
                    th { "verdict" } th { "run" } th { "started, UTC" } th { "system" } th { "environment" }
                    th { "faults" } th.n { "effective" } th.n { "RTO" } th.n { "RPO" } th.n { "load" }
                } }
                tbody { @for row in rows { (line(row)) } }
            } }
            p.actions {
                button { "Compare base with new" }
                span.lead { " Select at least one run for each side. More runs give a more reliable result." }
            }
        }
    }
}

fn line(row: &Row) -> Html {
    let is_checked = matches!(row.state, State::Judged(_));
    let metrics = row.measured.as_ref();
    html! {
        tr data-run {
            (checkboxes(&row.id, is_checked))
            td { (row.badge()) }
            td.title { a href={ "/run/" (row.id) } { (row.name) } @if let Some(seed) = row.seed { small { " seed " (seed) @if row.is_rerun { ", rerun" } } } }
            td { (row.began()) }
            td data-name="system" { (row.system) }
            td data-name="environment" { (row.environment) }
            td data-name="faults" { @if row.nemesis.is_empty() { "none" } @else { (row.nemesis.join(", ")) } }
            td.n data-name="effective" { @if let Some(m) = metrics { (m.faults_effective) " of " (m.faults) } @else { "-" } }
            td.n data-name="RTO" { @if let Some(m) = metrics { (m.rto) } @else { "-" } }
            td.n data-name="RPO" { @match metrics.and_then(|m| m.rpo_lost) {
                Some(0) => "0 lost", Some(lost) => strong.text-invalid { (count(lost)) " lost" }, None => "-",
            } }
            td.n data-name="load" { @if let Some(m) = metrics { (duration(m.load_seconds.round() * 1e3)) } @else { "-" } }
        }
    }
}

fn pagination(filter: &Filter, number: usize, pages: usize) -> Html {
    html! {
        @if pages > 1 {
            nav.pages aria-label="Pages of the list" {
                @if number > 1 { a rel="prev" href=(filter.address(number - 1)) { "Newer" } }
                span { "page " (number) " of " (pages) }
                @if number < pages { a rel="next" href=(filter.address(number + 1)) { "Older" } }
            }
        }
    }
}

/// Renders the two checkboxes that select a run, or a directory of runs, for a comparison.
pub(super) fn checkboxes(id: &str, can_be_compared: bool) -> Html {
    html! {
        @for side in ["base", "new"] {
            td { @if can_be_compared { label.tick {
                span.side aria-hidden="true" { (side) }
                input type="checkbox" name=(side) value=(id) aria-label={ (id) " as " (side) };
            } } }
        }
    }
}
