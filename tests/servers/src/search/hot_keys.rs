//! Clients that contend for a few keys and a lock, through all kvfronts.

use std::cell::Cell;
use std::num::NonZeroU32;
use std::time::Duration;

use futures_util::future::join_all;
use linearizability::{Entry, Holder, Op};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::availability::Kind;
use super::history::{LOCK_TTL, entry};
use super::plan::Dice;
use super::scans;
use super::world::{EXPIRING, HOT, World};
use crate::client::Response;
use crate::engine::{ms, now, secs};

const REGISTERS: [&str; 2] = ["hot/a", "hot/b"];
const COUNTER: &str = "hot/counter";
const FENCED: &str = "hot/fenced";
const LOCK: &str = "lock";
const MAX_ATTEMPTS: usize = 3;

/// Runs the clients until `episode` ends.
pub async fn beside(world: &World, dice: &Dice, episode: impl Future<Output = ()>) {
    let (is_over, began) = (&Cell::new(false), now());
    let clients = (1..=world.plan.clients as u32).map(async |number| {
        let client = Client {
            world,
            number,
            dice: dice.fork(),
        };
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

    /// Sends a request, and repeats it if it has an id. A change passes `open`, its operation with an unknown outcome.
    async fn send(&self, key: &str, line: &str, body: Value, kind: Kind, open: Option<Op>) -> Response {
        let id = (kind == Kind::WithRequestId).then(|| uuid::Uuid::now_v7().to_string());
        let (sent, mut is_in_doubt, mut attempts) = (now(), false, 0);
        let attempt = async || {
            let front = self.world.any_front(&self.dice);
            let response = front.request_with_id(line, &body, id.as_deref()).await;
            self.world.availability.add(&front, key, line, kind, &response);
            self.world.availability.check_deadline(&front, line, &response);
            response
        };
        let response = loop {
            let response = attempt().await;
            is_in_doubt |= response.is_unknown();
            attempts += 1;
            if id.is_none() || response.status == 200 || attempts == MAX_ATTEMPTS {
                break Response { sent, ..response };
            }
        };
        if response.body["ok"] == true {
            if id.is_some() && self.dice.one_in(2) {
                // As after a lost response. The history leaves it out, because it must have no effect.
                attempt().await;
            }
        } else if let Some(op) = open.filter(|_| is_in_doubt) {
            let (client, fence) = (self.number, body["fence"].as_u64());
            self.world.history.add(
                key,
                Entry {
                    client,
                    fence,
                    ..entry(sent, Duration::MAX, op)
                },
            );
        }
        response
    }

    /// Records a request that has a result.
    fn record(&self, key: &str, response: &Response, fence: Option<u64>, op: impl FnOnce(&Value) -> Op) {
        if matches!(response.status, 200 | 404) {
            let (op, history) = (op(&response.body), &self.world.history);
            history.add(
                key,
                Entry {
                    client: self.number,
                    fence,
                    ..entry(response.sent, response.received, op)
                },
            );
            if let Op::Read(Some(id)) | Op::Cas { new: Some(id), .. } = op {
                history
                    .of(key)
                    .versions
                    .insert(id, response.body["version"].as_str().unwrap().to_owned());
            }
        }
    }

    fn with_id_or(&self, kind: Kind) -> Kind {
        self.dice.pick(&[kind, kind, Kind::WithRequestId])
    }

    async fn get(&self, key: &str) -> Response {
        let response = self
            .send(key, &format!("GET /kv/{key}"), Value::Null, Kind::Other, None)
            .await;
        self.record(key, &response, None, |body| {
            Op::Read(self.world.id_of(key, &body["value"]))
        });
        response
    }

    async fn write(&self, key: &str) {
        let id = (key != FENCED && !self.dice.one_in(4)).then(|| self.world.new_id());
        let (line, body) = match id {
            Some(id) => (format!("PUT /kv/{key}"), json!({"value": self.world.value(key, id)})),
            None => (format!("DELETE /kv/{key}"), Value::Null),
        };
        let response = self
            .send(key, &line, body, self.with_id_or(Kind::Blind), Some(Op::Write(id)))
            .await;
        self.record(key, &response, None, |_| Op::Write(id));
    }

    async fn swap(&self, key: &str) {
        let (current, id) = (self.get(key).await.body, self.world.new_id());
        let (condition, field) = self.dice.pick(&[("old", "value"), ("version", "version")]);
        let body = json!({"key": key, condition: current[field], "new": self.world.value(key, id)});
        let expected = self.world.id_of(key, &current["value"]);
        let cas = |swapped| Op::Cas {
            expected,
            new: Some(id),
            swapped,
        };
        let response = self
            .send(key, "POST /kv/cas", body, self.with_id_or(Kind::Other), Some(cas(None)))
            .await;
        self.record(key, &response, None, |body| match body["ok"] == true {
            true => cas(Some(true)),
            false => Op::CasMissed {
                expected,
                found: self.world.id_of(key, &body["current"]),
            },
        });
    }

    async fn increment(&self) {
        let (incr, kind) = (
            |result| Op::Incr {
                by: NonZeroU32::MIN,
                result,
            },
            self.with_id_or(Kind::Other),
        );
        let response = self
            .send(
                COUNTER,
                "POST /kv/incr",
                json!({"key": COUNTER}),
                kind,
                Some(incr(None)),
            )
            .await;
        self.record(COUNTER, &response, None, |body| {
            incr(self.world.id_of(COUNTER, &body["value"]))
        });
    }

    async fn write_fenced(&self, fence: u64) {
        let id = self.world.new_id();
        let (body, op) = (
            json!({"value": self.world.value(FENCED, id), "fence": fence}),
            Op::Write(Some(id)),
        );
        let response = self
            .send(FENCED, &format!("PUT /kv/{FENCED}"), body, Kind::Other, Some(op))
            .await;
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
        let response = self.send(key, &format!("PUT /kv/{key}"), body, Kind::Blind, None).await;
        self.world.history.add_write(key, &response, Some(id));
        self.world.history.add_expiry(key, id, &response, secs(ttl_sec));
    }

    async fn use_lock(&self) {
        let (token, ttl_sec) = (self.world.new_id(), LOCK_TTL.as_secs());
        let post = async |verb: &str, body, open| {
            self.send(LOCK, &format!("POST /lock/{verb}/{LOCK}"), body, Kind::Other, open)
                .await
        };
        let acquire = |took| Op::Acquire {
            token,
            owned: true,
            took,
        };
        let grant = post(
            "acquire",
            json!({"owner": token.to_string(), "ttl_sec": ttl_sec}),
            Some(acquire(None)),
        )
        .await;
        self.world.history.add_expiry(LOCK, token, &grant, LOCK_TTL);
        let Some(secret) = grant.body["token"].as_str() else {
            return self.record(LOCK, &grant, None, |body| {
                let owner = body["owner"].as_str().map(|owner| owner.parse().unwrap());
                Op::AcquireMissed(Holder {
                    owner,
                    fence: body["fence"].as_u64().unwrap(),
                })
            });
        };
        self.record(LOCK, &grant, grant.body["fence"].as_u64(), |_| acquire(Some(true)));
        sleep(self.dice.time(&[0, 600])).await;
        if self.dice.one_in(3) {
            let renewal = post("renew", json!({"token": secret, "ttl_sec": ttl_sec}), None).await;
            self.world.history.add_expiry(LOCK, token, &renewal, LOCK_TTL);
            self.record(LOCK, &renewal, None, |body| Op::Renew {
                token,
                held: body["ok"].as_bool(),
            });
        } else {
            let release = |freed| Op::Release {
                token: Some(token),
                freed,
            };
            let response = post("release", json!({"token": secret}), Some(release(None))).await;
            self.record(LOCK, &response, None, |body| release(body["ok"].as_bool()));
        }
    }
}
