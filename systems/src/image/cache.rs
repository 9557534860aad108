//! The cache of unpacked images in `~/.cache/shakedown/images`. It holds one directory per image, and one record per
//! source that names the image it resolved to.
//!
//! Each command asks the registry what a tag points to, and downloads the image only if it has no copy. It then keeps that
//! image, so all runs of a series test the same one.

use super::manifest::{self, Manifest, Store};
use super::registry::Registry;
use super::{Defaults, Image, Source, linux_arch};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use testbed::content::{Hashed, sha256};
use testbed::tree::{self, Tree, at};

const CONFIGURATION: &str = "config.json";

#[derive(Clone, Serialize, Deserialize)]
struct SourceRecord {
    /// Fingerprint of the source's files when they were read.
    stamp: Option<String>,
    id: String,
    digest: Option<String>,
}

#[derive(Deserialize)]
struct Configuration {
    architecture: Option<String>,
    config: Option<Defaults>,
    rootfs: Layers,
}

#[derive(Deserialize)]
struct Layers {
    /// The digests of the uncompressed layers.
    diff_ids: Vec<String>,
}

impl Image {
    /// Opens the image that a source named when this process first asked for it. The callback receives progress messages.
    pub fn open(source: &Source, progress: &(dyn Fn(&str) + Sync)) -> io::Result<Self> {
        /// The images of this process, by source. Their locks keep them in the cache.
        static OPENED: Mutex<BTreeMap<String, Image>> = Mutex::new(BTreeMap::new());
        let (mut opened, key) = (OPENED.lock(), format!("{source:?}"));
        if !opened.contains_key(&key) {
            opened.insert(key.clone(), Self::resolve(source, progress)?);
        }
        let record = SourceRecord {
            stamp: None,
            id: opened[&key].id.clone(),
            digest: opened[&key].digest.clone(),
        };
        Self::cached(&cache_dir()?, &record)
    }

    /// Opens the image that a source names now, adding it to the cache if it is new.
    fn resolve(source: &Source, progress: &(dyn Fn(&str) + Sync)) -> io::Result<Self> {
        let stamp = source
            .path()
            .map(|path| Tree::from_path(path)?.stamp())
            .transpose()?;
        let cache = cache_dir()?;
        let name = cache.join(format!(
            "source-{}",
            &sha256(format!("{source:?}").as_bytes())[..16]
        ));
        let lock = File::create(name.with_extension("lock")).map_err(at(&cache))?;
        if lock.try_lock().is_err() {
            progress("waiting for another shakedown process to finish reading it");
            lock.lock()?;
        }
        let previous_record = read_record(&name);
        let current_record = match source {
            // In its namespaces, the command has no network. It has resolved the name just before it entered them.
            Source::Registry(_) if testbed::netns::is_reexecuted() => previous_record.clone(),
            Source::Registry(name) => name.split_once('@').and_then(|(_, digest)| {
                records(&cache).find(|record| record.digest.as_deref() == Some(digest))
            }),
            _ => previous_record
                .clone()
                .filter(|record| record.stamp == stamp),
        };
        if let Some(record) = current_record
            && let Ok(image) = Self::cached(&cache, &record)
        {
            if previous_record.is_none() {
                fs::write(&name, serde_json::to_vec(&record)?)?;
            }
            return Ok(image);
        }
        let work_dir = name.with_extension("part");
        tree::remove(&work_dir)?;
        fs::create_dir(&work_dir)?;
        // This directory is kept after a failed pull, so that the next pull can resume.
        let downloads = name.with_extension("downloads");
        // A pull has its own tokio runtime, which cannot run on one of the caller's threads.
        let added = std::thread::scope(|scope| {
            scope
                .spawn(|| add(source, &cache, &work_dir, &downloads, progress))
                .join()
        });
        tree::remove(&work_dir)?;
        let added = added.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let cached_digest = previous_record
            .as_ref()
            .and_then(|record| record.digest.as_ref());
        let (id, digest) = added.map_err(|error| match (source, cached_digest) {
            (Source::Registry(name), Some(digest)) if !name.contains('@') => io::Error::other(format!(
                "{error}. The tag may have moved since it was cached; to test the cached image, write {name}@{digest}"
            )),
            _ => error,
        })?;
        tree::remove(&downloads)?;
        let record = SourceRecord { stamp, id, digest };
        fs::write(&name, serde_json::to_vec(&record)?)?;
        let image = Self::cached(&cache, &record)?;
        // A new build of an image replaces the previous one, unless a run is still using it or another source names it.
        if let Some(old) = previous_record
            && records(&cache).all(|record| record.id != old.id)
            && let old = cache.join(old.id)
            && let Ok(config_lock) = File::open(old.join(CONFIGURATION))
            && config_lock.try_lock().is_ok()
        {
            fs::rename(old, &work_dir)?;
            tree::remove(&work_dir)?;
        }
        Ok(image)
    }

    fn cached(cache: &Path, record: &SourceRecord) -> io::Result<Self> {
        let dir = cache.join(&record.id);
        let configuration = dir.join(CONFIGURATION);
        let config_lock = File::open(&configuration)?;
        config_lock.lock_shared()?;
        let parsed: Configuration = serde_json::from_slice(&fs::read(&configuration)?)?;
        Ok(Self {
            id: record.id.clone(),
            digest: record.digest.clone(),
            root: dir.join("root"),
            configuration,
            architecture: parsed.architecture.map(|name| linux_arch(&name).to_owned()),
            defaults: parsed.config.unwrap_or_default(),
            _lock: config_lock,
        })
    }
}

