//! Checks that the broker accepts messages. During an alarm its port stays open, and all services stay ready.

use std::process::Command;

use http_client::Credentials;

use super::finding::Finding;
use super::machine::{Container, stdout_of};
use super::place::Place;
use super::services::{ASK_TIMEOUT, Ready, is_well};
use crate::gateway::Gateway;

const ALARM_ADVICE: &str = "it accepts no messages, which delays orders: give it more memory (RABBIT_MEMORY) or disk space, \
                            or empty its longest queue (`rabbitmqctl list_queues`)";
/// The arguments of `docker exec` that list the alarms, with a timeout in seconds.
const LIST_ALARMS: [&str; 5] = ["rabbitmq-diagnostics", "alarms", "--quiet", "--timeout", "10"];

/// Queries the broker's container, or else a gateway, which knows how its last notification fared.
pub(super) async fn examine(
    place: Place<'_>,
    running: &[(&str, u16)],
    containers: &[Container],
    credentials: &Credentials,
) -> Option<Finding> {
    if let Some(broker) = containers.iter().find(|container| container.service == "rabbitmq") {
        return is_well(&broker.status).then(|| alarms(broker))?;
    }
    let (name, port) = running.iter().find(|(name, _)| *name == "gateway")?;
    let gateway = Gateway::with_credentials(&place.url(name, *port), credentials).ok()?;
    // A gateway that fails here has a finding of its own.
    let ready: Ready = gateway.with_timeout(ASK_TIMEOUT).get("/ready").await.ok()?;
    let error = ready.error_of("hints")?;
    let found = format!("a gateway's last notification failed: {error}");
    Some(if error.contains(bus::BLOCKED_REASON) {
        Finding::ill("rabbitmq", found, ALARM_ADVICE)
    } else {
        Finding::hint(
            "rabbitmq",
            found,
            "the system keeps working, with more latency; look at the broker's log",
        )
    })
}

fn alarms(broker: &Container) -> Option<Finding> {
    let Some(output) = stdout_of(Command::new("docker").args(["exec", &broker.name]).args(LIST_ALARMS)) else {
        let advice = format!("try `docker exec {} {}`", broker.name, LIST_ALARMS.join(" "));
        return Some(Finding::hint("rabbitmq", "its alarms were not checked", advice));
    };
    let alarms: Vec<_> = output.lines().filter(|line| line.contains("alarm on node")).collect();
    (!alarms.is_empty()).then(|| Finding::ill("rabbitmq", alarms.join("; "), ALARM_ADVICE))
}
