//! Polls the city in the KV: the *head* (`zones_config`), or while that is unusable the *fallback*, a copy of the last good head.

use std::sync::Arc;

use domain::keys::{ZONES_CONFIG, ZONES_FALLBACK, ZONES_GEOMETRY_PREFIX};
use domain::zones::ZonesConfig;
use futures_util::future::BoxFuture;
use kv_client::KvError;

use crate::head::Head;
use crate::load::{self, CachedCities, LoadResult, Loaded};
use crate::snapshot::{Origin, Snapshot};
use crate::source::Source;
use crate::work::Size;

/// One program's cached city. While nothing changes, a refresh is one read and a comparison of versions.
#[derive(Debug)]
pub struct Follower {
    snapshot: Snapshot,
    /// The city in use. `snapshot` takes it over once its zones in force are prepared.
    used: Loaded,
    /// A city that this program has stored itself, and expects to read next.
    expected: Option<Loaded>,
    head: Option<LoadResult>,
    fallback: Option<LoadResult>,
    copy: FallbackCopy,
}

/// Whether the fallback is known to equal the head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FallbackCopy {
    Due,
    Failing,
    Done,
}

impl Follower {
    /// A follower that has read nothing. `default` is used if the KV turns out to have no city.
    #[must_use]
    pub fn new(default: ZonesConfig) -> Self {
        let used = Loaded { head: Arc::new(Head::whole(&default)), city: Arc::new(default) };
        Self {
            snapshot: Snapshot {
                city: Arc::clone(&used.city),
                in_force: Arc::clone(&used.city),
                tag: used.head.tag.clone(),
                origin: Origin::Unknown,
                version: None,
                problem: None,
            },
            used,
            expected: None,
            head: None,
            fallback: None,
            copy: FallbackCopy::Due,
        }
    }

    /// The result of the last refresh.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Reads the city, and selects its zones in force at `now`, Unix seconds. A new problem is logged.
    ///
    /// # Errors
    /// When the KV does not respond. The former city stays, and its zones in force still follow the time.
    pub fn refresh<'a>(&'a mut self, source: &'a dyn Source, now: f64) -> BoxFuture<'a, Result<(), KvError>> {
        Box::pin(async move {
            let origin = self.read(source).await;
            self.select_in_force(now).await;
            self.publish(origin?);
            Ok(())
        })
    }

    /// Caches a city that [`store`](crate::store) has returned, so that the next refresh need not load it.
    pub fn expect(&mut self, stored: Loaded) {
        self.expected = Some(stored);
    }

    /// Makes a refresh verify the chunks again, unless that was done a moment ago. The head's version does not show their loss.
    pub fn doubt_chunks(&mut self) {
        if let Some(head) = &mut self.head {
            head.needs_recheck = head.outcome.is_ok();
        }
    }

    /// Makes the default the last good city if there is none, so that programs with another default use this one.
    ///
    /// # Errors
    /// When the KV does not respond.
    pub async fn share_default(&self, source: &dyn Source) -> Result<(), KvError> {
        if self.snapshot.origin == Origin::Default {
            source.swap(ZONES_FALLBACK, None, &self.used.head.value).await?;
        }
        Ok(())
    }

    async fn read(&mut self, source: &dyn Source) -> Result<Origin, KvError> {
        let head = self.read_head(source).await?;
        if head.as_ref().map(|head| &head.version) != self.head.as_ref().map(|head| &head.version) {
            self.copy = FallbackCopy::Due;
        }
        self.head = head;
        if let Some(loaded) = usable(self.head.as_ref()) {
            (self.used, self.expected, self.fallback) = (loaded, None, None);
            self.update_fallback(source).await;
            return Ok(Origin::Stored);
        }
        // The fallback may be newer than the city in use: another program may have seen one that this one has missed.
        self.fallback = self.read_fallback(source).await?;
        if let Some(loaded) = usable(self.fallback.as_ref()) {
            self.used = loaded;
            return Ok(Origin::LastGood);
        }
        if matches!(self.snapshot.origin, Origin::Stored | Origin::LastGood) {
            return Ok(Origin::LastGood);
        }
        let has_another_city = match &self.head {
            _ if self.fallback.is_some() => true,
            Some(head) => head.has_bad_chunks(),
            // Chunks without a head: the first city is being stored.
            None => source.has_keys(ZONES_GEOMETRY_PREFIX).await?,
        };
        Ok(if has_another_city { Origin::Unknown } else { Origin::Default })
    }

