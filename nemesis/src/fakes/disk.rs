//! Fake disks that record the faults applied to them. They have points if the cluster runs a `store`.

use super::points::ScriptedPoints;
use super::{Flaw, State};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use testbed::NodeId;
use testbed::disk::{
    Activity, Disk, DiskFault, ExternalLink, Filesystem, Flip, Freeze, Point, PointAction, Refusal,
    TornWrite,
};

/// When a server writes data to its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DiskUse {
    Never,
    Setup,
    Load,
}

pub(super) struct FakeDisk {
    pub id: NodeId,
    pub state: Arc<Mutex<State>>,
}

impl FakeDisk {
    fn record_action(&self, what: &str) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().unwrap();
        state.advance();
        state.record_action(format!("{what} {}", self.id));
        state
    }

    fn with_points<T>(&self, access: impl FnOnce(&mut ScriptedPoints) -> T) -> testbed::Result<T> {
        let mut state = self.state.lock().unwrap();
        let missing = || testbed::Error::Unsupported("this disk has no crash points".into());
        Ok(access(
            &mut state.replica(&self.id).ok_or_else(missing)?.points,
        ))
    }
}

impl Disk for FakeDisk {
    fn set_fault(&self, fault: DiskFault) {
        let mut state = self.record_action(&format!("disk {fault:?}"));
        let exits = state.has(Flaw::ExitsOnDiskError) && fault != DiskFault::None;
        if fault != DiskFault::None {
            state.unresponsive_until = state
                .unresponsive_for()
                .map(|time| tokio::time::Instant::now() + time);
        }
        state.disk_faults.insert(self.id.clone(), fault);
        state.hit_at_point.remove(&self.id);
        if exits {
            state.exit(&self.id);
        }
    }

    fn throttle(&self, _bytes_per_s: Option<u64>, _latency: Duration) -> testbed::Result<()> {
        Ok(())
    }

    fn affected_requests(&self) -> u64 {
        let state = self.state.lock().unwrap();
        match state.disk_faults.get(&self.id) {
            None | Some(DiskFault::None) => state.hit_at_point.contains(&self.id).into(),
            Some(_) => 7,
        }
    }

    fn probe(&self) -> io::Result<Duration> {
        let state = self.state.lock().unwrap();
        let works = state.has(Flaw::GoodDisks);
        let fault = state.disk_faults.get(&self.id).copied();
        match fault.unwrap_or_default() {
            DiskFault::Full if !works => Err(io::ErrorKind::StorageFull.into()),
            DiskFault::Errors if !works => Err(io::ErrorKind::Other.into()),
            DiskFault::Slow(by) if !works => Ok(by),
            _ => Ok(Duration::ZERO),
        }
    }

    fn lose_power(&self) -> testbed::Result<u64> {
        drop(self.record_action("lose power"));
        Ok(4096)
    }

    fn activity(&self) -> testbed::Result<Activity> {
        let state = self.state.lock().unwrap();
        let usage = state.flaws.iter().find_map(|fault| match *fault {
            Flaw::DiskUse(n1, _) if self.id.as_str() == "n1" => Some(n1),
            Flaw::DiskUse(_, others) => Some(others),
            _ => None,
        });
        let mut activity = Activity::default();
        match usage.unwrap_or(DiskUse::Load) {
            DiskUse::Never => {}
            DiskUse::Setup => activity.setup_bytes = 4096,
            DiskUse::Load => activity.data_bytes = 4096,
        }
        Ok(activity)
    }

    fn tear(&self, tear: TornWrite) -> testbed::Result<(u64, u64)> {
        if let Some(replica) = self.record_action("tear").replica(&self.id) {
            replica.is_torn = true;
        }
        Ok((4096, tear.sector_bytes))
    }

    fn arm(&self, points: &[Point]) -> testbed::Result<()> {
        self.with_points(|scripted| scripted.arm(points, false))
    }

    fn arm_all_except(&self, points: &[Point]) -> testbed::Result<()> {
        self.with_points(|scripted| scripted.arm(points, true))
    }

    fn skip(&self, passes: u64) -> testbed::Result<()> {
        self.with_points(|scripted| scripted.skips = passes)
    }

    fn drain_points(&self) -> testbed::Result<Vec<(Point, u64)>> {
        let passes = self.with_points(|scripted| std::mem::take(&mut scripted.passes));
        Ok(passes.unwrap_or_default())
    }

    fn frozen(&self) -> testbed::Result<Option<Freeze>> {
        Ok(self
            .with_points(|scripted| scripted.freeze())
            .unwrap_or_default())
    }

    fn act(&self, action: PointAction) -> testbed::Result<()> {
        let mut state = self.state.lock().unwrap();
        if let Some(exits) = (state.store.as_mut()).and_then(|store| store.act(&self.id, action)) {
            state.hit_at_point.insert(self.id.clone());
            if exits {
                state.exit(&self.id);
            }
        }
        Ok(())
    }

    fn unsynced_files(&self) -> testbed::Result<Vec<(String, bool)>> {
        let mut state = self.state.lock().unwrap();
        let files = state.replica(&self.id).into_iter().flat_map(|replica| {
            let origin = replica.has_received_snapshot.then_some("snap/origin");
            origin.into_iter().chain(["lock"])
        });
        Ok(files.map(|path| (path.to_owned(), false)).collect())
    }

    fn corrupt(
        &self,
        _seed: u64,
        count: usize,
        among: &dyn Fn(&std::path::Path) -> bool,
    ) -> testbed::Result<Vec<Flip>> {
        let mut state = self.record_action("corrupt");
        if !among("wal/log".as_ref()) || state.has(Flaw::EmptyDisk) && self.id.as_str() == "n2" {
            return Ok(Vec::new());
        }
        state.servers.get_mut(&self.id).unwrap().is_corrupt = true;
        let flip = |i| Flip {
            file: "log".into(),
            offset: i as u64,
            was: 0,
            is: 1,
        };
        Ok((0..count).map(flip).collect())
    }

    fn repair(&self, _flips: &[Flip]) -> testbed::Result<()> {
        let mut state = self.record_action("repair");
        if state.has(Flaw::NoRepair) && self.id.as_str() == "n2" {
            return Err(testbed::Error::Io {
                what: "restore flipped bits".into(),
                source: io::ErrorKind::Other.into(),
            });
        }
        state.servers.get_mut(&self.id).unwrap().is_corrupt = false;
        Ok(())
    }

    // A fake disk has no files, so the remaining methods have nothing to change or to report.

    fn finish_setup(&self) -> testbed::Result<()> {
        Ok(())
    }

    fn stop_writeback(&self) -> testbed::Result<()> {
        Ok(())
    }

    fn points(&self) -> testbed::Result<BTreeMap<Point, u64>> {
        Ok(BTreeMap::new())
    }

    fn set_filesystem(&self, _: Filesystem, _seed: u64) -> testbed::Result<()> {
        Ok(())
    }

    fn add_syncs(&self, _: &[Point]) -> testbed::Result<()> {
        Ok(())
    }

    fn skip_real_syncs(&self) {}

    fn write_back_names(&self) -> testbed::Result<()> {
        Ok(())
    }

    fn lost_operations(&self) -> testbed::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn refusals(&self) -> testbed::Result<Vec<Refusal>> {
        Ok(Vec::new())
    }

    fn external_links(&self) -> testbed::Result<Vec<ExternalLink>> {
        Ok(Vec::new())
    }

    fn external_file(
        &self,
        _: Option<&testbed::Process>,
        _: &[String],
    ) -> testbed::Result<Option<String>> {
        Ok(None)
    }
}
