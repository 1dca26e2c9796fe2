//! The last line of a backup, which also identifies it during a restore.

use serde::{Deserialize, Serialize};

/// The count of the keys, and the CRC-32 of the lines without their ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Trailer {
    pub(super) keys: u64,
    pub(super) crc32: u32,
}

impl Trailer {
    pub(super) fn add(&mut self, line: &[u8]) {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.crc32);
        hasher.update(line);
        self.crc32 = hasher.finalize();
    }
}
