//! Reads the access log in pieces from any source. A separate thread reads, so that reading and counting overlap.

mod container;
mod file;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use service::Shutdown;
use tokio::sync::mpsc;

/// Bytes read at once.
const PIECE_BYTES: usize = 256 << 10;
/// Most pieces that wait to be counted.
const PIECES_WAITING: usize = 8;
/// Pause between checks for more data at the end of a followed file.
const FILE_POLL: Duration = Duration::from_millis(100);
/// How much later than the log's writer this program may learn of Ctrl-C, also through `docker run`.
const CTRL_C_DELAY: Duration = Duration::from_secs(2);

/// Where the log comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// `docker compose logs lb`, with Docker's times.
    Compose {
        /// Only lines from now on.
        from_now: bool,
    },
    /// Standard input.
    Input,
    /// A file.
    File(PathBuf),
}

impl Source {
    /// The source for the argument `FILE`.
    pub(crate) fn of(file: Option<&str>) -> Self {
        match file {
            None => Self::Compose { from_now: false },
            Some("-") => Self::Input,
            Some(path) => Self::File(path.into()),
        }
    }

    /// The current length, if this is a regular file. Any other source may be the log of a running lb.
    pub(crate) fn file_len(&self) -> Option<u64> {
        let metadata = match self {
            Self::Compose { .. } => return None,
            Self::Input => File::from(io::stdin().as_fd().try_clone_to_owned().ok()?).metadata(),
            Self::File(path) => path.metadata(),
        };
        metadata.ok().filter(|found| found.is_file()).map(|found| found.len())
    }
}

/// The pieces as UTF-8, until the log ends or the receiver is dropped. An empty piece means that the log continues in
/// another file or, from Compose, that it has broken off and may continue.
pub(crate) struct Pieces {
    receiver: PieceReceiver,
    /// Dropped after the receiver, so that the reading thread does not start Compose again.
    _compose: Option<container::KillOnDrop>,
}

impl Pieces {
    /// The next piece, or `None` at the end of the log.
    pub(crate) async fn recv(&mut self) -> Option<io::Result<Vec<u8>>> {
        self.receiver.recv().await
    }
}

type PieceReceiver = mpsc::Receiver<io::Result<Vec<u8>>>;
type PieceSender = mpsc::Sender<io::Result<Vec<u8>>>;

/// Opens the log. With `follow`, it waits for more at the end.
pub(crate) fn open(source: &Source, follow: bool) -> anyhow::Result<Pieces> {
    let (sender, receiver) = mpsc::channel(PIECES_WAITING);
    let mut compose = None;
    match source {
        Source::Compose { from_now } => compose = Some(container::logs(*from_now, follow, sender)?),
        Source::Input => {
            // Standard input cannot grow after its end, so `follow` makes no difference.
            thread::spawn(move || copy(io::stdin(), &sender));
        }
        Source::File(path) => {
            let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
            let path = path.clone();
            thread::spawn(move || {
                if !follow {
                    copy(file, &sender);
                    return;
                }
                let mut wait = || {
                    thread::sleep(FILE_POLL);
                    !sender.is_closed()
                };
                file::follow(&path, file, &mut wait, &sender);
            });
        }
    }
    Ok(Pieces { receiver, _compose: compose })
}

/// Whether Ctrl-C is why a followed log has just broken off: it also ends the program that writes the log.
pub(crate) async fn is_ctrl_c(shutdown: &Shutdown) -> bool {
    tokio::time::timeout(CTRL_C_DELAY, shutdown.stopped()).await.is_ok()
}

/// Sends all available data, in any supported encoding. Returns true if the end was reached and the receiver still
/// exists.
fn copy(from: impl Read + Send, sender: &PieceSender) -> bool {
    let mut text = match text::reader(from) {
        Ok(text) => text,
        Err(error) => {
            let _ = sender.blocking_send(Err(error));
            return false;
        }
    };
    loop {
        let mut piece = vec![0; PIECE_BYTES];
        let read = match text.read(&mut piece) {
            Ok(0) => return true,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Ok(len) if has_gzip(&piece[..len]) => Err(io::Error::other(
                "gzip data follow its text; expected one or the other: join such files with `gzip -dcf`",
            )),
            read => read,
        };
        let is_end = read.is_err();
        let piece = read.map(|len| {
            piece.truncate(len);
            with_line_feeds(&mut piece);
            piece
        });
        if sender.blocking_send(piece).is_err() || is_end {
            return false;
        }
    }
}

/// Whether a compressed file begins inside the piece, as after `cat access.log*`.
fn has_gzip(piece: &[u8]) -> bool {
    const MARK: [u8; 3] = [0x1f, 0x8b, 0x08];
    piece.contains(&MARK[0]) && piece.windows(MARK.len()).any(|bytes| bytes == MARK)
}

/// Replaces carriage returns by line feeds, if lines end with a carriage return alone.
fn with_line_feeds(piece: &mut [u8]) {
    if !piece.contains(&b'\n') {
        piece.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
    }
}
