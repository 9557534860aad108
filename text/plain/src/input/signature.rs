//! Identifies common binary file types by their magic bytes.

/// The advice that is appended to the error for any of these types.
pub const ADVICE: &str = "; unpack it or save it as text first";

const KNOWN: [(&[u8], &str); 12] = [
    (b"PK\x03\x04", "a zip archive"),
    (b"PK\x05\x06", "an empty zip archive"),
    (b"\xfd7zXZ\0", "compressed by xz"),
    (b"BZh", "compressed by bzip2"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive"),
    (b"Rar!\x1a", "a rar archive"),
    (b"\x04\x22\x4d\x18", "compressed by lz4"),
    // Jepsen's binary test file, which contains the history.
    (
        b"JEPSEN",
        "a test.jepsen, whose history is in the history.edn next to it",
    ),
    (b"%PDF-", "a PDF"),
    (b"SQLite format 3\0", "an SQLite database"),
    (b"PAR1", "a Parquet file"),
    (b"\x7fELF", "a program"),
];

/// The offset of the magic bytes in a tar archive.
const TAR_MAGIC_OFFSET: usize = 257;

pub fn identify(beginning: &[u8]) -> Option<&'static str> {
    if beginning
        .get(TAR_MAGIC_OFFSET..)
        .is_some_and(|rest| rest.starts_with(b"ustar"))
    {
        return Some("a tar archive");
    }
    KNOWN
        .iter()
        .find(|(mark, _)| beginning.starts_with(mark))
        .map(|(_, name)| *name)
}
