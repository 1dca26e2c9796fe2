//! The kinds of faults ("nemeses"), one letter each.

use std::fmt;

use crate::kind::Kind;

/// A kind of fault, named by a letter.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Nemesis(u8);

/// The letters and their meanings, for `--list` and for the page on failing seeds.
pub const LETTERS: [(char, &str); 15] = [
    ('l', "messages are lost"),
    ('u', "messages arrive a second time, much later"),
    ('d', "messages are delayed for up to seconds, and so overtake each other"),
    ('c', "a node crashes, losing what was not durable, and starts again"),
    ('p', "a node is paused: it does nothing, and then everything at once"),
    ('i', "links are cut: between a coordinator and a node or a node and all, both ways or one way"),
    ('w', "a node's disk is lost, and it starts with an empty one"),
    ('b', "a node's disk goes back to an older copy"),
    ('f', "a node's disk is full for a while"),
    ('k', "clocks are up to 150 ms off and jump"),
    ('h', "one machine's clock jumps by up to an hour, ahead or back"),
    ('s', "a coordinator is paused: its timers fire late, and its responses are stale"),
    ('r', "a coordinator dies, and its successor knows nothing"),
    ('a', "all nodes crash at once"),
    ('x', "a node cannot read a record, for a while or for good"),
];

/// A set of nemeses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Nemeses(u32);

impl Nemeses {
    /// The set with these letters.
    ///
    /// # Errors
    /// If a letter has no meaning.
    pub fn parse(letters: &str) -> Result<Self, String> {
        let mut set = Self::default();
        for letter in letters.chars() {
            let known = LETTERS.iter().position(|(known, _)| *known == letter);
            let position = known.ok_or_else(|| format!("unknown nemesis {letter:?}; see --list"))?;
            set.0 |= 1 << position;
        }
        Ok(set)
    }

    /// The set with these letters, which must all have a meaning.
    pub(crate) fn of(letters: &str) -> Self {
        Self::parse(letters).unwrap_or_default()
    }

    pub(crate) fn has(self, letter: char) -> bool {
        self.iter().any(|nemesis| nemesis.letter() == letter)
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Nemesis> {
        (0_u8..).take(LETTERS.len()).filter(move |position| self.0 >> position & 1 == 1).map(Nemesis)
    }
}

impl Nemesis {
    pub(crate) fn letter(self) -> char {
        LETTERS[usize::from(self.0)].0
    }
}

impl fmt::Debug for Nemesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.letter(), LETTERS[usize::from(self.0)].1)
    }
}

impl fmt::Display for Nemeses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.iter().try_for_each(|nemesis| write!(f, "{}", nemesis.letter()))
    }
}

/// The end of a fault.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Heal {
    Node(u8),
    NodeGoesOn(u8),
    FrontGoesOn(u8),
    Disk(u8),
    Mount(u8),
    Record { node: u8, key: u16 },
    NodeClock(u8),
    FrontClock(u8),
    Link { front: u8, requests: u32, answers: u32 },
}

impl Kind {
    /// Draws one or two of the kind's nemeses, in addition to those that are always active.
    pub(crate) fn draw_nemeses(&self, rng: &mut crate::rng::Rng) -> Nemeses {
        let all: Vec<Nemesis> = Nemeses::of(self.nemeses).iter().collect();
        let mut drawn = Nemeses::of(self.always);
        for _ in 0..=rng.below(2) {
            if !all.is_empty() {
                drawn.0 |= 1 << all[rng.index(all.len())].0;
            }
        }
        drawn
    }
}
