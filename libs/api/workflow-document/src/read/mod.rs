//! Reads JSON or YAML text, and remembers where each value stands.

mod json;
mod positions;
mod scalar;
pub(crate) mod spaces;
#[cfg(test)]
mod tests;
mod yaml;

use api_common::Finding;
use expr::Json;

use self::positions::Mark;
pub(crate) use self::positions::Pointer;
pub use self::positions::Positions;
use crate::wording::finding;

/// Longest text, in bytes. It may hold a document, its input, and white space and comments.
const TEXT_MAX: usize = 4 * 1024 * 1024;

/// The value of a text.
#[derive(Debug)]
pub struct Located {
    pub json: Json,
    pub positions: Positions,
}

/// The text of a file, which may have a byte-order mark or be UTF-16.
///
/// # Errors
/// It is not text, or too long.
pub fn decode(bytes: &[u8]) -> Result<String, Finding> {
    let text = text::decode(bytes, TEXT_MAX).map_err(|error| finding("document", format!("document: {error}")))?;
    Ok(text.into_owned())
}

/// Reads JSON or YAML. A text that begins like JSON must be JSON, because YAML would misread its mistakes, such as `// comments`.
///
/// # Errors
/// The first syntax error.
pub fn read(text: &str) -> Result<Located, Finding> {
    let text = normalized(text)?;
    if begins_like_json(&text) { spaces::read_with(json::read, text) } else { spaces::read_with(yaml::read, text) }
}

/// Reads a text that is declared to be YAML, of which JSON is a part.
///
/// # Errors
/// The first syntax error.
pub fn read_yaml(text: &str) -> Result<Located, Finding> {
    json::read(normalized(text)?).or_else(|_| spaces::read_with(yaml::read, normalized(text)?))
}

fn normalized(text: &str) -> Result<String, Finding> {
    if text.len() > TEXT_MAX {
        return Err(Mark::START.error(format!("it has more than {TEXT_MAX} bytes")));
    }
    Ok(text::with_line_feeds(text.trim_start_matches('\u{FEFF}')).into_owned())
}

fn begins_like_json(text: &str) -> bool {
    let text = text.trim_start();
    let Some(inside) = text.strip_prefix('{') else {
        return text.starts_with(['[', '/']);
    };
    // `{id: x}` is YAML.
    let inside = inside.trim_start();
    let after_name = inside.trim_start_matches(|letter| is_in_name(letter) || matches!(letter, '$' | '-'));
    after_name.len() == inside.len() || !after_name.starts_with(": ")
}

/// Whether a character can be part of a name in an expression.
pub(crate) fn is_in_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}
