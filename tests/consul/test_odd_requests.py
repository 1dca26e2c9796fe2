"""Odd and bad requests have the same response and effect as in Consul, or a difference that the manual states."""

from dataclasses import dataclass
from urllib.parse import quote

import pytest
from client import HOST
from comparison import UNKNOWN_SESSION, Outcome, Request, Side, new_session, transaction
from servers import HERE

MANUAL = HERE.parents[1] / "docs/kv/consul.md"
MAX_KEY_BYTES, MAX_VALUE_BYTES = 1014, 512 << 10
# Consul looks up any 36 hexadecimal digits, and fails with 500 for other IDs.
NOT_A_UUID = "1" * 36


def each(start: str, *ends: str) -> list[Request]:
    return [Request(start + end, key="key") for end in ends]


def bodies(path: str, *values: object) -> list[Request]:
    return [Request(f"PUT /v1/{path}", value) for value in values]


def sessions(field: str, *values: object) -> list[Request]:
    return [new_session(**{field: value}) for value in values]


SAME = [
    *each("GET /v1/kv/", "", "?keys&separator=/", "?keys&seperator=/", "?keys&recurse", "?recurse&separator=/"),
    *each("GET /v1/kv/", "none?keys", "none?recurse", "dir?recurse&raw", "dir?recurse=false", "dir%2Fheld"),
    *each("GET /v1/kv/key?", "pretty", "unknown=1", "cached", "max_stale=5s", "dc=", "token=any"),
    *each("GET /v1/kv/key?index=", "", "0&wait=1h", "1", f"{2**64 - 1}&wait=1ms", "<index 0>&wait=0.5ms"),
    *each("PUT /v1/kv/", "", "a+b%20", "a%252F", "a/...", "k" * MAX_KEY_BYTES),
    *each("PUT /v1/kv/key?", "flags=007", "flags=1&flags=2", f"acquire={UNKNOWN_SESSION}"),
    *bodies("kv/key", b"v", b"x" * MAX_VALUE_BYTES),
    *each("DELETE /v1/kv/", "", "?recurse", "key?cas=0", "none?cas=5"),
    *each("GET /v1/session/", f"info/{UNKNOWN_SESSION}", f"info/{NOT_A_UUID}", "info/", "node/other"),
    *each("PUT /v1/session/", f"renew/{NOT_A_UUID}", f"destroy/{NOT_A_UUID}", "renew/", "destroy/"),
    *each("PUT /v1/kv/dir/held?", f"acquire={NOT_A_UUID}", "release=x"),
    *each("PUT /v1/session/", f"renew/{UNKNOWN_SESSION}", f"destroy/{UNKNOWN_SESSION}"),
    *sessions("TTL", "0", "0s", "24h", "1.5h", "25h", "1ms", None),
    *sessions("LockDelay", 0, 5, 999, 1000, 15_000_000_000, 1.5, 1e9, "1ms", "2h", None),
    new_session(ttl="1h", LOCKDELAY="1s", Node="dronedispatch", Checks=[], ID=UNKNOWN_SESSION, Unknown=1),
    *bodies("txn", None, [], [{"KV": {"Verb": "get"}}], [{"kv": {"verb": "get", "key": "key"}}]),
    *(transaction(verb, "") for verb in ("set", "get", "get-tree")),
    transaction("set", "key", Value=None, Session="<session 0>"),
    transaction("check-session", "key"),
    *(transaction(verb, "key", Session=session) for verb in ("lock", "unlock") for session in (None, NOT_A_UUID)),
    *(transaction("set", "key", Value=value) for value in ("bm\r\nV3\n", "eB==", [0, 255], [])),
    new_session(TTL="1h", Checks=["serfHealth"]),
    Request("GET /v1/catalog/datacenters"),
    *bodies("catalog/register", {"Node": "dronedispatch", "Address": HOST}),
]
INVALID = [
    *each("GET /v1/kv/key?", "index=x", "index=-1", "wait=5", "stale&consistent"),
    *each("PUT /v1/kv/", "a%00b", "a%0Ab", "a%zz"),
    *each("PUT /v1/kv/key?", "flags=", "flags=-1", f"flags={2**64}", "cas=", "cas=x"),
    *each("PUT /v1/kv/key?", "acquire=", "release="),
    *each("PUT /v1/kv/key?acquire=<session 0>&", "cas=0", "release=<session 0>"),
    *each("DELETE /v1/kv/key?", "cas=x", "cas=1&recurse"),
    *sessions("TTL", "-1s", "10", "x", 10),
    *sessions("LockDelay", "x", ""),
    new_session(Behavior="Delete"),
    new_session(Name=5),
    *bodies("session/create", b"{", []),
    *bodies("txn", b"", b"[", {}),
    transaction("unknown", "key"),
    transaction("set", "key", Value="!"),
    transaction("set", "key", Flags=-1),
]


@dataclass(frozen=True)
class Difference:
    manual_says: str
    our_status: int
    requests: list[Request]


