# Generated from docs/kv-openapi.json by clients/python/generate-models. Do not edit.
# ruff: noqa: E501

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypeAlias, TypedDict


class ApiKey(TypedDict):
    """An API key. Times are Unix seconds."""

    created_at: int
    expires_at: int | None
    id: str
    """The id of its key, or `jwt:SUBJECT`."""
    key: NotRequired[str]
    """The secret. It is shown only when it is generated."""
    name: str
    """Its display name."""
    previous_expires_at: int | None
    """When the secret from before the last rotation expires."""
    roles: list[str]
    """What it may do."""
    tenant: str
    """The tenant whose data it creates and may see."""


class ApiKeys(TypedDict):
    count: int
    items: list[ApiKey]


AuditEntry = TypedDict(
    "AuditEntry",
    {
        "at": int,
        "event": str,
        "from": str | None,
        "id": str,
        "key_id": str,
        "request_id": str | None,
        "service": str,
        "status": int,
        "tenant": str,
        "what": str,
        "who": str,
    },
)


class AuditLog(TypedDict):
    count: int
    items: list[AuditEntry]
    next: str | None
    """Pass it as `after` for the next page. Null on the last page."""


class Result(TypedDict):
    status: int
    """The status of the single request, whose body the other fields are. 424 if the operation was not run."""


class BatchAnswer(TypedDict):
    """The response to `POST /kv/batch`."""

    results: list[Result]
    """One per operation, in their order."""


class Cas(TypedDict):
    """Body of `POST /kv/cas`. Either `old` or `version` says what is expected."""

    fence: NotRequired[int | None]
    """The fence of a lock. The change is rejected if the key has seen a higher one."""
    key: str
    """The key."""
    new: Any
    """The new value."""
    old: NotRequired[Any]
    """The expected value. Null, or neither this nor `version`, means absent or null."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the new value expires."""
    version: NotRequired[str | None]
    """The expected version. Null means that the key must be absent."""


class CasAnswer(TypedDict):
    """The response to a compare-and-swap or a delete."""

    current: NotRequired[Any]
    """If rejected: the current value, or null."""
    fence_seen: NotRequired[int]
    """If rejected by a fence: the fence that the key has seen."""
    ok: bool
    """Whether the change was made."""
    version: NotRequired[str]
    """The current version, unless the key is absent."""


class Collection(TypedDict):
    """The last pass of tombstone collection. A record counts once for each node that holds it."""

    collected: int
    """Records that were removed or have expired."""
    waiting: int
    """Records that wait for a node that is down."""


class Counters(TypedDict):
    """Counters since this kvfront started. Rates are the differences of two responses."""

    cas_conflicts: int
    hints_handed_over: int
    keys_filled: int
    keys_repaired: int
    read_repairs: int


class Repair(TypedDict):
    """The last comparison of the replicas."""

    keys_failed: int
    """Keys that could not be repaired."""
    keys_repaired: int
    """Keys that were repaired."""
    partitions_compared: int
    """Partitions whose nodes all responded."""
    partitions_differing: int
    """Partitions that differed twice in a row."""
    passes: int
    """Comparisons completed since this kvfront started."""
    strays: int
    """Records on nodes outside their key's preference list, kept because a node in the list lacks them."""


class Ring(TypedDict):
    list: int
    """Nodes in a key's preference list: its homes, then spares."""
    next_list: NotRequired[int]
    """During a change: the same in the next ring."""
    partitions: int
    vnodes_per_node: int


class Count(TypedDict):
    """The response to `GET /count`."""

    complete: bool
    """False if keys after `next` remain to be counted."""
    count: int
    """The number of keys that this request found."""
    next: str | None
    """Pass as `after` to count the rest; null when complete."""


class DamagedKey(TypedDict):
    """A key that some node cannot read."""

    key: str
    """The key, or the name of the lock."""
    kind: Literal["data", "lock", "ring"]
    """
    Its namespace.

    - `data`: A key of `/kv`.
    - `lock`: A lock.
    - `ring`: A proposal for the ring's next document.
    """
    nodes: list[str]
    """The names of the nodes that cannot read it."""
    restorable: bool
    """False if the other nodes are no quorum, even once all are up. The key then returns 503 until it is rescued."""


