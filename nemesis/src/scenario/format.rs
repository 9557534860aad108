//! Formats a scenario as a YAML file with one step on each line, and as sentences for a report.

use super::Scenario;
use super::step::{
    Fault, Load, Names, NewSettings, PlannedHit, Release, RestartShortcut, Step, Stop, Values, Wait,
};
use crate::explore::{Action, Phase};
use crate::{FaultKind, ScheduledFault, Target};
use itertools::Itertools;
use serde_yaml::Value;
use serde_yaml::with::singleton_map_recursive;
use std::collections::BTreeMap;
use std::fmt;
use testbed::NodeId;

impl Scenario {
    /// Returns a file that [`Scenario::parse`] reads.
    pub fn to_yaml(&self) -> String {
        let about = flow(&Value::from(self.about.as_str()));
        let mut text = format!("about: {about}\nweight: {}\nsteps:\n", self.weight);
        for step in &self.steps {
            let value = singleton_map_recursive::serialize(step, serde_yaml::value::Serializer);
            let line = match value.expect("a step can be written as YAML") {
                Value::Mapping(fields) => entries(&fields),
                unit => flow(&unit),
            };
            text += &format!("  - {line}\n");
        }
        text
    }

    /// Describes the steps that act on the cluster, one in each line. The choices must be filled in.
    pub fn describe(&self) -> Vec<String> {
        let mut narration = Narration::default();
        for step in &self.steps {
            narration.add(step, &BTreeMap::new());
        }
        narration.lines
    }
}

/// The steps of an episode as sentences.
#[derive(Default)]
pub(crate) struct Narration {
    pub lines: Vec<String>,
    load: Option<Load>,
}

impl Narration {
    /// Adds a step. `nodes` has what its names have stood for.
    pub fn add(&mut self, step: &Step, nodes: &BTreeMap<String, Vec<NodeId>>) {
        match step {
            Step::Load(load) if self.load == Some(*load) => return,
            Step::Load(load) => self.load = Some(*load),
            Step::Verify => self.load = None,
            _ => {}
        }
        let one = |name: &String| match nodes.get(name) {
            Some(nodes) if !nodes.is_empty() => format!("{} (`{name}`)", nodes.iter().join(", ")),
            _ => format!("`{name}`"),
        };
        self.lines.extend(describe(step, &|names| {
            names.0.iter().map(one).join(" and ")
        }));
    }

    /// Appends what the steps so far have provably brought about.
    pub fn add_proof(&mut self, proof: &str) {
        if let Some(last) = self.lines.last_mut() {
            *last += &format!("; now {proof}");
        }
    }
}

/// Formats the names of servers or faults.
type Show<'a> = &'a dyn Fn(&Names) -> String;

fn entries(fields: &serde_yaml::Mapping) -> String {
    let entry = |(key, value)| format!("{}: {}", flow(key), flow(value));
    fields.iter().map(entry).join(", ")
}

/// Formats a value in YAML's flow style, which includes JSON's strings.
fn flow(value: &Value) -> String {
    let is_plain = |text: &str| {
        text.starts_with(|first: char| first.is_ascii_lowercase())
            && (text.chars()).all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
            && !["true", "false", "null"].contains(&text)
    };
    match value {
        Value::Mapping(fields) => format!("{{{}}}", entries(fields)),
        Value::Sequence(items) => format!("[{}]", items.iter().map(flow).join(", ")),
        Value::String(text) if is_plain(text) => text.clone(),
        scalar => serde_json::json!(scalar).to_string(),
    }
}

