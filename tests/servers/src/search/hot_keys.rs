//! Clients that contend for a few keys and a lock, through all kvfronts.

use std::cell::Cell;
use std::num::NonZeroU32;
use std::time::Duration;

use futures_util::future::join_all;
use linearizability::{Entry, Holder, Op};
use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{ms, now, secs};

use super::availability;
use super::history::{LOCK_TTL, entry};
use super::plan::Dice;
use super::responses::Kind;
use super::world::{EXPIRING, FENCED, HOT, LOCK, World};
use super::{requests, scans};
use crate::client::Response;

const REGISTERS: [&str; 2] = ["hot/a", "hot/b"];
const COUNTER: &str = "hot/counter";
/// As in `kv_client`, retries follow after growing pauses, and begin within this time.
const RETRY_WITHIN: Duration = secs(3);
const RETRY_PAUSES_MS: [u64; 4] = [75, 150, 300, 600];
/// A later increment counts as a retry.
const FIRST_INCREMENT_WITHIN: Duration = secs(2);

/// Runs the clients until `episode` ends.
pub async fn beside(world: &World, dice: &Dice, episode: impl Future<Output = ()>) {
    let (is_over, began) = (&Cell::new(false), now());
    let clients = (1..=world.plan.clients as u32).map(async |number| {
        let client = Client { world, number, dice: dice.fork() };
        while !is_over.get() {
            for _ in 0..client.dice.pick(&[0, 1, 1, 4]) {
                client.act().await;
            }
            // The clients wake together, so that few requests give many conflicts. Most of a long episode is waiting.
            let period_ms = if now() < began + secs(8) { 300 } else { 1_500 };
            sleep(ms(period_ms - now().as_millis() as u64 % period_ms)).await;
        }
    });
    tokio::join!(join_all(clients), async {
        episode.await;
        is_over.set(true);
    });
}

struct Client<'a> {
    world: &'a World,
    number: u32,
    dice: Dice,
}

