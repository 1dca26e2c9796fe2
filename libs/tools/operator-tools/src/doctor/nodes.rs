//! Findings about the kvstores and their ring, from the `/cluster` of a kvfront.

use std::time::Duration;

use http_client::Url;
use kv_api::{DiskState, DiskStatus, MemoryStatus, NodeDamage, NodeRole, NodesByZone, RingPhase, RingStatus, zone_in};
use serde::Deserialize as _;
use serde_json::Value;
use service::origin_check::leads_here;

use super::clock;
use super::finding::Finding;
use crate::gateway::Gateway;
use crate::ring::damage::{Problem, RUNBOOK, problems};
use crate::ring::preview::describe_zones;
use crate::ring::progress;
use crate::ring::tolerance::{Tolerance, down_zones, is_absent};

/// The largest clock difference that nodes accept, in milliseconds: the default of `MAX_CLOCK_SKEW_MS`.
const CLOCK_SKEW_MAX_MS: i64 = 500;
/// The delay before a waiting ring change is read again. A healthy change waits too, for about a second at the start of each phase.
const RECHECK_AFTER: Duration = Duration::from_secs(2);
pub(super) const SLOW_DISK_ADVICE: &str = "its data is intact, and it catches up by itself: stop what else keeps its drive busy, \
    look for I/O errors in the kernel's log, or move its files to a faster drive";
const SLOW_LINK_ADVICE: &str = "its data is intact: check the bandwidth and the latency between kvfront and the node, and the load \
    of their machines";

/// The kvfront's `/cluster`, if it responds.
pub(super) async fn fetch_cluster(kvfront: &Gateway) -> Option<Value> {
    let cluster: Value = kvfront.get("/cluster").await.ok()?;
    if ring_of(&cluster).is_some_and(|ring| ring.phase != RingPhase::Settled && ring.waiting_for.is_some()) {
        tokio::time::sleep(RECHECK_AFTER).await;
        return Some(kvfront.get("/cluster").await.unwrap_or(cluster));
    }
    Some(cluster)
}

pub(super) fn examine(cluster: &Value) -> Vec<Finding> {
    let Some(nodes) = cluster["nodes"].as_array() else {
        return Vec::new();
    };
    let ring = ring_of(cluster);
    let role = |node: &Value| {
        let mut members = ring.iter().flat_map(|ring| &ring.nodes);
        let member = members.find(|member| node["name"] == *member.name);
        member.map_or(NodeRole::Member, |member| member.role)
    };
    let is_affected = |node: &&Value| node["up"] == false || standing_unless_voting(node, role(node)).is_some();
    let with_tolerated_zones = ring.as_ref().filter(|ring| tolerates_by_zones(ring));
    let is_tolerated = nodes.iter().filter(is_affected).count() <= 1 || with_tolerated_zones.is_some();
    let has_full_nodes = nodes.iter().any(is_full);
    let down = with_tolerated_zones.filter(|_| !has_full_nodes).map(staying_down_zones);
    let down = down.unwrap_or_default();
    let mut findings = Vec::from_iter(down.iter().map(|(zone, names)| zone_outage(zone, names, nodes)));
    for node in nodes {
        let name = node["name"].as_str().unwrap_or("?");
        if let Some(error) = node["error"].as_str()
            && let Some(advice) = node["code"].as_str().and_then(clock::advice)
        {
            findings.push(Finding::ill("clock", format!("{name}: {error}"), advice));
            continue;
        }
        let slowness = slowness(node, name);
        // A node that is suspected for being slow needs neither a start nor a replacement.
        if (slowness.is_none() || node["up"] != false) && zone_in(&down, name).is_none() {
            findings.extend(state(node, name, role(node), is_tolerated, has_full_nodes));
        }
        findings.extend(slowness);
        findings.extend(disk(node, name));
        findings.extend(memory(node, name));
        findings.extend(damage(node, name));
        findings.extend(rollback(node, name));
        let ahead_ms = node["clock_ahead_ms"].as_i64().unwrap_or(0);
        // A slow response can make a node look behind. One that really is behind rejects kvfront's messages.
        if ahead_ms > CLOCK_SKEW_MAX_MS || ahead_ms < -CLOCK_SKEW_MAX_MS && node["clock_refusals"] != 0 {
            findings.push(Finding::ill(
                "clock",
                format!("{name} is {ahead_ms} ms ahead of kvfront"),
                "correct the wrong clock (NTP)",
            ));
        }
    }
    if let Some(share) = cluster["quorum_share"].as_f64().filter(|share| 0.0 < *share && *share < 1.0) {
        let found = format!(
            "only {} % of the keys have a quorum; the others and all scans return 503",
            (100.0 * share).floor()
        );
        findings.push(Finding::ill(
            "cluster",
            found,
            "start the nodes that are down or have old files, on their newest files",
        ));
    }
    if findings.is_empty() {
        let waiting = cluster["hints_waiting"].as_u64().unwrap_or(0);
        findings.push(Finding::ok("cluster", format!("{} nodes up, {waiting} hints waiting", nodes.len())));
    }
    findings.insert(0, Finding::ok("engine", "kvstore"));
    findings.extend(ring.as_ref().and_then(zones));
    findings.extend(ring.as_ref().and_then(change));
    findings
}

