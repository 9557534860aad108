//! Translates the kernel's FUSE requests into file operations, and sends the replies.

use super::mutation::Mutation;
use super::mutation::Subject::{Entry, File};
use super::{DiskState, options};
use crate::DiskFault;
use crate::points::OperationKind as Kind;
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

/// How long the kernel may cache entries and attributes. Only this crate changes the backing files, and it invalidates
/// the cache when it does.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// Inode numbers are never reused, so the generation is constant.
const GENERATION: Generation = Generation(0);

/// The FUSE request handler.
#[derive(Clone)]
pub struct Server(pub Arc<DiskState>);

impl Server {
    /// Replies on another thread after `delay`, or as soon as the disk is no longer slow.
    fn reply_after(&self, delay: Duration, send_reply: impl FnOnce() + Send + 'static) {
        if delay.is_zero() {
            return send_reply();
        }
        let disk = Arc::clone(&self.0);
        thread::spawn(move || {
            let is_slow = |fault: &mut DiskFault| *fault == DiskFault::Slow(delay);
            disk.fault_changed
                .wait_while_for(&mut disk.fault.lock(), is_slow, delay);
            send_reply();
        });
    }

    /// Creates a directory entry with `make`.
    fn make(
        &self,
        mutation: Mutation<'_>,
        (parent, name): (INodeNo, &OsStr),
        owner: Owner,
        reply: ReplyEntry,
        make: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    ) {
        let name = name.to_owned();
        self.mutate(
            mutation,
            move |disk, _| disk.make(parent, &name, owner, make),
            |_, created| entry(reply, created.map(|(found, ())| found)),
        );
    }

    fn reply_to_sync(&self, reply: ReplyEmpty, result: io::Result<Duration>) {
        match result {
            Ok(delay) => self.reply_after(delay, || reply.ok()),
            Err(error) => reply.error(error.into()),
        }
    }
}

fn empty(reply: ReplyEmpty, outcome: io::Result<()>) {
    match outcome {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(error.into()),
    }
}

fn entry(reply: ReplyEntry, found: io::Result<FileAttr>) {
    match found {
        Ok(found) => reply.entry(&CACHE_TTL, &found, GENERATION),
        Err(error) => reply.error(error.into()),
    }
}

fn attr(reply: ReplyAttr, found: io::Result<FileAttr>) {
    match found {
        Ok(found) => reply.attr(&CACHE_TTL, &found),
        Err(error) => reply.error(error.into()),
    }
}

impl Filesystem for Server {
    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.0.lookup_entry(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, _: u64) {
        self.0.tree.lock().forgotten(ino.0);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        attr(reply, self.0.attributes(ino.0));
    }

    fn setattr(
        &self,
        request: &Request,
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
        let change = move |disk: &DiskState, _: &[u8]| {
            if let Some(bytes) = size {
                disk.resize(ino.0, fh, bytes)?;
            }
            if (mode, uid, gid).ne(&(None, None, None)) || atime.is_some() || mtime.is_some() {
                disk.change(ino.0, mode, (uid, gid), (atime, mtime))?;
            }
            disk.attributes(ino.0)
        };
        if size.is_none() {
            return attr(reply, change(&self.0, &[]));
        }
        let mutation = Mutation::new(self, request, Kind::Truncate, &[File(ino)]);
        self.mutate(mutation, change, |_, found| attr(reply, found));
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        match self.0.path(ino.0).and_then(fs::read_link) {
            Ok(target) => reply.data(target.as_os_str().as_bytes()),
            Err(error) => reply.error(error.into()),
        }
    }

