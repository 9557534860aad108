//! Bits on a disk that turn over while a server is off. It comes back without noticing, and finds them when it loads that part.

use super::host::Host;
use super::world::World;
use strata::checkpoint::Manifest;
use strata::checkpoint::file::Reader;
use strata::types::ServerId;

/// One start in so many.
const ROT: u64 = 12;

impl Host {
    /// Turns a bit of the first shard's checkpoint over; `None`: a start would notice it, or there is nothing to turn over.
    fn rot(&self, random: u64) -> Option<String> {
        let chain = Manifest::read(&self.disk).ok()?.chain();
        if chain.is_empty() || chain.iter().any(|file| file.proved.is_none()) {
            return None;
        }
        let name = chain[random as usize % chain.len()].name.clone();
        let blocks = Reader::open(&self.disk, &name).ok()?.blocks;
        if blocks.is_empty() {
            return None;
        }
        let block = blocks.get(random as usize % blocks.len());
        let offset = block.offset + random % u64::from(block.len);
        self.disk.corrupt(&name, offset).then_some(name)
    }

    /// Whether a file with a wrong bit is still there, or the state that came of it.
    pub fn is_rotten(&self) -> bool {
        let file = self.rotten.as_ref();
        let is_there = file.is_some_and(|name| strata::disk::Disk::open(&self.disk, name).is_ok());
        is_there
            || self
                .replicas
                .iter()
                .any(|replica| replica.broken().is_some())
    }
}

impl World {
    /// Perhaps, and only where all others are sound: two that lose their states may have been the last that had something. A
    /// restored server may be the only one.
    pub(super) fn perhaps_rot(&mut self, id: ServerId) {
        let is_sound = !self.hosts.values().any(Host::is_rotten);
        if self.network.healed || self.is_restored || !is_sound || self.random(ROT) > 0 {
            return;
        }
        let random = self.random(u64::MAX);
        let host = self.host(id);
        host.rotten = host.rot(random);
        if host.rotten.is_some() {
            self.report.coverage.count("bit-rot");
        }
    }
}
