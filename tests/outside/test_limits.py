"""Servers under a low limit on open files or on memory, and a signal that is meant for others."""

import base64
import random
import re
import signal
import socket
from pathlib import Path

import pytest
from client import HOST, Client, until
from one_process import reserve_port
from programs import serve, start
from servers import Process, Processes, announced_port

FILES = 256
SERVERS = ["kvstore", "kvfront", "gateway", "dispatcher", "drone-sim", "distributor", "workflow", "lb"]


def serve_alone(processes: Processes, name: str, **settings: str) -> tuple[Process, Client]:
    """A server whose peers are missing."""
    nowhere = f"{HOST}:{reserve_port(processes)}"
    peers = dict.fromkeys(("KV_URL", "TARGET_URL", "BACKENDS"), f"http://{nowhere}")
    own = {"RABBIT_URL": f"amqp://{nowhere}", "RF": "1", "SECRETS_KEY_FILE": "key", "WORKER_THREADS": "2"}
    return serve(processes, name, **peers | own | settings)


def leak(processes: Processes, port: int) -> None:
    """Opens idle connections. With the server's own files, they are nearly all that it may have."""
    for _ in range(FILES - 32):
        processes.enter_context(socket.create_connection((HOST, port)))


def open_files(server: Process) -> int:
    return len(list(Path(f"/proc/{server.popen.pid}/fd").iterdir()))


def has_accepted_all_it_will(server: Process) -> bool:
    return bool(re.search("ulimit -Hn.* nearly reached|cannot accept", server.output()))


@pytest.mark.parametrize("name", SERVERS)
def test_leaked_connections_leave_files_for_the_server(processes: Processes, name: str) -> None:
    server, client = serve_alone(processes, name, FILES=str(FILES))
    client.call("GET /ready")
    leak(processes, client.port)
    if name == "lb":
        allowed = int(server.prints(r"LB_MAX_CONNECTIONS is 16384, .* allows only (\d+)")[1])
        until("all are accepted", lambda: open_files(server) > allowed)
    else:
        until("all are accepted", lambda: has_accepted_all_it_will(server))
        assert client.call("GET /ready").status in (200, 503)
    assert open_files(server) < FILES - 48
    assert "cannot accept" not in server.output()


def test_kvfront_reaches_a_restarted_node_although_both_its_ports_leak(processes: Processes) -> None:
    address = f"{HOST}:{reserve_port(processes)}"
    node, _ = serve(processes, "kvstore", LISTEN=address)
    settings = {"BACKENDS": f"a=http://{address}", "RF": "1", "CONSUL_LISTEN": f"{HOST}:0", "FILES": str(FILES)}
    kvfront, client = serve(processes, "kvfront", **settings)
    until("a write", lambda: client.call("PUT /kv/key", {"value": 1}).status == 200)
    connection = client.send("GET /kv/key")
    processes.callback(connection.close)
    connection.getresponse().read()

    def can_write() -> bool:
        connection.request("PUT", "/kv/key", b'{"value": 2}')
        response = connection.getresponse()
        return bool(response.read()) and response.status == 200

    node.kill()
    kvfront.prints("node suspected")
    for port in (client.port, announced_port(kvfront, "consul")):
        leak(processes, port)
    until("all are accepted", lambda: has_accepted_all_it_will(kvfront))
    serve(processes, "kvstore", LISTEN=address)
    until("a write", can_write)
    assert "Too many open files" not in kvfront.output()


def fill(kvfront: Client, keys: int, per_batch: int, value: str) -> None:
    """Ends early at a full node."""
    for first in range(0, keys, per_batch):
        ops = [{"op": "put", "key": f"key-{first + n}", "value": value} for n in range(per_batch)]
        if b"memory is full" in kvfront.call("POST /kv/batch", {"ops": ops}).body:
            return


def test_a_kvstore_stays_within_a_small_memory(processes: Processes) -> None:
    node, client = serve(processes, "kvstore", SERVICE_MEMORY="64m")
    _, kvfront = serve(processes, "kvfront", BACKENDS=f"a=http://{client.address}", RF="1")
    until("a write", lambda: kvfront.call("PUT /kv/key", {"value": 1}).status == 200)
    for keys, per_batch, size in [(20_000, 50, 3_000), (100, 2, 750_000)]:
        fill(kvfront, keys, per_batch, base64.b64encode(random.Random(0).randbytes(size)).decode())
        used = re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{node.popen.pid}/status").read_text())
        assert used
        assert int(used[1]) < (64 - 17) * 1024, "a full index takes 17 MiB more"
    assert "SERVICE_MEMORY" not in node.output()
    large, _ = serve(processes, "kvstore --service-memory 64m", DB_FILE="large.db", MAX_CACHE_SIZE_BYTES="33554432")
    large.prints("WARN.*has 64 MiB.*33554432 bytes")


def test_consuls_locks_work_on_a_full_node(processes: Processes) -> None:
    _, node = serve(processes, "kvstore", SERVICE_MEMORY="6m")
    settings = {"BACKENDS": f"a=http://{node.address}", "RF": "1", "CONSUL_LISTEN": f"{HOST}:0"}
    kvfront, client = serve(processes, "kvfront", **settings)
    until("a write", lambda: client.call("PUT /kv/key", {"value": 1}).status == 200)
    fill(client, 30_000, 500, "")
    until("kvfront knows", lambda: b"memory is full on a" in client.call("PUT /kv/new", {"value": 1}).body)
    consul = Client(announced_port(kvfront, "consul"))
    session = consul.create_session(Behavior="delete")
    assert consul.put(f"service/leader?acquire={session}", b"first")
    assert consul.pair("service/leader")["Session"] == session
    for server, path in [(consul, "v1/kv/plain"), (consul, "v1/kv/plain?cas=0"), (client, "kv/consul:session%2Fa")]:
        assert b"memory is full" in server.call(f"PUT /{path}", {"value": 1}).body


@pytest.mark.parametrize("name", SERVERS)
def test_sigusr1_is_ignored(processes: Processes, name: str) -> None:
    server, client = serve_alone(processes, name)
    server.popen.send_signal(signal.SIGUSR1)
    assert client.call("GET /ready").status in (200, 503)
    server.popen.terminate()
    server.finish()


def test_ordergen_says_what_it_did_not_send_to_a_frozen_lb(processes: Processes) -> None:
    lb, client = serve(processes, "lb", TARGET_URL=f"http://{HOST}:{reserve_port(processes)}")
    lb.popen.send_signal(signal.SIGSTOP)
    ordergen = start(processes, f"ordergen --lb-url http://{client.address} --rate 100 --duration 1 --concurrency 4")
    said = ordergen.finish(1)
    for line in ("WARN.*the rate was missed: 96 orders were not sent", "failed +4\n", "skipped +96\n"):
        assert re.search(line, said), said
