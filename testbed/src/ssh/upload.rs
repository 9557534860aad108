//! Prepares programs for upload. Each is hashed and compressed once for all machines.

use crate::process::lock;
use crate::{Error, Result, content};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::collections::HashMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

pub(super) struct Upload {
    pub sha256: String,
    content: Vec<u8>,
    packed: OnceLock<Vec<u8>>,
}

impl Upload {
    /// Returns the program, compressed with gzip. That work is deferred, since machines with `keep-program` may not need it.
    pub fn packed(&self) -> &[u8] {
        self.packed.get_or_init(|| {
            // The fastest level achieves most of the reduction, and a local network transfers the rest faster than it
            // would compress.
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            let packed = encoder
                .write_all(&self.content)
                .and_then(|()| encoder.finish());
            packed.expect("writing to memory cannot fail")
        })
    }
}

/// The programs of a run, by local path.
#[derive(Clone, Default)]
pub(super) struct UploadCache(Arc<Mutex<HashMap<PathBuf, Arc<Upload>>>>);

impl UploadCache {
    /// Reads and hashes a program. Blocks, including while another machine's thread does so.
    pub fn get(&self, program: &Path) -> Result<Arc<Upload>> {
        let mut uploads = lock(&self.0);
        if let Some(upload) = uploads.get(program) {
            return Ok(upload.clone());
        }
        let read = || {
            Ok(Arc::new(Upload {
                sha256: content::from_file(program)?.sha256,
                content: std::fs::read(program)?,
                packed: OnceLock::new(),
            }))
        };
        let upload = read().map_err(Error::io(program.display().to_string()))?;
        uploads.insert(program.to_owned(), upload.clone());
        Ok(upload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;

    #[test]
    fn a_program_is_packed_once_and_unpacks_to_itself() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("program");
        let bytes = b"the same over and over ".repeat(1000);
        std::fs::write(&program, &bytes).unwrap();
        let uploads = UploadCache::default();
        let upload = uploads.get(&program).unwrap();
        assert!(upload.packed().len() < bytes.len() / 10);
        let mut unpacked = Vec::new();
        flate2::read::GzDecoder::new(upload.packed())
            .read_to_end(&mut unpacked)
            .unwrap();
        assert_eq!(unpacked, bytes);
        assert!(Arc::ptr_eq(&upload, &uploads.get(&program).unwrap()));
        assert!(uploads.get(Path::new("/no/such/program")).is_err());
    }
}
