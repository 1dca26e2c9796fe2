//! Checks the services: which ones listen, which are ready, and which only wait for another one.
//!
//! Each service is probed at its published port, which is the same with compose.yml and with `dronedispatch up`. For
//! ports that containers do not publish, Docker's health checks are used. Inside a container, the others are
//! probed by name.

use std::collections::BTreeSet;
use std::time::Duration;

use http_client::{Credentials, Error};
use kv_api::check_codes::{CLOCK_AHEAD, DISK_HANGING};
use serde::Deserialize;
use serde_json::Value;
use service::tasks::RESTORE_ONLY_HEADER;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::finding::Finding;
use super::location::Location;
use super::machine::Container;
use super::scope::{self, Scope};
use super::{clock, nodes};
use crate::gateway;
use crate::ports::{self, Port};

/// The timeout of one probe.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// RabbitMQ's port in its container.
const BROKER_PORT: u16 = 5_672;

/// A service and its dependencies.
struct Service {
    name: &'static str,
    port: Port,
    /// The services that it needs.
    needs: &'static [&'static str],
    advice: &'static str,
}

pub(super) const KVSTORES: [&str; 3] = ["kvstore_a", "kvstore_b", "kvstore_c"];

/// The second instances of kvfront and lb, which take over if the first one fails.
const STANDBYS: [&str; 2] = ["kvfront_2", "lb_2"];

/// Sorted so that each service comes after those it needs, because their problems explain its own.
const SERVICES: [Service; 10] = [
    Service { name: KVSTORES[0], port: ports::KVSTORES[0], needs: &[], advice: KVSTORE_ADVICE },
    Service { name: KVSTORES[1], port: ports::KVSTORES[1], needs: &[], advice: KVSTORE_ADVICE },
    Service { name: KVSTORES[2], port: ports::KVSTORES[2], needs: &[], advice: KVSTORE_ADVICE },
    Service {
        name: "kvfront",
        port: ports::KVFRONT,
        needs: &KVSTORES,
        advice: "compare its BACKENDS with where the kvstores or etcd listen, and look at its log",
    },
    Service {
        name: "gateway",
        port: ports::GATEWAY,
        needs: &["kvfront"],
        advice: "look at its log; lb sends requests to the others meanwhile",
    },
    Service {
        name: "lb",
        port: ports::LB,
        needs: &["gateway"],
        advice: "compare its TARGET_URL with where the gateways listen",
    },
    Service {
        name: "dispatcher",
        port: ports::DISPATCHER,
        needs: &["kvfront"],
        advice: "orders wait meanwhile and none is lost; look at its log",
    },
    Service {
        name: "drone",
        port: ports::DRONE,
        needs: &["kvfront"],
        advice: "drones stand still meanwhile; look at its log",
    },
    Service {
        name: "distributor",
        port: ports::DISTRIBUTOR,
        needs: &["kvfront"],
        advice: "webhooks wait meanwhile and none is lost; look at its log",
    },
    Service {
        name: "workflow",
        port: ports::WORKFLOW,
        needs: &[],
        advice: "workflows wait meanwhile and none is lost; look at its log",
    },
];

const KVSTORE_ADVICE: &str = "the KV tolerates one node being down; look at its log and its disk (docs/operations/operations.md, \"A node lost its disk\")";

/// The result of probing a service's `/ready`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ProbeResult {
    Ready,
    NotReady(Unready),
    /// It accepts only a restore, as the distributor and the workflow service do under `--kv-only`.
    RestoreOnly,
    /// Another program listens at its port.
    OtherProgram(String),
    /// Nothing listens at its port.
    NotListening,
    /// Something listens but does not respond.
    TimedOut,
}

/// The failing checks of a service that is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unready {
    reason: String,
    codes: Vec<String>,
}

impl Unready {
    fn has(&self, code: &str) -> bool {
        self.codes.iter().any(|own| own == code)
    }
}

impl ProbeResult {
    fn is_from_our_service(&self) -> bool {
        matches!(self, Self::Ready | Self::NotReady(_) | Self::RestoreOnly)
    }
}