fn describe(step: &Step, show: Show<'_>) -> Vec<String> {
    let line = match step {
        Step::Fault(fault) => describe_fault(fault, show),
        Step::Stop(stop) => describe_stop(stop, show),
        Step::Task(task) => {
            let name = task
                .name
                .as_ref()
                .map_or("a task".into(), |name| describe_task(name, &task.arguments));
            let target = task
                .prefer
                .as_ref()
                .map(NodeId::to_string)
                .or(task.target.as_ref().map(show))
                .map(|target| format!(", aimed at {target}"));
            let when = if task.at_stop {
                ", with the next stop"
            } else {
                ""
            };
            format!("start {name}{}{when}", target.unwrap_or_default())
        }
        Step::Converge => "compare the idle replicas".into(),
        Step::Scheduled(fault) => {
            let seconds = fault.duration_ms as f64 / 1e3;
            format!("{} of `{}` for {seconds:.1} s", fault.title(), fault.target)
        }
        Step::HoldRequests(hold) => {
            let after = healing(&hold.healing, show).map(|heal| heal + ", and ");
            let after = after.unwrap_or_default();
            let [from, to] = [&hold.from, &hold.to].map(show);
            format!(
                "{after}hold requests from {from} to {to} (`{}`)",
                hold.label
            )
        }
        Step::Join(names) => format!("start {} as a new member", show(names)),
        Step::Takeover(takeover) if takeover.background => format!(
            "a successor starts beside {} (`{}`), which keeps its clients",
            show(&takeover.from),
            takeover.label
        ),
        Step::Takeover(takeover) => format!(
            "a successor takes over from {} (`{}`)",
            show(&takeover.from),
            takeover.label
        ),
        Step::Heal(names) => format!("heal {}", show(names)),
        Step::Inject(inject) => {
            let task = inject.task.iter().map(|task| {
                let target = inject
                    .prefer
                    .as_ref()
                    .map(|node| format!(", aimed at {node}"));
                describe_task(task, &inject.arguments) + &target.unwrap_or_default()
            });
            let stop = (inject.phase == Phase::Shutdown)
                .then(|| format!("graceful stop of {}", show(&inject.on)));
            let on = Some(&inject.on).filter(|on| !on.is_all());
            let hits = step.hits().iter().flat_map(|hit| describe_hit(hit, on));
            return healing(&inject.healing, show)
                .into_iter()
                .chain(task)
                .chain(stop)
                .chain(hits)
                .collect();
        }
        Step::LoseUnsyncedFiles(loss) => format!(
            "{} after {} has closed a file without a sync",
            loss.hit
                .as_ref()
                .map_or(Action::PowerLoss, |hit| hit.action),
            show(&Names::one(&loss.victim))
        ),
        Step::Load(Load::Pause) => "pause the load".into(),
        Step::Load(Load::Resume) => "resume the load".into(),
        // Requests around a fault go without saying.
        Step::Load(Load::Bursts) => return Vec::new(),
        Step::Write(write) => format!(
            "{} acknowledged by {}",
            counted(write.count, "write"),
            show(&write.to)
        ),
        Step::Send(send) if send.reads > 0 => {
            format!("send {} to {}", counted(send.reads, "read"), show(&send.to))
        }
        Step::Send(send) => format!(
            "send {} to {}",
            counted(send.writes, "write"),
            show(&send.to)
        ),
        Step::Fill(fill) => format!(
            "send {} to {}",
            counted(fill.writes, "unchecked write"),
            show(&fill.to)
        ),
        Step::Wait(Wait::Leader { among, name }) => {
            let name = name
                .as_ref()
                .map(|name| format!(": {}", show(&Names::one(name))));
            format!(
                "wait for a leader among {}{}",
                show(among),
                name.unwrap_or_default()
            )
        }
        Step::Wait(Wait::Campaign { by, .. }) => format!("wait until {} asks for votes", show(by)),
        Step::Wait(Wait::Commit(server)) => format!("wait until {} commits", show(server)),
        Step::Wait(Wait::Compaction {
            on,
            restart: Some(RestartShortcut::Always),
            ..
        }) => format!(
            "wait for a snapshot on {}, and restart them to empty their logs",
            show(on)
        ),
        Step::Wait(Wait::Compaction { on, .. }) => {
            format!("wait for a log compaction on {}", show(on))
        }
        Step::Wait(Wait::Ms(ms)) if *ms > 0 => format!("wait {ms} ms"),
        _ => return Vec::new(),
    };
    vec![line]
}

fn healing(names: &Names, show: Show<'_>) -> Option<String> {
    (!names.is_empty()).then(|| format!("heal {}", show(names)))
}

fn assigned(values: &Values) -> String {
    values
        .0
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .join(" ")
}

fn describe_task(name: &str, arguments: &Values) -> String {
    let arguments = (!arguments.0.is_empty()).then(|| format!(" with {}", assigned(arguments)));
    format!("maintenance task `{name}`{}", arguments.unwrap_or_default())
}

fn describe_stop(stop: &Stop, show: Show<'_>) -> String {
    let mut line = format!("graceful stop of {}", show(&stop.target));
    match stop.release {
        Some(Release::New) => line += ", for an upgrade",
        Some(Release::Old) => line += ", for a rollback",
        None => {}
    }
    if let Some(NewSettings::Given(settings)) = &stop.set {
        line += &format!(", for a start with {}", assigned(settings));
    }
    line
}

fn describe_fault(fault: &Fault, show: Show<'_>) -> String {
    let mut planned = ScheduledFault::new(fault.kind, Target::One, 0);
    planned.variant = fault.variant;
    let label = fault.label.as_ref().map(|label| format!(" (`{label}`)"));
    let title = planned.title();
    let target = show(&fault.target);
    let label = label.unwrap_or_default();
    match fault.peers.as_ref().map(show) {
        Some(peers) if fault.kind == FaultKind::Transfer => {
            format!("leadership transfer to {peers}")
        }
        Some(peers) => format!("{title} between {target} and {peers}{label}"),
        None => format!("{title} of {target}{label}"),
    }
}

fn describe_hit(hit: &PlannedHit, on: Option<&Names>) -> Vec<String> {
    let pass = (hit.skip > 0).then(|| format!(", pass {}", hit.skip + 1));
    let on = hit
        .prefer
        .as_ref()
        .map(NodeId::to_string)
        .or(on.map(Names::to_string));
    let action = match (hit.action.base(), on) {
        (Action::KillAll, _) => "kill of all nodes".to_owned(),
        (action @ (Action::PowerLossAll | Action::KillSender), _) | (action, None) => {
            action.to_string()
        }
        (action, Some(on)) => format!("{action} on {on}"),
    };
    let mut lines = vec![format!(
        "{action} at `{}`{}",
        hit.site(),
        pass.unwrap_or_default()
    )];
    lines.extend(hit.replace_leader.then(|| "replace the leader".to_owned()));
    lines
}

/// Returns a number with its noun, as in `1 write` or `9 writes`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    match (count, noun.strip_suffix('y')) {
        (1, _) => format!("1 {noun}"),
        (_, Some(stem)) => format!("{count} {stem}ies"),
        (_, None) => format!("{count} {noun}s"),
    }
}

impl fmt::Display for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = self.0.iter().map(|name| format!("`{name}`"));
        f.write_str(&names.join(" and "))
    }
}
