//! HDFS, through the HTTP interface of its name nodes (WebHDFS, Hadoop 2 and later).
//!
//! A file that is written there can be seen before it is whole. So each is written under a name of its own, and moved to
//! its place, which HDFS does at once or not at all; it moves none onto one that is there. The name node answers requests
//! for bytes with the place where they are to be sent, or fetched.
//!
//! Of several name nodes, the next is asked when one stands by or does not answer. A name node goes on naming a dead data node for
//! ten minutes; so those that failed are remembered, and it is asked for another one.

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

const CONNECT: Duration = Duration::from_secs(5);
const REQUEST: Duration = Duration::from_secs(30);
/// Where files are until they are whole.
const UNFINISHED: &str = "unfinished";
/// Nobody writes an unfinished file of this age any more.
const ABANDONED_MS: u64 = 600_000;
/// A data node that failed is avoided for so long.
const AVOIDED: Duration = Duration::from_secs(60);
/// Data nodes that are tried for one object.
const TRIES: usize = 4;
/// The name node is asked so often for one that is not avoided. It chooses by chance, and can't tell apart those of one machine.
const DRAWS: usize = 12;
/// A file takes a whole block of a quota while it is written. HDFS has no smaller blocks than this.
const LEAST_BLOCK: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// `http://host:port/webhdfs/v1`
    pub base: String,
    /// The same of the other name nodes.
    pub others: Vec<String>,
    pub folder: String,
    /// On whose behalf, where HDFS believes what it is told (simple authentication).
    pub user: Option<String>,
}

/// See the module.
pub struct WebHdfs {
    address: Address,
    client: Client,
    requests: Requests,
    name_nodes: Vec<Url>,
    /// The one that answered last.
    active: AtomicUsize,
    /// Data nodes by `host:port`: when each failed, and its IP address, by which the name node knows it.
    avoided: Mutex<BTreeMap<String, (Instant, Option<String>)>>,
}

/// One operation of WebHDFS on an object.
#[derive(Clone, Copy)]
struct Operation<'a> {
    op: &'a str,
    name: &'a str,
    more: &'a [(&'a str, &'a str)],
}

enum Reply {
    Body(Bytes),
    Redirect(Url),
}

/// Why a node did not do it.
enum Refusal {
    /// Another node may.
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
struct Answer {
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
            .connect_timeout(CONNECT)
            .timeout(REQUEST)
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
        let folder = &self.address.folder;
        match (folder.is_empty(), name.is_empty()) {
            (true, _) => format!("/{name}"),
            (false, true) => format!("/{folder}"),
            (false, false) => format!("/{folder}/{name}"),
        }
    }

    fn url(&self, name_node: &Url, Operation { op, name, more }: Operation<'_>) -> Url {
        let mut url = name_node.clone();
        url.set_path(&format!("{}{}", name_node.path(), self.path(name)));
        let user = self.address.user.iter().map(|user| ("user.name", user));
        url.query_pairs_mut()
            .append_pair("op", op)
            .extend_pairs(more)
            .extend_pairs(user);
        url
    }

    /// Asks the active name node.
    async fn ask(&self, operation: Operation<'_>) -> Result<Reply> {
        let (first, count) = (self.active.load(Ordering::Relaxed), self.name_nodes.len());
        let mut refusals = Vec::new();
        for at in (first..first + count).map(|at| at % count) {
            let node = &self.name_nodes[at];
            match send(
                self.client
                    .request(operation.method(), self.url(node, operation)),
            )
            .await
            {
                Err(Refusal::Node(why)) => {
                    refusals.push(format!("name node {}: {why}", node.authority()))
                }
                reply => {
                    self.active.store(at, Ordering::Relaxed);
                    return reply.map_err(|refusal| refusal.about(operation.name));
                }
            }
        }
        Err(ArchiveError::failed(operation.name, refusals.join("; ")))
    }

    /// Has the name node itself do something; returns its answer.
    async fn call(&self, op: &str, name: &str, more: &[(&str, &str)]) -> Result<Bytes> {
        match self.ask(Operation { op, name, more }).await? {
            Reply::Body(body) => Ok(body),
            Reply::Redirect(to) => Err(ArchiveError::failed(
                name,
                format!("{op} was sent on to {}", to.authority()),
            )),
        }
    }

