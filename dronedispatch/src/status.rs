//! The live status line: orders waiting, flying and delivered, the fleet by state, and a change of the ring.
//!
//! On a terminal it is rewritten in place; elsewhere a plain line is printed now and then. Log lines and the
//! access log go through [`Above`], so that they do not end up in the middle of it.

use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write as _};
use std::os::unix::fs::FileTypeExt as _;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use kv_api::{RingPhase, RingStatus};
use parking_lot::Mutex;
use serde_json::Value;
use service::Shutdown;
use service::logging::Queue;
use service::logging::stderr::print;
use service::secrets::hide_passwords;
use service::settings::is_set;
use service::visible::visible_in_line;
use tokio::task::spawn_blocking;

use crate::ring::RingClient;

/// How often the line is renewed on a terminal.
const LIVE_EVERY: Duration = Duration::from_millis(500);
/// How often a plain line is written.
const PLAIN_EVERY: Duration = Duration::from_secs(5);
/// Timeout of the request for the figures.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// The live line on the terminal; empty when there is none. Writers hold the lock while they print above it.
static LIVE_LINE: Mutex<String> = Mutex::new(String::new());

/// Whether standard output carries the access log. Programs parse that, so it gets nothing else.
static HAS_ACCESS_LOG: LazyLock<bool> = LazyLock::new(|| {
    is_set("ACCESS_LOG") && !std::env::var("ACCESS_LOG").is_ok_and(|format| format.trim().eq_ignore_ascii_case("off"))
});

/// Clears the terminal's current line.
const CLEAR_LINE: &[u8] = b"\r\x1b[2K";

/// A stream that may share its terminal with the live line. Whole lines written to it appear above the live
/// line.
#[derive(Debug)]
pub(crate) struct Above<W>(pub W);

