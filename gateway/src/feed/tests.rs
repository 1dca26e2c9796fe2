//! The feed without HTTP: which events viewers get.

use std::collections::BTreeMap;

use serde_json::json;

use super::*;

const NOW: f64 = 1_800_000_000.0;

fn feed() -> Feed {
    let feed = Feed::new(10, Duration::from_secs(900), &Metrics::new("test"));
    feed.reload(|mirror| mirror.load_drones(std::iter::empty()));
    assert!(feed.begin(None, NOW).is_none(), "not before all has been read");
    feed.reload(|mirror| mirror.load_deliveries(std::iter::empty()));
    feed
}

fn change(key: &str, version: u64, value: Option<&Value>) -> Change {
    Change {
        key: key.to_owned(),
        value: value.map(|value| serde_json::value::to_raw_value(value).unwrap()),
        version: kv_client::Version(format!("{version:016x}")),
    }
}

fn drone(feed: &Feed, id: &str, version: u64, record: Option<&Value>) {
    feed.change_drone(&change(&format!("drone:{id}"), version, record), |record| record);
}

fn delivery(feed: &Feed, id: &str, version: u64, status: &str) {
    let record = json!({"id": id, "status": status, "timestamp": NOW});
    feed.change_delivery(change(&format!("delivery:{id}"), version, Some(&record)));
}

fn text(batch: &Batch) -> String {
    let frames = batch.frames.iter().map(|frame| std::str::from_utf8(frame).unwrap());
    frames.collect()
}

/// Name and data of each event.
fn events(batch: &Batch) -> Vec<(String, Value)> {
    events_in(&text(batch))
}

fn events_in(text: &str) -> Vec<(String, Value)> {
    let field = |event: &str, name: &str| {
        let mut lines = event.lines().filter_map(|line| line.strip_prefix(name).map(str::to_owned));
        lines.next()
    };
    text.split("\n\n")
        .filter_map(|event| {
            let data = serde_json::from_str(&field(event, "data: ")?).unwrap();
            Some((field(event, "event: ")?, data))
        })
        .collect()
}

fn ids(items: &Value) -> Vec<&str> {
    items.as_array().unwrap().iter().map(|item| item["id"].as_str().unwrap()).collect()
}

#[test]
fn a_drone_event_has_only_the_changed_fields() {
    let feed = feed();
    drone(&feed, "drone-1", 1, Some(&json!({"id": "drone-1", "battery": 80, "freeze_until": 5})));
    assert!(feed.flush(NOW, false) && !feed.flush(NOW, false));
    let begin = feed.begin(None, NOW).unwrap();
    let (name, first) = events(&begin).remove(0);
    assert_eq!((name.as_str(), &first["drones"][0]["battery"]), ("snapshot", &json!(80)));

    drone(&feed, "drone-1", 2, Some(&json!({"id": "drone-1", "battery": 79})));
    drone(&feed, "drone-1", 1, Some(&json!({"id": "drone-1", "battery": 100})));
    feed.flush(NOW + 1.0, false);
    let next = feed.next(begin.at, NOW);
    assert_eq!(
        events(&next),
        [(
            "drones".to_owned(),
            json!({"at": NOW + 1.0, "items": [{"id": "drone-1", "battery": 79, "freeze_until": null}]})
        )]
    );
    drone(&feed, "drone-1", 3, None);
    feed.flush(NOW, false);
    let gone = json!({"at": NOW, "items": [{"id": "drone-1", "deleted": true}]});
    assert_eq!(events(&feed.next(next.at, NOW)), [("drones".to_owned(), gone)]);
    assert_eq!(events(&feed.begin(None, NOW).unwrap())[0].1["drones"], json!([]));
}

