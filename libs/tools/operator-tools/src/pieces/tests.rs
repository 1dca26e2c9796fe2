//! Logs that are rotated while they are followed. Each step of a test happens when the reader has reached the end of
//! the data, so nothing depends on time.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use slo::line::{Line, Request};
use slo::log::Log;
use tokio::sync::mpsc;

use super::PieceReceiver;
use super::container::{LogPositions, follow_on};
use super::file::follow;

/// More checks than a file gets while it is written again.
const LOOKS_AT_THE_END: usize = 20;

type Step<'a> = Box<dyn FnMut() + Send + 'a>;

/// Paths of the requests that were read.
fn paths(mut pieces: PieceReceiver) -> Vec<String> {
    let (mut log, mut paths) = (Log::default(), Vec::new());
    let mut each = |line: Line<'_>, _: &[u8]| {
        if let Line::Request(Request { path, .. }) = line {
            paths.push(String::from_utf8(path[1..].to_vec()).unwrap());
        }
    };
    while let Ok(piece) = pieces.try_recv() {
        log.push(&piece.unwrap(), &mut each);
    }
    log.finish(&mut each);
    paths
}

/// What is read from a log that begins with `first`, while the steps change it.
fn read(path: &Path, first: &[u8], steps: Vec<Step<'_>>) -> Vec<String> {
    fs::write(path, first).unwrap();
    let (sender, pieces) = mpsc::channel(1_000);
    let mut steps = steps.into_iter();
    let mut looks = 0;
    let mut wait = || {
        match steps.next() {
            Some(mut step) => step(),
            None => looks += 1,
        }
        looks < LOOKS_AT_THE_END
    };
    follow(path, File::open(path).unwrap(), &mut wait, &sender);
    drop(sender);
    paths(pieces)
}

/// Lines without times, as with `ACCESS_LOG=text`. All have the same length.
fn text(names: &str) -> String {
    names.chars().map(|name| format!("[access] GET /{name} 200 1.0ms\n")).collect()
}

/// Lines with times.
fn timed(names: &str) -> String {
    let line = |name| {
        let sec = u32::from(name) % 60;
        format!("2025-11-21T05:59:{sec:02}.5Z [access] GET /{name} 200 1.0ms\n")
    };
    names.chars().map(line).collect()
}

fn append(path: &Path, text: &str) {
    let mut file = OpenOptions::new().append(true).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}

fn truncate(path: &Path) {
    OpenOptions::new().write(true).truncate(true).open(path).unwrap();
}

/// A folder, the log's path in it, and that of the rotated one.
fn log() -> (tempfile::TempDir, PathBuf, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("access.log");
    let old = folder.path().join("access.log.1");
    (folder, path, old)
}

#[test]
fn renamed_and_created_anew() {
    let (_folder, path, old) = log();
    let steps: Vec<Step<'_>> = vec![
        Box::new(|| append(&path, &text("b"))),
        // Lines arrive just before the rename, and after it, while the program still has the old file open.
        Box::new(|| {
            append(&path, &text("c"));
            fs::rename(&path, &old).unwrap();
            append(&old, &text("d"));
        }),
        Box::new(|| fs::write(&path, "").unwrap()),
        Box::new(|| append(&old, &text("e"))),
        Box::new(|| {
            append(&old, &text("f"));
            append(&path, &text("ghijklmn"));
        }),
        Box::new(|| append(&path, &text("o"))),
    ];
    assert_eq!(read(&path, text("a").as_bytes(), steps).concat(), "abcdefghijklmno");
}

#[test]
fn copied_and_truncated() {
    for names in ["f", "fghijklmn"] {
        let (_folder, path, old) = log();
        // The new log may be longer than the old one before the reader checks.
        let steps: Vec<Step<'_>> = vec![Box::new(|| {
            append(&path, &text("cde"));
            fs::copy(&path, &old).unwrap();
            truncate(&path);
            append(&path, &text(names));
        })];
        assert_eq!(read(&path, text("ab").as_bytes(), steps).concat(), format!("abcde{names}"));
    }
}

#[test]
fn copied_packed_and_truncated_under_a_program_that_does_not_append() {
    let (folder, path, _) = log();
    let steps: Vec<Step<'_>> = vec![Box::new(|| {
        let mut writer = OpenOptions::new().write(true).open(&path).unwrap();
        let end = std::io::Seek::seek(&mut writer, std::io::SeekFrom::End(0)).unwrap();
        writer.write_all(timed("c").as_bytes()).unwrap();
        let copy = File::create(folder.path().join("access.log-20251121.gz")).unwrap();
        let mut packer = flate2::write::GzEncoder::new(copy, flate2::Compression::fast());
        packer.write_all(&fs::read(&path).unwrap()).unwrap();
        packer.finish().unwrap();
        truncate(&path);
        // Its next line is written at the old position, which leaves a hole in the file.
        writer.write_all(timed("d").as_bytes()).unwrap();
        assert!(fs::metadata(&path).unwrap().len() > end);
    })];
    assert_eq!(read(&path, timed("ab").as_bytes(), steps).concat(), "abcd");
}

