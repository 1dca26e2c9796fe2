//! Reads the log of containers through Compose.
//!
//! A followed log ends when its containers end, even if they only restart. Then Compose is called again and prints
//! everything from the beginning, and lines that were read before are skipped. So no line is lost between two calls,
//! with either generation of Compose.

use std::collections::HashMap;
use std::io::{self, Read as _};
use std::process::{Child, ChildStdout, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use parking_lot::Mutex;
use service::clock::system_clock;
use slo::lines::Lines;
use text::time::rfc3339;

use super::{PIECE_BYTES, PieceSender, copy};
use crate::compose;

/// The service whose log is read.
const SERVICE: &str = "lb";
/// Pause before Compose is called again after a followed log ended.
const PAUSE: Duration = Duration::from_secs(1);
/// After this many calls without a new line, the log has ended for good.
const CALLS_WITHOUT_NEWS: u32 = 15;

/// What to do when Compose has no log.
const OTHER_SOURCES: &str = "The log may also come from a file, or from a pipe with `-`:
  ACCESS_LOG=text dronedispatch > access.log
  dronedispatch slo access.log
  journalctl -u dronedispatch-lb | dronedispatch slo -";

/// Ends Compose before this program exits. Left running, it would keep our standard error open, and a pipeline waiting.
pub(super) struct KillOnDrop(Arc<Mutex<Child>>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.lock().kill();
    }
}

/// Sends the output of `docker compose logs lb`.
pub(super) fn logs(from_now: bool, follow: bool, sender: PieceSender) -> anyhow::Result<KillOnDrop> {
    check_container().map_err(|error| anyhow!("{error:#}.\n{OTHER_SOURCES}"))?;
    let (child, out) = start(from_now, follow)?;
    let child = Arc::new(Mutex::new(child));
    let running = KillOnDrop(Arc::clone(&child));
    thread::spawn(move || {
        if !follow {
            if copy(out, &sender)
                && let Err(error) = end_of(&child)
            {
                let _ = sender.blocking_send(Err(error));
            }
            return;
        }
        let mut first = Some(out);
        let ask = |each: PieceHandler<'_>| {
            let mut out = match first.take() {
                Some(out) => out,
                None => {
                    // Under the lock, so that no child starts after the last one was killed.
                    let mut child = child.lock();
                    if sender.is_closed() {
                        return Ok(());
                    }
                    let (next, out) = start(false, true).map_err(io::Error::other)?;
                    *child = next;
                    out
                }
            };
            let mut piece = vec![0; PIECE_BYTES];
            loop {
                match out.read(&mut piece)? {
                    0 => return end_of(&child),
                    len if each(&piece[..len]) => {}
                    _ => return Ok(()),
                }
            }
        };
        let since_ms = if from_now { system_clock()() } else { 0 };
        follow_on(ask, LogPositions::since(since_ms), PAUSE, &sender);
    });
    Ok(running)
}

/// Fails unless the project in this folder has a container of lb, running or not.
fn check_container() -> anyhow::Result<()> {
    let listed = compose::command(&["ps", "--all", "--quiet", SERVICE])?
        .stdin(Stdio::null())
        .output()
        .context("Compose does not start")?;
    let complaint = String::from_utf8_lossy(&listed.stderr);
    let complaint = complaint.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(listed.status.success(), "Compose cannot list containers ({complaint})");
    ensure!(!listed.stdout.trim_ascii().is_empty(), "Compose has no container `{SERVICE}` here");
    Ok(())
}

fn start(from_now: bool, follow: bool) -> anyhow::Result<(Child, ChildStdout)> {
    let mut args = vec!["logs", "--no-color", "--timestamps"];
    if follow {
        args.push("--follow");
    }
    if from_now {
        args.push("--tail=0");
    }
    args.push(SERVICE);
    let mut command = compose::command(&args)?;
    // Compose's errors go to our standard error.
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.spawn().context("Compose does not start")?;
    let out = child.stdout.take().context("Compose has no output")?;
    Ok((child, out))
}

