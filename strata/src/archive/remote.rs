//! Storage in local directories and S3-compatible services, based on the `object_store` crate.

use super::objects::Listed;
use super::{ArchiveError, Objects, Result};
use bytes::Bytes;
use futures::FutureExt;
use futures::TryStreamExt;
use object_store::aws::{AmazonS3Builder, S3ConditionalPut};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    BackoffConfig, ClientOptions, ObjectStore, ObjectStoreExt, PutMode, PutOptions, RetryConfig,
};
use std::fmt;
use std::future::Future;
use std::io::ErrorKind::{DirectoryNotEmpty, NotFound};
use std::time::Duration;

/// Timeout of one request. Callers do their own retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum attempts at a conditional write that conflicts with concurrent requests.
const MAX_CONFLICT_ATTEMPTS: u32 = 5;
const CONFLICT_BACKOFF: Duration = Duration::from_millis(50);
/// The environment variable and value that request the machine's credentials from its cloud provider.
const FROM_CLOUD: (&str, &str) = ("STRATA_S3_CREDENTIALS", "cloud");

/// An S3 bucket and the settings needed to access it.
#[derive(Clone, PartialEq, Eq)]
pub struct Bucket {
    pub name: String,
    pub directory: String,
    region: Option<String>,
    /// The endpoint, for services other than Amazon's.
    endpoint: Option<String>,
    /// Access key ID, secret and session token, or `None` to get them from the cloud provider.
    keys: Option<(String, String, Option<String>)>,
}

/// Omits the credentials.
impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}/{}", self.name, self.directory)
    }
}

impl Bucket {
    /// Reads the region, endpoint and keys from the standard AWS environment variables.
    pub(crate) fn from_environment(
        name: &str,
        directory: &str,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> std::result::Result<Self, String> {
        let value = |name: &str| environment(name).filter(|value| !value.is_empty());
        let required = |name: &str| {
            value(name).ok_or_else(|| {
                format!(
                    "{name} is not set; set it, or set {}={} to use this machine's cloud credentials",
                    FROM_CLOUD.0, FROM_CLOUD.1
                )
            })
        };
        let keys = match value(FROM_CLOUD.0).as_deref() {
            Some(setting) if setting == FROM_CLOUD.1 => None,
            Some(other) => {
                let (name, known) = FROM_CLOUD;
                return Err(format!(
                    "{name}={other}: the only supported value is {known}"
                ));
            }
            None => Some((
                required("AWS_ACCESS_KEY_ID")?,
                required("AWS_SECRET_ACCESS_KEY")?,
                value("AWS_SESSION_TOKEN"),
            )),
        };
        Ok(Self {
            name: name.to_owned(),
            directory: directory.to_owned(),
            region: value("AWS_REGION").or_else(|| value("AWS_DEFAULT_REGION")),
            endpoint: value("AWS_ENDPOINT_URL_S3").or_else(|| value("AWS_ENDPOINT_URL")),
            keys,
        })
    }
}

/// A runtime for storage requests, so that the archive threads can block on them.
pub struct Requests(Option<tokio::runtime::Runtime>);

impl Requests {
    pub fn new() -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("archive-requests")
            .enable_all()
            .build()
            .map_err(|error| ArchiveError::Refused(format!("runtime: {error}")))?;
        Ok(Self(Some(runtime)))
    }

    pub fn wait<T>(&self, request: impl Future<Output = T>) -> T {
        let runtime = self.0.as_ref().expect("the runtime is only taken on drop");
        // With one type of future, the runtime's code is compiled only once.
        let mut output = None;
        runtime.block_on(async { output = Some(request.await) }.boxed_local());
        output.expect("the request has completed")
    }
}

/// Shuts down in the background, because a normal drop blocks, which is not allowed inside another runtime.
impl Drop for Requests {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Archive storage in a local directory or an S3 bucket.
pub struct Remote {
    store: Box<dyn ObjectStore>,
    /// The prefix of all object names.
    directory: Path,
    /// The path, if the storage is a local directory.
    root: Option<std::path::PathBuf>,
    requests: Requests,
}

impl Remote {
    pub fn directory(directory: &std::path::Path, create_dir: bool) -> Result<Self> {
        let failed = |error: String| {
            ArchiveError::Refused(format!("archive {}: {error}", directory.display()))
        };
        if create_dir {
            std::fs::create_dir_all(directory).map_err(|error| failed(error.to_string()))?;
        }
        let store = LocalFileSystem::new_with_prefix(directory)
            .map_err(|error| failed(error.to_string()))?
            .with_fsync(true);
        Ok(Self {
            store: Box::new(store),
            directory: Path::default(),
            root: Some(directory.to_owned()),
            requests: Requests::new()?,
        })
    }

