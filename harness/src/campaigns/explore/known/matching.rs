//! Decides whether a violation is a known finding, before it is reduced. No I/O.
//!
//! It must have the trigger of that finding. If it has other faults too, a *control* repeats it without the trigger, and must
//! pass. If it does not, the next candidate is tried, since one episode may have the triggers of several findings. A violation
//! that matches nothing here may still turn out to be known when it is reduced.

use super::super::cause::{self, quotes_an_error};
use super::super::replay::{Replay, Variant};
use super::super::triage::Violation;
use super::{Present, kinds_like};
use nemesis::Kind;
use nemesis::explore::{Action, Episode, Site};
use results::explore::{Cause, NeededInjection, SiteCoverage, Trigger};

/// The window of one bug often spans several file operations. Each has two points.
const MAX_POINT_DISTANCE: usize = 4;

pub(in super::super) struct Match {
    pub name: String,
    /// The cause of the known finding, with the point at which this violation has it.
    pub cause: Cause,
    /// The run that decides, unless the match is certain.
    pub control: Option<Control>,
}

pub(in super::super) struct Control {
    pub variant: Variant,
    /// The error of the store with which it must fail. Without one, it must pass.
    pub error: Option<String>,
}

/// Returns the best match of a violation. `sites` are in the order of the store's operations.
pub(in super::super) fn find(
    violation: &Violation,
    present: &[Present<'_>],
    sites: &[SiteCoverage],
) -> Option<Match> {
    let matcher = Matcher {
        violation,
        present,
        sites,
    };
    let matches = present
        .iter()
        .filter(|each| !each.known.is_trade_off && !violation.refuted.contains(&each.known.name))
        .flat_map(|each| {
            let is_own = violation.reproduces.as_ref() == Some(&each.known.name);
            let matched = each
                .causes
                .iter()
                .filter_map(move |cause| matcher.compare(cause, is_own));
            matched.map(move |(cause, control)| {
                let name = each.known.name.clone();
                (
                    is_own,
                    Match {
                        name,
                        cause,
                        control,
                    },
                )
            })
        });
    let best = matches.min_by_key(|(is_own, found)| (!is_own, found.control.is_some()));
    best.map(|(_, found)| found)
}

#[derive(Clone, Copy)]
struct Matcher<'a> {
    violation: &'a Violation,
    present: &'a [Present<'a>],
    sites: &'a [SiteCoverage],
}

