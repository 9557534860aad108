//! Responds to `ioctl`. No file has any of the flags of `chattr`, and all other requests are refused.

use super::DiskState;
use crate::refusals::Call;
use nix::libc;
use rustix::fs::IFlags;
use std::io;

/// A request's type and number, without the size of its argument, which depends on the architecture.
type Command = (u8, u8);

const GET_FLAGS: Command = (b'f', 1);
const SET_FLAGS: Command = (b'f', 2);
/// `FS_IOC_FSGETXATTR` and `FS_IOC_FSSETXATTR`, whose argument begins with the same flags under other numbers.
const GET_XFLAGS: Command = (b'X', 31);
const SET_XFLAGS: Command = (b'X', 32);

/// The flags that make writes durable, and all that ext4 accepts (`EXT4_FL_USER_VISIBLE`).
const SYNC_FLAGS: IFlags = IFlags::SYNC
    .union(IFlags::DIRSYNC)
    .union(IFlags::JOURNALING);
const EXT4_FLAGS: u32 = 0x725B_DFFF;
/// `FS_EXTENT_FL`, which every file on ext4 has already.
const EXTENT_FLAG: u32 = 0x8_0000;
/// `FS_XFLAG_SYNC`, and that with `FS_XFLAG_IMMUTABLE`, `APPEND`, `NOATIME` and `NODUMP`.
const SYNC_XFLAGS: u32 = 0x20;
const EXT4_XFLAGS: u32 = SYNC_XFLAGS | 0x08 | 0x10 | 0x40 | 0x80;

/// The other requests that ext4 accepts with the default features. Those that it refuses, such as `FICLONE` and the `TCGETS`
/// of `isatty`, are refused without a record.
const EXT4_REQUESTS: [(Command, Call); 17] = [
    ((b'v', 1), Call::optional("ioctl(FS_IOC_GETVERSION)")),
    ((b'f', 3), Call::optional("ioctl(EXT4_IOC_GETVERSION)")),
    ((b'f', 12), Call::optional("ioctl(EXT4_IOC_ALLOC_DA_BLKS)")),
    ((b'f', 15), Call::essential("ioctl(EXT4_IOC_MOVE_EXT)")),
    (
        (b'f', 18),
        Call::optional("ioctl(EXT4_IOC_PRECACHE_EXTENTS)"),
    ),
    ((b'f', 40), Call::optional("ioctl(EXT4_IOC_CLEAR_ES_CACHE)")),
    ((b'f', 41), Call::optional("ioctl(EXT4_IOC_GETSTATE)")),
    ((b'f', 42), Call::optional("ioctl(EXT4_IOC_GET_ES_CACHE)")),
    ((b'f', 43), Call::essential("ioctl(EXT4_IOC_CHECKPOINT)")),
    ((b'f', 44), Call::optional("ioctl(EXT4_IOC_GETFSUUID)")),
    ((0x15, 0), Call::optional("ioctl(FS_IOC_GETFSUUID)")),
    ((0x15, 1), Call::optional("ioctl(FS_IOC_GETFSSYSFSPATH)")),
    ((0x94, 49), Call::optional("ioctl(FS_IOC_GETFSLABEL)")),
    ((0x94, 50), Call::optional("ioctl(FS_IOC_SETFSLABEL)")),
    ((b'X', 59), Call::optional("ioctl(FS_IOC_GETFSMAP)")),
    ((b'X', 121), Call::optional("ioctl(FITRIM)")),
    ((b'X', 125), Call::essential("ioctl(FS_IOC_SHUTDOWN)")),
];

impl DiskState {
    /// Returns the bytes for the caller's buffer.
    pub(super) fn ioctl(
        &self,
        number: u64,
        request: u32,
        input: &[u8],
        output_bytes: u32,
    ) -> io::Result<Vec<u8>> {
        let [.., kind, index] = request.to_be_bytes();
        let flags = input
            .first_chunk()
            .map_or(0, |bytes| u32::from_ne_bytes(*bytes));
        match (kind, index) {
            GET_FLAGS | GET_XFLAGS => Ok(vec![0; output_bytes as usize]),
            SET_FLAGS => {
                self.set_flags(number, flags & !EXTENT_FLAG, SYNC_FLAGS.bits(), EXT4_FLAGS)
            }
            SET_XFLAGS => self.set_flags(number, flags, SYNC_XFLAGS, EXT4_XFLAGS),
            command => Err(
                match EXT4_REQUESTS.iter().find(|(known, _)| *known == command) {
                    Some((_, call)) => self.refuse(*call, number, libc::ENOTTY),
                    None => io::Error::from_raw_os_error(libc::ENOTTY),
                },
            ),
        }
    }

    fn set_flags(&self, number: u64, flags: u32, sync: u32, known: u32) -> io::Result<Vec<u8>> {
        if flags == 0 {
            return Ok(Vec::new());
        }
        // ext4 refuses these too, such as the `FS_NOCOW_FL` that stores set for btrfs.
        if flags & !known != 0 {
            return Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP));
        }
        let call = if flags & sync == 0 {
            Call::optional("ioctl(FS_IOC_SETFLAGS)")
        } else {
            Call::essential("ioctl(FS_IOC_SETFLAGS) for synchronous updates")
        };
        Err(self.refuse(call, number, libc::EOPNOTSUPP))
    }
}
