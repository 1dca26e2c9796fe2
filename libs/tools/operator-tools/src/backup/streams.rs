//! Where a backup goes to and comes from: a regular file, or a pipe.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use service::files::{NewFile, create_private};
use tokio::io::AsyncWriteExt as _;

use super::contents::Contents;
use super::file::{Backup, scope_of};
use super::scope::Scope;

/// The name of standard input and output.
const STANDARD: &str = "-";

/// The destination of a backup.
pub(super) struct Output {
    path: PathBuf,
    file: tokio::fs::File,
    /// For a regular file, which replaces an older one only when it is complete.
    new: Option<NewFile>,
    pub(super) is_stdout: bool,
}

impl Output {
    pub(super) async fn open(path: &Path, scope: &Scope) -> anyhow::Result<Self> {
        let opened = Self::try_open(path, scope).await;
        opened.with_context(|| format!("cannot write {path:?}"))
    }

    /// Like [`Self::open`], for a backup that may be worse than any older one.
    pub(super) async fn open_new(path: &Path, scope: &Scope) -> anyhow::Result<Self> {
        let output = Self::open(path, scope).await?;
        ensure!(
            output.new.is_none() || !path.metadata().is_ok_and(|old| old.len() > 0),
            "{path:?} was not replaced: it may have keys that these nodes lack; choose a new name"
        );
        Ok(output)
    }

    async fn try_open(path: &Path, scope: &Scope) -> anyhow::Result<Self> {
        let (stdout, old) = (duplicate(&io::stdout())?, path.metadata().ok());
        let identity = |file: &Metadata| (file.dev(), file.ino());
        // `/dev/stdout` may lead to a regular file, which must not be replaced under the shell that has opened it.
        let is_stdout =
            path == Path::new(STANDARD) || old.as_ref().map(identity) == Some(identity(&stdout.metadata()?));
        let (file, new) = match old {
            _ if is_stdout => (stdout.into(), None),
            Some(old) if !old.is_file() => (tokio::fs::File::options().write(true).open(path).await?, None),
            old => {
                if old.is_some_and(|old| old.len() > 0) {
                    check_replaceable(path, scope)?;
                }
                let new = NewFile::create(path)?;
                (new.file.try_clone()?.into(), Some(new))
            }
        };
        Ok(Self { path: path.to_owned(), file, new, is_stdout })
    }

    pub(super) async fn write(&mut self, text: &str) -> anyhow::Result<()> {
        let written = self.file.write_all(text.as_bytes()).await;
        written.map_err(|error| cannot_write(&self.path, &error))
    }

    /// Makes the backup count, unless it would replace one while it is half restored, or lacks a kind of data which that one has.
    pub(super) async fn finish(mut self, contents: &Contents) -> anyhow::Result<()> {
        let path = &self.path;
        self.file.flush().await.map_err(|error| cannot_write(path, &error))?;
        let Some(new) = self.new else { return Ok(()) };
        if let Some(older) = File::open(path).ok().and_then(|file| Backup::verify(file).ok()) {
            if let Some(half) = contents.half_restored.first() {
                bail!(
                    "{path:?} was not replaced: {half} holds only a part of a backup. Finish that restore first, abandon it by \
                     deleting the key {:?}, or choose another name",
                    half.mark_key()
                );
            }
            let lacking = contents.lacks(&older.contents);
            ensure!(
                lacking.is_empty(),
                "{path:?} was not replaced: it has {}, and the new backup has none. If that is intended, remove the file or \
                 choose another name",
                lacking.join(", ")
            );
        }
        new.finish().map_err(|error| cannot_write(path, &error))
    }
}

/// Fails unless the file is a backup of no more than `scope`.
fn check_replaceable(path: &Path, scope: &Scope) -> anyhow::Result<()> {
    let older = File::open(path).ok().and_then(|file| scope_of(&file));
    let older = older.context("it exists and is not a backup; expected a new name, or that of an older backup")?;
    ensure!(
        scope.covers(&older),
        "it is a backup of {older}, which one of {scope} cannot replace; choose another name"
    );
    Ok(())
}

/// Keeps only the text, because an `io::Error` of a closed pipe would end the command with success.
fn cannot_write(path: &Path, error: &io::Error) -> anyhow::Error {
    anyhow!("cannot write {path:?}: {error}")
}