    pub fn bucket(bucket: &Bucket) -> Result<Self> {
        let failed =
            |error: object_store::Error| ArchiveError::Refused(format!("{bucket:?}: {error}"));
        let retry = RetryConfig {
            backoff: BackoffConfig::default(),
            max_retries: 3,
            retry_timeout: RETRY_TIMEOUT,
        };
        // Read the rest of the environment, and contact the cloud provider, only if that was explicitly requested.
        let builder = match &bucket.keys {
            None => AmazonS3Builder::from_env(),
            Some((id, secret, token)) => {
                let builder = AmazonS3Builder::new()
                    .with_access_key_id(id)
                    .with_secret_access_key(secret);
                match token {
                    Some(token) => builder.with_token(token),
                    None => builder,
                }
            }
        };
        let mut builder = builder
            .with_bucket_name(&bucket.name)
            .with_conditional_put(S3ConditionalPut::ETagMatch)
            // Objects are deleted one by one anyway, and not every store supports bulk deletes.
            .with_disable_bulk_delete(true)
            .with_client_options(ClientOptions::new().with_timeout(REQUEST_TIMEOUT))
            .with_retry(retry);
        if let Some(region) = &bucket.region {
            builder = builder.with_region(region);
        }
        if let Some(endpoint) = &bucket.endpoint {
            let is_http = endpoint.starts_with("http://");
            builder = builder.with_endpoint(endpoint).with_allow_http(is_http);
        }
        Ok(Self {
            store: Box::new(builder.build().map_err(failed)?),
            directory: Path::from(bucket.directory.as_str()),
            root: None,
            requests: Requests::new()?,
        })
    }

    fn path(&self, name: &str) -> Path {
        let parts = self.directory.parts();
        let names = name.split('/').filter(|part| !part.is_empty());
        parts.chain(names.map(Into::into)).collect()
    }

    /// Blocks on a request for the named object or directory.
    fn run<T>(
        &self,
        name: &str,
        request: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T> {
        self.requests.wait(request).map_err(|error| match error {
            object_store::Error::NotFound { .. } => ArchiveError::missing(name),
            error => failure(name, error),
        })
    }

    fn put_as(&self, name: &str, bytes: Bytes, mode: PutMode) -> object_store::Result<()> {
        let path = self.path(name);
        let options = PutOptions::from(mode);
        let put = self.store.put_opts(&path, bytes.into(), options);
        self.requests.wait(put).map(|_| ())
    }
}

fn failure(name: &str, error: object_store::Error) -> ArchiveError {
    match error.to_string() {
        why if why.contains("NoSuchBucket") => ArchiveError::failed(
            name,
            "there is no such bucket; strata does not create buckets",
        ),
        why => ArchiveError::failed(name, why.replace('\n', " ")),
    }
}

impl Objects for Remote {
    fn put(&self, name: &str, bytes: Bytes) -> Result<()> {
        self.put_as(name, bytes, PutMode::Overwrite)
            .map_err(|cause| failure(name, cause))
    }

    fn create(&self, name: &str, bytes: Bytes) -> Result<bool> {
        for conflicts in 0..MAX_CONFLICT_ATTEMPTS {
            std::thread::sleep(CONFLICT_BACKOFF * conflicts);
            match self.put_as(name, bytes.clone(), PutMode::Create) {
                Ok(()) => return Ok(true),
                // Status 409 also maps to this error, but only means that another request for this name was in
                // progress.
                Err(object_store::Error::AlreadyExists { .. }) => {}
                Err(cause) => return Err(failure(name, cause)),
            }
            match self.requests.wait(self.store.head(&self.path(name))) {
                Ok(_) => return Ok(false),
                Err(object_store::Error::NotFound { .. }) => {}
                Err(cause) => return Err(failure(name, cause)),
            }
        }
        Err(ArchiveError::failed(
            name,
            "the write repeatedly conflicted with concurrent requests",
        ))
    }

    fn remove_dir(&self, directory: &str) -> Result<()> {
        match self
            .root
            .as_ref()
            .map(|root| std::fs::remove_dir(root.join(directory)))
        {
            Some(Err(error)) if ![NotFound, DirectoryNotEmpty].contains(&error.kind()) => {
                Err(ArchiveError::failed(directory, error))
            }
            _ => Ok(()),
        }
    }

    fn read(&self, name: &str) -> Result<Bytes> {
        let path = self.path(name);
        let read = async { self.store.get(&path).await?.bytes().await };
        self.run(name, read)
    }

    fn list(&self, directory: &str) -> Result<Vec<Listed>> {
        let path = self.path(directory);
        let listed = self.store.list(Some(&path)).try_collect::<Vec<_>>();
        let listed = self.run(directory, listed)?;
        let mut found: Vec<Listed> = listed
            .into_iter()
            .filter_map(|meta| {
                let mut inside = meta.location.prefix_match(&path)?;
                let name = inside.next()?.as_ref().to_owned();
                let bytes = meta.size;
                inside.next().is_none().then_some(Listed { name, bytes })
            })
            .collect();
        found.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(found)
    }

    fn subdirectories(&self, directory: &str) -> Result<Vec<String>> {
        let path = self.path(directory);
        let listed = self.store.list_with_delimiter(Some(&path));
        let listed = self.run(directory, listed)?;
        let names = listed.common_prefixes.iter();
        let mut names: Vec<String> = names
            .filter_map(|path| path.filename().map(str::to_owned))
            .collect();
        names.sort();
        Ok(names)
    }

    fn remove(&self, name: &str) -> Result<()> {
        match self.requests.wait(self.store.delete(&self.path(name))) {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(cause) => Err(failure(name, cause)),
        }
    }
}
