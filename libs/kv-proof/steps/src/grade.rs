//! Grades a folder of submissions into a CSV table. A bad file gets a row with the reason, and never stops the others.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use scenario::Challenge;

use crate::files;

/// Far more files and folders than a class hands in, so that a wrong folder fails early.
const MAX_ENTRIES: usize = 20_000;
/// Without it, Excel reads UTF-8 as a local code page.
const BYTE_ORDER_MARK: char = '\u{feff}';

enum Grade {
    Solved,
    Unsolved { reason: String },
    Invalid(anyhow::Error),
}

pub(crate) fn write_table(folder: &Path, challenges: &[Challenge], out: &mut dyn Write) -> anyhow::Result<()> {
    let paths = submissions(folder).with_context(|| format!("--grade {}", folder.display()))?;
    write!(out, "{BYTE_ORDER_MARK}student,file,challenge,result,reason\r\n")?;
    for path in paths {
        let (challenge, grade) = grade_file(&path, challenges).unwrap_or_else(|error| ("", Grade::Invalid(error)));
        let (result, reason) = match grade {
            Grade::Solved => ("solved", String::new()),
            Grade::Unsolved { reason } => ("unsolved", reason),
            Grade::Invalid(error) => ("invalid", format!("{error:#}")),
        };
        let file = path.strip_prefix(folder)?;
        let student = file
            .parent()
            .and_then(|parent| parent.iter().next())
            .or(file.file_stem())
            .unwrap_or_default();
        let cells = [
            &*student.to_string_lossy(),
            &file.to_string_lossy(),
            challenge,
            result,
            &reason,
        ];
        write!(out, "{}\r\n", cells.map(cell).join(","))?;
    }
    Ok(())
}

/// Everything below `folder` except readable folders and the hidden files that editors and archives leave.
fn submissions(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let (mut open, mut paths, mut count) = (vec![fs::read_dir(folder)?], Vec::new(), 0);
    while let Some(entries) = open.last_mut() {
        let Some(entry) = entries.next().transpose()? else {
            open.pop();
            continue;
        };
        count += 1;
        ensure!(count <= MAX_ENTRIES, "expected at most {MAX_ENTRIES} files and folders");
        if !entry.file_name().to_string_lossy().starts_with('.') {
            match entry.file_type()?.is_dir().then(|| fs::read_dir(entry.path())) {
                Some(Ok(entries)) => open.push(entries),
                _ => paths.push(entry.path()),
            }
        }
    }
    ensure!(!paths.is_empty(), "expected a folder with submissions, found no file");
    paths.sort();
    Ok(paths)
}

/// The challenge is the one in the file's line `challenge`, else the one in its name, else the first that it solves.
fn grade_file<'a>(path: &Path, challenges: &'a [Challenge]) -> anyhow::Result<(&'a str, Grade)> {
    // A link could lead to another student's file, and a pipe would block.
    ensure!(
        path.symlink_metadata()?.is_file(),
        "expected a regular file or a readable folder"
    );
    ensure!(
        !path
            .extension()
            .is_some_and(|ending| ending.eq_ignore_ascii_case("zip")),
        "expected a script, found a ZIP archive; unpack it"
    );
    let script = files::read(File::open(path)?)?;
    ensure!(!script.trim().is_empty(), "the file is empty");
    let name = Challenge::named_in(&script).with_context(|| {
        if script.contains("://") {
            "expected a script, found a link; open it and press “Save my solution”"
        } else {
            "expected a script in plain text, with # before any remark"
        }
    })?;
    let challenge = if let Some(name) = name {
        let named = challenges.iter().find(|challenge| challenge.name == name);
        named
            .with_context(|| format!("the challenge {name} is not among those being graded; add it with --challenge"))?
    } else if let [only] = challenges {
        only
    } else {
        let file = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        let named = challenges.iter().filter(|challenge| file.contains(&challenge.name));
        let solved = || {
            challenges
                .iter()
                .find(|challenge| matches!(grade(challenge, &script), Grade::Solved))
        };
        named
            .max_by_key(|challenge| challenge.name.len())
            .or_else(solved)
            .context("the file solves no challenge, and has no line “challenge NAME”")?
    };
    Ok((&challenge.name, grade(challenge, &script)))
}

fn grade(challenge: &Challenge, script: &str) -> Grade {
    match scenario::attempt(challenge, script).map(|trace| trace.challenge) {
        Ok(Some(assessment)) if assessment.solved => Grade::Solved,
        Ok(assessment) => {
            let unmet = assessment
                .into_iter()
                .flat_map(|assessment| assessment.conditions)
                .filter(|condition| !condition.met);
            Grade::Unsolved {
                reason: unmet.map(|condition| condition.text.en).collect::<Vec<_>>().join(" "),
            }
        }
        Err(error) => Grade::Invalid(error.into()),
    }
}

/// Quotes a cell. An apostrophe keeps a spreadsheet from reading it as a formula or a number, which would strip an id's zeros.
fn cell(text: &str) -> String {
    let may_convert = |c: char| !c.is_alphabetic() && c != '“';
    let protect = |part: &str| {
        if part.trim_start().starts_with(may_convert) {
            format!("'{part}")
        } else {
            part.to_owned()
        }
    };
    // In many locales a semicolon begins a new cell, even between our quotes.
    let parts: Vec<_> = text.replace(char::is_control, " ").split(';').map(protect).collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}
