//! The calls that few stores use. Each case runs on the simulated disk and on real ext4, which must behave alike.

use super::kernel::real::{RealDisk, can_format};
use super::{disk, tools};
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, FallocateFlags as Allocate, Flock, FlockArg, fallocate};
use nix::libc;
use nix::sys::stat::{Mode, UtimensatFlags, umask, utimensat};
use nix::sys::time::TimeSpec;
use nix::unistd::{Whence, linkat, lseek, mkfifo};
use rustix::fs::{
    Dir, IFlags, RawDir, RenameFlags, XattrFlags, lgetxattr, listxattr, removexattr, renameat_with,
    setxattr,
};
use rustix::io::Errno as Error;
use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::mem::MaybeUninit;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{
    FileExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown, lchown, symlink,
};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

pub const PUNCH: Allocate = Allocate::FALLOC_FL_PUNCH_HOLE.union(Allocate::FALLOC_FL_KEEP_SIZE);
pub const ZERO: Allocate = Allocate::FALLOC_FL_ZERO_RANGE;
const XATTR: &str = "user.checksum";
const NOBODY: u32 = 65534;

pub fn xattr(path: &Path) -> Option<Vec<u8>> {
    let mut value = [0; 100];
    let len = lgetxattr(path, XATTR, &mut value[..]).ok()?;
    Some(value[..len].to_vec())
}

pub fn set_xattr(path: &Path, value: &[u8]) {
    setxattr(path, XATTR, value, XattrFlags::empty()).unwrap();
}

pub fn remove_xattr(path: &Path) {
    removexattr(path, XATTR).unwrap();
}

pub fn allocate(file: &File, mode: Allocate, offset: u64, bytes: u64) -> io::Result<()> {
    Ok(fallocate(file, mode, offset as i64, bytes as i64)?)
}

pub fn open(path: &Path) -> File {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    options.open(path).unwrap()
}

/// Returns a file from `O_TMPFILE` with this content.
pub fn temporary(directory: &Path, content: &[u8]) -> File {
    let mut options = OpenOptions::new();
    options.read(true).write(true).custom_flags(libc::O_TMPFILE);
    let mut file = options.open(directory).unwrap();
    file.write_all(content).unwrap();
    file
}

fn descriptor_path(file: &File) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

pub fn link(file: &File, path: &Path) {
    let source = descriptor_path(file);
    linkat(
        AT_FDCWD,
        &*source,
        AT_FDCWD,
        path,
        AtFlags::AT_SYMLINK_FOLLOW,
    )
    .unwrap();
}

const CASES: [fn(&Path); 13] = [
    a_rewound_listing_is_current,
    a_position_in_a_listing_outlives_removals_and_its_descriptor,
    extended_attributes_can_be_set_listed_and_removed,
    holes_read_as_zeros_and_can_be_found,
    data_in_mapped_memory_is_not_a_hole,
    a_temporary_file_is_invisible_until_it_is_linked,
    the_metadata_of_a_link_or_a_pipe_are_its_own,
    a_removed_file_or_directory_stays_usable,
    renames_take_flags,
    a_new_file_gets_the_callers_mode_and_the_directorys_group,
    other_users_are_bound_by_access_control_lists_and_drop_privileges,
    locks_sockets_and_copies_work,
    a_file_has_a_birth_time_and_no_flags,
];

fn run_cases(root: &Path) {
    for (index, case) in CASES.iter().enumerate() {
        let directory = root.join(index.to_string());
        fs::create_dir(&directory).unwrap();
        case(&directory);
    }
}

#[test]
fn the_simulated_disk_accepts_the_calls() {
    let Some((dir, disk)) = disk(|_| {}) else {
        return;
    };
    run_cases(dir.path());
    assert_eq!(disk.refusals(), []);
}

#[test]
fn ext4_accepts_the_calls() {
    // This also gives the thread its own mount namespace.
    if disk(|_| ()).is_none() {
        return;
    }
    if !tools::is_installed("mount") || !can_format("ext4") {
        return tools::skip("mount or mkfs.ext4 is not installed");
    }
    match RealDisk::new("ext4") {
        Ok(ext4) => run_cases(&ext4.mount_point()),
        Err(why) => tools::skip_unavailable(&why),
    }
}