    fn mknod(
        &self,
        request: &Request,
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
        let make = move |path: &Path| Ok(mknod(path, kind, mode, rdev.into())?);
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, name)]);
        self.make(mutation, (parent, name), owner, reply, make);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        umask: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let make = move |path: &Path| fs::DirBuilder::new().mode(mode & !umask).create(path);
        let mutation = Mutation::new(self, request, Kind::Mkdir, &[Entry(parent, name)]);
        self.make(mutation, (parent, name), owner, reply, make);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let mutation = Mutation::new(self, request, Kind::Unlink, &[Entry(parent, name)]);
        let name = name.to_owned();
        self.mutate(
            mutation,
            move |disk, _| disk.remove(Kind::Unlink, (parent, &name)),
            |_, outcome| empty(reply, outcome),
        );
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let mutation = Mutation::new(self, request, Kind::Rmdir, &[Entry(parent, name)]);
        let name = name.to_owned();
        self.mutate(
            mutation,
            move |disk, _| disk.remove(Kind::Rmdir, (parent, &name)),
            |_, outcome| empty(reply, outcome),
        );
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        link_name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        let target = target.to_owned();
        let make = move |path: &Path| symlink(target, path);
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, link_name)]);
        self.make(mutation, (parent, link_name), owner, reply, make);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let subjects = [Entry(parent, name), Entry(newparent, newname)];
        let mutation = Mutation::new(self, request, Kind::Rename, &subjects);
        let (name, newname) = (name.to_owned(), newname.to_owned());
        self.mutate(
            mutation,
            move |disk, _| disk.rename((parent, &name), (newparent, &newname), flags),
            |_, outcome| empty(reply, outcome),
        );
    }

    fn link(
        &self,
        request: &Request,
        ino: INodeNo,
        newparent: INodeNo,
        newname: &OsStr,
        reply: ReplyEntry,
    ) {
        let subjects = [File(ino), Entry(newparent, newname)];
        let mutation = Mutation::new(self, request, Kind::Link, &subjects);
        let newname = newname.to_owned();
        let link = move |disk: &DiskState, _: &[u8]| disk.link(ino, (newparent, &newname));
        self.mutate(mutation, link, |_, found| entry(reply, found));
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.0.open(ino.0, flags, request.pid()) {
            Ok(handle) => reply.opened(handle, FopenFlags::FOPEN_KEEP_CACHE),
            Err(error) => reply.error(error.into()),
        }
    }

    fn create(
        &self,
        request: &Request,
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
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, name)]);
        let name = name.to_owned();
        let create = move |disk: &DiskState, _: &[u8]| disk.create(parent, &name, owner, &options);
        self.mutate(mutation, create, |_, created| match created {
            Ok((found, handle)) => reply.created(
                &CACHE_TTL,
                &found,
                GENERATION,
                handle,
                FopenFlags::FOPEN_KEEP_CACHE,
            ),
            Err(error) => reply.error(error.into()),
        });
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
            Ok((delay, data)) => {
                self.0.throttle.wait(data.len());
                self.reply_after(delay, move || reply.data(&data));
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let caller = request.pid();
        let is_writeback = write_flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let write = move |disk: &DiskState, data: &[u8]| {
            let written = disk.write(fh, offset, data, is_writeback)?;
            disk.throttle.enqueue(written as usize);
            if flags.0 & libc::O_DSYNC == 0 {
                return Ok((written as u32, Duration::ZERO));
            }
            disk.throttle.wait(0);
            let delay = disk.sync_written(fh, offset..offset + written, flags.0, caller)?;
            Ok((written as u32, delay))
        };
        let respond = move |server: &Self, result: io::Result<(u32, Duration)>| match result {
            Ok((written, delay)) => server.reply_after(delay, move || reply.written(written)),
            Err(error) => reply.error(error.into()),
        };
        // The kernel decides when it flushes mapped memory, so such a write is not a crash point. A frozen disk does
        // not hold it either: these changes survive a kill, and a process cannot exit before they are flushed.
        if is_writeback {
            return respond(self, write(&self.0, data));
        }
        let mutation = Mutation::new(self, request, Kind::Write, &[File(ino)]);
        self.mutate(mutation.with_data(data), write, respond);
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
        ino: INodeNo,
        fh: FileHandle,
        datasync: bool,
        reply: ReplyEmpty,
    ) {
        let caller = request.pid();
        self.0.throttle.wait(0);
        let mutation = Mutation::new(self, request, Kind::Sync, &[File(ino)]);
        let respond = |server: &Self, result| server.reply_to_sync(reply, result);
        if self.0.completes_write(fh, caller) {
            return self.mutate(mutation, |_, _| Ok(Duration::ZERO), respond);
        }
        let sync = move |disk: &DiskState, _: &[u8]| disk.sync(fh, datasync, caller);
        self.mutate(mutation.syncing(fh), sync, respond);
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

    fn fsyncdir(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        let mutation = Mutation::new(self, request, Kind::SyncDir, &[File(ino)]);
        self.mutate(
            mutation,
            move |disk, _| disk.sync_directory(ino),
            |server, result| server.reply_to_sync(reply, result),
        );
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        match nix::sys::statvfs::statvfs(&self.0.root) {
            Ok(found) => {
                let is_full = *self.0.fault.lock() == DiskFault::Full;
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
        request: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let mutation = Mutation::new(self, request, Kind::Fallocate, &[File(ino)]);
        self.mutate(
            mutation,
            move |disk, _| disk.reserve(fh, offset, length, mode),
            |_, outcome| empty(reply, outcome),
        );
    }
}
