//! The capability tests. Each performs one step of the netns environment's setup in a child process, using only system
//! calls.

use super::child::{attempt, in_grandchild};
use crate::netns::open_packet_socket;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};
use nix::sys::stat::Mode;
use nix::unistd::{getegid, geteuid, write};
use rtnetlink::LinkVeth;
use rtnetlink::packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REQUEST, NetlinkMessage};
use rtnetlink::packet_route::RouteNetlinkMessage;
use std::ffi::CStr;
use std::io;
use std::os::fd::AsRawFd;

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
    let request = veth_request();
    attempt(move || {
        maps.enter(CloneFlags::CLONE_NEWNET)?;
        netlink_request(&request)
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

/// Returns the netlink message that creates a veth pair.
fn veth_request() -> Vec<u8> {
    let link = LinkVeth::new("probe0", "probe1").build();
    let mut message = NetlinkMessage::from(RouteNetlinkMessage::NewLink(link));
    message.header.flags = NLM_F_REQUEST | NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;
    message.finalize();
    let mut bytes = vec![0; message.buffer_len()];
    message.serialize(&mut bytes);
    bytes
}

/// Sends a netlink request that asks for an acknowledgement, and returns the result.
fn netlink_request(request: &[u8]) -> nix::Result<()> {
    let kernel = socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkRoute,
    )?;
    send(kernel.as_raw_fd(), request, MsgFlags::empty())?;
    let mut response = [0; 4096];
    let length = recv(kernel.as_raw_fd(), &mut response, MsgFlags::empty())?;
    // The 16-byte header is followed by a negative error code, or zero.
    let code = response[..length].get(16..20);
    match code
        .and_then(|code| code.try_into().ok())
        .map(i32::from_ne_bytes)
    {
        Some(0) => Ok(()),
        Some(code) => Err(Errno::from_raw(-code)),
        None => Err(Errno::EBADMSG),
    }
}

fn write_file(path: &CStr, text: &str) -> nix::Result<()> {
    let file = open(path, OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?;
    write(&file, text.as_bytes()).map(drop)
}

fn errno(error: io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(nix::libc::EIO))
}