/// The probe results of all services.
#[derive(Debug, Default)]
pub(super) struct Probes {
    results: Vec<(&'static str, u16, ProbeResult)>,
    containers: Vec<Container>,
    cluster: Option<Value>,
    pub(super) has_city: bool,
    is_in_compose: bool,
}

/// The body of `/ready`.
#[derive(Deserialize)]
pub(super) struct Ready {
    status: String,
    #[serde(default)]
    checks: std::collections::BTreeMap<String, Check>,
}

#[derive(Deserialize)]
struct Check {
    ok: bool,
    last_success_sec_ago: Option<f64>,
    error: Option<String>,
    code: Option<String>,
}

impl Probes {
    /// Probes all services.
    ///
    /// # Errors
    /// If the host cannot be part of a URL.
    pub(super) async fn run(location: Location<'_>, port_base: u16, credentials: &Credentials) -> anyhow::Result<Self> {
        let client = gateway::client(credentials, PROBE_TIMEOUT);
        let mut results = Vec::new();
        for service in &SERVICES {
            let port = location.port(service.port, port_base);
            results.push((service.name, port, probe(&client, location, service.name, port).await));
        }
        let kvfront = location.url("kvfront", location.port(ports::KVFRONT, port_base));
        let kvfront = gateway::Gateway::new(&kvfront, credentials)?;
        let cluster = nodes::fetch_cluster(&kvfront).await;
        Ok(Self {
            results,
            containers: Vec::new(),
            has_city: cluster.is_some() && scope::has_city(&kvfront).await,
            cluster,
            is_in_compose: location == Location::Compose,
        })
    }

    /// Adds the installation's containers, whose status stands in for the probe of a service without a published port.
    pub(super) fn add_containers(&mut self, containers: &[Container]) {
        let services = containers.iter().filter(|container| is_ours(&container.service));
        self.containers.extend(services.cloned());
    }

    /// A hint if kvfront runs but has not reported its nodes.
    pub(super) fn unchecked_nodes(&self) -> Option<Finding> {
        let advice = "with SECURE=1, set API_KEY to a key with the roles viewer and metrics";
        let is_unchecked = self.cluster.is_none()
            && self.results.iter().any(|(name, _, result)| *name == "kvfront" && *result == ProbeResult::Ready);
        is_unchecked.then(|| Finding::hint("cluster", "the nodes were not checked", advice))
    }

    /// The names and ports of the services that have responded.
    pub(super) fn running(&self) -> Vec<(&'static str, u16)> {
        let running = self.results.iter().filter(|(.., result)| result.is_from_our_service());
        running.map(|(name, port, _)| (*name, *port)).collect()
    }

    /// The KV runs alone if there is no trace of any other service.
    pub(super) fn scope(&self) -> Scope {
        let results = self.results.iter();
        let working =
            results.clone().filter(|(.., result)| matches!(result, ProbeResult::Ready | ProbeResult::NotReady(_)));
        let containers = self.containers.iter().map(|container| container.service.as_str());
        let found: Vec<_> = working.map(|(name, ..)| *name).chain(containers).collect();
        // Compose's list of containers and `--kv-only` show what the user has started, whatever the KV holds.
        let is_deliberate =
            !self.containers.is_empty() || results.clone().any(|(.., result)| *result == ProbeResult::RestoreOnly);
        if found.is_empty() || !found.into_iter().all(is_part_of_kv) {
            Scope::Full
        } else if self.has_city && !is_deliberate {
            Scope::StoppedFleet
        } else {
            Scope::KvAlone
        }
    }

    /// Whether a KV that runs alone has this service here. It can have any number of nodes, at any addresses.
    fn kv_has(&self, name: &str, port: u16) -> bool {
        if !KVSTORES.contains(&name) {
            return is_part_of_kv(name);
        }
        let running = self.running();
        let is_expected = match &self.cluster {
            Some(cluster) => nodes::has_local(cluster, name, port),
            // Without kvfront's status, assume the usual three nodes if more than one runs on this machine.
            None => running.iter().filter(|(name, _)| KVSTORES.contains(name)).count() > 1,
        };
        is_expected
            || running.contains(&(name, port))
            || self.containers.iter().any(|container| container.service == name)
    }

