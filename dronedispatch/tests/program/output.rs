//! What is printed, and on which stream.

use std::process::Stdio;

use kv_client::testing::FakeKv;

use crate::{Terminal, program, run};

const EVIL: &str = "a\x1b]0;title\x07b";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_closed_pipe_is_no_error() {
    let fake = FakeKv::start().await;
    fake.set("a", "text");
    let kv = |words: &[&'static str]| [&["kv", "--url", &fake.url], words].concat();
    let simulate = ["simulate", "--orders", "50", "--drones", "3"];
    for args in [
        kv(&["scan"]),
        kv(&["scan", "--json"]),
        kv(&["get", "a"]),
        kv(&["get", "-s", "a"]),
        kv(&["put", "b", "1"]),
        vec!["completions", "bash"],
        vec!["doctor", "--port-base", "60000"],
        vec!["--help"],
        simulate.to_vec(),
    ] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        // Without Docker, so that `doctor` does not depend on the containers of this machine.
        let mut program = program(&args);
        let program = program.env("PATH", "").stdout(writer).stderr(Stdio::piped());
        let child = program.spawn().unwrap();
        let output = child.wait_with_output().unwrap();
        let complaint = String::from_utf8(output.stderr).unwrap();
        let target = match args[0] {
            "kv" => format!("using the KV at {:?}\n", fake.url),
            "doctor" => "using the API at \"http://127.0.0.1:60080\"\n".to_owned(),
            _ => String::new(),
        };
        assert_eq!(complaint, target, "{args:?}");
        assert!(output.status.success() || args[0] == "doctor", "{args:?}: {}", output.status);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_comes_out_as_it_went_in() {
    let fake = FakeKv::start().await;
    for stored in ["text", "two\nlines\n", "", EVIL] {
        fake.set("a", stored);
        let (said, ..) = run(&mut program(&["kv", "--url", &fake.url, "get", "-s", "a"]));
        assert_eq!(said, stored);
    }
    fake.set("a", &5);
    assert_eq!(run(&mut program(&["kv", "--url", &fake.url, "get", "-s", "a"])).0, "5\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
async fn a_terminal_obeys_nothing_that_was_stored() {
    let fake = FakeKv::start().await;
    fake.set(EVIL, EVIL);
    fake.set("line\nbreak", &1);
    for words in ["scan", "scan --keys", "get -s '*'"] {
        let words = words.replace('*', EVIL);
        let program = env!("CARGO_BIN_EXE_dronedispatch");
        let mut terminal = Terminal::run(&format!("{program} kv --url {} {words}", fake.url));
        assert_eq!(terminal.end(), Some(0));
        terminal.until_shown("\\u001b]0;title\\u0007b");
        assert!(!terminal.shown().contains(['\x1b', '\x07']), "{words}: {:?}", terminal.shown());
    }
    let (said, ..) = run(&mut program(&["kv", "--url", &fake.url, "scan", "--keys"]));
    assert_eq!(said, format!("{EVIL}\nline\nbreak\n"), "a pipe gets every byte");
}

#[test]
fn simulate_reports_its_depots() {
    let output = program(&["simulate", "--orders", "20", "--depots", "3"]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains(", 3 depots, "), "{output:?}");
}
