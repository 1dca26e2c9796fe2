//! Passes a message on to a destination's next endpoint when one fails.

use std::time::Duration;

use clock::Clock;
use outbound::Reply;
use outbound::meaning::{Class, Meaning};

use crate::channels::{Channels, Failure, Message, storable};
use crate::model::routing::diagnostics::Diagnostics;

/// After this time an attempt tries no further endpoint. It is enough to pass a message on after one timeout.
const FAILOVER_TIME: Duration = Duration::from_secs(45);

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
    match result.as_ref().map(|reply| Meaning::of_write(reply.status).class) {
        Ok(Class::Gone) => Some(Fault::Gone),
        Err(Failure::Permanent(_)) => Some(Fault::Unusable),
        Ok(Class::Outage | Class::GatewayTimeout | Class::ResponseTimeout)
        | Err(Failure::Outage(_) | Failure::Timeout(_)) => Some(Fault::Unavailable),
        // An endpoint that was taken down often leaves a server behind that answers 404.
        Ok(Class::NotFound | Class::SlowRequest | Class::ServerError) | Err(_) => Some(Fault::Error),
        Ok(Class::Success | Class::SeeOther | Class::Blocked | Class::Conflict | Class::Rejected) => None,
    }
}

/// Sends a message to one of its destination's endpoints. If all fail, the mildest failure counts, so that only all of them
/// together pause or deactivate the destination. `diagnostics` gets each failure.
pub(super) async fn send_to_any(
    channels: &Channels,
    destination: &str,
    message: &mut Message,
    clock: &Clock,
    diagnostics: &mut Diagnostics,
) -> Result<Reply, Failure> {
    let (fields, urls): (Vec<_>, Vec<_>) = message.configuration.distinct_endpoints().into_iter().unzip();
    let begun = clock.timestamp();
    let mut failures = Vec::new();
    for index in channels.rotations.take_turn(destination, &urls, begun) {
        let now = clock.timestamp();
        if now.since(begun) > FAILOVER_TIME {
            // The endpoints that are left get the retry, whatever the others have answered.
            failures.push((Fault::Unavailable, Err(Failure::Timeout("no endpoint answered in time".to_owned()))));
            break;
        }
        message.configuration.endpoint.clone_from(&urls[index]);
        let result = channels.send(message, now).await;
        let fault = fault_of(&result);
        let failed_at = fault.map(|_| clock.timestamp());
        channels.rotations.record(destination, &urls, index, failed_at);
        let Some(fault) = fault else { return result };
        let why = match &result {
            Ok(reply) => format!("it answered {}", reply.status_text()),
            Err(failure) => storable(&failure.to_string()),
        };
        diagnostics.add(format!("configuration.{} failed: {why}", fields[index]));
        failures.push((fault, result));
    }
    let mildest = failures.into_iter().min_by_key(|(fault, _)| *fault);
    mildest.expect("a destination has an endpoint").1
}