    /// A finding per service, and one per node that the cluster considers faulty.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let is_up =
            self.results.iter().any(|(_, _, result)| result.is_from_our_service() || *result == ProbeResult::TimedOut);
        let scope = self.scope();
        let mut findings = Vec::new();
        for (service, (name, port, result)) in SERVICES.iter().zip(&self.results) {
            if self.etcd().is_some() && KVSTORES.contains(name) {
                continue;
            }
            if self.is_decommissioned(name)
                && matches!(result, ProbeResult::NotListening | ProbeResult::OtherProgram(_))
            {
                continue;
            }
            if scope == Scope::KvAlone && !self.kv_has(name, *port) {
                continue;
            }
            findings.push(match result {
                ProbeResult::OtherProgram(what) => Finding::ill(
                    *name,
                    format!("port {port}: {what}"),
                    format!("stop the program that listens there, or move ours: {}", service.port_advice()),
                ),
                ProbeResult::Ready => Finding::ok(*name, format!("port {port}: ready")),
                ProbeResult::NotReady(unready) if unready.has(DISK_HANGING) => Finding::ill(
                    *name,
                    format!("port {port}: its disk hangs: {}", unready.reason),
                    nodes::SLOW_DISK_ADVICE,
                ),
                ProbeResult::NotReady(unready)
                    if unready.has(CLOCK_AHEAD) && self.cluster.iter().any(nodes::has_no_clock_ahead) =>
                {
                    Finding::ill(
                        *name,
                        format!("port {port}: not ready: it is slow, and requests reach it late"),
                        "check its network and its load",
                    )
                }
                ProbeResult::NotReady(unready) => {
                    let found = format!("port {port}: not ready: {}", unready.reason);
                    // Other services repeat kvfront's error.
                    let mut codes = unready.codes.iter().filter(|_| is_part_of_kv(name));
                    match codes.find_map(|code| clock::advice(code)) {
                        Some(advice) => Finding::ill(*name, found, advice),
                        None => self.ill(service, found, false),
                    }
                }
                ProbeResult::RestoreOnly => Finding::ill(
                    *name,
                    format!("port {port}: not ready: it only accepts a restore"),
                    "run `dronedispatch restore` to its end, then restart it without FOR_RESTORE",
                ),
                ProbeResult::TimedOut => self.ill(
                    service,
                    format!("port {port}: it accepts connections but does not respond: it hangs or is paused"),
                    false,
                ),
                ProbeResult::NotListening => self.absent(service, *port, is_up),
            });
        }
        findings.extend(self.containers.iter().filter(|container| container.service == "rabbitmq").map(broker));
        findings
            .extend(self.containers.iter().filter(|container| STANDBYS.contains(&&*container.service)).map(standby));
        findings.extend(self.nodes());
        findings.extend(scope.finding());
        if !is_up && self.containers.is_empty() {
            let advice = "`cargo run --release`, or `docker compose up -d --build`";
            findings.push(Finding::hint("system", "it is not running", advice));
        }
        findings
    }

    /// A finding for a port where nothing listens: the service is not running, or its container does not publish the
    /// port.
    fn absent(&self, service: &Service, port: u16, is_up: bool) -> Finding {
        let mut containers = self.containers.iter().filter(|container| container.service == service.name).peekable();
        if containers.peek().is_none() {
            let is_optional = service.name != KVSTORES[0]
                && KVSTORES.iter().chain(&["drone", "distributor", "workflow"]).any(|name| *name == service.name);
            return if is_optional && self.has_other_machines() {
                Finding::ok(service.name, "not on this machine")
            } else if is_up {
                self.ill(service, format!("port {port}: nothing is listening"), true)
            } else {
                Finding::ok(service.name, format!("port {port}: free"))
            };
        }
        let unhealthy: Vec<_> = containers.clone().filter(|container| !is_healthy(&container.status)).collect();
        match unhealthy.first() {
            Some(container) => {
                let found = format!("{}: {}", container.name, container.status);
                self.ill(service, found, has_exited(&container.status))
            }
            None => Finding::ok(
                service.name,
                containers
                    .map(|container| format!("{}: {}", container.name, container.status))
                    .collect::<Vec<_>>()
                    .join(", "),
            ),
        }
    }

    /// A finding for a service with a problem. If the cause is a service that it waits for, the advice is about that
    /// one.
    fn ill(&self, service: &Service, found: String, is_stopped: bool) -> Finding {
        let down: Vec<_> =
            service.needs.iter().filter(|name| self.is_down(name) && !self.is_decommissioned(name)).copied().collect();
        // A kvfront serves while one node is down.
        let is_explained =
            if service.name == "kvfront" { down.len() >= 2 && self.etcd().is_none() } else { !down.is_empty() };
        if is_explained {
            return Finding::ill(service.name, found, format!("it waits for {}: fix that first", down.join(" and ")));
        }
        let start = match (is_stopped, self.is_in_compose || !self.containers.is_empty()) {
            (true, true) => format!("start it (`docker compose start {}`); ", service.name),
            (true, false) => "start it; ".to_owned(),
            (false, _) => String::new(),
        };
        Finding::ill(service.name, found, format!("{start}{}", service.advice))
    }

