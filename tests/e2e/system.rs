//! All programs, connected as in the compose file.

use std::time::Duration;

use bus::testing::Broker;
use db::testing::Server;
use etcd::testing::Etcd;
use futures_util::future::join_all;
use reqwest::{Client, RequestBuilder, Response};
use serde_json::{Value, json};

use test_support::speed::{self, HUNG_AFTER};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::cluster::Cluster;
use crate::process::{Process, wait_until};

/// Shares of the machine. More systems at once would miss the programs' own deadlines on two cores, and a fault run of a fixed length would
/// get fewer operations done.
const SHARES: u8 = 4;
static TURNS: Semaphore = Semaphore::const_new(SHARES as usize);

/// Lets drones cross the city in two seconds, for tests that only wait for them to arrive.
pub(crate) const FAST_FLIGHTS: [(&str, &str); 2] = [("TIME_SCALE", "400"), ("CHARGE_PER_TICK", "20")];

/// How long a system may take until it responds.
const READY_WITHIN: Duration = Duration::from_secs(30);

/// Waits until this test may run a system under light load.
pub(crate) async fn turn() -> SemaphorePermit<'static> {
    TURNS.acquire().await.expect("it is never closed")
}

/// Waits until this test may run a system that keeps a processor busy.
pub(crate) async fn busy_turn() -> SemaphorePermit<'static> {
    TURNS.acquire_many(2).await.expect("it is never closed")
}

/// Waits until no other test runs a system.
pub(crate) async fn sole_turn() -> SemaphorePermit<'static> {
    TURNS.acquire_many(SHARES.into()).await.expect("it is never closed")
}

/// Starts a RabbitMQ for this test.
pub(crate) async fn broker() -> Broker {
    let started = tokio::task::spawn_blocking(Broker::start).await;
    started.expect("no panic").expect("this test needs RabbitMQ")
}

/// The PostgreSQL that all tests share.
pub(crate) fn postgresql() -> &'static Server {
    Server::shared().expect("this test needs PostgreSQL: install the package postgresql")
}

/// Members of etcd that do not run yet.
pub(crate) fn etcd_members(members: usize) -> Etcd {
    Etcd::new(members).expect("this test needs etcd: install the packages etcd-server and etcd-client")
}

/// Starts three members of etcd.
pub(crate) fn etcd() -> Etcd {
    let mut etcd = etcd_members(3);
    etcd.start(&[]);
    etcd
}

/// The base of every test client.
pub(crate) fn client_builder() -> reqwest::ClientBuilder {
    // The servers close an idle connection after 75 s, and a request that crosses the close fails. reqwest would keep it for 90 s.
    Client::builder().no_proxy().pool_idle_timeout(Duration::from_secs(20))
}

/// A client that gives up only on a program that hangs.
pub(crate) fn client() -> Client {
    client_builder().timeout(HUNG_AFTER).build().expect("a client without TLS cannot fail")
}

/// Differences from the default system.
#[derive(Default)]
pub(crate) struct Options<'a> {
    /// More settings for every program.
    pub(crate) settings: Vec<(&'a str, &'a str)>,
    /// The broker. Without one, the programs find nobody at their `RABBIT_URL` and have to work without it.
    pub(crate) rabbit_url: Option<String>,
    /// Number of drone-sims that share the fleet; 0 means a single one without sharing.
    pub(crate) shards: u32,
}

impl Options<'_> {
    /// The default system with [`FAST_FLIGHTS`].
    pub(crate) fn fast() -> Self {
        Self { settings: FAST_FLIGHTS.to_vec(), ..Self::default() }
    }
}

/// Every program.
pub(crate) struct System {
    pub(crate) kv: Cluster,
    pub(crate) gateways: Vec<Process>,
    pub(crate) dispatcher: Process,
    /// The drone-sims. There are several if they share the fleet.
    pub(crate) drones: Vec<Process>,
    pub(crate) lb: Process,
    pub(crate) http: Client,
}

impl System {
    pub(crate) async fn start(options: Options<'_>) -> Self {
        let kv = Cluster::start_with(&options.settings).await;
        let kv_url = kv.front().url();
        // A local port that nobody listens on.
        let rabbit = options.rabbit_url.unwrap_or_else(|| "amqp://guest:guest@127.0.0.1:1/%2f".to_owned());
        let mut settings = vec![
            ("KV_URL", kv_url.as_str()),
            ("RABBIT_URL", rabbit.as_str()),
            // The same values as in the compose file and `dronedispatch up`.
            ("DRONE_POOL_MAX", "18"),
            ("BASE_ACTIVE", "6"),
            ("SCALE_RATIO", "1"),
            ("DRONE_TICK_SEC", "0.375"),
            // Drones fly four times as fast as in the demo, because these tests are not about the flights themselves.
            ("TIME_SCALE", "100"),
            ("BATTERY_PER_KM", "2"),
        ];
        settings.extend(options.settings.iter().copied());
        let gateways: Vec<_> = (0..3).map(|_| Process::server("gateway", &settings)).collect();
        let dispatcher = Process::server("dispatcher", &settings);
        let shards = (1..=options.shards).map(|index| format!("{index}/{}", options.shards));
        let shards = if options.shards == 0 { vec!["1/1".to_owned()] } else { shards.collect() };
        let start_shard =
            |shard: &String| Process::server("drone-sim", &[&settings[..], &[("SHARD", shard.as_str())]].concat());
        let drones: Vec<_> = shards.iter().map(start_shard).collect();
        let urls: Vec<_> = gateways.iter().map(Process::url).collect();
        let urls = urls.join(",");
        let mut lb_settings = vec![("TARGET_URL", urls.as_str()), ("LB_RESOLVE_TTL_SEC", "1")];
        lb_settings.extend(options.settings);
        let lb = Process::server("lb", &lb_settings);
        let system = Self { kv, gateways, dispatcher, drones, lb, http: client() };
        system.ready().await;
        system
    }

