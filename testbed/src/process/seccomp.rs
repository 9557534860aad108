//! Suspends the calls `sync` and `syncfs` until this process has responded to them. See seccomp_unotify(2).
//!
//! The filter depends only on the number of a call, so the kernel caches its result, and other calls do not run it.
#![allow(unsafe_code)]

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};

/// This machine's `AUDIT_ARCH_*`. The calls of other architectures have other numbers.
const ARCHITECTURE: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xC000_003E)
} else if cfg!(target_arch = "aarch64") {
    Some(0xC000_00B7)
} else {
    None
};

/// Receives the calls of the threads and processes that have the filter.
pub(super) struct Listener(OwnedFd);

/// A call whose thread waits for a response.
pub(super) struct Call {
    id: u64,
    pub thread: u32,
    /// The argument of `syncfs`, or `None` for `sync`.
    pub descriptor: Option<i32>,
}

impl Listener {
    /// Installs the filter for the calling thread, and for all threads and programs that it starts from now on. It needs
    /// `CAP_SYS_ADMIN` in the thread's user namespace.
    pub fn install() -> nix::Result<Self> {
        let instruction = |code: u32, k: u32, jt: u8, jf: u8| libc::sock_filter {
            code: code as u16,
            jt,
            jf,
            k,
        };
        let load =
            |at: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at as u32, 0, 0);
        // Skips the first number of instructions if the loaded value is equal, and the second if not.
        let compare = |value, equal, other| {
            instruction(
                libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K,
                value,
                equal,
                other,
            )
        };
        let finish = |action| instruction(libc::BPF_RET | libc::BPF_K, action, 0, 0);
        let mut filter = [
            load(offset_of!(libc::seccomp_data, arch)),
            compare(ARCHITECTURE.ok_or(Errno::ENOSYS)?, 0, 3),
            load(offset_of!(libc::seccomp_data, nr)),
            compare(libc::SYS_sync as u32, 2, 0),
            compare(libc::SYS_syncfs as u32, 1, 0),
            finish(libc::SECCOMP_RET_ALLOW),
            finish(libc::SECCOMP_RET_USER_NOTIF),
        ];
        let program = libc::sock_fprog {
            len: filter.len() as u16,
            filter: filter.as_mut_ptr(),
        };
        let install = |flags: libc::c_ulong| {
            // SAFETY: `program` and the instructions that it points to outlive the call, which only reads them.
            Errno::result(unsafe {
                libc::syscall(
                    libc::SYS_seccomp,
                    libc::SECCOMP_SET_MODE_FILTER,
                    flags,
                    &raw const program,
                )
            })
        };
        // Without the second flag, older kernels turn on mitigations of speculative execution that slow a program down.
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // The real calls are not interrupted by signals. Linux has a flag for that since 5.19.
        let descriptor = install(flags | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
            .or_else(|_| install(flags))?;
        // SAFETY: the call has returned a new descriptor, which nothing else owns.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(descriptor as i32) }))
    }

    /// Waits for the next call. Returns `None` once no thread has the filter.
    pub fn receive(&self) -> Option<Call> {
        loop {
            let mut polled = [PollFd::new(self.0.as_fd(), PollFlags::POLLIN)];
            match poll(&mut polled, PollTimeout::NONE) {
                Err(Errno::EINTR) => continue,
                Ok(_) if polled[0].revents()?.contains(PollFlags::POLLIN) => {}
                _ => return None,
            }
            // SAFETY: the struct consists of integers, and the kernel requires them to be zero.
            let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
            // SAFETY: this request writes one `seccomp_notif`.
            let received = unsafe {
                libc::ioctl(
                    self.0.as_raw_fd(),
                    libc::SECCOMP_IOCTL_NOTIF_RECV,
                    &raw mut call,
                )
            };
            match Errno::result(received) {
                Ok(_) => {
                    let is_syncfs = libc::c_long::from(call.data.nr) == libc::SYS_syncfs;
                    return Some(Call {
                        id: call.id,
                        thread: call.pid,
                        descriptor: is_syncfs.then_some(call.data.args[0] as i32),
                    });
                }
                // The caller was killed in the meantime.
                Err(Errno::ENOENT | Errno::EINTR) => {}
                Err(_) => return None,
            }
        }
    }

    /// Returns whether the caller still waits.
    pub fn is_pending(&self, call: &Call) -> bool {
        // SAFETY: this request reads one `u64`.
        let result = unsafe {
            libc::ioctl(
                self.0.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_ID_VALID,
                &raw const call.id,
            )
        };
        Errno::result(result) != Err(Errno::ENOENT)
    }

    /// Lets the kernel execute the call, or makes it fail with an error.
    pub fn respond(&self, call: &Call, error: Option<Errno>) {
        let mut response = libc::seccomp_notif_resp {
            id: call.id,
            val: 0,
            error: error.map_or(0, |errno| -(errno as i32)),
            flags: match error {
                Some(_) => 0,
                None => libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32,
            },
        };
        if self.send(&mut response) == Err(Errno::EINVAL) {
            // Before Linux 5.5, the kernel cannot continue a call, so it succeeds without reaching the real disks.
            response.flags = 0;
            let _ = self.send(&mut response);
        }
    }

    /// Fails with `ENOENT` if the caller has been killed.
    fn send(&self, response: &mut libc::seccomp_notif_resp) -> nix::Result<()> {
        // SAFETY: this request reads one `seccomp_notif_resp`.
        let sent = unsafe {
            libc::ioctl(
                self.0.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_SEND,
                &raw mut *response,
            )
        };
        Errno::result(sent).map(drop)
    }
}
