//! The single process's access log, and the verdicts of `slo` and `slo-watch` on files and pipes.

use std::fs::File;
use std::io::Write as _;
use std::process::Child;

use serde_json::Value;
use service::clock::system_clock;
use test_support::until_blocking;

use crate::{program, run, text};

/// 21 November 2025, 05:59:20.
const PAST_SEC: u64 = 1_763_704_760;

struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn untimed(count: usize, path: &str, status: u16) -> String {
    format!("lb-1  | [access] GET {path} {status} 2.0ms\n").repeat(count)
}

fn timed(count: usize, sec: u64, status: u16) -> String {
    format!("{{\"method\":\"GET\",\"ms\":2.0,\"path\":\"/stats\",\"status\":{status},\"time\":{sec}}}\n").repeat(count)
}

/// Runs a command on a log, through a pipe if it has the argument `-`, or else as a file. Returns its output.
#[track_caller]
fn check(command: &str, log: &str, code: i32, expected: &str) -> String {
    let args: Vec<_> = command.split(' ').collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut program = program(&args);
    if args.contains(&"-") {
        let (reader, mut writer) = std::io::pipe().unwrap();
        let log = log.to_owned();
        std::thread::spawn(move || writer.write_all(log.as_bytes()));
        program.stdin(reader);
    } else {
        std::fs::write(&file, log).unwrap();
        program.arg(file.path());
    }
    let (output, errors, found) = run(&mut program);
    assert!(found == Some(code) && output.contains(expected), "{command}: {found:?}\n{output}{errors}");
    output
}

#[test]
fn the_window_of_a_live_source_ends_now() {
    let old = timed(30, system_clock()() / 1_000 - 30, 200);
    check("slo - --window 15s", &old, 3, "ignored: 30 requests before the window");
    check("slo - --window 1h", &old, 0, "statuses: 200 (30)");
    check("slo - --window 15s --until last-request", &old, 0, "kept");
    check("slo --window 15s", &old, 0, "--until now");
    check("slo --window 15s --until now", &old, 3, "statuses: none");
    check("slo - --follow", &old, 3, "not seen: the rest of the log");
    for command in ["slo - --window 15s", "slo --window 15s"] {
        check(command, &untimed(30, "/stats", 200), 3, "30 requests have no time");
    }
}

#[test]
fn a_followed_file_without_times_must_grow() {
    let [mut log, reports] = [(); 2].map(|()| tempfile::NamedTempFile::new().unwrap());
    log.write_all(untimed(30, "/stats", 200).as_bytes()).unwrap();
    let mut command = program(&["slo", "--follow", "--window", "1h", "--interval", "0.05"]);
    let _slo = KillOnDrop(command.arg(log.path()).stdout(reports.reopen().unwrap()).spawn().unwrap());
    until_blocking("a report", || text(reports.path()).contains("30 requests have no time"));
    assert!(!text(reports.path()).contains("verdict: kept"));
    log.write_all(untimed(1, "/stats", 200).as_bytes()).unwrap();
    until_blocking("a success", || text(reports.path()).contains("verdict: kept"));
}

#[test]
fn probes_and_rejections_are_no_success() {
    let (probes, polls) = (untimed(500, "/health", 200), untimed(25, "/stats", 200));
    for (command, unknown, failed) in [("slo -", 3, 2), ("slo-watch - --assert --path ^/", 1, 1)] {
        check(command, &probes, unknown, "ignored: 500 health probes");
        let diluted = untimed(1, "/stats", 503) + &polls + &probes;
        check(command, &diluted, failed, "statuses: 200 (25), 503 (1)");
        let lenient = format!("{command} --max-rejected-percent 100");
        for status in [429, 401, 404] {
            let log = untimed(5_000, "/deliveries", status) + &polls;
            check(command, &log, unknown, "5000 of 5025 requests were rejected");
            check(&lenient, &log, 0, &format!("statuses: 200 (25), {status} (5000)"));
        }
        for bad in ["[access] GET /stats 503 1.0ms\n", "[access] GET /stats 200 5000.0ms\n"] {
            let log = untimed(5_000, "/deliveries", 429) + &polls + bad;
            check(&lenient, &log, failed, "ignored: 5000 rate-limited");
        }
        let aborted = untimed(2, "/stats", 499) + &polls;
        check(command, &aborted, failed, "errors: 2 requests whose client disconnected");
        check(&format!("{command} --json"), &aborted, failed, r#""statuses":{"200":25,"499":2}"#);
    }
    check("slo-watch - --assert --path ^/health", &(probes + &polls), 0, "25 requests with other paths");
}

#[test]
fn a_saved_log_has_a_row_per_interval() {
    let log = timed(3, PAST_SEC, 200) + &timed(2, PAST_SEC + 25, 503) + &timed(1, PAST_SEC + 9, 200);
    for command in ["slo-watch --interval 10", "slo-watch - --interval 10"] {
        let output = check(command, &log, 0, "total");
        let rows = output.lines().filter(|line| line.contains('Z'));
        let rows: Vec<Vec<_>> = rows.map(|row| row.split_whitespace().take(3).collect()).collect();
        assert_eq!(rows, [["05:59:30Z", "4", "0"], ["05:59:40Z", "0", "0"], ["05:59:50Z", "2", "2"]]);
    }
}

#[test]
fn standard_output_has_only_the_access_log() {
    for format in ["json", "text", "combined"] {
        let folder = tempfile::tempdir().unwrap();
        let [data, log, messages] = ["data", "access.log", "messages"].map(|name| folder.path().join(name));
        let mut command = program(&["up", "--port-base", "0", "--orders", "none", "--data-dir"]);
        command.arg(data).env("ACCESS_LOG", format);
        command.stdout(File::create(&log).unwrap()).stderr(File::create(&messages).unwrap());
        let system = KillOnDrop(command.spawn().unwrap());
        // The first status line takes seconds, so only one format waits for it.
        let last = if format == "json" { "orders: " } else { "Ctrl-C stops it." };
        until_blocking(last, || (text(&messages) + &text(&log)).contains(last) && text(&log).contains("/zones"));
        drop(system);
        assert!(text(&messages).contains("/dashboard"), "{format}");
        let (report, ..) = run(program(&["slo", "--json"]).arg(&log));
        let report: Value = serde_json::from_str(&report).unwrap();
        assert_eq!(report["lines"]["other"], 0, "{}", text(&log));
    }
}
