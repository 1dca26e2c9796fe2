//! Settings: each is an environment variable and a long flag, with a documented default and unit, checked at start.
//!
//! Programs declare them with clap's derive (`#[arg(long, env = "MAX_PICKUP_KM", default_value_t = 20.0)]`). [`parse`]
//! adds to clap:
//!
//! - An error is one line that names the variable, the flag, the value, and what is allowed.
//! - A variable that is set but empty counts as not set. Compose passes an empty variable if its user left it out.
//! - Secret settings are declared with `hide_env_values = true`, see [`crate::secrets`].
//! - `-h` is a short overview and `--help` is complete, see [`help`].

pub mod help;
mod parsers;
pub mod secrets;
pub mod wrap;

pub use parsers::{non_negative_sec, positive_sec, server_url};

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::num::NonZeroUsize;

use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Args, Command, Parser, ValueEnum};

use crate::help::CommandGroup;
use crate::secrets::{SecretErrors, for_help, from_files, hide_passwords};

/// A setting that cannot be used. Its text names the variable, the value and what was expected.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct SettingError(String);

impl SettingError {
    /// An error about the setting `name` (its environment variable).
    pub fn new(name: &str, got: impl std::fmt::Display, takes: impl std::fmt::Display) -> Self {
        Self::of(&format!("{name}: got {got}; expected {takes}"))
    }

    /// An error about the setting `name`, whose value was refused because of `why`.
    pub fn refused(name: &str, got: &str, why: &dyn std::fmt::Display, takes: &str) -> Self {
        Self::new(name, format_args!("{got:?} ({why})"), takes)
    }

    fn of(text: &str) -> Self {
        Self(hide_passwords(text).into_owned())
    }

    /// The same error without flags, for services inside another program, whose users cannot set them.
    #[must_use]
    pub fn without_flags(&self) -> Self {
        let mut pieces = self.0.split(" (--");
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            text.push_str(piece.split_once(')').map_or(piece, |(_, rest)| rest));
        }
        Self(text)
    }
}

impl From<tls::FileError> for SettingError {
    fn from(error: tls::FileError) -> Self {
        Self(error.to_string())
    }
}

/// How log lines look.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

/// Settings that every program has.
#[derive(Debug, Clone, Args)]
pub struct CommonArgs {
    /// Log level (error, warn, info, debug, trace), or a filter such as `info,kvfront=debug`
    #[arg(long, env = "LOG", default_value = "info", value_name = "FILTER", help_heading = "Logging and runtime")]
    pub log: String,

    /// Log format
    #[arg(
        long,
        env = "LOG_FORMAT",
        default_value = "text",
        value_enum,
        value_name = "FORMAT",
        help_heading = "Logging and runtime"
    )]
    pub log_format: LogFormat,

    /// Threads that serve requests; by default one per CPU, in kvfront one less, and in kvstore half as many
    #[arg(long, env = "WORKER_THREADS", value_name = "THREADS", help_heading = "Logging and runtime")]
    pub worker_threads: Option<NonZeroUsize>,

    /// Check whether the program running on this address is ready, and exit with 0 or 1 (for container health checks).
    /// ordergen ignores it
    #[arg(long, help_heading = "Logging and runtime")]
    pub check_health: bool,
}

/// Reads settings from arguments and environment. If they cannot be used, or on `--help`, it prints the reason or the
/// help and exits.
#[must_use]
pub fn parse<C: Parser>() -> C {
    parse_with_groups(&[])
}

/// Like [`parse`], for a program whose help lists its subcommands in groups.
#[must_use]
pub fn parse_with_groups<C: Parser>(groups: &[CommandGroup]) -> C {
    match parse_from(std::env::args_os(), groups) {
        Ok(config) => config,
        Err(ParseFailure::Help(error)) => error.exit(),
        Err(ParseFailure::Bad(error)) => exit_with(&error.to_string()),
    }
}

/// Like [`parse`], with these arguments (the first is the program's name) and the environment.
///
/// # Errors
/// [`SettingError`] with the variable, its value, and what is allowed.
pub fn try_parse_from<C: Parser>(
    args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
) -> Result<C, SettingError> {
    parse_from(args, &[]).map_err(|unparsed| match unparsed {
        ParseFailure::Bad(error) => error,
        ParseFailure::Help(error) => SettingError::of(&error.to_string()),
    })
}

