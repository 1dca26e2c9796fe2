//! Open connections, kept for the next message to the same receiver.

use std::fmt;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use api_common::checks::hash_of;
use lru::LruCache;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;

use super::failure::Failure;
use super::message::Message;

/// How long a connection is kept. That closes those of deleted destinations, and picks up changed addresses and partitions.
/// It is short because NAT gateways drop idle connections after a few minutes, without telling either side.
const LIFETIME: Duration = Duration::from_mins(3);

/// Identifies a connection. Messages share one only if address, login and address policy are the same.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Key(String);

impl Key {
    /// `part` distinguishes the connections of one receiver.
    pub(super) fn new(message: &Message, part: &impl Serialize) -> Self {
        Self(hash_of(&(&message.configuration, message.creator, part)))
    }
}

struct Entry<T> {
    connection: Arc<OnceCell<Arc<T>>>,
    /// Removes the entry after [`LIFETIME`].
    _expiry: JoinSet<()>,
}

type Entries<T> = LruCache<Key, Entry<T>>;

/// Keeps the `MAX` most recently used connections. A connection closes when it has left the cache and its last attempt has ended.
pub(super) struct Cache<T, const MAX: usize>(Arc<Mutex<Entries<T>>>);

impl<T, const MAX: usize> Default for Cache<T, MAX> {
    fn default() -> Self {
        let capacity = NonZeroUsize::new(MAX).unwrap_or(NonZeroUsize::MIN);
        Self(Arc::new(Mutex::new(LruCache::new(capacity))))
    }
}

impl<T, const MAX: usize> Clone for Cache<T, MAX> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

/// Shows no connections, because they hold passwords.
impl<T, const MAX: usize> fmt::Debug for Cache<T, MAX> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Cache").finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static, const MAX: usize> Cache<T, MAX> {
    /// The cached connection, or else the one that `open` returns. Concurrent callers wait for the first one's.
    pub(super) async fn get_or_open(
        &self,
        key: &Key,
        open: impl Future<Output = Result<T, Failure>>,
    ) -> Result<Arc<T>, Failure> {
        let cell = Arc::clone(&self.0.lock().get_or_insert_ref(key, || self.entry(key)).connection);
        let opened = cell.get_or_try_init(|| async { open.await.map(Arc::new) }).await;
        opened.cloned()
    }

    /// Forgets a connection, so that the next attempt opens a new one.
    pub(super) fn remove(&self, key: &Key) {
        self.0.lock().pop(key);
    }

    fn entry(&self, key: &Key) -> Entry<T> {
        let (entries, key, mut expiry) = (Arc::downgrade(&self.0), key.clone(), JoinSet::new());
        expiry.spawn(async move {
            tokio::time::sleep(LIFETIME).await;
            if let Some(entries) = entries.upgrade() {
                entries.lock().pop(&key);
            }
        });
        Entry { connection: Arc::default(), _expiry: expiry }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_are_kept_until_they_are_removed_or_displaced() {
        let cache = Cache::<u8, 2>::default();
        let key = |name: &str| Key(name.to_owned());
        let get = async |name: &str, new: u8| *cache.get_or_open(&key(name), async { Ok(new) }).await.unwrap();
        assert_eq!([get("a", 1).await, get("a", 2).await, get("b", 3).await], [1, 1, 3]);
        cache.remove(&key("b"));
        let down = async { Err(Failure::Outage("down".to_owned())) };
        cache.get_or_open(&key("b"), down).await.unwrap_err();
        assert_eq!([get("b", 4).await, get("c", 5).await, get("a", 6).await], [4, 5, 6]);
    }
}
