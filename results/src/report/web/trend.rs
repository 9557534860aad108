//! The page that shows one metric over all runs of a name, in chronological order and with its change points.

use super::list::choice;
use super::row::{Row, State};
use super::{Section, page};
use crate::analysis::metrics::{self, Metric};
use crate::analysis::statistics::censored::{self, Reading};
use crate::analysis::statistics::change::{ChangePoint, change_points, levels};
use crate::report::document::figure;
use crate::report::plots::{self, Dot};
use checker::Validity;
use maud::{Html, html};
use std::collections::BTreeSet;

/// Significance level: one in a hundred series without a change shows a change point.
const ALPHA: f64 = 0.01;
/// Maximum number of runs, because change-point detection takes quadratic time. The newest ones are used.
const MAX_POINTS: usize = 500;
const DEFAULT_METRIC: &str = "rto.first_write_p50";

/// Renders the page. If `name` is empty, it has only the form.
pub fn render(rows: &[Row], name: &str, metric: &str) -> String {
    let metric = Metric::by_name(metric)
        .or_else(|| Metric::by_name(DEFAULT_METRIC))
        .unwrap_or(&metrics::ALL[0]);
    let names: BTreeSet<&str> = rows.iter().map(|row| row.name.as_str()).collect();
    let content = html! {
        h1 { "Trend" }
        form.filter method="get" action="/trend" {
            (choice("name", "Runs named", names, name))
            label { "Metric" select name="metric" {
                @for candidate in metrics::ALL { option value=(candidate.name) selected[candidate.name == metric.name] { (candidate.name) } }
            } }
            button { "Show" }
        }
        @if name.is_empty() { p.lead { "Choose the name of the runs." } }
        @else { (trend_section(rows, name, metric)) }
    };
    page("Trend", Section::Trend, content)
}

fn trend_section(rows: &[Row], name: &str, metric: &'static Metric) -> Html {
    let at = metrics::ALL
        .iter()
        .position(|candidate| candidate.name == metric.name);
    let number = |row: &Row| *row.measured.as_ref()?.metrics.get(at?)?;
    let mut series: Vec<(&Row, Reading)> = rows
        .iter()
        .filter(|row| row.name == name)
        .filter_map(|row| Some((row, number(row)?)))
        .collect();
    series.sort_by_cached_key(|(row, _)| row.moment());
    let omitted = series.len().saturating_sub(MAX_POINTS);
    let series = &series[omitted..];
    let readings: Vec<Reading> = series.iter().map(|(_, reading)| *reading).collect();
    let changes = change_points(&censored::ranked(&readings), ALPHA, 1);
    let levels = levels(&readings, &changes);
    let dots: Vec<Dot> = series
        .iter()
        .map(|(row, reading)| dot(row, *reading))
        .collect();
    let resolution = |row: &Row| {
        row.measured
            .as_ref()
            .map(|run| run.resolution)
            .unwrap_or_default()
    };
    let latest = series
        .last()
        .map(|(row, _)| resolution(row))
        .unwrap_or_default();
    let format_reading = |metric_value: Reading| latest.format_in_table(metric_value, metric);
    let title = format!("{} of {name}, run after run", metric.name);
    html! {
        p.lead { (metric.help) "." }
        @if series.is_empty() { p.reason { "No run named " (name) " has this metric." } }
        @else {
            @if omitted > 0 { p.lead { "The newest " (MAX_POINTS) " runs; " (omitted) " earlier ones are left out." } }
            (figure(&plots::progression(&title, &dots, &changes, metric.unit)))
            (change_point_list(series, &changes, &levels, &format_reading))
            div.scroll.tall { table.fit {
                thead { tr { th { "started, UTC" } th { "run" } th { "verdict" } th.n { (metric.name) } } }
                tbody { @for (row, number) in series.iter().rev() {
                    tr data-run {
                        td { (row.began()) } td { a href={ "/run/" (row.id) } { (row.id) } }
                        td { (row.badge()) } td.n { (resolution(row).format_in_table(*number, metric)) }
                    }
                } }
            } }
        }
    }
}

fn dot(row: &Row, reading: Reading) -> Dot {
    Dot {
        reading,
        label: row.began().get(..16).unwrap_or("-").to_owned(),
        bad: row.state == State::Judged(Validity::Invalid),
    }
}

fn change_point_list(
    series: &[(&Row, Reading)],
    changes: &[ChangePoint],
    levels: &[(usize, usize, Reading)],
    format_reading: &dyn Fn(Reading) -> String,
) -> Html {
    html! {
        @if changes.is_empty() {
            p { "No change point was detected: the variation between runs is consistent with chance." }
        } @else {
            ul { @for (change, pair) in changes.iter().zip(levels.windows(2)) {
                li {
                    "From " (format_reading(pair[0].2)) " to " (format_reading(pair[1].2)) " (medians) with "
                    a href={ "/run/" (series[change.at].0.id) } { (series[change.at].0.id) }
                    ", p " (format!("{:.3}", change.p))
                }
            } }
        }
    }
}