impl<W: io::Write> io::Write for Above<W> {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let live = LIVE_LINE.lock();
        if live.is_empty() {
            // A stream that stalls must not block the other one.
            drop(live);
            return self.0.write(lines);
        }
        show_live(CLEAR_LINE);
        let written = self.0.write_all(lines).and_then(|()| self.0.flush());
        show_live(&in_place(&live));
        written.map(|()| lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Where log lines go: standard error, above the live line when both are on the terminal.
#[must_use]
pub(crate) fn log_writer() -> Above<io::Stderr> {
    Above(io::stderr())
}

/// Prints an error on standard error.
pub(crate) fn say_error(message: &str) {
    let message = service::wrap::for_stderr(&format!("error: {}", hide_passwords(message)));
    print(&message);
}

/// Prints a line on standard output, or on standard error if `ACCESS_LOG` is on.
pub(crate) fn say(line: &str) {
    static CONSOLE: LazyLock<io::Result<Arc<Queue>>> = LazyLock::new(|| Queue::start(Box::new(Above(console()))));
    match &*CONSOLE {
        Ok(queue) => queue.print(line),
        Err(_) => print(line),
    }
}

/// The stream of the banner and the status.
fn console() -> Box<dyn io::Write + Send> {
    if *HAS_ACCESS_LOG { Box::new(io::stderr()) } else { Box::new(io::stdout()) }
}

fn can_show_live() -> bool {
    if !*HAS_ACCESS_LOG {
        return io::stdout().is_terminal();
    }
    // The reader of a pipe, such as `jq`, would print into the middle of the live line.
    let is_piped = std::fs::metadata("/dev/stdout").is_ok_and(|out| out.file_type().is_fifo());
    io::stderr().is_terminal() && !is_piped
}

/// The bytes that show `line` in the terminal's current line. Wrapping is off meanwhile, so a line that is
/// too long is cut. With wrapping, each renewal would leave a copy of its beginning behind.
fn in_place(line: &str) -> Vec<u8> {
    [CLEAR_LINE, b"\x1b[?7l", line.as_bytes(), b"\x1b[?7h"].concat()
}

fn show_live(bytes: &[u8]) {
    let mut out = console();
    let _ = out.write_all(bytes).and_then(|()| out.flush());
}

/// Renews the line until `shutdown`, from the figures at `stats_url`. With etcd there is no `ring`.
pub async fn show(client: http_client::Client, stats_url: String, ring: Option<RingClient>, shutdown: Shutdown) {
    let is_live = can_show_live();
    let every = if is_live { LIVE_EVERY } else { PLAIN_EVERY };
    let mut last = String::new();
    while shutdown.sleep(every).await {
        let line = tokio::select! {
            () = shutdown.stopped() => break,
            line = line(&client, &stats_url, ring.as_ref()) => line,
        };
        let is_new = line != last;
        last.clone_from(&line);
        // A terminal can be stopped, and a pipe can be full.
        let shown = spawn_blocking(move || {
            if is_live {
                let mut live = LIVE_LINE.lock();
                show_live(&in_place(&line));
                *live = line;
            } else if is_new {
                say(&line);
            }
        });
        shutdown.token().run_until_cancelled(shown).await;
    }
    if is_live {
        let ended = spawn_blocking(|| {
            let mut live = LIVE_LINE.lock();
            if !live.is_empty() {
                live.clear();
                show_live(b"\n");
            }
        });
        let _ = tokio::time::timeout(LIVE_EVERY, ended).await;
    }
}

async fn line(client: &http_client::Client, stats_url: &str, ring: Option<&RingClient>) -> String {
    // A KV that does not respond shows in the other figures.
    let change = async { describe_change(&ring?.status().await.ok()?.status) };
    let (stats, change) = tokio::join!(figures(client, stats_url), change);
    let line = match stats {
        Ok(stats) => describe(&stats),
        Err(error) => format!("status unavailable: {error}"),
    };
    // In front, because the end of a long line is cut.
    match change {
        Some(change) => format!("{change}  |  {line}"),
        None => line,
    }
}

/// The line's part for a change of the ring; `None` while it is settled.
fn describe_change(ring: &RingStatus) -> Option<String> {
    let mut part = format!("ring: {}", ring.phase.as_str());
    if let (RingPhase::Copying, Some(left)) = (ring.phase, ring.keys_left) {
        let _ = write!(part, ", keys left: {left}");
    }
    if ring.waiting_for.is_some() {
        part += ", waiting";
    }
    (ring.phase != RingPhase::Settled).then_some(part)
}

async fn figures(client: &http_client::Client, url: &str) -> Result<Value, http_client::Error> {
    client.get(url).timeout(ASK_TIMEOUT).send().await?.success()?.json().await
}

/// The line for one answer of `/stats`.
fn describe(stats: &Value) -> String {
    let count = |status: &str| stats["deliveries"][status].as_u64().unwrap_or(0);
    let mut line = format!(
        "orders: {} waiting, {} flying, {} delivered",
        count("pending"),
        count("assigned") + count("in_flight"),
        count("delivered")
    );
    for (status, word) in [("failed", "failed"), ("cancelled", "cancelled")] {
        if count(status) > 0 {
            let _ = write!(line, ", {} {word}", count(status));
        }
    }
    if let Some(fleet) = stats["fleet"].as_object() {
        let states: Vec<_> = fleet.iter().map(|(state, drones)| format!("{drones} {state}")).collect();
        if !states.is_empty() {
            let _ = write!(line, "  |  drones: {}", states.join(", "));
        }
    }
    // The states come from the KV and may contain control characters.
    visible_in_line(&line).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lines_appear_whole_above_the_live_line() {
        let mut screen = Above(Vec::new());
        screen.write_all(b"before\n").unwrap();
        LIVE_LINE.lock().push_str("orders: 1 waiting");
        screen.write_all(b"WARN trouble\n").unwrap();
        LIVE_LINE.lock().clear();
        assert_eq!(screen.0, b"before\nWARN trouble\n");
        assert_eq!(in_place("orders"), b"\r\x1b[2K\x1b[?7lorders\x1b[?7h");
    }

    #[test]
    fn the_ring_is_in_the_line_only_while_it_changes() {
        let part = |phase: &str, waiting_for: Option<&str>| {
            let ring = json!({
                "number": 2, "phase": phase, "rf": 2, "nodes": [], "keys_left": 70, "waiting_for": waiting_for, "tidying": false,
                "zones": {},
            });
            describe_change(&serde_json::from_value(ring).unwrap())
        };
        assert_eq!(part("settled", None), None);
        assert_eq!(part("copying", None).unwrap(), "ring: copying, keys left: 70");
        assert_eq!(part("joint", Some("a node")).unwrap(), "ring: joint, waiting");
    }

    #[test]
    fn the_line_says_what_matters() {
        let stats = json!({
            "deliveries": {"pending": 2, "assigned": 1, "in_flight": 3, "delivered": 40, "failed": 1, "cancelled": 0},
            "fleet": {"busy": 4, "idle": 14},
        });
        assert_eq!(describe(&stats), "orders: 2 waiting, 4 flying, 40 delivered, 1 failed  |  drones: 4 busy, 14 idle");
        let line = describe(&json!({"fleet": {"\u{1b}[2J": 1}}));
        assert!(line.ends_with("drones: 1 \\u001b[2J"), "{line}");
        assert_eq!(describe(&json!({})), "orders: 0 waiting, 0 flying, 0 delivered");
    }
}
