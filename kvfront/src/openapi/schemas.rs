//! Shapes of bodies.

use kv_api::{MAX_BATCH_OPS, MAX_KEY_BYTES, MAX_OWNER_BYTES, MAX_TTL_SEC};
use serde_json::{Value, json};
use service::http::openapi::{error, fields, named};

use crate::ring::PARTITIONS;

pub(super) fn all() -> Value {
    json!({
        "Item": whole(json!({"key": text("The key"), "value": any("Its value"), "version": version()})),
        "Items": whole(json!({
            "items": {"type": "array", "items": named("Item")},
            "next": text_or_null("Pass as `after` for the next page; null at the end"),
        })),
        "Export": whole(json!({
            "items": {"type": "array", "items": object(&["key", "value"], json!({
                "key": text("The key"), "value": any("Its value"), "expires_at_ms": count("Its end, in Unix milliseconds"), "fence": fence(),
            }))},
            "next": text_or_null("Pass as `after` for the next page; null at the end"),
        })),
        "Put": object(&["value"], json!({"value": any("The new value"), "ttl_sec": or_null(ttl_sec()), "fence": or_null(fence())})),
        "PutAnswer": object(&["ok", "written", "rf"], json!({
            "ok": {"type": "boolean", "description": "False when its fence was lower than the key has seen"},
            "written": count("Copies known when this was sent"),
            "rf": count("Copies wanted"),
            "version": version(),
            "fence_seen": fence(),
        })),
        "Cas": cas(),
        "CasAnswer": object(&["ok"], json!({
            "ok": {"type": "boolean"},
            "current": any("When refused: the value it has, or null"),
            "version": version(),
            "fence_seen": fence(),
        })),
        "Ok": whole(json!({"ok": {"type": "boolean"}})),
        "LockAnswer": object(&["ok"], json!({
            "ok": {"type": "boolean", "description": "The caller holds it now"},
            "expires_at": number("When it ends, the caller's or the one in the way, Unix seconds"),
            "expires_in_sec": number("Seconds left; holders count from before they asked"),
            "token": text("Proves who holds it"),
            "fence": fence(),
        })),
        "Batch": object(&["ops"], json!({
            "ops": {"type": "array", "maxItems": MAX_BATCH_OPS, "items": named("Operation")},
            "ordered": {"type": "boolean", "default": false, "description": "One after the other, up to the first that fails or is refused"},
            "atomic": {"enum": [false, null], "description": "There are no transactions: true is rejected"},
        })),
        "Operation": operation(),
        "BatchAnswer": object(&["results"], json!({
            "results": {"type": "array", "items": object(&["status"], json!({
                "status": {"type": "integer", "description": "That of the single call, whose body the other fields are; 424 when it was not run"},
            }))},
        })),
        "Cluster": cluster(),
        "Node": node(),
        "EtcdMember": whole(json!({
            "name": text("Its host and port"),
            "url": text("Its URL"),
            "up": {"type": "boolean", "description": "It answers and has a leader"},
            "state": {"type": "string", "enum": ["up", "suspected", "down"]},
            "standing": text_or_null("`voting` while it is up"),
            "error": text_or_null("Why it is not up"),
            "last_answer_ms_ago": or_null(count("Since its last status")),
            "leader": {"type": "boolean"},
            "version": text("etcd's version"),
            "db_bytes": count("The size of its database"),
            "quota_bytes": or_null(count("The size at which it raises NOSPACE")),
        })),
        "Ring": whole(json!({
            "epoch": epoch(),
            "partitions": {"const": PARTITIONS},
            "vnodes_per_node": count("Places of each node on the ring"),
            "rf": count("Copies of each key"),
            "nodes": {"type": "array", "items": text("The node's name")},
            "ranges": {"type": "array", "items": whole(json!({
                "from": count("The first partition; the range ends where the next one begins"),
                "nodes": {"type": "array", "items": count("Place in the list of nodes; homes come first")},
            }))},
        })),
        "Explained": explained(),
        "Health": whole(json!({
            "status": {"const": "ok"}, "backends": count("Nodes"), "rf": count("Copies of each key"),
        })),
        "Error": error(json!({
            "ok": {"const": false, "description": "With 412"},
            "version": version(),
            "answered": count("Without a quorum: nodes that answered"),
            "needed": count("Nodes that have to answer"),
            "replicas": count("Nodes that were asked"),
            "silent": {"type": "array", "items": text("A node that did not answer")},
        })),
    })
}

