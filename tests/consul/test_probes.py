"""Responses that cannot be compared with those of Consul 1.7: they describe our own server, or are newer."""

from dataclasses import replace

import pytest
from client import HOST, Client
from comparison import Side, transaction
from servers import Cluster


@pytest.fixture
def client(sides: tuple[Side, Side]) -> Client:
    return sides[1].client


@pytest.mark.parametrize(
    ("address", "member"),
    [("kv:85", {"Addr": "kv", "Port": 85}), ("[::1]:85", {"Addr": "::1", "Port": 85}), ("[::1]", {"Addr": "::1"})],
)
def test_the_agent_has_the_address_that_was_used(client: Client, address: str, member: dict[str, object]) -> None:
    client = replace(client, headers={"Host": address})
    agent = client.call("GET /v1/agent/self").json()
    assert agent["Member"] == {"Name": "dronedispatch", "Status": 1, **member}
    assert client.call("GET /v1/status/peers").json() == [agent["Stats"]["consul"]["leader_addr"]] == [address]


def test_a_query_of_the_empty_catalogue_blocks(ours: Cluster) -> None:
    services = ours.first.consul.call("GET /v1/catalog/services")
    assert services.json() == {}
    blocked = ours.first.consul.send(f"GET /v1/catalog/services?index={services.index}")
    ours.first.wait_for_blocked(1)
    blocked.close()
    ours.first.wait_for_blocked(0)


def test_a_registration_that_would_change_the_catalogue_is_rejected(client: Client) -> None:
    changes: dict[str, object] = {
        **dict.fromkeys(("Node", "Address", "ID", "Datacenter", "Partition"), "other"),
        **{field: {"Name": "web"} for field in ("Service", "Check", "NodeMeta", "TaggedAddresses")},
        "Checks": [{"Name": "web"}],
    }
    for field, value in changes.items():
        response = client.call("PUT /v1/catalog/register", {"Node": "dronedispatch", "Address": HOST, field: value})
        assert (response.status, f"{field}:" in response.body.decode()) == (501, True), response


def test_a_ttl_replaces_only_the_default_check(client: Client) -> None:
    def create(ttl: str, *checks: str) -> tuple[int, bool]:
        response = client.call("PUT /v1/session/create", {"TTL": ttl, "NodeChecks": checks})
        return response.status, "serfHealth" in response.headers.get("X-Warning", "")

    assert create("1h", "serfHealth") == (200, True)
    assert create("0s", "serfHealth") == create("1h", "disk", "serfHealth") == (501, False)


def test_get_or_empty(client: Client) -> None:
    def get() -> object:
        return client.call("PUT /v1/txn", transaction("get-or-empty", "key").body).json()["Results"]

    zeros = dict.fromkeys(("LockIndex", "Flags", "CreateIndex", "ModifyIndex"), 0)
    assert get() == [{"KV": {"Key": "key", "Value": None, **zeros}}]
    assert client.put("key", b"value")
    assert get() == [{"KV": client.pair("key")}]
