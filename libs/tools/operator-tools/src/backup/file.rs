//! The file of a backup: JSON Lines. A header, one line for each key, and a trailer with their count and checksum.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use kv_api::ExportItem;
use serde::{Deserialize, Serialize};
use service::files::NewFile;

const FORMAT: u32 = 1;
/// Twice the largest value that a kvfront can be set to take.
const LINE_MAX_BYTES: u64 = 8 << 20;

#[derive(Serialize, Deserialize)]
struct Header {
    dronedispatch_backup: u32,
    begun_at_ms: u64,
}

/// The count of the keys, and the CRC-32 of their lines without line ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trailer {
    pub(super) keys: u64,
    crc32: u32,
}

impl Trailer {
    fn add(&mut self, line: &[u8]) {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.crc32);
        hasher.update(line);
        (self.keys, self.crc32) = (self.keys + 1, hasher.finalize());
    }
}

pub(super) struct Writer {
    new: NewFile,
    trailer: Trailer,
}

impl Writer {
    /// An older backup at `path` stays until the new one is complete.
    pub(super) fn create(path: &Path) -> anyhow::Result<Self> {
        if let Ok(old) = path.metadata() {
            ensure!(
                old.is_file() && (old.len() == 0 || Reader::open(path).is_ok()),
                "it exists and is no backup; expected a new name, or that of an older backup"
            );
        }
        let mut new = NewFile::create(path)?;
        let header = Header {
            dronedispatch_backup: FORMAT,
            begun_at_ms: service::clock::system_clock()(),
        };
        writeln!(new.file, "{}", serde_json::to_string(&header)?)?;
        Ok(Self {
            new,
            trailer: Trailer::default(),
        })
    }

    pub(super) fn add(&mut self, items: &[ExportItem]) -> anyhow::Result<()> {
        let mut lines = String::new();
        for item in items {
            // Replacing line breaks is safe: JSON allows them only between tokens.
            let line = serde_json::to_string(item)?.replace('\n', " ");
            self.trailer.add(line.as_bytes());
            lines.extend([&line, "\n"]);
        }
        Ok(self.new.file.write_all(lines.as_bytes())?)
    }

    pub(super) fn finish(mut self) -> anyhow::Result<()> {
        writeln!(self.new.file, "{}", serde_json::to_string(&self.trailer)?)?;
        Ok(self.new.finish()?)
    }
}

pub(super) struct Reader {
    file: BufReader<File>,
    counted: Trailer,
    has_ended: bool,
}

impl Reader {
    pub(super) fn open(path: &Path) -> anyhow::Result<Self> {
        ensure!(path.metadata()?.is_file(), "it is no regular file");
        let mut reader = Self {
            file: BufReader::new(File::open(path)?),
            counted: Trailer::default(),
            has_ended: false,
        };
        let line = reader.line()?;
        match serde_json::from_slice(line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line)) {
            Ok(Header {
                dronedispatch_backup: FORMAT,
                ..
            }) => Ok(reader),
            Ok(header) => bail!(
                "it has format {}, and this program reads {FORMAT}; use a newer program",
                header.dronedispatch_backup
            ),
            Err(_) => bail!("it is no backup; expected a file of `dronedispatch backup`, not compressed"),
        }
    }

    /// Reads the whole file, and fails unless it is complete and unchanged.
    pub(super) fn verify(path: &Path) -> anyhow::Result<Trailer> {
        let mut reader = Self::open(path)?;
        while reader.next()?.is_some() {}
        Ok(reader.counted)
    }

    /// The next key; `None` after the last one.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<ExportItem>> {
        if self.has_ended {
            return Ok(None);
        }
        let (line, number) = (self.line()?, self.counted.keys + 2);
        if let Ok(item) = serde_json::from_slice(&line) {
            self.counted.add(&line);
            return Ok(Some(item));
        }
        let trailer: Trailer = serde_json::from_slice(&line)
            .ok()
            .with_context(|| format!("it is cut off or damaged in line {number}"))?;
        ensure!(
            trailer == self.counted,
            "it was changed or damaged: its lines do not match the count and checksum in line {number}"
        );
        ensure!(
            self.file.fill_buf()?.trim_ascii().is_empty(),
            "it goes on after its end in line {number}"
        );
        self.has_ended = true;
        Ok(None)
    }

    fn line(&mut self) -> std::io::Result<Vec<u8>> {
        let mut line = Vec::new();
        (&mut self.file).take(LINE_MAX_BYTES).read_until(b'\n', &mut line)?;
        line.truncate(line.trim_ascii_end().len());
        Ok(line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(path: &Path) -> String {
        let item = serde_json::from_str("{\"key\":\"a\\nb\",\"value\":[1.50,\r\n2],\"fence\":7}").unwrap();
        let mut writer = Writer::create(path).unwrap();
        writer.add(&[item]).unwrap();
        writer.finish().unwrap();
        std::fs::read_to_string(path).unwrap()
    }

    #[test]
    fn only_a_whole_and_unchanged_file_is_accepted() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = written(file.path());
        let is_accepted = |text: &str| {
            std::fs::write(&file, text).unwrap();
            Reader::verify(file.path()).is_ok()
        };
        assert!(is_accepted(&text) && is_accepted(&format!("\u{feff}{}", text.replace('\n', "\r\n"))));
        assert!((0..text.len() - 1).all(|length| !is_accepted(&text[..length])));
        for changed in [
            text.replace("1.50", "1.51"),
            text.repeat(2),
            text.replace("backup\":1", "backup\":2"),
        ] {
            assert!(!is_accepted(&changed), "{changed}");
        }
    }

    #[test]
    fn an_unfinished_backup_replaces_nothing_and_other_files_are_never_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        let text = written(&path);
        drop(Writer::create(&path).unwrap());
        assert_eq!(
            (
                std::fs::read_to_string(&path).unwrap(),
                folder.path().read_dir().unwrap().count()
            ),
            (text, 1)
        );
        std::fs::write(&path, "notes").unwrap();
        assert!(Writer::create(&path).is_err());
    }
}