/// Prints `message` and exits with status 2, which means wrong usage.
pub fn exit_with(message: &str) -> ! {
    // `eprintln!` would panic on a closed pipe.
    let _ = writeln!(io::stderr(), "{}", crate::wrap::for_stderr(&format!("error: {message}")));
    std::process::exit(2)
}

enum ParseFailure {
    /// `--help` or `--version`.
    Help(clap::Error),
    Bad(SettingError),
}

/// Whether the environment sets this variable to a text that is not empty.
#[must_use]
pub fn is_set(variable: impl AsRef<OsStr>) -> bool {
    std::env::var_os(variable).is_some_and(|value| !value.is_empty())
}

fn parse_from<C: Parser>(
    args: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    groups: &[CommandGroup],
) -> Result<C, ParseFailure> {
    let args: Vec<OsString> = args.into_iter().map(Into::into).collect();
    let mut secret_errors = SecretErrors::default();
    let mut command = without_empty_variables(from_files(C::command(), &mut secret_errors));
    let parsed = match command.try_get_matches_from_mut(&args) {
        Ok(mut matches) => match secret_errors.for_called_command(&command, &matches) {
            Some(trouble) => return Err(ParseFailure::Bad(trouble)),
            None => C::from_arg_matches_mut(&mut matches),
        },
        Err(error) => Err(error),
    };
    parsed.map_err(|error| match error.kind() {
        // Parses again with the complete command, so that the help names every variable, including empty ones.
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            let complete = help::lay_out(for_help(C::command()), groups);
            ParseFailure::Help(complete.try_get_matches_from(args).err().unwrap_or(error))
        }
        _ => ParseFailure::Bad(SettingError::of(&explain(&error, &C::command(), &args))),
    })
}

/// The called command: the program's own, or a subcommand.
fn called<'a>(mut command: &'a Command, args: &[OsString]) -> &'a Command {
    let mut words = args.iter().skip(1).map(|word| word.to_string_lossy());
    while let Some(word) = words.next() {
        if let Some(below) = command.find_subcommand(&*word) {
            command = below;
        } else if let Some(name) = word.strip_prefix("--") {
            // A flag may stand before the subcommand, with its value in the next word.
            if command.get_arguments().any(|arg| arg.get_long() == Some(name) && takes_next_word(arg)) {
                words.next();
            }
        } else {
            break;
        }
    }
    command
}

/// Whether the flag's value may follow it as a separate word.
fn takes_next_word(arg: &clap::Arg) -> bool {
    arg.get_action().takes_values() && !arg.is_require_equals_set()
}

/// Ignores variables that are set but empty. clap would use the empty text as a value.
fn without_empty_variables(command: Command) -> Command {
    command
        .mut_args(|arg| {
            let is_empty = arg.get_env().is_some_and(|variable| !is_set(variable));
            if is_empty { arg.env(Resettable::Reset) } else { arg }
        })
        .mut_subcommands(without_empty_variables)
}

/// The error in one line: variable, flag, value, and what is allowed. Errors that are not about a value keep clap's
/// text.
fn explain(error: &clap::Error, command: &Command, args: &[OsString]) -> String {
    let text = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        Some(ContextValue::Strings(texts)) => Some(texts.join(", ")),
        _ => None,
    };
    let called = called(command, args);
    if let Some(advice) = detached_value(error, called, args) {
        return advice;
    }
    // A flag that is unknown here may exist in another command.
    let flag = text(ContextKind::InvalidArg).filter(|_| error.kind() != ErrorKind::UnknownArgument);
    let find = |flag: String| {
        let name = long_name(&flag);
        find_arg(called, name).or_else(|| find_arg(command, name)).cloned()
    };
    let Some(arg) = flag.and_then(find) else {
        return in_one_line(&error.to_string(), similar(error, called));
    };
    let long = arg.get_long().unwrap_or_default();
    let name = arg.get_env().map_or_else(|| format!("--{long}"), |env| format!("{} (--{long})", env.to_string_lossy()));
    let about = arg.get_help().map(|help| format!("; help: {help}")).unwrap_or_default();
    match error.kind() {
        ErrorKind::MissingRequiredArgument => return format!("{name} must be set{about}"),
        ErrorKind::ArgumentConflict => {
            return match text(ContextKind::PriorArg) {
                Some(other) if long_name(&other) != long => format!("{name} cannot be used together with {other}"),
                _ => format!("{name} is given more than once"),
            };
        }
        _ => {}
    }
    let got = match text(ContextKind::InvalidValue) {
        Some(value) if !value.is_empty() && arg.is_hide_env_values_set() => {
            return format!("{name}: got a value that cannot be used{about}");
        }
        Some(value) if !value.is_empty() => format!("{value:?}"),
        _ => "nothing".to_owned(),
    };
    let why = match (std::error::Error::source(error), text(ContextKind::ValidValue)) {
        (Some(source), _) => format!(": {source}"),
        (None, Some(valid)) if !valid.is_empty() => format!(": not one of {valid}"),
        (None, _) => String::new(),
    };
    format!("{name}: got {got}{why}{about}")
}