    /// Waits until requests pass through lb to the KV and the fleet exists.
    pub(crate) async fn ready(&self) {
        wait_until(READY_WITHIN, "lb, gateways and KV respond", async || ok(self.http.get(self.url("/zones"))).await)
            .await;
        wait_until(READY_WITHIN, "all drones exist", async || {
            let Ok(response) = self.http.get(self.url("/drones")).send().await else {
                return false;
            };
            response.status() == 200 && body(response).await["count"] == 18
        })
        .await;
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.lb.url())
    }

    /// Posts an order.
    pub(crate) async fn order(&self, order: &Value, idempotency_key: Option<&str>) -> Response {
        send(self.order_request(order, idempotency_key)).await
    }

    pub(crate) fn order_request(&self, order: &Value, idempotency_key: Option<&str>) -> RequestBuilder {
        let request = self.http.post(self.url("/deliveries")).json(order);
        match idempotency_key {
            Some(key) => request.header("Idempotency-Key", key),
            None => request,
        }
    }

    pub(crate) async fn delivery(&self, id: &str) -> Value {
        delivery(&self.http, &self.lb.url(), id).await
    }

    /// Waits until every order is delivered.
    pub(crate) async fn all_delivered(&self, ids: &[String], within: Duration) -> Duration {
        all_delivered(&self.http, &self.lb.url(), ids, within).await
    }
}

/// How many requests lb has sent to a second gateway.
pub(crate) async fn lb_retries(http: &Client, lb: &str) -> u64 {
    let text = send(http.get(format!("{lb}/metrics"))).await.text().await.expect("text");
    let count = text.lines().find_map(|line| line.strip_prefix("lb_retries_total "));
    count.and_then(|count| count.parse().ok()).expect("lb counts its retries")
}

/// Posts an order with a new key, once, and returns its record. The response must be 201, unless lb has repeated the request because its
/// gateway was silent for 3 s: the second gateway may then find the order, and respond with 200.
pub(crate) async fn place_new(http: &Client, lb: &str, order: &Value, key: &str) -> Value {
    let retries = lb_retries(http, lb).await;
    let response = send(http.post(format!("{lb}/deliveries")).json(order).header("Idempotency-Key", key)).await;
    let (status, record) = (response.status(), body(response).await);
    let was_repeated = status == 200 && lb_retries(http, lb).await > retries;
    assert!(status == 201 || was_repeated, "order {key}: {status} {record}");
    speed::check(!was_repeated, &format!("lb has repeated order {key}"));
    record
}

/// The record of a delivery; null if the system does not respond.
pub(crate) async fn delivery(http: &Client, lb: &str, id: &str) -> Value {
    match http.get(format!("{lb}/deliveries/{id}")).send().await {
        Ok(response) if response.status() == 200 => body(response).await,
        _ => Value::Null,
    }
}

/// Waits until every order is delivered. If that fails, shows the state of the others.
pub(crate) async fn all_delivered(http: &Client, lb: &str, ids: &[String], within: Duration) -> Duration {
    let begun = std::time::Instant::now();
    for (done, id) in ids.iter().enumerate() {
        while delivery(http, lb, id).await["status"] != "delivered" {
            if begun.elapsed() > within {
                let mut open = join_all(ids[done..].iter().map(async |id| (id, delivery(http, lb, id).await))).await;
                open.retain(|(_, record)| record["status"] != "delivered");
                panic!("not delivered within {within:?}: {open:#?}");
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    begun.elapsed()
}

/// An order inside the zones. The n-th order is always the same, and together they cover the zones.
pub(crate) fn order(n: u32) -> Value {
    let spread = |step: u32| f64::from(n * step % 97) / 97.0;
    let point = |a: u32, b: u32| json!({ "lat": 41.81 + 0.16 * spread(a), "lon": 12.38 + 0.21 * spread(b) });
    json!({ "origin": point(31, 57), "destination": point(73, 19), "weight": 0.5 + 9.0 * spread(41) })
}

pub(crate) async fn send(request: RequestBuilder) -> Response {
    request.send().await.expect("a response")
}

pub(crate) async fn ok(request: RequestBuilder) -> bool {
    request.send().await.is_ok_and(|response| response.status().is_success())
}

/// The JSON body of a response.
pub(crate) async fn body(response: Response) -> Value {
    let text = response.text().await.expect("a body");
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("no JSON ({error}): {text:?}"))
}

/// The `id` of an accepted order.
pub(crate) async fn id_of(response: Response) -> String {
    body(response).await["id"].as_str().expect("an id").to_owned()
}