/// Whether the ring has availability zones, and serves every key without the nodes that do not vote.
fn tolerates_by_zones(ring: &RingStatus) -> bool {
    !ring.zones.is_empty() && Tolerance::of(ring).tolerates(|name| is_absent(ring, name))
}

/// The zones that are down, except those with a node that is leaving, which gets other advice.
fn staying_down_zones(ring: &RingStatus) -> NodesByZone {
    let mut down = down_zones(ring);
    let leaving = ring.nodes.iter().filter(|node| node.role == NodeRole::Leaving);
    down.retain(|_, names| !leaving.clone().any(|node| names.contains(&node.name)));
    down
}

/// One finding in place of one for each of the zone's nodes.
fn zone_outage(zone: &str, names: &[String], nodes: &[Value]) -> Finding {
    let mut own = nodes.iter().filter(|node| node["zone"] == zone);
    let error = own.find_map(|node| node["error"].as_str()).unwrap_or("no answer");
    let found = format!("the availability zone {zone} ({}) is down: {error}", names.join(", "));
    let advice = "all keys are served, and nothing is lost while the other zones stay up: start its nodes, on empty disks if their own \
        are lost; if it is gone for good, `dronedispatch ring replace` (docs/kv/ring.md, \"Availability zones\")";
    Finding::ill("cluster", found, advice)
}

fn zones(ring: &RingStatus) -> Option<Finding> {
    let (zones, tolerated) = (describe_zones(&ring.zones), Tolerance::of(ring).describe());
    let found = format!("availability zones {zones}; with all nodes up, it tolerates {tolerated}");
    (!zones.is_empty()).then(|| Finding::ok("ring", found))
}

/// Whether the kvfront finds no node's clock ahead. To a node, requests that arrive late look the same as its own clock being ahead. The
/// kvfront can distinguish the two, because it rejects the responses of a node whose clock is ahead.
pub(super) fn has_no_clock_ahead(cluster: &Value) -> bool {
    let is_not_ahead = |node: &Value| node["clock_refusals"] == 0 || node["clock_ahead_ms"].as_i64() <= Some(0);
    cluster["nodes"].as_array().is_some_and(|nodes| nodes.iter().all(is_not_ahead))
}

/// Whether the ring has changed and has no further need for a node with this name or host.
pub(super) fn is_decommissioned(cluster: &Value, service: &str) -> bool {
    let is_its_host = |url: &str| Url::parse(url).is_ok_and(|url| url.host_str() == Some(service));
    ring_of(cluster).is_some_and(|ring| {
        let mut staying = ring.nodes.iter().filter(|node| node.role != NodeRole::Leaving);
        ring.number > 1 && !staying.any(|node| node.name == service || is_its_host(&node.url))
    })
}

/// Whether kvfront has a node in this container, or at this port of its own machine. If any other node is down, [`examine`] reports it.
pub(super) fn has_local(cluster: &Value, service: &str, port: u16) -> bool {
    let nodes = cluster["nodes"].as_array().into_iter().flatten();
    let mut urls = nodes.filter_map(|node| Url::parse(node["url"].as_str()?).ok());
    urls.any(|url| {
        let host = url.host_str().unwrap_or_default();
        host == service || leads_here(host.as_bytes()) && url.port() == Some(port)
    })
}

fn ring_of(cluster: &Value) -> Option<RingStatus> {
    RingStatus::deserialize(&cluster["change"]).ok()
}

