//! Decides from a file's path whose it is: by Moodle's or Canvas's names, or else by its first folder or its own name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use scenario::Challenge;

/// Moodle names a folder, or begins a file's name, with `NAME_ID_assignsubmission_`.
const MOODLE_MARKER: &str = "_assignsubmission_";
/// The page saves all solutions as `solutions.txt`.
const SOLUTION_WORD: &str = "solution";

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Student {
    /// Includes the id, which tells namesakes apart.
    pub(super) name: String,
    /// Moodle's number of the participant or group, or Canvas's of the user.
    pub(super) id: Option<String>,
}

/// A file below the folder that is graded.
pub(super) struct Entry {
    /// Its folders, then its name.
    pub(super) parts: Vec<String>,
    /// False for a stray file, such as the archive that was unpacked.
    pub(super) is_submission: bool,
}

/// The student of each entry, and warnings where the layout allows another reading.
pub(super) fn identify(entries: &[Entry], challenges: &[Challenge]) -> (Vec<Student>, Vec<String>) {
    let may_be_student = |name: &str| {
        let name = name.to_lowercase();
        !name.contains(SOLUTION_WORD) && !challenges.iter().any(|challenge| name.contains(&challenge.name))
    };
    let all: Vec<_> = entries.iter().collect();
    let common = common_folder(&all);
    let folders = children(&all, common, |entry| entry.parts.len() > common.len() + 1);
    let is_class = folders.into_iter().filter(|name| may_be_student(name)).count() > 1;
    let class = if is_class { common } else { &[] };

    // Canvas's pattern is weak. In a folder that may be one student's, it counts only if it gives several names.
    let mut canvas_names: BTreeMap<&[String], BTreeSet<String>> = BTreeMap::new();
    for Entry { parts, .. } in entries {
        for (depth, part) in parts.iter().enumerate() {
            if let Some(student) = canvas(part) {
                canvas_names.entry(&parts[..depth]).or_default().insert(student.name);
            }
        }
    }
    let is_export =
        |folder: &[String]| common.starts_with(folder) || canvas_names.get(folder).is_some_and(|names| names.len() > 1);

    let mut by_folder: BTreeMap<&[String], Vec<&Entry>> = BTreeMap::new();
    let mut students = Vec::new();
    for entry in entries {
        let parts = &entry.parts;
        let exported = parts.iter().find_map(|part| moodle(part)).or_else(|| {
            (0..parts.len()).find_map(|depth| canvas(&parts[depth]).filter(|_| is_export(&parts[..depth])))
        });
        students.push(exported.unwrap_or_else(|| {
            let depth = if parts.starts_with(class) { class.len() } else { 0 };
            let name = if parts.len() > depth + 1 {
                by_folder.entry(&parts[..=depth]).or_default().push(entry);
                parts[depth].clone()
            } else {
                Path::new(&parts[depth]).file_stem().unwrap_or_default().to_string_lossy().into_owned()
            };
            Student { name, id: None }
        }));
    }

    let mut warnings = Vec::new();
    if !class.is_empty() && !by_folder.is_empty() {
        let class = class.join("/");
        warnings.push(format!("all submissions are inside {class:?}, so each folder in it counts as a student"));
    }
    warnings.extend(doubtful_merges(entries, &students));
    for (folder, own) in &by_folder {
        let inner = common_folder(own);
        let is_only = by_folder.len() == 1;
        let names = children(own, inner, |entry| entry.is_submission || is_only);
        let is_nested = is_only && inner == common && inner.len() > folder.len();
        if is_nested || names.into_iter().filter(|name| may_be_student(name)).count() > 1 {
            let (folder, inner) = (folder.join("/"), inner.join("/"));
            warnings.push(format!("all files in {inner:?} count for one student, {folder:?}; if that folder is an export, pass it to --grade"));
        }
    }
    (students, warnings)
}

/// Names such as `hw_1_1001_ann.txt` only look exported. A real export names every submission so, and has several students, each with
/// an id of their own.
fn doubtful_merges(entries: &[Entry], students: &[Student]) -> Vec<String> {
    let mut files: BTreeMap<&Student, usize> = BTreeMap::new();
    for student in students.iter().filter(|student| student.id.is_some()) {
        *files.entry(student).or_default() += 1;
    }
    let ids: BTreeSet<_> = files.keys().map(|student| &student.id).collect();
    let folders = |has_id: bool| -> BTreeSet<_> {
        let all = entries.iter().zip(students);
        all.filter(|(entry, student)| entry.is_submission && student.id.is_some() == has_id)
            .filter_map(|(entry, _)| Some(entry.parts.split_last()?.1))
            .collect()
    };
    let is_mixed = !folders(true).is_disjoint(&folders(false));
    if !is_mixed && files.len() > 1 && ids.len() == files.len() {
        return Vec::new();
    }
    let merged = files.into_iter().filter(|&(_, count)| count > 1);
    merged
        .map(|(student, count)| {
            format!("{count} files count for one student, {:?}, because of their names", student.name)
        })
        .collect()
}

/// The names directly in `folder` that lead to a wanted entry.
fn children<'a>(entries: &[&'a Entry], folder: &[String], is_wanted: impl Fn(&Entry) -> bool) -> BTreeSet<&'a str> {
    let wanted = entries.iter().filter(|entry| is_wanted(entry));
    wanted.filter_map(|entry| Some(entry.parts.strip_prefix(folder)?.first()?.as_str())).collect()
}

/// The deepest folder that holds everything except stray files beside it.
fn common_folder<'a>(entries: &[&'a Entry]) -> &'a [String] {
    let mut folder: &[String] = &[];
    loop {
        let depth = folder.len() + 1;
        let names = children(entries, folder, |entry| entry.is_submission || entry.parts.len() > depth);
        match entries.iter().find(|entry| entry.parts.len() > depth && entry.parts.starts_with(folder)) {
            Some(entry) if names.len() == 1 => folder = &entry.parts[..depth],
            _ => return folder,
        }
    }
}

fn is_id(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_digit()) && word.starts_with(|first| first != '0')
}

fn moodle(part: &str) -> Option<Student> {
    let (name, _) = part.split_once(MOODLE_MARKER)?;
    Some(Student { name: name.to_owned(), id: name.rsplit('_').next().filter(|id| is_id(id)).map(str::to_owned) })
}

/// `NAME_USER_FILE_…`, `NAME_USER_text.html` or `NAME_USER_link.html`. `LATE` may follow the name. Anonymous grading has `anon_CODE`
/// for name and user, after any `LATE`.
fn canvas(part: &str) -> Option<Student> {
    let words: Vec<_> = part.split('_').filter(|word| !["LATE", "late"].contains(word)).collect();
    let user = (1..words.len()).find(|&at| {
        (is_id(words[at]) || words[..at] == ["anon"])
            && match &words[at + 1..] {
                [page] => ["text.html", "link.html"].contains(page),
                [file, ..] => is_id(file),
                [] => false,
            }
    })?;
    Some(Student { name: words[..=user].join("_"), id: Some(words[user].to_owned()) })
}
