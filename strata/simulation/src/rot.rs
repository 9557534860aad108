//! Bit rot: flips a bit on disk while a server is down. The server starts normally, and detects the corruption when it
//! loads that block.

use super::host::Host;
use super::world::World;
use strata::checkpoint::Manifest;
use strata::checkpoint::file::Reader;
use strata::types::ServerId;

/// One restart in this many has bit rot.
const ROT_ONE_IN: u64 = 12;

impl Host {
    /// Flips a bit in the first shard's checkpoint, and returns the file's name. Returns `None` if startup would detect
    /// it, or if there is no data.
    fn flip_bit(&self, random: u64) -> Option<String> {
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

    /// Returns whether the corrupt file still exists, or a replica's state is corrupt because of it.
    pub fn is_corrupt(&self) -> bool {
        let file = self.corrupt_file.as_ref();
        let file_exists =
            file.is_some_and(|name| strata::disk::Disk::open(&self.disk, name).is_ok());
        file_exists
            || self
                .replicas
                .iter()
                .any(|replica| replica.corruption().is_some())
    }
}

impl World {
    /// Occasionally corrupts a server, but only if no other is corrupt or has lost its disk: two servers that lose their
    /// state may have held the last copies of an entry. A restored cluster is exempt, because it may have a single server.
    pub(super) fn maybe_corrupt(&mut self, id: ServerId) {
        let all_intact = !self
            .hosts
            .values()
            .any(|host| host.is_corrupt() || host.is_recovering);
        if self.network.healed || self.is_restored || !all_intact || self.random(ROT_ONE_IN) > 0 {
            return;
        }
        let random = self.random(u64::MAX);
        let host = self.host(id);
        host.corrupt_file = host.flip_bit(random);
        if host.corrupt_file.is_some() {
            self.report.coverage.count("bit-rot");
        }
    }
}
