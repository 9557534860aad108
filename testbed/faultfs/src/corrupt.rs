//! Simulates silent data corruption by flipping bits in files.

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// Maximum number of attempts to find data for each flip. Some stores' files consist mostly of preallocated zeros.
const MAX_ATTEMPTS: usize = 200;
const SAMPLE_BYTES: usize = 512;
/// Number of bytes on each side of a flip that are compared to detect whether it has been overwritten.
const CONTEXT_BYTES: u64 = 16;

/// One flipped bit.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Flip {
    /// Path relative to the disk's root.
    pub file: PathBuf,
    pub offset: u64,
    /// The byte before the flip. `is` holds the byte after it.
    pub was: u8,
    pub is: u8,
}

/// Chooses up to `count` bits in the nonzero regions of the files under `root`. Returns fewer if there is too little
/// data.
pub fn choose(
    root: &Path,
    seed: u64,
    count: usize,
    among: &dyn Fn(&Path) -> bool,
) -> io::Result<Vec<Flip>> {
    let mut files = Vec::new();
    list(root, Path::new(""), &mut files)?;
    files.retain(|(file, _)| among(file));
    files.sort();
    let all: u64 = files.iter().map(|(_, bytes)| bytes).sum();
    let mut random = Pcg64::seed_from_u64(seed);
    let mut flips: Vec<Flip> = Vec::new();
    for _ in 0..MAX_ATTEMPTS * count {
        if flips.len() == count || all == 0 {
            break;
        }
        let mut at = random.random_range(0..all);
        let found = files.iter().find(|(_, bytes)| {
            let is_in_file = at < *bytes;
            at -= if is_in_file { 0 } else { *bytes };
            is_in_file
        });
        let Some((file, bytes)) = found else { continue };
        let from = at - at % SAMPLE_BYTES as u64;
        let mut sample = vec![0; SAMPLE_BYTES.min((bytes - from) as usize)];
        fs::File::open(root.join(file))?.read_exact_at(&mut sample, from)?;
        let nonzero_content = sample.iter().position(|byte| *byte != 0);
        let Some(first) = nonzero_content else {
            continue;
        };
        let index = random.random_range(first..sample.len());
        let flip = Flip {
            file: file.clone(),
            offset: from + index as u64,
            was: sample[index],
            is: sample[index] ^ (1 << random.random_range(0..8)),
        };
        let is_duplicate = |known: &&Flip| known.file == flip.file && known.offset == flip.offset;
        if !flips.iter().any(|known| is_duplicate(&known)) {
            flips.push(flip);
        }
    }
    Ok(flips)
}

fn list(root: &Path, relative_dir: &Path, files: &mut Vec<(PathBuf, u64)>) -> io::Result<()> {
    for entry in fs::read_dir(root.join(relative_dir))? {
        let entry = entry?;
        let (kind, path) = (entry.file_type()?, relative_dir.join(entry.file_name()));
        if kind.is_dir() {
            list(root, &path, files)?;
        } else if kind.is_file() {
            files.push((path, entry.metadata()?.len()));
        }
    }
    Ok(())
}

/// The flipped bits, each with the surrounding bytes as they were right after the flip.
#[derive(Default)]
pub struct FlippedBits(Vec<(Flip, Vec<u8>)>);

impl FlippedBits {
    /// Applies all flips, or none if one fails.
    pub fn apply(&mut self, root: &Path, flips: &[Flip]) -> io::Result<()> {
        for (done, flip) in flips.iter().enumerate() {
            if let Err(error) = flip.write(root, flip.is) {
                for flip in &flips[..done] {
                    flip.write(root, flip.was)?;
                }
                return Err(error);
            }
        }
        for flip in flips {
            let mut context_after_flip = flip.context(root)?;
            // Ignore trailing zeros: they may be preallocated space that a log will append to.
            while context_after_flip.len() as u64 > flip.offset.min(CONTEXT_BYTES) + 1
                && context_after_flip.last() == Some(&0)
            {
                context_after_flip.pop();
            }
            self.0.push((flip.clone(), context_after_flip));
        }
        Ok(())
    }

    /// Reverts the flips whose surroundings are unchanged. Data that a server has repaired or replaced is left alone.
    pub fn revert(&mut self, root: &Path, flips: &[Flip]) -> io::Result<()> {
        let mut untouched = Vec::new();
        for (flip, context_after_flip) in &self.0 {
            if flips.contains(flip) && flip.context(root)?.starts_with(context_after_flip) {
                untouched.push(flip);
            }
        }
        for flip in untouched {
            flip.write(root, flip.was)?;
        }
        self.0.retain(|(flip, _)| !flips.contains(flip));
        Ok(())
    }
}

impl Flip {
    fn write(&self, root: &Path, byte: u8) -> io::Result<()> {
        let file = OpenOptions::new().write(true).open(root.join(&self.file))?;
        file.write_all_at(&[byte], self.offset)
    }

    /// Returns the bytes around the flip, or nothing if the file no longer exists.
    fn context(&self, root: &Path) -> io::Result<Vec<u8>> {
        let file = match fs::File::open(root.join(&self.file)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            file => file?,
        };
        let mut bytes = vec![0; 2 * CONTEXT_BYTES as usize + 1];
        let count = file.read_at(&mut bytes, self.offset.saturating_sub(CONTEXT_BYTES))?;
        bytes.truncate(count);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bits_are_flipped_in_data_and_restored() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::create_dir(root.join("wal")).unwrap();
        let mut log = vec![0; 1 << 20];
        log[..5_000].fill(7);
        fs::write(root.join("wal/1.log"), &log).unwrap();
        fs::write(root.join("empty"), "").unwrap();
        let flips = choose(root, 1, 3, &|_| true).unwrap();
        assert_eq!(flips.len(), 3);
        assert_eq!(
            choose(root, 1, 3, &|file| !file.starts_with("wal")).unwrap(),
            []
        );
        assert_eq!(choose(root, 1, 3, &|_| true).unwrap(), flips);

        let mut flipped = FlippedBits::default();
        flipped.apply(root, &flips).unwrap();
        let found = fs::read(root.join("wal/1.log")).unwrap();
        let differing = found.iter().zip(&log).filter(|(a, b)| a != b);
        let bits: u32 = differing.map(|(a, b)| (a ^ b).count_ones()).sum();
        assert_eq!(bits, 3);
        flipped.revert(root, &flips).unwrap();
        assert!(fs::read(root.join("wal/1.log")).unwrap() == log);
        // The server has repaired the file, or has written new data that happens to contain the corrupt byte.
        for nonzero_content in [log.clone(), vec![flips[0].is; 6_000]] {
            flipped.apply(root, &flips).unwrap();
            fs::write(root.join("wal/1.log"), &nonzero_content).unwrap();
            flipped.revert(root, &flips).unwrap();
            assert!(fs::read(root.join("wal/1.log")).unwrap() == nonzero_content);
        }
        // A file that the server has removed since then.
        flipped.apply(root, &flips).unwrap();
        fs::remove_file(root.join("wal/1.log")).unwrap();
        flipped.revert(root, &flips).unwrap();
        assert!(choose(root, 1, 3, &|_| true).unwrap().is_empty());
    }
}