/// Waits for Compose after the end of its output. Returns an error if it failed.
fn end_of(child: &Mutex<Child>) -> io::Result<()> {
    let status = child.lock().wait()?;
    if status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!("`compose logs` failed: {status}")))
}

/// Takes a piece. Returns false if no more are wanted.
type PieceHandler<'a> = &'a mut dyn FnMut(&[u8]) -> bool;

/// Sends the lines of each call of `ask` that earlier calls did not have, and an empty piece after each call.
pub(super) fn follow_on(
    mut ask: impl FnMut(PieceHandler<'_>) -> io::Result<()>,
    mut positions: LogPositions,
    pause: Duration,
    sender: &PieceSender,
) {
    let (mut calls_without_news, mut has_any) = (0, false);
    while calls_without_news < CALLS_WITHOUT_NEWS && !sender.is_closed() {
        let (mut lines, mut has_news) = (Lines::default(), false);
        let result = ask(&mut |piece| {
            let mut news = Vec::with_capacity(piece.len() + 1);
            lines.push(piece, |line| {
                if positions.is_new(line) {
                    news.extend_from_slice(line);
                    news.push(b'\n');
                }
            });
            has_news |= !news.is_empty();
            news.is_empty() || sender.blocking_send(Ok(news)).is_ok()
        });
        has_any |= has_news;
        // After the first lines, a failure may be part of a restart.
        if let Err(error) = result
            && !has_any
        {
            let _ = sender.blocking_send(Err(error));
            return;
        }
        let _ = sender.blocking_send(Ok(Vec::new()));
        calls_without_news = if has_news { 0 } else { calls_without_news + 1 };
        positions.begin_again();
        thread::sleep(pause);
    }
}

/// How far the log of each container was read.
#[derive(Debug, Default)]
pub(super) struct LogPositions {
    /// For new containers, older lines are skipped.
    since_ms: u64,
    is_again: bool,
    containers: HashMap<Vec<u8>, LogPosition>,
}

/// The last line that was read from a container.
#[derive(Debug)]
struct LogPosition {
    line: Vec<u8>,
    /// The time of the newest line. The last line may be slightly older, because a container has two outputs.
    newest_ms: u64,
    /// The log is being read again and has not reached that line yet.
    is_behind: bool,
}

impl LogPositions {
    /// Nothing was read yet. Lines older than `since_ms` are skipped.
    pub(super) fn since(since_ms: u64) -> Self {
        Self { since_ms, ..Self::default() }
    }

    /// The log is read again from the beginning.
    fn begin_again(&mut self) {
        self.is_again = true;
        self.containers.values_mut().for_each(|last| last.is_behind = true);
    }

    /// Whether this line was not read before. Its form is `lb-1  | 2025-11-21T05:59:25.123456789Z …`.
    fn is_new(&mut self, line: &[u8]) -> bool {
        let bar = line.iter().position(|byte| *byte == b'|');
        let (name, rest) = bar.map_or((&[][..], line), |bar| (&line[..bar], line[bar + 1..].trim_ascii_start()));
        let Some((at_ms, _)) = rfc3339(rest) else {
            return !self.is_again; // Compose's own words
        };
        let last = self.containers.entry(name.to_vec()).or_insert_with(|| LogPosition {
            line: Vec::new(),
            newest_ms: self.since_ms,
            is_behind: self.is_again,
        });
        if last.is_behind {
            let is_last = last.line == line;
            // The last line may no longer exist, in a new container or after Docker has rotated its files.
            last.is_behind = !is_last && at_ms <= last.newest_ms;
            if is_last || last.is_behind {
                return false;
            }
        }
        last.newest_ms = last.newest_ms.max(at_ms);
        line.clone_into(&mut last.line);
        true
    }
}