class DiskStatus(TypedDict):
    """The space on a node's disk."""

    free_bytes: int
    """Free space on its file system, without the reserve."""
    reserve_bytes: int
    """What is left of the space that it has set aside for a full disk."""
    state: Literal["ok", "low", "full"]
    """
    Whether the node can store more.

    - `ok`: There is enough space.
    - `low`: It accepts all writes, but little space is left.
    - `full`: It rejects new keys and longer values, and serves everything else.
    """
    total_bytes: int
    """The size of its file system."""


class Error(TypedDict):
    """Why a request failed."""

    answered: NotRequired[int]
    """Without a quorum: the number of nodes that responded."""
    deleted: NotRequired[int]
    """From a prefix delete: the number of values that it is known to have removed. With `outcome`, there may be more."""
    detail: str
    """What is wrong: the field, its value, and what was expected."""
    field: NotRequired[str]
    """The path of the invalid field."""
    needed: NotRequired[int]
    """The number of nodes that must respond."""
    next: NotRequired[str | None]
    """From a prefix delete: pass as `after` to continue; null to start from the beginning."""
    ok: NotRequired[Literal[False]]
    """With 412: always false."""
    outcome: NotRequired[Literal["unknown"]]
    """The request may have taken effect."""
    replicas: NotRequired[int]
    """The number of nodes that were asked."""
    silent: NotRequired[list[str]]
    """The nodes that did not respond."""
    version: NotRequired[str]
    """With 412: the current version, unless the key is absent."""


class EtcdMember(TypedDict):
    """A member of etcd."""

    db_bytes: int
    """The size of its database."""
    error: str | None
    """Why it is not up."""
    last_answer_ms_ago: int | None
    leader: bool
    name: str
    """Its host and port."""
    quota_bytes: int | None
    """The size at which it raises `NOSPACE`."""
    standing: Literal["voting", "filling", "returned", "blank"] | None
    """`voting` while it is up."""
    state: Literal["up", "suspected", "down"]
    up: bool
    """It responds and has a leader."""
    url: str
    version: str
    """etcd's version."""


class Node1(TypedDict):
    """What one node of the list holds."""

    deleted: bool
    """It is a tombstone: the key was deleted."""
    error: NotRequired[str]
    """Why it did not respond."""
    has: Literal["newest", "older", "absent", "unknown"]
    """- `unknown`: The node did not respond."""
    hint_for: str | None
    """The home for which this node keeps it as a hint."""
    name: str
    next_role: Literal["home", "spare", "joining"] | None
    """Its role in the next ring; null if it has none there, or no change is under way."""
    role: Literal["home", "spare", "joining"]
    """
    - `spare`: Keeps what a home misses.
    - `joining`: It is only in the next ring's list.
    """
    state: Literal["up", "suspected", "down"]
    url: str
    value: NotRequired[Any]
    """The value, if it was asked for."""
    value_bytes: int | None
    """Bytes of the value as JSON."""
    version: str | None
    """An opaque text that changes with every change of the value, and only then."""
    written_at: float | None
    """When that version was made, Unix seconds."""


class Item(TypedDict):
    """A key with everything that a put needs to write it again."""

    expires_at_ms: NotRequired[int]
    """When the value expires, in Unix milliseconds."""
    fence: NotRequired[int]
    """The highest fence that the key has seen."""
    key: str
    """The key."""
    value: Any
    """Its value."""


class Export(TypedDict):
    """A page of `GET /export`."""

    items: list[Item]
    """In key order."""
    next: str | None
    """Pass as `after` for the next page; null at the end."""


class Health(TypedDict):
    """The process is alive."""

    backends: int
    """The number of nodes."""
    rf: int
    """Copies of each key."""
    status: Literal["ok"]


class Identity(TypedDict):
    """The sender of a request."""

    id: str
    """The id of its key, or `jwt:SUBJECT`."""
    name: str
    """Its display name."""
    roles: list[str]
    """What it may do."""
    tenant: str
    """The tenant whose data it creates and may see."""