impl Matcher<'_> {
    /// Returns the cause and the control of a match. `is_own` is whether the violation is that of the cause's reproducer.
    fn compare(self, known: &Cause, is_own: bool) -> Option<(Cause, Option<Control>)> {
        let (violation, mut cause) = (self.violation, known.clone());
        let own = violation.finding.cause.as_ref()?;
        let shared = Vec::from_iter(known.shared_messages(own));
        let is_alike = !shared.is_empty();
        let replay = Replay::new(&violation.suspects, &violation.round);
        let has = |is_there: &dyn Fn(&Episode) -> bool| violation.suspects.iter().any(is_there);
        let has_scenario = has(&|episode| {
            episode.scenario.as_ref().map(|each| each.name()) == known.scenario.as_deref()
        });
        let control = match known.trigger() {
            Trigger::MissingSync(point) => {
                let point = point.parse().ok()?;
                let is_missing = replay.loses_power() && !violation.syncs.contains(&point);
                is_missing.then(|| replay.with_sync(point))?
            }
            _ if is_own && is_alike => return Some((cause, None)),
            Trigger::Injection(needed) => {
                let has_same_error = shared.iter().any(|message| quotes_an_error(message));
                let is_trigger = |site: &Site, action: Action| {
                    is_at(needed, site, action)
                        || is_alike && self.is_near(needed, site, action, has_same_error)
                };
                let mut hits = replay.hits().into_iter();
                let (site, action) = hits.rfind(|(site, action)| is_trigger(site, *action))?;
                // The kind of the known action decides what is avoided there.
                let (phase, point) = (site.phase.name(), site.point.to_string());
                cause.injection = Some(cause::injection(&needed.action, phase, &point));
                let change = format!("without the {action} at `{point}`");
                replay.without_hits(&change, is_trigger)
            }
            Trigger::PowerLoss => {
                let change = "kills instead of power losses";
                replay
                    .loses_power()
                    .then(|| replay.with_power_losses_as(change, Kind::Kill))?
            }
            _ if !is_alike => return None,
            Trigger::ShortInterval(_) => replay.with_setting(violation.longer_interval.as_ref()?),
            Trigger::Traffic(names) => replay.without_traffic(names)?,
            Trigger::Task(name) => replay.without_task(name)?,
            Trigger::Situation(_) | Trigger::Scenario(_)
                if !known.responders.is_empty() || !own.responders.is_empty() =>
            {
                return known.has_same_responder(own).then_some((cause, None));
            }
            Trigger::Situation(name)
                if has(&|episode| episode.situations.iter().any(|each| each.name == name)) =>
            {
                return Some((cause, None));
            }
            Trigger::Situation(_) | Trigger::Scenario(_) if has_scenario => {
                return Some((cause, None));
            }
            Trigger::Situation(_) | Trigger::Scenario(_) => {
                let error = shared.into_iter().find(|each| quotes_an_error(each))?;
                (cause.situation, cause.scenario) = (None, own.scenario.clone());
                let control = Control {
                    variant: without_specific_triggers(violation)?,
                    error: Some(error.clone()),
                };
                return Some((cause, Some(control)));
            }
            Trigger::Load => return Some((cause, None)),
        };
        // The control must not fail by another known finding.
        let variant = control
            .replay
            .without_hits(&control.change, |site, action| {
                let causes = self.present.iter().flat_map(|each| &each.causes);
                causes.map(|cause| cause.trigger()).any(|trigger| {
                matches!(trigger, Trigger::Injection(needed) if is_at(needed, site, action))
            })
            });
        let error = None;
        Some((cause, Some(Control { variant, error })))
    }

    /// Returns whether an injection may fall into the same window of a bug as the one that is known.
    fn is_near(
        self,
        needed: &NeededInjection,
        site: &Site,
        action: Action,
        has_same_error: bool,
    ) -> bool {
        let position = |point: &str| {
            let in_phase = self
                .sites
                .iter()
                .filter(|each| each.site.phase == needed.phase);
            in_phase
                .map(|each| &each.site.point)
                .position(|other| other == point)
        };
        let positions = position(&needed.point).zip(position(&site.point.to_string()));
        let is_close =
            positions.is_some_and(|(one, other)| one.abs_diff(other) <= MAX_POINT_DISTANCE);
        kinds_like(needed).contains(&action.kind())
            && site.phase.name() == needed.phase
            && (is_close || has_same_error)
    }
}

/// Returns the last episode without what would tell another bug from one that needs only a scenario: points and power losses.
fn without_specific_triggers(violation: &Violation) -> Option<Variant> {
    let change = "no crash points and no power losses";
    let last = std::slice::from_ref(violation.suspects.last()?);
    let replay = Replay::new(last, &violation.round);
    // Some actions exist only at a point.
    let untargeted =
        (replay.without_points()).unwrap_or_else(|| replay.without_hits(change, |_, _| true));
    Some(untargeted.replay.with_power_losses_as(change, Kind::Kill))
}

fn is_at(needed: &NeededInjection, site: &Site, action: Action) -> bool {
    site.point.to_string() == needed.point && kinds_like(needed).contains(&action.kind())
}

#[cfg(test)]
mod tests {
    use super::*;
    use nemesis::scenario::Scenario;
    use results::explore::{Finding, KnownFinding};
    use serde_json::json;

    /// Returns the control that decides whether a violation with these steps and this message has the known cause, or `certain`.
    fn decide(
        known: serde_json::Value,
        steps: &str,
        message: &str,
        is_own: bool,
    ) -> Option<String> {
        let mut entry = KnownFinding::default();
        entry.matches = serde_json::from_value(known).unwrap();
        entry.matches.messages = vec!["Lost write".into(), "crash-loop: bad index".into()];
        let (mut finding, mut episode) = (Finding::default(), Episode::default());
        finding.cause = serde_json::from_value(json!({"messages": [message]})).unwrap();
        episode.scenario =
            Some(Scenario::parse("s", &format!("steps: [{steps}]"), "test").unwrap());
        let mut violation = Violation::new(finding, Default::default(), vec![episode]);
        violation.longer_interval = Some(("n".into(), crate::spec::Setting("60".into())));
        violation.reproduces = is_own.then(String::new);
        let site = |name: char| json!({"phase": "steady", "role": "server", "point": format!("after unlink {name}"), "actions": {}});
        let sites: Vec<SiteCoverage> =
            serde_json::from_value("ghijklmn".chars().map(site).collect()).unwrap();
        let present = [Present {
            known: &entry,
            causes: vec![&entry.matches],
        }];
        let found = find(&violation, &present, &sites)?;
        violation.refuted.push(found.name.clone());
        assert!(find(&violation, &present, &sites).is_none());
        Some(
            found
                .control
                .map_or("certain".into(), |control| control.variant.change),
        )
    }

