//! The file of a backup: JSON Lines.
//!
//! A header, the services' rows in pages, one line for each key, and a trailer with the count of the keys and a checksum. A file without
//! rows has format 1. With rows it has format 2, and the checksum includes the header. The
//! backup of a prefix is like format 2 without rows. It has format 3, so that it is never taken for a whole backup.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _};

use anyhow::{Context as _, bail, ensure};
use kv_api::ExportItem;
use serde::{Deserialize, Serialize};
use snapshot::Service;
use snapshot::protocol::{BackupId, PAGE_MAX_BYTES, Page};

use super::contents::Contents;
use super::scope::Scope;
use super::trailer::Trailer;

const KEYS_ONLY: u32 = 1;
const WITH_SERVICES: u32 = 2;
const ONE_PREFIX: u32 = 3;
/// A page with room for its service's name. Keys are far smaller.
const LINE_MAX_BYTES: u64 = PAGE_MAX_BYTES as u64 + 1_024;
/// How a [`ServicePage`] begins.
const PAGE_START: &[u8] = b"{\"service\":";

#[derive(Debug, Serialize, Deserialize)]
struct Header {
    dronedispatch_backup: u32,
    begun_at_ms: u64,
    /// The version of each service's tables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    services: BTreeMap<Service, usize>,
    #[serde(rename = "prefix", default, skip_serializing_if = "Scope::is_whole")]
    scope: Scope,
    /// It was read without a quorum.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    rescued: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct ServicePage {
    pub(super) service: Service,
    pub(super) page: Page,
}

/// Makes the text of a backup, piece by piece.
#[derive(Default)]
pub(super) struct Encoder {
    trailer: Trailer,
    contents: Contents,
    is_rescue: bool,
}

impl Encoder {
    /// For keys that were read without a quorum.
    pub(super) fn of_rescue() -> Self {
        Self { is_rescue: true, ..Self::default() }
    }

    pub(super) fn header(&mut self, scope: &Scope, services: BTreeMap<Service, usize>) -> anyhow::Result<String> {
        let format = match scope {
            Scope::Prefix(_) => ONE_PREFIX,
            Scope::Whole if services.is_empty() => KEYS_ONLY,
            Scope::Whole => WITH_SERVICES,
        };
        let line = serde_json::to_string(&Header {
            dronedispatch_backup: format,
            begun_at_ms: service::clock::system_clock()(),
            services,
            scope: scope.clone(),
            rescued: self.is_rescue,
        })?;
        if format != KEYS_ONLY {
            self.trailer.add(line.as_bytes());
        }
        Ok(line + "\n")
    }

    pub(super) fn page(&mut self, page: &ServicePage) -> anyhow::Result<String> {
        let line = serde_json::to_string(page)?;
        self.trailer.add(line.as_bytes());
        self.contents.add_rows(page.service, page.page.rows.len());
        Ok(line + "\n")
    }

    pub(super) fn keys(&mut self, items: &[ExportItem]) -> anyhow::Result<String> {
        let mut lines = String::new();
        for item in items {
            // Replacing line breaks is safe: JSON allows them only between tokens.
            let line = serde_json::to_string(item)?.replace('\n', " ");
            self.trailer.add(line.as_bytes());
            self.trailer.keys += 1;
            self.contents.add_item(item);
            lines.extend([&line, "\n"]);
        }
        Ok(lines)
    }

    /// The last line, and what the backup holds.
    pub(super) fn finish(self) -> anyhow::Result<(String, Contents)> {
        Ok((serde_json::to_string(&self.trailer)? + "\n", self.contents))
    }
}

/// A file that is complete and unchanged.
pub(super) struct Backup {
    file: File,
    header: Header,
    pub(super) trailer: Trailer,
    pub(super) contents: Contents,
}

