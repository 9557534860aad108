//! The kernel's requests, as FUSE has them, and their replies.

use super::{Served, options};
use crate::Trouble;
use fuser::{
    Errno, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, LockOwner, OpenFlags,
    Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags,
};
use nix::libc;
use nix::sys::stat::{Mode, SFlag, mknod};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};

/// How long the kernel may go by what it was told: nobody else changes the files, and when we do, it is told.
const VALID: Duration = Duration::from_secs(60);
/// Numbers of files are not used again.
const GENERATION: Generation = Generation(0);

/// What answers the kernel.
pub struct Server(pub Arc<Served>);

impl Server {
    /// Answers after a while, or when the disk is no longer slow, without holding up others.
    fn later(&self, longer: Duration, answer: impl FnOnce() + Send + 'static) {
        if longer.is_zero() {
            return answer();
        }
        let served = Arc::clone(&self.0);
        thread::spawn(move || {
            let is_slow = |trouble: &mut Trouble| *trouble == Trouble::Slow(longer);
            served
                .trouble_changed
                .wait_while_for(&mut served.trouble.lock(), is_slow, longer);
            answer();
        });
    }
}

fn empty(reply: ReplyEmpty, done: io::Result<()>) {
    match done {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

fn entry(reply: ReplyEntry, found: io::Result<FileAttr>) {
    match found {
        Ok(found) => reply.entry(&VALID, &found, GENERATION),
        Err(error) => reply.error(error.into()),
    }
}

fn made(reply: ReplyEntry, made: io::Result<(FileAttr, ())>) {
    entry(reply, made.map(|(found, ())| found));
}

impl Filesystem for Server {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.0.look(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, _: u64) {
        self.0.tree.lock().forgotten(ino.0);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match self.0.attributes(ino.0) {
            Ok(found) => reply.attr(&VALID, &found),
            Err(error) => reply.error(error.into()),
        }
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        fh: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<fuser::BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let change = || {
            if let Some(bytes) = size {
                self.0.resize(ino.0, fh, bytes)?;
            }
            if (mode, uid, gid).ne(&(None, None, None)) || atime.is_some() || mtime.is_some() {
                self.0.change(ino.0, mode, (uid, gid), (atime, mtime))?;
            }
            self.0.attributes(ino.0)
        };
        match change() {
            Ok(found) => reply.attr(&VALID, &found),
            Err(error) => reply.error(error.into()),
        }
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match self.0.path(ino.0).and_then(fs::read_link) {
            Ok(target) => reply.data(target.as_os_str().as_bytes()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        rdev: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let kind = SFlag::from_bits_truncate(mode & libc::S_IFMT);
        let mode = Mode::from_bits_truncate(mode & !umask);
        let make = |path: &Path| Ok(mknod(path, kind, mode, rdev.into())?);
        made(reply, self.0.make(parent, name, owner, make));
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let make = |path: &Path| fs::DirBuilder::new().mode(mode & !umask).create(path);
        made(reply, self.0.make(parent, name, owner, make));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        empty(reply, self.0.remove(parent, name, fs::remove_file));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        empty(reply, self.0.remove(parent, name, fs::remove_dir));
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        link_name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let make = |path: &Path| symlink(target, path);
        made(reply, self.0.make(parent, link_name, owner, make));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        empty(
            reply,
            self.0.rename((parent, name), (newparent, newname), flags),
        );
    }

    fn link(
        &self,
        _: &Request,
        ino: INodeNo,
        newparent: INodeNo,
        newname: &OsStr,
        reply: ReplyEntry,
    ) {
        let make = || {
            fs::hard_link(self.0.path(ino.0)?, self.0.entry(newparent, newname)?)?;
            self.0.look(newparent, newname)
        };
        entry(reply, make());
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.0.open(ino.0, flags, request.pid()) {
            Ok(handle) => reply.opened(handle, FopenFlags::FOPEN_KEEP_CACHE),
            Err(error) => reply.error(error.into()),
        }
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let mut options = options(OpenFlags(flags));
        options.write(true).create(true).mode(mode & !umask);
        options.create_new(flags & libc::O_EXCL != 0);
        match self.0.create(parent, name, owner, &options) {
            Ok((found, handle)) => reply.created(
                &VALID,
                &found,
                GENERATION,
                handle,
                FopenFlags::FOPEN_KEEP_CACHE,
            ),
            Err(error) => reply.error(error.into()),
        }
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.0.read(fh, offset, size) {
            Ok((longer, data)) => self.later(longer, move || reply.data(&data)),
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        request: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let written = data.len() as u32;
        let write = || {
            let is_writeback = write_flags.contains(WriteFlags::FUSE_WRITE_CACHE);
            self.0.write(fh, offset, data, is_writeback)?;
            match flags.0 & libc::O_DSYNC {
                0 => Ok(Duration::ZERO),
                _ => self.0.sync(fh, true, request.pid()),
            }
        };
        match write() {
            Ok(longer) => self.later(longer, move || reply.written(written)),
            Err(error) => reply.error(error.into()),
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, fh: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        empty(reply, self.0.close(fh));
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.open.lock().remove(&fh.0);
        reply.ok();
    }

    fn fsync(
        &self,
        request: &Request,
        _: INodeNo,
        fh: FileHandle,
        datasync: bool,
        reply: ReplyEmpty,
    ) {
        match self.0.sync(fh, datasync, request.pid()) {
            Ok(longer) => self.later(longer, || reply.ok()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.0.list(ino) {
            Ok(handle) => reply.opened(handle, FopenFlags::empty()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let listings = self.0.listings.lock();
        let Some(entries) = listings.get(&fh.0) else {
            return reply.error(Errno::EBADF);
        };
        for (i, (number, kind, name)) in entries.iter().enumerate().skip(offset as usize) {
            if reply.add(INodeNo(*number), i as u64 + 1, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, fh: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.0.listings.lock().remove(&fh.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        match self.0.access() {
            Ok(longer) => self.later(longer, || reply.ok()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        match nix::sys::statvfs::statvfs(&self.0.root) {
            Ok(found) => {
                let is_full = *self.0.trouble.lock() == Trouble::Full;
                let free = |blocks| if is_full { 0 } else { blocks };
                reply.statfs(
                    found.blocks(),
                    free(found.blocks_free()),
                    free(found.blocks_available()),
                    found.files(),
                    found.files_free(),
                    found.block_size() as u32,
                    found.name_max() as u32,
                    found.fragment_size() as u32,
                );
            }
            Err(error) => reply.error(Errno::from_i32(error as i32)),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        empty(reply, self.0.reserve(fh, offset, length, mode));
    }
}
