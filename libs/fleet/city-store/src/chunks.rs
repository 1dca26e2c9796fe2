//! The chunks that hold a large city's geometry: their keys, checksum and reading. The *head*, the value of `zones_config`, refers to them.

use std::fmt;

use domain::keys::{ZONES_FALLBACK, ZONES_GEOMETRY_PREFIX};
use kv_client::{KvError, RawValue, Version};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::problem::Problem;
use crate::source::Source;

/// The maximum size of a chunk. It is far below the KV's largest value, so that a chunk does not hold up the requests behind it.
const CHUNK_BYTES: usize = 128 * 1024;

/// How many failed reads one pass over the chunks repeats. Starting again after each would never end on a busy KV.
const RETRIES_MAX: u32 = 3;

/// Largest geometry, in bytes of JSON.
pub(crate) const GEOMETRY_MAX_BYTES: usize = 64 << 20;

/// Maximum number of chunks read. Cuts fall between characters, so the largest geometry may need one more than its size implies.
const COUNT_MAX: usize = GEOMETRY_MAX_BYTES / CHUNK_BYTES + 1;

/// Longest [`SetId`].
const ID_MAX_CHARS: usize = 64;

/// The `BASE` of a [`SetId`] that was written while there was no head.
const NO_BASE: &str = "first";

/// Names the chunks of one write: `BASE-RANDOM`, where `BASE` stands for the version of the head that the write is to replace.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct SetId(String);

/// A text that is not a [`SetId`].
#[derive(Debug, thiserror::Error)]
#[error("got {0:?}; expected 1 to {ID_MAX_CHARS} letters, digits and dashes")]
pub struct BadSetId(String);

impl TryFrom<String> for SetId {
    type Error = BadSetId;

    fn try_from(text: String) -> Result<Self, BadSetId> {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        if is_plain && (1..=ID_MAX_CHARS).contains(&text.len()) { Ok(Self(text)) } else { Err(BadSetId(text)) }
    }
}

impl fmt::Display for SetId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl SetId {
    fn new(base: Option<&Version>) -> Self {
        let base = base.map_or_else(|| NO_BASE.to_owned(), name_of);
        Self(format!("{base}-{:016x}", rand::random::<u64>()))
    }

    /// The set that `key` belongs to; `None` for any other key.
    #[must_use]
    pub fn of_key(key: &str) -> Option<Self> {
        let (id, _) = key.strip_prefix(ZONES_GEOMETRY_PREFIX)?.split_once(':')?;
        id.to_owned().try_into().ok()
    }

    /// The prefix of its keys.
    pub(crate) fn prefix(&self) -> String {
        format!("{ZONES_GEOMETRY_PREFIX}{self}:")
    }

    /// Whether its writer's CAS may still succeed, while the head has the version `current`. A version never recurs, but the head can be absent
    /// again.
    pub(crate) fn may_become_current(&self, current: Option<&Version>) -> bool {
        let base = self.0.split('-').next();
        base == Some(NO_BASE) || base == current.map(name_of).as_deref()
    }
}

fn name_of(version: &Version) -> String {
    sha256(&version.0)[..12].to_owned()
}

/// The checksum of `text` in hexadecimal digits.
pub(crate) fn sha256(text: &str) -> String {
    base16ct::lower::encode_string(digest(&SHA256, text.as_bytes()).as_ref())
}

/// The field `chunks` of a head. The chunks are JSON strings, which are joined in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunks {
    /// The middle part of their keys.
    pub id: SetId,
    /// How many there are. They are numbered from 0.
    pub count: usize,
    /// The length of the joined text in UTF-8.
    pub bytes: usize,
    /// Its checksum.
    pub sha256: String,
}

impl Chunks {
    /// Cuts `text` for a write that replaces the version `base`.
    pub(crate) fn cut(text: &str, base: Option<&Version>) -> (Self, Vec<String>) {
        let (mut pieces, mut rest) = (Vec::new(), text);
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(rest.floor_char_boundary(CHUNK_BYTES));
            pieces.push(piece.to_owned());
            rest = after;
        }
        let chunks = Self { id: SetId::new(base), count: pieces.len(), bytes: text.len(), sha256: sha256(text) };
        (chunks, pieces)
    }

    /// The chunks that a head refers to, even if the rest of it cannot be used.
    #[must_use]
    pub fn of_head(head: &RawValue) -> Option<Self> {
        #[derive(Deserialize)]
        struct Reference {
            chunks: Chunks,
        }
        let reference = serde_json::from_str::<Reference>(head.get()).ok()?;
        Some(reference.chunks)
    }

    /// The key of a chunk.
    #[must_use]
    pub fn key(&self, index: usize) -> String {
        format!("{}{index}", self.id.prefix())
    }

    /// The key of its copy.
    pub(crate) fn spare_key(&self, index: usize) -> String {
        format!("{}spare:{index}", self.id.prefix())
    }

    /// Reads, joins and verifies the chunks for the head under `head_key`.
    pub(crate) async fn read(&self, source: &dyn Source, head_key: &str) -> Result<Result<String, Problem>, KvError> {
        if self.count > COUNT_MAX || self.bytes > GEOMETRY_MAX_BYTES {
            return Ok(Err(Problem::Shape(format!(
                "chunks: count is {} and bytes is {}; expected at most {COUNT_MAX} and {GEOMETRY_MAX_BYTES}",
                self.count, self.bytes
            ))));
        }
        if head_key == ZONES_FALLBACK
            && let Ok(text) = self.join(source, Self::spare_key).await?
        {
            return Ok(Ok(text));
        }
        self.join(source, Self::key).await
    }

    async fn join(
        &self,
        source: &dyn Source,
        key_of: fn(&Self, usize) -> String,
    ) -> Result<Result<String, Problem>, KvError> {
        let (mut text, mut retries) = (String::new(), 0);
        for index in 0..self.count {
            let key = key_of(self, index);
            let found = loop {
                match source.read(&key).await {
                    Err(error) if error.is_outage() && retries < RETRIES_MAX => retries += 1,
                    outcome => break outcome?,
                }
            };
            let Some(found) = found else {
                return Ok(Err(Problem::ChunkMissing(key)));
            };
            let Ok(piece) = serde_json::from_str::<String>(found.value.get()) else {
                return Ok(Err(Problem::ChunkNotText(key)));
            };
            text.push_str(&piece);
            if text.len() > self.bytes {
                break;
            }
        }
        let is_intact = text.len() == self.bytes && sha256(&text).eq_ignore_ascii_case(&self.sha256);
        Ok(is_intact.then_some(text).ok_or_else(|| Problem::Checksum(self.id.prefix())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cuts_fall_between_characters() {
        let text = format!("x{}", "ü".repeat(CHUNK_BYTES));
        let (chunks, pieces) = Chunks::cut(&text, None);
        assert_eq!((chunks.count, pieces[0].len()), (3, CHUNK_BYTES - 1));
        assert_eq!(pieces.concat(), text);
        assert_eq!(SetId::of_key(&chunks.spare_key(2)), Some(chunks.id));
    }
}
