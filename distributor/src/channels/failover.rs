//! Spreads the messages of a destination over its endpoints, and passes a message on when one of them fails.
//!
//! Each process keeps its own record of failed endpoints. It only decides which one is tried first, so losing it loses no message.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clock::{Clock, Timestamp};
use lru::LruCache;
use outbound::Reply;

use super::{Channels, Failure, Message, storable};
use crate::model::diagnostics::Diagnostics;

/// Most destinations whose rotation is remembered.
const ROTATIONS_MAX: NonZeroUsize = NonZeroUsize::new(10_000).unwrap();
/// How long an endpoint that has failed is tried last.
const AVOIDED_FOR: Duration = Duration::from_secs(30);
/// After this time an attempt tries no further endpoint. It is enough to pass a message on after one timeout.
const FAILOVER_TIME: Duration = Duration::from_secs(45);

/// The rotations by destination. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Rotations(Arc<Mutex<LruCache<String, Rotation>>>);

impl Default for Rotations {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(LruCache::sparse(ROTATIONS_MAX))))
    }
}

impl Rotations {
    /// Starts a new rotation if the destination's endpoints have changed.
    fn with<T>(&self, destination: &str, urls: &[String], work: impl FnOnce(&mut Rotation) -> T) -> T {
        // No panic can leave a rotation half changed.
        let mut rotations = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let rotation = rotations.get_or_insert_mut(destination.to_owned(), || Rotation::new(urls));
        if rotation.urls != urls {
            *rotation = Rotation::new(urls);
        }
        work(rotation)
    }
}

/// Whose turn it is among the endpoints of one destination.
#[derive(Debug)]
struct Rotation {
    urls: Vec<String>,
    /// For each URL that has failed: until when it is tried last.
    avoided_until: Vec<Option<Timestamp>>,
    next: usize,
}

impl Rotation {
    fn new(urls: &[String]) -> Self {
        Self {
            urls: urls.to_vec(),
            avoided_until: vec![None; urls.len()],
            next: 0,
        }
    }

    /// The indexes of the URLs, in the order in which a message tries them.
    fn take_turn(&mut self, now: Timestamp) -> Vec<usize> {
        let count = self.urls.len();
        let mut order: Vec<usize> = (0..count).map(|step| (self.next + step) % count).collect();
        order.sort_by_key(|index| self.avoided_until[*index].filter(|until| *until > now));
        self.next = order[0] + 1;
        if let Some(until) = &mut self.avoided_until[order[0]] {
            // Only this message finds out whether the endpoint is back.
            *until = now + AVOIDED_FOR;
        }
        order
    }
}

/// How an endpoint has failed, from the mildest consequence for the destination to the hardest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    Error,
    Unavailable,
    Unusable,
    Gone,
}

/// None if the result is final: another endpoint of the same receiver would decide likewise.
fn fault_of(result: &Result<Reply, Failure>) -> Option<Fault> {
    match result.as_ref().map(|reply| reply.status.as_u16()) {
        Ok(410) => Some(Fault::Gone),
        Err(Failure::Permanent(_)) => Some(Fault::Unusable),
        Ok(429 | 502..=504) | Err(Failure::Outage(_) | Failure::Timeout(_)) => Some(Fault::Unavailable),
        // An endpoint that was taken down often leaves a server behind that answers 404.
        Ok(404 | 408 | 500..) | Err(_) => Some(Fault::Error),
        Ok(_) => None,
    }
}

impl Channels {
    /// Sends a message to one of its destination's endpoints. If all fail, the mildest failure counts, so that only all of them
    /// together pause or deactivate the destination. `diagnostics` gets each failure.
    pub(crate) async fn send_to_any(
        &self,
        destination: &str,
        message: &mut Message,
        clock: &Clock,
        diagnostics: &mut Diagnostics,
    ) -> Result<Reply, Failure> {
        let (fields, urls): (Vec<_>, Vec<_>) = message.configuration.distinct_endpoints().into_iter().unzip();
        let begun = clock.timestamp();
        let mut failures = Vec::new();
        for index in self.rotations.with(destination, &urls, |each| each.take_turn(begun)) {
            let now = clock.timestamp();
            if now.since(begun) > FAILOVER_TIME {
                // The endpoints that are left get the retry, whatever the others have answered.
                failures.push((
                    Fault::Unavailable,
                    Err(Failure::Timeout("no endpoint answered in time".to_owned())),
                ));
                break;
            }
            message.configuration.endpoint.clone_from(&urls[index]);
            let result = self.send(message, now).await;
            let fault = fault_of(&result);
            let until = fault.map(|_| clock.timestamp() + AVOIDED_FOR);
            self.rotations
                .with(destination, &urls, |each| each.avoided_until[index] = until);
            let Some(fault) = fault else { return result };
            let why = match &result {
                Ok(reply) => format!("it answered {}", reply.status),
                Err(failure) => storable(&failure.to_string()),
            };
            diagnostics.add(format!("configuration.{} failed: {why}", fields[index]));
            failures.push((fault, result));
        }
        let mildest = failures.into_iter().min_by_key(|(fault, _)| *fault);
        mildest.expect("a destination has an endpoint").1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_others_share_the_load_of_a_failed_endpoint_until_one_message_probes_it() {
        let mut rotation = Rotation::new(&["a", "b", "c"].map(str::to_owned));
        let (start, later) = (Timestamp::EPOCH, Timestamp::EPOCH + AVOIDED_FOR);
        let firsts = |rotation: &mut Rotation, now| [(); 6].map(|()| rotation.take_turn(now)[0]);
        assert_eq!(firsts(&mut rotation, start), [0, 1, 2, 0, 1, 2]);
        rotation.avoided_until[1] = Some(later);
        assert_eq!(firsts(&mut rotation, start), [0, 2, 0, 2, 0, 2]);
        assert_eq!(firsts(&mut rotation, later), [0, 1, 2, 0, 2, 0]);
        assert_eq!(rotation.take_turn(later), [2, 0, 1], "it is still the last resort");
    }
}
