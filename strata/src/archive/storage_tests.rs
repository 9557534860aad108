//! Conformance tests for the storage backends: a local directory, a mock of WebHDFS, and the in-memory storage.
//! `harness/tests` covers real S3 servers, and `harness/tests/strata` a real HDFS.

use super::location::Location;
use super::objects::{Listed, MemoryObjects};
use super::{ArchiveError, Objects};
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use tokio::net::TcpSocket;
use tokio::runtime::Runtime;

/// Asserts the behaviour that every backend must have.
fn assert_conforms(objects: &dyn Objects) {
    let names = |directory: &str| -> Vec<(String, u64)> {
        let listed = objects.list(directory).unwrap().into_iter();
        listed.map(|Listed { name, bytes }| (name, bytes)).collect()
    };
    assert_eq!(names("a/log"), []);
    assert_eq!(objects.subdirectories("").unwrap(), [""; 0]);
    assert!(objects.create("a/manifest/1", "one".into()).unwrap());
    assert!(!objects.create("a/manifest/1", "another".into()).unwrap());
    assert_eq!(&objects.read("a/manifest/1").unwrap()[..], b"one");
    objects.put("a/log/2.x", "first".into()).unwrap();
    objects.put("a/log/2.x", "second".into()).unwrap();
    objects.put("a/log/10.x", Bytes::new()).unwrap();
    objects.put("b/log/3.x", "b".into()).unwrap();
    assert_eq!(&objects.read("a/log/2.x").unwrap()[..], b"second");
    assert_eq!(names("a/log"), [("10.x".into(), 0), ("2.x".into(), 6)]);
    assert_eq!(names("a"), []);
    let directories = objects.subdirectories("").unwrap();
    assert!(
        directories.contains(&"a".into()) && directories.contains(&"b".into()),
        "{directories:?}"
    );
    objects.remove("a/log/2.x").unwrap();
    objects.remove("a/log/2.x").unwrap();
    assert_eq!(names("a/log"), [("10.x".into(), 0)]);
    let missing = objects.read("a/log/2.x");
    assert!(
        matches!(missing, Err(ArchiveError::Missing { .. })),
        "{missing:?}"
    );
}

fn open(url: &str) -> Arc<dyn Objects> {
    let location = Location::parse(url, &|_| None).unwrap();
    location.open(true).unwrap()
}

#[test]
fn memory_and_local_directories_conform() {
    assert_conforms(&MemoryObjects::default());
    let dir = tempfile::tempdir().unwrap();
    let directory = dir.path().join("deep/archive");
    assert_conforms(open(directory.to_str().unwrap()).as_ref());
    // Opening for reading does not create the directory.
    let none = dir.path().join("none");
    let location = Location::parse(none.to_str().unwrap(), &|_| None).unwrap();
    assert!(location.open(false).is_err() && !none.exists());
}

/// Serves `app` on loopback for the lifetime of the runtime.
fn serve(runtime: &Runtime, app: axum::Router) -> String {
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let address = listener.local_addr().unwrap();
    runtime.spawn(async move { axum::serve(listener, app).await });
    address.to_string()
}

/// Reserves a port that refuses connections.
fn dead() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

/// Runs a test against a mock HDFS with one dead name node followed by two live ones.
fn with_hdfs(hdfs: Hdfs, test: impl FnOnce(&dyn Objects, &Mutex<Hdfs>, [String; 2])) {
    let (hdfs, runtime) = (Arc::new(Mutex::new(hdfs)), Runtime::new().unwrap());
    let app = axum::Router::new()
        .fallback(respond)
        .with_state(hdfs.clone());
    let nodes = [(); 2].map(|()| serve(&runtime, app.clone()));
    let (_port, dead) = dead();
    let objects = open(&format!(
        "webhdfs://{dead},{}/backup/strata",
        nodes.join(",")
    ));
    test(objects.as_ref(), &hdfs, nodes);
    let seen = hdfs.lock().unwrap();
    let is_unfinished = |name: &String| name.starts_with("/backup/strata/unfinished/");
    assert!(
        seen.written.iter().all(is_unfinished),
        "a file was visible before it was complete"
    );
    assert!(
        !seen.files.keys().any(is_unfinished),
        "a file is left behind"
    );
}

#[test]
fn hdfs_conforms_including_old_versions() {
    for is_old in [false, true] {
        with_hdfs(
            Hdfs {
                is_old,
                ..Hdfs::default()
            },
            |objects, _, _| assert_conforms(objects),
        );
    }
}

#[test]
fn hdfs_conforms_while_a_data_node_is_dead() {
    let (_port, dead) = dead();
    with_hdfs(
        Hdfs {
            dead: Some(dead),
            ..Hdfs::default()
        },
        |objects, _, _| assert_conforms(objects),
    );
}

