//! `dronedispatch up --city`: the files are checked before anything starts, and stored before any service reads the city.
//!
//! A restart with unchanged files keeps the stored city, so that it does not undo an operator's changes. Changed files replace it, but
//! keep the zones that came from no files, as `city set` does.

use std::path::{Path, PathBuf};

use city_file::{Import, Note, NoteKind, Options, Source};
use city_store::{Follower, Origin, Snapshot};
use domain::no_fly::SetBy;
use domain::zones::ZonesConfig;
use futures_util::future::BoxFuture;
use kv_client::Kv;
use serde_json::Value;
use service::clock::unix_sec;

use super::layers::Layers;
use super::{files, listing};

/// The key with the checksum of the files that were stored last. It is in the KV so that backups carry it.
pub(crate) const CHECKSUM_KEY: &str = "zones_files";

/// The file in the data folder where earlier versions kept that checksum.
const CHECKSUM_FILE_NAME: &str = "city-files.crc";

/// The checked city of some files.
#[derive(Debug)]
pub struct StartingCity {
    sources: Vec<Source>,
    battery_per_km: f64,
    import: Import,
    default: ZonesConfig,
    checksum: String,
}

impl StartingCity {
    /// Reads `paths` and `layers` as a whole city, for drones that spend `battery_per_km` percent on a kilometre. `default` is the city of
    /// the gateway's settings.
    ///
    /// # Errors
    /// If a file cannot be read or used.
    pub fn read(paths: &[PathBuf], layers: &Layers, default: ZonesConfig, battery_per_km: f64) -> anyhow::Result<Self> {
        let sources = layers.sources(paths)?;
        let checksum = checksum(&sources);
        let options = Options { now: unix_sec(), ..Options::default() };
        let import = files::whole_city(sources.clone(), &default, &options, battery_per_km)?;
        Ok(Self { sources, battery_per_km, import, default, checksum })
    }

    /// Reads the files again with the zones that stay from `stored`, which was unknown when they were checked.
    fn keep_zones_of(&mut self, stored: &ZonesConfig) -> Result<(), city_file::Error> {
        let earlier_zones = stored.no_fly.zones().to_vec();
        if earlier_zones.iter().any(|zone| zone.set_by != Some(SetBy::Files)) {
            let options = Options { name: None, now: unix_sec(), earlier_zones };
            self.import = files::whole_city(self.sources.clone(), &self.default, &options, self.battery_per_km)?;
        }
        Ok(())
    }

    /// Stores the city, unless these files were stored before. Returns what to tell the user.
    ///
    /// # Errors
    /// If the KV fails, or the zones that stay do not fit into the city.
    pub fn store<'a>(mut self, kv: &'a Kv, data_dir: &'a Path) -> BoxFuture<'a, anyhow::Result<String>> {
        Box::pin(async move {
            let mut follower = Follower::new(self.default.clone());
            follower.refresh(kv, unix_sec()).await?;
            let stored = follower.snapshot();
            let is_unchanged = match kv.get::<Value>(CHECKSUM_KEY).await? {
                Some(last) => last.value.as_str() == Some(self.checksum.as_str()),
                None => {
                    std::fs::read_to_string(data_dir.join(CHECKSUM_FILE_NAME)).is_ok_and(|last| last == self.checksum)
                }
            };
            let kept = self.keep_zones_of(&stored.city);
            let outcome = if is_unchanged && (kept.is_err() || self.is_superseded_by(stored)) {
                "The city's files are unchanged, so the stored city stays, although it differs from them. \
                `dronedispatch city set FILE…` applies them again.\n"
                    .to_owned()
            } else {
                kept?;
                let summary = self.summary(&stored.city);
                city_store::store(kv, stored, self.import.city).await?;
                summary
            };
            kv.put(CHECKSUM_KEY, self.checksum.as_str()).await?;
            Ok(outcome)
        })
    }

