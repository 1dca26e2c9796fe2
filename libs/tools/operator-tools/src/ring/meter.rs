//! Shows the progress on standard error: a bar on a terminal, and occasional lines elsewhere.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::{Duration, Instant};

use kv_api::{RingPhase, RingStatus};
use service::visible::visible_in_line;

use super::progress;
use crate::screen;

/// Without a terminal, the figures are printed this often, if they have changed.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// A new reason to wait is printed at most this often.
const REASON_EVERY: Duration = Duration::from_secs(2);
const BAR_CELLS: usize = 20;
/// A narrower terminal gets the figures without the bar.
const BAR_NEEDS_COLUMNS: usize = 80;
/// Goes to the start of the line and clears it.
const CLEAR_LINE: &str = "\r\x1b[K";

pub(super) struct Meter {
    is_terminal: bool,
    is_bar_shown: bool,
    printed: Option<Printed>,
}

/// The last line of progress that stays on the screen or in the log.
struct Printed {
    at: Instant,
    phase: RingPhase,
    waiting_for: Option<String>,
    line: String,
}

impl Meter {
    pub(super) fn on_stderr() -> Self {
        Self {
            is_terminal: stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb"),
            is_bar_shown: false,
            printed: None,
        }
    }

    /// Prints a line that stays.
    pub(super) fn say(&mut self, line: &str) {
        self.clear();
        screen::complain(line);
    }

    pub(super) fn show(&mut self, status: &RingStatus) {
        let line = progress::line(status);
        if self.is_due(status, &line) {
            self.say(&line);
            self.printed = Some(Printed {
                at: Instant::now(),
                phase: status.phase,
                waiting_for: status.waiting_for.clone(),
                line,
            });
        }
        if self.is_terminal {
            let columns = rustix::termios::tcgetwinsize(stderr()).map_or(0, |size| usize::from(size.ws_col));
            let columns = if columns == 0 { BAR_NEEDS_COLUMNS } else { columns };
            write(&format!("{CLEAR_LINE}{}", bar(status, columns)));
            self.is_bar_shown = true;
        }
    }

    /// On a terminal only a reason to wait gets its own line, because the bar would cut it off.
    fn is_due(&self, status: &RingStatus, line: &str) -> bool {
        if self.is_terminal && status.waiting_for.is_none() {
            return false;
        }
        let Some(printed) = &self.printed else { return true };
        let age = printed.at.elapsed();
        let has_new_reason = printed.waiting_for != status.waiting_for && age >= REASON_EVERY;
        let has_new_figures = printed.phase != status.phase || (printed.line != line && age >= LINE_EVERY);
        has_new_reason || (has_new_figures && !self.is_terminal)
    }

    fn clear(&mut self) {
        if std::mem::take(&mut self.is_bar_shown) {
            write(CLEAR_LINE);
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.clear();
    }
}

/// One line that leaves the last column free, so that the terminal does not wrap it.
pub(super) fn bar(status: &RingStatus, columns: usize) -> String {
    let mut line = progress::line(status);
    if columns >= BAR_NEEDS_COLUMNS {
        let filled = "#".repeat(progress::percent(status).unwrap_or(0) * BAR_CELLS / 100);
        line = format!("[{filled:.<BAR_CELLS$}] {line}");
    }
    visible_in_line(&line).chars().take(columns.saturating_sub(1)).collect()
}

fn write(text: &str) {
    // The change does not depend on anybody reading its progress.
    let _ = stderr().write_all(text.as_bytes());
}