fn cas() -> Value {
    let mut cas = object(
        &["key", "new"],
        json!({
            "key": key(),
            "old": any("The expected value; null, or neither `old` nor `version`, means absent or null"),
            "version": or_null(version()),
            "new": any("The new value"),
            "ttl_sec": or_null(ttl_sec()),
            "fence": or_null(fence()),
        }),
    );
    cas["not"] = json!({"required": ["old", "version"], "properties": {"old": {"not": {"type": "null"}}}});
    cas["examples"] = json!([{"key": "counter", "old": null, "new": 1}]);
    cas
}

/// An operation of a batch: the fields of its call.
fn operation() -> Value {
    let one = |name: &str, required: &[&str], mut properties: Value| {
        properties["op"] = json!({"const": name});
        properties["key"] = key();
        properties["request_id"] = request_id();
        // A field of another operation may be a condition or an expiry, which this one would ignore.
        let of_others = ["value", "old", "new", "version", "ttl_sec", "fence", "owner", "token"].into_iter();
        let of_others: Vec<&str> = of_others.filter(|field| properties.get(field).is_none()).collect();
        let mut schema = object(&[&["op", "key"], required].concat(), properties);
        schema["propertyNames"] = json!({"not": {"enum": of_others}});
        schema
    };
    let name = json!({"type": ["string", "null"], "maxLength": MAX_OWNER_BYTES});
    let version = or_null(version());
    json!({"oneOf": [
        one("get", &[], json!({})),
        one("put", &["value"], json!({"value": any("The new value"), "ttl_sec": or_null(ttl_sec()), "fence": or_null(fence())})),
        one("cas", &["new"], json!({"old": any("As in `Cas`"), "version": version, "new": any("The new value"), "ttl_sec": or_null(ttl_sec()), "fence": or_null(fence())})),
        one("delete", &[], json!({"version": version, "fence": or_null(fence())})),
        one("lock", &[], json!({"ttl_sec": or_null(ttl_sec()), "owner": name})),
        one("unlock", &[], json!({"token": name})),
    ]})
}

fn cluster() -> Value {
    let collection = json!({
        "collected": count("Tombstones that have gone"),
        "waiting": count("Those that wait for a node that is away"),
    });
    let repair = json!({
        "passes": count("Comparisons since this kvfront's start"),
        "partitions_compared": count("In the last one"),
        "partitions_differing": count("In the last one"),
        "keys_repaired": count("In the last one"),
        "keys_failed": count("Keys that could not be repaired"),
        "strays": count("Copies on nodes outside the key's list, kept because not all nodes in it have them"),
    });
    let counters = json!({
        "cas_conflicts": count("CAS refused"),
        "read_repairs": count("Copies renewed by reads"),
        "keys_repaired": count("Keys renewed by comparisons"),
        "keys_filled": count("Keys copied to new disks"),
        "hints_handed_over": count("Copies that spares gave to their homes"),
    });
    let ring = json!({
        "partitions": count("Partitions of the keys"),
        "vnodes_per_node": count("Places of each node on the ring"),
        "list": count("Nodes in a key's list: its homes, then spares"),
    });
    let required = [
        "engine",
        "status",
        "backends",
        "up",
        "rf",
        "quorum",
        "incarnation",
        "hints_waiting",
        "counters",
        "nodes",
    ];
    object(
        &required,
        json!({
            "engine": {"type": "string", "enum": ["kvstore", "etcd"]},
            "alarms": {"type": "array", "items": text("On etcd: NOSPACE or CORRUPT")},
            "status": {"type": "string", "enum": ["serving", "starting"]},
            "backends": count("Nodes"),
            "up": count("Nodes that answer"),
            "rf": count("Copies of each key"),
            "quorum": count("Nodes that have to answer"),
            "incarnation": text("Changes at each start of this kvfront"),
            "epoch": epoch(),
            "hints_waiting": count("Copies that spares keep for their homes"),
            "collection": whole(collection),
            "repair": whole(repair),
            "ring": whole(ring),
            "counters": whole(counters),
            "nodes": {"type": "array", "items": {"anyOf": [named("Node"), named("EtcdMember")]}},
        }),
    )
}

