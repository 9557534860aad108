//! Draws the parameters that vary between rounds: settings, the size of the cluster, values, traffic and the kinds of
//! other faults.
//!
//! Each round leaves out some of what is possible, because features mask each other's bugs (Groce et al., "Swarm Testing",
//! ISSTA 2012). Nothing that the user has set is changed.

use crate::exit::{Failure, Result};
use crate::run::{prefill, prepare, workload};
use crate::spec::load::{LoadRule, RECOVERING};
use crate::spec::{Adaptable, Background, Setting, Size, Span, TestSpec};
use nemesis::Kind;
use nemesis::explore::Explorer;
use nemesis::internal::{
    RoundNeeds, is_known_to_be_available, mark_as_resized, needs_only_backups, plan_round,
    wants_backups, wants_even_nodes,
};
use nemesis::stream::Stream;
use results::explore::Exploration;
use std::path::PathBuf;
use std::time::Duration;
use systems::internal::promises;
use systems::{IntervalSetting, System, Unit};
use testbed::disk::Filesystem;

/// The other faults, if the spec names none. Faults that damage data or need an archive must be requested explicitly.
const OTHER_FAULTS: [Kind; 9] = [
    Kind::Kill,
    Kind::Pause,
    Kind::Partition,
    Kind::PowerLoss,
    Kind::Members,
    Kind::SlowLink,
    Kind::DiskSlow,
    Kind::Hold,
    Kind::Wipe,
];
/// Time between two snapshots, in tenths of a second. Rounds cycle through these values: short intervals reach the
/// crash points of a snapshot sooner, and long ones keep the next snapshot from repairing the damage.
const INTERVAL_TENTHS: [u64; 5] = [3, 8, 5, 12, 2];
/// Some stores never finish a snapshot or its transfer at intervals up to this. One that stalls is tried with the second.
const SHORT_AND_LONGER_TENTHS: (u64, u64) = (5, 12);
/// The interval of the rounds with rare snapshots, in which no snapshot repairs a damaged log. It outlasts any round.
const RARE_INTERVAL_TENTHS: u64 = 6_000;
/// Rounds cycle through these too: their largest values, and whether the load goes on during recoveries.
const LOADS: [(ValueSize, bool); 6] = [
    (ValueSize::Large, false),
    (ValueSize::AtLimit, false),
    (ValueSize::Small, false),
    (ValueSize::Large, false),
    (ValueSize::AtLimit, true),
    (ValueSize::Small, false),
];
/// And through these. The first round has the store's defaults, and the second has every option, so that pairs of them meet early.
/// Most change only a few, since one option with a bug would hide those of the others.
const OPTIONS: [Options; 7] = [
    Options::None,
    Options::All,
    Options::None,
    Options::Half,
    Options::Few,
    Options::Few,
    Options::Few,
];
/// The average number of settings that [`Options::Few`] draws.
const FEW_OPTIONS: u64 = 2;
const BACKGROUND_KEYS: u64 = 200;
/// The rounds that are not ordinary: the index of the first, and the number of rounds after which it repeats.
const SPECIAL_ROUNDS: [(RoundKind, usize, usize); 5] = [
    (RoundKind::Enlarged, 2, 6),
    (RoundKind::Bulk, 10, 18),
    (RoundKind::Disaster, 13, 18),
    (RoundKind::SingleServer, 15, 12),
    (RoundKind::Heavy, 17, 12),
];
/// A heavy round writes at this multiple of the rate, and from this many clients.
const HEAVY_RATE_FACTOR: u64 = 5;
const HEAVY_CLIENTS: usize = 16;
const HEAVY_VALUE_BYTES: u64 = 64;
/// A round at this rate fills a log segment of 64 MiB, and its few keys make a snapshot of several chunks.
const BULK_BYTES_PER_SECOND: u64 = 4 << 20;
const BULK_VALUE_BYTES: u64 = 256 << 10;
const BULK_KEYS: u64 = 16;
/// No value is larger, whatever the store allows, because the history holds it.
const MAX_VALUE_BYTES: u64 = 4 << 20;
/// The default interval between probes, and between status samples. At the intervals of a test, they cost an idle cluster of
/// etcd eight times the CPU time that it needs by itself.
const SAMPLE_INTERVAL: Span = Span(Duration::from_millis(250));
/// Minimum number of operations in a valid round. It is low because the last round may be very short.
const MIN_OPS: u64 = 10;

