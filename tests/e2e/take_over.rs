//! One of two dispatchers is killed at the worst moments. Its orders, and all later ones, must get a drone in time.
//!
//! The test finds these moments on the dispatcher's connection to the KV, which passes through it ([`Trap`]).

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use test_support::speed::{self, HUNG_AFTER};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::MissedTickBehavior;

use crate::process::{Process, wait_until};
use crate::system::{Options, System, body, broker, delivery, id_of, order, send, turn};

/// How long an order may have no drone after the kill, or after it was placed, in seconds. This is the guarantee in docs/fleet/dispatch.md.
const ASSIGNED_WITHIN_SEC: f64 = 3.0;
/// Time between two orders. It is long enough that there is always a free drone.
const ORDER_EVERY: Duration = Duration::from_millis(300);
/// Number of orders after a kill, and while a dispatcher is paused before it.
const ORDERS_AFTER: usize = 8;
/// Customers pause while an order has no drone after so many later ones, or a slow machine would never catch up. They take longer to place
/// than [`ASSIGNED_WITHIN_SEC`].
const BACKLOG_MAX: usize = 2 * ORDERS_AFTER;

/// The state that a dispatcher leaves behind when it is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LeftBehind {
    /// Locks on an order and a drone, without any write yet.
    Locks,
    /// A drone that is busy with an order which still waits: only the first of the two writes has reached the KV.
    HalfAssigned,
    /// Messages that the broker delivered to it and that it never processed.
    Messages,
}

/// Sends one order after the other until the end of the test.
struct Customers {
    ids: mpsc::UnboundedReceiver<String>,
    /// Orders accepted since the last check, and those before.
    placed: Vec<String>,
    checked: Vec<String>,
    ordering: JoinHandle<()>,
}

impl Customers {
    fn start(system: &System) -> Self {
        let (http, lb, url) = (system.http.clone(), system.lb.url(), system.url("/deliveries"));
        let (sender, ids) = mpsc::unbounded_channel();
        let ordering = tokio::spawn(async move {
            let mut ticks = tokio::time::interval(ORDER_EVERY);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            let mut sent: Vec<String> = Vec::new();
            for number in 1.. {
                if let Some(earlier) = sent.iter().nth_back(BACKLOG_MAX) {
                    while delivery(&http, &lb, earlier).await["assigned_at"].is_null() {
                        ticks.tick().await;
                    }
                }
                ticks.tick().await;
                let request = http.post(&url).json(&order(number));
                let request = request.header("Idempotency-Key", format!("take-over-{number}"));
                // On an overloaded machine a kvstore may be late. Then the customer tries again.
                let accepted = loop {
                    let response = send(request.try_clone().expect("a body of bytes")).await;
                    match response.status().as_u16() {
                        200 | 201 => break response,
                        503 => tokio::time::sleep(ORDER_EVERY).await,
                        status => panic!("order {number}: {status} {}", body(response).await),
                    }
                };
                let id = id_of(accepted).await;
                sent.push(id.clone());
                if sender.send(id).is_err() {
                    return;
                }
            }
        });
        Self { ids, placed: Vec::new(), checked: Vec::new(), ordering }
    }

    /// Waits until this many more orders are accepted.
    async fn accepted(&mut self, more: usize) {
        for _ in 0..more {
            let id = tokio::time::timeout(HUNG_AFTER, self.ids.recv()).await;
            self.placed.push(id.expect("orders keep coming in").expect("all are accepted"));
        }
    }

    /// Collects the orders accepted so far.
    fn collect(&mut self) {
        while let Ok(id) = self.ids.try_recv() {
            self.placed.push(id);
        }
    }
}

impl Drop for Customers {
    fn drop(&mut self) {
        self.ordering.abort();
    }
}

/// The connection between one dispatcher and the KV. Once the trap is set, it stops everything from the first request that would assign an
/// order to a drone. So the dispatcher is in the same state as if it had been killed just before.
struct Trap {
    url: String,
    is_set: Arc<AtomicBool>,
    caught: mpsc::Receiver<Value>,
    accepting: JoinHandle<()>,
}