DIFFERENCES = [
    Difference("400 with our own text", 400, INVALID),
    Difference("is an unknown session", 200, each("", "GET /v1/session/info/x", "PUT /v1/session/destroy/x")),
    Difference("is an unknown session", 404, [Request("PUT /v1/session/renew/x")]),
    Difference("is an unknown session", 500, [Request("PUT /v1/kv/key?acquire=x")]),
    Difference("negative duration", 400, [Request("GET /v1/kv/key?wait=-1s"), *sessions("LockDelay", -1, "-1s")]),
    Difference("A misspelt `cas`, `acquire`", 400, each("PUT /v1/kv/key?", "CAS=1", "aquire=<session 0>")),
    Difference("A read treats `//` as `/`", 200, each("GET /v1/kv", "//key", "/dir//held")),
    Difference("No redirects", 200, [Request("GET /v1/kv?recurse")]),
    Difference("No redirects", 405, [Request("DELETE /v1/kv?recurse")]),
    Difference("`..` segment gives 400", 400, each("PUT /v1/kv/", "/a", "a//b", "a%2F%2Fb", "a/./b", "a/../b")),
    Difference("a transaction cannot create such a key", 400, [transaction("set", "/a//b")]),
    Difference("1,014 bytes of UTF-8", 400, each("PUT /v1/kv/", "a%FFb", "k" * (MAX_KEY_BYTES + 1))),
    Difference("405 and 413 have other texts", 405, each("", "POST /v1/kv/key", "GET /v1/session/create")),
    Difference("405 and 413 have other texts", 413, bodies("kv/key", b"x" * (MAX_VALUE_BYTES + 1))),
    Difference("405 and 413 have other texts", 413, [transaction("set", "key", Value="A" * 720_000)]),
    Difference("`HEAD` is accepted", 200, [Request("HEAD /v1/kv/key")]),
    Difference("`txn` | 768 KiB", 200, [transaction("set", "key", Value="A" * 600_000)]),
    Difference("`session/create` | 4 KiB", 413, [new_session(Name="n" * 5000)]),
    Difference("returns the stored `ModifyIndex`", 200, [transaction("set", "key", Value="dg==")]),
    Difference("`NodeChecks` is empty", 200, bodies("session/create", b"", None, {}, {"NodeChecks": None})),
    Difference("`Node` is always `dronedispatch`", 200, [new_session(Node="")]),
    Difference("Only `Config.NodeName`", 200, [Request("GET /v1/agent/self")]),
    Difference("The address that you used", 200, each("GET /v1/status/", "leader", "peers")),
    Difference("Always empty", 200, [Request("GET /v1/catalog/services")]),
    Difference("Other routes return 501", 501, each("GET /v1/", "catalog/nodes", "health/state/any")),
    Difference("several operations", 501, bodies("txn", [{"KV": {"Verb": "set", "Key": key}} for key in "ab"])),
    Difference("`delete-tree` in a transaction", 501, [transaction("delete-tree", "dir")]),
    Difference("no service catalogue", 501, bodies("txn", [{"Node": {"Verb": "get", "Node": {"Node": "other"}}}])),
    Difference("needs a TTL", 501, [new_session(Checks=["serfHealth"]), new_session(NodeChecks=["serfHealth"])]),
    Difference("other nodes", 501, [new_session(Node="other")]),
    Difference("data centres, namespaces", 501, each("PUT /v1/kv/key?", "dc=other", "ns=other")),
]


@dataclass(frozen=True)
class Effect:
    before: list[Outcome]
    response: Outcome
    after: list[Outcome]


def effect(side: Side, sent: Request) -> Effect:
    def state() -> list[Outcome]:
        return [side.run(Request(f"GET /v1/{path}")) for path in ("kv/?recurse", "session/list")]

    side.run(new_session(LockDelay="0s"))
    assert side.client.put("key", b"v")
    assert side.client.put(f"dir/held?acquire={side.sessions[0]}")
    return Effect(state(), side.run(sent), state())


def label(value: Request | Difference) -> str:
    return f"{value.line:.60} {value.body!r:.70}" if isinstance(value, Request) else value.manual_says


@pytest.mark.parametrize("sent", SAME, ids=label)
def test_same_as_consul(sides: tuple[Side, Side], sent: Request) -> None:
    consul, ours = (effect(side, sent) for side in sides)
    assert ours == consul


@pytest.mark.parametrize(
    ("difference", "sent"), [(entry, sent) for entry in DIFFERENCES for sent in entry.requests], ids=label
)
def test_differs_as_the_manual_says(sides: tuple[Side, Side], difference: Difference, sent: Request) -> None:
    assert difference.manual_says in " ".join(MANUAL.read_text().split())
    consul, ours = (effect(side, sent) for side in sides)
    assert ours != consul, "this request belongs in SAME"
    assert ours.response.status == difference.our_status
    if difference.our_status >= 400:
        assert ours.response.body, "a rejection gives its reason"
        assert ours.after == ours.before
    if sent in INVALID:
        assert consul.after == consul.before, "Consul accepts this request"


@pytest.mark.parametrize("key", ["a\nb", "a\r\n", "a\tb", "a\x00b", "a\x7f", "/a", "a//b", "a/../b"], ids=repr)
def test_no_route_creates_a_key_that_a_path_cannot_name(sides: tuple[Side, Side], key: str) -> None:
    _, ours = sides
    assert ours.client.call(f"PUT /v1/kv/{quote(key, safe='')}").status == 400
    for verb in ("set", "cas", "lock"):
        assert ours.run(transaction(verb, key, Session=UNKNOWN_SESSION)).status == 400
    assert ours.run(transaction("get", key)).status == 409