#[test]
fn replaced_while_a_line_is_half_written() {
    let half = "[access] GET /b 20";
    let ends = [("0 1.0ms\n", "abc", "its rest comes to the new file"), ("", "ac", "its rest never comes")];
    for (rest, read_paths, what) in ends {
        let (_folder, path, old) = log();
        let rename: Step<'_> = Box::new(|| {
            fs::rename(&path, &old).unwrap();
            fs::write(&path, format!("{rest}{}", text("c"))).unwrap();
        });
        let first = text("a") + half;
        assert_eq!(read(&path, first.as_bytes(), vec![rename]).concat(), read_paths, "{what}");

        let (_folder, path, old) = log();
        let copy: Step<'_> = Box::new(|| {
            fs::copy(&path, &old).unwrap();
            truncate(&path);
            append(&path, &format!("{rest}{}", text("c")));
        });
        assert_eq!(read(&path, first.as_bytes(), vec![copy]).concat(), read_paths, "{what}");
    }
    let (_folder, path, old) = log();
    let steps: Vec<Step<'_>> = vec![
        Box::new(|| {
            fs::rename(&path, &old).unwrap();
            fs::write(&path, "").unwrap();
        }),
        Box::new(|| append(&old, "0 1.0ms\n")),
        Box::new(|| append(&path, &text("c"))),
    ];
    assert_eq!(read(&path, (text("a") + half).as_bytes(), steps).concat(), "abc", "its rest comes to the old file");
}

#[test]
fn written_anew_from_the_beginning() {
    // `docker logs --timestamps lb >access.log`, ended and begun again.
    let (_folder, path, _) = log();
    let steps: Vec<Step<'_>> = vec![
        Box::new(|| truncate(&path)),
        Box::new(|| append(&path, &timed("a")[..20])),
        Box::new(|| append(&path, &(timed("a")[20..].to_owned() + &timed("b")))),
        Box::new(|| append(&path, &timed("cde"))),
    ];
    assert_eq!(read(&path, timed("abc").as_bytes(), steps).concat(), "abcde");

    // A copy of a remote log that is updated.
    let (folder, path, _) = log();
    let new = folder.path().join(".access.log.Xy3");
    let steps: Vec<Step<'_>> = vec![Box::new(|| {
        fs::write(&new, timed("abcde")).unwrap();
        fs::rename(&new, &path).unwrap();
    })];
    assert_eq!(read(&path, timed("abc").as_bytes(), steps).concat(), "abcde");

    // It has the same beginning but never reaches the old length. Then all of it counts as new, so that nothing is
    // lost.
    let (_folder, path, _) = log();
    let steps: Vec<Step<'_>> = vec![Box::new(|| fs::write(&path, timed("ab")).unwrap())];
    assert_eq!(read(&path, timed("abc").as_bytes(), steps).concat(), "abcab");
}

#[test]
fn utf16_is_followed_too() {
    let utf16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
    let (_folder, path, old) = log();
    let (first, second) = (utf16(&format!("\u{FEFF}{}", text("a"))), utf16(&text("b")));
    let steps: Vec<Step<'_>> = vec![
        Box::new(|| OpenOptions::new().append(true).open(&path).unwrap().write_all(&second).unwrap()),
        Box::new(|| {
            fs::rename(&path, &old).unwrap();
            fs::write(&path, &first).unwrap();
        }),
    ];
    assert_eq!(read(&path, &first, steps).concat(), "aba");
}

#[test]
fn a_container_that_restarts() {
    let line = |name: &str, names: &str| -> String {
        timed(names).lines().map(|line| format!("{name}  | {line}\n")).collect()
    };
    let calls = [
        // It ends in the middle of a line.
        format!("Attaching to lb-1, lb-2\n{}{}lb-1  | 2025-", line("lb-1", "abc"), line("lb-2", "ab")),
        format!("Attaching to lb-1, lb-2\n{}{}", line("lb-1", "abcd"), line("lb-2", "abc")),
        String::new(),
        // One container was created again. For the other, Docker has deleted the beginning of the log.
        format!("{}{}", line("lb-1", "ef"), line("lb-2", "bcde")),
    ];
    let follow_containers = |positions: LogPositions| {
        let (sender, pieces) = mpsc::channel(1_000);
        let mut calls = calls.iter();
        let ask = |each: &mut dyn FnMut(&[u8]) -> bool| {
            if let Some(text) = calls.next() {
                text.as_bytes().chunks(7).all(&mut *each);
            }
            Ok(())
        };
        follow_on(ask, positions, Duration::ZERO, &sender);
        drop(sender);
        paths(pieces).concat()
    };
    assert_eq!(follow_containers(LogPositions::default()), "abcabdcefde");
}