fn a_rewound_listing_is_current(root: &Path) {
    let mut directory = Dir::new(File::open(root).unwrap()).unwrap();
    let mut count = || {
        let count = directory.by_ref().count();
        directory.rewind();
        count
    };
    fs::write(root.join("a"), "").unwrap();
    assert_eq!(count(), 3);
    fs::write(root.join("b"), "").unwrap();
    assert_eq!(count(), 4);
    fs::remove_file(root.join("a")).unwrap();
    assert_eq!(count(), 3);
    let parent = directory.flatten().find(|entry| entry.file_name() == c"..");
    assert_eq!(
        parent.unwrap().ino(),
        fs::metadata(root.join("..")).unwrap().ino()
    );
}

fn a_position_in_a_listing_outlives_removals_and_its_descriptor(root: &Path) {
    let mut names = BTreeSet::from_iter((0..50).map(|number| number.to_string()));
    names.iter().for_each(|name| drop(open(&root.join(name))));
    let (mut position, mut buffer) = (0, [MaybeUninit::uninit(); 256]);
    loop {
        let directory = File::open(root).unwrap();
        lseek(&directory, position, Whence::SeekSet).unwrap();
        let mut entries = RawDir::new(&directory, &mut buffer);
        let Some(entry) = entries.next() else { break };
        let entry = entry.unwrap();
        let name = entry.file_name().to_str().unwrap();
        if names.remove(name) {
            fs::remove_file(root.join(name)).unwrap();
        }
        position = entry.next_entry_cookie() as i64;
    }
    assert_eq!(names, BTreeSet::new());
}

fn extended_attributes_can_be_set_listed_and_removed(root: &Path) {
    fs::write(root.join("file"), "").unwrap();
    for path in [root, &root.join("file")] {
        let set = |flags| setxattr(path, XATTR, b"old", flags);
        assert_eq!(set(XattrFlags::REPLACE), Err(Error::NODATA));
        assert_eq!(set(XattrFlags::CREATE), Ok(()));
        assert_eq!(set(XattrFlags::CREATE), Err(Error::EXIST));
        assert_eq!(lgetxattr(path, XATTR, &mut [0; 2][..]), Err(Error::RANGE));
        set_xattr(path, b"");
        assert_eq!(xattr(path), Some(Vec::new()));
        let mut names = [0; 100];
        let len = listxattr(path, &mut names[..]).unwrap();
        assert!(
            names[..len]
                .split(|byte| *byte == 0)
                .any(|name| name == XATTR.as_bytes())
        );
        remove_xattr(path);
        assert_eq!(removexattr(path, XATTR), Err(Error::NODATA));
        assert_eq!(
            setxattr(path, "other.name", b"", XattrFlags::empty()),
            Err(Error::NOTSUP)
        );
    }
}

fn holes_read_as_zeros_and_can_be_found(root: &Path) {
    let (path, mut expected) = (root.join("file"), vec![1; 20_000]);
    fs::write(&path, &expected).unwrap();
    let file = open(&path);
    for (mode, range, len) in [
        (PUNCH, 100..9000, 20_000),
        (PUNCH, 10_000..10_010, 20_000),
        (PUNCH, 19_990..50_000, 20_000),
        (ZERO | Allocate::FALLOC_FL_KEEP_SIZE, 19_000..30_000, 20_000),
        (ZERO, 18_000..30_000, 30_000),
    ] {
        allocate(&file, mode, range.start as u64, range.len() as u64).unwrap();
        expected.resize(len, 0);
        expected[range.start..range.end.min(len)].fill(0);
        assert!(fs::read(&path).unwrap() == expected, "{mode:?} {range:?}");
    }
    assert_eq!(lseek(&file, 0, Whence::SeekHole), Ok(4096));
    assert_eq!(lseek(&file, 4096, Whence::SeekData), Ok(8192));
    assert_eq!(lseek(&file, 30_000, Whence::SeekData), Err(Errno::ENXIO));
}

