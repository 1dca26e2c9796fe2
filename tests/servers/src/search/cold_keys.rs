//! Many keys with one writer. No get heals them, so they show what the background jobs do.

use std::cell::Cell;
use std::time::Duration;

use linearizability::Op;
use serde_json::{Value, json};
use tokio::time::sleep;
use virtual_time::{note, secs};

use super::history::entry;
use super::plan::Dice;
use super::responses::Kind;
use super::scans::{self, MAX_LIMIT, Scan};
use super::world::{BRIEF, COLD, LIST, World};
use super::{availability, requests};
use crate::client::Response;

const LIST_KEYS: usize = 80;
const NEW_KEYS: usize = 6;
const TRICKLE_KEYS: usize = 200;
const BATCH_KEYS: usize = 400;
const BATCH_BYTES: usize = 1 << 20;

fn names(world: &World) -> Vec<String> {
    (0..world.plan.cold_keys).map(|number| format!("{COLD}{number:04}")).collect()
}

/// Overwrites or deletes every key.
pub async fn rewrite(world: &World, dice: &Dice, deleted_percent: usize) {
    let _only = world.cold_writer.lock().await;
    write(world, dice, &names(world), deleted_percent).await;
}

/// Overwrites or deletes a share of the keys.
pub async fn change(world: &World, dice: Dice) {
    let (keys, only) = (dice.shuffled(names(world)), world.cold_writer.lock().await);
    if world.plan.scans_cold_keys && dice.one_in(6) {
        delete_prefix(world, &dice, &keys[0][..COLD.len() + dice.pick(&[1, 2, 3])]).await;
    } else {
        let count = keys.len() / dice.pick(&[1, 2, 10, 10]);
        // Unlike the others, a new key may have no record on a home that misses its write.
        let new = (0..NEW_KEYS).map(|_| format!("{COLD}new{}", world.new_id()));
        let keys = Vec::from_iter(keys.into_iter().take(count).chain(new));
        write(world, &dice, &keys, dice.pick(&[0, 0, 30, 30, 30, 90, 100])).await;
    }
    drop(only);
    read(world, dice).await;
}

/// Overwrites a few keys at a time, each once, until the job is over. Some of them then fall between any two steps of that job.
pub async fn trickle(world: &World, dice: Dice, is_over: &Cell<bool>) {
    let mut keys = dice.shuffled(names(world));
    keys.truncate(TRICKLE_KEYS);
    for keys in keys.chunks(2).take_while(|_| !is_over.get()) {
        let _only = world.cold_writer.lock().await;
        send(world, &dice, keys, 20, None).await;
        sleep(dice.time(&[0, 20, 60])).await;
    }
}

pub async fn change_soon(world: &World, dice: Dice) {
    sleep(dice.time(&[0, 30, 400, 1_500])).await;
    change(world, dice).await;
}

/// Writes more keys than a node reports as expired at once.
pub async fn expire_many(world: &World, dice: Dice) {
    if world.plan.watchers > 0 && dice.one_in(2) {
        let keys = (0..dice.pick(&[40, 120])).map(|_| format!("{BRIEF}{}", world.new_id()));
        send(world, &dice, &Vec::from_iter(keys), 0, Some(dice.pick(&[1, 2, 5]))).await;
    }
}

/// Repeats one scan of a separate, sparse list, with few changes in between. Its pages are cached, and end among tombstones.
pub async fn poll_list(world: &World, dice: Dice) {
    if dice.one_in(2) {
        return;
    }
    let keys: Vec<_> = (0..LIST_KEYS).map(|number| format!("{LIST}{number:02}")).collect();
    write(world, &dice, &keys, dice.pick(&[50, 90])).await;
    let scan = Scan::draw(world, &dice, LIST, &[2, 5, 16, MAX_LIMIT]);
    for _ in 0..8 {
        if dice.one_in(2) {
            write(world, &dice, &dice.shuffled(keys.clone())[..dice.pick(&[1, 4])], dice.pick(&[0, 100])).await;
        }
        sleep(dice.time(&[0, 0, 500, 3_000])).await;
        scan.run(world).await;
    }
}

