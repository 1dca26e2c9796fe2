use std::io::Write as _;

use axum::extract::Query;
use axum::routing::get;
use axum::{Json, Router};
use clap::Parser;
use serde_json::{Value, json};

use super::{Args, Watcher, files, watch, window};
use crate::gateway::Gateway;
use service::Shutdown;

#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: Args,
}

fn args(flags: &[&str]) -> Args {
    Cli::try_parse_from([&["slo"], flags].concat()).unwrap().args
}

fn log(good: usize, bad: usize) -> String {
    let line = |status| format!("lb-1  | [access] GET /zones {status} 2.0ms\n");
    line(200).repeat(good) + &line(500).repeat(bad)
}

async fn exit_code(file: &std::path::Path, flags: &[&str]) -> u8 {
    let mut all = vec![file.to_str().unwrap()];
    all.extend(flags);
    watch(&args(&all), Shutdown::new()).await.unwrap()
}

#[tokio::test]
async fn the_exit_code_is_the_verdict() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("access.log");
    for (good, bad, code) in [(1_000, 0, 0), (990, 8, 1), (990, 20, 2), (3, 0, 3)] {
        std::fs::write(&file, log(good, bad)).unwrap();
        assert_eq!(exit_code(&file, &[]).await, code, "{good} good, {bad} bad");
        assert_eq!(exit_code(&file, &["--json"]).await, code);
    }
    let spec = folder.path().join("slo.json");
    std::fs::write(&spec, r#"{"objectives":[{"name":"a","of":"requests","target_percent":50}]}"#).unwrap();
    std::fs::write(&file, log(20, 5)).unwrap();
    assert_eq!(exit_code(&file, &["--slo", spec.to_str().unwrap()]).await, 0);
}

#[tokio::test]
async fn rotated_files_count_as_one_log() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, bytes: &[u8], changed_sec| {
        let path = folder.path().join(name);
        let mut file = std::fs::File::create(&path).unwrap();
        file.write_all(bytes).unwrap();
        file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(changed_sec)).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(log(0, 20).as_bytes()).unwrap();
    let good = &write("access.log", log(1_000, 0).as_bytes(), 3);
    let few = &write("access.log.1", log(0, 8).trim_end().as_bytes(), 2);
    let many = &write("access.log.2.gz", &packer.finish().unwrap(), 1);
    let (empty, other) = (&write("empty.log", b"", 4), &write("other.log", b"hello\n", 0));
    for (names, code) in [
        (&[good.as_str(), empty][..], 0),
        (&[good, few], 1),
        (&[good, few, few], 1),
        (&[good, few, many], 2),
        (&[good, other], 3),
    ] {
        let found = watch(&args(names), Shutdown::new()).await;
        assert_eq!(found.unwrap(), code, "{names:?}");
    }
    let order = files::oldest_first([few, "-", good, many].map(str::to_owned).into());
    assert_eq!(order, [many, few, good, "-"]);
}

#[tokio::test]
async fn what_cannot_be_read_is_named() {
    let missing = watch(&args(&["/nonexistent/access.log"]), Shutdown::new()).await.unwrap_err();
    assert!(format!("{missing:#}").contains("/nonexistent/access.log"), "{missing:#}");
    let folder = tempfile::tempdir().unwrap();
    let spec = folder.path().join("slo.json");
    std::fs::write(&spec, r#"{"min_events":0}"#).unwrap();
    let bad = watch(&args(&["--slo", spec.to_str().unwrap(), "-"]), Shutdown::new()).await.unwrap_err();
    let text = format!("{bad:#}");
    assert!(text.contains("slo.json") && text.contains("min_events: got 0"), "{text}");
}

/// A log in another encoding gives the same report.
#[tokio::test]
async fn logs_and_slo_files_are_read_as_people_save_them() {
    let folder = tempfile::tempdir().unwrap();
    let (file, spec) = (folder.path().join("access.log"), folder.path().join("slo.json"));
    let utf16 = |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
    let gzip = |text: &str| {
        let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer.write_all(text.as_bytes()).unwrap();
        packer.finish().unwrap()
    };
    let plain = log(20, 0) + &log(0, 5);
    let objectives = r#"{"objectives":[{"name":"a","of":"Requests","method":"get","target_percent":80}]}"#;
    for (name, bytes) in [
        ("plain", plain.clone().into_bytes()),
        ("CR LF", plain.replace('\n', "\r\n").into_bytes()),
        ("CR", plain.replace('\n', "\r").into_bytes()),
        ("UTF-8 with mark", format!("\u{FEFF}{plain}").into_bytes()),
        ("PowerShell's >", utf16(&format!("\u{FEFF}{}", plain.replace('\n', "\r\n")))),
        ("rotated in two parts", [gzip(&log(20, 0)), gzip(&log(0, 5))].concat()),
        ("coloured", plain.replace("lb-1  | ", "\x1b[36mlb-1  | \x1b[0m").into_bytes()),
    ] {
        std::fs::write(&file, bytes).unwrap();
        for objectives in
            [objectives.into(), format!("\u{FEFF}{objectives}").into(), utf16(&format!("\u{FEFF}{objectives}"))]
        {
            std::fs::write(&spec, objectives).unwrap();
            // A quarter of the budget would have to remain, but 5 failures of 25 use all of it.
            assert_eq!(exit_code(&file, &["--slo", spec.to_str().unwrap()]).await, 1, "{name}");
        }
    }
}

#[tokio::test]
async fn a_log_of_which_nothing_can_be_read_says_why() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("access.log");
    for (bytes, parts) in [
        (
            &b"\n2025-11-21 GET /zones => 17 bytes\n"[..],
            ["access.log: none of 2 lines", "line 2 is \"2025-11-21 GET /zones"],
        ),
        (b"\x28\xb5\x2f\xfd\x04\x00", ["cannot be read", "zstd"]),
    ] {
        std::fs::write(&file, bytes).unwrap();
        let error = watch(&args(&[file.to_str().unwrap()]), Shutdown::new()).await.unwrap_err();
        let text = format!("{error:#}");
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
    }
    std::fs::write(&file, "").unwrap();
    assert_eq!(exit_code(&file, &[]).await, 3, "an empty log has no fault");
}

