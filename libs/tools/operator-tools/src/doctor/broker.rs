//! Checks that the broker accepts messages. During an alarm its port stays open, and all services stay ready.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::Command;

use futures_util::future::join_all;
use http_client::Credentials;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use service::tasks::BROKER_BLOCKED;

use super::finding::Finding;
use super::location::Location;
use super::machine::{Container, stdout_of};
use super::services::{PROBE_TIMEOUT, Ready, is_healthy};
use crate::gateway::Gateway;

const ALARM_ADVICE: &str = "it accepts no messages, which delays orders: give it more memory (RABBIT_MEMORY in Compose) or disk space, \
                            or empty its longest queue (`rabbitmqctl list_queues`)";
/// The arguments of `docker exec` that list the alarms, with a timeout in seconds.
const LIST_ALARMS: [&str; 5] = ["rabbitmq-diagnostics", "alarms", "--quiet", "--timeout", "10"];

/// The part of a gateway's `GET /cluster` that names all gateways.
#[derive(Deserialize)]
struct Cluster {
    lb: LbSource,
}

#[derive(Deserialize)]
struct LbSource {
    says: LbCounters,
}

#[derive(Deserialize)]
struct LbCounters {
    backends: BTreeMap<SocketAddr, IgnoredAny>,
}

/// The check of a gateway that shows the outcome of its last notification.
pub(super) const NOTIFICATIONS_CHECK: &str = "hints";

/// Queries the broker's container, or else the gateways. Each gateway knows only the outcome of its own last notification.
pub(super) async fn examine(
    location: Location<'_>,
    running: &[(&str, u16)],
    containers: &[Container],
    credentials: &Credentials,
) -> Option<Finding> {
    if let Some(broker) = containers.iter().find(|container| container.service == "rabbitmq") {
        return is_healthy(&broker.status).then(|| alarms(broker))?;
    }
    let (name, port) = running.iter().find(|(name, _)| *name == "gateway")?;
    let urls = gateway_urls(location, location.url(name, *port), credentials).await;
    let responses = join_all(urls.iter().map(|url| get::<Ready>(url, "/ready", credentials))).await;
    let errors = responses.iter().flatten().filter_map(|ready| ready.error_of(NOTIFICATIONS_CHECK));
    let (error, code) = errors.max_by_key(|(_, code)| *code == Some(BROKER_BLOCKED))?;
    let found = format!("a gateway's last notification failed: {error}");
    Some(if code == Some(BROKER_BLOCKED) {
        let advice = format!("{ALARM_ADVICE}. After the alarm, this stays until that gateway's next order");
        Finding::ill("rabbitmq", found, advice)
    } else {
        Finding::hint("rabbitmq", found, "the system keeps working, with more latency; look at the broker's log")
    })
}

/// The `first` gateway, and those that lb knows.
async fn gateway_urls(location: Location<'_>, first: String, credentials: &Credentials) -> BTreeSet<String> {
    let cluster = get::<Cluster>(&first, "/cluster", credentials).await;
    let addresses = cluster.into_iter().flat_map(|cluster| cluster.lb.says.backends.into_keys());
    let url = |address: SocketAddr| match location {
        Location::Host(_) => location.url("gateway", address.port()),
        Location::Compose => format!("http://{address}"),
    };
    addresses.map(url).chain([first]).collect()
}

/// A gateway that does not respond says nothing about the broker.
async fn get<T: DeserializeOwned>(url: &str, path: &str, credentials: &Credentials) -> Option<T> {
    let gateway = Gateway::new(url, credentials).ok()?;
    gateway.with_timeout(PROBE_TIMEOUT).get(path).await.ok()
}

fn alarms(broker: &Container) -> Option<Finding> {
    let Some(output) = stdout_of(Command::new("docker").args(["exec", &broker.name]).args(LIST_ALARMS)) else {
        let advice = format!("try `docker exec {} {}`", broker.name, LIST_ALARMS.join(" "));
        return Some(Finding::hint("rabbitmq", "its alarms were not checked", advice));
    };
    let alarms: Vec<_> = output.lines().filter(|line| line.contains("alarm on node")).collect();
    (!alarms.is_empty()).then(|| Finding::ill("rabbitmq", alarms.join("; "), ALARM_ADVICE))
}