fn state(node: &Value, name: &str, role: NodeRole, is_tolerated: bool, has_full_nodes: bool) -> Option<Finding> {
    if node["up"] == false {
        let error = node["error"].as_str().unwrap_or("it does not answer");
        let zone = node["zone"].as_str().map(|zone| format!(" in the availability zone {zone}"));
        let found = format!("kvfront suspects {name}{}: {error}", zone.unwrap_or_default());
        return Some(match role {
            NodeRole::Member if !is_tolerated => Finding::ill(
                "cluster",
                found,
                "several nodes are affected: start them on their newest files, and wipe or replace none",
            ),
            NodeRole::Member if has_full_nodes => Finding::ill(
                "cluster",
                found,
                "start it, on an empty disk if its own is lost; the full nodes may have no room for a replacement's copies",
            ),
            NodeRole::Member if node["zone"].is_string() => Finding::ill(
                "cluster",
                found,
                "nothing is lost while the other availability zones stay up: start it or correct its URL, and hints and filling do \
                 the rest; if it is gone for good, `dronedispatch ring replace`",
            ),
            NodeRole::Member => Finding::ill(
                "cluster",
                found,
                "nothing is lost while it is the only one: start it or correct its URL, and hints and filling do the rest; \
                 if it is gone for good, `dronedispatch ring replace`",
            ),
            NodeRole::Joining => Finding::hint("cluster", found, "it is joining, so the ring serves without it"),
            NodeRole::Leaving => {
                Finding::hint("cluster", found, "it is leaving: keep the other nodes up until the change is complete")
            }
        });
    }
    let standing = standing_unless_voting(node, role)?;
    let reason = node["error"].as_str().map(|error| format!(": {error}"));
    let found = format!("{name} is {standing}{}", reason.unwrap_or_default());
    if standing == "filling" && is_full(node) {
        let advice = "its refill needs more memory or space on that node; keep the others up meanwhile";
        return Some(Finding::ill("cluster", found, advice));
    }
    Some(Finding::hint(
        "cluster",
        found,
        "a single node, or one availability zone, is refilled or compared automatically: keep the others up meanwhile; if a quorum of disks is lost or old, start \
         those nodes on their newest files, or else `dronedispatch backup --from-nodes` saves the rest",
    ))
}

fn is_full(node: &Value) -> bool {
    node["disk"]["state"] == "full" || MemoryStatus::deserialize(&node["memory"]).is_ok_and(MemoryStatus::is_full)
}

/// The node's `standing`, if that needs a finding. A joining node needs none, because it votes only after it has been admitted.
fn standing_unless_voting(node: &Value, role: NodeRole) -> Option<&str> {
    node["standing"].as_str().filter(|standing| *standing != "voting" && role != NodeRole::Joining)
}

fn rollback(node: &Value, name: &str) -> Option<Finding> {
    Some(Finding::hint(
        "cluster",
        format!("{name} was found voting after a rollback, {} s ago", node["rollback_sec_ago"].as_u64()?),
        "reads before that may have been stale, and writes lost: check counters, fences and locks; see \"A node went back in time\" in \
         docs/operations/operations.md",
    ))
}

/// A finding for a node whose disk or link is slow.
fn slowness(node: &Value, name: &str) -> Option<Finding> {
    let (what, advice) = match node["slow"].as_str().filter(|_| node["state"] != "down")? {
        "disk" => ("disk of", SLOW_DISK_ADVICE),
        "link" => ("link to", SLOW_LINK_ADVICE),
        _ => return None,
    };
    let time = |kind, field| node[field].as_f64().map(|ms| format!(", {kind} take {ms:.0} ms"));
    let times: String = [time("reads", "read_ms"), time("writes", "write_ms")].into_iter().flatten().collect();
    let found = format!("the {what} {name} is slow{times}");
    Some(if node["up"] == false {
        let error = node["error"].as_str().unwrap_or("it lags behind the others");
        Finding::ill("cluster", format!("{found}; kvfront suspects it: {error}"), advice)
    } else {
        Finding::hint("cluster", found, advice)
    })
}

