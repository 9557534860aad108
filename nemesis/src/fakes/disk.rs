//! Fake disks that only record the faults applied to them.

use super::{Fault, State};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use testbed::disk::{Activity, Disk, DiskFault, Flip, TornWrite};
use testbed::{NodeId, ProcessState};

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
}

impl Disk for FakeDisk {
    fn set_trouble(&self, fault: DiskFault) {
        let mut state = self.record_action(&format!("disk {fault:?}"));
        let exits = state.has(Fault::ExitsOnDiskError) && fault != DiskFault::None;
        if fault != DiskFault::None {
            state.unresponsive_until = state
                .unresponsive_for()
                .map(|time| tokio::time::Instant::now() + time);
        }
        state.disk_faults.insert(self.id.clone(), fault);
        let server = state.servers.get_mut(&self.id);
        if let (true, Some((_, now))) = (exits, server.and_then(|entry| entry.process.as_mut())) {
            *now = ProcessState::Gone;
        }
    }

    fn met(&self) -> u64 {
        match self.state.lock().unwrap().disk_faults.get(&self.id) {
            None | Some(DiskFault::None) => 0,
            Some(_) => 7,
        }
    }

    fn probe(&self) -> io::Result<Duration> {
        let state = self.state.lock().unwrap();
        let works = state.has(Fault::GoodDisks);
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

    fn activity(&self) -> testbed::Result<Option<Activity>> {
        let state = self.state.lock().unwrap();
        let usage = state.faults.iter().find_map(|fault| match *fault {
            Fault::DiskUse(n1, _) if self.id.as_str() == "n1" => Some(n1),
            Fault::DiskUse(_, others) => Some(others),
            _ => None,
        });
        let mut activity = Activity::default();
        match usage.unwrap_or(DiskUse::Load) {
            DiskUse::Never => {}
            DiskUse::Setup => activity.setup_bytes = 4096,
            DiskUse::Load => activity.data_bytes = 4096,
        }
        Ok(Some(activity))
    }

    fn tear(&self, tear: TornWrite) -> testbed::Result<(u64, u64)> {
        drop(self.record_action("tear"));
        Ok((4096, tear.piece))
    }

    fn corrupt_among(
        &self,
        _seed: u64,
        count: usize,
        among: &dyn Fn(&std::path::Path) -> bool,
    ) -> testbed::Result<Vec<Flip>> {
        let mut state = self.record_action("corrupt");
        if !among("wal/log".as_ref()) || state.has(Fault::EmptyDisk) && self.id.as_str() == "n2" {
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
        if state.has(Fault::NoRepair) && self.id.as_str() == "n2" {
            return Err(testbed::Error::Io {
                what: "restore flipped bits".into(),
                source: io::ErrorKind::Other.into(),
            });
        }
        state.servers.get_mut(&self.id).unwrap().is_corrupt = false;
        Ok(())
    }
}
