//! Storage in HDFS, through the WebHDFS API of its name nodes (Hadoop 2 and later).
//!
//! An HDFS file is visible before it is complete, so each object is written under a temporary name and then renamed. A
//! rename is atomic, and by default fails if the target exists. The name node redirects reads and writes to a data
//! node.
//!
//! With several name nodes, the next is tried if one is on standby or does not respond. A name node keeps redirecting
//! to a dead data node for ten minutes, so failed data nodes are remembered and excluded.

use super::objects::Listed;
use super::remote::Requests;
use super::{ArchiveError, Objects, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use reqwest::{Client, Method, RequestBuilder, StatusCode, Url, header, redirect};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The directory for files that are still being written.
const UNFINISHED: &str = "unfinished";
/// Age at which an unfinished file is considered abandoned.
const ABANDONED_MS: u64 = 600_000;
/// How long a failed data node is avoided.
const AVOID_DURATION: Duration = Duration::from_secs(60);
/// Maximum number of data nodes tried for one object.
const MAX_DATA_NODE_ATTEMPTS: usize = 4;
/// Maximum number of times to ask the name node for a data node that has not failed recently. The name node chooses at
/// random, and cannot distinguish data nodes on the same machine.
const MAX_REDIRECT_REQUESTS: usize = 12;
/// The smallest HDFS block size. A file uses a whole block of the quota while it is being written.
const MIN_BLOCK_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// The first name node's base URL, as in `http://host:port/webhdfs/v1`.
    pub base: String,
    /// The base URLs of the other name nodes.
    pub others: Vec<String>,
    pub directory: String,
    /// The user name for simple authentication.
    pub user: Option<String>,
}

/// Archive storage in HDFS.
pub struct WebHdfs {
    address: Address,
    client: Client,
    requests: Requests,
    name_nodes: Vec<Url>,
    /// Index of the name node that responded last.
    active: AtomicUsize,
    /// Failed data nodes by `host:port`, with the time of the failure and the IP address by which the name node knows
    /// them.
    avoided: Mutex<BTreeMap<String, (Instant, Option<String>)>>,
}

/// A WebHDFS operation on an object.
#[derive(Clone, Copy)]
struct Operation<'a> {
    op: &'a str,
    name: &'a str,
    params: &'a [(&'a str, &'a str)],
}

enum Reply {
    Body(Bytes),
    Redirect(Url),
}

