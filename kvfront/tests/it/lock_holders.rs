//! Lock holders are shown, listed and watched, never with their tokens.

use serde_json::{Value, json};

use crate::support::{Client, Cluster};
use crate::watch::Events;

/// Takes a lock that is free.
pub(crate) async fn acquire(client: &Client, name_and_query: &str) -> Value {
    let (status, body) = client.post(&format!("/lock/acquire/{name_and_query}"), Value::Null).await;
    assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
    body
}

/// Releases or renews a lock with the token of its grant.
pub(crate) async fn as_holder(client: &Client, verb: &str, name: &str, grant: &Value) -> Value {
    let token = json!({ "token": grant["token"] });
    let (status, body) = client.post(&format!("/lock/{verb}/{name}"), token).await;
    assert_eq!((status, &body["ok"]), (200, &json!(true)), "{body}");
    body
}

/// The body without the remaining time, which must be positive.
fn without_time_left(mut body: Value) -> Value {
    let left = body.as_object_mut().unwrap().remove("expires_in_sec");
    assert!(left.unwrap().as_f64().unwrap() > 0.0, "{body}");
    body
}

async fn holders_are_shown(client: &Client) {
    assert_eq!(client.get("/lock/s/1").await, (200, json!({"name": "s/1", "held": false})));
    let grant = acquire(client, "s/1?owner=ann&ttl_sec=600").await;
    let (fence, expires_at) = (&grant["fence"], &grant["expires_at"]);
    assert_eq!(
        without_time_left(client.get("/lock/s%2F1").await.1),
        json!({"name": "s/1", "held": true, "owner": "ann", "fence": fence, "expires_at": expires_at})
    );
    let rejected = json!({"ok": false, "owner": "ann", "fence": fence, "expires_at": expires_at});
    assert_eq!(without_time_left(client.post("/lock/acquire/s/1", Value::Null).await.1), rejected);
    let (_, batch) = client.post("/kv/batch", json!({"ops": [{"op": "lock", "key": "s/1"}]})).await;
    assert_eq!((&batch["results"][0]["owner"], &batch["results"][0]["fence"]), (&json!("ann"), fence));

    acquire(client, "acquire/x?ttl_sec=600").await;
    let (_, odd) = client.get("/lock/acquire/x").await;
    assert_eq!((&odd["name"], &odd["held"], odd.get("owner")), (&json!("acquire/x"), &json!(true), None));
    assert!(odd["warnings"].to_string().contains("use POST"), "{odd}");
    assert_eq!(client.get("/lock/renew").await.1["held"], false);
    assert_eq!(client.get("/lock/").await.0, 422);
}

async fn held_locks_are_listed(client: &Client) {
    client.put("p:key", json!(1)).await;
    let mut grants = Vec::new();
    for name in ["p:c", "p:a", "p:b", "p:d", "q"] {
        grants.push(acquire(client, &format!("{name}?owner={name}&ttl_sec=600")).await);
    }
    as_holder(client, "release", "p:b", &grants[2]).await;
    let (_, first) = client.get("/locks?prefix=p:&limit=2").await;
    let held = |name: &str, grant: &Value| json!({"name": name, "held": true, "owner": name, "fence": grant["fence"], "expires_at": grant["expires_at"]});
    let items = |page: &Value| -> Vec<Value> {
        page["items"].as_array().unwrap().iter().cloned().map(without_time_left).collect()
    };
    assert_eq!(items(&first), [held("p:a", &grants[1]), held("p:c", &grants[0])]);
    assert_eq!(first["next"], "p:c");
    let (_, rest) = client.get("/locks?prefix=p:&after=p:c").await;
    assert_eq!((items(&rest), &rest["next"]), (vec![held("p:d", &grants[3])], &Value::Null));
    assert_eq!(client.get("/locks?limit=0").await.1["field"], "limit");
    for path in ["/kv", "/export"] {
        let (_, page) = client.get(path).await;
        assert_eq!(page["items"].as_array().unwrap().len(), 1, "{page}");
    }
}

async fn changes_of_locks_are_watched(cluster: &Cluster) {
    let client = &cluster.client;
    let mut events = Events::at(client, "/locks/watch?prefix=w:").await;
    assert_eq!(events.next().await.kind, "position");
    client.put("w:1", json!("a key")).await;
    acquire(client, "other").await;
    let grant = acquire(client, "w:1?owner=ann&ttl_sec=600").await;
    let mut seen = vec![events.change().await];
    client.post("/lock/acquire/w:1", Value::Null).await;
    let renewal = as_holder(client, "renew", "w:1", &grant).await;
    seen.push(events.change().await);
    as_holder(client, "release", "w:1", &grant).await;
    seen.push(events.change().await);
    let short_lived = acquire(client, "w:1?ttl_sec=0.05").await;
    seen.extend([events.change().await, events.change().await]);

    let versions: Vec<_> = seen.iter().map(|event| event.data["version"].as_str().unwrap()).collect();
    assert!(versions.is_sorted_by(|a, b| a < b), "{seen:?}");
    let expected = [
        json!({"name": "w:1", "held": true, "owner": "ann", "fence": grant["fence"], "expires_at": grant["expires_at"]}),
        json!({"name": "w:1", "held": true, "owner": "ann", "fence": grant["fence"], "expires_at": renewal["expires_at"]}),
        json!({"name": "w:1", "held": false}),
        json!({"name": "w:1", "held": true, "fence": short_lived["fence"], "expires_at": short_lived["expires_at"]}),
        json!({"name": "w:1", "held": false}),
    ];
    for (event, expected) in seen.iter().zip(expected) {
        let mut data = event.data.clone();
        data.as_object_mut().unwrap().retain(|field, _| field != "version" && field != "conflated");
        assert_eq!(data, expected);
    }

    let grant = acquire(client, "w:2").await;
    let other = cluster.another_kvfront().await;
    let mut resumed = Events::at(&other, &format!("/locks/watch?prefix=w:2&after={}", seen[4].id)).await;
    assert_eq!(resumed.change().await.data["fence"], grant["fence"]);
}

async fn holders_are_shown_listed_and_watched(cluster: Cluster) {
    holders_are_shown(&cluster.client).await;
    held_locks_are_listed(&cluster.client).await;
    changes_of_locks_are_watched(&cluster).await;
}

crate::support::on_both_engines!(holders_are_shown_listed_and_watched);
