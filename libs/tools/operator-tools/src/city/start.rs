//! `dronedispatch up --city`: the files are checked before anything starts, and stored before any service reads the city.
//!
//! A restart with unchanged files keeps the stored city, so that it does not undo a zone that an operator has added meanwhile.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use city_file::{Import, Options, Source};
use city_store::{Follower, Origin, Snapshot};
use domain::zones::ZonesConfig;
use futures_util::future::BoxFuture;
use kv_client::Kv;
use service::clock::unix_sec;

use super::files;

/// The file in the data folder with the checksum of the files that were stored last.
const CHECKSUM_FILE_NAME: &str = "city-files.crc";

/// The checked city of some files.
#[derive(Debug)]
pub struct StartingCity {
    import: Import,
    default: ZonesConfig,
    checksum: String,
}

impl StartingCity {
    /// Reads `paths` as a whole city. `default` is the city of the gateway's settings.
    ///
    /// # Errors
    /// If a file cannot be read or used.
    pub fn read(paths: &[PathBuf], default: ZonesConfig) -> anyhow::Result<Self> {
        let sources = files::read(paths)?;
        let checksum = checksum(&sources);
        let options = Options {
            name: None,
            now: unix_sec(),
        };
        Ok(Self {
            import: files::whole_city(sources, &default, &options)?,
            default,
            checksum,
        })
    }

    /// Stores the city, unless these files were stored before. Returns what to tell the user.
    ///
    /// # Errors
    /// If the KV or the data folder fails.
    pub fn store<'a>(self, kv: &'a Kv, data_dir: &'a Path) -> BoxFuture<'a, anyhow::Result<String>> {
        Box::pin(async move {
            let mut follower = Follower::new(self.default.clone());
            follower.refresh(kv, unix_sec()).await?;
            let (stored, path) = (follower.snapshot(), data_dir.join(CHECKSUM_FILE_NAME));
            let is_unchanged = std::fs::read_to_string(&path).is_ok_and(|last| last == self.checksum);
            if is_unchanged && self.is_superseded_by(stored) {
                return Ok(
                    "The files of --city are unchanged, so the stored city stays, although it differs from them. \
                    `dronedispatch city set --replace FILE…` applies them again.\n"
                        .to_owned(),
                );
            }
            city_store::store(kv, stored, self.import.city).await?;
            std::fs::write(&path, self.checksum).with_context(|| format!("cannot write {}", path.display()))?;
            Ok(self.import.report.to_string())
        })
    }

    /// Whether `stored` is a later change of these files' city. A return to the default city is not.
    fn is_superseded_by(&self, stored: &Snapshot) -> bool {
        let has_key = stored.origin == Origin::Stored || stored.problem.is_some();
        let is_other = *stored.city != self.import.city || stored.problem.is_some();
        has_key && is_other && *stored.city != self.default
    }
}

fn checksum(sources: &[Source]) -> String {
    let line = |source: &Source| {
        format!(
            "{:08x} {}\n",
            crc32fast::hash(source.text.as_bytes()),
            source.text.len()
        )
    };
    sources.iter().map(line).collect()
}