#[test]
fn a_frame_has_only_the_latest_version_of_each_record() {
    let feed = feed();
    let begin = feed.begin(None, NOW).unwrap();
    delivery(&feed, "a", 1, "pending");
    delivery(&feed, "b", 1, "pending");
    delivery(&feed, "a", 2, "assigned");
    feed.change_delivery(change("delivery:c", 1, Some(&json!("no record"))));
    drone(&feed, "drone-1", 1, Some(&json!({"id": "drone-1"})));
    feed.flush(NOW, false);
    let received = events(&feed.next(begin.at, NOW));
    assert_eq!((received[0].0.as_str(), received[1].0.as_str()), ("drones", "deliveries"));
    let items = &received[1].1["items"];
    assert_eq!((ids(items), &items[0]["status"]), (vec!["a", "b"], &json!("assigned")));
}

#[test]
fn a_reconnecting_viewer_gets_the_missed_frames_or_a_snapshot() {
    let feed = feed();
    delivery(&feed, "a", 1, "pending");
    feed.flush(NOW, false);
    let seen = feed.inner.lock().ring.id(1);
    for number in 2..=3 {
        delivery(&feed, "a", number, if number == 2 { "assigned" } else { "in_flight" });
        feed.flush(NOW, false);
    }
    let missed = events(&feed.begin(Some(&seen), NOW).unwrap());
    let statuses: Vec<_> = missed.iter().map(|(_, data)| &data["items"][0]["status"]).collect();
    assert_eq!(statuses, [&json!("assigned"), &json!("in_flight")]);
    for id in ["ffffffff-1", "nonsense", ""] {
        assert_eq!(events(&feed.begin(Some(id), NOW).unwrap())[0].0, "snapshot", "{id}");
    }
    let newest = feed.inner.lock().ring.id(3);
    assert!(feed.begin(Some(&newest), NOW).unwrap().frames.is_empty());
}

/// The state of a client after these events: the latest version of each record.
fn known(events: Vec<(String, Value)>) -> BTreeMap<String, Value> {
    let mut known = BTreeMap::new();
    for (kind, data) in events {
        if kind == "cluster" || data["cluster"].is_object() {
            let cluster = if kind == "cluster" { &data } else { &data["cluster"] };
            known.insert("cluster".to_owned(), cluster["at"].clone());
        }
        for items in [&data["items"], &data["drones"], &data["deliveries"]] {
            for item in items.as_array().into_iter().flatten() {
                known.insert(item["id"].as_str().unwrap().to_owned(), item["status"].clone());
            }
        }
    }
    known
}

#[test]
fn a_stream_that_is_cut_after_any_byte_resumes_without_a_gap() {
    let feed = feed();
    let begin = feed.begin(None, NOW).unwrap();
    for round in 1..=3_u32 {
        delivery(&feed, "a", round.into(), ["pending", "assigned", "in_flight"][round as usize - 1]);
        delivery(&feed, &format!("b{round}"), 1, "pending");
        let record = json!({"id": format!("drone-{round}"), "status": "idle"});
        drone(&feed, &format!("drone-{round}"), 1, Some(&record));
        feed.change_cluster(ClusterState {
            at: NOW + f64::from(round),
            ok: true,
            cluster: None,
            dispatching: None,
            city: None,
            alerts: None,
            out_of_service: None,
            has_quorum: true,
            error: None,
        });
        feed.flush(NOW, false);
    }
    let whole = text(&begin) + &text(&feed.next(begin.at, NOW));
    let all = known(events_in(&whole));
    assert_eq!((all.len(), &all["a"]), (8, &json!("in_flight")));
    let mut resumed = 0;
    for cut in 0..=whole.len() {
        // An event, with its id, takes effect at the empty line that ends it.
        let got = whole[..cut].rfind("\n\n").map_or("", |end| &whole[..end + 2]);
        let last_id = got.lines().rev().find_map(|line| line.strip_prefix("id: "));
        let rest = feed.begin(last_id, NOW).unwrap();
        let received = events_in(got).into_iter().chain(events(&rest)).collect();
        assert_eq!(known(received), all, "cut after byte {cut}, resumed at {last_id:?}");
        resumed += usize::from(last_id.is_some() && !text(&rest).contains("event: snapshot"));
    }
    assert!(resumed > whole.len() / 2, "most resume without a snapshot: {resumed}");
}

