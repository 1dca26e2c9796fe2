//! Grades a folder of submissions into a CSV table. A bad file gets a row with the reason, and never stops the others.

mod html;
mod link;
mod solutions;
mod students;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use scenario::Challenge;

use self::students::{Entry, Student};

/// Far more files and folders than a class hands in, so that a wrong folder fails early.
const MAX_ENTRIES: usize = 20_000;
/// Without it, Excel reads UTF-8 as a local code page.
const BYTE_ORDER_MARK: char = '\u{feff}';

enum Grade {
    Solved,
    Unsolved { reason: String },
    Invalid(anyhow::Error),
}

/// One solution. Its challenge is empty if it could not be determined.
struct Row<'a> {
    student: Student,
    file: String,
    challenge: &'a str,
    grade: Grade,
}

pub(crate) struct Grades<'a> {
    challenges: &'a [Challenge],
    rows: Vec<Row<'a>>,
    /// Doubts about whose the files are.
    pub(crate) warnings: Vec<String>,
}

impl<'a> Grades<'a> {
    /// Grades a folder, or a single file.
    pub(crate) fn of(source: &Path, challenges: &'a [Challenge]) -> anyhow::Result<Self> {
        let (folder, paths) = match source.parent().filter(|_| source.is_file()) {
            Some(folder) => {
                ensure!(!solutions::is_zip(source), "expected a folder, found a ZIP archive; unpack it");
                (folder, vec![source.to_owned()])
            }
            None => (source, submissions(source)?),
        };
        let built_in = scenario::catalog().challenges;
        let (mut entries, mut results) = (Vec::new(), Vec::new());
        for path in paths {
            let mut grades = Vec::new();
            for script in solutions::read(&path, &built_in).unwrap_or_else(|error| vec![Err(error)]) {
                let graded = script.and_then(|script| grade_script(&path, &script, challenges));
                grades.push(graded.unwrap_or_else(|error| ("", Grade::Invalid(error))));
            }
            let parts = path.strip_prefix(folder)?.iter();
            entries.push(Entry {
                parts: parts.map(|part| part.to_string_lossy().into_owned()).collect(),
                is_submission: grades.iter().any(|(challenge, _)| !challenge.is_empty()),
            });
            results.push(grades);
        }
        let (students, warnings) = students::identify(&entries, challenges);
        let mut rows = Vec::new();
        for ((entry, student), grades) in entries.iter().zip(students).zip(results) {
            rows.extend(grades.into_iter().map(|(challenge, grade)| Row {
                student: student.clone(),
                file: entry.parts.join("/"),
                challenge,
                grade,
            }));
        }
        Ok(Self { challenges, rows, warnings })
    }

    /// One row for each solution. Only a student's first solution of a challenge is `solved`, so those rows can be counted.
    pub(crate) fn write_solutions(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, "{BYTE_ORDER_MARK}student,file,challenge,result,reason\r\n")?;
        let mut counted = BTreeMap::new();
        for Row { student, file, challenge, grade } in &self.rows {
            let (result, reason) = match (grade, counted.get(&(student, challenge))) {
                (Grade::Solved, Some(first)) => ("duplicate", format!("already solved in {first}")),
                (Grade::Solved, None) => {
                    counted.insert((student, challenge), file);
                    ("solved", String::new())
                }
                (Grade::Unsolved { reason }, _) => ("unsolved", reason.clone()),
                (Grade::Invalid(error), _) => ("invalid", format!("{error:#}")),
            };
            let cells: [&str; 5] = [&student.name, file, challenge, result, &reason];
            write!(out, "{}\r\n", cells.map(cell).join(","))?;
        }
        Ok(())
    }

    /// One row for each student, with 1 or 0 for each challenge.
    pub(crate) fn write_totals(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, "{BYTE_ORDER_MARK}student,id")?;
        for challenge in self.challenges {
            write!(out, ",{}", cell(&challenge.name))?;
        }
        write!(out, ",total,invalid\r\n")?;
        let mut by_student: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for row in &self.rows {
            by_student.entry(&row.student).or_default().push(row);
        }
        for (student, rows) in by_student {
            // A number stays one, so that a spreadsheet can look it up in the gradebook.
            let id = student.id.as_deref().unwrap_or_default();
            let id = id.parse::<u32>().map_or_else(|_| cell(id), |number| number.to_string());
            write!(out, "{},{id}", cell(&student.name))?;
            let mut total = 0;
            for challenge in self.challenges {
                let solves = |row: &&Row<'_>| row.challenge == challenge.name && matches!(row.grade, Grade::Solved);
                let point = usize::from(rows.iter().any(solves));
                total += point;
                write!(out, ",{point}")?;
            }
            let invalid = rows.iter().filter(|row| matches!(row.grade, Grade::Invalid(_))).count();
            write!(out, ",{total},{invalid}\r\n")?;
        }
        Ok(())
    }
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

/// The challenge is the one in the script's line `challenge`, else the one in the file's name, else the first that it solves.
fn grade_script<'a>(path: &Path, script: &str, challenges: &'a [Challenge]) -> anyhow::Result<(&'a str, Grade)> {
    let name = Challenge::named_in(script).with_context(|| {
        if script.contains("://") {
            "expected a script or a link from “Copy link”, found a link without a challenge"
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
        let solved = || challenges.iter().find(|challenge| matches!(grade(challenge, script), Grade::Solved));
        named
            .max_by_key(|challenge| challenge.name.len())
            .or_else(solved)
            .context("the file solves no challenge, and has no line “challenge NAME”")?
    };
    Ok((&challenge.name, grade(challenge, script)))
}

fn grade(challenge: &Challenge, script: &str) -> Grade {
    match scenario::attempt(challenge, script).map(|trace| trace.challenge) {
        Ok(Some(assessment)) if assessment.solved => Grade::Solved,
        Ok(assessment) => {
            let unmet =
                assessment.into_iter().flat_map(|assessment| assessment.conditions).filter(|condition| !condition.met);
            Grade::Unsolved { reason: unmet.map(|condition| condition.text.en).collect::<Vec<_>>().join(" ") }
        }
        Err(error) => Grade::Invalid(error.into()),
    }
}

/// Quotes a cell. An apostrophe keeps a spreadsheet from reading it as a formula or a number, which would strip an id's zeros.
fn cell(text: &str) -> String {
    let may_convert = |c: char| !c.is_alphabetic() && c != '“';
    let protect = |part: &str| {
        if part.trim_start().starts_with(may_convert) { format!("'{part}") } else { part.to_owned() }
    };
    // In many locales a semicolon begins a new cell, even between our quotes.
    let parts: Vec<_> = text.replace(char::is_control, " ").split(';').map(protect).collect();
    format!("\"{}\"", parts.join(";").replace('"', "\"\""))
}
