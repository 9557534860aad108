use super::*;
use std::io::Write;

const WORDS: &str = "nodes: 3 # Größe 😀\nname: x\n";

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
fn a_text_is_the_same_whatever_it_was_saved_as() {
    let marked = format!("\u{feff}{WORDS}");
    let mut parts = gzip(&WORDS.as_bytes()[..7]);
    parts.extend(gzip(&WORDS.as_bytes()[7..]));
    let skipped = [
        &[0x51, 0x2a, 0x4d, 0x18, 2, 0, 0, 0, 9, 9],
        &zstd(WORDS.as_bytes())[..],
    ];
    for (how, bytes) in [
        ("plain", WORDS.as_bytes().to_vec()),
        (
            "lines that end in returns",
            WORDS.replace('\n', "\r").into_bytes(),
        ),
        ("with a mark", marked.as_bytes().to_vec()),
        (
            "UTF-16 with a mark, little",
            utf16(&marked, u16::to_le_bytes),
        ),
        ("UTF-16 with a mark, big", utf16(&marked, u16::to_be_bytes)),
        ("UTF-16, little", utf16(WORDS, u16::to_le_bytes)),
        ("UTF-16, big", utf16(WORDS, u16::to_be_bytes)),
        ("gzip", gzip(WORDS.as_bytes())),
        ("gzip in parts", parts),
        ("zstd", zstd(WORDS.as_bytes())),
        ("zstd after a frame to skip", skipped.concat()),
        ("zstd of UTF-16", zstd(&utf16(&marked, u16::to_le_bytes))),
        ("gzip with a mark", gzip(marked.as_bytes())),
    ] {
        assert_eq!(read(&bytes).as_deref(), Ok(WORDS), "{how}");
    }
}

#[test]
fn a_long_text_comes_whole_in_every_form() {
    let text: String = (0..40_000).map(|n| format!("{n} é\n")).collect();
    for bytes in [
        text.as_bytes().to_vec(),
        text.replace('\n', "\r").into_bytes(),
        utf16(&text, u16::to_le_bytes),
        gzip(text.as_bytes()),
        zstd(text.as_bytes()),
    ] {
        assert!(read(&bytes).as_deref() == Ok(&text));
    }
}

#[test]
fn a_compressed_text_that_was_cut_gives_its_beginning_and_then_says_so() {
    let text: String = (0..9_000).map(|n| format!("{n}\n")).collect();
    let mut halves = zstd(text.as_bytes());
    halves.extend(zstd(text.as_bytes()));
    for (bytes, least) in [(gzip(text.as_bytes()), 10_000), (halves, text.len())] {
        let mut input = Text::new(&bytes[..bytes.len() - 9]).unwrap();
        let mut read = Vec::new();
        let error = input.read_to_end(&mut read).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        assert!(read.len() >= least, "{}", read.len());
        assert!(text.repeat(2).as_bytes().starts_with(&read));
    }
    let odd = &utf16(WORDS, u16::to_be_bytes)[..11];
    let mut read = Vec::new();
    let error = Text::new(odd).unwrap().read_to_end(&mut read).unwrap_err();
    assert_eq!(
        (&read[..], error.kind()),
        (&b"nodes"[..], io::ErrorKind::UnexpectedEof)
    );
}

#[test]
fn what_is_no_text_is_named() {
    let mut tar = vec![b'x'; 600];
    tar[257..262].copy_from_slice(b"ustar");
    for (bytes, expected) in [
        (
            b"PK\x03\x04....".to_vec(),
            "a zip archive, not text; unpack",
        ),
        (tar.clone(), "a tar archive"),
        (gzip(&tar), "a tar archive"),
        (b"\xfd7zXZ\0..".to_vec(), "compressed by xz"),
        (b"JEPSEN\0\0".to_vec(), "history.edn next to it"),
        (b"some\0thing".to_vec(), "a binary file"),
        (b"\xff\xfe\0\0x\0\0\0".to_vec(), "UTF-32"),
        (
            utf16("{}", u16::to_le_bytes)
                .into_iter()
                .chain([0, 0xd8, 1, 0])
                .collect(),
            "unpaired surrogate",
        ),
    ] {
        let error = read(&bytes).unwrap_err();
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn a_small_file_does_not_give_a_text_without_end() {
    let megabyte = 1 << 20;
    assert!(packed::is_suspicious(2_000 * megabyte, megabyte));
    assert!(!packed::is_suspicious(2_000 * megabyte, 100 * megabyte));
    // Small outputs may have any expansion ratio.
    assert!(!packed::is_suspicious(900 * megabyte, 10));
}

#[test]
fn settings_are_text_of_a_sensible_length() {
    let folder = tempfile::tempdir().unwrap();
    let refused = |bytes: &[u8]| {
        let path = folder.path().join("spec.yaml");
        std::fs::write(&path, bytes).unwrap();
        settings(&path).unwrap_err().to_string()
    };
    assert!(refused(b"a: 1\nb: Gr\xf6\xdfe\n").starts_with("line 2: byte 0xf6 is not UTF-8"));
    let long = " ".repeat(SETTINGS_MAX as usize + 1);
    assert_eq!(
        refused(&gzip(long.as_bytes())),
        "the file exceeds the limit of 4 MiB for configuration files"
    );
    let error = settings(folder.path()).unwrap_err();
    assert_eq!(error.to_string(), "is a directory; specify a file");
}
