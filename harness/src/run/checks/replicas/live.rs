//! Compares replicas under load, after each recovery and before a later snapshot can repair them.
//!
//! Under load, copies differ all the time, because servers lag. An object that differs is therefore read again after a
//! *barrier*: every server has applied more than any had applied after the first reading. From then on,
//!
//! - a list must begin with everything that any server held before, and
//! - an object that has not been written meanwhile, and that has not changed on either of two servers, must be the same on both.
//!
//! Servers without an applied index offer no barrier. Their lists have diverged if they share an element but differ before
//! it. In both cases the conflict must survive a third reading, so that a deposed leader has time to roll back.

use super::written::{Object, Written};
use super::{Difference, Held, read_once};
use crate::run::checks::recovery::events::Finding;
use checker::store::{self, ObjectType};
use futures::future::join_all;
use itertools::Itertools;
use nemesis::Context;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::Client;
use tokio::time::{Instant, sleep};

/// Maximum number of objects of one comparison.
const MAX_OBJECTS: usize = 128;
/// Time limit of the first reading. The shorter one applies in an exploration, which compares every second.
const FIRST_READING_TIMEOUT: Duration = Duration::from_millis(700);
const BRIEF_READING_TIMEOUT: Duration = Duration::from_millis(200);
/// Minimum number of objects to read before `BRIEF_READING_TIMEOUT` applies. `FIRST_READING_TIMEOUT` always does.
const MIN_OBJECTS: usize = 12;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
const BARRIER_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Delay before the second reading where there is no barrier, and before the third.
const REREAD_DELAY: Duration = Duration::from_millis(200);
const CONFIRMATION_DELAY: Duration = Duration::from_secs(1);

/// The copies of one object, by node.
pub(super) type Reading = BTreeMap<String, Held>;

pub enum Comparison {
    Agreed {
        nodes: Vec<String>,
        keys: usize,
    },
    Diverged(Finding),
    /// The store has no local reads for anything that was written.
    NothingToRead,
    /// A server did not respond or did not advance.
    Inconclusive,
}

pub struct LiveComparison {
    ctx: Context,
    written: Written,
    is_brief: bool,
}

/// An object whose copies differed.
struct Suspect {
    object: Object,
    first: Reading,
    /// When the first reading began.
    read_at: u64,
}

impl LiveComparison {
    pub fn new(ctx: Context, written: Written, is_brief: bool) -> Self {
        Self {
            ctx,
            written,
            is_brief,
        }
    }

    /// Compares once. Sets `is_confirming` while a conflict awaits its third reading.
    pub async fn compare(&self, is_confirming: &AtomicBool) -> Comparison {
        let compared = self.try_compare(is_confirming).await;
        compared.unwrap_or(Comparison::Inconclusive)
    }

    async fn try_compare(&self, is_confirming: &AtomicBool) -> Option<Comparison> {
        let objects = self.choose();
        if objects.is_empty() {
            return Some(Comparison::NothingToRead);
        }
        let mut clients = self.connect(&self.node_ids()).await?;
        let (started_at, mut keys, mut suspects) = (Instant::now(), 0, Vec::new());
        for object in objects {
            let read_at = self.ctx.clock.now();
            let first = self.read(&mut clients, &object).await?;
            if first.values().all_equal() {
                self.record_agreement(&object, read_at);
            } else {
                suspects.push(Suspect {
                    object,
                    first,
                    read_at,
                });
            }
            keys += 1;
            let is_enough = self.is_brief
                && keys >= MIN_OBJECTS
                && started_at.elapsed() >= BRIEF_READING_TIMEOUT;
            if is_enough || started_at.elapsed() >= FIRST_READING_TIMEOUT {
                break;
            }
        }
        for is_last in [false, true] {
            if suspects.is_empty() {
                break;
            }
            if is_last {
                is_confirming.store(true, Ordering::Relaxed);
                sleep(CONFIRMATION_DELAY).await;
            }
            let has_barrier = self.barrier().await?;
            // Reconnect, because a client may cache its reads for the lifetime of its connection.
            clients.values_mut().for_each(|client| client.disconnect());
            for suspect in std::mem::take(&mut suspects) {
                let later = self.read(&mut clients, &suspect.object).await?;
                // The replicas have moved.
                if !later.keys().eq(suspect.first.keys()) {
                    return None;
                }
                let is_idle = self.written.lock()[&suspect.object].last < suspect.read_at;
                match suspect.outlier(&later, has_barrier, is_idle) {
                    Some(node) if is_last => {
                        return Some(Comparison::Diverged(self.finding(node, &suspect, later)));
                    }
                    Some(_) => suspects.push(suspect),
                    None if has_barrier && suspect.is_ordered() => {
                        self.record_agreement(&suspect.object, suspect.read_at)
                    }
                    None => {}
                }
            }
        }
        let nodes = clients.into_keys().collect();
        Some(Comparison::Agreed { nodes, keys })
    }

