//! Consul's API on two kvfronts, while programs are killed and the ring changes: a key stays linearizable, a lock has one holder, a
//! semaphore keeps its limit, and blocking queries miss no change.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use linearizability::{Entry, NEVER, Op};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Client, Method};
use serde_json::{Value, json};
use tokio::task::{JoinSet, block_in_place};

use super::faults::{FaultyCluster, STORES};
use super::rings::{Change, Ring};
use crate::process::{Process, wait_until};
use crate::system::{busy_turn, client_builder, etcd_members};

const SETTINGS: [(&str, &str); 2] = [("CONSUL_LISTEN", "127.0.0.1:0"), ("CONSUL_SESSION_TTL_MIN_SEC", "1")];
/// Shorter than a blocking query's default wait, so a missed change fails the test.
const WITHIN: Duration = Duration::from_secs(120);
const CLIENTS: u32 = 4;
const SEMAPHORE_LIMIT: u32 = 2;

/// Keys carry their values in `Flags`, which needs no Base64.
struct Shared {
    http: Client,
    urls: Mutex<[String; 2]>,
    started: Instant,
    history: Mutex<Vec<Entry>>,
    last_value: AtomicU32,
    lock_holders: AtomicU32,
    semaphore_holders: AtomicU32,
    rounds: AtomicU32,
    is_done: AtomicBool,
}

struct User {
    shared: Arc<Shared>,
    number: u32,
    rng: StdRng,
}

impl User {
    /// The body and the index from a random kvfront; `None` if the outcome is unknown.
    async fn attempt(&mut self, method: Method, path: &str, body: &Value) -> Option<(Value, u64)> {
        let url = format!("{}/v1/{path}", self.shared.urls.lock().expect("not poisoned")[self.rng.random_range(0..2)]);
        let request = self.shared.http.request(method, url);
        let response = if body.is_null() { request } else { request.json(body) }.send().await.ok()?;
        let index = response
            .headers()
            .get("x-consul-index")
            .map(|index| index.to_str().expect("ASCII").parse().expect("a number"));
        match response.status().as_u16() {
            200 => Some((response.json().await.ok()?, index.unwrap_or(0))),
            404 => Some((json!([]), index?)),
            _ => None,
        }
    }

    async fn retry(&mut self, method: Method, path: &str, body: Value) -> (Value, u64) {
        let attempts = async {
            loop {
                match self.attempt(method.clone(), path, &body).await {
                    Some(response) => return response,
                    None => tokio::time::sleep(Duration::from_millis(20)).await,
                }
            }
        };
        tokio::time::timeout(WITHIN, attempts).await.expect(path)
    }

    async fn put(&mut self, path: &str) -> bool {
        self.retry(Method::PUT, path, Value::Null).await.0 == true
    }

    /// Follows a query until its result meets a condition.
    async fn follow(&mut self, query: &str, condition: impl Fn(&[Value]) -> bool) -> Vec<Value> {
        let mut known = 0;
        loop {
            let (body, index) = self.retry(Method::GET, &format!("kv/{query}&index={known}"), Value::Null).await;
            let pairs = body.as_array().expect("a list");
            if condition(pairs) {
                return pairs.clone();
            }
            known = index;
        }
    }

    async fn session(&mut self, behavior: &str, ttl: &str) -> String {
        let body = json!({"Behavior": behavior, "TTL": ttl, "LockDelay": "0s"});
        self.retry(Method::PUT, "session/create", body).await.0["ID"].as_str().expect("an ID").to_owned()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.shared.started.elapsed().as_nanos()).expect("a short test")
    }

    /// Reads a key, writes it, and records both. The key changes now and then, which keeps each history short.
    async fn use_register(&mut self) {
        let (called, new) = (self.now(), self.shared.last_value.fetch_add(1, SeqCst));
        let key = new / 50;
        let path = format!("kv/register/{key}");
        let (pairs, _) = self.retry(Method::GET, &path, Value::Null).await;
        let expected = pairs[0]["Flags"].as_u64().map(|flags| u32::try_from(flags).expect("one of our values"));
        let read = Entry::new(self.number, key, called, self.now(), Op::Read(expected));
        let index = pairs[0]["ModifyIndex"].as_u64().unwrap_or(0);
        let (method, query, write) = match self.rng.random_range(0..4) {
            0 => (Method::DELETE, String::new(), Some(None)),
            1 => (Method::PUT, format!("flags={new}"), Some(Some(new))),
            _ => (Method::PUT, format!("flags={new}&cas={index}"), None),
        };
        let called = self.now();
        let swapped =
            self.attempt(method, &format!("{path}?{query}"), &Value::Null).await.map(|(body, _)| body == true);
        let op = write.map_or(Op::Cas { expected, new: Some(new), swapped }, Op::Write);
        let write = Entry::new(self.number, key, called, swapped.map_or(NEVER, |_| self.now()), op);
        self.shared.history.lock().expect("not poisoned").extend([read, write]);
    }

    async fn hold(&mut self, holders: &AtomicU32, limit: u32) {
        assert!(holders.fetch_add(1, SeqCst) < limit, "more than {limit} holders");
        self.use_register().await;
        holders.fetch_sub(1, SeqCst);
    }

    async fn lock(&mut self, session: &str) {
        while !self.put(&format!("kv/lock?acquire={session}")).await {
            // An attempt with an unknown outcome may still acquire it.
            self.follow("lock?consistent", |pairs| {
                pairs.iter().all(|pair| pair["Session"].is_null() || pair["Session"] == session)
            })
            .await;
        }
    }

    /// Consul's recipe: each contender holds a key, and one more key lists the holders. Those without a key are evicted.
    async fn enter_semaphore(&mut self, session: &str) {
        // Each contender has a bit. The list comes last, where a torn scan would show holders without their keys.
        let bit = 1 << self.number;
        let list = |pairs: &[Value], field| {
            pairs
                .iter()
                .find(|pair| pair["Key"] == "semaphore/z")
                .map_or(0, |pair| pair[field].as_u64().expect("a number"))
        };
        let others = |pairs: &[Value]| {
            let live = pairs.iter().filter(|pair| pair["Session"].is_string());
            live.fold(0, |bits, pair| bits | pair["Flags"].as_u64().expect("a number")) & list(pairs, "Flags") & !bit
        };
        assert!(self.put(&format!("kv/semaphore/{session}?flags={bit}&acquire={session}")).await);
        loop {
            let pairs = self.follow("semaphore/?recurse", |pairs| others(pairs).count_ones() < SEMAPHORE_LIMIT).await;
            let path = format!("kv/semaphore/z?flags={}&cas={}", others(&pairs) | bit, list(&pairs, "ModifyIndex"));
            // Bits are reused, so only the value makes each write a change.
            if self.retry(Method::PUT, &path, json!(session)).await.0 == true {
                return;
            }
        }
    }

    async fn work(mut self) {
        let shared = Arc::clone(&self.shared);
        while !shared.is_done.load(SeqCst) {
            let session = self.session("delete", "").await;
            self.enter_semaphore(&session).await;
            self.hold(&shared.semaphore_holders, SEMAPHORE_LIMIT).await;
            self.put(&format!("session/destroy/{session}")).await;
            let session = self.session("release", "").await;
            self.lock(&session).await;
            self.hold(&shared.lock_holders, 1).await;
            self.put(&format!("session/destroy/{session}")).await;
            self.use_register().await;
            shared.rounds.fetch_add(1, SeqCst);
        }
    }

    async fn await_expiry(mut self) {
        // On a slow machine, the session can expire before it has the key.
        loop {
            let path = format!("kv/ephemeral?acquire={}", self.session("delete", "1s").await);
            if self.attempt(Method::PUT, &path, &Value::Null).await.is_some() {
                break;
            }
        }
        self.follow("ephemeral?consistent", <[Value]>::is_empty).await;
    }
}

