//! Log lines on standard error, as text for people or JSON for machines. Standard output stays free for access logs and
//! status lines.
//!
//! Passwords in URLs are hidden, and control characters are escaped, because errors may repeat text that somebody else
//! has sent or stored.
//!
//! A line that is logged while a request is handled has the ids of the request and its trace (`request_id`,
//! `trace_id`), if there are any.

// For builds that bypass `.cargo/config.toml`. The crates that need Unix depend on this one, so this is the only error.
#[cfg(windows)]
compile_error!("DroneDispatch does not run natively on Windows. Use WSL 2 or Docker; see README.md");

mod queue;
pub mod stderr;
pub mod visible;

pub use queue::Queue;

use std::fmt;
use std::io::IsTerminal;

use settings::secrets::hide_passwords;
use settings::{CommonArgs, LogFormat, SettingError};
use tracing::{Event, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::fmt::format::{self, DefaultFields, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::registry::LookupSpan;

use crate::visible::visible_in_line;

/// Libraries whose lines are left out unless the filter names them, because our own lines already report the same
/// events.
const SILENCED: [&str; 2] = ["lapin", "rskafka"];

/// Sets up logging for the whole process. A second call changes nothing.
///
/// # Errors
/// When `LOG` is not a valid filter.
pub(crate) fn init(args: &CommonArgs) -> Result<(), SettingError> {
    init_to(args, std::io::stderr)
}

/// Like [`init`], but lines go to `writer`. Each line, including its end, is one `write`. Colours are used if standard
/// error is a terminal.
///
/// # Errors
/// If `LOG` is not a valid filter.
pub(crate) fn init_to<W>(args: &CommonArgs, writer: W) -> Result<(), SettingError>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter(&args.log)?)
        // A failed write would be reported with `eprintln!`, which panics if standard error is a closed pipe.
        .log_internal_errors(false)
        .with_writer(writer);
    // An existing logger (in tests or in `dronedispatch`) is kept.
    let _ = match args.log_format {
        LogFormat::Json => builder
            .json()
            .event_format(WithRequestIds { line: format::format().json().flatten_event(true), kind: LogFormat::Json })
            .try_init(),
        LogFormat::Text => {
            let ansi = std::io::stderr().is_terminal();
            builder
                .with_ansi(ansi)
                .fmt_fields(VisibleFields)
                .event_format(WithRequestIds { line: format::format().with_ansi(ansi), kind: LogFormat::Text })
                .try_init()
        }
    };
    Ok(())
}

/// Formats the message and the fields of a text line.
struct VisibleFields;

impl<'writer> FormatFields<'writer> for VisibleFields {
    fn format_fields<R: RecordFields>(&self, mut out: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        out.write_str(&visible_in_line(&text))
    }
}

/// Adds the ids of the request and its trace to a line.
struct WithRequestIds<F> {
    line: F,
    kind: LogFormat,
}

impl<S, N, F> FormatEvent<S, N> for WithRequestIds<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(&self, ctx: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let mut line = String::new();
        self.line.format_event(ctx, Writer::new(&mut line), event)?;
        let line = hide_passwords(&line);
        let ids = trace::with_current(|scope| ids(&scope.context)).unwrap_or_default();
        if ids == [None, None] {
            return out.write_str(&line);
        }
        let fields = ids.iter().flatten();
        match self.kind {
            LogFormat::Json => {
                out.write_char('{')?;
                for (name, id) in fields {
                    // A string can always be serialized.
                    let id = serde_json::to_string(id).unwrap_or_default();
                    write!(out, "\"{name}\":{id},")?;
                }
                out.write_str(line.strip_prefix('{').unwrap_or(&line))
            }
            LogFormat::Text => {
                out.write_str(line.trim_end_matches('\n'))?;
                for (name, id) in fields {
                    write!(out, " {name}={id}")?;
                }
                out.write_char('\n')
            }
        }
    }
}

