//! Challenges and grading, through the program.

#![expect(
    clippy::unwrap_used,
    reason = "a panic in a test's helpers is the report, as it is in the tests"
)]

use std::fs;
use std::path::Path;
use std::process::Command;

const MOVES: &str = "timeout ann\nrun\n";

/// Both outputs, and the exit code.
fn steps(folder: &Path, arguments: &str) -> (String, i32) {
    let output = Command::new(env!("CARGO_BIN_EXE_steps"))
        .args(arguments.split(' '))
        .current_dir(folder)
        .output()
        .unwrap();
    (
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        output.status.code().unwrap(),
    )
}

#[test]
fn every_file_gets_a_row_however_it_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let (challenge, _) = steps(folder.path(), "three-copies --script");
    let solution = format!("{challenge}{MOVES}");
    let windows = format!("\u{feff}{}", solution.replace('\n', "\r\n"));
    let files: [(&str, Vec<u8>, &str); 13] = [
        (
            "007/a/older-wins.txt",
            windows.clone().into(),
            "'007|'007/a/older-wins.txt|three-copies|solved|",
        ),
        (
            "=1;@2,\"\n",
            MOVES.into(),
            "'=1;'@2,\" |'=1;'@2,\" |three-copies|solved|",
        ),
        (
            "Three-Copies (1).txt",
            "run".into(),
            "three-copies|unsolved|At the end, n3 must hold x=1",
        ),
        (
            "ansi.txt",
            [b"# perch\xe9\n", MOVES.as_bytes()].concat(),
            "ansi|ansi.txt|three-copies|solved",
        ),
        (
            "cheat",
            solution.replace("goal n3 holds x 1", "").into(),
            "expected \"goal n3 holds x 1\"",
        ),
        ("crash", format!("{solution}crash n1").into(), "|unsolved|Moves “crash”"),
        ("empty", Vec::new(), "|invalid|the file is empty"),
        ("huge", vec![b'#'; 1 << 20], "|invalid|"),
        ("link", "http://127.0.0.1/dashboard#steps".into(), "found a link"),
        (
            "own",
            solution.replace("three-copies", "easy").into(),
            "|invalid|the challenge easy is not",
        ),
        ("pdf", "%PDF-1.7".into(), "a PDF"),
        ("untouched", challenge.into(), "|unsolved|“ann put x 1” must return"),
        (
            "utf16",
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            "|solved|",
        ),
    ];
    fs::create_dir_all(folder.path().join("007/a")).unwrap();
    fs::write(folder.path().join(".DS_Store"), "").unwrap();
    for (name, content, _) in &files {
        fs::write(folder.path().join(name), content).unwrap();
    }
    let (table, code) = steps(folder.path(), "--grade .");
    let rows: Vec<_> = csv::Reader::from_reader(table.as_bytes()).into_records().collect();
    assert_eq!((code, rows.len()), (0, files.len()), "{table}");
    for (row, (.., expected)) in rows.into_iter().zip(files) {
        let row = row.unwrap().iter().collect::<Vec<_>>().join("|");
        assert!(row.contains(expected), "{row}");
    }
}

#[test]
fn the_manuals_challenge_is_checked_and_graded() {
    let folder = tempfile::tempdir().unwrap();
    let manual = include_str!("../../../../docs/learn/teaching.md");
    let challenge = manual
        .split("```")
        .find_map(|block| block.strip_prefix("text\n"))
        .unwrap();
    fs::write(folder.path().join("task"), challenge).unwrap();
    let moves = "deliver ann n1\ndeadline ann\nbob get x\ntimeout bob\nrun bob n2 n3";
    fs::write(folder.path().join("mine"), format!("{challenge}{moves}")).unwrap();
    for (arguments, expected_code, expected) in [
        ("task", 1, "is not solved"),
        ("mine", 0, "is solved"),
        ("mine --challenge older-wins", 2, "as in the challenge older-wins"),
        ("--grade . --challenge task", 0, "\"mine\",\"hidden-write\",\"solved\""),
        ("--grade . --challenge quorum", 2, "expected a challenge"),
        ("--grade nowhere", 2, "--grade nowhere: "),
    ] {
        let (output, code) = steps(folder.path(), arguments);
        assert!(
            code == expected_code && output.contains(expected),
            "{arguments}: {output}"
        );
    }
}