fn data_in_mapped_memory_is_not_a_hole(root: &Path) {
    let file = open(&root.join("file"));
    file.set_len(8192).unwrap();
    // SAFETY: The mapping is new and lies within the file, and nothing refers to it after it is unmapped.
    #[allow(unsafe_code)]
    let found = unsafe {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let memory = libc::mmap(
            std::ptr::null_mut(),
            8192,
            protection,
            libc::MAP_SHARED,
            file.as_raw_fd(),
            0,
        );
        assert_ne!(memory, libc::MAP_FAILED);
        memory.cast::<u8>().add(5000).write_volatile(1);
        let found = lseek(&file, 4096, Whence::SeekData);
        libc::munmap(memory, 8192);
        found
    };
    assert_eq!(found, Ok(4096));
}

fn a_temporary_file_is_invisible_until_it_is_linked(root: &Path) {
    let (file, path) = (temporary(root, b"text"), root.join("file"));
    file.set_permissions(Permissions::from_mode(0o640)).unwrap();
    set_xattr(descriptor_path(&file).as_ref(), b"7");
    assert_eq!(fs::read_dir(root).unwrap().count(), 0);
    assert_eq!(file.metadata().unwrap().nlink(), 0);
    link(&file, &path);
    let found = fs::metadata(&path).unwrap();
    assert_eq!(
        (found.ino(), found.nlink(), found.mode() & 0o777),
        (file.metadata().unwrap().ino(), 1, 0o640)
    );
    drop(file);
    assert_eq!(
        (fs::read(&path).unwrap(), xattr(&path).unwrap()),
        (b"text".into(), b"7".into())
    );
}

fn the_metadata_of_a_link_or_a_pipe_are_its_own(root: &Path) {
    fs::write(root.join("file"), "").unwrap();
    symlink("file", root.join("link")).unwrap();
    symlink("nowhere", root.join("dangling")).unwrap();
    mkfifo(&root.join("pipe"), Mode::S_IRWXU).unwrap();
    for name in ["link", "dangling", "pipe"] {
        let (path, time) = (root.join(name), TimeSpec::new(-5, 7));
        utimensat(
            AT_FDCWD,
            &path,
            &TimeSpec::UTIME_OMIT,
            &time,
            UtimensatFlags::NoFollowSymlink,
        )
        .unwrap();
        lchown(&path, Some(NOBODY), None).unwrap();
        fs::hard_link(&path, root.join(format!("{name}-2"))).unwrap();
        let found = fs::symlink_metadata(&path).unwrap();
        assert_eq!(
            (
                found.mtime(),
                found.mtime_nsec(),
                found.uid(),
                found.nlink()
            ),
            (-5, 7, NOBODY, 2)
        );
        assert!(found.atime() > 0);
    }
    // A change makes the kernel read the attributes again.
    fs::set_permissions(root.join("file"), Permissions::from_mode(0o600)).unwrap();
    let target = fs::metadata(root.join("file")).unwrap();
    assert!(target.mtime() > 0 && target.uid() == 0);
}

fn a_removed_file_or_directory_stays_usable(root: &Path) {
    let path = |name| root.join(name);
    fs::create_dir(path("directory")).unwrap();
    for name in ["removed", "replaced", "new"] {
        fs::write(path(name), "text").unwrap();
    }
    let files = ["directory", "removed", "replaced"].map(|name| File::open(path(name)).unwrap());
    fs::remove_dir(path("directory")).unwrap();
    fs::remove_file(path("removed")).unwrap();
    fs::rename(path("new"), path("replaced")).unwrap();
    for file in &files {
        file.set_permissions(Permissions::from_mode(0o700)).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_secs(9))
            .unwrap();
        file.sync_all().unwrap();
        let found = file.metadata().unwrap();
        assert_eq!((found.nlink(), found.mtime()), (0, 9));
    }
    fs::write(descriptor_path(&files[1]), "reopened").unwrap();
    assert_eq!(files[1].metadata().unwrap().len(), 8);
}

fn renames_take_flags(root: &Path) {
    let rename =
        |from, to, flags| renameat_with(AT_FDCWD, root.join(from), AT_FDCWD, root.join(to), flags);
    fs::write(root.join("a"), "a").unwrap();
    fs::create_dir(root.join("b")).unwrap();
    assert_eq!(rename("a", "b", RenameFlags::NOREPLACE), Err(Error::EXIST));
    rename("a", "b", RenameFlags::EXCHANGE).unwrap();
    rename("b", "c", RenameFlags::NOREPLACE).unwrap();
    assert_eq!(fs::read(root.join("c")).unwrap(), b"a");
    assert!(root.join("a").is_dir());
}