    /// Whether the nodes are spread over machines. Each machine then runs only some of the services.
    fn has_other_machines(&self) -> bool {
        let nodes = self.cluster.iter().filter_map(|cluster| cluster["nodes"].as_array()).flatten();
        let hosts: BTreeSet<_> = nodes.filter_map(|node| Some(node["url"].as_str()?.rsplit_once(':')?.0)).collect();
        !self.is_in_compose && self.containers.is_empty() && hosts.len() > 1
    }

    /// Whether this is a kvstore that a change of the ring has removed, or is removing.
    fn is_decommissioned(&self, name: &str) -> bool {
        let is_decommissioned = |cluster| nodes::is_decommissioned(cluster, name);
        KVSTORES.contains(&name) && self.cluster.as_ref().is_some_and(is_decommissioned)
    }

    fn is_down(&self, name: &str) -> bool {
        let result = self
            .results
            .iter()
            .find(|(probed, ..)| *probed == name)
            .filter(|(_, port, _)| self.scope() != Scope::KvAlone || self.kv_has(name, *port))
            .map(|(_, _, result)| result);
        match result {
            Some(ProbeResult::Ready) | None => false,
            Some(ProbeResult::NotListening) => {
                let mut containers = self.containers.iter().filter(|container| container.service == name).peekable();
                // Several containers may run. One healthy container is enough.
                containers.peek().is_none() || !containers.any(|container| is_healthy(&container.status))
            }
            Some(_) => true,
        }
    }

    /// kvfront's status, if it runs on etcd.
    fn etcd(&self) -> Option<&Value> {
        self.cluster.as_ref().filter(|cluster| cluster["engine"] == "etcd")
    }

    /// Findings about the nodes, from kvfront's status.
    fn nodes(&self) -> Vec<Finding> {
        if let Some(cluster) = self.etcd() {
            return super::etcd::examine(cluster);
        }
        self.cluster.as_ref().map(nodes::examine).unwrap_or_default()
    }
}

impl Service {
    /// How to move the service to another port if a foreign program uses it.
    fn port_advice(&self) -> String {
        let up = "`dronedispatch up --port-base N` (PORT_BASE) all of them in one process";
        match self.port.variable {
            Some(variable) => format!("{variable}=N moves this port in containers, {up}"),
            None => format!("containers do not need this port; {up}"),
        }
    }
}

fn is_part_of_kv(service: &str) -> bool {
    KVSTORES.contains(&service) || ["kvfront", STANDBYS[0]].contains(&service)
}

fn is_ours(service: &str) -> bool {
    service == "rabbitmq" || STANDBYS.contains(&service) || SERVICES.iter().any(|known| known.name == service)
}

/// Whether Docker reports that a container has stopped. Like its health, that is read from the text of its status.
fn has_exited(status: &str) -> bool {
    status.contains("Exited")
}

/// Whether Docker reports that a container is healthy.
pub(super) fn is_healthy(status: &str) -> bool {
    status.starts_with("Up")
        && !status.contains("(unhealthy)")
        && !status.contains("(Paused)")
        && !status.contains("(health: starting)")
}

fn standby(container: &Container) -> Finding {
    let found = format!("{}: {}", container.name, container.status);
    standby_finding(&container.service, found, is_healthy(&container.status))
}

fn standby_finding(service: &str, found: String, is_healthy: bool) -> Finding {
    if is_healthy {
        Finding::ok(service, found)
    } else {
        Finding::ill(service, found, format!("the first one has no standby now; `docker compose restart {service}`"))
    }
}

fn broker(container: &Container) -> Finding {
    broker_finding(format!("{}: {}", container.name, container.status), is_healthy(&container.status))
}

/// No service needs the broker, so its absence is only a hint.
fn broker_finding(found: String, is_healthy: bool) -> Finding {
    if is_healthy {
        Finding::ok("rabbitmq", found)
    } else {
        Finding::hint("rabbitmq", found, "the system keeps working, with more latency; `docker compose start rabbitmq`")
    }
}

