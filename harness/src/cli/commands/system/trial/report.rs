//! Prints the steps of a trial as they happen, or collects them as JSON.

use super::script::format_result;
use crate::cli::commands::print_escaped;
use checker::history::jsonl::single;
use checker::{Op, Outcome, Ret};
use serde_json::json;
use std::time::Duration;
use systems::Exchange;

const MAX_REQUEST_CHARS: usize = 240;

/// The output so far, and whether every step has passed.
pub(super) struct Report {
    pub json: bool,
    pub lines: Vec<serde_json::Value>,
    /// Whether nothing was wrong, apart from stale reads.
    pub passed: bool,
    /// A stale read fails the trial too, but is no mistake of the description.
    pub has_stale_reads: bool,
    /// The procedures that could not be tried.
    pub untried: Vec<String>,
}

impl Report {
    pub fn step(&mut self, step: &str, text: &str) {
        if self.json {
            self.lines.push(json!({"step": step, "text": text}))
        } else {
            text.lines()
                .for_each(|line| print_escaped(format_args!("{line}")))
        }
    }

    pub fn exchanges(&mut self, step: &str, exchanges: &[Exchange]) {
        for Exchange {
            node,
            request,
            response,
            ..
        } in exchanges
        {
            let request = request.trim().replace('\n', " ");
            let request = text::shown::abbreviate(&request, MAX_REQUEST_CHARS);
            self.step(step, &format!("      {node}: {request}\n      {response}"));
        }
    }

    pub fn operation(
        &mut self,
        op: &Op,
        outcome: &Outcome,
        lines: &[String],
        mismatch: Option<String>,
    ) {
        self.passed &= mismatch.is_none();
        self.print_operation(op, outcome, lines, mismatch);
    }

    /// Reports a read that has returned the right value only when it was repeated after this delay.
    pub fn stale_read(
        &mut self,
        op: &Op,
        outcome: &Outcome,
        lines: &[String],
        mismatch: &str,
        delay: Duration,
    ) {
        self.has_stale_reads = true;
        let explained = format!(
            "{mismatch}. It returned the right value {:.1} s later, so the store serves stale reads",
            delay.as_secs_f64()
        );
        self.print_operation(op, outcome, lines, Some(explained));
    }

    pub fn has_failed(&self) -> bool {
        !self.passed || self.has_stale_reads
    }

    fn print_operation(
        &mut self,
        op: &Op,
        outcome: &Outcome,
        lines: &[String],
        mismatch: Option<String>,
    ) {
        let verdict = match outcome {
            Outcome::Ok(Ret::Done | Ret::Txn(_)) => "ok".to_owned(),
            Outcome::Ok(actual) => format!("ok: {}", format_result(actual)),
            Outcome::Fail(reason) if op.is_read_only() => format!("fail: {reason}"),
            Outcome::Fail(reason) => format!("fail, so it never happens: {reason}"),
            Outcome::Info(reason) => format!("info, so it may have happened: {reason}"),
        };
        let requested = format!("{{{}}}", single::encode_request(op));
        if self.json {
            self.lines.push(json!({
                "step": "operation", "operation": requested, "network": lines, "taken for": verdict, "wrong": mismatch,
            }));
            return;
        }
        print_escaped(format_args!("  {requested}"));
        for line in lines {
            print_escaped(format_args!("      {line}"));
        }
        print_escaped(format_args!("      {verdict}"));
        if let Some(mismatch) = mismatch {
            print_escaped(format_args!("      WRONG: {mismatch}"));
        }
    }
}