impl Trap {
    async fn start(kv: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        let (sender, caught) = mpsc::channel(1);
        let is_set = Arc::new(AtomicBool::new(false));
        let relay = Relay { kv, is_set: Arc::clone(&is_set), is_triggered: Arc::default(), sender };
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let relay = relay.clone();
                connections.spawn(async move { relay.carry(stream).await });
            }
        });
        Self { url, is_set, caught, accepting }
    }

    /// Sets the trap, and waits for the request that it stops. Returns its body.
    async fn catch(&mut self) -> Value {
        self.is_set.store(true, Ordering::SeqCst);
        let caught = tokio::time::timeout(HUNG_AFTER, self.caught.recv()).await;
        caught.expect("it assigns something in time").expect("the relay runs")
    }
}

impl Drop for Trap {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

#[derive(Clone)]
struct Relay {
    kv: SocketAddr,
    is_set: Arc<AtomicBool>,
    is_triggered: Arc<AtomicBool>,
    sender: mpsc::Sender<Value>,
}

impl Relay {
    /// Carries one connection until either end closes it.
    async fn carry(&self, dispatcher: TcpStream) -> std::io::Result<()> {
        let kv = TcpStream::connect(self.kv).await?;
        dispatcher.set_nodelay(true)?;
        kv.set_nodelay(true)?;
        let (requests, mut to_dispatcher) = dispatcher.into_split();
        let (mut responses, to_kv) = kv.into_split();
        tokio::select! {
            end = self.pass_requests(requests, to_kv) => end,
            end = tokio::io::copy(&mut responses, &mut to_dispatcher) => end.map(drop),
        }
    }