/// The reason why a request to a node failed.
enum RequestFailure {
    /// The node failed, and another one may succeed.
    Node(String),
    Request(String),
    Missing,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Batch {
    directory_listing: Page,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    partial_listing: Listing,
    remaining_entries: u64,
}

#[derive(Deserialize)]
struct ResponseBody {
    boolean: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    file_statuses: Statuses,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Statuses {
    file_status: Vec<Status>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    path_suffix: String,
    #[serde(rename = "type")]
    kind: String,
    length: u64,
    modification_time: Option<u64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    remote_exception: RemoteException,
}

#[derive(Deserialize)]
struct RemoteException {
    exception: String,
    message: Option<String>,
}

impl WebHdfs {
    pub fn new(address: Address) -> Result<Self> {
        let refused = |error: String| ArchiveError::Refused(format!("{}: {error}", address.base));
        let bases = std::iter::once(&address.base).chain(&address.others);
        let parse = |base: &String| {
            Url::parse(base).map_err(|error| ArchiveError::Refused(format!("{base}: {error}")))
        };
        let name_nodes = bases.map(parse).collect::<Result<_>>()?;
        let client = Client::builder()
            .redirect(redirect::Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(|error| refused(error.to_string()))?;
        Ok(Self {
            address,
            client,
            requests: Requests::new()?,
            name_nodes,
            active: AtomicUsize::new(0),
            avoided: Mutex::default(),
        })
    }

    /// The path of an object in HDFS.
    fn path(&self, name: &str) -> String {
        let directory = &self.address.directory;
        match (directory.is_empty(), name.is_empty()) {
            (true, _) => format!("/{name}"),
            (false, true) => format!("/{directory}"),
            (false, false) => format!("/{directory}/{name}"),
        }
    }

    fn url(&self, name_node: &Url, Operation { op, name, params }: Operation<'_>) -> Url {
        let mut url = name_node.clone();
        url.set_path(&format!("{}{}", name_node.path(), self.path(name)));
        let user = self.address.user.iter().map(|user| ("user.name", user));
        url.query_pairs_mut()
            .append_pair("op", op)
            .extend_pairs(params)
            .extend_pairs(user);
        url
    }

    /// Sends a request to the active name node.
    async fn send_to_name_node(&self, operation: Operation<'_>) -> Result<Reply> {
        let (first, count) = (self.active.load(Ordering::Relaxed), self.name_nodes.len());
        let mut failures = Vec::new();
        for at in (first..first + count).map(|at| at % count) {
            let node = &self.name_nodes[at];
            match send(
                self.client
                    .request(operation.method(), self.url(node, operation)),
            )
            .await
            {
                Err(RequestFailure::Node(why)) => {
                    failures.push(format!("name node {}: {why}", node.authority()))
                }
                reply => {
                    self.active.store(at, Ordering::Relaxed);
                    return reply
                        .map_err(|request_failure| request_failure.into_error(operation.name));
                }
            }
        }
        Err(ArchiveError::failed(operation.name, failures.join("; ")))
    }

    /// Runs an operation on the name node itself and returns the response body.
    async fn call(&self, op: &str, name: &str, params: &[(&str, &str)]) -> Result<Bytes> {
        match self
            .send_to_name_node(Operation { op, name, params })
            .await?
        {
            Reply::Body(body) => Ok(body),
            Reply::Redirect(to) => Err(ArchiveError::failed(
                name,
                format!("{op} was redirected to {}", to.authority()),
            )),
        }
    }

    /// Requests a data node that has not failed recently, or any data node if there is no other.
    async fn data_node(&self, operation: Operation<'_>) -> Result<Reply> {
        self.avoided
            .lock()
            .retain(|_, (failed, _)| failed.elapsed() < AVOID_DURATION);
        let avoided = self.avoided.lock().clone();
        if !avoided.is_empty() {
            let excluded: Vec<&str> = avoided
                .values()
                .filter_map(|(_, ip)| ip.as_deref())
                .collect();
            let excluded = excluded.join(",");
            let params = &[operation.params, &[("excludedatanodes", &excluded)]].concat();
            for _ in 0..MAX_REDIRECT_REQUESTS {
                match self
                    .send_to_name_node(Operation {
                        params,
                        ..operation
                    })
                    .await
                {
                    Ok(Reply::Redirect(to)) if avoided.contains_key(to.authority()) => {}
                    Err(ArchiveError::Failed { .. }) => break,
                    reply => return reply,
                }
            }
        }
        self.send_to_name_node(operation).await
    }

    /// Uploads to or downloads from a data node.
    async fn transfer(&self, operation: Operation<'_>, body: Option<Bytes>) -> Result<Bytes> {
        let name = operation.name;
        let mut failure = String::new();
        for _ in 0..MAX_DATA_NODE_ATTEMPTS {
            let to = match self.data_node(operation).await? {
                Reply::Redirect(to) => to,
                // HttpFS returns the data itself instead of redirecting.
                Reply::Body(bytes) if body.is_none() => return Ok(bytes),
                Reply::Body(_) => {
                    return Err(ArchiveError::failed(
                        name,
                        "the name node did not redirect the write to a data node",
                    ));
                }
            };
            let node = to.authority().to_owned();
            let mut request = self.client.request(operation.method(), to);
            if let Some(body) = &body {
                request = request
                    .header(header::CONTENT_TYPE, "application/octet-stream")
                    .body(body.clone());
            }
            match send(request).await {
                Ok(Reply::Body(bytes)) => {
                    self.avoided.lock().remove(&node);
                    return Ok(bytes);
                }
                Ok(Reply::Redirect(_)) => {
                    return Err(ArchiveError::failed(name, "redirected twice"));
                }
                Err(RequestFailure::Node(why)) => failure = format!("data node {node}: {why}"),
                Err(request_failure) => return Err(request_failure.into_error(name)),
            }
            let found = tokio::net::lookup_host(node.clone())
                .await
                .into_iter()
                .flatten();
            let ip = found
                .map(|address| address.ip())
                .min()
                .map(|ip| ip.to_string());
            self.avoided.lock().insert(node, (Instant::now(), ip));
        }
        Err(ArchiveError::failed(name, failure))
    }

    /// Writes a temporary file and renames it to `name`. Returns false if the object exists and `replace` is not set.
    async fn write_atomically(&self, name: &str, bytes: Bytes, replace: bool) -> Result<bool> {
        // Do this first, because it finds the active name node. A standby would accept the write.
        let directory = name.rsplit_once('/').map_or("", |(directory, _)| directory);
        self.call("MKDIRS", directory, &[("permission", "700")])
            .await?;
        let unfinished = format!("{UNFINISHED}/{:016x}", RandomState::new().hash_one(name));
        let block = bytes
            .len()
            .max(1)
            .next_multiple_of(MIN_BLOCK_BYTES)
            .to_string();
        let create = Operation {
            op: "CREATE",
            name: &unfinished,
            params: &[
                ("overwrite", "true"),
                ("permission", "600"),
                ("createflag", "CREATE,OVERWRITE,SYNC_BLOCK"),
                ("blocksize", &block),
            ],
        };
        let renamed = match self.transfer(create, Some(bytes)).await {
            Ok(_) => self.rename(&unfinished, name, replace).await,
            Err(error) => Err(error),
        };
        if !matches!(renamed, Ok(true)) {
            // If the deletion fails too, `tidy` removes the file later.
            let _ = self.delete(&unfinished).await;
        }
        renamed.map_err(|error| match error {
            ArchiveError::Failed { why, .. } => ArchiveError::failed(name, why),
            _ => ArchiveError::failed(name, "the temporary file could not be renamed"),
        })
    }

    async fn rename(&self, from: &str, to: &str, replace: bool) -> Result<bool> {
        let destination = self.path(to);
        let params = [
            ("destination", &*destination),
            ("renameoptions", "OVERWRITE"),
        ];
        let try_rename = async |params| {
            let response_body = self.call("RENAME", from, params).await?;
            // With options, success has no body.
            Ok::<_, ArchiveError>(
                response_body.is_empty() || parse::<ResponseBody>(to, &response_body)?.boolean,
            )
        };
        if try_rename(&params[..1]).await? || (replace && try_rename(&params[..]).await?) {
            return Ok(true);
        }
        if replace {
            // HttpFS does not support rename options. Delete the old object only after checking that its replacement
            // exists.
            self.call("GETFILESTATUS", from, &[]).await?;
            self.delete(to).await?;
            if try_rename(&params[..1]).await? {
                return Ok(true);
            }
        }
        // An object that exists under this name is complete.
        self.call("GETFILESTATUS", to, &[]).await.map(|_| false)
    }

    async fn delete(&self, name: &str) -> Result<()> {
        match self.call("DELETE", name, &[]).await {
            Ok(_) | Err(ArchiveError::Missing { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn statuses(&self, directory: &str) -> Result<Vec<Status>> {
        let mut found: Vec<Status> = Vec::new();
        loop {
            // Hadoop silently ignores this parameter unless its name is in lower case.
            let after = found.last().map(|last| ("startafter", &*last.path_suffix));
            let page = match self
                .call("LISTSTATUS_BATCH", directory, after.as_slice())
                .await
            {
                Ok(response_body) => {
                    parse::<Batch>(directory, &response_body).map(|batch| batch.directory_listing)
                }
                // Hadoop before 2.8 has no batched listing.
                Err(ArchiveError::Failed { .. }) if found.is_empty() => {
                    let response_body = self.call("LISTSTATUS", directory, &[]).await;
                    let all =
                        response_body.and_then(|response_body| parse(directory, &response_body));
                    all.map(|partial_listing| Page {
                        partial_listing,
                        remaining_entries: 0,
                    })
                }
                Err(error) => Err(error),
            };
            let page = match page {
                Err(ArchiveError::Missing { .. }) => return Ok(Vec::new()),
                page => page?,
            };
            let listed = page.partial_listing.file_statuses.file_status;
            if listed
                .first()
                .zip(found.first())
                .is_some_and(|(now, first)| now.path_suffix <= first.path_suffix)
            {
                return Err(ArchiveError::failed(
                    directory,
                    "the listing restarted instead of continuing",
                ));
            }
            let is_last = page.remaining_entries == 0 || listed.is_empty();
            found.extend(listed);
            if is_last {
                found.sort_by(|a, b| a.path_suffix.cmp(&b.path_suffix));
                return Ok(found);
            }
        }
    }
}

impl Operation<'_> {
    fn method(&self) -> Method {
        match self.op {
            "CREATE" | "MKDIRS" | "RENAME" => Method::PUT,
            "DELETE" => Method::DELETE,
            _ => Method::GET,
        }
    }
}

impl RequestFailure {
    fn into_error(self, name: &str) -> ArchiveError {
        match self {
            RequestFailure::Node(why) | RequestFailure::Request(why) => {
                ArchiveError::failed(name, why)
            }
            RequestFailure::Missing => ArchiveError::missing(name),
        }
    }
}

async fn send(request: RequestBuilder) -> std::result::Result<Reply, RequestFailure> {
    let transport_error = |error: reqwest::Error| {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        RequestFailure::Node(cause.to_string())
    };
    let response = request.send().await.map_err(transport_error)?;
    let status = response.status();
    if status == StatusCode::TEMPORARY_REDIRECT {
        let to = response.headers().get(header::LOCATION);
        let to = to.and_then(|to| Url::parse(to.to_str().ok()?).ok());
        return to
            .map(Reply::Redirect)
            .ok_or_else(|| RequestFailure::Node("redirect without a valid location".into()));
    }
    let body = response.bytes().await.map_err(transport_error)?;
    if status.is_success() {
        return Ok(Reply::Body(body));
    }
    let Ok(Failure {
        remote_exception: details,
    }) = serde_json::from_slice(&body)
    else {
        return Err(RequestFailure::Node(format!("status {status}")));
    };
    // A stack trace may follow.
    let message = details
        .message
        .as_deref()
        .and_then(|message| message.lines().next());
    let why = format!("{}: {}", details.exception, message.unwrap_or_default());
    Err(match details.exception.as_str() {
        "FileNotFoundException" => RequestFailure::Missing,
        "StandbyException"
        | "ObserverRetryOnActiveException"
        | "RetriableException"
        | "IOException" => RequestFailure::Node(why),
        _ => RequestFailure::Request(why),
    })
}

fn parse<T: serde::de::DeserializeOwned>(name: &str, response_body: &[u8]) -> Result<T> {
    serde_json::from_slice(response_body)
        .map_err(|error| ArchiveError::failed(name, format!("invalid response: {error}")))
}

impl Objects for WebHdfs {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.requests
            .wait(self.write_atomically(name, bytes, true))
            .map(drop)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        self.requests
            .wait(self.write_atomically(name, bytes, false))
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        let open = Operation {
            op: "OPEN",
            name,
            params: &[],
        };
        self.requests.wait(self.transfer(open, None))
    }

    fn remove_dir(&self, directory: &str) -> Result<()> {
        if self.requests.wait(self.statuses(directory))?.is_empty() {
            self.remove(directory)
        } else {
            Ok(())
        }
    }

    fn tidy(&self) -> Result<()> {
        let before = crate::server::now_ms().saturating_sub(ABANDONED_MS);
        for file in self.requests.wait(self.statuses(UNFINISHED))? {
            if file
                .modification_time
                .is_some_and(|written| written < before)
            {
                self.remove(&format!("{UNFINISHED}/{}", file.path_suffix))?;
            }
        }
        Ok(())
    }

    fn list(&self, directory: &str) -> Result<Vec<Listed>> {
        let found = self.requests.wait(self.statuses(directory))?.into_iter();
        let files = found.filter(|status| status.kind == "FILE");
        Ok(files
            .map(|status| Listed {
                name: status.path_suffix,
                bytes: status.length,
            })
            .collect())
    }

    fn subdirectories(&self, directory: &str) -> Result<Vec<String>> {
        let found = self.requests.wait(self.statuses(directory))?.into_iter();
        let directories = found.filter(|status| status.kind == "DIRECTORY");
        Ok(directories.map(|status| status.path_suffix).collect())
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.requests.wait(self.delete(name))
    }
}
