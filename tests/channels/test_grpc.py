"""The gRPC service, through a grpcio client that is generated from docs/reporting.proto."""

import contextlib
import dataclasses
import importlib
import json
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from credentials import SECRET, derived_key
from google.protobuf.json_format import MessageToDict
from processes import TIMEOUT_SEC, running_kv, wait_for
from servers import write_key

from distributor import Json, Start

DOCS = Path(__file__).parents[2] / "docs"
ON = {"GRPC_LISTEN": "127.0.0.1:0"}
LIVE: Json = {
    "subscription_id": "live",
    "subscriber_id": "ops",
    "report_types": ["PERFORMANCE_REPORT"],
    "subscription_type": "ON_DEMAND",
    "delivery_preferences": {"channels": ["DASHBOARD_NOTIFICATION"]},
}


@dataclasses.dataclass(frozen=True)
class Client:
    messages: Any
    stub: Any
    key: str | None = None

    def with_key(self, key: str | None) -> "Client":
        return dataclasses.replace(self, key=key)

    def call(self, method: str, request: Any) -> Any:
        metadata = [("authorization", f"Bearer {self.key}")] if self.key else []
        return getattr(self.stub, method)(request, metadata=metadata, timeout=TIMEOUT_SEC)

    def manage(self, **action: Any) -> Json:
        return as_json(self.call("ManageSubscription", self.messages.SubscriptionRequest(**action)))

    def names(self, **query: Any) -> list[str]:
        return [found["subscription_id"] for found in self.manage(list=query).get("subscriptions", [])]

    def status(self, delivery_id: str) -> Json:
        return as_json(self.call("GetDeliveryStatus", self.messages.DeliveryStatusRequest(delivery_id=delivery_id)))

    def stream(self, **request: Any) -> Any:
        """A stream that the server has opened or rejected."""
        stream = self.call("StreamReports", self.messages.StreamRequest(**request))
        stream.initial_metadata()
        return stream


Connect = Callable[..., Client]


def as_json(message: Any) -> Json:
    return dict(MessageToDict(message, preserving_proto_field_name=True))


def announced(log: Path, pattern: str) -> str:
    return str(wait_for(f"{pattern} is in the log", lambda: re.search(pattern, log.read_text()))[1])


@contextlib.contextmanager
def fails(code: str, words: str = "") -> Iterator[Any]:
    with pytest.raises(grpc.RpcError) as raised:
        yield raised
    assert (raised.value.code().name, words in raised.value.details()) == (code, True), raised.value