fn disk(node: &Value, name: &str) -> Option<Finding> {
    let disk = DiskStatus::deserialize(&node["disk"]).ok()?;
    let advice =
        "delete keys or add space; the node needs no restart (docs/operations/operations.md, \"A disk is full\")";
    match disk.state {
        DiskState::Ok => None,
        DiskState::Low => {
            let found = format!("the disk of {name} has only {} MiB free", disk.free_mib());
            Some(Finding::hint("cluster", found, advice))
        }
        DiskState::Full => {
            let found = format!("the disk of {name} is full, so it rejects new keys and longer values");
            Some(Finding::ill("cluster", found, advice))
        }
    }
}

fn memory(node: &Value, name: &str) -> Option<Finding> {
    // A full node's refill has its own finding.
    let memory =
        MemoryStatus::deserialize(&node["memory"]).ok().filter(|_| node["standing"] != "filling" || !is_full(node))?;
    let found = format!("{name} holds {} records, and has memory for {}", memory.records, memory.max_records);
    let advice = "once all nodes vote, delete keys, add nodes, or restart it with twice the memory \
        (docs/operations/operations.md, \"The memory is full\")";
    Some(if memory.is_full() {
        Finding::ill("memory", format!("{found}, so it rejects new keys"), advice)
    } else {
        Finding::hint("memory", format!("{found}; reads can fill it while another node is down"), advice)
    })
}

fn damage(node: &Value, name: &str) -> Vec<Finding> {
    let Ok(damage) = NodeDamage::deserialize(&node["damage"]) else {
        return Vec::new();
    };
    let finding = |problem: Problem| {
        let finding = if problem.is_outage { Finding::ill } else { Finding::hint };
        finding("damage", problem.found, format!("{} ({RUNBOOK})", problem.remedy))
    };
    problems(name, &damage).into_iter().map(finding).collect()
}

