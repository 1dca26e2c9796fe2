//! Secret settings: reading them from files, and hiding them in texts.
//!
//! A setting is secret if it is declared with `hide_env_values = true`. Its value can also come from a file that the
//! variable `NAME_FILE` names, which is the convention of container images. Neither `--help` nor an error shows it.

use std::borrow::Cow;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use clap::{Arg, ArgMatches, Command, Id};

use crate::{SettingError, is_set};

/// Largest secret, bytes.
const SECRET_MAX_BYTES: u64 = 64 * 1024;
/// The suffix of variables that name a secret's file.
const FILE_SUFFIX: &str = "_FILE";
/// The replacement for a password.
const HIDDEN: &str = "***";

/// The variable for the only secret file that may hold binary data.
const RANDOM_BYTES_VARIABLE: &str = "SECRET_FILE";

/// Shortest secret of an installation, in bytes.
pub const RANDOM_BYTES_MIN: usize = 32;

/// How our API keys, session cookies and log-in links begin.
pub const KEY_PREFIX: &str = "dd_";

/// Longer words with that prefix are treated as keys. Real keys have more than 80 characters.
const KEY_MIN_CHARS: usize = 48;

/// A secret setting, which `Debug` does not show.
#[derive(Clone)]
pub struct Hidden(pub String);

impl From<String> for Hidden {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl std::fmt::Debug for Hidden {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(HIDDEN)
    }
}

/// Errors about secret files. Each matters only for commands that have the setting.
#[derive(Debug, Default)]
pub(crate) struct SecretErrors(Vec<(Id, SettingError)>);

impl SecretErrors {
    /// The first error about a setting of the called command that is not set by a flag.
    pub(crate) fn for_called_command(self, mut command: &Command, mut matches: &ArgMatches) -> Option<SettingError> {
        while let Some((name, inner)) = matches.subcommand() {
            command = command.find_subcommand(name)?;
            matches = inner;
        }
        let matters = |id: &Id| {
            let is_own = command.get_arguments().any(|arg| arg.get_id() == id);
            is_own && matches.value_source(id.as_str()) != Some(clap::parser::ValueSource::CommandLine)
        };
        self.0.into_iter().find(|(id, _)| matters(id)).map(|(_, error)| error)
    }
}

/// Reads the files of secrets whose `NAME_FILE` is set.
pub(crate) fn from_files(command: Command, secret_errors: &mut SecretErrors) -> Command {
    let command = command.mut_args(|arg| {
        let Some(variable) = file_variable(&arg).filter(|variable| is_set(variable)) else {
            return arg;
        };
        match read(&arg, &variable) {
            // clap keeps defaults until the program ends. Settings are read only once, so the leak is small.
            Ok(secret) => arg.default_value(&*secret.leak()),
            Err(error) => {
                secret_errors.0.push((arg.get_id().clone(), error));
                arg
            }
        }
    });
    command.mut_subcommands(|command| from_files(command, secret_errors))
}

/// The command for `--help`: it names the variables for secret files and hides secrets from the environment.
pub(crate) fn for_help(command: Command) -> Command {
    let command = command.mut_args(|arg| {
        if let Some(variable) = file_variable(&arg) {
            let mut help = arg.get_help().cloned().unwrap_or_default();
            help.push_str(&format!("; {variable} names a file that holds it"));
            return arg.help(help);
        }
        let value = arg.get_env().and_then(std::env::var_os).unwrap_or_default();
        let value = value.to_string_lossy();
        let is_plain = hide_passwords(&value) == value;
        arg.hide_env_values(!is_plain)
    });
    command.mut_subcommands(for_help)
}

/// The variable for a secret's file, or `None` if the setting is not secret.
fn file_variable(arg: &Arg) -> Option<String> {
    let variable = arg.get_env().filter(|_| arg.is_hide_env_values_set())?;
    Some(format!("{}{FILE_SUFFIX}", variable.to_string_lossy()))
}

fn read(arg: &Arg, variable: &str) -> Result<String, SettingError> {
    let path = std::env::var_os(variable).unwrap_or_default();
    let name = variable.trim_end_matches(FILE_SUFFIX);
    if is_set(name) {
        let got = format!("{path:?} although {name} is set");
        return Err(SettingError::new(variable, got, "only one of the two variables"));
    }
    secret_in(Path::new(&path), variable == RANDOM_BYTES_VARIABLE).map_err(|why| {
        let holds = arg.get_help().map(ToString::to_string).unwrap_or_default();
        SettingError::new(variable, format!("{path:?} ({why})"), format!("a file that holds this: {holds}"))
    })
}