impl Client<'_> {
    async fn act(&self) {
        let (dice, register) = (&self.dice, self.dice.pick(&REGISTERS));
        match dice.below(12) {
            0 => drop(self.get(dice.pick(&[register, COUNTER, FENCED])).await),
            1..4 => self.write(register).await,
            4..6 => self.swap(register).await,
            6 => self.increment().await,
            7 => self.write_fenced(now().as_secs() + 2 + dice.below(5) as u64).await,
            8 => self.put_expiring().await,
            9 => self.use_lock().await,
            _ => scans::scan(self.world, dice, dice.pick(&[HOT, HOT, EXPIRING])).await,
        }
    }

    /// Sends a request. A change passes `open`, its operation with an unknown outcome.
    async fn send(&self, key: &str, line: &str, body: Value, kind: Kind, open: Option<Op>) -> Response {
        self.send_with_id(key, line, body, kind, open, None).await
    }

    /// Like [`Self::send`], but the change may get an id, and is then retried.
    async fn change(&self, key: &str, line: &str, body: Value, kind: Kind, open: Op) -> Response {
        let id = self.dice.one_in(2).then(|| uuid::Uuid::now_v7().to_string());
        let kind = if id.is_some() { Kind::Conditional } else { kind };
        self.send_with_id(key, line, body, kind, Some(open), id.as_deref()).await
    }

    async fn send_with_id(
        &self,
        key: &str,
        line: &str,
        body: Value,
        kind: Kind,
        open: Option<Op>,
        id: Option<&str>,
    ) -> Response {
        let (sent, mut number, mut pauses_ms) = (now(), 1, RETRY_PAUSES_MS.into_iter());
        let attempt = async |number: u32| {
            let front = self.world.any_front(&self.dice);
            if open.is_some() && self.dice.one_in(40) {
                requests::black_out(self.world, &self.dice, &front);
            }
            let response = front.request_with_id(line, &body, id.map(|id| (id, number))).await;
            let is_late_increment = key == COUNTER && id.is_some() && now() >= sent + FIRST_INCREMENT_WITHIN;
            let kind = if number == 1 && !is_late_increment { kind } else { Kind::Retry(sent) };
            availability::add(self.world, &front, key, line, kind, &response);
            availability::check_deadline(self.world, &front, line, &response);
            response
        };
        let response = loop {
            let response = attempt(number).await;
            // An attempt that has changed nothing does not count.
            number += u32::from(response.is_unknown());
            match pauses_ms.next().map(|pause_ms| self.dice.time(&[pause_ms])) {
                Some(pause) if id.is_some() && response.status != 200 && now() + pause < sent + RETRY_WITHIN => {
                    sleep(pause).await;
                }
                _ => break Response { sent, ..response },
            }
        };
        let is_in_doubt = number > 1;
        if response.body["ok"] == true {
            if id.is_some() && self.dice.one_in(2) {
                // As after a lost response. The history leaves it out, because it must have no effect.
                let again = attempt(number + 1).await;
                let is_same = ["ok", "version", "value"].map(|field| again.body[field] == response.body[field]);
                assert!(again.status != 200 || is_same == [true; 3], "a retry of {line} got {again}, after {response}");
            }
        } else if let Some(op) = open.filter(|_| is_in_doubt) {
            let (client, fence) = (self.number, body["fence"].as_u64());
            self.world.history.add(key, Entry { client, fence, ..entry(sent, Duration::MAX, op) });
        }
        response
    }

    /// Records a request that has a result.
    fn record(&self, key: &str, response: &Response, fence: Option<u64>, op: impl FnOnce(&Value) -> Op) {
        if matches!(response.status, 200 | 404) {
            let (op, history) = (op(&response.body), &self.world.history);
            history.add(key, Entry { client: self.number, fence, ..entry(response.sent, response.received, op) });
            if let Op::Read(Some(id)) | Op::Cas { new: Some(id), .. } = op {
                history.add_version(key, id, response);
            }
        }
    }

    async fn get(&self, key: &str) -> Response {
        let response = self.send(key, &format!("GET /kv/{key}"), Value::Null, Kind::Get, None).await;
        self.record(key, &response, None, |body| Op::Read(self.world.id_of(key, &body["value"])));
        response
    }

    async fn write(&self, key: &str) {
        let id = (key != FENCED && !self.dice.one_in(4)).then(|| self.world.new_id());
        let (line, body) = match id {
            Some(id) => (format!("PUT /kv/{key}"), json!({"value": self.world.value(key, id)})),
            None => (format!("DELETE /kv/{key}"), Value::Null),
        };
        let response = self.change(key, &line, body, Kind::Plain, Op::Write(id)).await;
        self.record(key, &response, None, |_| Op::Write(id));
    }

    async fn swap(&self, key: &str) {
        let (current, id) = (self.get(key).await.body, self.world.new_id());
        let (condition, field) = self.dice.pick(&[("old", "value"), ("version", "version")]);
        let body = json!({"key": key, condition: current[field], "new": self.world.value(key, id)});
        let expected = self.world.id_of(key, &current["value"]);
        let cas = |swapped| Op::Cas { expected, new: Some(id), swapped };
        let response = self.change(key, "POST /kv/cas", body, Kind::Conditional, cas(None)).await;
        self.record(key, &response, None, |body| match body["ok"] == true {
            true => cas(Some(true)),
            false => Op::CasMissed { expected, found: self.world.id_of(key, &body["current"]) },
        });
    }

    async fn increment(&self) {
        let incr = |result| Op::Incr { by: NonZeroU32::MIN, result };
        let body = json!({"key": COUNTER});
        let response = self.change(COUNTER, "POST /kv/incr", body, Kind::Conditional, incr(None)).await;
        self.record(COUNTER, &response, None, |body| incr(self.world.id_of(COUNTER, &body["value"])));
    }

    async fn write_fenced(&self, fence: u64) {
        let id = self.world.new_id();
        let (body, op) = (json!({"value": self.world.value(FENCED, id), "fence": fence}), Op::Write(Some(id)));
        let response = self.send(FENCED, &format!("PUT /kv/{FENCED}"), body, Kind::Conditional, Some(op)).await;
        match response.body["fence_seen"].as_u64() {
            // The fence may be that of a failed write, which the checker does not know.
            Some(seen) => assert!(seen > fence, "fence {fence} was rejected: {response}"),
            None => self.record(FENCED, &response, Some(fence), |_| op),
        }
        if self.dice.one_in(3) {
            self.write(FENCED).await;
        }
    }

    async fn put_expiring(&self) {
        let (id, ttl_sec) = (self.world.new_id(), self.dice.pick(&[1, 2, 3, 8]));
        let key = &format!("{EXPIRING}{id}");
        let body = json!({"value": self.world.value(key, id), "ttl_sec": ttl_sec});
        let response = self.send(key, &format!("PUT /kv/{key}"), body, Kind::Plain, None).await;
        self.world.history.add_write(key, &response, Some(id));
        self.world.history.add_expiry(key, id, &response, secs(ttl_sec));
    }

    async fn use_lock(&self) {
        let (token, ttl_sec) = (self.world.new_id(), LOCK_TTL.as_secs());
        let post = async |verb: &str, body, open| {
            self.send(LOCK, &format!("POST /lock/{verb}/{LOCK}"), body, Kind::Conditional, open).await
        };
        let acquire = |took| Op::Acquire { token, owned: true, took };
        let grant = post("acquire", json!({"owner": token.to_string(), "ttl_sec": ttl_sec}), Some(acquire(None))).await;
        self.world.history.add_expiry(LOCK, token, &grant, LOCK_TTL);
        let Some(secret) = grant.body["token"].as_str() else {
            return self.record(LOCK, &grant, None, |body| {
                let owner = body["owner"].as_str().map(|owner| owner.parse().unwrap());
                Op::AcquireMissed(Holder { owner, fence: body["fence"].as_u64().unwrap() })
            });
        };
        self.record(LOCK, &grant, grant.body["fence"].as_u64(), |_| acquire(Some(true)));
        sleep(self.dice.time(&[0, 600])).await;
        if self.dice.one_in(3) {
            let renewal = post("renew", json!({"token": secret, "ttl_sec": ttl_sec}), None).await;
            self.world.history.add_expiry(LOCK, token, &renewal, LOCK_TTL);
            self.record(LOCK, &renewal, None, |body| Op::Renew { token, held: body["ok"].as_bool() });
        } else {
            let release = |freed| Op::Release { token: Some(token), freed };
            let response = post("release", json!({"token": secret}), Some(release(None))).await;
            self.record(LOCK, &response, None, |body| release(body["ok"].as_bool()));
        }
    }
}