impl Backup {
    /// Reads the whole file.
    pub(super) fn verify(file: File) -> anyhow::Result<Self> {
        let (mut reader, header) = Reader::open(&file)?;
        let mut contents = Contents::default();
        while let Some(entry) = reader.next()? {
            match entry {
                Entry::Key(item) => contents.add_item(&item),
                Entry::Page(ServicePage { service, page }) => contents.add_rows(service, page.rows.len()),
            }
        }
        let trailer = reader.counted;
        Ok(Self { file, header, trailer, contents })
    }

    pub(super) fn id(&self) -> BackupId {
        BackupId(format!("{}-{:08x}", self.header.begun_at_ms, self.trailer.crc32))
    }

    /// The services that have rows here, with the versions of their tables.
    pub(super) fn services(&self) -> &BTreeMap<Service, usize> {
        &self.header.services
    }

    /// When the backup began, in Unix milliseconds.
    pub(super) fn begun_at_ms(&self) -> u64 {
        self.header.begun_at_ms
    }

    pub(super) fn scope(&self) -> &Scope {
        &self.header.scope
    }

    /// Whether it was read without a quorum.
    pub(super) fn is_rescued(&self) -> bool {
        self.header.rescued
    }

    /// Whether it has format 1.
    pub(super) fn is_keys_only(&self) -> bool {
        self.header.dronedispatch_backup == KEYS_ONLY
    }

    /// Reads it again from its start. Readers share their position, so only one can be used at a time.
    pub(super) fn read(&self) -> anyhow::Result<Reader<'_>> {
        Ok(Reader::open(&self.file)?.0)
    }
}

pub(super) enum Entry {
    Key(ExportItem),
    Page(ServicePage),
}

pub(super) struct Reader<'a> {
    file: BufReader<&'a File>,
    counted: Trailer,
    lines: u64,
    has_ended: bool,
}

/// What a file covers, if it begins like a backup that this program reads.
pub(super) fn scope_of(file: &File) -> Option<Scope> {
    Some(Reader::open(file).ok()?.1.scope)
}