fn a_new_file_gets_the_callers_mode_and_the_directorys_group(root: &Path) {
    chown(root, None, Some(NOBODY)).unwrap();
    fs::set_permissions(root, Permissions::from_mode(0o2777)).unwrap();
    // The thread has had its own umask since it got its own mount namespace, but shares it with the disk's threads.
    let old = umask(Mode::from_bits_truncate(0o022));
    assert!(super::shell(root, "umask 0 && mkdir directory && : > file"));
    umask(old);
    for (name, mode) in [("directory", 0o2777), ("file", 0o666)] {
        let found = fs::metadata(root.join(name)).unwrap();
        assert_eq!(
            (found.mode() & 0o7777, found.gid()),
            (mode, NOBODY),
            "{name}"
        );
    }
}

fn other_users_are_bound_by_access_control_lists_and_drop_privileges(root: &Path) {
    let path = root.join("file");
    let file = open(&path);
    file.set_permissions(Permissions::from_mode(0o4600))
        .unwrap();
    let appends = || {
        // Reopening the descriptor checks the rights to the file, but not to its directories.
        let mut shell = Command::new("sh");
        shell
            .args(["-c", "exec 2>&-; echo text >> /proc/self/fd/0"])
            .stdin(file.try_clone().unwrap());
        shell
            .current_dir("/")
            .uid(NOBODY)
            .gid(NOBODY)
            .status()
            .unwrap()
            .success()
    };
    assert!(!appends());
    // Version 2, and the entries for the owner, one user, the group, the mask and all others.
    let mut list = 2u32.to_le_bytes().to_vec();
    for (tag, rights) in [(1u16, 6u16), (2, 6), (4, 0), (0x10, 6), (0x20, 0)] {
        list.extend(
            [
                &tag.to_le_bytes()[..],
                &rights.to_le_bytes(),
                &NOBODY.to_le_bytes(),
            ]
            .concat(),
        );
    }
    setxattr(&path, "system.posix_acl_access", &list, XattrFlags::empty()).unwrap();
    assert!(appends());
    assert_eq!(fs::metadata(&path).unwrap().mode() & 0o7777, 0o660);
}

fn locks_sockets_and_copies_work(root: &Path) {
    let path = root.join("file");
    let lock =
        || Flock::lock(open(&path), FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| errno);
    let locked = lock().unwrap();
    assert_eq!(lock().unwrap_err(), Errno::EWOULDBLOCK);

    let _listener = UnixListener::bind(root.join("socket")).unwrap();
    UnixStream::connect(root.join("socket")).unwrap();
    assert!(
        fs::metadata(root.join("socket"))
            .unwrap()
            .file_type()
            .is_socket()
    );

    locked.write_all_at(b"text", 0).unwrap();
    let copy = open(&root.join("copy"));
    assert_eq!(
        rustix::fs::copy_file_range(&*locked, Some(&mut 1), &copy, None, 10),
        Ok(3)
    );
    assert_eq!(fs::read(root.join("copy")).unwrap(), b"ext");
}

fn a_file_has_a_birth_time_and_no_flags(root: &Path) {
    let file = open(&root.join("file"));
    let has_birth_time = |path: &Path| fs::metadata(path).unwrap().created().is_ok();
    assert!(has_birth_time(root) || !has_birth_time(&std::env::temp_dir()));
    let flags = rustix::fs::ioctl_getflags(&file).unwrap();
    assert_eq!(flags & (IFlags::SYNC | IFlags::IMMUTABLE), IFlags::empty());
    rustix::fs::ioctl_setflags(&file, flags).unwrap();
    assert_eq!(
        rustix::fs::ioctl_setflags(&file, flags | IFlags::NOCOW),
        Err(Error::NOTSUP)
    );
    assert_eq!(rustix::fs::ioctl_blksszget(&file), Err(Error::NOTTY));
}
