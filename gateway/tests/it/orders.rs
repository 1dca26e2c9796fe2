//! Orders: which ones are accepted, how they are stored, and what happens when something fails meanwhile.

use std::collections::HashSet;
use std::time::Duration;

use bus::{Bus, Topic};
use kv_client::testing::{Call, Fault};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::world::{World, an_order, order_with_key};

#[tokio::test]
async fn an_order_is_stored_published_and_listed() {
    let world = World::start().await;
    let mut notifications = world.bus.subscribe(&Topic::work("delivery_requests"), 10).await;
    let mut order = an_order();
    order["colour"] = json!("red");
    let (status, record) = world.post_text(order.to_string()).await;
    assert_eq!(status, 201);
    let id = record["id"].as_str().unwrap();
    assert_eq!(
        (&record["status"], &record["drone_id"], &record["leg"]),
        (&json!("pending"), &Value::Null, &Value::Null)
    );
    assert_eq!((&record["origin_zone"], &record["destination_zone"]), (&json!("zone 0"), &json!("zone 3")));
    assert_eq!((&record["weight"], record.get("colour")), (&json!(2.5), None));
    assert!(record["timestamp"].as_f64().unwrap() > 1.6e9);

    assert_eq!(world.kv.value(&format!("delivery:{id}")).unwrap(), record);
    assert_eq!(world.kv.value(&format!("open:{id}")).unwrap()["id"], id);
    assert_eq!(world.get(&format!("/deliveries/{id}")).await, (200, record.clone()));
    let (_, list) = world.get("/deliveries").await;
    assert_eq!((&list["count"], &list["items"][0]), (&json!(1), &record));

    let notification = notifications.next().await.unwrap();
    let body: Value = serde_json::from_slice(&notification.body).unwrap();
    assert_eq!(
        body,
        json!({"delivery_id": id, "origin": record["origin"], "destination": record["destination"], "weight": 2.5})
    );
    world.until("the index has it", async || world.index() == [id]).await;
}

/// Places `an_order` with further fields. Returns the record and the warnings.
async fn order_with(world: &World, fields: &str, header: (&str, &str)) -> (Value, Vec<String>) {
    let body = an_order().to_string().replacen('{', &format!("{{{fields}"), 1);
    let request = world.client.post(world.url("/deliveries")).header(header.0, header.1);
    let response = request.body(body).send().await.unwrap();
    let warnings = response.headers().get_all("x-warning").iter();
    let warnings = warnings.map(|text| text.to_str().unwrap().to_owned()).collect();
    (response.json().await.unwrap(), warnings)
}