fn read_record(path: &Path) -> Option<SourceRecord> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Returns the records of all sources.
fn records(cache: &Path) -> impl Iterator<Item = SourceRecord> + use<> {
    let entries = fs::read_dir(cache).into_iter().flatten().flatten();
    entries.filter_map(|entry| read_record(&entry.path()))
}

/// Returns the directory of shakedown's caches.
pub(crate) fn user_directory() -> io::Result<PathBuf> {
    let xdg_cache = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute());
    let caches = xdg_cache.or_else(|| Some(std::env::home_dir()?.join(".cache")));
    std::path::absolute(caches.unwrap_or_default().join("shakedown"))
}

fn cache_dir() -> io::Result<PathBuf> {
    let dir = user_directory()?.join("images");
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&dir);
    created.map_err(|error| {
        io::Error::other(format!(
            "{}: {error}; set XDG_CACHE_HOME to cache images elsewhere",
            dir.display()
        ))
    })?;
    Ok(dir)
}

/// Adds an image to the cache, and returns its id and digest.
fn add(
    source: &Source,
    cache: &Path,
    work_dir: &Path,
    downloads: &Path,
    progress: &dyn Fn(&str),
) -> io::Result<(String, Option<String>)> {
    let (store, manifest): (Box<dyn Store + '_>, Manifest) = match source {
        Source::Directory(path) if !path.is_dir() => {
            return Err(io::Error::other(
                "it is not a directory; use `image` for an archive",
            ));
        }
        Source::Directory(path) => {
            progress(&format!("copying it to {}", cache.display()));
            let (files, packed) = (Tree::from_path(path)?, work_dir.join("packed"));
            let configuration = format!(
                r#"{{"rootfs":{{"diff_ids":["sha256:{}"]}}}}"#,
                files.sha256()?
            );
            let id = store_image(configuration.as_bytes(), cache, work_dir, |root| {
                files.pack(File::create(&packed)?)?;
                tree::unpack(&mut tree::decompressed(File::open(&packed)?)?, root)
            })?;
            return Ok((id, None));
        }
        Source::Saved(path, tag) => {
            let mut dir = path.clone();
            if !path.is_dir() {
                dir = work_dir.join("archive");
                tree::unpack(&mut tree::decompressed(File::open(path)?)?, &dir).map_err(
                    |error| {
                        let error = error.to_string();
                        io::Error::other(format!(
                            "it cannot be unpacked as a tar archive (plain, gzip or zstd): {}",
                            text::shown::abbreviate(&error, 160)
                        ))
                    },
                )?;
            }
            let manifest = manifest::saved(&dir, tag.as_deref())?;
            (Box::new(dir), manifest)
        }
        Source::Registry(name) => {
            let registry = Registry::new(name, downloads, progress)?;
            let manifest = manifest::follow(&registry, &registry.name.reference)?;
            let is_same =
                |record: &SourceRecord| manifest.configuration == format!("sha256:{}", record.id);
            if let Some(record) = records(cache).find(is_same)
                && cache.join(&record.id).exists()
            {
                return Ok((record.id, manifest.digest));
            }
            progress(&format!("pulling it from {}", registry.name.host));
            (Box::new(registry), manifest)
        }
    };
    let configuration = manifest::document(
        store.blob(&manifest.configuration)?,
        &manifest.configuration,
    )?;
    let digests = manifest::parse::<Configuration>(&configuration, "configuration")?
        .rootfs
        .diff_ids;
    let count = manifest.layers.len();
    if digests.len() != count {
        return Err(io::Error::other(format!(
            "it has {count} layers, but its configuration lists {}",
            digests.len()
        )));
    }
    let id = store_image(&configuration, cache, work_dir, |root| {
        for (number, (layer, digest)) in (1..).zip(manifest.layers.iter().zip(&digests)) {
            progress(&format!(
                "unpacking layer {number} of {count} to {}",
                cache.display()
            ));
            let unpack = || {
                let mut content = Hashed::new(tree::decompressed(store.blob(layer)?)?);
                // `umoci insert` omits the zero blocks at the end of the tar archive.
                tree::unpack(&mut content.by_ref().chain(io::repeat(0).take(1024)), root)?;
                manifest::verify(&content.sha256(), digest)
            };
            unpack().map_err(|error| io::Error::other(format!("layer {number}: {error}")))?;
        }
        Ok(())
    })?;
    Ok((id, manifest.digest))
}

/// Calls `fill` to populate the root directory of an image, unless the image is already cached. Returns its id.
fn store_image(
    configuration: &[u8],
    cache: &Path,
    work_dir: &Path,
    fill: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<String> {
    let id = sha256(configuration);
    let (new, cached) = (work_dir.join("image"), cache.join(&id));
    if !cached.exists() {
        fs::create_dir_all(new.join("root"))?;
        fill(&new.join("root"))?;
        fs::write(new.join(CONFIGURATION), configuration)?;
        // Another source may have added the same image in the meantime.
        if let Err(error) = fs::rename(new, &cached)
            && !cached.exists()
        {
            return Err(error);
        }
    }
    Ok(id)
}