/// Opens a backup. A pipe is copied to a temporary file, because nothing is restored before the whole backup is verified.
pub(super) async fn open_input(path: &Path) -> anyhow::Result<File> {
    let mut input =
        if path == Path::new(STANDARD) { duplicate(&io::stdin())?.into() } else { tokio::fs::File::open(path).await? };
    let metadata = input.metadata().await?;
    ensure!(!metadata.is_dir(), "it is a folder; expected a file or a pipe");
    if metadata.is_file() {
        return Ok(input.into_std().await);
    }
    let folder = std::env::temp_dir();
    let copy = async {
        let mut copy = tokio::fs::File::from(anonymous_file(&folder)?);
        tokio::io::copy(&mut input, &mut copy).await?;
        io::Result::Ok(copy.into_std().await)
    };
    copy.await.with_context(|| format!("cannot copy it to {folder:?} (TMPDIR)"))
}

/// A file without a name, which disappears however the program ends.
fn anonymous_file(folder: &Path) -> io::Result<File> {
    let path = folder.join(format!("dronedispatch-restore-{:016x}", rand::random::<u64>()));
    create_private(&path)?;
    let file = File::options().read(true).write(true).open(&path);
    std::fs::remove_file(&path)?;
    file
}

fn duplicate(stream: &impl AsFd) -> io::Result<File> {
    stream.as_fd().try_clone_to_owned().map(File::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::file::tests::{encoded, encoded_in, verified};
    use crate::backup::scope::tests::prefix;

    async fn save(path: &Path, text: &str) -> anyhow::Result<()> {
        let backup = verified(text)?;
        let mut output = Output::open(path, backup.scope()).await?;
        output.write(text).await?;
        output.finish(&backup.contents).await
    }

    fn with_key(key: &str) -> String {
        let item = serde_json::from_str(&format!(r#"{{"key":"{key}","value":1}}"#)).unwrap();
        encoded(&[item], &[])
    }

    #[tokio::test]
    async fn only_a_complete_backup_with_the_same_kinds_of_data_replaces_an_older_one() {
        let folder = tempfile::tempdir().unwrap();
        let (path, text) = (folder.path().join("backup"), with_key("b"));
        save(&path, &with_key("a")).await.unwrap();
        save(&path, &text).await.unwrap();
        drop(Output::open(&path, &Scope::Whole).await.unwrap());
        let error = save(&path, &encoded(&[], &[])).await.unwrap_err().to_string();
        assert!(error.contains("it has other keys, and the new backup has none"), "{error}");
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        assert_eq!(folder.path().read_dir().unwrap().count(), 1);
        std::fs::write(&path, "notes").unwrap();
        assert!(Output::open(&path, &Scope::Whole).await.is_err());
    }

    #[tokio::test]
    async fn a_backup_replaces_none_that_covers_other_keys() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup");
        for (scope, replaces) in [
            (prefix("app:"), true),
            (prefix("app:"), true),
            (prefix("app:x"), false),
            (prefix("web:"), false),
            (prefix("app"), true),
            (Scope::Whole, true),
            (prefix("app"), false),
        ] {
            let saved = save(&path, &encoded_in(&scope, &[], &[])).await;
            assert_eq!(saved.is_ok(), replaces, "{scope}");
        }
    }

    #[tokio::test]
    async fn a_named_pipe_carries_a_backup_and_a_closed_one_is_a_failure() {
        let folder = tempfile::tempdir().unwrap();
        let (path, text) = (folder.path().join("pipe"), with_key("a"));
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        let (saved, input) = tokio::join!(save(&path, &text), open_input(&path));
        saved.unwrap();
        assert_eq!(Backup::verify(input.unwrap()).unwrap().trailer.keys, 1);

        let (output, reader) = tokio::join!(Output::open(&path, &Scope::Whole), tokio::fs::File::open(&path));
        drop(reader);
        let mut output = output.unwrap();
        // More than a pipe holds, in case a child process of another test still has its reading end.
        let failed = async {
            output.write(&"x".repeat(1 << 20)).await?;
            output.finish(&Contents::default()).await
        };
        assert!(!crate::screen::is_closed(&failed.await.unwrap_err()));
    }
}