/// The advice for `--secure 1`. A switch may stand alone, so clap takes the `1` for a subcommand or another argument.
fn detached_value(error: &clap::Error, command: &Command, args: &[OsString]) -> Option<String> {
    let word = rejected_word(error).filter(|word| switch(word).is_ok())?;
    let mut before = args.array_windows().filter(|[_, next]| next == word);
    before.find_map(|[flag, _]| {
        let long = flag.to_str()?.strip_prefix("--")?;
        let needs_equals = find_arg(command, long)?.is_require_equals_set();
        needs_equals.then(|| format!("--{long} takes its value after an equals sign: write --{long}={word}"))
    })
}

/// The subcommand or argument that the error is about.
fn rejected_word(error: &clap::Error) -> Option<&str> {
    let kinds = [ContextKind::InvalidSubcommand, ContextKind::InvalidArg];
    match kinds.into_iter().find_map(|kind| error.get(kind))? {
        ContextValue::String(word) => Some(word),
        _ => None,
    }
}

/// The name in `--name <VALUE>`.
fn long_name(flag: &str) -> &str {
    flag.trim_start_matches("--").split([' ', '=', '[']).next().unwrap_or_default()
}

/// clap's message in one line, without the usage. Its suggestions, or otherwise ours, follow after semicolons.
fn in_one_line(message: &str, similar: Option<String>) -> String {
    let message = message.trim_start_matches("error: ");
    let end = ["\n\nUsage:", "\n\nFor more information"]
        .into_iter()
        .filter_map(|mark| message.find(mark))
        .min()
        .unwrap_or(message.len());
    let parts = message[..end].split("\n  tip: ");
    let mut parts: Vec<String> = parts.map(|part| part.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    if parts.len() == 1 {
        parts.extend(similar.map(|name| format!("'{name}' is similar")));
    }
    format!("{} (see --help)", parts.join("; "))
}

/// The command or flag that was probably meant. clap finds none for short names with two letters swapped.
fn similar(error: &clap::Error, command: &Command) -> Option<String> {
    let names: Vec<String> = match error.kind() {
        ErrorKind::InvalidSubcommand => command.get_subcommands().map(|sub| sub.get_name().to_owned()).collect(),
        ErrorKind::UnknownArgument => {
            command.get_arguments().filter_map(|arg| Some(format!("--{}", arg.get_long()?))).collect()
        }
        _ => return None,
    };
    let typed = rejected_word(error)?;
    let letters = typed.trim_start_matches('-').chars().count();
    let distance = |name: &String| strsim::osa_distance(typed, name);
    let nearest = names.into_iter().min_by_key(distance)?;
    (distance(&nearest) <= (letters / 3).max(1)).then_some(nearest)
}

fn find_arg<'a>(command: &'a Command, long: &str) -> Option<&'a clap::Arg> {
    let own = command.get_arguments().find(|arg| arg.get_long() == Some(long));
    own.or_else(|| command.get_subcommands().find_map(|sub| find_arg(sub, long)))
}

/// Value parser: a finite number of at least 0.
///
/// # Errors
/// What was expected, for the user.
pub fn non_negative(text: &str) -> Result<f64, String> {
    finite(text).and_then(|n| if n >= 0.0 { Ok(n) } else { Err("a number of at least 0 is expected".to_owned()) })
}

/// Value parser: a finite number above 0.
///
/// # Errors
/// What was expected, for the user.
pub fn positive(text: &str) -> Result<f64, String> {
    finite(text).and_then(|n| if n > 0.0 { Ok(n) } else { Err("a number above 0 is expected".to_owned()) })
}

/// Value parser: a number from 0 to 100.
///
/// # Errors
/// What was expected, for the user.
pub fn percent(text: &str) -> Result<f64, String> {
    finite(text).and_then(|n| {
        if (0.0..=100.0).contains(&n) { Ok(n) } else { Err("a percentage from 0 to 100 is expected".to_owned()) }
    })
}

