"""A peer's name leaves DNS, and a server of another installation takes its address."""

import re
import socket
import socketserver
import struct
import threading

import pytest
from client import HOST, Client, until
from one_process import reserve_port
from programs import serve, serve_kv, start
from servers import Process, Processes

ORDER = {"origin": {"lat": 41.89, "lon": 12.49}, "destination": {"lat": 41.9, "lon": 12.48}, "weight": 1}


def start_etcd(processes: Processes, name: str, port: int, peers: dict[str, int]) -> Process:
    client, peer = f"http://{HOST}:{port}", f"http://{HOST}:{peers[name]}"
    flags = {
        "name": name,
        "initial-cluster": ",".join(f"{member}=http://{HOST}:{port}" for member, port in peers.items()),
        "listen-client-urls": client,
        "advertise-client-urls": client,
        "listen-peer-urls": peer,
        "initial-advertise-peer-urls": peer,
    }
    return processes.start(["etcd", *(f"--{flag}={value}" for flag, value in flags.items())])


def has_key(client: Client) -> bool:
    status: int = client.call("GET /kv/key").status
    assert status != 404, "the key is lost"
    return status == 200


def test_kvfront_stays_with_its_etcd(processes: Processes, fake_dns: str) -> None:
    ports, peers = ({name: reserve_port(processes) for name in "abc"} for _ in range(2))
    members = {name: start_etcd(processes, name, port, peers) for name, port in ports.items()}
    backends = "etcd://" + ",".join(f"{name}:{port}" for name, port in ports.items())
    kvfront, client = serve(processes, "kvfront", BACKENDS=backends, LD_PRELOAD=fake_dns)
    until("a write", lambda: client.call("PUT /kv/key", {"value": 1}).status == 200)

    def replace(name: str) -> None:
        (processes.folder / f"gone-{name}").touch()
        members[name].kill()
        start_etcd(processes, f"other-{name}", ports[name], others)
        until("the member is rejected", lambda: "another cluster" in str(error_of(name)))

    def error_of(name: str) -> object:
        return client.call("GET /cluster").json()["nodes"]["abc".index(name)].get("error")

    # Without DNS, a member that restarts is recognised.
    (processes.folder / "dns-down").touch()
    members["a"].kill()
    until("the member is missed", lambda: error_of("a"))
    members["a"] = start_etcd(processes, "a", ports["a"], peers)
    until("the member is back", lambda: not error_of("a"))
    (processes.folder / "dns-down").unlink()

    others = {f"other-{name}": reserve_port(processes) for name in "bcd"}
    start_etcd(processes, "other-d", reserve_port(processes), others)
    replace("c")
    kvfront.prints("WARN.*an etcd member is not used")
    until("the key", lambda: has_key(client))
    replace("b")
    until("kvfront is unready", lambda: not has_key(client) and client.call("GET /ready").status == 503)

    # As after a restore.
    for name in "bc":
        (processes.folder / f"gone-{name}").unlink()
    kvfront.prints("WARN.*following it")
    until("the other cluster serves", lambda: client.call("GET /kv/key").status == 404)


def test_kvfront_does_not_adopt_a_new_node(processes: Processes, fake_dns: str) -> None:
    ports = {name: reserve_port(processes) for name in "abc"}

    def start_node(name: str, file: str) -> tuple[Process, Client]:
        return serve(processes, "kvstore", LISTEN=f"{HOST}:{ports[name]}", DB_FILE=file)

    nodes = {name: start_node(name, f"{name}.db")[0] for name in ports}
    backends = ",".join(f"{name}=http://{name}:{port}" for name, port in ports.items())
    _, client = serve(processes, "kvfront", BACKENDS=backends, LD_PRELOAD=fake_dns)
    until("all vote", lambda: {n.get("standing") for n in client.call("GET /cluster").json()["nodes"]} == {"voting"})
    (processes.folder / "gone-c").touch()
    nodes["c"].kill()
    _, stranger = start_node("c", "other.db")
    until("a decision", lambda: b"DNS no longer" in client.call("GET /cluster").body or is_adopted(stranger))
    assert not is_adopted(stranger)
    (processes.folder / "gone-c").unlink()
    until("it replaces the lost disk", lambda: is_adopted(stranger))


def is_adopted(node: Client) -> bool:
    return bool(node.call("GET /status").json().get("cluster_id"))


def serve_gateway(processes: Processes, kv_url: str, **settings: str) -> tuple[Process, Client]:
    """Without a broker, which orders do not need."""
    broker = f"amqp://{HOST}:{reserve_port(processes)}"
    gateway, client = serve(processes, "gateway", **{"KV_URL": kv_url, "RABBIT_URL": broker} | settings)
    until("an order", lambda: client.call("POST /deliveries", ORDER).status == 201)
    return gateway, client