/// A gateway with `count` orders, the newest first, one a second. The oldest is still open.
async fn gateway(count: usize) -> String {
    const NOW: f64 = 2_000_000.0;
    let page = move |query: Query<std::collections::HashMap<String, String>>| async move {
        let after: usize = query.get("after").map_or(0, |text| text.parse().unwrap());
        let limit: usize = query["limit"].parse().unwrap();
        let order = |n: usize| {
            let at = NOW - n as f64;
            if n == count - 1 {
                json!({"id": format!("o{n}"), "status": "pending", "timestamp": at, "drone_id": null})
            } else {
                json!({"id": format!("o{n}"), "status": "delivered", "timestamp": at, "assigned_at": at + 1.0, "delivered_at": at + 2.0})
            }
        };
        let end = count.min(after + limit);
        let items: Vec<Value> = (after..end).map(order).collect();
        Json(json!({"count": items.len(), "items": items, "next": (end < count).then(|| end.to_string())}))
    };
    let stats =
        json!({"now": NOW, "deliveries": {"pending": 1, "assigned": 0, "in_flight": 0, "delivered": count - 1}});
    let router = Router::new().route("/deliveries", get(page)).route("/stats", get(|| async move { Json(stats) }));
    let router = router.route("/slo", get(|| async { Json(slo::Spec::default()) }));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

#[tokio::test]
async fn orders_are_read_as_far_as_needed() {
    let url = gateway(2_500).await;
    let gateway = Gateway::new(&url, &http_client::Credentials::default()).unwrap();
    let found = gateway.orders(|now_sec| now_sec - 100.0).await.unwrap();
    // The orders of 100 s, and the much older open one.
    assert_eq!((found.orders.len(), found.truncated), (102, false));
    let flags = ["-", "--url", &url, "--window", "10m"];
    let mut watcher = Watcher {
        args: &args(&flags),
        tracker: slo::Tracker::new(slo::Spec::default(), Some(600)),
        gateway: Some(gateway),
        clock: service::clock::system_clock(),
        is_spec_assumed: false,
        is_log_cut: false,
        first_file_len: None,
        unread: Vec::new(),
    };
    watcher.ask_for_orders().await.unwrap();
    let report = slo::Report::new(&watcher.tracker, Some(2_000_000_000));
    let assigned = &report.objectives[3];
    assert_eq!(
        (assigned.objective.name.as_str(), assigned.good, assigned.p95_ms),
        ("assigned in 40 s", 599, Some(1_000.0))
    );
    let open = report.orders.unwrap();
    assert_eq!((open.open, open.oldest_id.as_deref()), (1, Some("o2499")));
}

#[tokio::test]
async fn orders_that_cannot_be_read_keep_no_promise() {
    let url = gateway(100).await;
    for (url, code) in [(format!("{url}/nothing"), 3), (url, 0)] {
        let mut watcher = Watcher {
            args: &args(&["-", "--follow"]),
            tracker: slo::Tracker::new(slo::Spec::default(), None),
            gateway: Some(Gateway::new(&url, &http_client::Credentials::default()).unwrap()),
            clock: service::clock::system_clock(),
            is_spec_assumed: true,
            is_log_cut: false,
            first_file_len: None,
            unread: Vec::new(),
        };
        watcher.tracker.feed(log(100, 0).as_bytes(), None);
        let report = watcher.report().await;
        assert_eq!(report.exit_code, code, "{}", report.table(None));
    }
}

#[test]
fn windows() {
    assert_eq!(["90", "90s", "15m", "6h", "7d"].map(window), [90, 90, 900, 21_600, 604_800].map(Ok));
    assert_eq!(
        ["1h30m", "1.5h", "1.1h", "1w", "+5s", "366d"].map(window),
        [5_400, 5_400, 3_960, 604_800, 5, 31_622_400].map(Ok)
    );
    for bad in ["", "0", "x", "1y", "-5s", "400d", "1.5s"] {
        assert!(window(bad).unwrap_err().contains("90s"), "{bad}");
    }
}
