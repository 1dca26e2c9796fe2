//! Builds a request's body from a file and from flags, so that every field of the API can be set.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use expr::Json;
use service::settings::exit_with;

use super::assignment::assign;

/// Largest file; about the largest request that the distributor accepts.
const FILE_MAX_BYTES: usize = 1024 * 1024;
/// The file name that stands for standard input.
const STANDARD_INPUT: &str = "-";

#[derive(Debug, clap::Args)]
pub(super) struct Fields {
    /// Set a field by the path that `show` prints, such as `filters.when='data.weight > 5'`. The value is JSON, or else
    /// text; repeatable
    #[arg(long, value_parser = assignment, value_name = "PATH=VALUE")]
    set: Vec<(String, String)>,

    /// Set a field to the text in a file, which keeps a secret off the command line; - is standard input; repeatable
    #[arg(long, value_parser = assignment, value_name = "PATH=FILE")]
    set_file: Vec<(String, String)>,

    /// Take the fields from a JSON file, as `show --json` prints it; - is standard input. Other flags take precedence
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
}

impl Fields {
    /// `stored` is what the request changes, or null if it adds something.
    pub(super) async fn body(&self, stored: &Json) -> anyhow::Result<Body> {
        let mut body = Json::Object(BTreeMap::new());
        if let Some(file) = &self.file {
            body = read("--file", file).await?.parse().with_context(|| format!("--file {file:?}"))?;
            ensure!(body.is_object(), "--file {file:?}: a JSON object is expected");
        }
        for (path, value) in &self.set {
            let value = value.parse().unwrap_or_else(|_| Json::from(value.as_str()));
            assign(&mut body, stored, path, value).with_context(|| format!("--set {path}"))?;
        }
        for (path, file) in &self.set_file {
            let value = read("--set-file", file.as_ref()).await?.into();
            assign(&mut body, stored, path, value).with_context(|| format!("--set-file {path}"))?;
        }
        Ok(Body(body.as_object().cloned().expect("no path is empty, so it is still an object")))
    }
}

/// A JSON object.
#[derive(Debug)]
pub(super) struct Body(BTreeMap<String, Json>);

impl Body {
    /// Sets a field, and creates the objects above it.
    pub(super) fn set<'a>(&mut self, path: impl IntoIterator<Item = &'a str>, value: Json) {
        let mut path = path.into_iter();
        let mut field = self.0.entry(path.next().unwrap_or_default().to_owned()).or_default();
        for name in path {
            if !field.is_object() {
                *field = BTreeMap::new().into();
            }
            let fields = field.as_object_mut().expect("it has just become an object");
            field = fields.entry(name.to_owned()).or_default();
        }
        *field = value;
    }

    /// Sets a field if its flag is given.
    pub(super) fn set_text(&mut self, path: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.set(path.split('.'), text.into());
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub(super) fn into_json(self) -> Json {
        self.0.into()
    }

    /// The body of a change. Ends the program if there is nothing to change.
    pub(super) fn into_change(self) -> Json {
        if self.0.is_empty() {
            exit_with("nothing to change; name a field, for example with --set PATH=VALUE");
        }
        self.into_json()
    }
}

/// The text in a file or on standard input, without the line break at its end.
pub(super) async fn read(flag: &str, file: &Path) -> anyhow::Result<String> {
    let path = file.to_owned();
    // On a thread of its own, so that Ctrl-C ends the wait for input.
    let reading = tokio::task::spawn_blocking(move || {
        if path == Path::new(STANDARD_INPUT) {
            text::read_all(io::stdin(), FILE_MAX_BYTES)
        } else {
            text::read_all(File::open(path)?, FILE_MAX_BYTES)
        }
    });
    let bytes = reading.await?;
    let unreadable = || format!("{flag}: cannot read {file:?}");
    let text = String::from_utf8(bytes.with_context(unreadable)?).with_context(unreadable)?;
    let text = text.trim_end_matches(['\r', '\n']);
    // An empty text would remove a stored secret.
    ensure!(!text.is_empty(), "{flag}: {file:?} is empty, or was read already");
    Ok(text.to_owned())
}

/// Value parser: a path and its value.
fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let parts = text.split_once('=');
    let parts = parts.filter(|(path, _)| path.split('.').all(|name| !name.is_empty()));
    let (path, value) = parts.ok_or("a path such as configuration.method, then = and a value is expected")?;
    Ok((path.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn flags_override_the_file_and_numbers_keep_their_digits() {
        let folder = tempfile::tempdir().unwrap();
        let (file, secret) = (folder.path().join("file"), folder.path().join("secret"));
        std::fs::write(&file, "\u{feff}{\"a\":{\"kept\":1,\"b\":2},\"c\":null}").unwrap();
        std::fs::write(&secret, "1234\r\n").unwrap();
        let set = ["a.b=x == 1", "c.d=123456789012345678901234567890", "e=\"5\"", "f="];
        let fields = Fields {
            set: set.map(|text| assignment(text).unwrap()).into(),
            set_file: vec![("g".to_owned(), secret.display().to_string())],
            file: Some(file),
        };
        assert_eq!(
            fields.body(&Json::Null).await.unwrap().into_json().to_string(),
            r#"{"a":{"b":"x == 1","kept":1},"c":{"d":123456789012345678901234567890},"e":"5","f":"","g":"1234"}"#
        );
        assert!(["a", "=1", "a..b=1"].iter().all(|text| assignment(text).is_err()));
    }
}