class Incr(TypedDict):
    """Body of `POST /kv/incr`."""

    by: NotRequired[int | None]
    """What is added. It may be negative."""
    fence: NotRequired[int | None]
    """The fence of a lock. The change is rejected if the key has seen a higher one."""
    key: str
    """The key. If it is absent, it counts as 0."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the key expires, if this request creates it. An existing key keeps its expiry, or has none."""


class IncrAnswer(TypedDict):
    """The response to an increment."""

    fence_seen: NotRequired[int]
    """If rejected: the fence that the key has seen."""
    ok: bool
    """False only if the key has seen a higher fence."""
    value: NotRequired[int]
    """The value right after this increment, also in the response to a retry."""
    version: NotRequired[str]
    """The version of that value."""


class Item1(TypedDict):
    """A key and its value."""

    key: str
    """The key."""
    value: Any
    """The value."""
    version: str
    """Its version, also sent as `ETag`."""


class Items(TypedDict):
    """A page of `GET /kv`."""

    items: list[Item1]
    """In key order (or reverse)."""
    next: str | None
    """Pass as `after` for the next page; null at the end."""


class LockAnswer(TypedDict):
    """The response to an acquisition or a renewal."""

    expires_at: NotRequired[float]
    """When the lock expires, whoever holds it, in Unix seconds."""
    expires_in_sec: NotRequired[float]
    """Seconds left. A holder should count them from before it sent the request."""
    fence: NotRequired[int]
    """Grows with each acquisition. Pass it with writes, so that those of an earlier holder are rejected. If `ok` is false, it is the holder's fence, which the caller must not use."""
    ok: bool
    """True when the caller holds the lock now."""
    owner: NotRequired[str]
    """If rejected: the holder's `owner`, if it gave one."""
    token: NotRequired[str]
    """Proves who holds it."""
    waited_sec: NotRequired[float]
    """If granted to a request with `wait_sec`: at least this many seconds passed between the request's arrival and the start of `expires_in_sec`. A holder counts the sum of both from before it sent the request."""


class LockChange(TypedDict):
    """Data of a `change` event of `GET /locks/watch`: a lock was acquired, renewed or released, or has expired."""

    conflated: NotRequired[bool]
    """Other changes of the lock may lie between this and the event before."""
    expires_at: NotRequired[float]
    """When the lock expires, in Unix seconds."""
    fence: NotRequired[int]
    """The holder's fence. A renewal keeps it."""
    held: bool
    """Whether somebody holds it after the change."""
    name: str
    """The lock's name."""
    owner: NotRequired[str]
    """The holder's `owner`, if it gave one."""
    version: str
    """The version of the change. The versions of one lock, compared as text, are in the order of its changes."""


class LockStatus(TypedDict):
    """Whether a lock is held, and by whom: the response to `GET /lock/{key}`."""

    expires_at: NotRequired[float]
    """When the lock expires, in Unix seconds."""
    expires_in_sec: NotRequired[float]
    """Seconds left."""
    fence: NotRequired[int]
    """The holder's fence."""
    held: bool
    """Whether somebody holds it. If not, the other fields are missing."""
    name: str
    """The lock's name."""
    owner: NotRequired[str]
    """The holder's `owner`, if it gave one."""


class MemoryStatus(TypedDict):
    """A node's budget of records. Its index keeps an entry for each one in memory."""

    max_records: int
    """With this many, it rejects new keys."""
    records: int
    """The records that it holds, including deleted keys until they are collected."""


Role: TypeAlias = str


class NewApiKey(TypedDict):
    """Unknown fields are rejected: a typo must not create a key that never expires or belongs to another tenant."""

    expires_in_sec: NotRequired[int | None]
    """Without it, the key never expires."""
    name: str
    roles: list[Role]
    tenant: NotRequired[str | None]


class Filling(TypedDict):
    """The progress of refilling a node."""

    failed: int
    """Keys that could not be copied so far."""
    keys: int
    """Keys that are done. Where all keys are committed again, a key counts once for each node that holds it."""
    passes: int
    """Complete or interrupted passes before this one."""


