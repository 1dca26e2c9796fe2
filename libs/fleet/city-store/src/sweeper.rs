//! Removes the chunks of former cities and of writes that failed.
//!
//! A set of chunks that neither `zones_config` nor `zones_fallback` refers to is in one of two states, which its id tells apart:
//! - Its writer's CAS may still succeed. Only time tells a crashed writer from a slow one, so it is kept for long.
//! - That CAS has happened or will fail. It is kept briefly for readers, who start again if they are slower than that.
//!
//! Times are measured by the sweeper's own clock from when it first saw the set unused. Any number of sweepers may run.

use std::collections::HashMap;
use std::time::Duration;

use domain::keys::{BACKUP_RUNNING, ZONES_CONFIG, ZONES_FALLBACK, ZONES_GEOMETRY_PREFIX};
use futures_util::future::BoxFuture;
use kv_client::{Kv, KvError, RESTORE_UNFINISHED, key_of, op};
use serde::de::IgnoredAny;
use tokio::time::Instant;

use crate::chunks::{Chunks, SetId};
use crate::source::Source;

/// How long a set is kept that may still become the city.
const WRITER_GRACE: Duration = Duration::from_mins(10);

/// How long the set of a former city is kept.
const READER_GRACE: Duration = Duration::from_secs(30);

/// With more former sets than this, none is kept for readers. Otherwise a script that stores cities in a loop would fill the disks.
const FORMER_MAX: usize = 4;

/// Maximum number of sets that one sweep looks at.
const SETS_MAX: usize = 256;

/// Chunks that are deleted in one request.
const PAGE: usize = 4;

/// Remembers since when each set is unused.
#[derive(Debug, Default)]
pub struct Sweeper {
    unused_since: HashMap<SetId, Instant>,
}

/// The result of a sweep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Swept {
    /// Sets that were removed.
    pub removed: usize,
    /// Unused sets that a later sweep has to look at again.
    pub waiting: usize,
}

impl Sweeper {
    /// Removes the sets that have been unused for long enough at `now`. Nothing is removed during a backup or a restore.
    ///
    /// # Errors
    /// When the KV does not respond. A later sweep removes the rest.
    pub fn sweep<'a>(&'a mut self, kv: &'a Kv, now: Instant) -> BoxFuture<'a, Result<Swept, KvError>> {
        Box::pin(async move {
            let mut removed = 0;
            for set in self.due(kv, now).await? {
                if kv.read(BACKUP_RUNNING).await?.is_some() || kv.read(RESTORE_UNFINISHED).await?.is_some() {
                    break;
                }
                remove_set(kv, &set).await?;
                self.unused_since.remove(&set);
                removed += 1;
            }
            let waiting = self.unused_since.len();
            Ok(Swept { removed, waiting })
        })
    }

    async fn due(&mut self, kv: &Kv, now: Instant) -> Result<Vec<SetId>, KvError> {
        // The heads are read after the sets. So the version that a listed set is to replace is not newer than the one read here.
        let mut sets = list_sets(kv).await?;
        let (head, fallback) = (kv.read(ZONES_CONFIG).await?, kv.read(ZONES_FALLBACK).await?);
        for used in head.iter().chain(&fallback).filter_map(|found| Chunks::of_head(&found.value)) {
            sets.retain(|set| *set != used.id);
        }
        self.unused_since.retain(|set, _| sets.contains(set));

        let is_pending = |set: &SetId| set.may_become_current(head.as_ref().map(|found| &found.version));
        let has_too_many = sets.iter().filter(|set| !is_pending(set)).count() > FORMER_MAX;
        sets.retain(|set| {
            let unused = now.duration_since(*self.unused_since.entry(set.clone()).or_insert(now));
            if is_pending(set) { unused >= WRITER_GRACE } else { has_too_many || unused >= READER_GRACE }
        });
        Ok(sets)
    }
}

/// A scan returns values too, so this reads only the first key of each set.
async fn list_sets(kv: &Kv) -> Result<Vec<SetId>, KvError> {
    let (mut sets, mut after) = (Vec::new(), None);
    for _ in 0..SETS_MAX {
        let page = kv.scan::<IgnoredAny>(ZONES_GEOMETRY_PREFIX, after.as_deref(), 1, false).await?;
        after = match page.items.first().map(|item| (key_of(item), SetId::of_key(key_of(item)))) {
            Some((key, Some(set))) => {
                let past_set = format!("{}~", set.prefix()).max(key.to_owned());
                sets.push(set);
                Some(past_set)
            }
            Some((foreign, None)) => Some(foreign.to_owned()),
            None => page.next,
        };
        if after.is_none() {
            break;
        }
    }
    sets.dedup();
    Ok(sets)
}

/// Deletes all chunks of `set`.
pub(crate) async fn remove_set(kv: &Kv, set: &SetId) -> Result<(), KvError> {
    let (prefix, mut after) = (set.prefix(), None);
    loop {
        let page = kv.scan::<IgnoredAny>(&prefix, after.as_deref(), PAGE, false).await?;
        let deletes = page.items.iter().map(|item| op::delete(key_of(item))).collect();
        for result in kv.batch(deletes, false).await? {
            result.check()?;
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}