/// Reads a secret's file. A line end that editors and `echo` add is removed.
/// With `may_be_binary`, bytes that are no text become hexadecimal digits.
///
/// # Errors
/// Why the file cannot be used.
pub fn secret_in(path: &Path, may_be_binary: bool) -> Result<String, String> {
    let mut bytes = Vec::new();
    let file = File::open(path).map_err(|error| error.to_string())?;
    let read = file.take(SECRET_MAX_BYTES + 1).read_to_end(&mut bytes);
    read.map_err(|error| error.to_string())?;
    if bytes.len() as u64 > SECRET_MAX_BYTES {
        return Err(format!("more than {SECRET_MAX_BYTES} bytes"));
    }
    let text = match String::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) if may_be_binary && error.as_bytes().len() >= RANDOM_BYTES_MIN => {
            base16ct::lower::encode_string(error.as_bytes())
        }
        Err(_) => return Err("stream did not contain valid UTF-8".to_owned()),
    };
    // Windows editors put a byte-order mark first.
    let secret = text.strip_prefix('\u{feff}').unwrap_or(&text);
    let secret = secret.strip_suffix('\n').unwrap_or(secret);
    let secret = secret.strip_suffix('\r').unwrap_or(secret);
    if secret.is_empty() {
        return Err("it is empty".to_owned());
    }
    Ok(secret.to_owned())
}

/// Replaces each password in a URL, and each of our keys, by `***`.
#[must_use]
pub fn hide_passwords(text: &str) -> Cow<'_, str> {
    let text = hide_in_urls(text);
    if !text.contains(KEY_PREFIX) {
        return text;
    }
    let is_outside = |c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c);
    let mut shown = String::new();
    for piece in text.split_inclusive(is_outside) {
        let word = piece.trim_end_matches(is_outside);
        let is_key = word.starts_with(KEY_PREFIX) && word.len() > KEY_MIN_CHARS;
        shown.extend([if is_key { HIDDEN } else { word }, &piece[word.len()..]]);
    }
    shown.into()
}

fn hide_in_urls(text: &str) -> Cow<'_, str> {
    const SCHEME_END: &str = "://";
    let mut parts = text.split(SCHEME_END);
    let mut shown = parts.next().unwrap_or_default().to_owned();
    let mut is_plain = true;
    for part in parts {
        shown.push_str(SCHEME_END);
        let end = part.find(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '`' | '<' | '>'));
        let (url, rest) = part.split_at(end.unwrap_or(part.len()));
        match password(url) {
            Some((user, host)) => {
                is_plain = false;
                shown.extend([user, ":", HIDDEN, "@", host]);
            }
            None => shown.push_str(url),
        }
        shown.push_str(rest);
    }
    if is_plain { text.into() } else { shown.into() }
}

/// Splits a URL without its scheme into the texts before and after the password. Characters that should have been
/// encoded (`/?#@`) do not end the password.
fn password(url: &str) -> Option<(&str, &str)> {
    let (user_info, host) = url.rsplit_once('@')?;
    let (user, password) = user_info.split_once(':')?;
    let port = password.split(['/', '?', '#']).next().unwrap_or_default();
    // `host:80/path@place` has no password.
    let is_port = port.len() < password.len() && port.parse::<u16>().is_ok();
    let in_path = user.contains(['/', '?', '#']);
    (!is_port && !in_path).then_some((user, host))
}

/// The path as it may be logged. The token at the end of a workflow's callback URL is its only credential, so it is left out.
#[must_use]
pub fn without_callback_token(path: &str) -> &str {
    let call_and_token = path.strip_prefix("/api/v1/workflows/callbacks/").and_then(|rest| rest.split_once('/'));
    call_and_token.map_or(path, |(_, token)| &path[..path.len() - token.len()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_in_urls_are_hidden() {
        for (text, shown) in [
            ("amqp://drone:secret@rabbitmq:5672/%2f", "amqp://drone:***@rabbitmq:5672/%2f"),
            ("amqp://drone:se/c?r#e@t@rabbitmq", "amqp://drone:***@rabbitmq"),
            ("a=http://u:secret@a,http://v:secret@b/x c@d", "a=http://u:***@a,http://v:***@b/x c@d"),
            (r#"{"url":"http://u:secret@a","to":"b@c"}"#, r#"{"url":"http://u:***@a","to":"b@c"}"#),
        ] {
            assert_eq!(hide_passwords(text), shown);
        }
        for plain in ["http://lb:8080/a?b=c@d", "http://h/a:b@c", "http://ann@lb", "idem:ann@example.com", "://", ""] {
            assert!(matches!(hide_passwords(plain), Cow::Borrowed(text) if text == plain), "{plain}");
        }
    }

    #[test]
    fn a_secrets_file_may_end_with_a_line_feed() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("secret");
        for (bytes, secret) in [
            (b"p ss\n".as_slice(), Ok("p ss")),
            (b"\xef\xbb\xbfpass\r\n", Ok("pass")),
            (b"two\n\n", Ok("two\n")),
            (b"\n", Err("it is empty")),
            (b"\xff", Err("stream did not contain valid UTF-8")),
        ] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(secret_in(&path, false).as_deref().map_err(String::as_str), secret, "{bytes:?}");
        }
        std::fs::write(&path, vec![b'x'; 65_537]).unwrap();
        assert!(secret_in(&path, false).unwrap_err().contains("65536 bytes"));
        assert!(secret_in(folder.path(), false).is_err() && secret_in(&folder.path().join("none"), false).is_err());
    }
}