    /// Chooses the objects that were written since they were last compared, lists and recent ones first, because a recovery
    /// loses or repeats the newest writes. The others follow, least recently compared first.
    pub(super) fn choose(&self) -> Vec<Object> {
        let written = self.written.lock();
        let rank = |object: &Object, writes: &super::written::Writes| {
            let is_register = matches!(object, Object::Register(_));
            if writes.last >= writes.agreed_at {
                (false, is_register, u64::MAX - writes.last)
            } else {
                (true, false, writes.agreed_at)
            }
        };
        let ranked = written
            .iter()
            .map(|(object, writes)| (rank(object, writes), object));
        let chosen = ranked.k_smallest(MAX_OBJECTS).map(|(_, object)| object);
        chosen
            .filter(|object| self.ctx.system.supports_local_read(&object.read()))
            .cloned()
            .collect()
    }

    /// Returns the copies of the servers that hold a replica, or `None` if one of them fails or there is none.
    pub(super) async fn read(
        &self,
        clients: &mut BTreeMap<String, Box<dyn Client>>,
        object: &Object,
    ) -> Option<Reading> {
        let timeout = REQUEST_TIMEOUT.max(2 * self.ctx.system.properties().slow_response_threshold);
        let reads = clients.iter_mut().map(|(node, client)| async move {
            let copy = read_once(self.ctx.system.as_ref(), client.as_mut(), object, timeout)
                .await
                .ok()?;
            Some(copy.map(|copy| (node.clone(), copy)))
        });
        let copies = Option::<Vec<_>>::from_iter(join_all(reads).await)?;
        Some(Reading::from_iter(copies.into_iter().flatten())).filter(|copies| !copies.is_empty())
    }

    /// Returns a new client of each server.
    pub(super) async fn connect(
        &self,
        nodes: &[testbed::NodeId],
    ) -> Option<BTreeMap<String, Box<dyn Client>>> {
        let mut clients = BTreeMap::new();
        for node in nodes {
            clients.insert(node.to_string(), self.ctx.system.connect(node).await.ok()?);
        }
        Some(clients)
    }

    pub(super) fn node_ids(&self) -> Vec<testbed::NodeId> {
        self.ctx
            .env
            .nodes()
            .iter()
            .map(|node| node.id().clone())
            .collect()
    }

    pub(super) fn agreed_at(&self, object: &Object) -> u64 {
        self.written.lock()[object].agreed_at
    }

    pub(super) fn record_agreement(&self, object: &Object, time: u64) {
        if let Some(writes) = self.written.lock().get_mut(object) {
            writes.agreed_at = time;
        }
    }

    /// Waits for the barrier. Returns false if the servers report no applied index, and `None` if one does not reach it.
    async fn barrier(&self) -> Option<bool> {
        let before = self.applied().await?;
        if before.iter().any(Vec::is_empty) {
            sleep(REREAD_DELAY).await;
            return Some(false);
        }
        let has_passed = |now: &Vec<u64>, own: &Vec<u64>| {
            // Each server must also advance: one that does not may be a deposed leader, whose index refers to other
            // entries.
            let covers = |other: &Vec<u64>| {
                now.len() == other.len() && now.iter().zip(other).all(|(now, other)| now >= other)
            };
            now != own && before.iter().all(covers)
        };
        let deadline = Instant::now() + BARRIER_TIMEOUT;
        while Instant::now() < deadline {
            sleep(BARRIER_POLL_INTERVAL).await;
            let now = self.applied().await?;
            if now
                .iter()
                .zip(&before)
                .all(|(now, own)| has_passed(now, own))
            {
                return Some(true);
            }
        }
        None
    }

    async fn applied(&self) -> Option<Vec<Vec<u64>>> {
        let monitor = self.ctx.system.monitor();
        let queries = self.ctx.env.nodes().iter().map(|node| async move {
            match monitor {
                Some(monitor) => monitor.applied(node.id(), REQUEST_TIMEOUT).await.ok(),
                None => Some(Vec::new()),
            }
        });
        join_all(queries).await.into_iter().collect()
    }

