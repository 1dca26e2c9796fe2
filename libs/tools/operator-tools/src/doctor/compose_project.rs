//! Checks the Compose project. Folders with the same name share one project, with all its containers and volumes,
//! unless the user sets different project names.

use std::path::{Path, PathBuf};

use super::finding::Finding;
use super::machine::{Container, volumes};

/// The files by which Compose finds a project. It searches the current folder and its parents.
const FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// The variable that sets the project's name.
const VARIABLE: &str = "COMPOSE_PROJECT_NAME";
const ADVICE: &str = "`docker compose down -v` in one folder deletes the data of the other: set COMPOSE_PROJECT_NAME in one of them (in its file .env)";

/// The project that Compose uses when it is called in a certain folder.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Project {
    pub(super) name: String,
    folder: PathBuf,
}

impl Project {
    /// The project of this folder, or `None` if Compose finds no file there.
    pub(super) fn of(folder: &Path, named: Option<String>) -> Option<Self> {
        let has_file = |folder: &&Path| FILES.iter().any(|file| folder.join(file).is_file());
        let folder = folder.ancestors().find(has_file)?;
        let own = || folder.file_name().map(|name| name.to_string_lossy().into_owned());
        let name = named.or_else(|| from_env_file(folder)).or_else(own)?;
        Some(Self { name: normalized(&name), folder: folder.to_owned() })
    }

    /// The project of the current folder.
    pub(super) fn here() -> Option<Self> {
        let named = std::env::var(VARIABLE).ok().filter(|name| !name.trim().is_empty());
        Self::of(&std::env::current_dir().ok()?, named)
    }

    /// Reports if another folder uses the same project.
    pub(super) fn examine(&self, containers: &[Container]) -> Option<Finding> {
        let name = &self.name;
        let mut folders: Vec<_> = containers
            .iter()
            .filter(|container| container.project == *name)
            .map(|container| container.folder.as_str())
            .collect();
        folders.sort();
        folders.dedup();
        if folders.is_empty() {
            // A volume does not record which folder it was created from.
            let kept = volumes(name);
            let found = format!(
                "{name:?} has {} volumes and no containers: of this folder, or of another of the same name",
                kept.len()
            );
            return (!kept.is_empty()).then(|| Finding::hint("project", found, ADVICE));
        }
        let is_elsewhere = |folder: &&str| !folder.is_empty() && !is_same(Path::new(folder), &self.folder);
        let other = folders.into_iter().find(is_elsewhere)?;
        let found = format!("{name:?} is also the Compose project of {other}");
        Some(Finding::hint("project", found, ADVICE))
    }
}

fn is_same(one: &Path, other: &Path) -> bool {
    one == other || matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}

fn from_env_file(folder: &Path) -> Option<String> {
    let text = std::fs::read_to_string(folder.join(".env")).ok()?;
    let mut values = text.lines().filter_map(|line| {
        let line = line.trim().trim_start_matches("export ");
        let (name, value) = line.split_once('=')?;
        let value = value.trim().trim_matches(['"', '\'']);
        (name.trim() == VARIABLE && !value.is_empty()).then(|| value.to_owned())
    });
    values.next_back()
}

/// Converts a folder's name to a project name, as Compose does.
fn normalized(name: &str) -> String {
    let name = name.to_lowercase();
    let plain: String = name.chars().filter(|c| matches!(c, 'a'..='z' | '0'..='9' | '_' | '-')).collect();
    plain.trim_start_matches(['_', '-']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(project: &str, folder: &Path) -> Container {
        Container {
            service: "lb".to_owned(),
            name: format!("{project}-lb-1"),
            status: "Up".to_owned(),
            project: project.to_owned(),
            folder: folder.display().to_string(),
            published: Vec::new(),
        }
    }

    #[test]
    fn another_folder_with_the_same_project_is_named() {
        let root = tempfile::tempdir().unwrap();
        let (ours, theirs) = (root.path().join("a/Drone.Dispatch"), root.path().join("b/dronedispatch"));
        std::fs::create_dir_all(ours.join("docs")).unwrap();
        std::fs::write(ours.join("compose.yml"), "").unwrap();
        let project = Project::of(&ours.join("docs"), None).unwrap();
        assert_eq!(project.name, "dronedispatch");
        let own = container("dronedispatch", &ours);
        assert_eq!(project.examine(&[own.clone(), container("other", &theirs)]), None);
        let found = project.examine(&[own, container("dronedispatch", &theirs)]).unwrap();
        assert!(found.found.ends_with("b/dronedispatch") && found.advice.contains(VARIABLE), "{found:?}");
        assert_eq!(Project::of(root.path(), None), None);
    }

    #[test]
    fn a_project_can_be_named() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("compose.yml"), "").unwrap();
        std::fs::write(root.path().join(".env"), "LB_PORT=1\nCOMPOSE_PROJECT_NAME=\"mine\"\n").unwrap();
        assert_eq!(Project::of(root.path(), None).unwrap().name, "mine");
        assert_eq!(Project::of(root.path(), Some("Other".to_owned())).unwrap().name, "other");
    }
}