    fn hit(action: &str, file: &str) -> String {
        format!(
            "{{inject: {{phase: steady, hits: [{{action: {action}, at: after unlink {file}}}]}}}}"
        )
    }

    #[test]
    fn a_violation_at_a_point_matches_by_that_point_or_by_a_neighbour_with_the_same_message() {
        let known = |action: &str| json!({"injection": {"action": action, "phase": "steady", "point": "after unlink g"}});
        for (known_action, action, file, message, expected) in [
            ("kill", "kill", "g", "Stale read", true),
            ("kill", "power-loss", "g", "Lost write", true),
            ("power-loss", "kill", "g", "Lost write", false),
            ("kill", "kill", "i", "Lost write", true),
            ("kill", "kill", "i", "Stale read", false),
            ("kill", "kill", "n", "Lost write", false),
            ("kill", "kill", "n", "crash-loop: bad index", true),
            ("kill", "kill", "n", "crash-loop: bad term", false),
        ] {
            let control = format!("without the {action} at `after unlink {file}`");
            let decided = decide(known(known_action), &hit(action, file), message, false);
            assert_eq!(
                decided,
                expected.then_some(control),
                "{action} {file} {message}"
            );
        }
    }

    #[test]
    fn a_message_alone_matches_nothing_and_a_broad_trigger_needs_the_message_too() {
        let (kill, power_loss) = (hit("kill", "g"), hit("power-loss", "g"));
        let (sync, scenario) = (
            json!({"missing-sync": "after write log"}),
            json!({"scenario": "s"}),
        );
        for (known, steps, message, is_own, expected) in [
            (&sync, &kill, "Lost write", false, None),
            (
                &sync,
                &power_loss,
                "Stale read",
                false,
                Some("with a sync `after write log`"),
            ),
            (
                &sync,
                &power_loss,
                "Lost write",
                true,
                Some("with a sync `after write log`"),
            ),
            (
                &json!({"conditions": "lost-data"}),
                &kill,
                "Lost write",
                false,
                None,
            ),
            (&json!({"task": "move"}), &kill, "Lost write", false, None),
            (
                &json!({"short-interval": "n"}),
                &kill,
                "Lost write",
                false,
                Some("with `n=60`"),
            ),
            (
                &json!({"short-interval": "n"}),
                &kill,
                "Stale read",
                false,
                None,
            ),
            (
                &json!({"traffic": ["lease"]}),
                &kill,
                "Lost write",
                false,
                None,
            ),
            (
                &json!({"situation": "longer-tail"}),
                &kill,
                "Lost write",
                false,
                None,
            ),
            (
                &json!({"scenario": "other"}),
                &kill,
                "Lost write",
                false,
                None,
            ),
            (
                &json!({"scenario": "other"}),
                &power_loss,
                "crash-loop: bad index",
                false,
                Some("no crash points and no power losses"),
            ),
            (
                &json!({"scenario": "other"}),
                &hit("eio", "g").replace("after", "before"),
                "crash-loop: bad index",
                false,
                Some("no crash points and no power losses"),
            ),
            (
                &json!({"scenario": "other"}),
                &kill,
                "crash-loop: bad term",
                false,
                None,
            ),
            (&scenario, &kill, "Lost write", false, Some("certain")),
            (&scenario, &kill, "Stale read", false, None),
            (&scenario, &kill, "Stale read", true, None),
        ] {
            assert_eq!(
                decide(known.clone(), steps, message, is_own).as_deref(),
                expected,
                "{known} {steps} {message}"
            );
        }
    }
}