fn ids(context: &trace::Context) -> [Option<(&'static str, String)>; 2] {
    let request = context.request_id.as_deref();
    [request.map(|id| ("request_id", id.to_owned())), context.span.map(|span| ("trace_id", span.trace_id.to_string()))]
}

fn filter(text: &str) -> Result<EnvFilter, SettingError> {
    let refused = |error: String| {
        SettingError::new(
            "LOG (--log)",
            format!("{text:?} ({error})"),
            "error, warn, info, debug, trace, off, or a filter such as info,kvfront=debug",
        )
    };
    // The filter would treat a single word that is not a level as a module, so a misspelt level would silence
    // everything. Text with brackets, which may contain commas, is left to the filter.
    if !text.contains('[')
        && let Some(word) = text.split(',').find(|part| !part.contains('=') && part.parse::<LevelFilter>().is_err())
    {
        return Err(refused(format!("{word:?} is not a log level")));
    }
    let mut filter = EnvFilter::try_new(text).map_err(|error| refused(error.to_string()))?;
    for library in SILENCED.into_iter().filter(|library| !text.contains(library)) {
        if let Ok(directive) = format!("{library}=off").parse() {
            filter = filter.add_directive(directive);
        }
    }
    Ok(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_and_filters_are_taken_and_misspelt_levels_are_not() {
        for good in ["info", "WARN", "off", "info,kvfront=debug", "warn,bus=trace", "[request]=debug"] {
            assert!(filter(good).is_ok(), "{good}");
        }
        for bad in ["verbose", "info,kvfront", "kvfront=loud=very", "a=b=c"] {
            let error = filter(bad).expect_err(bad).to_string();
            assert!(error.contains("LOG (--log)") && error.contains("info,kvfront=debug"), "{error}");
        }
    }

    fn logged(kind: LogFormat) -> Vec<String> {
        let lines = trace::testing::Log::default();
        let out = lines.clone();
        let builder = tracing_subscriber::fmt().with_writer(move || out.clone()).with_ansi(false);
        let subscriber: Box<dyn Subscriber + Send + Sync> = match kind {
            LogFormat::Json => {
                let line = format::format().json().flatten_event(true);
                Box::new(builder.json().event_format(WithRequestIds { line, kind }).finish())
            }
            LogFormat::Text => {
                let line = format::format().with_ansi(false);
                let builder = builder.fmt_fields(VisibleFields);
                Box::new(builder.event_format(WithRequestIds { line, kind }).finish())
            }
        };
        let _heard = trace::testing::listen(subscriber);
        let parent = b"00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let context = trace::Context::read(Some(parent), None, Some("id\"7"));
        let scope = trace::Scope::new(context, &trace::Tracer::off());
        scope.run(|| tracing::info!(delivery = "d1", "assigned"));
        tracing::info!("nobody's");
        tracing::info!(url = "http://u:secret@h", error = %"bad \x1b]0;x\x07\nINFO forged", "told");
        lines.text().lines().map(str::to_owned).collect()
    }

    #[test]
    fn lines_say_on_whose_behalf_they_are() {
        let text = logged(LogFormat::Text);
        let expected = "assigned delivery=\"d1\" request_id=id\"7 trace_id=0af7651916cd43dd8448eb211c80319c";
        assert!(text[0].ends_with(expected), "{text:?}");
        assert!(text[1].ends_with("nobody's"), "{text:?}");
        let json: Vec<serde_json::Value> =
            logged(LogFormat::Json).iter().map(|line| serde_json::from_str(line).expect(line)).collect();
        assert_eq!((&json[0]["message"], &json[0]["delivery"]), (&"assigned".into(), &"d1".into()));
        assert_eq!(json[0]["request_id"], "id\"7");
        assert_eq!(json[0]["trace_id"], "0af7651916cd43dd8448eb211c80319c");
        assert!(json[1].get("trace_id").is_none() && json[1]["level"] == "INFO");
    }

    #[test]
    fn lines_hold_no_passwords_and_nothing_that_a_terminal_obeys() {
        let text = logged(LogFormat::Text);
        let expected = "told url=\"http://u:***@h\" error=bad \\u001b]0;x\\u0007\\nINFO forged";
        assert!(text.len() == 3 && text[2].ends_with(expected), "{text:?}");
        let json = logged(LogFormat::Json);
        assert!(json.len() == 3 && json[2].contains("http://u:***@h"), "{json:?}");
    }

    #[test]
    fn libraries_that_repeat_us_are_silent_unless_asked_for() {
        assert!(filter("debug").unwrap().to_string().contains("lapin=off"));
        let asked = filter("info,lapin=debug").unwrap().to_string();
        assert!(!asked.contains("lapin=off"), "{asked}");
    }
}