/// What sets a round apart, besides its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RoundKind {
    Ordinary,
    /// It has one node more, and so an even size.
    Enlarged,
    SingleServer,
    /// It has many small writes.
    Heavy,
    /// It has large writes, also during recoveries. Its episodes take several times as long.
    Bulk,
    /// It takes backups and restores them. It has the default options, which the description's `backup` was written for.
    Disaster,
}

impl RoundKind {
    fn scheduled(index: usize) -> Self {
        let is_due = |(_, first, period): &(Self, usize, usize)| {
            index >= *first && (index - first).is_multiple_of(*period)
        };
        SPECIAL_ROUNDS
            .into_iter()
            .find(is_due)
            .map_or(Self::Ordinary, |(kind, ..)| kind)
    }
}

/// How many of the settings with values under `draw` a round draws.
#[derive(Clone, Copy)]
enum Options {
    None,
    Few,
    Half,
    All,
}

impl Options {
    /// Returns the chance of each of this many settings to be drawn.
    fn percent(self, settings: usize) -> u64 {
        match self {
            Self::None => 0,
            Self::Few => (100 * FEW_OPTIONS / settings.max(1) as u64).min(25),
            Self::Half => 50,
            Self::All => 100,
        }
    }
}

/// The maximum size of the values that a round writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ValueSize {
    Small,
    /// The maximum is the store's limit, divided by a random power of two.
    Large,
    /// The maximum is the store's limit.
    AtLimit,
}

/// Returns the spec of an exploration without a spec file: a small cluster with a light load, which recovers quickly.
pub(crate) fn default_spec(system: Option<&str>) -> Result<TestSpec> {
    let spec = TestSpec {
        name: "explore".into(),
        nodes: 3,
        rate: 300,
        clients: 10,
        prefill: Size(128 << 10),
        ..TestSpec::default()
    };
    spec.with_defaults_of(system)
}

/// Returns the spec that all rounds derive from, or an error if the spec cannot be explored.
pub(crate) fn base_spec(mut spec: TestSpec) -> Result<TestSpec> {
    if !spec.schedule.is_empty() {
        return Err(Failure::usage(
            "schedule: an exploration chooses its own faults. Remove the schedule, or run it with `shakedown test`",
        ));
    }
    if let Some(entry) = spec.scenario_entry() {
        return Err(Failure::usage(format!(
            "nemesis: `{entry}` is a scenario. Add its file to an exploration with --scenario, or select it with --only"
        )));
    }
    if let Some(name) = spec.nemesis.iter().find(|name| *name == Kind::Join.name()) {
        return Err(Failure::usage(format!(
            "nemesis: an exploration begins with a whole cluster, so it cannot have `{name}`. With `wipe`, it crashes servers while they join"
        )));
    }
    for name in &spec.nemesis {
        if let Some((kind, _)) = prepare::targeted_fault(name) {
            return Err(Failure::usage(format!(
                "nemesis: an exploration chooses the targets itself; write `{kind}` instead of `{name}`"
            )));
        }
    }
    spec.filesystem = spec.filesystem.or(Some(Filesystem::Ordered));
    if spec.is_automatic(Adaptable::ProbeEvery) {
        spec.probe_every = SAMPLE_INTERVAL;
    }
    if spec.is_automatic(Adaptable::StatusEvery) {
        spec.status_every = SAMPLE_INTERVAL;
    }
    spec.quiet_period = Span(Duration::ZERO);
    spec.min_ops = spec.min_ops.min(MIN_OPS);
    spec.fail_fast = true;
    spec.overlap = None;
    spec.validate()?;
    Ok(spec.with_absolute_paths())
}

pub(super) fn round_seed(header: &Exploration, index: usize) -> u64 {
    let name = format!(
        "round {index} {}",
        header.part.as_deref().unwrap_or_default()
    );
    workloads::seed::derive(header.seed, &name) % 1_000_000_000
}

