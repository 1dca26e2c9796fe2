//! Checks that a backup has all chunks of its city. The KV is read page by page, and the city may be replaced meanwhile.

use std::collections::HashSet;

use anyhow::ensure;
use city_store::{Chunks, SetId, Source as _};
use domain::keys::{ZONES_CONFIG, ZONES_FALLBACK};
use kv_api::ExportItem;
use kv_client::Kv;

use super::with_retries;

/// The keys of the city that a backup has so far.
#[derive(Debug, Default)]
pub(super) struct CityKeys {
    /// Each key that refers to chunks, with its reference.
    references: Vec<(String, Chunks)>,
    chunks: HashSet<String>,
}

impl CityKeys {
    pub(super) fn add(&mut self, item: &ExportItem) {
        if [ZONES_CONFIG, ZONES_FALLBACK].contains(&item.key.as_str()) {
            let chunks = Chunks::of_head(&item.value);
            self.references.extend(chunks.map(|chunks| (item.key.clone(), chunks)));
        } else if SetId::of_key(&item.key).is_some() {
            self.chunks.insert(item.key.clone());
        }
    }

    /// Whether chunks follow, which gateways must not remove until they are saved.
    pub(super) fn has_chunks(&self) -> bool {
        !self.references.is_empty()
    }

    /// The references whose chunks are not all there.
    pub(super) fn incomplete(&self) -> impl Iterator<Item = &(String, Chunks)> {
        let is_complete = |chunks: &Chunks| (0..chunks.count).all(|index| self.chunks.contains(&chunks.key(index)));
        self.references.iter().filter(move |(_, chunks)| !is_complete(chunks))
    }

    /// Fails if chunks were removed before they were saved. A city that lacks chunks in the KV too is saved as it is.
    pub(super) async fn check(&self, kv: &Kv) -> anyhow::Result<()> {
        for (key, chunks) in self.incomplete() {
            let stored = with_retries(|| kv.read(key)).await?;
            ensure!(
                stored.and_then(|found| Chunks::of_head(&found.value)).as_ref() == Some(chunks),
                "the city was replaced while it was being saved; run the backup again"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use kv_client::testing::FakeKv;
    use serde_json::{Value, json};

    use super::*;

    fn item(key: &str, value: &Value) -> ExportItem {
        serde_json::from_str(&json!({"key": key, "value": value}).to_string()).unwrap()
    }

    #[tokio::test]
    async fn a_backup_fails_only_if_it_has_missed_chunks_of_a_replaced_city() {
        let head = json!({"chunks": {"id": "a", "count": 2, "bytes": 2, "sha256": ""}});
        let mut city = CityKeys::default();
        city.add(&item(ZONES_CONFIG, &head));
        city.add(&item("zones_geometry:a:0", &json!("{")));
        assert!(city.has_chunks());
        let fake = FakeKv::start().await;
        fake.set(ZONES_CONFIG, &head);
        city.check(&fake.client()).await.unwrap();
        fake.set(ZONES_CONFIG, &json!({}));
        assert!(city.check(&fake.client()).await.is_err());
        city.add(&item("zones_geometry:a:1", &json!("}")));
        city.check(&fake.client()).await.unwrap();
    }
}