/// A share from 0 to 1. The default is 1.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Share(pub f64);

impl Default for Share {
    fn default() -> Self {
        Self(1.0)
    }
}

/// Value parser: a share, a number from 0 to 1.
///
/// # Errors
/// What was expected, for the user.
pub fn share(text: &str) -> Result<Share, String> {
    finite(text).and_then(|n| {
        if (0.0..=1.0).contains(&n) { Ok(Share(n)) } else { Err("a number from 0 to 1 is expected".to_owned()) }
    })
}

/// Value parser: a whole number of at least 1.
///
/// # Errors
/// What was expected, for the user.
pub fn at_least_one(text: &str) -> Result<usize, String> {
    match text.trim().parse() {
        Ok(0) | Err(_) => Err("a whole number of at least 1 is expected".to_owned()),
        Ok(n) => Ok(n),
    }
}

/// Value parser: a switch, as `1`, `true`, `yes`, `on` or `0`, `false`, `no`, `off`, in any letter case.
///
/// # Errors
/// What was expected, for the user.
pub fn switch(text: &str) -> Result<bool, String> {
    match text.trim().to_ascii_lowercase().as_str() {
        "1" | "true" | "yes" | "on" => Ok(true),
        "0" | "false" | "no" | "off" => Ok(false),
        _ => Err("1 or 0 is expected".to_owned()),
    }
}