fn change(ring: &RingStatus) -> Option<Finding> {
    let in_progress = format!("{}; {}", progress::plan(ring), progress::line(ring));
    Some(match (ring.phase, &ring.waiting_for) {
        (RingPhase::Settled, Some(reason)) => Finding::hint(
            "ring",
            format!("old copies have yet to be dropped; waiting: {reason}"),
            "the ring serves meanwhile, and they only take disk space",
        ),
        (RingPhase::Settled, None) if ring.tidying => Finding::ok("ring", "settled; old copies are being dropped"),
        (RingPhase::Settled, None) => return None,
        (_, None) => Finding::hint(
            "ring",
            in_progress,
            "keep all nodes running; `dronedispatch ring status --watch` follows the change",
        ),
        (_, Some(_)) => Finding::ill(
            "ring",
            in_progress,
            "the change continues once that is fixed; `dronedispatch ring abandon` keeps the old ring (docs/kv/ring.md)",
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::finding::State;
    use super::*;

    #[test]
    fn damage_is_a_fault_only_if_it_does_not_heal() {
        for (field, value, expected, remedy) in [
            ("unrestorable", json!(1), State::Ill, "ring rescue"),
            ("keys", json!(2), State::Hint, "restores them"),
            ("salvaged", json!(true), State::Hint, "refills it"),
            ("found", json!(1), State::Hint, "check its disk"),
            ("kept_folders", json!(["a.db-damaged-1"]), State::Hint, "delete them"),
        ] {
            let mut damage = json!({"keys": 0, "found": 0, "salvaged": false, "kept_folders": [], "unrestorable": 0});
            damage[field] = value;
            let findings = examine(&json!({"nodes": [{"name": "a", "up": true, "damage": damage}]}));
            assert_eq!((findings.len(), findings[1].state), (2, expected), "{field}");
            assert!(findings[1].advice.contains(remedy), "{findings:?}");
        }
    }

    #[test]
    fn a_low_disk_is_a_hint_and_a_full_one_a_fault() {
        for (state, expected, text) in [
            ("ok", State::Ok, "1 nodes up"),
            ("low", State::Hint, "the disk of a has only 3 MiB free"),
            ("full", State::Ill, "the disk of a is full"),
        ] {
            let disk = json!({"state": state, "free_bytes": 3 << 20, "total_bytes": 1 << 30, "reserve_bytes": 0});
            let findings = examine(&json!({"nodes": [{"name": "a", "up": true, "disk": disk}]}));
            assert_eq!(findings[1].state, expected);
            assert!(findings[1].found.starts_with(text), "{}", findings[1].found);
        }
    }

    #[test]
    fn a_zone_that_is_down_is_one_tolerated_fault() {
        let faults = |down: &str| {
            let mut ring = crate::ring::testing::ring(4, "x/a y/b z/c x/d y/e z/f");
            let nodes = ring.nodes.iter_mut();
            nodes.for_each(|node| node.up = !down.contains(&node.name));
            let node =
                |node: &kv_api::RingNode| json!({"name": node.name, "up": node.up, "zone": ring.zone_of(&node.name)});
            let findings = examine(&json!({"nodes": Value::from_iter(ring.nodes.iter().map(node)), "change": ring}));
            assert!(findings.last().unwrap().found.starts_with("availability zones x (a, d), y"));
            Vec::from_iter(findings.into_iter().filter(|finding| finding.state == State::Ill))
        };
        let [zone] = &faults("ad")[..] else { panic!("expected one") };
        assert!(zone.found.contains("x (a, d) is down") && zone.advice.contains("all keys are served"));
        assert!(faults("a")[0].advice.contains("while the other availability zones stay up"));
        assert!(faults("abd")[0].found.contains("a in the availability zone x:"));
        assert!(faults("abd").iter().all(|fault| fault.advice.contains("wipe or replace none")));
    }

    #[test]
    fn two_zones_are_tolerated_where_the_ring_says_so() {
        for (rf, advice) in [(3, "all keys are served"), (2, "wipe or replace none")] {
            let mut ring = crate::ring::testing::ring(4, "v/a v/b w/c x/d x/e y/f z/g");
            ring.rf = rf;
            ring.nodes[..3].iter_mut().for_each(|node| node.up = false);
            let node = |node: &kv_api::RingNode| json!({"name": node.name, "up": node.up});
            let findings = examine(&json!({"nodes": Value::from_iter(ring.nodes.iter().map(node)), "change": ring}));
            assert!(findings[1..3].iter().all(|fault| fault.advice.contains(advice)), "{findings:?}");
        }
    }

    #[test]
    fn a_partial_outage_shows_its_share() {
        let findings = examine(&json!({"nodes": [], "quorum_share": 0.975}));
        assert!(findings[1].found.starts_with("only 97 % of the keys"), "{findings:?}");
    }

    #[test]
    fn low_memory_is_a_hint_and_full_memory_a_fault() {
        for (records, expected) in [(80, State::Hint), (100, State::Ill)] {
            let memory = json!({"records": records, "max_records": 100});
            let findings = examine(&json!({"nodes": [{"name": "a", "up": true, "memory": memory}]}));
            assert_eq!(findings[1].state, expected);
            assert!(findings[1].found.contains("has memory for 100"), "{findings:?}");
        }
    }

    #[test]
    fn full_nodes_change_the_advice_for_a_missing_one() {
        let memory = json!({"records": 100, "max_records": 100});
        let filling =
            json!({"name": "a", "up": true, "standing": "filling", "error": "its memory is full", "memory": memory});
        let findings = examine(&json!({"nodes": [filling]}));
        assert_eq!((findings.len(), findings[1].state), (2, State::Ill), "{findings:?}");
        assert!(findings[1].found.ends_with("its memory is full") && findings[1].advice.contains("more memory"));

        let findings =
            examine(&json!({"nodes": [{"name": "a", "up": false}, {"name": "b", "up": true, "memory": memory}]}));
        assert!(findings[1].advice.contains("empty disk") && !findings[1].advice.contains("ring replace"));
    }

    #[test]
    fn a_slow_node_is_named_and_only_one_that_is_down_may_need_replacing() {
        for (state, slow, expected, found) in [
            ("up", "disk", State::Hint, "the disk of a is slow, writes take 400 ms"),
            ("up", "link", State::Hint, "the link to a is slow"),
            ("suspected", "disk", State::Ill, "400 ms; kvfront suspects it: late"),
            ("down", "disk", State::Ill, "kvfront suspects a: late"),
        ] {
            let node = json!({
                "name": "a", "up": state == "up", "state": state, "slow": slow, "read_ms": null, "write_ms": 400, "error": "late",
            });
            let findings = examine(&json!({"nodes": [node]}));
            assert_eq!((findings.len(), findings[1].state), (2, expected), "{findings:?}");
            assert!(findings[1].found.contains(found), "{findings:?}");
            assert_eq!(findings[1].advice.contains("replace"), state == "down");
        }
    }
}
