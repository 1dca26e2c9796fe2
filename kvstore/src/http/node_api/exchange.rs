//! `POST /internal/exchange`: a coordinator's batch of Paxos requests. Every replicated get, put and CAS reaches the node here.

use axum::response::Response;
use register::duplicates::{MessageId, withhold_rejection};
use register::{Envelope, EnvelopeReply, HlcTime, Reply};
use service::http::ApiError;

use super::admission::{admit, rejection, write_error};
use super::identity::Addressed;
use super::limits::{MAX_ENVELOPE_REQUESTS, MAX_REPLY_BYTES};
use super::wire::{Body, check_key, decode, encode, read_body, with_commit};

pub(in crate::http) async fn exchange(Addressed(node): Addressed, body: Body) -> Result<Response, ApiError> {
    let body = read_body(body)?;
    let envelope: Envelope = decode(&body)?;
    let has_writes = envelope.requests.iter().any(|(_, request)| !request.is_read());
    let id = has_writes.then(|| MessageId::new(envelope.clock, crc32fast::hash(&body)));
    drop(body);
    let count = envelope.requests.len();
    if count > MAX_ENVELOPE_REQUESTS {
        let detail = format!("requests: {count} in one message; at most {MAX_ENVELOPE_REQUESTS} are allowed");
        return Err(ApiError::too_large(detail));
    }
    for (key, _) in &envelope.requests {
        check_key(key)?;
    }
    let latest = envelope.requests.iter().map(|(_, request)| request.newest()).fold(envelope.clock, HlcTime::max);
    let store = node.store();
    let before = store.progress();
    let may_be_duplicate =
        |is_recorded| id.is_some_and(|id| node.deliveries().may_be_duplicate(id, is_recorded, before.standing));
    let admitted = admit(&node, envelope.sender, envelope.epoch, envelope.clock, latest).await;
    admitted.map_err(|error| error.with("duplicate", may_be_duplicate(false)))?;
    if let Some(id) = id {
        node.deliveries().record(id);
    }

    // Reads do not wait for the writer. `is_read` remembers where their responses belong.
    let is_read: Vec<bool> = envelope.requests.iter().map(|(_, request)| request.is_read()).collect();
    let mut writes = envelope.requests;
    let reads: Vec<_> = writes.extract_if(.., |(_, request)| request.is_read()).collect();
    let read = async { if reads.is_empty() { Ok(Vec::new()) } else { store.read(envelope.epoch, &reads).await } };
    let write = async { if writes.is_empty() { Ok(Vec::new()) } else { store.decide(envelope.epoch, writes).await } };
    let (held, decided) = tokio::join!(read, write);
    let decided = decided.map_err(|error| write_error(&node, &error).with("duplicate", may_be_duplicate(true)))?;
    let held = match held {
        Ok(held) => held,
        Err(error) if decided.is_empty() => return Err(rejection(&node, &error.into())),
        // The writes were done, so the message must not be reported as rejected.
        Err(error) => vec![Reply::Failed { reason: error.to_string() }; reads.len()],
    };
    let mut held = held.into_iter();
    let mut decided = decided.into_iter().map(|reply| withhold_rejection(reply, || may_be_duplicate(true)));
    let replies = is_read.iter().map_while(|is_read| if *is_read { held.next() } else { decided.next() });
    let replies: Vec<Reply> = limit_size(replies).collect();
    debug_assert_eq!(replies.len(), count, "one reply per request");
    let progress = store.progress();
    let response = encode(&EnvelopeReply {
        clock: store.clock().read(),
        incarnation: progress.incarnation,
        commit: progress.commit,
        floor: progress.floor,
        standing: progress.standing,
        replies,
    });
    if has_writes { with_commit(&before, response) } else { response }
}

/// Replaces states by [`Reply::Failed`] once a response has grown to [`MAX_REPLY_BYTES`].
fn limit_size(replies: impl Iterator<Item = Reply>) -> impl Iterator<Item = Reply> {
    let mut bytes = 0;
    replies.map(move |reply| {
        let (Reply::Holds(held) | Reply::Promised(held)) = &reply else {
            return reply;
        };
        let size = held.state.as_ref().map_or(0, register::State::size_bytes);
        if bytes + size > MAX_REPLY_BYTES {
            return Reply::Failed {
                reason: format!(
                    "the response would be larger than {MAX_REPLY_BYTES} bytes; send fewer requests per message"
                ),
            };
        }
        bytes += size;
        reply
    })
}

#[cfg(test)]
mod tests {
    use register::message::Held;
    use register::{Ballot, State as RegisterState};

    use super::*;

    #[test]
    fn responses_are_bounded_and_small_replies_still_pass() {
        let state = RegisterState {
            value: Some("x".repeat(MAX_REPLY_BYTES / 2 - 1_024).into()),
            version: Ballot::ZERO,
            fence: 0,
            expires_at_ms: None,
            lineage: register::Lineage::default(),
        };
        let held = Held { accepted: Ballot::ZERO, state: Some(state), promised: Ballot::ZERO, floor: Ballot::ZERO };
        let replies = vec![
            Reply::Holds(held.clone()),
            Reply::Promised(held.clone()),
            Reply::Holds(held),
            Reply::Accepted { reserved: true },
        ];
        let bounded: Vec<Reply> = limit_size(replies.into_iter()).collect();
        assert!(matches!(
            bounded[..],
            [Reply::Holds(_), Reply::Promised(_), Reply::Failed { .. }, Reply::Accepted { reserved: true }]
        ));
    }
}