#[tokio::test]
async fn ignored_fields_of_an_order_get_warnings() {
    let world = World::start().await;
    let long = format!(r#""reference":"{}","#, "x".repeat(1_025));
    for (fields, warning) in [
        (r#""priorty":"high","#, r#""priorty" is ignored; did you mean "priority"?"#),
        (r#""reference":{"id":1},"#, "reference is ignored: got an object"),
        (&long, "reference is ignored: got 1025 bytes"),
    ] {
        let (record, warnings) = order_with(&world, fields, ("accept", "*/*")).await;
        assert_eq!((&record["status"], record.get("reference")), (&json!("pending"), None));
        assert!(warnings.len() == 1 && warnings[0].contains(warning), "{warnings:?}");
    }
    let key = ("idempotency-key", "k");
    assert!(order_with(&world, r#""reference":1,"#, key).await.1.is_empty());
    assert!(order_with(&world, r#""reference":"1","#, key).await.1.is_empty());
    let (_, warnings) = order_with(&world, r#""reference":2,"#, key).await;
    assert!(warnings[0].contains("earlier order"), "{warnings:?}");
    let (_, list) = world.get("/deliveries?stauts=failed").await;
    assert!(list["warnings"][0].as_str().unwrap().contains("\"status\""), "{list}");
}

#[tokio::test]
async fn a_numeric_reference_is_kept_as_it_was_written() {
    let world = World::start().await;
    for number in ["1042", "12345678901234567890123", "1.10", "1e3"] {
        let (record, warnings) = order_with(&world, &format!(r#""reference": {number} ,"#), ("accept", "*/*")).await;
        assert_eq!((&record["reference"], warnings), (&json!(number), vec![]));
    }
}

#[tokio::test]
async fn the_last_order_of_a_wave_says_when_the_next_begins() {
    let world = World::start().await;
    let (record, _) = order_with(&world, "", ("dronedispatch-pause", "65")).await;
    assert_eq!(record["next_wave_at"], record["timestamp"].as_f64().unwrap() + 65.0);
    let (error, _) = order_with(&world, "", ("dronedispatch-pause", "-1")).await;
    assert_eq!(error["field"], "dronedispatch-pause");
}

#[tokio::test]
async fn an_order_keeps_the_chain_of_the_workflow_that_placed_it() {
    let world = World::start().await;
    let (record, _) = order_with(&world, "", ("dronedispatch-chain", "3.a-b")).await;
    assert_eq!(record["chain"], "3.a-b");
    let (record, _) = order_with(&world, r#""chain":"3.a-b","#, ("accept", "*/*")).await;
    assert_eq!(record.get("chain"), None);
    let (error, _) = order_with(&world, "", ("dronedispatch-chain", "a b")).await;
    assert_eq!(error["field"], "dronedispatch-chain");
}

#[tokio::test]
async fn an_order_may_have_a_byte_order_mark_or_be_utf16_or_gzip() {
    use std::io::Write as _;
    let world = World::start().await;
    let text = format!("\u{FEFF}{}", an_order());
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packer.write_all(text.as_bytes()).unwrap();
    let packed = packer.finish().unwrap();
    let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let large = {
        let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer.write_all(&vec![b' '; 1 << 20]).unwrap();
        packer.finish().unwrap()
    };
    for (body, encoding, status) in [
        (text.clone().into_bytes(), "identity", 201),
        (utf16, "identity", 201),
        (packed.clone(), "gzip", 201),
        (packed, "br", 415),
        (large, "gzip", 413),
    ] {
        let request = world.client.post(world.url("/deliveries")).header("content-encoding", encoding);
        let response = request.body(body).send().await.unwrap();
        assert_eq!(response.status(), status, "{encoding}: {}", response.text().await.unwrap());
    }
}

#[tokio::test]
async fn an_order_keeps_the_trace_context_of_its_request() {
    const PARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
    let world = World::start().await;
    let mut notifications = world.bus.subscribe(&Topic::work("delivery_requests"), 10).await;
    let order = |headers: &[(&'static str, &'static str)]| {
        let request = world.client.post(world.url("/deliveries")).body(an_order().to_string());
        headers.iter().fold(request, |request, (name, value)| request.header(*name, *value))
    };
    let headers = [("traceparent", PARENT), ("tracestate", "team=drones"), ("x-request-id", "id-7")];
    let record: Value = order(&headers).send().await.unwrap().json().await.unwrap();
    // Tracing is off, so the trace context is passed on as it came.
    for (field, value) in [("traceparent", PARENT), ("tracestate", "team=drones"), ("request_id", "id-7")] {
        assert_eq!(record[field], value, "{record}");
    }
    let notification = notifications.next().await.unwrap();
    assert_eq!(notification.context.span.unwrap().traceparent().as_str(), PARENT);
    assert_eq!(notification.context.request_id.as_deref(), Some("id-7"));
    notification.ack().await;
    // Invalid values are left out, and missing ones are not invented.
    let headers = [("traceparent", "00-xyz"), ("tracestate", "team=drones"), ("x-request-id", "id 7")];
    let record: Value = order(&headers).send().await.unwrap().json().await.unwrap();
    for field in ["traceparent", "tracestate", "request_id"] {
        assert!(record.get(field).is_none(), "{record}");
    }
}

#[tokio::test]
async fn an_invalid_order_gets_an_error_that_names_the_problem() {
    let world = World::start().await;
    let with = |change: fn(&mut Value)| {
        let mut order = an_order();
        change(&mut order);
        order.to_string()
    };
    let text = an_order().to_string();
    let cases: Vec<(String, u16, &str)> = vec![
        (with(|o| o["origin"]["lat"] = json!(91)), 422, "origin.lat"),
        (with(|o| o["destination"]["lon"] = json!(-180.01)), 422, "destination.lon"),
        (with(|o| o["weight"] = json!(0)), 422, "weight"),
        (with(|o| o["weight"] = json!(-1)), 422, "weight"),
        (with(|o| o["weight"] = json!("heavy")), 422, "weight"),
        (with(|o| o["weight"] = Value::Null), 422, "weight"),
        (with(|o| o["origin"] = json!("Rome")), 422, "origin"),
        (with(|o| drop(o.as_object_mut().unwrap().remove("destination"))), 422, "destination"),
        (text.replace(":2.5", ":NaN"), 422, "weight"),
        (text.replace(":41.9", ":1e999"), 422, "origin.lat"),
        ("[]".to_owned(), 422, "body"),
        ("{\"origin\":".to_owned(), 400, "JSON"),
        (String::new(), 400, "empty"),
        (with(|o| o["note"] = json!("x".repeat(2 << 20))), 413, "larger"),
    ];
    for (body, expected, named) in cases {
        let shown: String = body.chars().take(80).collect();
        let (status, response) = world.post_text(body).await;
        let detail = response["detail"].as_str().unwrap();
        assert_eq!(status, expected, "{shown}: {detail}");
        assert!(detail.contains(named), "{shown}: {detail}");
    }
    let (_, list) = world.get("/deliveries").await;
    assert_eq!(list["count"], 0);
}

#[tokio::test]
async fn surplus_slashes_in_a_path_are_ignored() {
    let world = World::start().await;
    for path in ["/deliveries/", "//deliveries", "/deliveries//"] {
        let request = world.client.post(world.url(path)).body(an_order().to_string());
        let (status, record) = crate::world::status_and_json(request.send().await.unwrap()).await;
        assert_eq!(status, 201, "{path}: {record}");
        let one = format!("/deliveries/{}/", record["id"].as_str().unwrap());
        assert_eq!(world.get(&one).await, (200, record));
    }
    assert_eq!(world.get("/deliveries/?limit=2").await.1["count"], 2);
    for path in ["/health/", "/ready/", "/stats/", "/zones/"] {
        assert_eq!(world.get(path).await.0, 200, "{path}");
    }
    assert_eq!(world.delete("/deliveries/").await.0, 405);
    assert_eq!(world.get("/nowhere/").await.0, 404);
}

#[tokio::test]
async fn orders_outside_the_zones_are_accepted() {
    let world = World::start().await;
    let mut order = an_order();
    order["origin"] = json!({"lat": 48.85, "lon": 2.35});
    let (status, record) = world.post_text(order.to_string()).await;
    assert_eq!((status, &record["origin_zone"]), (201, &Value::Null));
}

#[tokio::test]
async fn an_order_with_latitude_and_longitude_exchanged_is_rejected_with_its_field() {
    let world = World::start().await;
    for field in ["origin", "destination"] {
        let mut order = an_order();
        order[field] = json!({"lat": order[field]["lon"], "lon": order[field]["lat"]});
        let (status, response) = world.post_text(order.to_string()).await;
        assert_eq!((status, &response["field"]), (422, &json!(field)), "{response}");
        assert!(response["detail"].as_str().unwrap().contains("exchanged"), "{response}");
    }
}

#[tokio::test]
async fn an_idempotency_key_accepts_an_equivalent_body_and_rejects_a_different_one() {
    let world = World::start().await;
    let (status, first) = world.order_with_key("k", &an_order()).await;
    assert_eq!(status, 201);
    let mut same = an_order();
    same["weight"] = json!(25e-1);
    same["extra"] = json!(1);
    let (status, second) = world.order_with_key("k", &same).await;
    assert_eq!((status, &second), (200, &first));
    let mut other = an_order();
    other["weight"] = json!(3);
    let (status, rejected) = world.order_with_key("k", &other).await;
    assert_eq!(status, 422, "{rejected}");
    assert!(rejected["detail"].as_str().unwrap().contains("Idempotency-Key"));
    let (status, another) = world.order_with_key("k/2", &other).await;
    assert_eq!(status, 201);
    assert_ne!(another["id"], first["id"]);
    for bad in [" ", &"k".repeat(256)] {
        let (status, rejected) = world.order_with_key(bad, &other).await;
        assert!(status == 422 && rejected["detail"].as_str().unwrap().contains("Idempotency-Key"), "{rejected}");
    }
    world.until("both are in the index", async || world.index().len() == 2).await;
    // The repeat shows the record as it is now.
    let id = first["id"].as_str().unwrap();
    let mut flying = first.clone();
    flying["status"] = json!("delivered");
    world.kv.set(&format!("delivery:{id}"), &flying);
    world.kv.with(|store| store.remove(&format!("open:{id}")));
    assert_eq!(world.order_with_key("k", &an_order()).await, (200, flying));
    assert_eq!(world.kv.value(&format!("open:{id}")), None, "an ended order is not opened again");
}

/// Sends one order with one key from `senders` clients at once, to all three gateways. Returns the ids in the
/// responses, after checking that there is only one id and one 201.
async fn one_order_of_racing(world: &World, senders: usize, key: &'static str) -> HashSet<String> {
    let racing: Vec<_> = (0..senders)
        .map(|number| {
            let (client, url) = (world.client.clone(), world.urls[number % 3].clone());
            tokio::spawn(async move { order_with_key(&client, &url, key, &an_order()).await })
        })
        .collect();
    let mut ids = HashSet::new();
    let mut created = 0;
    for one in racing {
        let (status, body) = one.await.unwrap();
        assert!(status == 200 || status == 201, "{status} {body}");
        created += usize::from(status == 201);
        ids.insert(body["id"].as_str().unwrap().to_owned());
    }
    assert_eq!((created, ids.len()), (1, 1));
    ids
}

#[tokio::test]
async fn fifty_racing_requests_on_three_gateways_create_one_order() {
    let world = World::with_gateways(3).await;
    world.kv.delay(Duration::from_millis(2));
    let ids = one_order_of_racing(&world, 50, "race").await;
    world.until("the index has it", async || world.index().len() == 1).await;
    assert_eq!(world.get("/deliveries").await.1["count"], 1);
    let kv = world.stop().await;
    assert_eq!(
        kv.record::<Vec<String>>("deliveries_index").unwrap(),
        ids.into_iter().collect::<Vec<_>>(),
        "each at most once"
    );
}

#[tokio::test]
async fn a_retry_completes_a_partly_written_order() {
    let world = World::with_gateways(2).await;
    // The first gateway fails after this many of its writes (the key's entry, the open entry, the record),
    // and so do all its later ones, as if it had died.
    for writes in 0..=3 {
        let key = format!("half-{writes}");
        let indexed = world.index().len();
        world.kv.outage(Some(Fault::Unavailable));
        world.kv.fail_next(Call::Batch, 1, Fault::UnknownAfter(writes));
        let (status, body) = world.order_with_key(&key, &an_order()).await;
        assert_eq!((status, &body["outcome"]), (503, &json!("unknown")), "{writes}: {body}");
        let remembered = world.kv.value(&format!("idem:{key}"));
        let id = remembered.as_ref().map(|entry| entry["id"].as_str().unwrap().to_owned());
        assert_eq!(id.is_some(), writes > 0);
        if let Some(id) = &id {
            let stored = [format!("open:{id}"), format!("delivery:{id}")].map(|key| world.kv.value(&key).is_some());
            assert_eq!(stored, [writes > 1, writes > 2]);
        }
        world.kv.outage(None);

        let records = world.kv.with(|store| store.keys("delivery:").len());
        let (status, record) = order_with_key(&world.client, &world.urls[1], &key, &an_order()).await;
        assert_eq!(status, if writes == 0 { 201 } else { 200 }, "{writes}: {record}");
        let is_new = writes < 3;
        assert_eq!(world.kv.with(|store| store.keys("delivery:").len()), records + usize::from(is_new));
        let found = record["id"].as_str().unwrap();
        if let (Some(id), Some(remembered)) = (&id, &remembered) {
            assert_eq!((found, &record["timestamp"]), (id.as_str(), &remembered["at"]));
        }
        assert!(world.kv.value(&format!("open:{found}")).is_some());
        assert_eq!(world.kv.value(&format!("delivery:{found}")).unwrap(), record);
        if is_new {
            world.until("the index has it", async || world.index().len() == indexed + 1).await;
        }
        let mut other = an_order();
        other["weight"] = json!(3);
        assert_eq!(world.order_with_key(&key, &other).await.0, 422);
    }
}

#[tokio::test]
async fn a_lost_kv_response_after_any_write_is_hidden_from_the_client() {
    let world = World::start().await;
    for writes in 0..=3 {
        let key = format!("lost-{writes}");
        world.kv.fail_next(Call::Batch, 1, Fault::UnknownAfter(writes));
        let (status, first) = world.order_with_key(&key, &an_order()).await;
        assert_eq!(status, 201, "{writes}: {first}");
        let (status, second) = world.order_with_key(&key, &an_order()).await;
        assert_eq!((status, &second["id"]), (200, &first["id"]), "{writes}");
        let records = world.kv.with(|store| store.keys("delivery:").len());
        assert_eq!(records, writes + 1, "each order exists once");
        world.until("it is in the index, once", async || world.index().len() == writes + 1).await;
    }
}

#[tokio::test]
async fn an_order_with_a_new_key_costs_one_kv_request() {
    test_support::idle_clock::start();
    let world = World::start().await;
    let calls = || [Call::Get, Call::Put, Call::Batch].map(|call| world.kv.count(call));
    // Background loops read the zones and the open orders meanwhile, a few times a second.
    let before = calls();
    for number in 0..100 {
        let (status, _) = world.order_with_key(&format!("one-{number}"), &an_order()).await;
        assert_eq!(status, 201);
    }
    let after = calls();
    let batches = after[2] - before[2];
    assert!((100..120).contains(&batches), "{batches} batches");
    assert!(after[0] - before[0] < 50 && after[1] == before[1], "{before:?} {after:?}");
}

#[tokio::test]
async fn an_idempotency_key_expires_after_a_day() {
    let world = World::with_gateways(3).await;
    let now = service::clock::unix_sec();
    let entry = |hours: f64| json!({"id": "old", "body_hash": "another", "at": now - hours * 3_600.0});
    world.kv.set("idem:young", &entry(23.9));
    let (status, rejected) = world.order_with_key("young", &an_order()).await;
    assert_eq!(status, 422, "{rejected}");

    world.kv.set("idem:old", &entry(24.1));
    world.kv.delay(Duration::from_millis(2));
    let ids = one_order_of_racing(&world, 30, "old").await;
    assert_eq!(world.kv.with(|store| store.keys("delivery:").len()), 1);
    assert!(ids.contains(world.kv.value("idem:old").unwrap()["id"].as_str().unwrap()));
}

#[tokio::test]
async fn transient_kv_errors_are_hidden_from_the_client() {
    let world = World::start().await;
    for fault in [Fault::Unavailable, Fault::UnknownNotDone, Fault::UnknownDone, Fault::LostAnswer] {
        let (before, key) =
            (world.get("/deliveries?limit=1000").await.1["count"].as_u64().unwrap(), format!("{fault:?}"));
        world.kv.fail_next(Call::Batch, 2, fault);
        world.order().await;
        world.kv.fail_next(Call::Batch, 1, fault);
        world.kv.fail_next(Call::Cas, 1, fault);
        let (status, first) = world.order_with_key(&key, &an_order()).await;
        assert_eq!(status, 201, "{fault:?}: {first}");
        let (status, second) = world.order_with_key(&key, &an_order()).await;
        assert_eq!((status, &second["id"]), (200, &first["id"]), "{fault:?}");
        let after = world.get("/deliveries?limit=1000").await.1["count"].as_u64().unwrap();
        assert_eq!(after - before, 2, "{fault:?}: each order exists once");
    }
    world.until("all are in the index, once", async || world.index().len() == 8).await;
}

#[tokio::test]
async fn an_order_with_a_key_waits_out_a_stall_while_a_quorum_is_alive() {
    test_support::idle_clock::start();
    // More failures than attempts within the usual time.
    let world = World::start().await;
    world.kv.fail_next(Call::Batch, 18, Fault::UnknownNotDone);
    let (status, first) = world.order_with_key("stall", &an_order()).await;
    assert_eq!(status, 201, "{first}");
    assert_eq!(world.order_with_key("stall", &an_order()).await, (200, first));

    world.kv.fail_next(Call::Batch, 100, Fault::UnknownNotDone);
    let (status, body) = world.post_text(an_order().to_string()).await;
    assert_eq!((status, &body["outcome"]), (503, &json!("unknown")), "without a key");
    world.kv.silence_nodes(2);
    let before = world.kv.count(Call::Batch);
    let (status, body) = world.order_with_key("away", &an_order()).await;
    assert_eq!((status, &body["outcome"]), (503, &json!("unknown")), "without a quorum");
    assert!(world.kv.count(Call::Batch) - before < 20, "the deadline is not extended");
    assert_eq!(world.kv.with(|store| store.keys("delivery:").len()), 1);
}

#[tokio::test]
async fn an_outage_gives_503_in_time_with_the_correct_outcome() {
    test_support::idle_clock::start();
    let world = World::start().await;
    for (fault, outcome) in [(Fault::Unavailable, Value::Null), (Fault::UnknownNotDone, json!("unknown"))] {
        world.kv.outage(Some(fault));
        let start = Instant::now();
        let (status, body) = world.post_text(an_order().to_string()).await;
        assert!(start.elapsed() < Duration::from_millis(2_500), "{:?}", start.elapsed());
        assert_eq!((status, &body["outcome"]), (503, &outcome), "{body}");
        if outcome == "unknown" {
            let detail = body["detail"].as_str().unwrap();
            assert!(detail.contains(body["id"].as_str().unwrap()) && detail.contains("Idempotency-Key"), "{detail}");
        }
    }
    // The KV is silent: the response still comes within the request's time.
    world.kv.outage(None);
    world.kv.delay(Duration::from_secs(5));
    let start = Instant::now();
    let (status, body) = world.post_text(an_order().to_string()).await;
    assert_eq!((status, &body["outcome"]), (503, &json!("unknown")));
    assert!(start.elapsed() < Duration::from_millis(2_500), "{:?}", start.elapsed());
}

#[tokio::test]
async fn orders_do_not_wait_for_broker_or_index() {
    test_support::idle_clock::start();
    let world = World::start().await;
    world.bus.shut_down();
    // The index cannot be written, because every single CAS fails as long as these faults last.
    world.kv.fail_next(Call::Cas, 5, Fault::Unavailable);
    let start = Instant::now();
    let ids: Vec<_> =
        [world.order().await, world.order().await].map(|order| order["id"].as_str().unwrap().to_owned()).into();
    assert!(start.elapsed() < Duration::from_secs(1), "{:?}", start.elapsed());
    world.until("the index catches up", async || world.index() == ids).await;
}

#[tokio::test]
async fn the_index_keeps_the_newest_thousand_of_all_gateways() {
    let world = World::with_gateways(2).await;
    let old: Vec<String> = (0..1_000).map(|number| format!("00000000-{number:04}")).collect();
    world.kv.set("deliveries_index", &old);
    let mut ids = Vec::new();
    for round in 0..20 {
        let url = format!("{}/deliveries", world.urls[round % 2]);
        let (status, body) =
            crate::world::status_and_json(world.client.post(url).body(an_order().to_string()).send().await.unwrap())
                .await;
        assert_eq!(status, 201);
        ids.push(body["id"].as_str().unwrap().to_owned());
    }
    ids.sort();
    world.until("all are in the index", async || world.index()[980..] == ids).await;
    assert_eq!(world.index()[..980], old[20..]);
}

#[tokio::test]
async fn a_starting_gateway_adds_missing_ids_to_the_index() {
    let mut world = World::start().await;
    let mut ids = Vec::new();
    for _ in 0..3 {
        ids.push(world.order().await["id"].as_str().unwrap().to_owned());
    }
    world.until("the index has them", async || world.index() == ids).await;
    world.kv.set("deliveries_index", &ids[..1]);
    world.add_gateway().await;
    world.until("all are back", async || world.index() == ids).await;
}

#[tokio::test]
async fn queued_ids_are_written_to_the_index_at_shutdown() {
    let world = World::start().await;
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    let kv = world.stop().await;
    assert_eq!(kv.record::<Vec<String>>("deliveries_index"), Some(vec![id]));
}

#[tokio::test]
async fn a_busy_concurrent_writer_does_not_keep_ids_out_of_the_index() {
    test_support::idle_clock::start();
    let world = World::start().await;
    world.kv.delay(Duration::from_millis(1));
    let append = |number: usize| {
        world.kv.with(|store| {
            let mut ids: Vec<Value> =
                store.value("deliveries_index").and_then(|list| list.as_array().cloned()).unwrap_or_default();
            ids.push(json!(format!("00000000-{number:04}")));
            store.set("deliveries_index", &ids);
        });
    };
    let id = world.order().await["id"].as_str().unwrap().to_owned();
    // Another writer changes the index almost without a break.
    let start = Instant::now();
    for number in 0.. {
        append(number);
        if world.index().contains(&id) {
            break;
        }
        assert!(start.elapsed() < Duration::from_secs(2), "kept out by {number} other writes");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn an_order_from_or_to_a_no_fly_zone_is_rejected_with_its_field() {
    let world = World::start().await;
    let order = |from: f64, to: f64| json!({"origin": {"lat": 41.89, "lon": from}, "destination": {"lat": 41.89, "lon": to}, "weight": 1.0});
    let inside = order(12.45, 12.48);
    let (status, before) = world.order_with_key("before", &inside).await;
    assert_eq!(status, 201);
    let kv = world.stop().await;
    let mut zones = kv.value("zones_config").unwrap();
    let corner = |lat: f64, lon: f64| json!({"lat": lat, "lon": lon});
    zones["no_fly"] = json!([{"vertices": [corner(41.88, 12.47), corner(41.88, 12.49), corner(41.90, 12.48)]}]);
    kv.set("zones_config", &zones);
    // A gateway that knows no other zones yet.
    let world = World::on(kv, 1, &[]).await;
    assert_eq!(world.get("/zones").await.1["no_fly"], zones["no_fly"]);
    for (body, field) in [(inside.clone(), "destination"), (order(12.48, 12.45), "origin")] {
        let (status, response) = world.post_text(body.to_string()).await;
        assert_eq!((status, &response["field"]), (422, &json!(field)));
        assert_eq!(
            response["detail"],
            format!("{field}: got lat 41.89, lon 12.48, inside no_fly[0]; expected a place outside the no-fly zones")
        );
    }
    assert_eq!(world.post_text(order(12.45, 12.465).to_string()).await.0, 201);
    // A repeat of an order that was accepted before gets the same response. With another key it is a new order.
    let (status, again) = world.order_with_key("before", &inside).await;
    assert_eq!((status, &again["id"]), (200, &before["id"]));
    assert_eq!(world.order_with_key("after", &inside).await.0, 422);
}