def test_a_gateway_stays_with_its_kvfront(processes: Processes, fake_dns: str) -> None:
    _, node = serve(processes, "kvstore")
    address = f"{HOST}:{(port := reserve_port(processes))}"
    ours = {"LISTEN": address, "BACKENDS": f"a=http://{node.address}", "RF": "1"}
    kvfront, kv = serve(processes, "kvfront", **ours)
    until("a write", lambda: kv.call("PUT /kv/key", {"value": 1}).status == 200)
    _, gateway = serve_gateway(processes, f"http://front:{port}", LD_PRELOAD=fake_dns)
    (processes.folder / "gone-front").touch()
    kvfront.kill()
    stranger, _ = serve_kv(processes, LISTEN=address)
    assert gateway.call("POST /deliveries", ORDER).status == 503
    assert b"delivery:" not in kv.call("GET /kv?prefix=delivery:").body
    stranger.kill()
    serve(processes, "kvfront", **ours)
    until("an order without DNS", lambda: gateway.call("POST /deliveries", ORDER).status == 201)


def orders_in(kv: Client) -> int:
    return len(kv.call("GET /kv?prefix=delivery:&limit=1000").json()["items"])


def health_checks_of(gateway: Client) -> int:
    found = re.search(rb'requests_total{method="GET",route="/health".* (\d+)', gateway.call("GET /metrics").body)
    return int(found[1]) if found else 0


@pytest.mark.parametrize("has_lb", [True, False])
def test_orders_stay_with_their_gateway(processes: Processes, fake_dns: str, has_lb: bool) -> None:
    ours, theirs = (serve_kv(processes)[1] for _ in range(2))
    address = f"{HOST}:{(port := reserve_port(processes))}"
    gateway, client = serve_gateway(processes, f"http://{ours.address}", LISTEN=address)
    url = f"http://gateway:{port}"
    if has_lb:
        lb, entrance = serve(processes, "lb", TARGET_URL=url, LB_RESOLVE_TTL_SEC="1", LD_PRELOAD=fake_dns)
        url = f"http://{entrance.address}"
    start(processes, f"ordergen --lb-url {url} --rate 5", LD_PRELOAD=fake_dns)
    until("orders arrive", lambda: orders_in(ours) > 2 and health_checks_of(client) > has_lb)
    (processes.folder / "gone-gateway").touch()
    if has_lb:
        lb.prints("cannot resolve a target")
    gateway.kill()
    stranger, _ = serve_gateway(processes, f"http://{theirs.address}", LISTEN=address)
    until("attempts at the other gateway", lambda: orders_in(theirs) > 1 or health_checks_of(client) > 9)
    assert orders_in(theirs) == 1, "only its own order"
    stranger.kill()
    serve_gateway(processes, f"http://{ours.address}", LISTEN=address)
    before = orders_in(ours)
    until("orders arrive without DNS", lambda: orders_in(ours) > before)


class Greeter(socketserver.ThreadingTCPServer):
    """The beginning of an AMQP broker: it names its cluster, and notes who logs in."""

    daemon_threads = True
    cluster = b"ours"

    def __init__(self) -> None:
        super().__init__((HOST, 0), socketserver.BaseRequestHandler)
        self.logins: list[bytes] = []
        self.greetings = 0

    def finish_request(self, request: object, _: object) -> None:
        assert isinstance(request, socket.socket)

        def text(value: bytes) -> bytes:
            return struct.pack(">I", len(value)) + value

        cluster = self.cluster
        self.greetings += 1
        request.recv(8)
        method = struct.pack(">HHBB", 10, 10, 0, 9) + text(b"\x0ccluster_nameS" + text(cluster))
        request.sendall(b"\x01\x00\x00" + text(method + text(b"PLAIN") + text(b"en_US")) + b"\xce")
        if request.recv(1):
            self.logins.append(cluster)


def test_another_broker_gets_no_login(processes: Processes, fake_dns: str) -> None:
    broker = processes.enter_context(Greeter())
    threading.Thread(target=broker.serve_forever).start()
    processes.callback(broker.shutdown)
    url = f"amqp://user:secret@broker:{broker.server_address[1]}"
    kv_url = f"http://{serve_kv(processes)[1].address}"
    serve_gateway(processes, kv_url, RABBIT_URL=url, LD_PRELOAD=fake_dns)
    until("a login", lambda: broker.logins)
    (processes.folder / "gone-broker").touch()
    before = len(broker.logins)
    until("logins without DNS", lambda: len(broker.logins) > before + 1)
    broker.cluster, before = b"theirs", broker.greetings
    until("further attempts", lambda: broker.greetings > before + 2)
    assert b"theirs" not in broker.logins
    (processes.folder / "gone-broker").unlink()
    until("a login where DNS leads", lambda: b"theirs" in broker.logins)
