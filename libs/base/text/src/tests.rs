//! The same text in all encodings, and data that is not text.

use std::borrow::Cow;
use std::io::{Read, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::{any, proptest};

use crate::{Lines, TextError, declared_charset, decode, decode_as, plain, read_all, reader};

const MAX: usize = 1 << 20;

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut packer = GzEncoder::new(Vec::new(), Compression::fast());
    packer.write_all(text).unwrap();
    packer.finish().unwrap()
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

/// Gives a byte at a time, as a slow pipe may.
struct Slow<'a>(&'a [u8]);

impl Read for Slow<'_> {
    fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
        let len = out.len().min(1);
        self.0.read(&mut out[..len])
    }
}

#[test]
fn every_form_is_the_same_text() {
    let text = "{\"name\":\"Café 🚁\"}\r\nsecond\n";
    let marked = format!("\u{FEFF}{text}");
    let forms = [
        ("plain", text.as_bytes().to_vec()),
        ("UTF-8 with mark", marked.as_bytes().to_vec()),
        ("UTF-16 LE with mark", utf16(&marked, u16::to_le_bytes)),
        ("UTF-16 BE with mark", utf16(&marked, u16::to_be_bytes)),
        ("gzip", gzip(text.as_bytes())),
        ("gzip in two parts", [gzip(&text.as_bytes()[..9]), gzip(&text.as_bytes()[9..])].concat()),
        ("gzip of UTF-16", gzip(&utf16(&marked, u16::to_le_bytes))),
    ];
    for (name, bytes) in forms {
        assert_eq!(decode(&bytes, MAX).unwrap(), text, "{name}");
        assert_eq!(*plain(&bytes, text.len()).unwrap(), *text.as_bytes(), "{name}");
        assert_eq!(read_all(Slow(&bytes), text.len()).unwrap(), text.as_bytes(), "{name}");
        let mut read = String::new();
        reader(Slow(&bytes)).unwrap().read_to_string(&mut read).unwrap();
        assert_eq!(read, text, "{name}, a byte at a time");
    }
    assert!(matches!(decode(marked.as_bytes(), MAX).unwrap(), Cow::Borrowed(_)));
}

#[test]
fn a_mark_decides_before_a_declared_charset() {
    let read = |bytes: &[u8], kind| decode_as(bytes, declared_charset(kind).unwrap(), MAX).unwrap().into_owned();
    assert_eq!(read(b"Caf\xE9", "text/plain;charset=\"Latin1\""), "Café");
    assert_eq!(read(&gzip(&utf16("Café", u16::to_be_bytes)), "application/json; charset=UTF-16BE"), "Café");
    assert_eq!(read("\u{FEFF}Café".as_bytes(), "text/plain; charset=latin1"), "Café");
    assert_eq!(read(&gzip("\u{FEFF}Café".as_bytes()), "text/plain; charset=latin1"), "Café");
    assert_eq!(read(&utf16("\u{FEFF}Café", u16::to_be_bytes), "text/plain; charset=utf-16"), "Café");
    for kind in ["", "text/plain", "text/plain; charset=binary", "text/plain; charset=iso-2022-kr"] {
        assert_eq!(declared_charset(kind), None, "{kind}");
    }
}

#[test]
fn what_is_no_text_says_what_it_is() {
    let text = b"0123456789";
    let cut = &gzip(text)[..15];
    let half = [&utf16("\u{FEFF}ab", u16::to_le_bytes)[..], b"c"].concat();
    for (bytes, named) in [
        (&b"PK\x03\x04\x14\0"[..], "save the sheet as CSV"),
        (b"\x28\xB5\x2F\xFD\x04", "zstd -d"),
        (&gzip(&gzip(text)), "compressed twice"),
        (cut, "gzip data that cannot be unpacked"),
        (&half, "UTF-16LE text with an incomplete or invalid character"),
        (b"\xFF\xFE\0\xD8a\0", "UTF-16LE text with an incomplete or invalid character"),
        (b"one\r\ntwo\rCaf\xE9 Roma\nfour", "line 3: \"Caf\u{FFFD} Roma\" is not UTF-8"),
        (&utf16("Café", u16::to_le_bytes), "UTF-16 without a byte-order mark"),
        (&utf16("{}", u16::to_be_bytes), "UTF-16 without a byte-order mark"),
        (b"one\n\xE9", "line 2: "),
        (b"\xE9", "line 1: "),
    ] {
        let error = decode(bytes, MAX).unwrap_err().to_string();
        assert!(error.contains(named) && (error.contains("expected")), "{named}: {error}");
    }
    assert_eq!(plain(b"{\0}\0", MAX), Err(TextError::UnmarkedUtf16));
    assert!(reader(&b"l\0b\0"[..]).is_err_and(|error| error.to_string().contains("UTF-16")));
    // Bytes of a code page are left unchanged for the caller.
    assert_eq!(*plain(b"1;Caf\xE9", MAX).unwrap(), *b"1;Caf\xE9");
}

#[test]
fn a_small_file_cannot_become_a_large_text() {
    let packed = gzip(&vec![b'x'; 100_000]);
    assert_eq!(decode(&packed, 100_000).unwrap().len(), 100_000);
    assert_eq!(decode(&packed, 99_999), Err(TextError::TooLarge { max_bytes: 99_999 }));
    assert_eq!(plain(&packed, 10), Err(TextError::TooLarge { max_bytes: 10 }));
    assert_eq!(decode(b"1234", 3), Err(TextError::TooLarge { max_bytes: 3 }));
}

fn all(lines: &mut Lines<impl std::io::BufRead>) -> Vec<(u64, String, bool)> {
    let mut all = Vec::new();
    while let Some(line) = lines.next_line().unwrap() {
        all.push((line.number, line.text().unwrap().to_owned(), line.is_cut));
    }
    all
}

#[test]
fn lines_end_in_every_way_and_are_no_longer_than_asked() {
    let text = "one\r\ntwo\r\r\u{FEFF}four\n\nsix is too long\nend";
    let expected = ["one", "two", "", "four", "", "six is t", "end"];
    let expected: Vec<_> = (1..).zip(expected).map(|(number, line)| (number, line.to_owned(), number == 6)).collect();
    assert_eq!(all(&mut Lines::new(text.as_bytes(), 8)), expected);
    assert_eq!(crate::with_line_feeds("a\r\nb\r\rc\n"), "a\nb\n\nc\n");
    let slow = std::io::BufReader::with_capacity(1, text.as_bytes());
    assert_eq!(all(&mut Lines::new(slow, 8)), expected);
    let line = Lines::new(&b"a\nCaf\xE9"[..], 8);
    let mut lines = line;
    lines.next_line().unwrap();
    let error = lines.next_line().unwrap().unwrap().text().unwrap_err();
    assert!(matches!(error, TextError::NotUtf8 { line: 2, .. }), "{error}");
}

proptest! {
    #[test]
    fn any_bytes_are_an_answer(bytes in any::<Vec<u8>>()) {
        let _ = decode(&bytes, MAX);
    }
}
