//! The cache of unpacked images in `~/.cache/shakedown/images`. It holds one directory per image, and one record per
//! source that names the image it resolved to.

use super::manifest::{self, Manifest, Store};
use super::registry::Registry;
use super::{Defaults, Image, Source, linux_arch};
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use testbed::content::{Hashed, sha256};
use testbed::tree::{self, Tree, at};

const CONFIGURATION: &str = "config.json";

#[derive(Serialize, Deserialize)]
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
    /// Opens an image from the cache, adding it first if it is new or its files have changed. The callback receives
    /// progress messages.
    pub fn open(source: &Source, progress: &(dyn Fn(&str) + Sync)) -> io::Result<Self> {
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
        let previous_record = fs::read(&name)
            .ok()
            .and_then(|record| serde_json::from_slice::<SourceRecord>(&record).ok());
        if let Some(record) = previous_record
            .as_ref()
            .filter(|record| record.stamp == stamp)
            && let Ok(image) = Self::cached(&cache, record)
        {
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
        let (id, digest) = added.unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        tree::remove(&downloads)?;
        let record = SourceRecord { stamp, id, digest };
        fs::write(&name, serde_json::to_vec(&record)?)?;
        let image = Self::cached(&cache, &record)?;
        // A new build of an image replaces the previous one, unless a run is still using it.
        if let Some(old) = previous_record.map(|old| cache.join(old.id))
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
            processor: parsed.architecture.map(|name| linux_arch(&name).to_owned()),
            defaults: parsed.config.unwrap_or_default(),
            _lock: config_lock,
        })
    }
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
        Source::Folder(path) if !path.is_dir() => {
            return Err(io::Error::other(
                "it is not a directory; use `image` for an archive",
            ));
        }
        Source::Folder(path) => {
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
            progress(&format!("pulling it from {}", registry.name.host));
            let manifest = manifest::follow(&registry, &registry.name.reference)?;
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