    /// Asks for a data node that has not failed lately; for any, if there is no other.
    async fn data_node(&self, operation: Operation<'_>) -> Result<Reply> {
        self.avoided
            .lock()
            .retain(|_, (failed, _)| failed.elapsed() < AVOIDED);
        let avoided = self.avoided.lock().clone();
        if !avoided.is_empty() {
            let excluded: Vec<&str> = avoided
                .values()
                .filter_map(|(_, ip)| ip.as_deref())
                .collect();
            let excluded = excluded.join(",");
            let more = &[operation.more, &[("excludedatanodes", &excluded)]].concat();
            for _ in 0..DRAWS {
                match self.ask(Operation { more, ..operation }).await {
                    Ok(Reply::Redirect(to)) if avoided.contains_key(to.authority()) => {}
                    Err(ArchiveError::Failed { .. }) => break,
                    reply => return reply,
                }
            }
        }
        self.ask(operation).await
    }

    /// Sends bytes to a data node, or fetches them from one.
    async fn transfer(&self, operation: Operation<'_>, body: Option<Bytes>) -> Result<Bytes> {
        let name = operation.name;
        let mut failure = String::new();
        for _ in 0..TRIES {
            let to = match self.data_node(operation).await? {
                Reply::Redirect(to) => to,
                // HttpFS has the bytes itself.
                Reply::Body(bytes) if body.is_none() => return Ok(bytes),
                Reply::Body(_) => {
                    return Err(ArchiveError::failed(
                        name,
                        "no place was named for the bytes",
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
                Ok(Reply::Redirect(_)) => return Err(ArchiveError::failed(name, "sent on twice")),
                Err(Refusal::Node(why)) => failure = format!("data node {node}: {why}"),
                Err(refusal) => return Err(refusal.about(name)),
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

    /// Writes the bytes elsewhere and moves them to their name; false if there is one already, and it is not to be replaced.
    async fn place(&self, name: &str, bytes: Bytes, replace: bool) -> Result<bool> {
        // First, as it finds the active name node: one that stands by would let the bytes be written.
        let folder = name.rsplit_once('/').map_or("", |(folder, _)| folder);
        self.call("MKDIRS", folder, &[]).await?;
        let unfinished = format!("{UNFINISHED}/{:016x}", RandomState::new().hash_one(name));
        let block = bytes.len().max(1).next_multiple_of(LEAST_BLOCK).to_string();
        let create = Operation {
            op: "CREATE",
            name: &unfinished,
            more: &[
                ("overwrite", "true"),
                ("createflag", "CREATE,OVERWRITE,SYNC_BLOCK"),
                ("blocksize", &block),
            ],
        };
        let placed = match self.transfer(create, Some(bytes)).await {
            Ok(_) => self.rename(&unfinished, name, replace).await,
            Err(error) => Err(error),
        };
        if !matches!(placed, Ok(true)) {
            // If this fails too, `tidy` finds it.
            let _ = self.delete(&unfinished).await;
        }
        placed.map_err(|error| match error {
            ArchiveError::Failed { why, .. } => ArchiveError::failed(name, why),
            _ => ArchiveError::failed(name, "it was not moved to its place"),
        })
    }

    async fn rename(&self, from: &str, to: &str, replace: bool) -> Result<bool> {
        let destination = self.path(to);
        let more = [
            ("destination", &*destination),
            ("renameoptions", "OVERWRITE"),
        ];
        let moved = async |more| {
            let answer = self.call("RENAME", from, more).await?;
            // With options, success has no body.
            Ok::<_, ArchiveError>(answer.is_empty() || parse::<Answer>(to, &answer)?.boolean)
        };
        if moved(&more[..1]).await? || (replace && moved(&more[..]).await?) {
            return Ok(true);
        }
        if replace {
            // HttpFS knows no options. What is there goes only while that is there which takes its place.
            self.call("GETFILESTATUS", from, &[]).await?;
            self.delete(to).await?;
            if moved(&more[..1]).await? {
                return Ok(true);
            }
        }
        // Whatever stands there is whole.
        self.call("GETFILESTATUS", to, &[]).await.map(|_| false)
    }

    async fn delete(&self, name: &str) -> Result<()> {
        match self.call("DELETE", name, &[]).await {
            Ok(_) | Err(ArchiveError::Missing { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn statuses(&self, folder: &str) -> Result<Vec<Status>> {
        let mut found: Vec<Status> = Vec::new();
        loop {
            // Hadoop passes over this name in silence unless it is in lower case.
            let after = found.last().map(|last| ("startafter", &*last.path_suffix));
            let page = match self
                .call("LISTSTATUS_BATCH", folder, after.as_slice())
                .await
            {
                Ok(answer) => parse::<Batch>(folder, &answer).map(|batch| batch.directory_listing),
                // Hadoop before 2.8 lists all at once.
                Err(ArchiveError::Failed { .. }) if found.is_empty() => {
                    let answer = self.call("LISTSTATUS", folder, &[]).await;
                    let all = answer.and_then(|answer| parse(folder, &answer));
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
                    folder,
                    "its listing begins anew instead of going on",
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

impl Refusal {
    fn about(self, name: &str) -> ArchiveError {
        match self {
            Refusal::Node(why) | Refusal::Request(why) => ArchiveError::failed(name, why),
            Refusal::Missing => ArchiveError::missing(name),
        }
    }
}

async fn send(request: RequestBuilder) -> std::result::Result<Reply, Refusal> {
    let silent = |error: reqwest::Error| {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(deeper) = cause.source() {
            cause = deeper;
        }
        Refusal::Node(cause.to_string())
    };
    let response = request.send().await.map_err(silent)?;
    let status = response.status();
    if status == StatusCode::TEMPORARY_REDIRECT {
        let to = response.headers().get(header::LOCATION);
        let to = to.and_then(|to| Url::parse(to.to_str().ok()?).ok());
        return to
            .map(Reply::Redirect)
            .ok_or_else(|| Refusal::Node("sent to nowhere".into()));
    }
    let body = response.bytes().await.map_err(silent)?;
    if status.is_success() {
        return Ok(Reply::Body(body));
    }
    let Ok(Failure {
        remote_exception: told,
    }) = serde_json::from_slice(&body)
    else {
        return Err(Refusal::Node(format!("status {status}")));
    };
    // A stack trace may follow.
    let message = told
        .message
        .as_deref()
        .and_then(|message| message.lines().next());
    let why = format!("{}: {}", told.exception, message.unwrap_or_default());
    Err(match told.exception.as_str() {
        "FileNotFoundException" => Refusal::Missing,
        "StandbyException"
        | "ObserverRetryOnActiveException"
        | "RetriableException"
        | "IOException" => Refusal::Node(why),
        _ => Refusal::Request(why),
    })
}

fn parse<T: serde::de::DeserializeOwned>(name: &str, answer: &[u8]) -> Result<T> {
    serde_json::from_slice(answer)
        .map_err(|error| ArchiveError::failed(name, format!("the answer: {error}")))
}

impl Objects for WebHdfs {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.requests.wait(self.place(name, bytes, true)).map(drop)
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        self.requests.wait(self.place(name, bytes, false))
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        let open = Operation {
            op: "OPEN",
            name,
            more: &[],
        };
        self.requests.wait(self.transfer(open, None))
    }

    fn remove_folder(&self, folder: &str) -> Result<()> {
        match self.requests.wait(self.statuses(folder))?.is_empty() {
            true => self.remove(folder),
            false => Ok(()),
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

    fn list(&self, folder: &str) -> Result<Vec<Listed>> {
        let found = self.requests.wait(self.statuses(folder))?.into_iter();
        let files = found.filter(|status| status.kind == "FILE");
        Ok(files
            .map(|status| Listed {
                name: status.path_suffix,
                bytes: status.length,
            })
            .collect())
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        let found = self.requests.wait(self.statuses(folder))?.into_iter();
        let folders = found.filter(|status| status.kind == "DIRECTORY");
        Ok(folders.map(|status| status.path_suffix).collect())
    }

    fn remove(&self, name: &str) -> Result<()> {
        self.requests.wait(self.delete(name))
    }
}
