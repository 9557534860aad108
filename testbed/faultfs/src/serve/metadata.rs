//! The operations on a file's mode, owner, timestamps and extended attributes.
//!
//! A power loss can undo a change of an extended attribute, which is journaled like a name operation. The others are durable
//! at once.

use super::DiskState;
use super::mutation::Subject;
use crate::inode::Inode;
use crate::names::{Change, NameOperation};
use crate::points::OperationKind;
use crate::refusals::Call;
use fuser::{INodeNo, Owner, TimeOrNow};
use nix::libc;
use rustix::fs::{
    AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT, XattrFlags, utimensat,
};
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use std::time::UNIX_EPOCH;

const PERMISSION_BITS: u32 = 0o7777;
/// The namespaces of extended attributes that ext4 has, apart from access control lists.
const XATTR_NAMESPACES: [&str; 3] = ["user.", "trusted.", "security."];

/// The owner and the mode that a request gives to a new file.
#[derive(Clone, Copy)]
pub(super) struct Ownership {
    pub owner: Owner,
    /// The caller's umask has been applied. A symbolic link has no mode.
    pub mode: Option<u32>,
}

impl Ownership {
    /// Applies it to a file that this process has created in `directory`, with its own user and umask.
    pub fn apply(self, file: &Inode, directory: &Path) -> io::Result<()> {
        let (found, Owner { uid, mut gid, .. }) = (file.metadata()?, self.owner);
        if found.gid() != gid && fs::metadata(directory)?.mode() & libc::S_ISGID != 0 {
            gid = found.gid();
        }
        let is_reassigned = (found.uid(), found.gid()) != (uid, gid);
        if is_reassigned {
            chown(file.path(), Some(uid), Some(gid))?;
        }
        let Some(mode) = self.mode else { return Ok(()) };
        let current = if is_reassigned {
            file.metadata()?
        } else {
            found
        };
        // A default access control list takes the place of the umask.
        let default_acl = || Inode::open(directory)?.xattr("system.posix_acl_default".as_ref());
        if mode & PERMISSION_BITS & !current.mode() != 0 && default_acl()?.is_none() {
            set_mode(file, mode | current.mode())?;
        }
        Ok(())
    }
}

impl DiskState {
    /// Sets the mode, owner and timestamps of a file.
    pub(super) fn change(
        &self,
        number: u64,
        mode: Option<u32>,
        owner: (Option<u32>, Option<u32>),
        times: (Option<TimeOrNow>, Option<TimeOrNow>),
    ) -> io::Result<()> {
        let file = self.inode(number)?;
        if owner != (None, None) {
            chown(file.path(), owner.0, owner.1)?;
        }
        if let Some(mode) = mode {
            set_mode(&file, mode)?;
        }
        if times.0.is_some() || times.1.is_some() {
            let times = Timestamps {
                last_access: timespec(times.0),
                last_modification: timespec(times.1),
            };
            utimensat(CWD, file.path(), &times, AtFlags::empty())?;
        }
        self.record_change(&mut self.content(number)?.lock());
        Ok(())
    }

    /// Sets an extended attribute, or removes it if `value` is `None`.
    pub(super) fn set_xattr(
        &self,
        number: u64,
        name: &OsStr,
        value: Option<&[u8]>,
        flags: XattrFlags,
    ) -> io::Result<()> {
        let (file, content) = (self.inode(number)?, self.content(number)?);
        let description =
            self.describe_change(OperationKind::Xattr, Subject::File(INodeNo(number)));
        let old = file.xattr(name)?;
        let mut result = file.set_xattr(name, value, flags);
        if XATTR_NAMESPACES
            .iter()
            .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
        {
            result = self.note_unsupported(Call::essential("setxattr"), number, result);
        }
        result?;
        content.lock().unsynced_xattr_bytes += value.map_or(0, <[u8]>::len) as u64;
        if let Some(description) = description {
            self.record(Ok(NameOperation {
                description,
                kind: OperationKind::Xattr,
                subject: number,
                is_directory: false,
                change: Change::Xattr(file, name.to_owned(), old),
            }));
        }
        Ok(())
    }
}

/// Clears the set-user-ID and set-group-ID bits, as a change by an unprivileged user does.
pub(super) fn drop_privileges(file: &File) -> io::Result<()> {
    let mode = file.metadata()?.mode();
    // Without the group's right to execute, the bit does not mean set-group-ID.
    let group_bit = if mode & libc::S_IXGRP == 0 {
        0
    } else {
        libc::S_ISGID
    };
    let privileges = mode & (libc::S_ISUID | group_bit);
    if privileges == 0 {
        return Ok(());
    }
    set_mode(&file.try_clone()?.into(), mode & !privileges)
}

fn set_mode(file: &Inode, mode: u32) -> io::Result<()> {
    fs::set_permissions(file.path(), Permissions::from_mode(mode & PERMISSION_BITS))
}

fn timespec(time: Option<TimeOrNow>) -> Timespec {
    let special = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    let since_epoch = |duration| Timespec::try_from(duration).unwrap_or_default();
    match time {
        None => special(UTIME_OMIT),
        Some(TimeOrNow::Now) => special(UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => match time.duration_since(UNIX_EPOCH) {
            Ok(after) => since_epoch(after),
            Err(before) => -since_epoch(before.duration()),
        },
    }
}