/// Draws the spec of the round with this index, with what the explorer's next scenarios need. It lasts up to `time`.
pub(super) fn draw(
    (base, without): (&TestSpec, &[String]),
    binary: Option<PathBuf>,
    environment: &str,
    seed: u64,
    index: usize,
    time: Duration,
    explorer: &Explorer,
) -> Result<TestSpec> {
    let check = |spec: &TestSpec| prepare::check_explorable(spec.clone(), binary.clone());
    let (mut spec, mut stream) = (base.clone(), Stream::derive(seed, "explore/variation"));
    spec.name = "round".into();
    spec.strict_logs = without.iter().all(|name| name != super::STRICT_LOGS);
    let checked = check(&spec)?;
    let system = checked.system.as_ref();
    let has_default_faults = spec.is_automatic(Adaptable::Nemesis);
    let requested = if has_default_faults {
        OTHER_FAULTS.to_vec()
    } else {
        Vec::from_iter(spec.nemesis.iter().filter_map(|name| name.parse().ok()))
    };
    let mut faults = checked.available(&requested, environment)?;
    // Only a round can find out whether the kernels of other machines have netem.
    if has_default_faults
        && !is_local(environment)
        && !is_known_to_be_available(explorer, Kind::SlowLink)
    {
        faults.retain(|kind| *kind != Kind::SlowLink);
    }

    let scheduled = if needs_only_backups(explorer) {
        RoundKind::Disaster
    } else {
        RoundKind::scheduled(index)
    };
    let is_possible = match scheduled {
        RoundKind::Enlarged => {
            can_enlarge(&spec, system, environment) && wants_even_nodes(explorer)
        }
        RoundKind::SingleServer => promises(system).runs_alone && can_resize(&spec, environment),
        // The check fails if a program for the backups is missing.
        RoundKind::Disaster => {
            has_default_faults
                && system.backups().is_some()
                && wants_backups(explorer)
                && check(&with_disaster(&spec)).is_ok()
        }
        RoundKind::Ordinary | RoundKind::Heavy | RoundKind::Bulk => true,
    };
    let kind = if is_possible {
        scheduled
    } else {
        RoundKind::Ordinary
    };
    match kind {
        RoundKind::Enlarged => spec.nodes += 1,
        RoundKind::SingleServer => spec.nodes = 1,
        RoundKind::Disaster => {
            spec = with_disaster(&spec);
            faults = vec![Kind::LoseEverything];
        }
        RoundKind::Ordinary | RoundKind::Heavy | RoundKind::Bulk => {}
    }
    if spec.nodes != base.nodes {
        mark_as_resized(explorer);
    }

    let can_vary = (system.intervals().first())
        .is_some_and(|interval| !spec.settings.contains_key(interval.key));
    let (value_size, writes_during_recoveries) = LOADS[index % LOADS.len()];
    let is_quiet = spec.nodes >= 3 && !writes_during_recoveries;
    let RoundNeeds {
        has_rare_snapshots,
        kinds: mut needed,
        ..
    } = plan_round(explorer, can_vary, is_quiet, &faults);
    match kind {
        RoundKind::Enlarged => needed.extend([Kind::Members]),
        RoundKind::Disaster => needed.extend([Kind::LoseEverything]),
        _ => {}
    }
    // Few scenarios need rare snapshots or a special round, and they would get far more than their share.
    let is_short = has_rare_snapshots || kind != RoundKind::Ordinary;
    spec.time = Span(if is_short { time / 2 } else { time });

    // Without crash points, these faults are all that the search has.
    let has_no_points = index > 0 && explorer.coverage().1 == 0;
    spec.nemesis = faults
        .iter()
        .filter(|fault| stream.coin() || has_no_points || needed.contains(fault))
        .map(Kind::to_string)
        .collect();

    if spec.background.is_none() && prefill::takes_texts(system) {
        let wants_large_values = has_rare_snapshots || value_size != ValueSize::Small;
        spec.background = draw_background(
            kind,
            spec.rate.max(1),
            max_value_bytes(system),
            wants_large_values,
            &mut stream,
        );
    }
    // Some bugs need writes during a recovery. But those writes can force a snapshot transfer, which masks other bugs.
    if is_quiet {
        let rule = LoadRule {
            servers: RECOVERING.into(),
            during: None,
            rate: Some(0),
            read_percent: None,
        };
        spec.load.insert(0, rule);
    }
    let tenths = if has_rare_snapshots {
        RARE_INTERVAL_TENTHS
    } else {
        INTERVAL_TENTHS[index % INTERVAL_TENTHS.len()]
    };
    draw_intervals(&mut spec, system, tenths, &mut stream);
    if kind != RoundKind::Disaster {
        draw_options(
            &mut spec,
            system,
            OPTIONS[index % OPTIONS.len()],
            &mut stream,
        );
    }

    // The drawn settings decide what else the store allows.
    let drawn = check(&TestSpec {
        nemesis: Vec::new(),
        ..spec.clone()
    })?;
    let system = drawn.system.as_ref();
    let faults = drawn.available(&faults, environment)?;
    spec.nemesis
        .retain(|name| faults.iter().any(|fault| fault.name() == name));
    spec.make_explicit(Adaptable::Nemesis);
    if spec.traffic.is_empty() {
        spec.traffic = draw_traffic(system, without, index == 0, &mut stream);
    }
    if spec.is_automatic(Adaptable::Workloads)
        && kind != RoundKind::Disaster
        && let Some(churn) = draw_churn(system, value_size, &mut stream)
    {
        spec.workloads = drawn.spec.workloads;
        spec.workloads.push(churn);
    }
    Ok(spec)
}

