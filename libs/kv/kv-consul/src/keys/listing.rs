//! Builds the response to a list during its scan, so that keys which the response leaves out take no memory.

use std::collections::BTreeMap;

use crate::model::encode;
use crate::model::index::ListDigest;
use crate::model::record::{Key, Record, TxnResult};
use crate::model::session::SessionId;

/// The form of a list's items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format<'a> {
    Pairs,
    TxnResults,
    /// Names end at the first separator after the prefix, so the keys of a folder share one item.
    Names {
        separator: &'a str,
    },
}

/// The result of one scan.
#[derive(Default)]
pub(crate) struct Listing {
    /// A JSON array without its closing bracket, or empty before the first item.
    json: String,
    /// The last name, if it was cut at a separator.
    folder: Option<String>,
    pub(crate) digest: ListDigest,
    /// The held keys among its items.
    pub(crate) held: BTreeMap<SessionId, Vec<Key>>,
    /// Only its keys, their sessions and its `.lock` values are a snapshot.
    pub(crate) has_mixed_values: bool,
}

impl Listing {
    /// Adds the next record of the scan. Returns `false` if it cannot affect the items, because an earlier key shows that its folder exists.
    pub(super) fn add(&mut self, prefix: &Key, format: Format<'_>, key: &Key, record: &Record) -> bool {
        let (name, pair) = (key.name(), record.pair(key));
        match pair {
            Some(_) => self.digest.add(name.as_bytes(), record.modify_index),
            None => self.digest.add_deleted(record.modify_index),
        }
        if self.folder.as_ref().is_some_and(|folder| name.starts_with(folder)) {
            return false;
        }
        let Some(pair) = pair else { return true };
        let item = match format {
            Format::Pairs => encode(&pair),
            Format::TxnResults => encode(&TxnResult { kv: pair }),
            Format::Names { separator } => {
                self.folder = folder_of(name, prefix.name().len(), separator).map(str::to_owned);
                encode(&self.folder.as_deref().unwrap_or(name))
            }
        };
        self.json.push(if self.is_empty() { '[' } else { ',' });
        self.json.push_str(&item);
        if let Some(holder) = record.holder() {
            self.held.entry(holder.session).or_default().push(key.clone());
        }
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.json.is_empty()
    }

    pub(super) fn size_bytes(&self) -> usize {
        self.json.len() + "]".len()
    }

    pub(crate) fn into_json(self) -> String {
        if self.is_empty() { "[]".to_owned() } else { self.json + "]" }
    }
}

/// Cuts a name after the first separator at or behind `start`.
fn folder_of<'a>(name: &'a str, start: usize, separator: &str) -> Option<&'a str> {
    let at = name[start..].find(separator).filter(|_| !separator.is_empty())?;
    Some(&name[..start + at + separator.len()])
}
