//! A backing file of any kind, held by a descriptor, and its extended attributes.

use nix::libc;
use rustix::fs::{XattrFlags, getxattr, listxattr, removexattr, setxattr};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::{File, Metadata, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Linux's limit for the value of an extended attribute, and for the list of their names.
const MAX_XATTR_BYTES: usize = 64 << 10;

/// A backing file. It stays the same file if it is renamed or removed.
#[derive(Clone)]
pub struct Inode(pub Arc<File>);

impl Inode {
    /// Refers to the file at `path`. This neither follows a symbolic link nor waits for the other end of a pipe.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        let flags = libc::O_PATH | libc::O_NOFOLLOW;
        let file = OpenOptions::new().read(true).custom_flags(flags).open(path);
        file.map(Self::from)
    }

    /// Returns a path for calls that follow links. It leads to this file and no further, even if that is a symbolic link.
    pub fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.0.as_raw_fd()).into()
    }

    pub fn metadata(&self) -> io::Result<Metadata> {
        self.0.metadata()
    }

    /// Returns the value of an extended attribute, or `None` if the file lacks it.
    pub fn xattr(&self, name: &OsStr) -> io::Result<Option<Vec<u8>>> {
        let mut value = vec![0; MAX_XATTR_BYTES];
        match getxattr(self.path(), name, &mut value[..]) {
            Ok(len) => Ok(Some(value[..len].to_vec())),
            Err(Errno::NODATA | Errno::NOTSUP) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the names of the extended attributes, each followed by a zero byte.
    pub fn xattr_names(&self) -> io::Result<Vec<u8>> {
        let mut names = vec![0; MAX_XATTR_BYTES];
        match listxattr(self.path(), &mut names[..]) {
            Ok(len) => Ok(names[..len].to_vec()),
            Err(Errno::NOTSUP) => Ok(Vec::new()),
            Err(error) => Err(error.into()),
        }
    }

    /// Sets an extended attribute, or removes it if `value` is `None`.
    pub fn set_xattr(
        &self,
        name: &OsStr,
        value: Option<&[u8]>,
        flags: XattrFlags,
    ) -> io::Result<()> {
        Ok(match value {
            Some(value) => setxattr(self.path(), name, value, flags),
            None => removexattr(self.path(), name),
        }?)
    }

    /// Gives an extended attribute this value, unless it has it already.
    pub fn restore_xattr(&self, name: &OsStr, value: Option<&[u8]>) -> io::Result<()> {
        if self.xattr(name)?.as_deref() == value {
            return Ok(());
        }
        self.set_xattr(name, value, XattrFlags::empty())
    }

    pub fn copy_xattrs_to(&self, copy: &Self) -> io::Result<()> {
        let names = self.xattr_names()?;
        let names = names
            .split(|byte| *byte == 0)
            .filter(|name| !name.is_empty());
        (names.map(OsStr::from_bytes))
            .try_for_each(|name| copy.restore_xattr(name, self.xattr(name)?.as_deref()))
    }
}

impl From<File> for Inode {
    fn from(file: File) -> Self {
        Self(Arc::new(file))
    }
}