    fn finding(&self, node: String, suspect: &Suspect, mut held: Reading) -> Finding {
        // Elements that were appended during the comparison are not part of the difference.
        let known = BTreeSet::from_iter(suspect.first.values().flat_map(Held::elements));
        for copy in held.values_mut() {
            if let Held::List(list) = copy {
                list.retain(|element| known.contains(element));
            }
        }
        let difference = Difference {
            key: suspect.object.key().clone(),
            held,
            stable: true,
            last_good: None,
        };
        Finding {
            node,
            symptom: "diverged".into(),
            description: format!(
                "differs from the other servers although it has caught up. {difference}"
            ),
            error: None,
            last_good: self.agreed_at(&suspect.object),
            first_bad: suspect.read_at,
        }
    }
}

impl Suspect {
    fn is_ordered(&self) -> bool {
        matches!(&self.object, Object::List(key) if store::object_type(key) != ObjectType::Set)
    }

    /// Returns the node whose copy conflicts with most others, if any two conflict.
    fn outlier(&self, later: &Reading, has_barrier: bool, is_idle: bool) -> Option<String> {
        let conflicts = |one: &String, other: &String| {
            let [first, other_first, last, other_last] = [
                &self.first[one],
                &self.first[other],
                &later[one],
                &later[other],
            ];
            if !self.is_ordered() {
                return has_barrier
                    && is_idle
                    && first == last
                    && other_first == other_last
                    && first != other_first;
            }
            let [first, other_first, last, other_last] =
                [first, other_first, last, other_last].map(Held::elements);
            let is_ordered = last.starts_with(first) && other_last.starts_with(other_first);
            is_ordered
                && !other_last.starts_with(first)
                && (has_barrier || rejoin_after_differing(first, other_last))
        };
        let pairs = self.first.keys().cartesian_product(self.first.keys());
        let pairs = Vec::from_iter(pairs.filter(|(one, other)| conflicts(one, other)));
        // Between two servers, name the one that lacks elements.
        let involved = pairs
            .iter()
            .flat_map(|(one, other)| [*one, *other])
            .counts();
        let outlier = involved
            .into_iter()
            .max_by_key(|(node, count)| (*count, Reverse(later[*node].elements().len()), *node));
        outlier.map(|(node, _)| node.clone())
    }
}

/// Returns whether two lists share an element after the first position at which they differ.
fn rejoin_after_differing(one: &[i64], other: &[i64]) -> bool {
    let common = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let rest = BTreeSet::from_iter(&other[common..]);
    one[common..].iter().any(|element| rest.contains(element))
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Key;
    use serde_json::{Value, json};

    fn outlier(first: Value, later: Value, has_barrier: bool, is_idle: bool) -> Option<String> {
        let key = Key::Int(workloads::keys::LEDGER);
        let object = if first[0].is_array() {
            Object::List(key)
        } else {
            Object::Register(key)
        };
        let reading = |copies: Value| {
            serde_json::from_value(json!({"n1": copies[0], "n2": copies[1], "n3": copies[2]}))
                .unwrap()
        };
        let suspect = Suspect {
            object,
            first: reading(first),
            read_at: 0,
        };
        suspect.outlier(&reading(later), has_barrier, is_idle)
    }

    #[test]
    fn a_hole_or_a_duplicate_in_a_list_needs_no_barrier() {
        for wrong in [json!([1, 3]), json!([1, 2, 2, 3])] {
            let copies = json!([[1, 2, 3], wrong, [1, 2, 3]]);
            assert_eq!(outlier(copies.clone(), copies, false, false).unwrap(), "n2");
        }
    }

    #[test]
    fn a_short_list_is_wrong_only_behind_a_barrier() {
        let short = || json!([[1, 2], [1, 2], [1]]);
        assert_eq!(outlier(short(), short(), false, true), None);
        assert_eq!(outlier(short(), short(), true, true).unwrap(), "n3");
        let growing = json!([[1, 2, 3, 4], [1, 2, 3], [1, 2]]);
        assert_eq!(outlier(short(), growing, true, false), None);
    }

    #[test]
    fn a_deposed_leader_may_hold_a_tail_of_its_own_and_roll_it_back() {
        let forked = || json!([[1, 2], [1, 3], [1, 3]]);
        assert_eq!(outlier(forked(), forked(), false, false), None);
        let rolled_back = json!([[1, 3], [1, 3], [1, 3]]);
        assert_eq!(outlier(forked(), rolled_back, true, false), None);
    }

    #[test]
    fn a_register_is_wrong_only_if_nothing_can_have_changed_it() {
        let old = || json!([4, 5, 5]);
        assert_eq!(outlier(old(), old(), true, true).unwrap(), "n1");
        assert_eq!(outlier(old(), old(), true, false), None);
        assert_eq!(outlier(old(), old(), false, true), None);
        assert_eq!(outlier(old(), json!([5, 5, 5]), true, true), None);
    }
}
