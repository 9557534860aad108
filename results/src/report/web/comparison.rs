//! The page that compares the selected runs.

use super::{Section, page};
use crate::compare::{self, Comparison};
use maud::html;

pub fn render(comparison: &Comparison) -> String {
    let document = compare::document(comparison, &compare::Context::default());
    let content = html! {
        p.crumbs { a href="/" { "Runs" } " / comparison" }
        (document.head())
        (document.body())
    };
    page(&document.title, Section::Runs, content)
}
