//! `shakedown bench`: benchmarks of the harness itself.

mod check;
mod interpreter;
mod planted;

use self::check::BenchCheck;
use self::interpreter::BenchInterpreter;
use self::planted::BenchPlanted;
use crate::exit::Result;
use clap::{Args, Subcommand};
use tabled::builder::Builder;
use tabled::settings::object::Columns;
use tabled::settings::{Alignment, Style};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Bench {
    #[command(subcommand)]
    pub part: Option<BenchPart>,
    #[command(flatten)]
    pub interpreter: BenchInterpreter,
}

#[derive(Debug, Subcommand)]
pub enum BenchPart {
    /// Measure how checking time grows with the length of a history
    Check(BenchCheck),
    /// Compare the cost of checking a history with and without a violation
    Planted(BenchPlanted),
}

pub fn run(args: &Bench) -> Result<u8> {
    match &args.part {
        Some(BenchPart::Check(args)) => check::run(args),
        Some(BenchPart::Planted(args)) => planted::run(args),
        None => interpreter::run(&args.interpreter),
    }
}

/// Renders a table, right-aligning the columns from index `first_numeric` on.
fn render_table(rows: Builder, first_numeric: usize) -> String {
    let mut table = rows.build();
    table.with(Style::blank());
    table.modify(Columns::new(first_numeric..), Alignment::right());
    table.to_string()
}