    /// The report, with the zones that are removed from `stored` in place of those of the default city.
    fn summary(&self, stored: &ZonesConfig) -> String {
        let mut report = self.import.report.clone();
        report.notes.retain(|note| note.kind != NoteKind::Removed);
        let mut summary = listing::summary(&report, &listing::rules(&self.import.city));
        if stored.stays_in_area() && !self.import.city.stays_in_area() {
            summary.push_str("\nWarning: routes no longer stay in the area. --stay-in-area keeps them inside.\n");
        }
        match Note::of_lost_zones(stored, &self.import.city) {
            Some(lost) => format!("{summary}\nWarning: {lost}`dronedispatch city add FILE` adds a zone again.\n"),
            None => summary,
        }
    }

    /// Whether `stored` is a later change of these files' city. A return to the default city is not.
    fn is_superseded_by(&self, stored: &Snapshot) -> bool {
        let has_key = stored.origin == Origin::Stored || stored.problem.is_some();
        let is_other = !self.import.completes(&stored.city) || stored.problem.is_some();
        has_key && is_other && *stored.city != self.default
    }
}

fn checksum(sources: &[Source]) -> String {
    let line = |source: &Source| format!("{:08x} {}\n", crc32fast::hash(source.text.as_bytes()), source.text.len());
    sources.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use domain::keys::ZONES_CONFIG;
    use kv_client::testing::FakeKv;

    use super::*;

    fn bern() -> StartingCity {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/examples/bern.geojson");
        StartingCity::read(&[path], &Layers::default(), ZonesConfig::rome(2, 2).unwrap(), files::DEFAULT_BATTERY_PER_KM)
            .unwrap()
    }

    #[tokio::test]
    async fn changes_survive_a_new_folder_and_are_named_when_undone() {
        let fake = FakeKv::start().await;
        let kv = fake.client();
        let (old, new) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let mut edited = serde_json::to_value(bern().import.city).unwrap();
        edited["no_fly"][0]["name"] = "Fire".into();
        edited["stay_in_area"] = true.into();
        fake.set(ZONES_CONFIG, &edited);
        std::fs::write(old.path().join(CHECKSUM_FILE_NAME), bern().checksum).unwrap();
        for folder in [&old, &new] {
            let outcome = bern().store(&kv, folder.path()).await.unwrap();
            assert!(outcome.contains("the stored city stays"), "{outcome}");
        }

        fake.set(CHECKSUM_KEY, "of other files");
        let outcome = bern().store(&kv, old.path()).await.unwrap();
        assert!(outcome.contains("the no-fly zone \"Fire\""), "{outcome}");
        assert!(outcome.contains("no longer stay in the area"), "{outcome}");
        assert_eq!(fake.value(CHECKSUM_KEY), Some(Value::from(bern().checksum)));
    }

    #[tokio::test]
    async fn changed_files_keep_the_zones_that_came_from_no_files() {
        for set_by in [Some(SetBy::Add), Some(SetBy::Setting), None] {
            let (fake, folder) = (FakeKv::start().await, tempfile::tempdir().unwrap());
            let mut stored = serde_json::to_value(bern().import.city).unwrap();
            stored["no_fly"][0]["name"] = "Fire".into();
            stored["no_fly"][0]["set_by"] = serde_json::to_value(set_by).unwrap();
            stored["no_fly"][0].as_object_mut().unwrap().retain(|_, value| !value.is_null());
            fake.set(ZONES_CONFIG, &stored);
            fake.set(CHECKSUM_KEY, "of other files");
            for _ in ["changed", "unchanged"] {
                let outcome = bern().store(&fake.client(), folder.path()).await.unwrap();
                assert!(outcome.contains("Kept from") || outcome.contains("are kept"), "{outcome}");
                let city: ZonesConfig = fake.record(ZONES_CONFIG).unwrap();
                let names: Vec<_> = city.no_fly.zones().iter().filter_map(|zone| zone.name.as_deref()).collect();
                assert_eq!(names, ["Old town", "Hospital", "Fire"]);
            }
        }
    }
}