    /// Forwards requests one after the other, each once it is complete.
    async fn pass_requests(&self, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) -> std::io::Result<()> {
        let mut buffer = Vec::new();
        while from.read_buf(&mut buffer).await? > 0 {
            while let Some((head, end)) = request_bytes(&buffer) {
                let body = serde_json::from_slice(&buffer[head..end]).unwrap_or_default();
                if self.is_set.load(Ordering::SeqCst)
                    && assigns(&body)
                    && !self.is_triggered.swap(true, Ordering::SeqCst)
                {
                    // The channel is full or closed, because only the first request is needed.
                    let _ = self.sender.try_send(body);
                }
                if self.is_triggered.load(Ordering::SeqCst) {
                    std::future::pending::<()>().await;
                }
                to.write_all(&buffer[..end]).await?;
                buffer.drain(..end);
            }
        }
        Ok(())
    }
}

/// The range of the first HTTP request's body in `buffer`, once the request is complete.
fn request_bytes(buffer: &[u8]) -> Option<(usize, usize)> {
    let head = buffer.windows(4).position(|bytes| bytes == b"\r\n\r\n")? + 4;
    let text = String::from_utf8_lossy(&buffer[..head]).to_ascii_lowercase();
    assert!(!text.contains("transfer-encoding"), "bodies have a length: {text}");
    let length = text.lines().find_map(|line| line.strip_prefix("content-length:"));
    let end = head + length.map_or(0, |length| length.trim().parse().expect("a number of bytes"));
    (buffer.len() >= end).then_some((head, end))
}

/// Whether a request is the batch that assigns an order to a drone: first the drone's record, then the order's.
fn assigns(body: &Value) -> bool {
    let writes = |index: usize, prefix: &str| {
        let op = &body["ops"][index];
        op["op"] == "cas" && op["key"].as_str().is_some_and(|key| key.starts_with(prefix))
    };
    writes(0, "drone:") && writes(1, "delivery:") && body["ops"][1]["new"]["status"] == "assigned"
}

/// Runs a second dispatcher beside the first, and kills it so that it leaves `left` behind. Returns the time of the kill in Unix seconds.
async fn kill_another(system: &System, customers: &mut Customers, left: LeftBehind) -> f64 {
    let mut trap = Trap::start(system.kv.front().addr.expect("a server has an address")).await;
    let mut victim = system.dispatcher.another_with(&[("KV_URL", &trap.url)]);
    if left == LeftBehind::Messages {
        wait_for_an_assignment(system, &victim).await;
        victim.signal("STOP");
        customers.accepted(ORDERS_AFTER).await;
    } else {
        let caught = trap.catch().await;
        // The locks last a second. The other dispatcher must not take over before the test has prepared the state.
        system.dispatcher.signal("STOP");
        let id = caught["ops"][1]["new"]["id"].as_str().expect("an order has an id").to_owned();
        if left == LeftBehind::HalfAssigned {
            claim_drone(system, caught["ops"][0].clone()).await;
        }
        let record = system.kv.get(&format!("delivery:{id}")).await.expect("the order exists");
        assert_eq!(record["status"], "pending", "it had not been assigned: {record}");
        customers.placed.push(id);
        system.dispatcher.signal("CONT");
    }
    let killed_at = clock::unix_sec();
    tokio::task::block_in_place(|| victim.kill());
    killed_at
}

/// Applies the first CAS of an assignment. The drone keeps reporting, so like a dispatcher this repeats it on a newer record.
async fn claim_drone(system: &System, mut cas: Value) {
    let order = cas["new"]["current_delivery"].clone();
    wait_until(HUNG_AFTER, "the drone is claimed", async || {
        let request = system.http.post(system.kv.url("/kv/batch"));
        let response = body(send(request.json(&json!({"ops": [cas]}))).await).await;
        let result = &response["results"][0];
        if result["ok"] == true || result["current"]["current_delivery"] == order {
            return true;
        }
        // Without a record the KV was late, and the same request is sent again.
        if result["current"].is_object() {
            assert_eq!(result["current"]["status"], "idle", "{response} to {cas}");
            cas["version"] = result["version"].clone();
            cas["new"] = result["current"].clone();
            cas["new"]["status"] = json!("busy");
            cas["new"]["current_delivery"] = order.clone();
        }
        false
    })
    .await;
}

/// Waits until this dispatcher has assigned an order.
async fn wait_for_an_assignment(system: &System, dispatcher: &Process) {
    wait_until(HUNG_AFTER, "the second dispatcher assigns orders, too", async || {
        metric(system, dispatcher, "dispatcher_transitions_total{kind=\"delivery_assigned\"}").await > 0.0
    })
    .await;
}

/// A number from a program's metrics; 0 if it is missing.
async fn metric(system: &System, process: &Process, name: &str) -> f64 {
    let response = send(system.http.get(format!("{}/metrics", process.url()))).await;
    let text = response.text().await.expect("text");
    let value = text.lines().find_map(|line| line.strip_prefix(name));
    value.map_or(0.0, |value| value.trim().parse().expect("a number"))
}

/// How long an order had no drone after `since`, or after it was placed, in seconds.
async fn waited_sec(system: &System, id: &str, since: f64) -> f64 {
    let mut record = Value::Null;
    wait_until(HUNG_AFTER, &format!("order {id} is assigned"), async || {
        record = system.delivery(id).await;
        record["assigned_at"].is_number()
    })
    .await;
    let at = |field: &str| record[field].as_f64().expect("Unix seconds");
    at("assigned_at") - at("timestamp").max(since)
}

/// The longest time that an order had no drone, in seconds, when a dispatcher is killed and leaves `left` behind.
async fn longest_sec(system: &System, customers: &mut Customers, left: LeftBehind) -> f64 {
    let killed_at = kill_another(system, customers, left).await;
    customers.accepted(ORDERS_AFTER).await;
    customers.collect();
    let mut longest_sec: f64 = 0.0;
    for id in std::mem::take(&mut customers.placed) {
        longest_sec = longest_sec.max(waited_sec(system, &id, killed_at).await);
        customers.checked.push(id);
    }
    longest_sec
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs RabbitMQ"]
async fn the_orders_of_a_killed_dispatcher_are_assigned_within_three_seconds() {
    let _turn = turn().await;
    let broker = broker().await;
    let options = Options {
        rabbit_url: Some(broker.url.clone()),
        // There must always be a free drone. So all drones work, cross the city in a second or two, and hardly ever charge.
        settings: vec![("BASE_ACTIVE", "18"), ("TIME_SCALE", "400"), ("BATTERY_PER_KM", "0.2")],
        shards: 1,
    };
    let system = System::start(options).await;
    let mut customers = Customers::start(&system);
    customers.accepted(ORDERS_AFTER).await;
    for left in [LeftBehind::Locks, LeftBehind::HalfAssigned, LeftBehind::Messages] {
        let longest_sec = longest_sec(&system, &mut customers, left).await;
        let found = format!("{left:?} left behind: an order was without a drone for {longest_sec:.2} s");
        println!("{found}");
        speed::check(longest_sec <= ASSIGNED_WITHIN_SEC, &found);
    }
    let repaired = metric(&system, &system.dispatcher, "dispatcher_repairs_total{kind=\"assign\"}").await;
    assert!(repaired > 0.0, "the incomplete assignment was finished by reconciling");
    customers.ordering.abort();
    customers.collect();
    customers.checked.append(&mut customers.placed);
    system.all_delivered(&customers.checked, Duration::from_secs(60)).await;
}
