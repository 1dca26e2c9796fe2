//! The script behind a link to the Protocol view, as `dashboard/steps/scenario.js` builds it. Nothing is fetched.

use anyhow::{Context as _, bail, ensure};
use scenario::Challenge;

/// The beginning of a link's parameters. Host and port differ between students.
pub(super) const MARKER: &str = "#steps?";
/// The page encodes these characters, so they belong to the text around a link.
const DELIMITERS: &str = "\"'<>()[]{}\\";

/// The parameters of each link in a line, without the punctuation that ends a sentence.
pub(super) fn queries(line: &str) -> impl Iterator<Item = String> {
    line.split(MARKER).skip(1).map(|rest| {
        let mut words = rest.split(|c: char| c.is_whitespace() || DELIMITERS.contains(c));
        let query = words.next().unwrap_or_default();
        query.trim_end_matches(|c: char| !c.is_alphanumeric()).replace("&amp;", "&")
    })
}

pub(super) fn script(query: &str, built_in: &[Challenge]) -> anyhow::Result<String> {
    let get = |wanted: &str| {
        let found = form_urlencoded::parse(query.as_bytes()).find(|(name, _)| name == wanted);
        found.map(|(_, value)| value.into_owned()).unwrap_or_default()
    };
    let number = |name: &str| match get(name).as_str() {
        "" => Ok(0),
        value => value.parse::<usize>().with_context(|| format!("the link has {name}={value}; expected a number")),
    };
    let (own, name, moves) = (get("script"), get("challenge"), get("moves"));
    let (found, expected) = (own.encode_utf16().chain(moves.encode_utf16()).count(), number("length")?);
    ensure!(found >= expected, "the link was cut off: it has {found} of the scenario’s {expected} characters");
    let source = match built_in.iter().find(|challenge| challenge.name == name) {
        _ if !own.is_empty() => own.as_str(),
        Some(challenge) => &challenge.script,
        None if name.is_empty() => bail!("expected a link to a challenge, found a link to a lesson"),
        None => bail!("the link has challenge={name}; expected a built-in challenge"),
    };
    if moves.is_empty() {
        return Ok(source.to_owned());
    }
    // The moves continue the source's run after the step `from`.
    let trace = scenario::run(source, None)?;
    let start = trace.challenge.context("expected a link to a challenge, found a link to another script")?;
    let shared = trace.steps.iter().take(number("from")?.saturating_add(1)).skip(start.start_step + 1);
    let source = text::with_line_feeds(source);
    let mut lines: Vec<_> = source.lines().take(start.start_line).collect();
    lines.extend(shared.map(|step| step.command.as_str()));
    lines.extend(moves.split(','));
    Ok(lines.join("\n"))
}