#[test]
fn a_slow_viewer_gets_a_snapshot() {
    let feed = feed();
    let begin = feed.begin(None, NOW).unwrap();
    for version in 1..=LAG_MAX_FRAMES {
        delivery(&feed, "a", version, "pending");
        feed.flush(NOW, false);
    }
    assert_eq!(feed.next(begin.at, NOW).frames.len(), 50);
    delivery(&feed, "a", LAG_MAX_FRAMES + 1, "assigned");
    feed.flush(NOW, false);
    let batch = feed.next(begin.at, NOW);
    let received = events(&batch);
    assert_eq!((received.len(), received[0].0.as_str()), (1, "snapshot"));
    assert_eq!(received[0].1["deliveries"][0]["status"], "assigned");
    assert!(feed.next(batch.at, NOW).frames.is_empty(), "it continues after the snapshot");
}

#[test]
fn viewers_share_one_snapshot() {
    let feed = feed();
    delivery(&feed, "a", 1, "pending");
    feed.flush(NOW, false);
    let of = |feed: &Feed| feed.begin(None, NOW).unwrap().frames[0].as_ptr();
    assert_eq!(of(&feed), of(&feed));
}

#[test]
fn after_a_reload_every_viewer_gets_a_snapshot() {
    let feed = feed();
    delivery(&feed, "a", 1, "pending");
    feed.flush(NOW, false);
    let begin = feed.begin(None, NOW).unwrap();
    let seen = feed.inner.lock().ring.id(begin.at);
    feed.reload(|mirror| mirror.load_deliveries(std::iter::empty()));
    let received = events(&feed.next(begin.at, NOW));
    assert_eq!((received[0].0.as_str(), &received[0].1["deliveries"]), ("snapshot", &json!([])));
    assert_eq!(events(&feed.begin(Some(&seen), NOW).unwrap())[0].0, "snapshot");
}

#[test]
fn the_mirror_keeps_assigned_deliveries_and_the_newest_others() {
    let feed = feed();
    delivery(&feed, "000000", 1, "in_flight");
    for number in 1..=mirror::OTHERS_MAX + 5 {
        delivery(&feed, &format!("{number:06}"), 1, "pending");
    }
    let snapshot = &events(&feed.begin(None, NOW).unwrap())[0].1;
    let kept = ids(&snapshot["deliveries"]);
    assert_eq!((kept.len(), kept[0], kept[1]), (mirror::OTHERS_MAX + 1, "000000", "000006"));
    feed.flush(NOW, false);
    let at = feed.inner.lock().ring.head();
    // A delivery that the mirror does not keep is still reported.
    delivery(&feed, "000001", 2, "delivered");
    feed.flush(NOW, false);
    assert_eq!(ids(&events(&feed.next(at, NOW))[0].1["items"]), ["000001"]);
}

#[test]
fn frames_are_kept_only_while_a_viewer_could_resume() {
    let feed = feed();
    let pass = |frames| (0..frames).for_each(|_| assert!(feed.flush(NOW, true)));
    pass(ring::FRAMES_MAX + 1);
    let at = feed.begin(None, NOW).unwrap().at;
    assert_eq!(feed.inner.lock().ring.after(at - 1), None);
    pass(ring::FRAMES_MAX);
    let id = feed.inner.lock().ring.id(at);
    assert_eq!(feed.begin(Some(&id), NOW).unwrap().frames.len(), ring::FRAMES_MAX);
}

#[test]
fn old_samples_are_dropped_without_a_request() {
    let (feed, empty) = (feed(), feed().latencies(NOW, 1.0));
    let record = json!({"id": "a", "status": "assigned", "timestamp": NOW, "assigned_at": NOW});
    feed.change_delivery(change("delivery:a", 1, Some(&record)));
    feed.flush(NOW + 899.0, false);
    assert_ne!(feed.latencies(NOW, 1.0), empty);
    feed.flush(NOW + 901.0, false);
    assert_eq!(feed.latencies(NOW, 1.0), empty);
}
