//! Controls the terminal while `top` runs: raw mode, the alternate screen, and colours.

use std::io::{self, Write as _};

use crossterm::cursor::{Hide, MoveTo, Show};
use crossterm::event::Event;
use crossterm::style::{Color, Print, Stylize as _};
use crossterm::terminal::{
    self, Clear, ClearType, DisableLineWrap, EnableLineWrap, EnterAlternateScreen, LeaveAlternateScreen,
};
use crossterm::{execute, queue};
use service::settings::is_set;
use tokio::sync::mpsc;

use super::layout::{Emphasis, Line};

/// Most key presses that wait to be handled.
const EVENTS_WAITING: usize = 64;
/// The size of a terminal that does not know its own, such as a serial line.
const USUAL_SIZE: (u16, u16) = (80, 24);

/// Dropping it restores the terminal, also after an error or a panic.
#[derive(Debug)]
pub(super) struct Terminal {
    has_colour: bool,
    /// Keys and changes of size.
    pub(super) events: mpsc::Receiver<Event>,
}

impl Terminal {
    /// Fails when there is no keyboard to read.
    pub(super) fn open() -> io::Result<Self> {
        terminal::enable_raw_mode()?;
        let (sender, events) = mpsc::channel(EVENTS_WAITING);
        let opened = Self { has_colour: !is_set("NO_COLOR"), events };
        execute!(io::stdout(), EnterAlternateScreen, DisableLineWrap, Hide)?;
        std::thread::spawn(
            move || while crossterm::event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {},
        );
        Ok(opened)
    }

    /// Columns and lines.
    pub(super) fn size() -> (usize, usize) {
        let (width, height) =
            terminal::size().ok().filter(|(width, height)| *width > 0 && *height > 0).unwrap_or(USUAL_SIZE);
        (width.into(), height.into())
    }

    /// Replaces the screen in one write, so that it does not flicker.
    pub(super) fn draw(&self, lines: &[Line]) -> io::Result<()> {
        let mut frame = Vec::new();
        for (row, (emphasis, text)) in (0..=u16::MAX).zip(lines) {
            queue!(frame, MoveTo(0, row), Clear(ClearType::CurrentLine), Print(self.styled(*emphasis, text)))?;
        }
        let mut out = io::stdout().lock();
        out.write_all(&frame)?;
        out.flush()
    }

    fn styled(&self, emphasis: Emphasis, text: &str) -> String {
        match emphasis {
            _ if !self.has_colour => text.to_owned(),
            Emphasis::Heading => text.bold().to_string(),
            Emphasis::Cursor => text.reverse().to_string(),
            Emphasis::Alarm => text.red().bold().to_string(),
            Emphasis::Warning => text.yellow().to_string(),
            Emphasis::Plain => text.split_inclusive(' ').map(coloured).collect(),
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // A terminal that has gone needs no restoring.
        let _ = execute!(io::stdout(), Show, EnableLineWrap, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

/// Colours a status word as the web dashboard does. Other words are unchanged.
fn coloured(word: &str) -> String {
    let colour = match word.trim_end_matches([' ', ',']) {
        "delivered" | "done" | "idle" | "up" => Color::DarkGreen,
        "pending" | "charging" => Color::DarkYellow,
        "in_flight" | "flying" | "busy" => Color::Blue,
        "assigned" | "retiring" => Color::DarkMagenta,
        "failed" | "lost" | "DOWN" => Color::Red,
        _ => return word.to_owned(),
    };
    word.with(colour).to_string()
}
