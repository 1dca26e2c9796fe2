//! `dronedispatch new-cluster-id`: separates copied kvstore files from their original.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use kvstore::storage::{ClusterId, StoppedNode, is_database};

/// Give copied kvstore files a new cluster id
///
/// The copy and the original then reject each other. Run it on all nodes of the copy while they are stopped. They keep
/// their names and their keys.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// A kvstore's DB_FILE, or a folder that directly contains such files
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,

    /// The id printed by an earlier run, for other nodes of the same copy; random by default
    #[arg(long, value_name = "ID")]
    id: Option<ClusterId>,
}

pub(crate) fn main(args: &Args) -> anyhow::Result<()> {
    let mut files = BTreeSet::new();
    for path in &args.paths {
        let found = databases_at(path).with_context(|| format!("cannot read {path:?}"))?;
        ensure!(!found.is_empty(), "{path:?}: no kvstore database; expected a DB_FILE or its folder");
        files.extend(found);
    }
    // All are opened first, so that a running node leaves the others unchanged.
    let nodes: Result<Vec<_>, _> = files.iter().map(|file| StoppedNode::open(file)).collect();
    let nodes = nodes.context("no id was changed")?;
    let id = args.id.unwrap_or_else(|| ClusterId::Copied(rand::random()));
    let mut notes = std::io::stderr();
    for (file, node) in files.iter().zip(nodes) {
        let before = node.set_cluster(id)?.map_or_else(|| "no id".to_owned(), |id| id.to_string());
        writeln!(notes, "{}: {before} -> {id}", file.display())?;
    }
    writeln!(notes, "If the cluster has further nodes, run this command on them with --id {id}")?;
    Ok(writeln!(std::io::stdout(), "{id}")?)
}

fn databases_at(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let path = path.canonicalize()?;
    let files = if path.is_dir() {
        let entries = path.read_dir()?.map(|entry| entry.map(|entry| entry.path()));
        entries.collect::<Result<_, _>>()?
    } else {
        vec![path]
    };
    let mut databases = Vec::new();
    for file in files {
        if file.is_file() && is_database(&file)? {
            databases.push(file);
        }
    }
    Ok(databases)
}
