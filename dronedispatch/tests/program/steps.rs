//! `dronedispatch steps`.

use crate::{program, run};

fn run_file(content: &[u8]) -> (String, String, Option<i32>) {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("mine.txt"), content).unwrap();
    run(program(&["steps", "mine.txt"]).current_dir(&folder))
}

#[test]
fn a_lesson_saved_on_windows_runs_like_the_original() {
    let original = run(&mut program(&["steps", "write-back"]));
    assert_eq!(original.2, Some(0), "{original:?}");
    let (script, ..) = run(&mut program(&["steps", "write-back", "--script"]));
    let saved = format!("\u{feff}{}", script.replace('\n', "\r\n").replace(' ', "\t"));
    let utf16: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(run_file(saved.as_bytes()), original);
    assert_eq!(run_file(&utf16), original);
}

#[test]
fn a_wrong_history_and_an_error_have_different_exit_codes() {
    let (out, _, code) = run(&mut program(&["steps", "write-back", "--without", "write-back"]));
    assert!(code == Some(1) && out.contains("cleo get x → 1  ✗"), "{out}");
    for script in ["ann get x\nann fly", "ann get x\ndeliver m9"] {
        let (_, error, code) = run_file(script.as_bytes());
        assert!(code == Some(2) && error.contains("mine.txt: line 2: "), "{error}");
    }
}