class NodeDamage(TypedDict):
    """The damage on a node's disk."""

    found: int
    """How often it has found a damaged file since its start, repaired ones included."""
    kept_folders: list[str]
    """The folders in which it keeps damaged files for a rescue."""
    keys: int
    """Keys whose record it cannot read. It does not vote on them until they are restored."""
    salvaged: bool
    """It could not name the damaged keys, so it counts as a lost disk until it is refilled."""
    unrestorable: int
    """Those of `keys` that have no quorum of readable copies."""


class NodePreview(TypedDict):
    """A node of the ring that a change would lead to."""

    list_share: float
    """The part of all keys that it would be a home or a spare of, from 0 to 1. It may have to hold all of them while other nodes are down."""
    name: str
    """Its name."""
    share: float
    """The part of all copies that it would hold, from 0 to 1."""


class Ok(TypedDict):
    """The response to a release."""

    ok: bool
    """Whether the lock is free."""


class Operation1(TypedDict):
    """An operation of a batch, with the fields of its single request."""

    key: str
    """A key or the name of a lock. The length limit is in bytes of UTF-8."""
    op: Literal["get"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""


class Operation2(TypedDict):
    """Body of `PUT /kv/{key}`."""

    fence: NotRequired[int | None]
    """The fence of a lock. The write is rejected if the key has seen a higher one."""
    key: str
    """A key or the name of a lock. The length limit is in bytes of UTF-8."""
    op: Literal["put"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the value expires."""
    value: Any
    """The new value: any JSON."""


class Operation3(TypedDict):
    """Body of `POST /kv/cas`. Either `old` or `version` says what is expected."""

    fence: NotRequired[int | None]
    """The fence of a lock. The change is rejected if the key has seen a higher one."""
    key: str
    """The key."""
    new: Any
    """The new value."""
    old: NotRequired[Any]
    """The expected value. Null, or neither this nor `version`, means absent or null."""
    op: Literal["cas"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the new value expires."""
    version: NotRequired[str | None]
    """The expected version. Null means that the key must be absent."""


class Operation4(TypedDict):
    """Body of `POST /kv/incr`."""

    by: NotRequired[int | None]
    """What is added. It may be negative."""
    fence: NotRequired[int | None]
    """The fence of a lock. The change is rejected if the key has seen a higher one."""
    key: str
    """The key. If it is absent, it counts as 0."""
    op: Literal["incr"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the key expires, if this request creates it. An existing key keeps its expiry, or has none."""


class Operation5(TypedDict):
    """Query of `DELETE /kv/{key}`."""

    fence: NotRequired[int | None]
    """The fence of a lock. The change is rejected if the key has seen a higher one."""
    key: str
    """A key or the name of a lock. The length limit is in bytes of UTF-8."""
    op: Literal["delete"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    version: NotRequired[str | None]
    """Deletes only while the value still has this version."""


class Operation6(TypedDict):
    """An acquisition that does not wait: in a batch, or on a kvstore."""

    key: str
    """A key or the name of a lock. The length limit is in bytes of UTF-8."""
    op: Literal["lock"]
    owner: NotRequired[str | None]
    """Who wants it. A lock taken with an owner is released only with its token."""
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the lock expires."""


class Operation7(TypedDict):
    """Query of `POST /lock/release/{key}`."""

    key: str
    """A key or the name of a lock. The length limit is in bytes of UTF-8."""
    op: Literal["unlock"]
    request_id: NotRequired[str | None]
    """A UUID of version 7 that is the same in every attempt, so that the change takes effect once."""
    token: NotRequired[str | None]
    """The holder's token. Without it, only a lock without an owner is released."""


Operation: TypeAlias = Operation1 | Operation2 | Operation3 | Operation4 | Operation5 | Operation6 | Operation7
"""An operation of a batch, with the fields of its single request."""


class PrefixDeleted(TypedDict):
    """The response to `DELETE /kv`."""

    complete: bool
    """False if keys after `next` remain to be deleted."""
    deleted: int
    """The number of values that this request removed."""
    next: str | None
    """Pass as `after` to delete the rest; null when complete."""
    ok: bool
    """Always true."""


class Put(TypedDict):
    """Body of `PUT /kv/{key}`."""

    fence: NotRequired[int | None]
    """The fence of a lock. The write is rejected if the key has seen a higher one."""
    ttl_sec: NotRequired[float | None]
    """Seconds until the value expires."""
    value: Any
    """The new value: any JSON."""


class PutAnswer(TypedDict):
    """The response to `PUT /kv/{key}`."""

    fence_seen: NotRequired[int]
    """If rejected: the fence that the key has seen."""
    ok: bool
    """False only if the key has seen a higher fence."""
    rf: int
    """Copies wanted."""
    version: NotRequired[str]
    """Version of the value written."""
    written: int
    """Copies that had acknowledged it when this was sent."""


class Checks(TypedDict):
    """The state of one check in `/ready`."""

    code: NotRequired[str]
    """The kind of problem, if there is one: `starting`, `stalled`, `panicked`, `failed`, or a more specific code of the check."""
    error: str | None
    """The last error, until the next success."""
    last_success_sec_ago: float | None
    """Seconds since the last success; null before the first."""
    ok: bool
    """Whether it succeeded recently enough."""


class Readiness(TypedDict):
    """The body of `/ready`."""

    checks: NotRequired[dict[str, Checks]]
    """The checks by name. With `SECURE=1`, only the roles `metrics` and `admin` get them."""
    status: Literal["ready", "not ready", "stopping"]
    """`ready`, `not ready` or `stopping`."""


class RescueAnswer(TypedDict):
    """The result of a rescue."""

    found: bool
    """Whether a value has survived. If not, the key is absent now."""
    source: str | None
    """The name of the node whose copy was taken; null if none had one."""


class RescueBody(TypedDict):
    """Body of `POST /damage/rescue`. Unknown fields are rejected, because a misspelt one would name another key."""

    key: str
    """An unrestorable key, as `GET /damage` lists it."""
    kind: NotRequired[Literal["data", "lock", "ring"]]
    """
    Its namespace.

    - `data`: A key of `/kv`.
    - `lock`: A lock.
    - `ring`: A proposal for the ring's next document.
    """


Range = TypedDict(
    "Range",
    {
        "from": int,
        "nodes": list[int],
    },
)


class Next(TypedDict):
    """During a change: the ring that it leads to."""

    ranges: list[Range]
    rf: int
    """Copies of each key."""


class Ring1(TypedDict):
    """The nodes of each partition in the settled ring."""

    epoch: str
    """Identifies the ring. kvfronts and nodes of different rings reject each other."""
    next: NotRequired[Next]
    """During a change: the ring that it leads to."""
    nodes: list[str]
    """The names of the nodes; during a change, those of both rings."""
    partitions: Literal[4096]
    ranges: list[Range]
    rf: int
    """Copies of each key."""
    vnodes_per_node: int


class Nodes(TypedDict):
    """Its parts, one by one."""

    name: NotRequired[str | None]
    """Its name, which may begin with `ZONE/` or `/`. Without it, the URL is the name."""
    replaces: NotRequired[str | None]
    """The name of a node that leaves. The new node takes its keys and no others."""
    url: NotRequired[str | None]
    """Where it listens. A present node needs none."""


class RingBody(TypedDict):
    """Body of `PUT /ring`: the ring as it should be. Unknown fields are rejected, because a misspelt one would change another ring."""

    if_number: NotRequired[int | None]
    """Changes the ring only while its document has this `number`."""
    nodes: NotRequired[list[str | Nodes] | None]
    """All nodes of the next ring. Without it, the nodes stay as they are."""
    rf: NotRequired[int | None]
    """Copies of each key. Without it, the number stays as it is."""


class RingNode(TypedDict):
    """A node of the settled ring or of the next one."""

    damage: NotRequired[NodeDamage]
    """The damage on its disk; missing if it has reported none."""
    disk: DiskStatus | None
    """The space on its disk; null if it has not told."""
    error: NotRequired[str]
    """Why it is not up, or cannot be refilled."""
    name: str
    """Its name."""
    next_share: float | None
    """The same in the next ring; null while settled."""
    records: int | None
    """Records on its disk, with deleted keys and locks; null if it has not told."""
    replaces: str | None
    """The leaving node whose keys it takes."""
    role: Literal["member", "joining", "leaving"]
    """
    Whether it stays, joins or leaves.

    - `member`: It is in the settled ring, and stays.
    - `joining`: It is only in the next ring.
    - `leaving`: It is not in the next ring.
    """
    share: float
    """The part of all copies that the settled ring gives it, from 0 to 1. The shares of all nodes add up to 1."""
    standing: Literal["voting", "filling", "returned", "blank"] | None
    """Whether it votes, as it last said; null if it has not told."""
    up: bool
    """Whether it responds."""
    url: str
    """Where it listens."""


RingPhase: TypeAlias = Literal["settled", "copying", "joint"]
"""
How far a change has come. `copying`: the new homes are being filled, and count for nothing. `joint`: both rings vote, for seconds.

- `settled`: No change is under way.
- `copying`: The new homes are being filled.
- `joint`: Every operation needs a quorum of both rings.
"""


class RingPreview(TypedDict):
    """The ring that a change would lead to."""

    moved_share: float
    """The part of its copies that would have to be made on another node, from 0 to 1."""
    nodes: list[NodePreview]
    """Its nodes, by name."""
    rf: int
    """Copies of each key."""
    zones: dict[str, list[str]]
    """The nodes of each availability zone; empty without zones."""


class Phase(TypedDict):
    """A document, and when a kvfront took it."""

    at_ms: int
    """Unix milliseconds."""
    number: int
    """The document's number."""
    phase: RingPhase
    """Its phase."""


class RingStatus(TypedDict):
    """The ring, and how far its change has come."""

    began_at_ms: int | None
    """When the present or the last change began, in Unix milliseconds; null if there was none."""
    keys_copied: int | None
    """Keys that this change has brought to their new homes; null while settled, and until they are counted."""
    keys_left: int | None
    """An estimate of the keys that it has yet to bring there; null while settled, and until they are counted."""
    last_change: Literal["completed", "abandoned"] | None
    """How the last change ended; null during a change, and if there was none."""
    next_rf: int | None
    """Copies of each key in the next ring; null while settled."""
    next_zones: NotRequired[dict[str, list[str]]]
    """The same in the next ring; missing while settled."""
    nodes: list[RingNode]
    """The nodes of both rings, by name."""
    number: int
    """The number of the ring's document. It starts at 1 and grows with each phase."""
    phase: RingPhase
    """How far a change has come."""
    phases: list[Phase]
    """The documents of that change that this kvfront has taken since it started, oldest first. At most the first and the 31 newest."""
    rf: int
    """Copies of each key in the settled ring."""
    seconds_left: int | None
    """An estimate of the time until they are copied; null while there is none."""
    tidying: bool
    """Whether copies that the last change left over are still being dropped. The ring serves meanwhile, and may change again."""
    waiting_for: str | None
    """Why the change, or the tidying after it, does not advance; null while it does."""
    zones: dict[str, list[str]]
    """The nodes of each availability zone in the settled ring; empty without zones."""


class WatchChange(TypedDict):
    """Data of a `change` event of `GET /watch`."""

    conflated: NotRequired[bool]
    """Other changes of the key may lie between this and the event before."""
    deleted: bool
    """The key is gone."""
    key: str
    """The key."""
    value: Any
    """Its new value; null if it was deleted or has expired."""
    version: str
    """The version of the change. The versions of one key, compared as text, are in the order of its changes."""


class WatchGap(TypedDict):
    """Data of a `gap` event of `GET /watch`: changes may have been missed, of any key."""

    reason: str
    """Why."""


class Batch(TypedDict):
    """Body of `POST /kv/batch`."""

    atomic: NotRequired[Literal[False] | None]
    """The KV has no transactions, so true is rejected."""
    ops: list[Operation]
    """The operations."""
    ordered: NotRequired[bool]
    """Runs the operations one after the other, and stops at the first that fails or is rejected."""


class DamageReport(TypedDict):
    """The keys that some node cannot read."""

    keys: list[DamagedKey]
    """Unrestorable keys come first."""
    truncated: bool
    """Whether there are more."""


class Explained(TypedDict):
    """The copies of a key."""

    copies: int
    """How many nodes hold it."""
    epoch: str
    homes: int
    """How many of the first nodes are homes; the others are spares."""
    key: str
    next_quorum: NotRequired[int]
    """During a change: `quorum` in the next ring."""
    nodes: list[Node1]
    """In the order of the settled ring's preference list; then those that only the next ring's list has."""
    partition: int
    phase: RingPhase
    """How far a change of the ring has come."""
    quorum: int
    version: str | None
    """The newest version that was found."""


class LockPage(TypedDict):
    """A page of `GET /locks`."""

    items: list[LockStatus]
    """The locks that are held, in byte order of their names."""
    next: str | None
    """Pass as `after` for the next page; null at the end."""


class Node(TypedDict):
    """A kvstore."""

    clock_ahead_ms: int | None
    """How far its clock was ahead of this kvfront's at its last response."""
    clock_refusals: int
    """Messages rejected, by it or by this kvfront, because the clocks were too far apart."""
    code: NotRequired[str]
    """`clock_set_back` while it has versions that are ahead of its clock."""
    commit: int | None
    """The number of its newest change."""
    damage: NotRequired[NodeDamage]
    """The damage on its disk; missing if it has reported none."""
    disk: DiskStatus | None
    """The space on its disk; null if it has not told."""
    error: NotRequired[str]
    """Why it is suspected, or does not vote."""
    filling: NotRequired[Filling]
    """The progress of refilling a node."""
    floor: str | None
    """The version below which it has forgotten what was deleted."""
    generation: int | None
    """0 until the node is first admitted, then 1, and higher with each refill."""
    hints_waiting: int | None
    """Copies that it keeps for other nodes."""
    home_partitions: int
    """Partitions that it is a home of in the settled ring."""
    incarnation: str | None
    """Changes when its database is replaced."""
    last_answer_ms_ago: int | None
    memory: NotRequired[MemoryStatus]
    """Its budget of records; missing until two thirds are spent."""
    name: str
    """Its name in the ring, or else its URL."""
    queued: int
    """Messages of this kvfront that wait to be sent to it."""
    read_ms: NotRequired[int]
    """The median time of its last three batches of reads; missing before the first."""
    rollback_sec_ago: NotRequired[int]
    """The time since this kvfront found it voting after a rollback, if it ever has. Reads before that may have been stale."""
    slow: NotRequired[Literal["disk", "link"]]
    """The part that is slow or hangs, if any."""
    standing: Literal["voting", "filling", "returned", "blank"] | None
    """Only `voting` nodes count for quorums. A `filling` one has lost its disk; the others are not admitted yet."""
    state: Literal["up", "suspected", "down"]
    up: bool
    """False while it is suspected or down."""
    url: str
    write_ms: NotRequired[int]
    """The same for writes, which include a sync."""
    zone: NotRequired[str]
    """Its availability zone; for a joining node, the one in the next ring. Missing without zones."""


class Cluster(TypedDict):
    """The nodes and their upkeep, as one kvfront sees them."""

    alarms: NotRequired[list[str]]
    """On etcd: `NOSPACE` or `CORRUPT`."""
    backends: int
    """The number of nodes; during a change, those of both rings."""
    change: NotRequired[RingStatus]
    cluster_id: NotRequired[str]
    """The id that the nodes store. Missing until this kvfront has found it."""
    collection: NotRequired[Collection]
    """The last pass of tombstone collection. A record counts once for each node that holds it."""
    counters: Counters
    """Counters since this kvfront started. Rates are the differences of two responses."""
    engine: Literal["kvstore", "etcd"]
    epoch: NotRequired[str]
    """Identifies the ring. kvfronts and nodes of different rings reject each other."""
    hints_waiting: int
    """Copies that spares keep for their homes."""
    incarnation: str
    """Changes at each start of this kvfront."""
    next_quorum: NotRequired[int]
    """During a change: `quorum` in the next ring."""
    nodes: list[Node | EtcdMember]
    phase: NotRequired[RingPhase]
    """How far a change of the ring has come."""
    quorum: int
    """Nodes that must respond."""
    quorum_share: NotRequired[float]
    """The share of the keys that have a quorum, from 0 to 1."""
    repair: NotRequired[Repair]
    """The last comparison of the replicas."""
    rf: int
    """Copies of each key."""
    ring: NotRequired[Ring]
    status: Literal["serving", "starting"]
    up: int
    """The number of nodes that respond."""
