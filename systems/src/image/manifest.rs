//! Finds the configuration and layers of an image, in the OCI and `docker save` formats.

use super::linux_arch;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use testbed::content::sha256;
use testbed::tree::{at, resolve};

const MAX_DOCUMENT_BYTES: u64 = 16 << 20;
/// Maximum nesting depth of image indexes.
const MAX_INDEX_DEPTH: usize = 4;

/// Provides the blobs and manifests of images, by digest or name.
pub trait Store {
    fn blob(&self, name: &str) -> io::Result<File>;
    fn manifest(&self, name: &str) -> io::Result<File> {
        self.blob(name)
    }
}

impl Store for PathBuf {
    fn blob(&self, name: &str) -> io::Result<File> {
        let path = PathBuf::from(name.replacen("sha256:", "blobs/sha256/", 1));
        File::open(resolve(self, &path)?).map_err(at(&path))
    }
}

/// The names of an image's configuration and layers. Deserializes from the `docker save` format.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Manifest {
    #[serde(rename = "Config")]
    pub configuration: String,
    pub layers: Vec<String>,
    repo_tags: Option<Vec<String>>,
    #[serde(skip)]
    pub digest: Option<String>,
}

/// Either an OCI index or an OCI manifest.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Oci {
    manifests: Vec<Descriptor>,
    config: Option<Descriptor>,
    layers: Vec<Descriptor>,
}

#[derive(Deserialize)]
struct Descriptor {
    digest: String,
    platform: Option<Platform>,
    #[serde(default)]
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Platform {
    os: String,
    architecture: String,
}

/// Returns the manifest of the saved image with this tag, or of the only image in the directory.
pub fn saved(dir: &PathBuf, tag: Option<&str>) -> io::Result<Manifest> {
    let read = |name| document(dir.blob(name)?, name);
    let has = |name| Path::join(dir, name).exists();
    if has("manifest.json") {
        let all: Vec<Manifest> = parse(&read("manifest.json")?, "manifest.json")?;
        return select_by_tag(all, tag, |entry| {
            entry.repo_tags.clone().unwrap_or_default()
        });
    }
    if !has("index.json") {
        return Err(io::Error::other(
            "it has neither the manifest.json of `docker save` nor the index.json of an OCI layout; use `root` for a directory of plain files",
        ));
    }
    let index: Oci = parse(&read("index.json")?, "index.json")?;
    let name = |entry: &Descriptor| {
        Vec::from_iter(
            entry
                .annotations
                .get("org.opencontainers.image.ref.name")
                .cloned(),
        )
    };
    let chosen = if tag.is_none() && index.manifests.iter().all(|entry| name(entry).is_empty()) {
        for_this_machine(index.manifests)?
    } else {
        select_by_tag(index.manifests, tag, name)?
    };
    follow(dir, &chosen.digest)
}

fn select_by_tag<T>(
    mut all: Vec<T>,
    tag: Option<&str>,
    names: impl Fn(&T) -> Vec<String>,
) -> io::Result<T> {
    let known = Vec::from_iter(all.iter().flat_map(&names)).join(", ");
    if let Some(tag) = tag {
        let has_tag = |name: &String| {
            name.strip_suffix(tag)
                .is_some_and(|rest| rest.is_empty() || rest.ends_with(['/', ':']))
        };
        all.retain(|entry| names(entry).iter().any(has_tag));
    }
    match all.len() {
        1 => Ok(all.remove(0)),
        _ => Err(io::Error::other(format!(
            "select one of its images with PATH:TAG; it has: {known}"
        ))),
    }
}

/// Returns the manifest for this CPU architecture, or else the first one for Linux, which remote machines may be able
/// to run.
fn for_this_machine(all: Vec<Descriptor>) -> io::Result<Descriptor> {
    let for_linux = all.into_iter().filter(|entry| {
        entry
            .platform
            .as_ref()
            .is_none_or(|platform| platform.os == "linux")
    });
    let is_foreign =
        |platform: &Platform| linux_arch(&platform.architecture) != std::env::consts::ARCH;
    let best = for_linux.min_by_key(|entry| entry.platform.as_ref().is_some_and(is_foreign));
    best.ok_or_else(|| {
        io::Error::other("it has no Linux image in the OCI or Docker schema 2 format")
    })
}

/// Resolves a tag or a digest to a manifest, following indexes.
pub fn follow(store: &dyn Store, reference: &str) -> io::Result<Manifest> {
    let (mut reference, mut digest) = (reference.to_owned(), None);
    for _ in 0..MAX_INDEX_DEPTH {
        let bytes = document(store.manifest(&reference)?, &reference)?;
        digest.get_or_insert_with(|| format!("sha256:{}", sha256(&bytes)));
        let found: Oci = parse(&bytes, "manifest")?;
        if let Some(configuration) = found.config {
            return Ok(Manifest {
                configuration: configuration.digest,
                layers: found.layers.into_iter().map(|layer| layer.digest).collect(),
                repo_tags: None,
                digest,
            });
        }
        reference = for_this_machine(found.manifests)?.digest;
    }
    Err(io::Error::other(
        "its indexes are nested too deeply to reach a manifest",
    ))
}

/// Reads a small file, and verifies its hash if `name` is a digest.
pub fn document(file: File, name: &str) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(MAX_DOCUMENT_BYTES).read_to_end(&mut bytes)?;
    if name.contains(':') {
        verify(&sha256(&bytes), name)?;
    }
    Ok(bytes)
}

pub fn verify(sha256: &str, digest: &str) -> io::Result<()> {
    if digest.strip_prefix("sha256:") == Some(sha256) {
        Ok(())
    } else {
        Err(io::Error::other(format!(
            "it is corrupt: expected {digest}, got sha256:{sha256}"
        )))
    }
}

pub fn parse<T: DeserializeOwned>(bytes: &[u8], what: &str) -> io::Result<T> {
    serde_json::from_slice(bytes)
        .map_err(|error| io::Error::other(format!("its {what} cannot be parsed: {error}")))
}
