//! A watcher's resume token: the text of an event's `id:`, which clients pass back as `after=`.

use std::fmt;
use std::str::FromStr;

use register::{Ballot, HlcTime};
use serde::{Deserialize, Serialize};

/// First characters of the text: the format's version.
const FORMAT: &str = "1-";
/// Longest text that is read, in bytes: many times what a position of the largest ring takes.
pub(crate) const MAX_TEXT_BYTES: usize = 32 << 10;

/// A position in one node's feed: every change up to it was reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// The id of the node's database. Commit numbers are comparable only within one.
    pub(crate) incarnation: u64,
    /// The number of the last reported commit.
    pub(crate) commit: u64,
    /// The id of the [run](kv_api::FeedRun) that reported it, if that is known.
    #[serde(skip)]
    pub(crate) run: Option<u32>,
}

/// A watcher's position: everything that was chosen and reported by the nodes up to these cursors has been delivered, or is older than
/// something that has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Position {
    /// Nothing newer than this has been delivered.
    pub(crate) newest: HlcTime,
    /// Each node's cursor, by the hash of its name.
    pub(crate) cursors: Vec<(u64, Cursor)>,
    /// Versions that were delivered although they lie after the cursors, by key hash. The list is bounded: others may be delivered again.
    pub(crate) delivered: Vec<(u64, Ballot)>,
    /// By the hash of the key: a version up to this was reported and is undecided, so it may have been chosen without being reported again.
    pub(crate) undecided_up_to: Vec<(u64, HlcTime)>,
    /// Like `undecided_up_to`, but one bound for all keys.
    pub(crate) all_undecided_up_to: HlcTime,
    /// Follows the other fields in the text. The oldest positions that clients have stored end before it.
    #[serde(skip)]
    pub(crate) ring: Option<RingMark>,
    /// Every change that was chosen by this time has been delivered; zero if that is not known. It follows `ring` in the text, with the
    /// cursors' runs. Positions from releases up to 0.1.1 lack that part.
    #[serde(skip)]
    pub(crate) complete_up_to: HlcTime,
    /// One of the undecided versions may be a delete. It is in the same part of the text.
    #[serde(skip)]
    pub(crate) has_undecided_delete: bool,
}

/// The ring that a position's cursors refer to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct RingMark {
    /// The number of a document of that ring.
    pub(crate) number: u64,
    /// The number of leading cursors that belong to its members.
    pub(crate) members: usize,
    /// Any set of this many members intersects every quorum.
    pub(crate) cover: usize,
}

/// The error for an invalid position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid position: the `id` of an event of this watch is expected")]
pub(crate) struct ParsePositionError;

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = postcard::to_vec(self).map_err(|_| fmt::Error)?;
        if let Some(mark) = &self.ring {
            postcard::to_extend(mark, &mut bytes).map_err(|_| fmt::Error)?;
            let runs: Vec<_> = self.cursors.iter().map(|(_, cursor)| cursor.run).collect();
            postcard::to_extend(&(self.complete_up_to, self.has_undecided_delete, runs), &mut bytes)
                .map_err(|_| fmt::Error)?;
        }
        f.write_str(FORMAT)?;
        f.write_str(&base16ct::lower::encode_string(&bytes))
    }
}

impl FromStr for Position {
    type Err = ParsePositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let digits =
            text.strip_prefix(FORMAT).filter(|digits| digits.len() <= MAX_TEXT_BYTES).ok_or(ParsePositionError)?;
        let bytes = base16ct::mixed::decode_vec(digits).map_err(|_| ParsePositionError)?;
        decode(&bytes).ok_or(ParsePositionError)
    }
}

fn decode(bytes: &[u8]) -> Option<Position> {
    let (mut position, rest): (Position, _) = postcard::take_from_bytes(bytes).ok()?;
    if rest.is_empty() {
        return Some(position);
    }
    let (mark, rest) = postcard::take_from_bytes(rest).ok()?;
    position.ring = Some(mark);
    if rest.is_empty() {
        return Some(position);
    }
    let runs: Vec<_>;
    (position.complete_up_to, position.has_undecided_delete, runs) = postcard::from_bytes(rest).ok()?;
    for ((_, cursor), run) in position.cursors.iter_mut().zip(runs) {
        cursor.run = run;
    }
    Some(position)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_round_trips_and_invalid_text_is_rejected() {
        let ballot = Ballot { time: HlcTime::from_unix_ms(1_795_243_575_552), incarnation: u64::MAX };
        let cursor = Cursor { incarnation: u64::MAX, commit: 1_000_000, run: Some(u32::MAX) };
        let position = Position {
            newest: ballot.time,
            complete_up_to: ballot.time,
            has_undecided_delete: true,
            cursors: vec![(1, cursor), (2, cursor), (3, cursor)],
            delivered: vec![(7, ballot); 16],
            undecided_up_to: vec![(7, ballot.time)],
            all_undecided_up_to: HlcTime::ZERO,
            ring: Some(RingMark { number: 4, members: 3, cover: 2 }),
        };
        let text = position.to_string();
        let mut released = Position { complete_up_to: HlcTime::ZERO, has_undecided_delete: false, ..position.clone() };
        for (_, cursor) in &mut released.cursors {
            cursor.run = None;
        }
        let unmarked = Position { ring: None, ..released.clone() };
        let released_text = format!("{unmarked}040302");
        assert!(text.starts_with(&released_text), "0.1.1 wrote only this part");
        assert_eq!(released_text.parse(), Ok(released));
        assert!(text.starts_with(&unmarked.to_string()), "the first releases wrote only this part");
        assert_eq!(unmarked.to_string().parse(), Ok(unmarked));
        assert!(text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-'), "{text}");
        assert!(text.len() < 1_200, "{}", text.len());
        assert_eq!(text.parse(), Ok(position));
        for bad in ["", "1-", "2-00", "1-0", "1-zz", "1-0g", "1-ü0", &format!("1-{}", "0".repeat(MAX_TEXT_BYTES + 2))]
        {
            assert_eq!(bad.parse::<Position>(), Err(ParsePositionError), "{bad:?}");
        }
        let cut = &text[..text.len() - 2];
        assert_eq!(cut.parse::<Position>(), Err(ParsePositionError));
    }
}
