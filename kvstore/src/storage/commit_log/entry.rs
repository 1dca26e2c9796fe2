//! The encoding of one commit in the commit log.
//!
//! ```text
//! head:     length of the rest (4) | format (1) | length of a summary (4) | checksum (4)
//! summary:  the node's counters; each key, with the length and checksum of its record | checksum (4)
//! records
//! summary:  once more
//! ```
//!
//! Either copy of the summary names the keys of damaged records. Format 1, of schemas 4 to 6, has only length, format, numbers and records.

use register::{Ballot, HlcTime, Key, Record};
use serde::{Deserialize, Serialize};

use crate::storage::database::checksums::{KeySum, at_position};
use crate::storage::database::node_row::NodeRow;
use crate::storage::database::rows::{self, KeyChange, Stored};
use crate::storage::error::{EncodeError, damaged};

/// Bytes of the length in front of an entry.
pub(super) const LENGTH_BYTES: usize = 4;
/// A new format gets a new number, so that no log is ever misread.
const FORMAT: u8 = 2;
const FORMAT_WITHOUT_CHECKSUMS: u8 = 1;
const HEAD_BYTES: usize = 13;

/// The numbers in the node's row that change with every commit.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Counters {
    pub(super) floor: Ballot,
    pub(super) commit: u64,
    pub(super) clock: HlcTime,
    pub(super) records: u64,
    pub(super) hints: u64,
}

#[derive(Serialize, Deserialize)]
struct Summary<'a> {
    counters: Counters,
    key_sum: KeySum,
    #[serde(borrow)]
    changes: Vec<Change<'a>>,
}

#[derive(Serialize, Deserialize)]
struct Change<'a> {
    key: &'a str,
    /// Zero if the record was dropped.
    bytes: usize,
    checksum: [u8; 4],
}

/// A decoded entry.
pub(super) struct Commit {
    pub(super) counters: Counters,
    /// None in format 1.
    pub(super) key_sum: Option<KeySum>,
    /// Each key and its record after the commit; none if it was dropped. A damaged record is [`Stored::placeholder`].
    pub(super) changes: Vec<(Key, Option<Stored>)>,
    pub(super) is_intact: bool,
}

/// Encodes the commit at this position, and reuses `buffer` for it.
pub(super) fn encode(
    mut buffer: Vec<u8>,
    position: u64,
    node: &NodeRow,
    changes: &[(Key, KeyChange)],
) -> Result<Vec<u8>, EncodeError> {
    let mut summary = Summary {
        counters: Counters {
            floor: node.floor,
            commit: node.commit,
            clock: node.clock,
            records: node.records,
            hints: node.hints,
        },
        key_sum: node.key_sum,
        changes: Vec::with_capacity(changes.len()),
    };
    buffer.clear();
    for (key, change) in changes {
        let begin = buffer.len();
        if let Some(stored) = &change.now {
            postcard::to_extend(&(stored.commit, &stored.record), &mut buffer)?;
        }
        summary.changes.push(Change {
            key: key.as_text(),
            bytes: buffer.len() - begin,
            checksum: crc32fast::hash(&buffer[begin..]).to_le_bytes(),
        });
    }
    let begin = buffer.len();
    postcard::to_extend(&summary, &mut buffer)?;
    buffer.extend(at_position(position, &buffer[begin..]));
    let summary = begin..buffer.len();
    // The head and the first summary depend on the records, so they are appended and then moved to the front.
    let front = HEAD_BYTES + summary.len();
    buffer.extend(head(position, buffer.len() + front - LENGTH_BYTES, summary.len()));
    buffer.extend_from_within(summary);
    buffer.rotate_right(front);
    Ok(buffer)
}

fn head(position: u64, length: usize, summary: usize) -> Vec<u8> {
    // The caller rejects an entry that is too long for these fields.
    let field = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes();
    let fields = [&field(length)[..], &[FORMAT], &field(summary)].concat();
    [&fields[..], &at_position(position, &fields)].concat()
}

/// The length of a summary, if these bytes begin with the head that was written at this position. It ignores the format byte, so that
/// damage there cannot turn the checksums off.
pub(super) fn summary_bytes(position: u64, entry: &[u8]) -> Option<usize> {
    let field = |at: usize| Some(u32::from_le_bytes(*entry.get(at..)?.first_chunk()?) as usize);
    let after_format = LENGTH_BYTES + 1;
    let summary = field(after_format)?;
    let expected = head(position, field(0)?, summary);
    entry[after_format..].starts_with(&expected[after_format..]).then_some(summary)
}

pub(super) fn decode(position: u64, entry: &[u8]) -> rusqlite::Result<Commit> {
    match (entry.get(LENGTH_BYTES), summary_bytes(position, entry)) {
        (Some(&FORMAT), Some(summary)) => decode_body(position, &entry[HEAD_BYTES..], summary),
        (Some(&FORMAT_WITHOUT_CHECKSUMS), None) => decode_without_checksums(&entry[LENGTH_BYTES + 1..]),
        (Some(&FORMAT) | None, _) => Err(broken(&format!("the checksum at slot {position} is wrong"))),
        (Some(format), _) => Err(broken(&format!("slot {position} has format {format}; expected {FORMAT}"))),
    }
}

fn decode_body(position: u64, body: &[u8], summary_bytes: usize) -> rusqlite::Result<Commit> {
    let unnamed = || broken(&format!("the keys at slot {position} cannot be read"));
    let (first, mut records) = body.split_at_checked(summary_bytes).ok_or_else(unnamed)?;
    let second = &body[body.len() - summary_bytes..];
    let summary = [first, second].into_iter().find_map(|copy| {
        let (summary, checksum) = copy.split_last_chunk()?;
        (*checksum == at_position(position, summary)).then(|| postcard::from_bytes::<Summary<'_>>(summary).ok())?
    });
    let summary = summary.ok_or_else(unnamed)?;
    let mut commit = Commit {
        counters: summary.counters,
        key_sum: Some(summary.key_sum),
        changes: Vec::new(),
        is_intact: first == second,
    };
    for change in summary.changes {
        let bytes = records.split_off(..change.bytes).ok_or_else(unnamed)?;
        let stored = if bytes.is_empty() {
            None
        } else if crc32fast::hash(bytes).to_le_bytes() == change.checksum
            && let Ok((number, record)) = postcard::from_bytes(bytes)
        {
            Some(Stored::new(record, number))
        } else {
            commit.is_intact = false;
            Some(Stored::placeholder(summary.counters.commit))
        };
        commit.changes.push((rows::key_of(change.key)?, stored));
    }
    Ok(commit)
}

fn decode_without_checksums(body: &[u8]) -> rusqlite::Result<Commit> {
    type OldChange<'a> = (&'a str, Option<(u64, Record)>);
    let ((counters, changes), rest): ((_, Vec<OldChange<'_>>), _) =
        postcard::take_from_bytes(body).map_err(|error| broken(&error.to_string()))?;
    if !rest.is_empty() {
        return Err(broken(&format!("an entry has {} trailing bytes", rest.len())));
    }
    let changes = changes.into_iter().map(|(key, change)| {
        let stored = change.map(|(commit, record)| Stored::new(record, commit));
        Ok((rows::key_of(key)?, stored))
    });
    Ok(Commit { counters, key_sum: None, changes: changes.collect::<rusqlite::Result<_>>()?, is_intact: true })
}

pub(super) fn broken(what: &str) -> rusqlite::Error {
    damaged(format!("the commit log: {what}"))
}