fn node() -> Value {
    let mut node = whole(json!({
        "name": text("What `BACKENDS` calls it; its URL when it has no name of its own"),
        "url": text("Its address"),
        "up": {"type": "boolean"},
        "state": state(),
        "standing": {"enum": ["voting", "filling", "returned", "blank", null], "description": "Only `voting` ones count"},
        "generation": or_null(count("How often it began anew; 1 at the first start")),
        "last_answer_ms_ago": or_null(count("Milliseconds since its last answer")),
        "clock_ahead_ms": {"type": ["integer", "null"], "description": "How far its clock is ahead of this kvfront's"},
        "clock_refusals": count("Messages refused because the clocks were too far apart"),
        "incarnation": text_or_null("Changes when its database is new"),
        "commit": or_null(count("The number of its newest change")),
        "floor": text_or_null("The version below which it has forgotten what was deleted"),
        "hints_waiting": or_null(count("What it keeps for other nodes")),
        "queued": count("Messages of this kvfront that wait to be sent to it"),
        "home_partitions": count("Partitions it is a home of"),
    }));
    node["properties"]["error"] = text("Why it is suspected, or does not vote");
    node["properties"]["filling"] = whole(json!({
        "passes": count("Passes before this one"),
        "keys": count("Copies made in this pass"),
        "failed": count("Those that failed"),
    }));
    node
}

fn explained() -> Value {
    let mut copy = whole(json!({
        "name": text("The node's name"),
        "url": text("Its address"),
        "role": {"type": "string", "enum": ["home", "spare"]},
        "state": state(),
        "has": {"type": "string", "enum": ["newest", "older", "absent", "unknown"], "description": "`unknown` when it did not answer"},
        "version": text_or_null("The version it has"),
        "written_at": or_null(number("When that was made, Unix seconds")),
        "deleted": {"type": "boolean", "description": "It remembers that the key was deleted"},
        "value_bytes": or_null(count("Bytes of the value as JSON")),
        "hint_for": text_or_null("The home for which it keeps its copy"),
    }));
    copy["properties"]["value"] = json!({"description": "With `values=true`: the value it has"});
    copy["properties"]["error"] = text("Why it did not answer");
    whole(json!({
        "key": text("The key"),
        "partition": count("Its partition"),
        "epoch": epoch(),
        "homes": count("How many of the first nodes are homes; the others are spares"),
        "quorum": count("Nodes that have to answer"),
        "version": text_or_null("The newest version that was found"),
        "copies": count("How many nodes hold it"),
        "nodes": {"type": "array", "items": copy},
    }))
}

fn state() -> Value {
    json!({"type": "string", "enum": ["up", "suspected", "down"]})
}

fn epoch() -> Value {
    text("Names the ring: kvfronts and nodes of different rings refuse each other")
}

/// The version of a value.
pub(super) fn version() -> Value {
    json!({"type": "string", "pattern": "^[0-9a-f]{16}-[0-9a-f]{16}$", "description": "Changes with every change of the value, and only then; opaque"})
}

/// A fencing token.
pub(super) fn fence() -> Value {
    json!({"type": "integer", "minimum": 0, "maximum": u64::MAX, "description": "Grows with each acquisition of a lock; a write with a lower one than its key has seen is refused"})
}

/// A time to live.
pub(super) fn ttl_sec() -> Value {
    json!({"type": "number", "exclusiveMinimum": 0, "maximum": MAX_TTL_SEC, "description": "Seconds until it is gone"})
}

/// A key, or the name of a lock. URL parsers take `.` and `..` for folders.
pub(super) fn key() -> Value {
    json!({"type": "string", "minLength": 1, "maxLength": MAX_KEY_BYTES, "not": {"enum": [".", ".."]}, "description": "At most so many bytes of UTF-8"})
}

/// The name of a change.
pub(super) fn request_id() -> Value {
    json!({"type": "string", "format": "uuid", "description": "A UUID of version 7, the same in every attempt, so that the change takes effect once"})
}

/// An object that always has all of these fields.
fn whole(properties: Value) -> Value {
    let mut schema = json!({"type": "object"});
    schema["required"] = fields(&properties).map(|(name, _)| name.as_str()).collect();
    schema["properties"] = properties;
    schema
}

fn object(required: &[&str], properties: Value) -> Value {
    let mut schema = json!({"type": "object", "required": required});
    schema["properties"] = properties;
    schema
}

fn any(description: &str) -> Value {
    json!({"description": format!("{description}; any JSON")})
}

fn text(description: &str) -> Value {
    json!({"type": "string", "description": description})
}

fn text_or_null(description: &str) -> Value {
    or_null(text(description))
}

fn number(description: &str) -> Value {
    json!({"type": "number", "description": description})
}

fn count(description: &str) -> Value {
    json!({"type": "integer", "minimum": 0, "description": description})
}

fn or_null(mut schema: Value) -> Value {
    schema["type"] = json!([schema["type"], "null"]);
    schema
}
