//! Pulls images from a registry with the OCI distribution protocol.
//!
//! Transient failures are retried (`failure`), and interrupted downloads resume, even in a later pull. Logins and certificates
//! come from Docker's configuration (`docker`).

mod docker;
mod failure;
#[cfg(test)]
mod tests;

use super::manifest::{self, Store};
use docker::{Config, Login};
use failure::Failure;
use reqwest::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, RANGE, WWW_AUTHENTICATE};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value as Json;
use std::cell::{Cell, OnceCell, RefCell};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use testbed::content;

/// Docker Hub, the default registry for image names without a host.
const HUB: &str = "registry-1.docker.io";
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for finding out whether an insecure registry speaks TLS.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of consecutive attempts that make no progress.
const MAX_ATTEMPTS: u32 = 5;
/// The delay before the first retry. It doubles with each further one.
const FIRST_DELAY: Duration = Duration::from_millis(500);
/// A registry that asks for a longer delay has run out of quota, so the pull fails at once.
const MAX_DELAY: Duration = Duration::from_secs(60);
const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
                         application/vnd.docker.distribution.manifest.list.v2+json, \
                         application/vnd.docker.distribution.manifest.v2+json";

pub struct Name {
    pub host: String,
    repository: String,
    /// A tag or a digest.
    pub reference: String,
}

pub struct Registry<'a> {
    pub name: Name,
    config: Config,
    http: Client,
    runtime: tokio::runtime::Runtime,
    /// Why TLS failed, if plain HTTP is used instead.
    tls_error: Option<String>,
    /// Whether the registry has ever responded. Until then, a failure to connect is final.
    has_responded: Cell<bool>,
    login: OnceCell<Result<Option<Login>, String>>,
    authorization: RefCell<Option<String>>,
    /// Holds complete and partial blobs, by digest.
    downloads: PathBuf,
    first_delay: Duration,
    report: &'a dyn Fn(&str),
}

impl Name {
    fn parse(name: &str) -> Option<Self> {
        let name = name.strip_prefix("docker://").unwrap_or(name);
        let (name, digest) = name
            .split_once('@')
            .map_or((name, None), |(name, digest)| (name, Some(digest)));
        let (host, rest) = match name.split_once('/') {
            Some(("docker.io" | "index.docker.io", rest)) => (HUB, rest),
            Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => (host, rest),
            _ => (HUB, name),
        };
        let (repository, tag) = rest.split_once(':').unwrap_or((rest, "latest"));
        let reference = digest.unwrap_or(tag);
        let is_plain = |part: &str| {
            !part.is_empty()
                && part
                    .chars()
                    .all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        };
        let library = if host == HUB && !repository.contains('/') {
            "library/"
        } else {
            ""
        };
        repository
            .split('/')
            .chain([reference])
            .all(is_plain)
            .then(|| Self {
                host: host.to_owned(),
                repository: format!("{library}{repository}"),
                reference: reference.to_owned(),
            })
    }
}

impl<'a> Registry<'a> {
    /// Prepares to pull the image with this name into `downloads`. Retries are announced to `report`.
    pub fn new(name: &str, downloads: &Path, report: &'a dyn Fn(&str)) -> io::Result<Self> {
        let name = Name::parse(name).ok_or_else(|| {
            io::Error::other(
                "it is neither a path, which begins with ./ or /, nor an image name such as HOST/NAME:TAG",
            )
        })?;
        let config = Config::from_environment();
        let is_insecure = docker::is_loopback(&name.host) || config.is_insecure(&name.host);
        Self::connect(name, config, is_insecure, downloads, report)
    }

    /// Like Docker, tries an insecure registry with TLS and any certificate first, and then with plain HTTP.
    fn connect(
        name: Name,
        config: Config,
        is_insecure: bool,
        downloads: &Path,
        report: &'a dyn Fn(&str),
    ) -> io::Result<Self> {
        let mut http = Client::builder()
            .connect_timeout(IDLE_TIMEOUT)
            .read_timeout(IDLE_TIMEOUT)
            .user_agent("shakedown")
            .https_only(!is_insecure)
            .tls_danger_accept_invalid_certs(is_insecure);
        if docker::is_loopback(&name.host) {
            http = http.no_proxy();
        }
        let http = config
            .add_certificates(&name.host, http)?
            .build()
            .map_err(with_causes)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let probe = async {
            let request = http.get(format!("https://{}/v2/", name.host));
            request.timeout(PROBE_TIMEOUT).send().await.err()
        };
        let tls_error = is_insecure.then(|| runtime.block_on(probe)).flatten();
        fs::create_dir_all(downloads)?;
        Ok(Self {
            name,
            config,
            http,
            runtime,
            tls_error: tls_error.map(|error| with_causes(error).to_string()),
            has_responded: Cell::new(false),
            login: OnceCell::new(),
            authorization: RefCell::default(),
            downloads: downloads.to_owned(),
            first_delay: FIRST_DELAY,
            report,
        })
    }

