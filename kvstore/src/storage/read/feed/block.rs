//! Consecutive changes of the feed, compressed. Versions of one record differ little, so they shrink to a fraction.

use std::time::Instant;

use register::message::AcceptedChange;

/// An LZ4-compressed run of changes.
#[derive(Debug)]
pub(super) struct Block {
    /// The commit of its last change.
    pub(super) last_commit: u64,
    /// Number of its changes.
    pub(super) changes: usize,
    /// The uncompressed size. The feed's limit counts this, so its retention does not depend on how well the values compress.
    pub(super) bytes: usize,
    /// When it was made. All its changes are older.
    pub(super) packed_at: Instant,
    compressed: Box<[u8]>,
}

impl Block {
    /// None if there are no changes, or they cannot be encoded.
    pub(super) fn pack(changes: &[AcceptedChange], bytes: usize, now: Instant) -> Option<Self> {
        let mut encoded = Vec::with_capacity(bytes);
        postcard::to_extend(changes, &mut encoded).ok()?;
        Some(Self {
            last_commit: changes.last()?.commit,
            changes: changes.len(),
            bytes,
            packed_at: now,
            compressed: lz4_flex::block::compress_prepend_size(&encoded).as_slice().into(),
        })
    }

    /// None if its memory is damaged.
    pub(super) fn unpack(&self) -> Option<Vec<AcceptedChange>> {
        let encoded = lz4_flex::block::decompress_size_prepended(&self.compressed).ok()?;
        postcard::from_bytes(&encoded).ok()
    }
}
