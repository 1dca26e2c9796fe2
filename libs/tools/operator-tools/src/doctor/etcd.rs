//! Findings about etcd, from the `/cluster` of a kvfront that runs on it.

use serde_json::Value;

use super::finding::Finding;

/// `doctor` gives a hint once the database uses this share of its quota.
const QUOTA_HINT_PCT: u64 = 80;
const MAKE_ROOM: &str = "compact and defragment it, and give it --auto-compaction-retention (docs/kv/etcd.md)";

pub(super) fn examine(cluster: &Value) -> Vec<Finding> {
    let list = |name: &str| cluster[name].as_array().into_iter().flatten();
    let engine = Finding::ok("engine", format!("etcd, {} of {} members up", cluster["up"], cluster["backends"]));
    let alarms = list("alarms").filter_map(Value::as_str).map(|alarm| {
        let advice = if alarm == "NOSPACE" { MAKE_ROOM } else { "replace the damaged member" };
        Finding::ill(
            "etcd",
            format!("alarm {alarm}: it rejects writes"),
            format!("{advice}; then `etcdctl alarm disarm`"),
        )
    });
    [engine].into_iter().chain(alarms).chain(list("nodes").map(member)).collect()
}

fn member(member: &Value) -> Finding {
    let text = |field: &str| member[field].as_str().unwrap_or("?");
    if member["up"] != true {
        return Finding::ill(
            "etcd",
            format!("{}: {}", text("name"), text("error")),
            "etcd serves while most members are up; look at this one's log",
        );
    }
    let role = if member["leader"] == true { "leader" } else { "follower" };
    let used = member["db_bytes"].as_u64().unwrap_or(0);
    let found = format!("{}: {role}, version {}, {} MiB", text("name"), text("version"), used >> 20);
    match member["quota_bytes"].as_u64() {
        Some(quota) if used >= quota / 100 * QUOTA_HINT_PCT => {
            Finding::hint("etcd", format!("{found}, near its quota of {} MiB", quota >> 20), MAKE_ROOM)
        }
        Some(quota) => Finding::ok("etcd", format!("{found} of a quota of {} MiB", quota >> 20)),
        None => Finding::ok("etcd", found),
    }
}
