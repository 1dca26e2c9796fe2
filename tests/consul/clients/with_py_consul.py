"""Probes the agent, and uses keys, sessions and a transaction. The argument is a port on loopback."""

import base64
import sys

import consul

client = consul.Consul(host="127.0.0.1", port=int(sys.argv[1]))
agent = client.agent.self()
assert client.status.peers() == [client.status.leader()] == [agent["Stats"]["consul"]["leader_addr"]]
assert client.catalog.datacenters() == ["dc1"]
assert client.catalog.services()[1] == {}

first, second = (client.session.create(node=agent["Member"]["Name"], checks=["serfHealth"], ttl=600) for _ in range(2))
assert client.kv.put("app/leader", "first", acquire=first)
assert not client.kv.put("app/leader", "second", acquire=second)
assert not client.kv.put("app/leader", "nobody", release="unknown")
assert client.session.info("unknown")[1] is None
assert client.kv.put("app/leader", "", release=first)
assert client.kv.put("app/leader", "second", acquire=second)

index, _ = client.kv.get("app/", recurse=True)
binary = bytes(range(256))
client.txn.put([{"KV": {"Verb": "set", "Key": "app/binary", "Value": base64.encodebytes(binary).decode()}}])
assert [pair["Value"] for pair in client.kv.get("app/", recurse=True, index=index)[1]] == [binary, b"second"]