    async fn read_head(&self, source: &dyn Source) -> Result<Option<LoadResult>, KvError> {
        let (trusted, parsed) = (self.expected.as_ref(), &self.used);
        load::read(source, ZONES_CONFIG, self.head.as_ref(), CachedCities { trusted, parsed }).await
    }

    /// Usually the fallback is the city in use, and then its chunks do not matter.
    async fn read_fallback(&self, source: &dyn Source) -> Result<Option<LoadResult>, KvError> {
        let (trusted, parsed) = (Some(&self.used), &self.used);
        load::read(source, ZONES_FALLBACK, self.fallback.as_ref(), CachedCities { trusted, parsed }).await
    }

    /// A failure does not keep the city from being used. The next refresh tries again.
    async fn update_fallback(&mut self, source: &dyn Source) {
        if self.copy == FallbackCopy::Done {
            return;
        }
        match self.copy_head(source).await {
            Ok(true) => self.copy = FallbackCopy::Done,
            Ok(false) => {}
            Err(error) => {
                if std::mem::replace(&mut self.copy, FallbackCopy::Failing) == FallbackCopy::Due {
                    tracing::warn!(%error, "{ZONES_FALLBACK} could not be written; retrying");
                }
            }
        }
    }

    /// Returns whether the fallback equals the head now.
    async fn copy_head(&self, source: &dyn Source) -> Result<bool, KvError> {
        let fallback = source.read(ZONES_FALLBACK).await?;
        let copy = fallback.as_ref().and_then(|found| Head::parse(&found.value).ok());
        if copy.is_some_and(|copy| copy.tag == self.used.head.tag) {
            return Ok(true);
        }
        // The head is confirmed after the fallback was read, so a slow follower cannot replace a newer fallback.
        let current = source.read(ZONES_CONFIG).await?.map(|found| found.version);
        if current.as_ref() != self.head.as_ref().map(|head| &head.version) {
            return Ok(false);
        }
        let expected = fallback.as_ref().map(|found| &found.version);
        source.swap(ZONES_FALLBACK, expected, &self.used.head.value).await
    }

    async fn select_in_force(&mut self, now: f64) {
        let mut next = self.snapshot.clone();
        if !Arc::ptr_eq(&next.city, &self.used.city) {
            next.city = Arc::clone(&self.used.city);
            next.in_force = Arc::clone(&self.used.city);
            next.tag = self.used.head.tag.clone();
        }
        let (unselected, former) = (next.clone(), Arc::clone(&self.snapshot.in_force));
        let selected = Size::of(&next.city).run(move || {
            let in_force = unselected.in_force_at(now);
            if !Arc::ptr_eq(&in_force, &former) {
                in_force.no_fly.prepare();
            }
            in_force
        });
        // If the selection has panicked, all zones are avoided.
        next.in_force = selected.await.unwrap_or_else(|_| Arc::clone(&next.city));
        self.snapshot = next;
    }

    fn publish(&mut self, origin: Origin) {
        let problem = self.head.as_ref().and_then(|head| head.outcome.as_ref().err()).cloned();
        let is_new = problem != self.snapshot.problem;
        self.snapshot.origin = origin;
        self.snapshot.version = self.head.as_ref().map(|head| head.version.clone());
        self.snapshot.problem = problem;
        match self.snapshot.problem_text() {
            Some(text) if is_new => tracing::warn!("{text}"),
            None if is_new => tracing::info!("the unusable {ZONES_CONFIG} is gone"),
            _ => {}
        }
    }
}

fn usable(result: Option<&LoadResult>) -> Option<Loaded> {
    result?.outcome.as_ref().ok().cloned()
}
