//! Reads text in the forms in which common programs save it, as plain UTF-8.
//!
//! Editors and spreadsheets add a byte-order mark or write UTF-16, log rotation compresses, and Windows and old Macs
//! use other line ends. All code that reads users' files uses this crate, so that every part of the product accepts the
//! same forms:
//!
//! - [`reader`]: a stream of any size (logs), as UTF-8 without marks, unpacked.
//! - [`Lines`]: its lines, with any line end, and with numbers for messages. [`with_line_feeds`]: the same for a text
//!   in memory.
//! - [`read_all`]: a whole file. [`plain`], [`decode`]: bytes in memory (request bodies). Plain UTF-8 is borrowed, not
//!   copied.
//! - [`time`]: dates, and the times in logs. [`duration`]: lengths of time.
//! - [`event_stream`]: Server-Sent Events. [`shorten`]: long texts in messages.
//!
//! Data that is not text is refused with a [`TextError`], which says what it is and how to save it instead. Bytes of an
//! old Windows code page pass through [`reader`] and [`plain`] unchanged: the file does not say which code page it
//! uses, but all of them include ASCII.

mod decode;
pub mod duration;
mod error;
pub mod event_stream;
mod lines;
pub mod shorten;
pub mod time;
mod unpack;

pub use encoding_rs::{Encoding, UTF_8};

pub use self::decode::{declared_charset, decode, decode_as, plain, read_all, reader};
pub use self::error::TextError;
pub use self::lines::{Line, Lines, with_line_feeds};

#[cfg(test)]
mod tests;
