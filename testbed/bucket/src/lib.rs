//! An S3 endpoint with one bucket in memory, whose requests are crash points. Nothing here is stable (`docs/stability.md`).
//!
//! A [`Bucket`] gives each node an access key, which identifies its requests. Signatures are not verified. Each request takes effect
//! under one lock, so conditional writes are atomic and reads are strongly consistent, as Amazon's API reference describes them.
//!
//! | module | job |
//! |---|---|
//! | `server` | the way of one request: receive it, pass the gate, apply it, pass the gate, respond |
//! | `request`, `response` | HTTP and XML |
//! | `objects` | the content of the bucket, without I/O |
//! | `gate` | stops the requests of one node at their points |
//! | `fault` | the ways in which S3 fails |

mod fault;
mod gate;
mod objects;
mod request;
mod response;
mod server;

pub use fault::{Outage, RequestFault};
pub use gate::Gate;

use objects::Objects;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;

pub const NAME: &str = "shakedown";
pub const REGION: &str = "us-east-1";
pub const SECRET_KEY: &str = "not-a-secret";
const PROBE_OWNER: &str = "controller";

#[derive(Clone, Debug)]
pub struct Options {
    /// Added to every request.
    pub latency: Duration,
    /// The bandwidth of each request, or 0 for no limit.
    pub bytes_per_second: u64,
    /// Maximum size of all objects and parts.
    pub capacity_bytes: u64,
    /// Whether the first page of a listing ends halfway, and the second is empty.
    pub has_short_pages: bool,
    /// A file that gets a line for each request.
    pub log: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            latency: Duration::ZERO,
            bytes_per_second: 0,
            capacity_bytes: 1 << 30,
            has_short_pages: false,
            log: None,
        }
    }
}

/// Totals since the bucket was created, in the classes by which S3 charges.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// PUT, COPY, POST and LIST.
    pub writes_and_lists: u64,
    pub other_requests: u64,
    pub uploaded_bytes: u64,
    /// The current size.
    pub stored_bytes: u64,
}

/// A running endpoint. Dropping it discards the objects.
pub struct Bucket {
    address: SocketAddr,
    shared: Arc<Shared>,
    server: JoinHandle<()>,
}

struct Shared {
    options: Options,
    state: Mutex<State>,
    /// One permit for each byte of the bodies that are being received or held.
    buffers: Semaphore,
    /// Whether requests with a replaced access key wait.
    holds_replaced_keys: watch::Sender<bool>,
}

struct State {
    objects: Objects,
    /// Each node's gate, and the number of its current access key.
    nodes: BTreeMap<String, (Arc<Gate>, u32)>,
    outage: Option<Outage>,
    affected_by_outage: u64,
    usage: Usage,
    longest_upload: Option<Duration>,
    limitations: BTreeSet<String>,
    log: Option<File>,
}

impl Bucket {
    /// Starts an endpoint on a free port of this address.
    pub async fn serve(ip: IpAddr, options: Options) -> io::Result<Self> {
        let listener = TcpListener::bind((ip, 0)).await?;
        let state = State {
            objects: Objects::new(&options),
            nodes: BTreeMap::new(),
            outage: None,
            affected_by_outage: 0,
            usage: Usage::default(),
            longest_upload: None,
            limitations: BTreeSet::new(),
            log: options.log.as_ref().map(File::create).transpose()?,
        };
        let shared = Arc::new(Shared {
            options,
            state: Mutex::new(state),
            buffers: Semaphore::new(2 * request::MAX_BODY_BYTES as usize),
            holds_replaced_keys: watch::Sender::new(false),
        });
        let address = listener.local_addr()?;
        let server = tokio::spawn(server::run(listener, Arc::downgrade(&shared)));
        Ok(Self {
            address,
            shared,
            server,
        })
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    fn node(&self, node: &str) -> (Arc<Gate>, u32) {
        self.shared
            .state
            .lock()
            .nodes
            .entry(node.to_owned())
            .or_default()
            .clone()
    }

    pub fn gate(&self, node: &str) -> Arc<Gate> {
        self.node(node).0
    }

    pub fn access_key(&self, node: &str) -> String {
        format!("{node}-{}", self.node(node).1)
    }

    /// Gives a node a new access key. Requests with an older one pass no points, and wait for [`Self::release_replaced_keys`].
    pub fn replace_key(&self, node: &str) {
        self.shared.holds_replaced_keys.send_replace(true);
        self.shared
            .state
            .lock()
            .nodes
            .entry(node.to_owned())
            .or_default()
            .1 += 1;
    }

    pub fn release_replaced_keys(&self) {
        self.shared.holds_replaced_keys.send_replace(false);
    }

    /// Returns the environment variables that direct an SDK to this endpoint, and away from the user's own account.
    pub fn variables(&self, node: &str) -> Vec<(String, String)> {
        let (url, key, ip) = (
            self.url(),
            self.access_key(node),
            self.address.ip().to_string(),
        );
        let variables = [
            ("AWS_ENDPOINT_URL", url.as_str()),
            ("AWS_ENDPOINT", &url),
            ("AWS_ACCESS_KEY_ID", &key),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
            ("AWS_REGION", REGION),
            ("AWS_DEFAULT_REGION", REGION),
            ("AWS_BUCKET", NAME),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
            ("AWS_CONFIG_FILE", "/dev/null"),
            ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
            ("NO_PROXY", &ip),
            ("no_proxy", &ip),
        ];
        variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into()
    }

    /// Begins or ends an outage, and returns the number of requests that the previous one has affected.
    pub fn set_outage(&self, outage: Option<Outage>) -> u64 {
        let state = &mut *self.shared.state.lock();
        state.outage = outage;
        std::mem::take(&mut state.affected_by_outage)
    }

    /// Deletes a key that no store uses, and returns the status of the response and its delay.
    pub async fn probe(&self) -> io::Result<(u16, Duration)> {
        let (key, began) = (self.access_key(PROBE_OWNER), Instant::now());
        let request =
            format!("DELETE /{NAME}/.probe HTTP/1.0\r\nauthorization: AWS {key}:\r\n\r\n");
        let (mut stream, mut response) = (TcpStream::connect(self.address).await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await?;
        let status = response
            .split(' ')
            .nth(1)
            .and_then(|status| status.parse().ok());
        Ok((status.ok_or(io::ErrorKind::InvalidData)?, began.elapsed()))
    }

    pub fn usage(&self) -> Usage {
        let state = self.shared.state.lock();
        Usage {
            stored_bytes: state.objects.stored_bytes(),
            ..state.usage
        }
    }

    /// Returns the longest time from the start of a successful upload to its response, among those since the last call.
    pub fn take_longest_upload(&self) -> Option<Duration> {
        self.shared.state.lock().longest_upload.take()
    }

    /// Describes the requests that were refused only because this endpoint is not the real S3.
    pub fn limitations(&self) -> Vec<String> {
        self.shared
            .state
            .lock()
            .limitations
            .iter()
            .cloned()
            .collect()
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.server.abort();
        self.release_replaced_keys();
        self.shared
            .state
            .lock()
            .nodes
            .values()
            .for_each(|(gate, _)| gate.clear());
    }
}

#[cfg(test)]
mod tests;
