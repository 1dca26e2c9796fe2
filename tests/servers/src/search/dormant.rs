//! Records that no scan lists, and that no client touches until the end: held locks, and the fences of deleted keys.

use register::Key;
use serde_json::json;

use super::world::World;

const COUNT: usize = 10;
const FENCE: u64 = 7;

/// Each is the name of a lock and of a key.
fn names() -> impl Iterator<Item = String> {
    (0..COUNT).map(|number| format!("dormant{number}"))
}

pub fn records() -> impl Iterator<Item = Key> {
    names().flat_map(|name| [Key::data(&name), Key::lock(&name)])
}

pub async fn create(world: &World) {
    let front = &world.cluster().fronts[0];
    for name in names() {
        for (line, body) in [
            (format!("POST /lock/acquire/{name}"), json!({"ttl_sec": 86_400})),
            (format!("PUT /kv/{name}"), json!({"value": 0, "fence": FENCE})),
            (format!("DELETE /kv/{name}"), json!(null)),
        ] {
            front.request(&line, body).await.ok().unwrap();
        }
    }
}

pub async fn check(world: &World) {
    let front = &world.cluster().fronts[0];
    for name in names() {
        let lock = front.get(&format!("/lock/{name}")).await;
        assert!(lock.body["held"] == true, "the lock {name} is lost: {lock}");
        let body = json!({"value": 1, "fence": FENCE - 1});
        let put = front.request(&format!("PUT /kv/{name}"), body).await;
        assert!(put.body["fence_seen"] == FENCE, "the fence of {name} is lost: {put}");
    }
}