/// Returns a spec whose only other fault is the loss of all disks. To save time, it verifies few of its backups.
fn with_disaster(spec: &TestSpec) -> TestSpec {
    let mut spec = spec.clone();
    spec.nemesis = vec![Kind::LoseEverything.to_string()];
    set_unless_given(&mut spec, "backup.verify", "last".into());
    spec
}

/// Returns the size of the largest value that a round may write, if the store states a limit.
fn max_value_bytes(system: &dyn System) -> Option<u64> {
    let limit = promises(system).max_value_bytes?;
    prefill::takes_texts(system).then_some(limit.min(MAX_VALUE_BYTES))
}

/// Draws the writes that a round has besides those of its workloads, which run at `rate`.
fn draw_background(
    kind: RoundKind,
    rate: u64,
    max_bytes: Option<u64>,
    wants_large_values: bool,
    stream: &mut Stream,
) -> Option<Background> {
    let limited = |bytes: u64| Size(bytes.min(max_bytes.unwrap_or(u64::MAX)).max(1));
    match kind {
        RoundKind::Bulk if max_bytes.is_some() => {
            let value = limited(BULK_VALUE_BYTES);
            Some(Background {
                rate: (BULK_BYTES_PER_SECOND / value.0).min(rate),
                clients: 2,
                value,
                keys: BULK_KEYS,
            })
        }
        RoundKind::Heavy => Some(Background {
            rate: rate * HEAVY_RATE_FACTOR,
            clients: HEAVY_CLIENTS,
            value: limited(HEAVY_VALUE_BYTES),
            keys: BACKGROUND_KEYS,
        }),
        // Large values make log records span sectors, and make snapshots and their transfers take many writes.
        _ if wants_large_values => Some(Background {
            rate: (rate / 4).max(1),
            clients: 2,
            value: limited(stream.between(600, 3_000)),
            keys: BACKGROUND_KEYS,
        }),
        _ => None,
    }
}

/// Sets the store's main snapshot interval to this many tenths of a second, and each other one in a third of the rounds.
fn draw_intervals(spec: &mut TestSpec, system: &dyn System, tenths: u64, stream: &mut Stream) {
    let writes = writes_per_second(spec);
    for (position, interval) in system.intervals().iter().enumerate() {
        if position == 0 || stream.below(3) == 0 {
            set_unless_given(spec, interval.key, interval_value(interval, writes, tenths));
        }
    }
}

fn draw_options(spec: &mut TestSpec, system: &dyn System, share: Options, stream: &mut Stream) {
    let options = system.small_sizes();
    let percent = share.percent(options.len());
    let optional_settings = system.recovery_settings().into_iter();
    let optional_settings = optional_settings.map(|setting| (setting, percent / 2));
    let size_settings = options.into_iter().map(|setting| (setting, percent));
    for ((key, choices), percent) in optional_settings.chain(size_settings) {
        let is_drawn = stream.below(100) < percent;
        if is_drawn && let Some(value) = stream.pick(&choices) {
            set_unless_given(spec, key, value.clone());
        }
    }
}

/// Draws about half of the kinds of traffic, or takes all that the user has not excluded.
fn draw_traffic(
    system: &dyn System,
    without: &[String],
    takes_all: bool,
    stream: &mut Stream,
) -> Vec<String> {
    let is_excluded = |name: &str| {
        without
            .iter()
            .any(|other| other == name || other == super::ALL_TRAFFIC)
    };
    systems::internal::traffic(system)
        .into_iter()
        .map(|traffic| traffic.name.to_owned())
        .filter(|name| (stream.coin() || takes_all) && !is_excluded(name))
        .collect()
}

/// Draws the workload that overwrites and deletes values, if the store can be checked with it.
fn draw_churn(system: &dyn System, size: ValueSize, stream: &mut Stream) -> Option<String> {
    // The checks of permitted losses tell the writes of a key apart by their values, which a deletion lacks.
    let may_lose = system
        .storage()
        .is_some_and(|storage| !storage.permitted_losses().is_empty());
    if may_lose || !workload::can_delete(system) {
        return None;
    }
    let limit = max_value_bytes(system).unwrap_or(0);
    let max_bytes = match size {
        ValueSize::Small => 0,
        ValueSize::Large => limit >> stream.below(10),
        ValueSize::AtLimit => limit,
    };
    Some(format!("churn:max-bytes={max_bytes}"))
}

