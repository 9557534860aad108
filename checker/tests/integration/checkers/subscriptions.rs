use crate::checkers::agreement::{check, checker_for, format_history};
use crate::checkers::simulation::{Object, before, operations, simulate};
use checker::history::Operation;
use checker::{History, Key, Op, Ret, Validity, Value};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

/// The distance between positions. It leaves room for every event that was not delivered.
const GAP: i64 = 10;

/// A stream with compaction that occasionally loses, repeats or reorders events, or delivers them before they are
/// published.
#[derive(Default)]
struct FlawedStream {
    events: Vec<i64>,
    published: i64,
}

impl Object for FlawedStream {
    fn next_op(&mut self, rng: &mut Pcg64) -> Op {
        let key = 1.into();
        if self.published == 4 || rng.random_bool(0.5) {
            return Op::Watch {
                key,
                after: GAP * rng.random_range(-1..3).max(0),
            };
        }
        self.published += 1;
        Op::Publish {
            key,
            value: self.published,
        }
    }

    fn apply(&mut self, op: &Op, rng: &mut Pcg64) -> Ret {
        match rng.random_range(0..60) {
            0 => drop(self.events.pop()),
            1 => self.events.reverse(),
            2 => self.events.push(rng.random_range(1..5)),
            3 => self.events.insert(0, self.published + 1),
            _ => {}
        }
        match *op {
            Op::Publish { value, .. } => {
                if !self.events.contains(&value) {
                    self.events.push(value);
                }
                Ret::Done
            }
            Op::Watch { after, .. } => {
                let events = (1..)
                    .map(|n| n * GAP)
                    .zip(&self.events)
                    .filter(|(at, _)| *at > after);
                let delivered = events.filter_map(|(at, event)| match rng.random_range(0..40) {
                    0 => None,
                    1..8 => Some((at.into(), Value::Nil)),
                    _ => Some((at.into(), Value::Int(*event))),
                });
                Ret::Map(delivered.collect())
            }
            _ => unreachable!(),
        }
    }
}

/// A watch's claim that `event`, at position `at`, is the first event after position `after`.
struct Claim<'a> {
    after: i64,
    at: i64,
    event: i64,
    watch: Operation<'a>,
}

/// Tries every order of the remaining writes, placing each at the first position that the claims allow.
fn has_stream(remaining: &[(i64, Operation<'_>)], claims: &[Claim<'_>], last: i64) -> bool {
    let claims_for = |event: i64| claims.iter().filter(move |claim| claim.event == event);
    let is_due =
        |(event, write): &(i64, Operation<'_>)| write.is_ok() || claims_for(*event).count() > 0;
    !remaining.iter().any(is_due)
        || remaining
            .iter()
            .enumerate()
            .any(|(position, (event, write))| {
                let is_too_early = remaining.iter().any(|(other, other_write)| {
                    (other_write.is_ok() && before(other_write, write))
                        || claims_for(*other).any(|claim| before(&claim.watch, write))
                });
                let fits = |at: &i64| {
                    claims.iter().all(|claim| {
                        if claim.event == *event {
                            claim.at == *at
                        } else {
                            !(claim.after + 1..=claim.at).contains(at)
                        }
                    })
                };
                let rest = [&remaining[..position], &remaining[position + 1..]].concat();
                !is_too_early
                    && (last + 1..20 * GAP)
                        .find(fits)
                        .is_some_and(|at| has_stream(&rest, claims, at))
            })
}

fn is_explained(history: &History) -> bool {
    let (mut writes, mut claims) = (Vec::new(), Vec::new());
    for operation in operations(history) {
        match (operation.op(), operation.ret()) {
            (Op::Publish { value, .. }, _) if operation.failure().is_none() => {
                writes.push((*value, operation))
            }
            (&Op::Watch { mut after, .. }, Some(Ret::Map(delivered))) => {
                for pair in delivered.iter() {
                    let Key::Int(at) = pair.0 else { unreachable!() };
                    if let Value::Int(event) = pair.1 {
                        claims.push(Claim {
                            after,
                            at,
                            event,
                            watch: operation,
                        });
                    }
                    after = at;
                }
            }
            _ => {}
        }
    }
    let is_written = |claim: &Claim<'_>| writes.iter().any(|(event, _)| *event == claim.event);
    claims.iter().all(is_written) && has_stream(&writes, &claims, 0)
}

#[test]
fn random_streams_are_checked_by_trying_all_orders() {
    let mut counts = [0; 3];
    for seed in 0..crate::cases::cases(10_000) {
        let history = simulate(
            &mut Pcg64::seed_from_u64(seed),
            10,
            &mut FlawedStream::default(),
        );
        let verdict = check(&*checker_for("watch"), &history);
        let wrong_verdict = if is_explained(&history) {
            Validity::Invalid
        } else {
            Validity::Valid
        };
        assert_ne!(
            verdict.valid,
            wrong_verdict,
            "seed {seed}: {}\n{}",
            verdict.reason,
            format_history(&history)
        );
        counts[verdict.valid as usize] += 1;
    }
    assert!(counts[0] > 1_000 && counts[2] > 1_000, "{counts:?}");
}