/// The broker and the second kvfront as a container sees them. On the host, Docker reports on them.
pub(super) async fn broker_and_standby_in_compose(scope: Scope, credentials: &Credentials) -> Vec<Finding> {
    let found =
        |port: u16, is_healthy: bool| format!("port {port}: {}", if is_healthy { "ready" } else { "not ready" });
    let client = gateway::client(credentials, PROBE_TIMEOUT);
    let port = Location::Compose.port(ports::KVFRONT, 0);
    let result = probe(&client, Location::Compose, STANDBYS[0], port).await;
    let is_ready = result == ProbeResult::Ready;
    let standby = standby_finding(STANDBYS[0], found(port, is_ready), is_ready);
    if scope == Scope::KvAlone {
        return (result != ProbeResult::NotListening).then_some(standby).into_iter().collect();
    }
    let connected = timeout(PROBE_TIMEOUT, TcpStream::connect(("rabbitmq", BROKER_PORT))).await;
    let listens = matches!(connected, Ok(Ok(_)));
    vec![broker_finding(found(BROKER_PORT, listens), listens), standby]
}

async fn probe(client: &http_client::Client, location: Location<'_>, service: &str, port: u16) -> ProbeResult {
    // A stopped container loses its DNS name. Without a network the lookup then hangs, which must not be reported as a hung service.
    if location == Location::Compose && !matches!(timeout(PROBE_TIMEOUT, lookup_host((service, port))).await, Ok(Ok(_)))
    {
        return ProbeResult::NotListening;
    }
    let base = location.url(service, port);
    let response = match client.get(format!("{base}/ready")).send().await {
        Ok(response) => response,
        Err(error) if error.is_handshake() => {
            return ProbeResult::NotReady(Unready { reason: error.to_string(), codes: Vec::new() });
        }
        Err(Error::Connect(_)) => return ProbeResult::NotListening,
        Err(Error::Timeout) => return ProbeResult::TimedOut,
        Err(_) => {
            return ProbeResult::OtherProgram(
                "something that does not speak HTTP listens there, or it needs TLS_CERT, TLS_KEY and TLS_CA".to_owned(),
            );
        }
    };
    let status = response.status();
    let ready = match response.bytes().await {
        Ok(body) => serde_json::from_slice::<Ready>(&body).ok(),
        Err(_) => None,
    };
    match ready {
        None => {
            ProbeResult::OtherProgram(format!("another program listens there (GET /ready was answered with {status})"))
        }
        Some(ready) if ready.status == "ready" => ProbeResult::Ready,
        Some(_) if ["distributor", "workflow"].contains(&service) && accepts_only_restore(client, &base).await => {
            ProbeResult::RestoreOnly
        }
        Some(ready) => ProbeResult::NotReady(ready.unready()),
    }
}

/// `/ready` shows this only to some API keys, but the API's rejections show it to every client.
async fn accepts_only_restore(client: &http_client::Client, base: &str) -> bool {
    let Ok(response) = client.get(format!("{base}/api/v1/health")).send().await else {
        return false;
    };
    response.headers().contains_key(RESTORE_ONLY_HEADER)
}

impl Ready {
    /// The error of a check's last round, with its code. A ready service can have one too.
    pub(super) fn error_of(&self, check: &str) -> Option<(&str, Option<&str>)> {
        let check = self.checks.get(check)?;
        Some((check.error.as_deref()?, check.code.as_deref()))
    }

    /// The checks that have an error or have stalled, and the reason.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        self.checks.iter().filter_map(|(name, check)| {
            let stalled = check.last_success_sec_ago.filter(|_| !check.ok).map(|_| "it makes no progress");
            Some((name.as_str(), check.error.as_deref().or(stalled)?))
        })
    }

    pub(super) fn unready(&self) -> Unready {
        let failing = self.checks.iter().filter(|(_, check)| !check.ok);
        let codes = failing.clone().filter_map(|(_, check)| check.code.clone());
        let lines: Vec<_> =
            failing.map(|(name, check)| format!("{name} ({})", check.error.as_deref().unwrap_or("not yet"))).collect();
        let reason = if lines.is_empty() { self.status.clone() } else { lines.join(", ") };
        Unready { reason, codes: codes.collect() }
    }
}

#[cfg(test)]
impl Probes {
    pub(super) fn with(
        results: &[(&'static str, ProbeResult)],
        containers: Vec<Container>,
        cluster: Option<Value>,
    ) -> Self {
        let result = |service: &Service| {
            let found = results.iter().find(|(name, _)| *name == service.name);
            (
                service.name,
                service.port.number(8_000),
                found.map_or(ProbeResult::NotListening, |(_, result)| result.clone()),
            )
        };
        Self {
            results: SERVICES.iter().map(result).collect(),
            containers,
            cluster,
            has_city: false,
            is_in_compose: false,
        }
    }
}
