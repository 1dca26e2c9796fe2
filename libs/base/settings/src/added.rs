//! Settings that were added to a program after its `Config` was released, and so have no field there.
//!
//! Such a setting is declared in a struct of its own. [`flags`] adds it to the program, which then checks and documents it like any other.
//! [`read`] returns its value. The value belongs to the process, so it also reaches code whose released signature has no place for it.

use std::ffi::OsString;

use clap::{Arg, Parser};

use crate::{SettingError, find_arg, takes_next_word, try_parse_from};

/// The flags of `A`, for `#[command(args = …)]` on a released struct of settings.
#[must_use]
pub fn flags<A: Parser>() -> Vec<Arg> {
    // Their positions in `A` would put them first in the program's help.
    let unordered = |flag: &Arg| flag.clone().display_order(None);
    A::command().get_arguments().map(unordered).collect()
}

/// The values of `A` in the command line and the environment of this process.
///
/// It does not depend on the parsing of `Config`, so a default there may use it. For the same reason, it does not see the arguments that
/// were passed to [`try_parse_from`].
///
/// # Errors
/// A value cannot be used.
pub fn read<A: Parser>() -> Result<A, SettingError> {
    read_from(std::env::args_os())
}

/// Parses only the flags of `A` in a command line that also has others.
pub(crate) fn read_from<A: Parser>(line: impl IntoIterator<Item = impl Into<OsString>>) -> Result<A, SettingError> {
    let command = A::command();
    // What follows `--` belongs to another program, as in `kv lock NAME -- COMMAND`.
    let mut words = line.into_iter().map(Into::into).take_while(|word| word != "--");
    let mut own = vec![words.next().unwrap_or_default()];
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        let (name, value) = text.split_once('=').map_or((&*text, None), |(name, value)| (name, Some(value)));
        if let Some(flag) = name.strip_prefix("--").and_then(|long| find_arg(&command, long)) {
            let next = (value.is_none() && takes_next_word(flag)).then(|| words.next()).flatten();
            own.push(word);
            own.extend(next);
        }
    }
    try_parse_from(own)
}