@pytest.fixture(scope="module")
def generated(tmp_path_factory: pytest.TempPathFactory) -> tuple[Any, Any]:
    """The modules that the command in docs/webhooks/grpc.md generates."""
    folder = tmp_path_factory.mktemp("generated")
    protoc = [sys.executable, "-m", "grpc_tools.protoc", f"-I{DOCS}", "--python_out=.", "--grpc_python_out=."]
    subprocess.run([*protoc, "reporting.proto"], cwd=folder, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        return importlib.import_module("reporting_pb2"), importlib.import_module("reporting_pb2_grpc")


@pytest.fixture
def connect(generated: tuple[Any, Any]) -> Iterator[Connect]:
    """Connects to the gRPC port that a log names."""
    with contextlib.ExitStack() as stack:

        def connected(log: Path, tls: Any = None) -> Client:
            address, options = announced(log, r"gRPC\] listening on http://(\S+)\n"), [("grpc.enable_http_proxy", 0)]
            if tls:
                channel = grpc.secure_channel(address, tls, [*options, ("grpc.ssl_target_name_override", "localhost")])
            else:
                channel = grpc.insecure_channel(address, options)
            return Client(generated[0], generated[1].ReportingStreamStub(stack.enter_context(channel)))

        yield connected


def test_subscriptions_are_those_of_the_http_api(start: Start, connect: Connect) -> None:
    distributor = start(**ON)
    client = connect(distributor.log)
    preferences = {
        "channels": ["API_WEBHOOK"],
        "schedule": "0 7 1 1 *",
        "timezone": "Europe/Rome",
        "format_preferences": ["CSV"],
        "notification_settings": {"API_WEBHOOK": "shop"},
    }
    distributor.register("shop", "REST", f"http://{distributor.address}/none")
    yearly = LIVE | {
        "subscription_id": "yearly",
        "subscriber_id": "boss",
        "subscription_type": "SCHEDULED",
        "delivery_preferences": preferences,
        "filters": {"events": ["delivery_failed"], "when": "data.weight > 5"},
        "status": "paused",
        "creator": "staff",
        "all_tenants": True,
    }
    created = client.manage(subscribe=yearly)
    assert created["created"]
    assert any("filters.events" in warning for warning in created["warnings"])
    assert "created" not in client.manage(subscribe=yearly)
    [found] = client.manage(get="yearly")["subscriptions"]
    assert found.items() >= (yearly | {"tenant": "default"}).items()
    assert distributor.get("/reporting/subscription/yearly").items() >= yearly.items()

    client.manage(subscribe=LIVE)
    assert client.names() == ["live", "yearly"]
    assert client.names(subscriber_id="boss") == client.names(offset=1) == ["yearly"]

    change: Json = {"subscription_id": "yearly", "status": "active"}
    [changed] = client.manage(update={"subscription": change})["subscriptions"]
    assert changed == found | {"status": "active"}
    change |= {"status": "paused", "delivery_preferences": {"schedule": "0 8 1 1 *"}}
    paths = ["filters.when", *(f"delivery_preferences.{it}" for it in ("schedule", "timezone", "format_preferences"))]
    [changed] = client.manage(update={"subscription": change, "update_mask": {"paths": paths}})["subscriptions"]
    del preferences["format_preferences"]
    assert (changed["status"], changed["filters"]) == ("active", {"events": ["delivery_failed"]})
    assert changed["delivery_preferences"] == preferences | {"schedule": "0 8 1 1 *", "timezone": "UTC"}
    change = LIVE | {"subscription_id": "yearly"}
    mask = {"paths": ["delivery_preferences", "subscription_type"]}
    [changed] = client.manage(update={"subscription": change, "update_mask": mask})["subscriptions"]
    assert changed["delivery_preferences"] == LIVE["delivery_preferences"] | {"timezone": "UTC"}

    assert client.manage(delete="yearly") == {}
    assert distributor.request("GET", "/reporting/subscription/yearly")[0] == 404


def test_bad_calls_say_what_is_wrong(start: Start, connect: Connect) -> None:
    client = connect(start(**ON).log)
    client.manage(subscribe=LIVE)
    cases: list[tuple[Json, str, str]] = [
        ({}, "INVALID_ARGUMENT", "action"),
        ({"get": ""}, "INVALID_ARGUMENT", "get"),
        ({"get": "../subscriptions?é"}, "NOT_FOUND", "../subscriptions?é"),
        ({"subscribe": LIVE | {"subscriber_id": ""}}, "INVALID_ARGUMENT", "subscriber_id"),
        ({"subscribe": LIVE | {"report_types": ["WEATHER"]}}, "INVALID_ARGUMENT", "PERFORMANCE_REPORT"),
        ({"subscribe": LIVE | {"status": "é" * 20_000}}, "INVALID_ARGUMENT", "status"),
        ({"subscribe": LIVE | {"status": "x" * 70_000}}, "OUT_OF_RANGE", "65536"),
        ({"update": {"subscription": LIVE, "update_mask": {"paths": ["filter"]}}}, "INVALID_ARGUMENT", "update_mask"),
    ]
    for action, code, words in cases:
        with fails(code, words):
            client.manage(**action)
    with fails("NOT_FOUND", "unknown"):
        client.status("unknown")
    with fails("NOT_FOUND", "unknown"):
        next(client.stream(subscription_id="unknown"))
    with fails("INVALID_ARGUMENT", "after"):
        next(client.stream(after="yesterday"))


def test_a_report_is_streamed_and_tracked(start: Start, connect: Connect) -> None:
    distributor = start(**ON)
    client = connect(distributor.log)
    # The distributor itself responds to this path with 404.
    hook = {"API_WEBHOOK": f"http://{distributor.address}/none"}
    preferences = {"channels": ["DASHBOARD_NOTIFICATION", "API_WEBHOOK"], "notification_settings": hook}
    client.manage(subscribe=LIVE | {"delivery_preferences": preferences})
    stream = client.stream(subscription_id="live")
    accepted = distributor.post("/reporting/deliver", {"subscription_id": "live", "report_type": "PERFORMANCE_REPORT"})
    report = as_json(next(stream))
    assert (report["data_type"], "period" in json.loads(report["report_data"])) == ("PERFORMANCE_REPORT", True)
    assert report["routing"] == {
        "topic": "PERFORMANCE_REPORT",
        "routing_key": "PERFORMANCE_REPORT",
        "target_subscribers": ["ops"],
        "delivery_channels": preferences["channels"],
    }
    assert report["metadata"]["source_service"]

    path = f"/reporting/delivery/{accepted['delivery_id']}/status"
    distributor.wait(path, lambda found: found["retry_count"] and found["error_details"])

    def agrees() -> bool:
        expected = {name: str(value) for name, value in distributor.get(path).items() if value is not None}
        return client.status(accepted["delivery_id"]) == expected

    wait_for("both protocols show the same between two attempts", agrees)


def test_a_stream_is_filtered_and_resumes_without_loss(start: Start, connect: Connect) -> None:
    distributor = start(**ON)
    client = connect(distributor.log)
    stream = client.stream(report_types=["invoice", "delivery_p*"])
    beginning = dict(stream.initial_metadata())["last-event-id"]
    payloads: list[Json] = [{"text": "two\n\ndata: lines\u2028", "id": 2**70}, {"large": "x" * 900_000}]
    payloads += ({"number": number} for number in range(9))
    for payload in payloads:
        for data_type in ("invoice", "other"):
            distributor.post("/distribution/submit", {"data_type": data_type, "payload": payload})
    events = [next(stream) for _ in payloads]
    assert [json.loads(event.report_data) for event in events] == payloads
    order = distributor.place_order("pending", reference="A-1")
    step = next(stream)
    assert (step.data_type, json.loads(step.report_data)["id"]) == ("delivery_pending", order)
    assert (step.HasField("sequence"), events[0].HasField("sequence")) == (True, False)
    assert step.timestamp.seconds > events[0].timestamp.seconds > 0
    stream.cancel()

    assert next(client.stream(report_types=["invoice"], after=beginning)) == events[0]
    resumed = client.stream(report_types=["invoice"], after=events[4].event_id)
    assert [next(resumed) for _ in events[5:]] == events[5:]
    assert next(client.stream(after="999999")).data_type == "stream_gap"


def test_keys_tenants_and_limits_apply(start: Start, connect: Connect) -> None:
    distributor = start(SECURE="1", **ON)
    nobody = connect(distributor.log)
    shop, other = (nobody.with_key(derived_key("customer", tenant)) for tenant in ("shop", "other"))
    for client, code in [
        (nobody, "UNAUTHENTICATED"),
        (nobody.with_key("dd_wrong"), "UNAUTHENTICATED"),
        (nobody.with_key(derived_key("metrics", "default")), "PERMISSION_DENIED"),
    ]:
        with fails(code):
            client.manage(subscribe=LIVE)
        with fails(code):
            client.status("unknown")
        with fails(code):
            next(client.stream())

    shop.manage(subscribe=LIVE)
    assert other.names() == []
    with fails("NOT_FOUND"):
        other.manage(delete="live")
    with fails("PERMISSION_DENIED"):
        other.names(all_tenants=True)
    listed = nobody.with_key(distributor.key).manage(list={"all_tenants": True})
    [found] = listed["subscriptions"]
    assert (found["tenant"], found["created_by"]["name"]) == ("shop", "customer")

    streams = [shop.stream() for _ in range(16)]
    with fails("RESOURCE_EXHAUSTED", "16 open streams"):
        next(shop.stream())
    streams.pop().cancel()
    wait_for("the place is free again", lambda: "last-event-id" in dict(shop.stream().initial_metadata() or ()))

    # A busy machine does not reach the default rate.
    distributor.call("PATCH", "/tenants/other", {"rate_limit_requests": 1, "rate_limit_window_seconds": 60})
    with fails("RESOURCE_EXHAUSTED", "try again") as raised:
        wait_for("the rate limit is reached", other.names)
    assert int(dict(raised.value.trailing_metadata())["retry-after"]) >= 1


def test_a_taken_port_is_named(programs: Path, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken, running_kv(programs, tmp_path) as kv:
        settings = {"LISTEN": "127.0.0.1:0", "GRPC_LISTEN": f"127.0.0.1:{taken.getsockname()[1]}"}
        settings |= {"KV_URL": f"http://{kv}", "DB_FILE": "db", "SECRETS_KEY_FILE": "key"}
        with pytest.raises(subprocess.CalledProcessError) as raised:
            subprocess.check_output(
                programs / "distributor", cwd=tmp_path, env=settings, stderr=subprocess.STDOUT, timeout=TIMEOUT_SEC
            )
    assert re.search(b"is taken.*GRPC_LISTEN", raised.value.output)


def test_one_secured_process_with_tls(programs: Path, connect: Connect, tmp_path: Path) -> None:
    program, log, certs = programs / "dronedispatch", tmp_path / "log", tmp_path / "certs"

    def command(*words: str) -> str:
        return subprocess.check_output([program, *words], cwd=tmp_path, env={"SECRET": SECRET}, text=True).strip()

    def tls(name: str) -> Any:
        files = (certs / "ca.pem", certs / name / "key.pem", certs / name / "cert.pem")
        return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))

    # The system starts with many handshakes at once, and more for each gateway. With the command's own P-384 keys, a
    # busy machine lets them time out again and again. The command keeps the keys that it finds.
    for name in ("ca.key", "kvfront/key.pem"):
        write_key(certs / name)
    command("certs", "certs", "--host", "shop", "--host", "former")
    settings = ON | {"SECURE": "1", "SECRET": SECRET, "PORT_BASE": "0", "ORDERS": "none", "DRONE_POOL_MAX": "0"}
    settings |= {f"TLS_{name.upper()}": f"certs/kvfront/{name}.pem" for name in ("cert", "key", "ca")}
    settings["GATEWAYS"] = "1"
    with log.open("wb") as output:
        # Linux can share the processors by session. In that of the other tests, all services get as little as one.
        system = subprocess.Popen(
            program, cwd=tmp_path, env=settings, stdout=output, stderr=output, start_new_session=True
        )
    try:
        lb = announced(log, r"dashboard +(http://\S+)/dashboard")
        key = command("key", "create", "shop", "--role", "customer", "--tenant", "shop", "--url", lb)
        admin = connect(log, tls("shop")).with_key(derived_key("admin", "default"))
        shop = admin.with_key(key)
        assert shop.manage(subscribe=LIVE)["created"]
        with fails("UNAUTHENTICATED"):
            shop.with_key(None).manage(get="live")
        for without_certificate in (None, grpc.ssl_channel_credentials((certs / "ca.pem").read_bytes())):
            with fails("UNAVAILABLE"):
                connect(log, without_certificate).with_key(key).manage(get="live")

        stream = shop.stream()
        command("key", "revoke", "shop", "--url", lb)
        with fails("UNAVAILABLE", "resume"):
            next(stream)
        with fails("UNAUTHENTICATED"):
            next(shop.stream())

        stream = connect(log, tls("former")).with_key(admin.key).stream()
        assert "last-event-id" in dict(stream.initial_metadata())
        command("certs", "certs", "--revoke", "former")
        with fails("UNAVAILABLE"):
            next(stream)

        stream = admin.stream()
        system.send_signal(signal.SIGINT)
        with fails("UNAVAILABLE", "resume"):
            next(stream)
        assert system.wait(TIMEOUT_SEC) == 0
    finally:
        system.kill()
        system.wait()
