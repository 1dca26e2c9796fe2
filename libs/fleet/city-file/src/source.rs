//! Files as text, and several of them as one request body.

use serde::Serialize;
use serde_json::value::RawValue;
use text::TextError;

use crate::BYTES_MAX;
use crate::error::{Error, Reason};
use crate::parsed::Role;
use crate::place::Place;

const TOO_LARGE: Reason = Reason::Limit { what: "bytes", max: BYTES_MAX };

/// Formats that are given by mistake: their first bytes, what they are, and what to do.
const OTHER_FORMATS: [(&[u8], &str, &str); 3] = [
    (
        b"PK\x03\x04",
        "a ZIP or KMZ archive",
        "unpack it, and convert a shapefile or KML with `ogr2ogr -t_srs EPSG:4326 city.geojson FILE`",
    ),
    (b"\0\0\x27\x0A", "a shapefile", CONVERT),
    (b"SQLite format 3", "a GeoPackage", CONVERT),
];

pub(crate) const CONVERT: &str = "convert it with `ogr2ogr -t_srs EPSG:4326 city.geojson FILE`, or export it from QGIS";

/// One file: a JSON document, or a JSON array of documents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// Its name, for messages.
    pub name: String,
    /// Its content.
    pub text: String,
}

/// How files are applied. As JSON it is a document in our own format, so it travels with the files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Choices {
    /// The files are the whole city: nothing of the current one is kept.
    pub replace: bool,
    /// Names, identifiers or types of zones to leave out.
    pub except: Vec<String>,
}

impl Source {
    /// A file from its bytes: UTF-8, or UTF-16 with a byte-order mark, also compressed by gzip.
    ///
    /// # Errors
    /// If it is too large, or not text.
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Self, Error> {
        Self::decode_as(name, bytes, text::UTF_8)
    }

    /// Like [`Self::decode`], but a file without a byte-order mark is in the encoding `declared`.
    ///
    /// # Errors
    /// Like [`Self::decode`].
    pub fn decode_as(name: &str, bytes: &[u8], declared: &'static text::Encoding) -> Result<Self, Error> {
        let text = match OTHER_FORMATS.into_iter().find(|(first, ..)| bytes.starts_with(first)) {
            Some((_, what, fix)) => Err(Reason::Format { what, fix }),
            None => text::decode_as(bytes, declared, BYTES_MAX).map_err(|error| match error {
                TextError::TooLarge { .. } => TOO_LARGE,
                other => Reason::Text(other),
            }),
        };
        Ok(Self { name: name.to_owned(), text: text.map_err(|reason| reason.at(&Place::file(name)))?.into_owned() })
    }

    /// The same file, declared to hold only the area, chargers or zones, so that nothing in it is guessed.
    ///
    /// # Errors
    /// If it is not JSON.
    pub fn with_role(self, role: Role) -> Result<Self, Error> {
        let text = format!(r#"{{"role":{},"document":{}}}"#, serde_json::json!(role), self.json()?);
        Ok(Self { text, ..self })
    }

    pub(crate) fn json(&self) -> Result<&RawValue, Error> {
        let text = self.text.trim_start_matches('\u{feff}');
        let json = match text.trim_start().as_bytes().first() {
            None => Err(Reason::Empty),
            Some(b'<') => Err(Reason::Format { what: "XML, such as KML, GPX or a web page", fix: CONVERT }),
            Some(_) => serde_json::from_str(text).map_err(|error| Reason::Syntax(with_advice(&error, text))),
        };
        json.map_err(|reason| reason.at(&Place::file(&self.name)))
    }
}

impl From<&Choices> for Source {
    fn from(choices: &Choices) -> Self {
        Self { name: "the flags".to_owned(), text: serde_json::to_string(choices).expect("a flag and texts are JSON") }
    }
}

pub(crate) fn check_size(files: &[Source]) -> Result<(), Error> {
    match files {
        _ if files.iter().map(|file| file.text.len()).sum::<usize>() <= BYTES_MAX => Ok(()),
        [only] => Err(TOO_LARGE.at(&Place::file(&only.name))),
        _ => Err(TOO_LARGE.at(&Place::default())),
    }
}

/// The files as one JSON array that keeps their names. [`crate::read`] gives the same result for it as for the files.
///
/// # Errors
/// If they are too large, or one is not JSON.
pub fn bundle(files: &[Source]) -> Result<String, Error> {
    #[derive(Serialize)]
    struct Named<'a> {
        file: &'a str,
        document: &'a RawValue,
    }
    check_size(files)?;
    let named = files.iter().map(|source| {
        let file = &source.name;
        source.json().map(|document| Named { file, document })
    });
    let named = named.collect::<Result<Vec<_>, _>>()?;
    Ok(serde_json::to_string(&named).expect("texts and JSON are JSON"))
}

/// The parser's message, and the remedy if the cause is something that JavaScript allows.
fn with_advice(error: &serde_json::Error, text: &str) -> String {
    let line_start: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let (before, rest) = text.split_at_checked(line_start + error.column().saturating_sub(1)).unwrap_or_default();
    let advice = match rest.chars().next().filter(|_| !error.is_eof()) {
        Some('/' | '#') => r#"; JSON has no comments, so remove it or write "comment": "TEXT""#,
        Some('}' | ']') if before.trim_end().ends_with(',') => "; remove the trailing comma before this bracket",
        Some('\'' | '“' | '”') => r#"; names and texts need straight double quotes (")"#,
        _ => "",
    };
    format!("{error}{advice}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syntax_error_names_its_remedy() {
        for (text, advice) in [
            ("// Bern\n{}", "no comments"),
            ("{\"é\": 1 /* x */}", "no comments"),
            ("{}\r\n# end", "no comments"),
            ("{\"a\": [1,\r\n ]}", "remove the trailing comma"),
            ("{\"a\": 1,}", "remove the trailing comma"),
            ("{'a': 1}", "double quotes"),
        ] {
            let message = with_advice(&serde_json::from_str::<&RawValue>(text).unwrap_err(), text);
            assert!(message.contains(advice), "{text}: {message}");
        }
    }
}