fn finite(text: &str) -> Result<f64, String> {
    match text.trim().parse::<f64>() {
        Ok(n) if n.is_finite() => Ok(n),
        _ => Err("a finite number is expected".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Parser)]
    struct Config {
        /// Farthest pick-up, km
        #[arg(long, env = "TEST_MAX_PICKUP_KM", default_value = "20", value_parser = positive)]
        max_pickup_km: f64,
        /// What opens the door
        #[arg(long, env = "TEST_KEY", value_parser = switch, hide_env_values = true)]
        key: Option<bool>,
        /// Where the door is
        #[arg(long, env = "TEST_URL")]
        url: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    }

    #[test]
    fn a_bad_value_names_variable_flag_value_and_expectation() {
        let error = try_parse_from::<Config>(["test", "--max-pickup-km", "far"]).unwrap_err().to_string();
        for part in ["TEST_MAX_PICKUP_KM", "--max-pickup-km", "\"far\"", "finite number", "Farthest pick-up, km"] {
            assert!(error.contains(part), "{error:?} should contain {part:?}");
        }
        assert_eq!(error.lines().count(), 1, "{error}");
    }

    #[test]
    fn flags_may_stand_before_the_called_subcommand() {
        let url = clap::Arg::new("url").long("url");
        let command = Command::new("test").arg(url).subcommands([Command::new("list"), Command::new("show")]);
        for line in ["test show", "test --url list show", "test --url=list show", "test --json show list"] {
            let args: Vec<OsString> = line.split(' ').map(Into::into).collect();
            assert_eq!(called(&command, &args).get_name(), "show", "{line}");
        }
    }

    #[test]
    fn a_bad_choice_lists_the_choices() {
        let error = try_parse_from::<Config>(["test", "--log-format", "xml"]).unwrap_err().to_string();
        assert!(error.contains("LOG_FORMAT") && error.contains("text, json"), "{error}");
    }

    #[test]
    fn every_error_is_one_line_that_names_the_flag() {
        for (args, part) in [
            (vec!["test", "--max-pickup", "1"], "--max-pickup-km"),
            (vec!["test", "--max-pickup-km"], "got nothing"),
            (vec!["test", "--max-pickup-km="], "got nothing"),
            (vec!["test", "--max-pickup-km", "1", "--max-pickup-km", "2"], "more than once"),
            (vec!["test", "surplus"], "surplus"),
            (vec!["test", "--max-pickp-km", "1"], "' found; a similar argument exists: '--max-pickup-km'"),
            (vec!["test", "--ulr", "1"], "' found; '--url' is similar"),
            (vec!["test", "--key", "http://u:secret@h"], "got a value that cannot be used; help: What opens"),
            (vec!["test", "http://u:secret@h"], "http://u:***@h"),
        ] {
            let error = try_parse_from::<Config>(&args).unwrap_err().to_string();
            assert!(error.contains(part), "{args:?}: {error}");
            assert_eq!(error.lines().count(), 1, "{args:?}: {error}");
        }
    }

    /// The environment is shared by the whole process, so this runs another test in a new process with these variables.
    fn passes_with(test: &str, variables: &[(&str, &str)]) {
        let output = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", &format!("tests::{test}"), "--include-ignored"])
            .envs(variables.iter().copied())
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && said.contains("1 passed"), "{said}");
    }

    #[test]
    fn an_empty_variable_counts_as_not_set() {
        passes_with("defaults_hold", &[("TEST_MAX_PICKUP_KM", ""), ("LOG_FORMAT", ""), ("LOG", "")]);
    }

    #[test]
    fn secrets_come_from_files_and_are_never_shown() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        std::fs::write(&path, "yes\n").unwrap();
        let path = path.to_str().unwrap();
        passes_with("a_file_holds_the_secret", &[("TEST_KEY_FILE", path), ("TEST_KEY", "")]);
        passes_with("two_ways_are_refused", &[("TEST_KEY_FILE", path), ("TEST_KEY", "no")]);
        passes_with("an_unreadable_file_is_named", &[("TEST_KEY_FILE", "/none/key")]);
        passes_with("help_shows_no_secret", &[("TEST_KEY", "secret"), ("TEST_URL", "http://u:secret@h")]);
    }

    #[test]
    #[ignore = "another test runs it, in an environment of its own"]
    fn a_file_holds_the_secret() {
        assert_eq!(try_parse_from::<Config>(["test"]).unwrap().key, Some(true));
        let flag = try_parse_from::<Config>(["test", "--key", "no"]).unwrap();
        assert_eq!(flag.key, Some(false), "a flag goes before the environment");
    }

    #[test]
    #[ignore = "another test runs it, in an environment of its own"]
    fn two_ways_are_refused() {
        let error = try_parse_from::<Config>(["test"]).unwrap_err().to_string();
        assert!(error.contains("TEST_KEY_FILE") && error.contains("TEST_KEY is set"), "{error}");
    }

    #[test]
    #[ignore = "another test runs it, in an environment of its own"]
    fn an_unreadable_file_is_named() {
        let error = try_parse_from::<Config>(["test"]).unwrap_err().to_string();
        assert!(error.contains("TEST_KEY_FILE: got \"/none/key\" (No such file"), "{error}");
        assert_eq!(try_parse_from::<Config>(["test", "--key=1"]).unwrap().key, Some(true));
        let help = try_parse_from::<Config>(["test", "--help"]).unwrap_err().to_string();
        assert!(help.contains("TEST_KEY_FILE names a file that holds it"), "{help}");
    }

    #[test]
    #[ignore = "another test runs it, in an environment of its own"]
    fn help_shows_no_secret() {
        let help = try_parse_from::<Config>(["test", "--help"]).unwrap_err().to_string();
        assert!(help.contains("[env: TEST_KEY]") && help.contains("[env: TEST_URL]"), "{help}");
        assert!(!help.contains("secret"), "{help}");
        let error = try_parse_from::<Config>(["test"]).unwrap_err().to_string();
        assert!(error.contains("TEST_KEY") && !error.contains("secret"), "{error}");
    }

    #[test]
    fn defaults_hold() {
        let config: Config = try_parse_from(["test"]).unwrap();
        assert!((config.max_pickup_km - 20.0).abs() < f64::EPSILON);
        assert!(!config.common.check_health);
        assert_eq!(config.common.log, "info");
    }

    #[test]
    fn errors_can_do_without_flags() {
        let error = SettingError::new("GRID_ROWS (--grid-rows) or GRID_COLS (--grid-cols)", 0, "1 (or more)");
        let expected = "GRID_ROWS or GRID_COLS: got 0; expected 1 (or more)";
        assert_eq!(error.without_flags().to_string(), expected);
    }

    #[test]
    fn value_parsers_refuse_what_is_no_number() {
        assert!(positive("0").is_err() && positive("NaN").is_err() && positive("inf").is_err());
        assert!(non_negative("-0.1").is_err() && non_negative("0").is_ok());
        assert!(percent("100.1").is_err() && percent("100").is_ok());
        assert!(share("1.01").is_err() && share("-0.1").is_err() && share("0.5") == Ok(Share(0.5)));
        assert!(at_least_one("0").is_err() && at_least_one("3").is_ok());
        assert_eq!((switch("YES"), switch("0")), (Ok(true), Ok(false)));
        assert!(switch("maybe").is_err());
    }
}