#[test]
fn whichever_name_node_is_active_is_found() {
    with_hdfs(Hdfs::default(), |objects, hdfs, nodes| {
        for standby in [&nodes[1], &nodes[0], &nodes[1]] {
            hdfs.lock().unwrap().standby = vec![standby.clone()];
            objects.put("a/b", standby.clone().into()).unwrap();
            assert_eq!(objects.read("a/b").unwrap(), standby);
        }
        hdfs.lock().unwrap().standby = nodes.to_vec();
        let error = objects.put("a/c", "c".into()).unwrap_err().to_string();
        assert!(
            error.contains("StandbyException") && !error.contains('\n'),
            "{error}"
        );
    });
}

#[test]
fn leftovers_of_failed_hdfs_writes_are_removed_at_once_or_when_old() {
    with_hdfs(
        Hdfs {
            is_full: true,
            ..Hdfs::default()
        },
        |objects, hdfs, _| {
            let error = objects.put("a/b", "b".into()).unwrap_err().to_string();
            assert!(
                error.starts_with("a/b: DSQuotaExceededException"),
                "{error}"
            );
            assert!(hdfs.lock().unwrap().files.is_empty());
            hdfs.lock()
                .unwrap()
                .files
                .insert("/backup/strata/unfinished/1".into(), Bytes::new());
            for (age_ms, left) in [(0, 1), (3_600_000, 0)] {
                hdfs.lock().unwrap().time_ms = crate::server::now_ms() - age_ms;
                objects.tidy().unwrap();
                assert_eq!(hdfs.lock().unwrap().files.len(), left);
            }
        },
    );
}

#[test]
fn s3_retries_after_a_conflict_and_needs_no_bulk_delete() {
    // The number of conflicts still to return, and whether the object exists.
    let state = Arc::new(Mutex::new((2, false)));
    let respond = async |State(state): State<Arc<Mutex<(u32, bool)>>>, method: Method, _: Bytes| {
        let mut state = state.lock().unwrap();
        let status;
        (status, *state) = match (method.as_str(), *state) {
            ("PUT", (left @ 1.., object_exists)) => {
                (StatusCode::CONFLICT, (left - 1, object_exists))
            }
            ("PUT", (_, false)) | ("HEAD", (_, true)) => (StatusCode::OK, (0, true)),
            ("PUT", unchanged) => (StatusCode::PRECONDITION_FAILED, unchanged),
            ("HEAD", unchanged) => (StatusCode::NOT_FOUND, unchanged),
            ("DELETE", _) => (StatusCode::OK, (0, false)),
            (_, unchanged) => (StatusCode::BAD_REQUEST, unchanged),
        };
        (status, [("etag", "\"1\"")], "x")
    };
    let runtime = Runtime::new().unwrap();
    let address = serve(
        &runtime,
        axum::Router::new()
            .fallback(respond)
            .with_state(state.clone()),
    );
    let environment = |name: &str| match name {
        "AWS_ENDPOINT_URL" => Some(format!("http://{address}")),
        "AWS_ACCESS_KEY_ID" | "AWS_SECRET_ACCESS_KEY" => Some("test".into()),
        _ => None,
    };
    let objects = Location::parse("s3://cellar/a", &environment)
        .unwrap()
        .open(true)
        .unwrap();
    assert!(objects.create("one", "x".into()).unwrap());
    assert!(!objects.create("one", "y".into()).unwrap());
    objects.remove("one").unwrap();
    assert_eq!(*state.lock().unwrap(), (0, false));
}

/// Mock name nodes and data nodes that respond like Hadoop 3.5 and are as strict as HttpFS.
#[derive(Default)]
struct Hdfs {
    files: BTreeMap<String, Bytes>,
    directories: BTreeSet<String>,
    /// The paths to which data was written.
    written: Vec<String>,
    /// A dead data node that the name node redirects to unless it is excluded.
    dead: Option<String>,
    standby: Vec<String>,
    is_full: bool,
    /// Whether to act like an old version, without batched listings and rename options.
    is_old: bool,
    /// The modification time of all files.
    time_ms: u64,
}

impl Hdfs {
    fn create_dir(&mut self, path: &str) {
        let ends = path.match_indices('/').map(|(at, _)| at).skip(1);
        let ancestors = ends.map(|at| path[..at].to_owned());
        self.directories.extend(ancestors.chain([path.to_owned()]));
    }

    fn list(&self, directory: &str, after: &str) -> Option<Response> {
        if !self.directories.contains(directory) {
            return None;
        }
        let inside = |path: &str| -> Option<String> {
            let name = path.strip_prefix(directory)?.strip_prefix('/')?;
            (!name.contains('/') && name > after).then(|| name.to_owned())
        };
        let files = self.files.iter().filter_map(|(path, bytes)| {
            let name = inside(path)?;
            Some(json!({"pathSuffix": name, "type": "FILE", "length": bytes.len(), "modificationTime": self.time_ms}))
        });
        let directories = self.directories.iter().filter_map(|path| {
            let name = inside(path)?;
            Some(json!({"pathSuffix": name, "type": "DIRECTORY", "length": 0}))
        });
        let mut all: Vec<_> = files.chain(directories).collect();
        all.sort_by_key(|file_status| file_status["pathSuffix"].to_string());
        let rest = all.split_off(if self.is_old {
            all.len()
        } else {
            all.len().min(1)
        });
        let mut listing = json!({"FileStatuses": {"FileStatus": all}});
        if !self.is_old {
            listing = json!({"DirectoryListing": {"partialListing": listing, "remainingEntries": rest.len()}});
        }
        Some(axum::Json(listing).into_response())
    }

