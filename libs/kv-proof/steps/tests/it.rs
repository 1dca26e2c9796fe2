//! Challenges and grading, through the program.

#![expect(clippy::unwrap_used, reason = "a panic in a test's helpers is the report, as it is in the tests")]

use std::fs;
use std::path::Path;
use std::process::Command;

const MOVES: &str = "timeout ann\nrun\n";

/// Both outputs, and the exit code.
fn steps(folder: &Path, arguments: &str) -> (String, i32) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_steps")).args(arguments.split(' ')).current_dir(folder).output().unwrap();
    (String::from_utf8([output.stdout, output.stderr].concat()).unwrap(), output.status.code().unwrap())
}

#[test]
fn every_file_gets_a_row_however_it_was_saved() {
    let folder = tempfile::tempdir().unwrap();
    let (challenge, _) = steps(folder.path(), "three-copies --script");
    let solution = format!("{challenge}{MOVES}");
    let windows = format!("\u{feff}{}", solution.replace('\n', "\r\n"));
    let files: [(&str, Vec<u8>, &str); 13] = [
        ("007/a/older-wins.txt", windows.clone().into(), "'007|'007/a/older-wins.txt|three-copies|solved|"),
        ("=1;@2,\"\n", MOVES.into(), "'=1;'@2,\" |'=1;'@2,\" |three-copies|solved|"),
        ("Three-Copies (1).txt", "run".into(), "three-copies|unsolved|At the end, n3 must hold x=1"),
        ("ansi.txt", [b"# perch\xe9\n", MOVES.as_bytes()].concat(), "ansi|ansi.txt|three-copies|solved"),
        ("cheat", solution.replace("goal n3 holds x 1", "").into(), "expected \"goal n3 holds x 1\""),
        ("crash", format!("{solution}crash n1").into(), "|unsolved|Moves “crash”"),
        ("empty", Vec::new(), "|invalid|the file is empty"),
        ("huge", vec![b'#'; 1 << 20], "|invalid|"),
        ("link", "http://127.0.0.1/dashboard#steps".into(), "found a link"),
        ("own", solution.replace("three-copies", "easy").into(), "|invalid|the challenge easy is not"),
        ("pdf", "%PDF-1.7".into(), "a PDF"),
        ("untouched", challenge.into(), "|unsolved|“ann put x 1” must return"),
        ("utf16", windows.encode_utf16().flat_map(u16::to_le_bytes).collect(), "|solved|"),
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

/// Grades these files. Returns the rows without the header, with `|` between cells, and the warnings.
fn grade(files: &[(&str, &str)], flags: &str) -> (Vec<String>, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let (output, code) = steps(folder.path(), &format!("--grade .{flags}"));
    assert_eq!(code, 0, "{output}");
    let (table, warnings) = output.rsplit_once("\r\n").unwrap();
    let rows = csv::Reader::from_reader(table.as_bytes()).into_records();
    let rows = rows.map(|row| row.unwrap().iter().collect::<Vec<_>>().join("|"));
    (rows.collect(), warnings.to_owned())
}

#[test]
fn a_challenge_counts_once_for_each_student() {
    let one = format!("challenge three-copies\n{MOVES}");
    let all =
        format!("My solutions\n{one}\u{feff}challenge split-brain\nrun ann n1\nrun bob n2\nchallenge older-wins\njump");
    let files = [
        ("ann/older-wins.txt", &*one),
        ("ann/solutions.txt", &all),
        ("ann/three-copies.txt", &one),
        ("bob/three-copies.txt", &one),
        ("cleo/three-copies.txt", "run"),
    ];
    let (rows, warnings) = grade(&files, "");
    let results: Vec<_> = rows.iter().map(|row| row.split('|').nth(3).unwrap()).collect();
    let expected = ["solved", "duplicate", "solved", "invalid", "duplicate", "solved", "unsolved"];
    assert_eq!((results, &*warnings), (expected.to_vec(), ""));
    assert!(rows[1].ends_with("already solved in ann/older-wins.txt") && rows[3].contains("line 9"), "{rows:?}");
    let (totals, _) = grade(&files, " --totals --challenge three-copies --challenge split-brain");
    assert_eq!(totals, ["ann||1|1|2|1", "bob||1|0|1|0", "cleo||0|0|0|0"]);
}

#[test]
fn each_layout_gives_its_students() {
    for (paths, students, warning) in [
        ("ann/a.txt, bob.txt", "ann|, bob|", ""),
        ("ann/three-copies/a, ann/older-wins/a", "ann|", ""),
        ("ann/lab_1_2_a, bob/lab_1_2_a", "ann|, bob|", ""),
        ("lab_2027_01_a, lab_2027_01_b", "lab_2027_01_a|, lab_2027_01_b|", ""),
        ("lab_2027_11_a, lab_2027_11_b", "lab_2027|2027", "one student"),
        ("lab/in/ann/a, lab/in/bob/a, lab.zip", "ann|, bob|, lab|", "inside \"lab/in\""),
        ("lab/ann.txt, lab/bob.txt", "lab|", "one student, \"lab\""),
        ("hw_1_2_ann, hw_1_3_bob, cy", "cy|, hw_1|1", "one student, \"hw_1\""),
        ("hw_1_2_ann, hw_1_3_bob, Hw_1_4_cy", "Hw_1|1, hw_1|1", "one student, \"hw_1\""),
        ("lab/ann/a", "lab|", "one student, \"lab\""),
        ("mon/ann/a, mon/bob/a, tue/cleo/a", "mon|, tue|", "one student, \"mon\""),
        (
            "lab/Ann Lee_1_assignsubmission_file/a, lab/Ann Lee_1_assignsubmission_onlinetext_/a, lab/Ann Lee_2_assignsubmission_file_a",
            "Ann Lee_1|1, Ann Lee_2|2",
            "",
        ),
        (
            "lab/ann_1_70_a_2_3_b.txt, lab/ann_LATE_1_text.html, lab/ann_2_link.html, lab/LATE_anon_x7Kq2_71_a, other/a",
            "ann_1|1, ann_2|2, anon_x7Kq2|x7Kq2, other|",
            "",
        ),
    ] {
        let files: Vec<_> = paths.split(", ").map(|path| (path, MOVES)).collect();
        let (rows, warnings) = grade(&files, " --totals --challenge three-copies --challenge older-wins");
        let found: Vec<_> = rows.iter().map(|row| row.rsplitn(5, '|').last().unwrap()).collect();
        assert_eq!(found.join(", "), students);
        assert!(warnings.contains(warning) && warnings.is_empty() == warning.is_empty(), "{paths}: {warnings}");
    }
}

#[test]
fn links_and_online_submissions_are_read() {
    let link =
        "http://127.0.0.1:8080/dashboard#steps?challenge=three-copies&from=1&length=15&moves=timeout+ann%2Crun&step=8";
    let escaped = link.replace('&', "&amp;");
    let own =
        "http://localhost/#steps?from=2&length=45&script=challenge+three-copies%0Atimeout+ann%0Adrop+m1&moves=run";
    let script =
        "<p>challenge&nbsp;three-copies</p>\n<p>note a &lt; b<br />it a</p><p><b>time</b>out&#32;ann<br>run</p>";
    for (content, expected) in [
        (format!("Challenge 1\nSee ({link}). Thanks!"), "solved"),
        (format!("{link}\n{}", link.replace("three-copies", "older-wins")), "solved, unsolved"),
        (format!("[InternetShortcut]\r\nURL={link}\r\n"), "solved"),
        (own.to_owned(), "solved"),
        (format!("<html><body><p><a href=\"{escaped}\">mine</a></p></body></html>"), "solved"),
        (format!("<p><a href=\"{escaped}\">{}…</a></p>", &escaped[..70]), "solved"),
        (format!("<meta http-equiv=\"Refresh\" content=\"0; url={link}\"><a href=\"{escaped}\">Click</a>"), "solved"),
        (format!("<!DOCTYPE html><title>Lab: Ann</title><h1>Lab: Ann</h1><div>{script}</div>"), "solved"),
        ("<title>Lab</title><h1>Lab: Ann</h1><p>timeout ann</p><p>run</p>".to_owned(), "solved"),
        (format!("# as in {link}\nchallenge three-copies\nrun"), "unsolved"),
        (link[..link.len() - 13].to_owned(), "invalid"),
        (link.replace("challenge=three-copies", "lesson=spare"), "invalid"),
        (link.replace("from=1", "from=x"), "invalid"),
        (link.replace("%2Crun", "%2Crun%2Callow+crash"), "invalid"),
    ] {
        let (rows, _) = grade(&[("ann", &content)], "");
        let results: Vec<_> = rows.iter().map(|row| row.split('|').nth(3).unwrap()).collect();
        assert_eq!(results.join(", "), expected, "{content}: {rows:?}");
    }
}

#[test]
fn the_manuals_challenge_is_checked_and_graded() {
    let folder = tempfile::tempdir().unwrap();
    let manual = include_str!("../../../../docs/learn/teaching.md");
    let challenge = manual.split("```").find_map(|block| block.strip_prefix("text\n")).unwrap();
    fs::write(folder.path().join("task"), challenge).unwrap();
    let moves = "deliver ann n1\ndeadline ann\nbob get x\ntimeout bob\nrun bob n2 n3";
    fs::write(folder.path().join("mine"), format!("{challenge}{moves}")).unwrap();
    for (arguments, expected_code, expected) in [
        ("task", 1, "is not solved"),
        ("mine", 0, "is solved"),
        ("mine --challenge older-wins", 2, "as in the challenge older-wins"),
        ("--grade . --challenge task", 0, "\"mine\",\"hidden-write\",\"solved\""),
        ("--grade mine --challenge task --totals", 0, "\"mine\",\"\",1,1,0"),
        ("mine --totals", 2, "--totals"),
        ("--grade . --challenge quorum", 2, "expected a challenge"),
        ("--grade nowhere", 2, "--grade nowhere: "),
    ] {
        let (output, code) = steps(folder.path(), arguments);
        assert!(code == expected_code && output.contains(expected), "{arguments}: {output}");
    }
}