    fn url(&self, kind: &str, reference: &str) -> String {
        let scheme = if self.tls_error.is_some() {
            "http"
        } else {
            "https"
        };
        let Name {
            host, repository, ..
        } = &self.name;
        format!("{scheme}://{host}/v2/{repository}/{kind}/{reference}")
    }

    async fn send(
        &self,
        mut request: RequestBuilder,
        authorization: Option<String>,
    ) -> Result<Response, Failure> {
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let response = request.send().await.map_err(|error| {
            let is_unreachable = error.is_connect() && !self.has_responded.get();
            let is_final = is_unreachable || error.is_builder() || error.is_redirect();
            let mut message = with_causes(error).to_string();
            if message.contains("UnknownIssuer") {
                message += &format!(
                    "; put its CA certificate in /etc/docker/certs.d/{}/ca.crt",
                    self.name.host
                );
            }
            Failure {
                is_transient: !is_final,
                ..Failure::permanent(message)
            }
        })?;
        self.has_responded.set(true);
        Ok(response)
    }

    /// Explains an unsuccessful response and suggests what to do.
    async fn refusal(&self, source: &str, response: Response) -> Failure {
        let status = response.status().as_u16();
        let mut failure = Failure::from_response(source, response).await;
        failure.message += &match (status, self.login.get(), &self.tls_error) {
            (401 | 403, Some(Ok(Some(_))), _) => "; there is no such image, or the stored login does not give access to it".into(),
            (401 | 403, Some(Err(problem)), _) => format!("; there is no such image, or it needs a login, but {problem}"),
            (401 | 403, ..) => "; there is no such image, or it needs `docker login`; an archive from `docker save` also works".into(),
            (400, _, Some(error)) => format!("; TLS was tried first: {error}"),
            _ => String::new(),
        };
        failure
    }

    /// Returns the header that a challenge asks for: a token, which most registries issue anonymously, or the user's
    /// login.
    async fn authorize(&self, challenge: &str) -> Result<Option<String>, Failure> {
        let field = |name| {
            challenge
                .split_once(&format!("{name}=\""))?
                .1
                .split('"')
                .next()
        };
        let login = self
            .login
            .get_or_init(|| self.config.login(&self.name.host));
        let basic = match login {
            Ok(Some(Login::Basic(encoded))) => Some(format!("Basic {encoded}")),
            _ => None,
        };
        let Some(realm) = field("realm").filter(|_| challenge.to_lowercase().starts_with("bearer"))
        else {
            return Ok(basic);
        };
        let scope = format!("repository:{}:pull", self.name.repository);
        let fields = [
            ("service", field("service").unwrap_or_default()),
            ("scope", &scope),
        ];
        let source = format!("the token service {realm}");
        let mut url = Url::parse_with_params(realm, fields)
            .map_err(|error| Failure::permanent(format!("{source}: {error}")))?;
        let request = if let Ok(Some(Login::IdentityToken(token))) = login {
            let grant = [
                ("grant_type", "refresh_token"),
                ("refresh_token", token),
                ("client_id", "shakedown"),
            ];
            url.query_pairs_mut().extend_pairs(grant);
            let request = self
                .http
                .post(realm)
                .header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            request.body(url.query().unwrap_or_default().to_owned())
        } else {
            self.http.get(url)
        };
        let response = self.send(request, basic).await?;
        if !response.status().is_success() {
            return Err(self.refusal(&source, response).await);
        }
        let body = response
            .bytes()
            .await
            .map_err(|error| Failure::transient(with_causes(error)))?;
        let body: Json = serde_json::from_slice(&body).unwrap_or_default();
        match body["token"].as_str().or(body["access_token"].as_str()) {
            Some(token) => Ok(Some(format!("Bearer {token}"))),
            None => Err(Failure::permanent(format!("{source} returned no token"))),
        }
    }

