//! Translates the kernel's FUSE requests into file operations, and sends the replies.

use super::metadata::{Ownership, drop_privileges};
use super::mutation::Mutation;
use super::mutation::Subject::{Entry, File};
use super::{DiskState, options};
use crate::DiskFault;
use crate::points::OperationKind as Kind;
use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation,
    INodeNo, InitFlags, IoctlFlags, KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags,
    ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyIoctl,
    ReplyLseek, ReplyOpen, ReplyStatfs, ReplyStatx, ReplyWrite, ReplyXattr, Request,
    SecurityContext, SetAttr, StatxAttr, StatxMask, Whence, WriteFlags,
};
use nix::libc;
use nix::sys::stat::{self, SFlag, mknod};
use rustix::fs::XattrFlags;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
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
        ownership: Ownership,
        reply: ReplyEntry,
        make: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
    ) {
        let name = name.to_owned();
        self.mutate(
            mutation,
            move |disk, _| disk.make(parent, &name, ownership, make),
            |_, created| entry(reply, created.map(|(found, ())| found)),
        );
    }

    /// Sets an extended attribute, or removes it if `value` is `None`.
    fn change_xattr(
        &self,
        request: &Request,
        (file, name): (INodeNo, &OsStr),
        value: Option<&[u8]>,
        flags: XattrFlags,
        reply: ReplyEmpty,
    ) {
        let mutation = Mutation::new(self, request, Kind::Xattr, &[File(file)]);
        let (name, value) = (name.to_owned(), value.map(<[u8]>::to_vec));
        self.mutate(
            mutation,
            move |disk, _| disk.set_xattr(file.0, &name, value.as_deref(), flags),
            |_, outcome| empty(reply, outcome),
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

fn created(reply: ReplyCreate, file: io::Result<(FileAttr, FileHandle)>) {
    match file {
        Ok((found, handle)) => reply.created(
            &CACHE_TTL,
            &found,
            GENERATION,
            handle,
            FopenFlags::FOPEN_KEEP_CACHE,
        ),
        Err(error) => reply.error(error.into()),
    }
}

/// A caller whose buffer has no capacity asks for the size.
fn xattr(reply: ReplyXattr, capacity: u32, bytes: io::Result<Option<Vec<u8>>>) {
    match bytes {
        Ok(Some(bytes)) if capacity == 0 => reply.size(bytes.len() as u32),
        Ok(Some(bytes)) if bytes.len() > capacity as usize => reply.error(Errno::ERANGE),
        Ok(Some(bytes)) => reply.data(&bytes),
        Ok(None) => reply.error(Errno::ENODATA),
        Err(error) => reply.error(error.into()),
    }
}

/// Returns the permission bits of a new file.
fn permissions(mode: Mode, umask: Mode) -> u32 {
    mode.difference(umask).bits().into()
}

fn ownership(owner: Owner, mode: Mode, umask: Mode) -> Ownership {
    let mode = Some(permissions(mode, umask));
    Ownership { owner, mode }
}

/// The kernel itself implements locks and `copy_file_range`, in terms of the other requests.
impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Unless we clear the privileges of a changed file, the kernel requests an extended attribute before every write.
        for capability in [
            InitFlags::FUSE_HANDLE_KILLPRIV_V2,
            InitFlags::FUSE_POSIX_ACL,
        ] {
            // An old kernel works without it.
            let _ = config.add_capabilities(capability);
        }
        // The parts of a large direct write must arrive in order, so that a crash point names the same part in every run.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.0.lookup_entry(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, _: u64) {
        let mut links = self.0.followed_links.lock();
        let mut tree = self.0.tree.lock();
        tree.forgotten(ino.0);
        if tree.content(ino.0).is_none() {
            links.remove(&ino.0);
        }
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        attr(reply, self.0.attributes(ino.0));
    }

    fn statx(
        &self,
        _: &Request,
        ino: INodeNo,
        _: Option<FileHandle>,
        _: StatxMask,
        reply: ReplyStatx,
    ) {
        match self.0.attributes(ino.0) {
            Ok(found) => {
                let btime = Some(found.crtime).filter(|time| *time != UNIX_EPOCH);
                reply.statx(
                    &CACHE_TTL,
                    &StatxAttr {
                        btime,
                        ..found.into()
                    },
                );
            }
            Err(error) => reply.error(error.into()),
        }
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        changes: SetAttr,
        fh: Option<FileHandle>,
        drops_privileges: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr {
            uid,
            gid,
            size,
            atime,
            mtime,
            ..
        } = changes;
        let mode = changes.mode.map(|mode| u32::from(mode.bits()));
        let change = move |disk: &DiskState, _: &[u8]| {
            if drops_privileges {
                drop_privileges(&disk.inode(ino.0)?.0)?;
            }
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

    fn setxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: fuser::XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let flags = XattrFlags::from_bits_retain(flags.bits().cast_unsigned());
        self.change_xattr(request, (ino, name), Some(value), flags, reply);
    }

    fn removexattr(&self, request: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.change_xattr(request, (ino, name), None, XattrFlags::empty(), reply);
    }

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        xattr(
            reply,
            size,
            self.0.inode(ino.0).and_then(|file| file.xattr(name)),
        );
    }

    fn listxattr(&self, _: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let names = self.0.inode(ino.0).and_then(|file| file.xattr_names());
        xattr(reply, size, names.map(Some));
    }

    fn readlink(&self, request: &Request, ino: INodeNo, reply: ReplyData) {
        self.0.followed_links.lock().insert(ino.0, request.pid());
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
        kind: FileType,
        mode: Mode,
        umask: Mode,
        rdev: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = match kind {
            FileType::NamedPipe => SFlag::S_IFIFO,
            FileType::CharDevice => SFlag::S_IFCHR,
            FileType::BlockDevice => SFlag::S_IFBLK,
            FileType::Directory => SFlag::S_IFDIR,
            FileType::RegularFile => SFlag::S_IFREG,
            FileType::Symlink => SFlag::S_IFLNK,
            FileType::Socket => SFlag::S_IFSOCK,
        };
        let ownership = ownership(owner, mode, umask);
        let mode = stat::Mode::from_bits_truncate(permissions(mode, umask));
        let make = move |path: &Path| Ok(mknod(path, kind, mode, rdev.into())?);
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, name)]);
        self.make(mutation, (parent, name), ownership, reply, make);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let make = move |path: &Path| {
            fs::DirBuilder::new()
                .mode(permissions(mode, umask))
                .create(path)
        };
        let mutation = Mutation::new(self, request, Kind::Mkdir, &[Entry(parent, name)]);
        self.make(
            mutation,
            (parent, name),
            ownership(owner, mode, umask),
            reply,
            make,
        );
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
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let target = target.to_owned();
        let make = move |path: &Path| symlink(target, path);
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, link_name)]);
        self.make(
            mutation,
            (parent, link_name),
            Ownership { owner, mode: None },
            reply,
            make,
        );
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
        mode: Mode,
        umask: Mode,
        flags: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let mut options = options(flags);
        options
            .write(true)
            .create(true)
            .mode(permissions(mode, umask));
        options.create_new(flags.0 & libc::O_EXCL != 0);
        let mutation = Mutation::new(self, request, Kind::Create, &[Entry(parent, name)]);
        let name = name.to_owned();
        let ownership = ownership(owner, mode, umask);
        let create =
            move |disk: &DiskState, _: &[u8]| disk.create(parent, &name, ownership, &options);
        self.mutate(mutation, create, |_, file| created(reply, file));
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        created(
            reply,
            self.0
                .create_temporary(parent, ownership(owner, mode, umask)),
        );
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
            if write_flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
                drop_privileges(&disk.handle(fh)?.file)?;
            }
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
        self.0.activity.lock().syncs += 1;
        let mutation = Mutation::new(self, request, Kind::Sync, &[File(ino)]);
        let respond = |server: &Self, result| server.reply_to_sync(reply, result);
        if self.0.completes_write(fh, caller) {
            return self.mutate(mutation, |_, _| Ok(Duration::ZERO), respond);
        }
        let sync = move |disk: &DiskState, _: &[u8]| disk.sync(fh, datasync, caller);
        self.mutate(mutation.syncing(fh), sync, respond);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(self.0.new_handle(), FopenFlags::empty());
    }

    fn readdir(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let add = |number, next, kind, name: &OsStr| reply.add(number, next, kind, name);
        match self.0.list(ino, fh, offset, add) {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(error.into()),
        }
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
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let mutation = Mutation::new(self, request, Kind::Fallocate, &[File(ino)]);
        self.mutate(
            mutation,
            move |disk, _| disk.fallocate(fh, offset..offset + length, mode.bits()),
            |_, outcome| empty(reply, outcome),
        );
    }

    fn lseek(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        let disk = Arc::clone(&self.0);
        // Changes to mapped memory may have filled holes. Flushing them sends more requests, which need the FUSE threads.
        thread::spawn(move || {
            if disk.files_open_for_writing().contains(&ino.0)
                && let Some(kernel) = disk.kernel.get()
            {
                let _ = kernel.inval_inode(ino, 0, 0);
            }
            match disk.seek(fh, offset, whence) {
                Ok(found) => reply.offset(found),
                Err(error) => reply.error(error.into()),
            }
        });
    }

    fn ioctl(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        request: u32,
        input: &[u8],
        output_bytes: u32,
        reply: ReplyIoctl,
    ) {
        match self.0.ioctl(ino.0, request, input, output_bytes) {
            Ok(output) => reply.ioctl(0, &output),
            Err(error) => reply.error(error.into()),
        }
    }
}
