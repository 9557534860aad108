//! The data in the measured stores: numbered keys, with random values that compress no further than their alphabet
//! allows.

use super::client::{Client, Protocol};
use super::server::Server;
use super::{resp, unexpected};
use anyhow::{Context, Result};
use rand::{RngExt, SeedableRng};
use std::path::Path;
use std::sync::Arc;
use strata::api::KvOp;
use strata::disk::RealDisk;
use strata::machine::{Command, Machine};
use strata::offline;
use strata::types::{Membership, ServerId};

/// Number of concurrent writers that preload strata.
const FILLERS: u64 = 64;
/// Number of pipelined commands per batch when preloading Redis.
const BATCH_COMMANDS: u64 = 1_000;

/// Values of a fixed length, sliced from one random string.
#[derive(Clone)]
pub struct Values {
    text: Arc<str>,
    bytes: usize,
}

impl Values {
    pub fn new(bytes: usize) -> Self {
        const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
        let mut random = rand_pcg::Pcg64Mcg::seed_from_u64(7);
        let text: String = (0..bytes + (64 << 10))
            .map(|_| LETTERS[random.random_range(0..LETTERS.len())] as char)
            .collect();
        Self {
            text: text.into(),
            bytes,
        }
    }

    /// Returns the value for a number.
    pub fn get(&self, number: u64) -> &str {
        // Fibonacci hashing maps adjacent numbers to distant offsets.
        let at = (number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 48) as usize;
        &self.text[at..at + self.bytes]
    }
}

/// A state of `keys` keys, key `n` with value `n`.
#[derive(Clone)]
pub struct State {
    pub keys: u64,
    pub values: Values,
}

impl State {
    /// Creates a state with enough keys for `mib` MiB of values.
    pub fn from_mib(mib: u64, value_bytes: usize) -> Self {
        Self {
            keys: (mib << 20) / value_bytes.max(1) as u64,
            values: Values::new(value_bytes),
        }
    }

    pub fn key(number: u64) -> String {
        format!("key-{number:010}")
    }

    /// Creates a data directory whose checkpoint holds the first `keys` keys, for a cluster of `servers` servers. It
    /// can be copied to each of them.
    pub fn store(&self, dir: &Path, keys: u64, servers: u64) -> Result<()> {
        let mut machine = Machine::new();
        for number in 0..keys {
            let op = KvOp::Put {
                key: Self::key(number),
                value: self.values.get(number).to_owned(),
            };
            let command = Command {
                origin: None,
                session: None,
                op,
            };
            machine.apply(number + 1, &command);
        }
        let disk = RealDisk::open(dir).with_context(|| dir.display().to_string())?;
        let voters = Membership::from_voters((1..=servers).map(ServerId));
        offline::create_from_state(Arc::new(disk), machine, voters)
            .context("cannot create the data directory")?;
        Ok(())
    }

    /// Puts the keys `from..to`.
    pub async fn fill(&self, server: &Server, from: u64, to: u64) -> Result<()> {
        match server.protocol {
            Protocol::Redis => self.fill_redis(server, from, to).await,
            _ => self.put(server, to - from, move |at| from + at).await,
        }
    }

    /// Overwrites `count` evenly spaced keys.
    pub async fn rewrite(&self, server: &Server, count: u64) -> Result<()> {
        let distance = self.keys / count.max(1);
        self.put(server, count, move |at| at * distance).await
    }

    /// Puts `count` keys. `number` maps each index to a key number.
    async fn put(
        &self,
        server: &Server,
        count: u64,
        number: impl Fn(u64) -> u64 + Copy + Send + 'static,
    ) -> Result<()> {
        let mut fillers = Vec::new();
        for filler in 0..FILLERS {
            let mut client = Client::open(server.protocol, server.addr).await?;
            let values = self.values.clone();
            fillers.push(tokio::spawn(async move {
                for number in (filler..count).step_by(FILLERS as usize).map(number) {
                    client.put(&Self::key(number), values.get(number)).await?;
                }
                anyhow::Ok(())
            }));
        }
        for filler in fillers {
            filler.await.context("a client task failed")??;
        }
        Ok(())
    }

    async fn fill_redis(&self, server: &Server, from: u64, to: u64) -> Result<()> {
        let mut connection = server.connect().await?;
        for begin in (from..to).step_by(BATCH_COMMANDS as usize) {
            let end = (begin + BATCH_COMMANDS).min(to);
            for number in begin..end {
                connection.queue(&["SET", &Self::key(number), self.values.get(number)]);
            }
            for reply in connection.flush((end - begin) as usize).await? {
                if !matches!(reply, resp::Reply::Text(_)) {
                    return Err(unexpected("SET", format!("{reply:?}")));
                }
            }
        }
        Ok(())
    }

    /// Returns shard boundaries that give each shard the same number of keys.
    pub fn bounds(&self, shards: u64) -> Vec<u64> {
        (1..shards)
            .map(|shard| self.keys * shard / shards)
            .collect()
    }

    /// Returns the arguments that give a strata server these shards.
    pub fn shard_args(&self, shards: u64) -> Vec<String> {
        match shards {
            0 | 1 => Vec::new(),
            _ => {
                let bounds: Vec<String> = self.bounds(shards).into_iter().map(Self::key).collect();
                vec!["--shard-bounds".into(), bounds.join(",")]
            }
        }
    }

    /// Checks that the last key of each shard has its expected value.
    pub async fn check_last(&self, client: &mut Client, shards: u64) -> Result<()> {
        for end in self.bounds(shards).into_iter().chain([self.keys]) {
            let last = end - 1;
            let found = client.get(&Self::key(last)).await?;
            if found.as_deref() != Some(self.values.get(last)) {
                let what = format!("get {}", Self::key(last));
                return Err(unexpected(what, format!("{found:?}")));
            }
        }
        Ok(())
    }
}
