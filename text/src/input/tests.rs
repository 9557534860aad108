use super::*;
use std::io::Write;

const SAMPLE: &str = "nodes: 3 # Größe 😀\nname: x\n";

fn read(bytes: &[u8]) -> Result<String, String> {
    let mut text = String::new();
    Text::new(bytes)
        .and_then(|mut input| input.read_to_string(&mut text))
        .map_err(|error| error.to_string())?;
    Ok(text)
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    out.write_all(text).unwrap();
    out.finish().unwrap()
}

fn zstd(text: &[u8]) -> Vec<u8> {
    zstd::bulk::compress(text, 1).unwrap()
}

#[test]
fn text_is_the_same_in_every_encoding_and_compression() {
    let marked = format!("\u{feff}{SAMPLE}");
    let mut parts = gzip(&SAMPLE.as_bytes()[..7]);
    parts.extend(gzip(&SAMPLE.as_bytes()[7..]));
    let skipped = [
        &[0x51, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 9, 9],
        &zstd(SAMPLE.as_bytes())[..],
    ];
    for (how, bytes) in [
        ("plain", SAMPLE.as_bytes().to_vec()),
        ("with a mark", marked.as_bytes().to_vec()),
        (
            "UTF-16 with a mark, little",
            utf16(&marked, u16::to_le_bytes),
        ),
        ("UTF-16 with a mark, big", utf16(&marked, u16::to_be_bytes)),
        ("gzip", gzip(SAMPLE.as_bytes())),
        ("gzip in parts", parts),
        ("zstd", zstd(SAMPLE.as_bytes())),
        ("zstd after a frame to skip", skipped.concat()),
        ("zstd of UTF-16", zstd(&utf16(&marked, u16::to_le_bytes))),
        ("gzip with a mark", gzip(marked.as_bytes())),
    ] {
        assert_eq!(read(&bytes).as_deref(), Ok(SAMPLE), "{how}");
    }
}

#[test]
fn long_text_is_read_completely_in_every_form() {
    let text: String = (0..40_000).map(|n| format!("{n} é\n")).collect();
    for bytes in [
        text.as_bytes().to_vec(),
        utf16(&format!("\u{feff}{text}"), u16::to_le_bytes),
        gzip(text.as_bytes()),
        zstd(text.as_bytes()),
    ] {
        assert!(read(&bytes).as_deref() == Ok(&text));
    }
}

#[test]
fn truncated_compressed_text_yields_its_prefix_and_then_an_error() {
    let text: String = (0..9_000).map(|n| format!("{n}\n")).collect();
    let mut halves = zstd(text.as_bytes());
    halves.extend(zstd(text.as_bytes()));
    for (bytes, min_len) in [(gzip(text.as_bytes()), 10_000), (halves, text.len())] {
        let mut input = Text::new(&bytes[..bytes.len() - 9]).unwrap();
        let mut read = Vec::new();
        let error = input.read_to_end(&mut read).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        assert!(read.len() >= min_len, "{}", read.len());
        assert!(text.repeat(2).as_bytes().starts_with(&read));
    }
}

#[test]
fn text_that_is_truncated_within_its_first_bytes_is_not_complete() {
    let bytes = gzip(SAMPLE.as_bytes());
    let mut input = Text::new(&bytes[..bytes.len() - 4]).unwrap();
    let mut read = Vec::new();
    let error = input.read_to_end(&mut read).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    assert_eq!(read, SAMPLE.as_bytes());
}

#[test]
fn binary_input_is_refused() {
    for bytes in [
        b"PK\x03\x04\x14\0".to_vec(),
        gzip(b"some\0thing"),
        // UTF-32, and UTF-16 without a byte-order mark.
        b"\xff\xfe\0\0x\0\0\0".to_vec(),
        utf16(SAMPLE, u16::to_le_bytes),
    ] {
        let error = read(&bytes).unwrap_err();
        assert!(error.starts_with("a binary file; expected"), "{error}");
    }
}

#[test]
fn decompression_bombs_are_detected() {
    let megabyte = 1 << 20;
    assert!(compression::is_bomb(2_000 * megabyte, megabyte));
    assert!(!compression::is_bomb(2_000 * megabyte, 100 * megabyte));
    // Small outputs may have any expansion ratio.
    assert!(!compression::is_bomb(900 * megabyte, 10));
}

#[test]
fn configuration_files_must_be_utf8_and_within_the_size_limit() {
    let dir = tempfile::tempdir().unwrap();
    let refused = |bytes: &[u8]| {
        let path = dir.path().join("spec.yaml");
        std::fs::write(&path, bytes).unwrap();
        read_config(&path).unwrap_err().to_string()
    };
    assert!(refused(b"a: 1\nb: Gr\xf6\xdfe\n").starts_with("line 2: byte 0xf6 is not UTF-8"));
    assert_eq!(
        refused(&utf16("\u{feff}a: 1", u16::to_le_bytes)),
        "line 1: byte 0xff is not UTF-8; save the file as UTF-8"
    );
    let long = " ".repeat(MAX_CONFIG_BYTES as usize + 1);
    assert_eq!(
        refused(long.as_bytes()),
        "the file exceeds the limit of 4 MiB for configuration files"
    );
    let error = read_config(dir.path()).unwrap_err();
    assert_eq!(error.to_string(), "is a directory; specify a file");
}