struct Users {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

impl Users {
    fn start(urls: [String; 2]) -> Self {
        let shared = Arc::new(Shared {
            http: client_builder().build().expect("a client"),
            urls: Mutex::new(urls),
            started: Instant::now(),
            history: Mutex::default(),
            last_value: AtomicU32::new(0),
            lock_holders: AtomicU32::new(0),
            semaphore_holders: AtomicU32::new(0),
            rounds: AtomicU32::new(0),
            is_done: AtomicBool::new(false),
        });
        let user =
            |number: u32| User { shared: Arc::clone(&shared), number, rng: StdRng::seed_from_u64(number.into()) };
        let mut tasks: JoinSet<()> = (0..CLIENTS).map(|number| user(number).work()).collect();
        tasks.spawn(user(CLIENTS).await_expiry());
        Self { shared, tasks }
    }

    /// Another test may get the port of a killed kvfront.
    fn leave_second_front(&self) {
        let mut urls = self.shared.urls.lock().expect("not poisoned");
        urls[1] = urls[0].clone();
    }

    async fn make_progress(&mut self) {
        let goal = self.shared.rounds.load(SeqCst) + 2 * CLIENTS;
        wait_until(2 * WITHIN, "the clients make progress", async || {
            self.tasks.try_join_next().transpose().expect("no client fails");
            self.shared.rounds.load(SeqCst) >= goal
        })
        .await;
    }

    async fn check(mut self) {
        self.make_progress().await;
        self.shared.is_done.store(true, SeqCst);
        self.tasks.join_all().await;
        if let Err(violation) = linearizability::check(&self.shared.history.lock().expect("not poisoned")) {
            panic!("{violation}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn keys_locks_and_semaphores_survive_kills_and_a_ring_change() {
    let _turn = busy_turn().await;
    let mut cluster = FaultyCluster::start_with(&SETTINGS).await;
    cluster.start_spare_stores(STORES + 1).await;
    cluster.wait_until_healthy().await;
    let mut users = Users::start([0, 1].map(|n| cluster.fronts[n].next_url()));
    users.make_progress().await;
    cluster.kill_store(0);
    users.make_progress().await;
    cluster.start_store(0);
    cluster.kill_front(1);
    users.leave_second_front();
    cluster.start_front(1);
    users.shared.urls.lock().expect("not poisoned")[1] = cluster.fronts[1].next_url();
    cluster.wait_until_healthy().await;
    let change = Change::adding(Ring::of(&cluster).await, STORES);
    change.begin(&cluster, 0).await;
    Change::reaches(&cluster, 0, "settled").await;
    users.check().await;
    assert!(change.was_completed(&Ring::of(&cluster).await, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
#[ignore = "needs etcd"]
async fn keys_locks_and_semaphores_work_on_etcd() {
    let _turn = busy_turn().await;
    let mut etcd = etcd_members(1);
    block_in_place(|| etcd.start(&[]));
    let backends = etcd.backends();
    let mut fronts = [(); 2].map(|()| Process::server("kvfront", &[SETTINGS[0], SETTINGS[1], ("BACKENDS", &backends)]));
    let mut users = Users::start(fronts.each_ref().map(Process::next_url));
    users.make_progress().await;
    fronts[1].kill();
    users.leave_second_front();
    block_in_place(|| fronts[1].start_again());
    users.shared.urls.lock().expect("not poisoned")[1] = fronts[1].next_url();
    users.check().await;
}