    /// Makes one attempt to download `url` to `path`. With `resume`, it continues after what the file holds.
    async fn attempt(&self, url: &str, path: &Path, resume: bool) -> Result<(), Failure> {
        let offset = if resume { length(path) } else { 0 };
        let request = || {
            let request = self.http.get(url).header(ACCEPT, MANIFESTS);
            match offset {
                0 => request,
                _ => request.header(RANGE, format!("bytes={offset}-")),
            }
        };
        let cached_authorization = self.authorization.borrow().clone();
        let mut response = self.send(request(), cached_authorization).await?;
        // A challenge after a redirect is ignored: the login is for the registry alone.
        if response.status() == StatusCode::UNAUTHORIZED
            && Url::parse(url).is_ok_and(|requested| requested.origin() == response.url().origin())
            && let Some(challenge) = response.headers().get(WWW_AUTHENTICATE)
        {
            let new = self
                .authorize(challenge.to_str().unwrap_or_default())
                .await?;
            self.authorization.replace(new.clone());
            response = self.send(request(), new).await?;
        }
        let mut file = match response.status() {
            StatusCode::PARTIAL_CONTENT if offset > 0 => File::options().append(true).open(path)?,
            // The file is complete or too long. Its digest decides which.
            StatusCode::RANGE_NOT_SATISFIABLE if offset > 0 => return Ok(()),
            status if status.is_success() => File::create(path)?,
            status => {
                let mut failure = self.refusal(url, response).await;
                if status == StatusCode::NOT_FOUND {
                    failure.message += "; the registry has no such image or tag";
                }
                return Err(failure);
            }
        };
        let interrupted = |error| Failure::transient(format!("{url}: {}", with_causes(error)));
        while let Some(chunk) = response.chunk().await.map_err(interrupted)? {
            file.write_all(&chunk)?;
        }
        Ok(())
    }

    /// Repeats `attempt` until it succeeds, fails permanently, or keeps failing without making the file at `path`
    /// longer.
    fn retry(&self, path: &Path, attempt: impl Fn() -> Result<(), Failure>) -> io::Result<()> {
        let (mut failures, mut longest) = (0, length(path));
        loop {
            let Err(failure) = attempt() else {
                return Ok(());
            };
            failures = if length(path) > longest {
                1
            } else {
                failures + 1
            };
            longest = longest.max(length(path));
            let backoff = self.first_delay * (1 << (failures - 1));
            let (message, delay) = (failure.message, failure.retry_after.unwrap_or(backoff));
            let error = if !failure.is_transient {
                message
            } else if delay > MAX_DELAY {
                format!("{message}; the registry asks to wait {} s", delay.as_secs())
            } else if failures == MAX_ATTEMPTS {
                format!("{message}; gave up after {MAX_ATTEMPTS} attempts")
            } else {
                (self.report)(&format!("{message}; retrying in {delay:.1?}"));
                std::thread::sleep(delay);
                continue;
            };
            return Err(io::Error::other(error));
        }
    }
}

impl Store for Registry<'_> {
    fn blob(&self, digest: &str) -> io::Result<File> {
        // The registry chooses the digest, so it is not used as a path.
        let path = self.downloads.join(content::sha256(digest.as_bytes()));
        let (url, partial) = (self.url("blobs", digest), path.with_extension("part"));
        if !path.exists() {
            let is_verifiable = digest.starts_with("sha256:");
            self.retry(&partial, || {
                let is_resumed = is_verifiable && length(&partial) > 0;
                self.runtime
                    .block_on(self.attempt(&url, &partial, is_resumed))?;
                if is_verifiable
                    && let Err(error) =
                        manifest::verify(&content::from_file(&partial)?.sha256, digest)
                {
                    fs::remove_file(&partial)?;
                    return Err(Failure::transient(error));
                }
                Ok(())
            })?;
            fs::rename(partial, &path)?;
        }
        File::open(path)
    }

    fn manifest(&self, reference: &str) -> io::Result<File> {
        let (url, path) = (
            self.url("manifests", reference),
            self.downloads.join("manifest"),
        );
        self.retry(&path, || {
            self.runtime.block_on(self.attempt(&url, &path, false))
        })?;
        File::open(path)
    }
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |metadata| metadata.len())
}

fn with_causes(error: reqwest::Error) -> io::Error {
    let causes = std::iter::successors(std::error::Error::source(&error), |cause| cause.source());
    let root_cause = causes.last().map(|cause| format!(": {cause}"));
    io::Error::other(format!("{error}{}", root_cause.unwrap_or_default()))
}
