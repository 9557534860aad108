//! Helper programs that run next to a server: keeps them running, and detects crash loops.

use crate::log_excerpt;
use std::path::Path;
use std::time::Duration;
use testbed::{Node, Process, ProcessState, Program, Signal};
use text::shell::{command, quoted};

/// Command prefix that kills a helper when the server exits, for whatever reason.
const KILL_WITH_PARENT: &str = "setpriv --pdeathsig KILL --";

/// Runs a helper and restarts it one second after each exit, until SIGTERM. Each start appends a line to the file `$0`
/// with the machine's uptime. On exit, the uptime and the exit code are added to that line.
const RESTART_LOOP: &str = r#"trap exit TERM; while :; do
read now rest < /proc/uptime; printf "\n%s" $now >> "$0"
setpriv --pdeathsig KILL -- "$@"; code=$?
read now rest < /proc/uptime; printf " %s %s" $now $code >> "$0"
sleep 1; done"#;

/// A pipe stage between a helper and its log, so that `> /dev/stdout` cannot truncate the log. It exits with the
/// helper.
const APPEND: &str = "(trap '' TERM; exec cat)";

/// A helper is in a crash loop after this many consecutive failures soon after starting.
const CRASH_LOOP_FAILURES: usize = 3;

/// Returns the shell command that keeps a helper running on the node whose directory is `dir`.
pub fn keep(dir: &Path, name: &str, argv: &[String]) -> String {
    let file = |kind| quoted(&dir.join(format!("{name}.{kind}")).display().to_string());
    let argv = command(argv.iter().map(String::as_str));
    format!(
        "{KILL_WITH_PARENT} /bin/sh -c '{RESTART_LOOP}' {} {argv} 2>&1 | {APPEND} >> {} &\n",
        file("starts"),
        file("log")
    )
}

/// Kills or pauses a helper and keeps it down, or lets it run again. Returns its process id once the effect is
/// confirmed.
pub async fn signal(
    node: &dyn Node,
    server: &Process,
    name: &str,
    signal: Signal,
) -> crate::Result<i32> {
    let file = |kind| node.dir().join(format!("{name}.{kind}"));
    let signal = match signal {
        Signal::Kill | Signal::Terminate => "KILL",
        Signal::Stop => "STOP",
        Signal::Continue => "CONT",
    };
    let (pid, starts) = (server.pid.to_string(), file("starts").display().to_string());
    let script = Program {
        path: "/bin/sh".into(),
        args: [
            "-c",
            include_str!("helper_signal.sh"),
            "sh",
            &pid,
            &starts,
            signal,
        ]
        .map(String::from)
        .into(),
        env: Vec::new(),
        log: file("signalled"),
    };
    node.write(&script.log, b"").await?;
    let process = node.spawn(&script).await?;
    node.await_state(&process, ProcessState::Gone, Duration::from_secs(60))
        .await?;
    let output = node.read(&script.log, None, log_excerpt::BYTES).await?;
    let output = String::from_utf8_lossy(&output);
    let output = output.lines().last().unwrap_or_default();
    let pid = output
        .strip_prefix("done ")
        .and_then(|pid| pid.parse().ok());
    pid.ok_or_else(|| crate::Error::Failed(format!("{}: the helper `{name}`: {output}", node.id())))
}

/// The phrase that identifies an error as a helper's crash loop, which is not the fault of the store.
pub const HELPER_EXITS: &str = "keeps exiting with code";

/// Returns a message with the end of the helper's log if it is in a crash loop. A run longer than `start` counts as a
/// successful start.
pub fn failure(node: &super::NodeContext, name: &str, start: Duration) -> Option<String> {
    let dir = node.node().dir();
    let starts = node.read_tail_blocking(&dir.join(format!("{name}.starts")))?;
    let now = *numbers(&node.read_tail_blocking(Path::new("/proc/uptime"))?).first()?;
    let code = crash_loop_exit_code(&starts, now, start.as_secs_f64())?;
    let log = dir.join(format!("{name}.log"));
    let output = log_excerpt::excerpt(&node.read_tail_blocking(&log)?);
    let output = if output.is_empty() {
        "is empty".to_owned()
    } else {
        format!("ends:\n{output}")
    };
    Some(format!(
        "the helper `{name}` {HELPER_EXITS} {code}; its log {} {output}",
        log.display()
    ))
}

fn numbers(line: &str) -> Vec<f64> {
    line.split(' ')
        .filter_map(|word| word.parse().ok())
        .collect()
}

/// Returns the last exit code if the most recent starts all failed and the current run has not clearly outlived them.
fn crash_loop_exit_code(starts: &str, now: f64, start: f64) -> Option<f64> {
    let starts_newest_first = || starts.lines().rev().map(numbers);
    let finished_runs = starts_newest_first().filter_map(|run| <[f64; 3]>::try_from(run).ok());
    let failed: Vec<_> = finished_runs
        .take(CRASH_LOOP_FAILURES)
        .filter(|[from, to, code]| *code != 0.0 && to - from < start)
        .collect();
    let shortest = failed
        .iter()
        .map(|[from, to, _]| to - from)
        .reduce(f64::min)?;
    let has_recovered =
        matches!(starts_newest_first().next()?[..], [since] if now - since > 2.0 * shortest + 1.0);
    (failed.len() == CRASH_LOOP_FAILURES && !has_recovered).then_some(failed[0][2])
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_helper_that_redirects_to_dev_stdout_does_not_truncate_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let helper = ["sh", "-c", "echo a; echo b > /dev/stdout; kill $PPID"].map(String::from);
        let script = super::keep(dir.path(), "h", &helper) + "wait";
        let mut shell = std::process::Command::new("sh");
        assert!(shell.args(["-c", &script]).status().unwrap().success());
        let log = std::fs::read_to_string(dir.path().join("h.log")).unwrap();
        assert_eq!(log, "a\nb\n");
    }

    #[test]
    fn a_crash_loop_is_reported_unless_the_helper_has_recovered() {
        let exit_code = |starts, now| super::crash_loop_exit_code(starts, now, 15.0);
        assert_eq!(exit_code("\n1 1.1 2\n2 2.1 2\n3 3.1 7", 3.5), Some(7.0));
        assert_eq!(exit_code("\n1 1.1 2\n2 2.1 2\n3 3.1 2\n4", 4.1), Some(2.0));
        // Not crash loops: a helper that waited for its server, one that exits cleanly every second, and one killed by
        // faults.
        assert_eq!(exit_code("\n1 1.1 2\n2 2.1 2\n3 3.1 2\n4", 9.0), None);
        assert_eq!(exit_code("\n1 1.1 0\n2 2.1 0\n3 3.1 0", 3.5), None);
        assert_eq!(exit_code("\n1 30 1\n31 60 1\n61 90 1\n91", 92.0), None);
    }
}