impl<'a> Reader<'a> {
    fn open(mut file: &'a File) -> anyhow::Result<(Self, Header)> {
        #[derive(Deserialize)]
        struct Format {
            dronedispatch_backup: u32,
        }
        file.rewind()?;
        let mut reader = Self { file: BufReader::new(file), counted: Trailer::default(), lines: 0, has_ended: false };
        let line = reader.line()?;
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line);
        match serde_json::from_slice(line).map(|format: Format| format.dronedispatch_backup) {
            Ok(KEYS_ONLY) => {}
            Ok(WITH_SERVICES | ONE_PREFIX) => reader.counted.add(line),
            Ok(format) => bail!("it has format {format}, and this program reads 1 to 3; use a newer program"),
            Err(_) => bail!("it is not a backup; expected a file of `dronedispatch backup`, not compressed"),
        }
        let header: Header = serde_json::from_slice(line).context("it is damaged in line 1")?;
        ensure!(
            header.scope.is_whole() != (header.dronedispatch_backup == ONE_PREFIX),
            "it is damaged in line 1: format {ONE_PREFIX} has a prefix, and no other format has one"
        );
        Ok((reader, header))
    }

    /// The next key or page; `None` after the last one.
    pub(super) fn next(&mut self) -> anyhow::Result<Option<Entry>> {
        if self.has_ended {
            return Ok(None);
        }
        let (line, number) = (self.line()?, self.lines);
        let entry = if line.starts_with(PAGE_START) {
            serde_json::from_slice(&line).map(Entry::Page)
        } else {
            serde_json::from_slice(&line).map(Entry::Key)
        };
        if let Ok(entry) = entry {
            self.counted.add(&line);
            self.counted.keys += u64::from(matches!(entry, Entry::Key(_)));
            return Ok(Some(entry));
        }
        let trailer: Trailer =
            serde_json::from_slice(&line).ok().with_context(|| format!("it is cut off or damaged in line {number}"))?;
        ensure!(
            trailer == self.counted,
            "it was changed or damaged: its lines do not match the count and checksum in line {number}"
        );
        ensure!(self.file.fill_buf()?.trim_ascii().is_empty(), "it has trailing data after its end in line {number}");
        self.has_ended = true;
        Ok(None)
    }

    /// The next key in `scope`; `None` after the last one.
    pub(super) fn next_key(&mut self, scope: &Scope) -> anyhow::Result<Option<ExportItem>> {
        while let Some(entry) = self.next()? {
            if let Entry::Key(item) = entry
                && scope.contains(&item.key)
            {
                return Ok(Some(item));
            }
        }
        Ok(None)
    }

    fn line(&mut self) -> std::io::Result<Vec<u8>> {
        let mut line = Vec::new();
        (&mut self.file).take(LINE_MAX_BYTES).read_until(b'\n', &mut line)?;
        line.truncate(line.trim_ascii_end().len());
        self.lines += 1;
        Ok(line)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::io::Write as _;

    use snapshot::protocol::Cell;

    use super::*;
    use crate::backup::scope::tests::prefix;

    /// The text of a backup with these keys, and a row for each service.
    pub(in crate::backup) fn encoded(items: &[ExportItem], services: &[Service]) -> String {
        encoded_in(&Scope::Whole, items, services)
    }

    pub(in crate::backup) fn encoded_in(scope: &Scope, items: &[ExportItem], services: &[Service]) -> String {
        let mut encoder = Encoder::default();
        let versions = services.iter().map(|service| (*service, 3)).collect();
        let mut text = encoder.header(scope, versions).unwrap();
        for &service in services {
            let page = Page {
                table: "notes".to_owned(),
                columns: vec!["text".to_owned()],
                rows: vec![vec![Cell::Text("a\nrow".to_owned())]],
            };
            text += &encoder.page(&ServicePage { service, page }).unwrap();
        }
        text += &encoder.keys(items).unwrap();
        text + &encoder.finish().unwrap().0
    }

    pub(in crate::backup) fn verified(text: &str) -> anyhow::Result<Backup> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        Backup::verify(file)
    }

    #[test]
    fn the_backup_of_a_prefix_has_a_format_of_its_own_and_its_prefix_cannot_be_changed() {
        let text = encoded_in(&prefix("app:"), &[], &[]);
        assert!(text.starts_with(r#"{"dronedispatch_backup":3,"#));
        assert_eq!(verified(&text).unwrap().scope(), &prefix("app:"));
        for (old, new) in [("app:", "a"), (r#","prefix":"app:""#, ""), (":3,", ":1,"), (":3,", ":2,")] {
            assert!(verified(&text.replace(old, new)).is_err(), "{new}");
        }
    }

    #[test]
    fn only_a_whole_and_unchanged_file_is_accepted() {
        let items = [serde_json::from_str("{\"key\":\"a\\nb\",\"value\":[1.50,\r\n2],\"fence\":7}").unwrap()];
        let is_accepted = |text: &str| verified(text).is_ok();
        for (services, format) in [(&[][..], 1), (&Service::ALL[..], 2)] {
            let text = encoded(&items, services);
            assert!(text.starts_with(&format!("{{\"dronedispatch_backup\":{format},")));
            assert_eq!(verified(&text).unwrap().contents.rows.len(), services.len());
            assert!(is_accepted(&format!("\u{feff}{}", text.replace('\n', "\r\n"))));
            assert!((0..text.len() - 1).all(|length| !is_accepted(&text[..length])));
            for changed in [
                text.replace("1.50", "1.51"),
                text.replace("nrow", "nrox"),
                text.replace("\"workflow\":3", "\"workflow\":2"),
                text.repeat(2),
                text.replace(&format!("backup\":{format}"), &format!("backup\":{}", format + 1)),
                text.replace(&format!("backup\":{format}"), &format!("backup\":{}", format - 1)),
            ] {
                assert!(changed == text || !is_accepted(&changed), "{changed}");
            }
        }
    }
}