/// Scans and counts the keys, if this run reads them at all.
pub async fn read(world: &World, dice: Dice) {
    if !world.plan.scans_cold_keys {
        return;
    }
    if !dice.one_in(4) {
        return scans::scan(world, &dice, COLD).await;
    }
    let (front, _no_writer) = (world.any_front(&dice), world.cold_writer.lock().await);
    let response = front.get(&format!("/count?prefix={COLD}")).await;
    availability::add(world, &front, COLD, "GET /count", Kind::Range, &response);
    check_count(world, COLD, &response, "count");
}

/// Whether a client that continues after this response leaves the key behind. An error has a `next` too.
fn is_passed(key: &str, response: &Response) -> bool {
    let next = response.body["next"].as_str();
    next.map_or(response.status == 200, |next| key <= next)
}

fn check_count(world: &World, prefix: &str, response: &Response, field: &str) {
    let (mut least, mut most) = (0, 0);
    for key in world.history.keys(prefix).iter().filter(|key| is_passed(key, response)) {
        let history = world.history.of(key);
        least += u64::from(history.last_written.is_some() && !history.is_in_doubt && !response.is_unknown());
        most += u64::from(history.last_written.is_some() || history.is_in_doubt);
    }
    let is_right = || (least..=most).contains(&response.body[field].as_u64().unwrap());
    assert!(response.status != 200 || is_right(), "{prefix} had {least} to {most} keys: {response}");
}

async fn delete_prefix(world: &World, dice: &Dice, prefix: &str) {
    note(format_args!("delete the prefix {prefix}"));
    let front = world.any_front(dice);
    if !dice.one_in(3) {
        requests::black_out(world, dice, &front);
    }
    let response = front.request(&format!("DELETE /kv?prefix={prefix}"), Value::Null).await;
    availability::add(world, &front, prefix, "DELETE /kv", Kind::Range, &response);
    check_count(world, prefix, &response, "deleted");
    // An error rolls nothing back, so keys after its `next` may be gone too.
    let is_partial = response.status != 200 && (response.is_unknown() || response.body["deleted"].as_u64() > Some(0));
    for key in world.history.keys(prefix) {
        let is_passed = is_passed(&key, &response);
        if is_passed || is_partial {
            let latest = if is_passed { response.received } else { Duration::MAX };
            world.history.add(&key, entry(response.sent, latest, Op::Write(None)));
        }
    }
}

async fn write(world: &World, dice: &Dice, keys: &[String], deleted_percent: usize) {
    note(format_args!("write {} keys such as {}, {deleted_percent}% of them deletes", keys.len(), keys[0]));
    send(world, dice, keys, deleted_percent, None).await;
}

async fn send(world: &World, dice: &Dice, keys: &[String], deleted_percent: usize, ttl_sec: Option<u64>) {
    for keys in keys.chunks(BATCH_KEYS.min(BATCH_BYTES / world.plan.value_bytes)) {
        let writes: Vec<_> =
            keys.iter().map(|key| (key, (dice.below(100) >= deleted_percent).then(|| world.new_id()))).collect();
        let ops = writes.iter().map(|&(key, id)| match id {
            Some(id) => json!({"op": "put", "key": key, "value": world.value(key, id), "ttl_sec": ttl_sec}),
            None => json!({"op": "delete", "key": key}),
        });
        let front = world.any_front(dice);
        let batch = front.request("POST /kv/batch", json!({"ops": Value::from_iter(ops)})).await;
        for (at, (key, id)) in writes.into_iter().enumerate() {
            let body = batch.body["results"].get(at).unwrap_or(&batch.body).clone();
            let status = body["status"].as_u64().map_or(batch.status, |status| status as u16);
            let response = Response { status, body, ..batch };
            let line = if id.is_some() { "PUT in a batch" } else { "DELETE in a batch" };
            availability::add(world, &front, key, line, Kind::Plain, &response);
            if let Some(id) = id.filter(|_| status == 200 && ttl_sec.is_none()) {
                world.history.add_version(key, id, &response);
            }
            world.history.add_write(key, &response, id);
            if let Some((id, ttl_sec)) = id.zip(ttl_sec) {
                world.history.add_expiry(key, id, &response, secs(ttl_sec));
            }
        }
    }
}
