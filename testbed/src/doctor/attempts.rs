//! The capability tests. Each performs one step of the netns environment's setup in a child process, using only system
//! calls.

use super::child::{attempt, in_grandchild};
use crate::netns::netlink::{Peer, Request};
use crate::netns::open_packet_socket;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{getegid, geteuid, write};
use std::ffi::CStr;
use std::io;

/// The uid and gid maps that make the caller root in a new user namespace.
struct Maps {
    uid: String,
    gid: String,
}

impl Maps {
    fn for_caller() -> Self {
        Self {
            uid: format!("0 {} 1", geteuid()),
            gid: format!("0 {} 1", getegid()),
        }
    }

    /// Enters new namespaces, through a new user namespace if the caller lacks the privilege.
    fn enter(&self, namespaces: CloneFlags) -> nix::Result<()> {
        match unshare(namespaces) {
            Err(Errno::EPERM) => self.enter_as_user(namespaces),
            other => other,
        }
    }

    fn enter_as_user(&self, namespaces: CloneFlags) -> nix::Result<()> {
        unshare(CloneFlags::CLONE_NEWUSER | namespaces)?;
        write_file(c"/proc/self/setgroups", "deny")?;
        write_file(c"/proc/self/uid_map", &self.uid)?;
        write_file(c"/proc/self/gid_map", &self.gid)
    }
}

pub(super) fn user_namespace() -> io::Result<()> {
    let maps = Maps::for_caller();
    attempt(move || maps.enter_as_user(CloneFlags::empty()))
}

pub(super) fn namespaces() -> io::Result<()> {
    let maps = Maps::for_caller();
    let all = CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWUTS;
    attempt(move || {
        maps.enter(all)?;
        // The user namespace may have been created without capabilities, so exercise one.
        nix::unistd::sethostname("probe")
    })
}

pub(super) fn packet_socket() -> io::Result<()> {
    let maps = Maps::for_caller();
    /// The interface index of `lo` in every network namespace.
    const LO: u32 = 1;
    attempt(move || {
        maps.enter(CloneFlags::CLONE_NEWNET)?;
        open_packet_socket(LO, 1 << 16).map(drop).map_err(errno)
    })
}

pub(super) fn veth() -> io::Result<()> {
    let maps = Maps::for_caller();
    let peer = Peer {
        name: "probe1",
        mac: [2, 0, 0, 0, 0, 1],
        namespace: None,
    };
    let request = Request::add_veth("probe0", &peer);
    attempt(move || {
        maps.enter(CloneFlags::CLONE_NEWNET)?;
        request.send()
    })
}

pub(super) fn proc_mount() -> io::Result<()> {
    let maps = Maps::for_caller();
    attempt(move || {
        maps.enter(CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS)?;
        in_grandchild(|| {
            let none = None::<&CStr>;
            let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
            mount(none, c"/", none, private, none)?;
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            mount(Some(c"proc"), c"/proc", Some(c"proc"), flags, none)
        })
    })
}

fn write_file(path: &CStr, text: &str) -> nix::Result<()> {
    let file = open(path, OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    write(&file, text.as_bytes()).map(drop)
}

fn errno(error: io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(nix::libc::EIO))
}
