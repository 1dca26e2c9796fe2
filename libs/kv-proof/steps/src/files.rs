//! Finds and reads scripts and challenges.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::{Context as _, bail};
use scenario::{Catalog, Challenge, MAX_SCRIPT_BYTES};

/// A file takes precedence over a lesson or challenge of the same name.
pub(crate) fn load(path: &Path, catalog: &Catalog) -> anyhow::Result<String> {
    let lessons = catalog.lessons.iter().map(|lesson| (lesson.name, lesson.script));
    let challenges = catalog.challenges.iter().map(|challenge| (&*challenge.name, &*challenge.script));
    Ok(match lessons.chain(challenges).find(|(name, _)| path == *name) {
        Some((_, script)) if !path.is_file() => script.to_owned(),
        _ if path == "-" => read(io::stdin(), MAX_SCRIPT_BYTES)?,
        _ if path.try_exists()? => read(File::open(path)?, MAX_SCRIPT_BYTES)?,
        _ => bail!("no such file, lesson or challenge; --list shows their names"),
    })
}

/// Also runs the setup, so that an error in it is not attributed to a solution.
pub(crate) fn load_challenge(path: &Path, catalog: &Catalog) -> anyhow::Result<Challenge> {
    let checked = load(path, catalog).and_then(|script| {
        scenario::run(&script, None)?;
        Ok(Challenge::parse(script)?)
    });
    checked.with_context(|| format!("--challenge {}", path.display()))
}

/// Bytes of an old code page are replaced. That is harmless in a comment or a text, and a syntax error anywhere else.
pub(crate) fn read(input: impl Read + Send, max_bytes: usize) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&text::read_all(input, max_bytes)?).into_owned())
}