/// Returns whether the cluster can get another node, and whether its size then matters to a scenario.
fn can_enlarge(spec: &TestSpec, system: &dyn System, environment: &str) -> bool {
    let is_useful = promises(system).needs_majority
        || system.admin().is_some_and(|admin| admin.changes_members());
    is_useful && can_resize(spec, environment)
}

fn can_resize(spec: &TestSpec, environment: &str) -> bool {
    // The description of an image may list its nodes.
    let described = systems::registry::described(&spec.system).ok().flatten();
    let is_image = described.is_some_and(|description| description.image_name().is_some());
    [3, 5, 7].contains(&spec.nodes) && is_local(environment) && !is_image
}

fn is_local(environment: &str) -> bool {
    testbed::environments::by_name(environment).is_some_and(|known| !known.elsewhere)
}

fn set_unless_given(spec: &mut TestSpec, key: &str, value: String) {
    spec.settings
        .entry(key.to_owned())
        .or_insert(Setting(value));
}

fn writes_per_second(spec: &TestSpec) -> u64 {
    // About half of the workload's operations write.
    spec.rate / 2 + spec.background.as_ref().map_or(0, |writes| writes.rate)
}

/// Returns the name of the snapshot interval and a longer value for it, if a round has drawn one of the shortest.
pub(super) fn longer_interval(
    round: &TestSpec,
    interval: &IntervalSetting,
) -> Option<(String, Setting)> {
    let value = |tenths| interval_value(interval, writes_per_second(round), tenths);
    let (drawn, (short, longer)) = (
        &round.settings.get(interval.key)?.0,
        SHORT_AND_LONGER_TENTHS,
    );
    let is_short = (1..=short).any(|tenths| value(tenths) == *drawn) && value(longer) != *drawn;
    is_short.then(|| (interval.key.to_owned(), Setting(value(longer))))
}

/// Returns a value of the setting that triggers a snapshot after `tenths` tenths of a second.
fn interval_value(interval: &IntervalSetting, writes_per_second: u64, tenths: u64) -> String {
    /// Approximate size of one write's log entry, in bytes.
    const ENTRY_BYTES: u64 = 400;
    let entries = writes_per_second * tenths / 10;
    let target = match interval.unit {
        Unit::Entries => entries,
        Unit::Bytes => entries * ENTRY_BYTES,
        Unit::Percent => tenths * 2,
        Unit::Seconds | Unit::SecondsWithUnit | Unit::SecondsAndChanges => tenths.div_ceil(10),
    };
    interval
        .unit
        .text(target.clamp(interval.from, interval.to.max(interval.from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_shortest_intervals_have_a_longer_one() {
        let (key, unit, to, never) = ("interval", Unit::Entries, 1_000_000, None);
        for (from, drawn, expected) in [
            (2, 15, Some("60")),
            (2, 40, None),
            (2, 30_000, None),
            (100, 100, None),
        ] {
            let mut round = TestSpec {
                rate: 100,
                ..TestSpec::default()
            };
            round.set(&format!("interval={drawn}")).unwrap();
            let longer = longer_interval(
                &round,
                &IntervalSetting {
                    key,
                    unit,
                    from,
                    to,
                    never,
                },
            );
            assert_eq!(
                longer.map(|(_, value)| value.0).as_deref(),
                expected,
                "{drawn}"
            );
        }
    }

    #[test]
    fn an_interval_is_low_but_within_the_range_of_its_setting() {
        let value = |unit, from| {
            let (key, to, never) = ("interval", 1_000_000, None);
            interval_value(
                &IntervalSetting {
                    key,
                    unit,
                    from,
                    to,
                    never,
                },
                200,
                3,
            )
        };
        assert_eq!(
            [value(Unit::Entries, 1), value(Unit::Entries, 100)],
            ["60", "100"]
        );
        assert_eq!(
            [value(Unit::SecondsWithUnit, 1), value(Unit::Bytes, 1)],
            ["1s", "24000"]
        );
    }

    #[test]
    fn a_setting_of_the_user_is_kept() {
        let mut spec = TestSpec::default();
        spec.set("interval=7").unwrap();
        set_unless_given(&mut spec, "interval", "60".into());
        assert_eq!(spec.system_settings()["interval"], "7");
    }

    #[test]
    fn no_kind_of_round_takes_the_turn_of_another() {
        for (kind, first, period) in SPECIAL_ROUNDS {
            for index in (first..200).step_by(period) {
                assert_eq!(RoundKind::scheduled(index), kind, "{index}");
            }
        }
        assert_eq!(RoundKind::scheduled(0), RoundKind::Ordinary);
    }
}