    fn rename(&mut self, from: &str, to: &str) -> bool {
        let parent = to.rsplit_once('/').unwrap().0;
        let free = !self.files.contains_key(to) && self.directories.contains(parent);
        match self.files.get(from).cloned() {
            Some(bytes) if free => {
                self.files.remove(from);
                self.files.insert(to.to_owned(), bytes);
                true
            }
            _ => false,
        }
    }
}

async fn respond(
    State(hdfs): State<Arc<Mutex<Hdfs>>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let mut hdfs = hdfs.lock().unwrap();
    let host = headers["host"].to_str().unwrap();
    let url = reqwest::Url::parse(&format!("http://{host}{uri}")).unwrap();
    let value = |name: &str| {
        let mut pairs = url.query_pairs();
        pairs
            .find(|(key, _)| key == name)
            .map(|(_, value)| value.into_owned())
    };
    if let Some(path) = url.path().strip_prefix("/datanode") {
        return match method {
            Method::PUT
                if headers
                    .get("content-type")
                    .is_none_or(|kind| kind != "application/octet-stream") =>
            {
                StatusCode::BAD_REQUEST.into_response()
            }
            Method::PUT => {
                let (directory, _) = path.rsplit_once('/').unwrap();
                hdfs.create_dir(directory);
                hdfs.written.push(path.to_owned());
                hdfs.files.insert(path.to_owned(), body);
                if hdfs.is_full {
                    exception(StatusCode::FORBIDDEN, "DSQuotaExceededException")
                } else {
                    StatusCode::CREATED.into_response()
                }
            }
            _ => hdfs.files[path].clone().into_response(),
        };
    }
    let path = url.path().strip_prefix("/webhdfs/v1").unwrap();
    let path = path.trim_end_matches('/');
    let dead = hdfs
        .dead
        .clone()
        .filter(|_| value("excludedatanodes").as_deref() != Some("127.0.0.1"));
    let redirect = || {
        let host = dead.as_deref().unwrap_or(host);
        let to = format!("http://{host}/datanode{path}");
        (StatusCode::TEMPORARY_REDIRECT, [("location", to)]).into_response()
    };
    let boolean_response = |yes: bool| axum::Json(json!({"boolean": yes})).into_response();
    let file_exists = hdfs.files.contains_key(path);
    let found = match (method.as_str(), value("op").unwrap().as_str()) {
        ("PUT", "CREATE") => {
            assert!(body.is_empty(), "the name node takes no bytes");
            assert!(value("createflag").unwrap().contains("SYNC_BLOCK"));
            assert_eq!(value("permission").unwrap(), "600");
            assert_eq!(value("blocksize").unwrap(), "1048576");
            Some(redirect())
        }
        _ if hdfs.standby.iter().any(|standby| standby == host) => {
            Some(exception(StatusCode::FORBIDDEN, "StandbyException"))
        }
        ("GET", "OPEN") => file_exists.then(redirect),
        ("GET", "GETFILESTATUS") => file_exists.then(|| axum::Json(json!({})).into_response()),
        ("GET", "LISTSTATUS") if hdfs.is_old => hdfs.list(path, ""),
        ("GET", "LISTSTATUS_BATCH") if hdfs.is_old => Some(exception(
            StatusCode::BAD_REQUEST,
            "IllegalArgumentException",
        )),
        ("GET", "LISTSTATUS_BATCH") => hdfs.list(path, &value("startafter").unwrap_or_default()),
        ("PUT", "MKDIRS") => {
            assert_eq!(value("permission").unwrap(), "700");
            hdfs.create_dir(path);
            Some(boolean_response(true))
        }
        ("PUT", "RENAME") if value("renameoptions").is_some() && !hdfs.is_old => {
            let to = value("destination").unwrap();
            hdfs.files.remove(&to);
            hdfs.rename(path, &to).then(|| ().into_response())
        }
        ("PUT", "RENAME") => Some(boolean_response(
            hdfs.rename(path, &value("destination").unwrap()),
        )),
        ("DELETE", "DELETE") => Some(boolean_response(hdfs.files.remove(path).is_some())),
        other => panic!("unexpected request {other:?}"),
    };
    found.unwrap_or_else(|| exception(StatusCode::NOT_FOUND, "FileNotFoundException"))
}

fn exception(status: StatusCode, name: &str) -> Response {
    let exception = json!({"exception": name, "message": "it is so\n\tat org.apache.hadoop"});
    (status, axum::Json(json!({"RemoteException": exception}))).into_response()
}
