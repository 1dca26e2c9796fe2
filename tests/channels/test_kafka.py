"""Records in librdkafka's mock cluster, read with its consumer."""

import contextlib
import json
import socket
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import confluent_kafka
import pytest
from kafka_front import MECHANISMS, NOT_LEADER, PASSWORD, running_front
from processes import POLL_SEC, TIMEOUT_SEC, running, status_of, wait_for
from servers import free_ports, self_signed

from distributor import Distributor, Json, Start

# What the mock cluster gives a new topic.
PARTITIONS = 4


@dataclass
class Record:
    partition: int
    key: str
    headers: dict[str, str]
    value: Json


class Cluster:
    """A mock cluster. It lives as long as the client that owns it."""

    def __init__(self, size: int) -> None:
        self.owner = confluent_kafka.Producer({"test.mock.num.brokers": size, "log_level": 0})
        self.ports = [broker.port for broker in self.owner.list_topics(timeout=TIMEOUT_SEC).brokers.values()]
        self.brokers = ",".join(f"127.0.0.1:{port}" for port in self.ports)

    def records(self, topic: str, count: int) -> list[Record]:
        """Waits until the topic has at least `count` records. Returns all that were read."""
        self.owner.list_topics(topic, timeout=TIMEOUT_SEC)
        settings = {"bootstrap.servers": self.brokers, "group.id": "test", "fetch.wait.max.ms": 20}
        found: list[Record] = []
        with contextlib.closing(confluent_kafka.Consumer(settings | {"enable.auto.commit": False})) as consumer:
            consumer.assign([confluent_kafka.TopicPartition(topic, number, 0) for number in range(PARTITIONS)])

            def has_enough() -> bool:
                for record in consumer.consume(100, POLL_SEC):
                    assert record.error() is None
                    headers = {name: value.decode() for name, value in record.headers()}
                    found.append(Record(record.partition(), record.key().decode(), headers, json.loads(record.value())))
                return len(found) >= count

            wait_for(f"{topic} has {count} records", has_enough)
        return found


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    cluster = Cluster(3)
    yield cluster
    del cluster.owner


def test_each_order_stays_in_one_partition(distributor: Distributor, cluster: Cluster) -> None:
    # Only one broker is named, so the others are found through its metadata.
    distributor.register("bus", "KAFKA", f"kafka://127.0.0.1:{cluster.ports[0]}/orders", events=["delivery_*"])
    renaming = distributor.register("renamed", "KAFKA", f"kafka://{cluster.brokers}/renamed", events=["delivery_*"])
    assert distributor.get(renaming)["configuration"]["endpoint"] == f"kafka://{cluster.brokers}/renamed"
    distributor.call("PUT", renaming, {"transform_config": {"field_mapping": {"data.id": "order"}}})
    orders = [distributor.place_order("pending", "assigned", "delivered") for _ in range(8)]

    records = cluster.records("orders", 3 * len(orders))
    assert len({record.headers["webhook-id"] for record in records}) == len(records)
    for order in orders:
        own = [record for record in records if record.key == order]
        assert {record.headers["type"] for record in own} == {
            "delivery_pending",
            "delivery_assigned",
            "delivery_completed",
        }
        assert {record.value["data"]["id"] for record in own} == {order}
        assert {record.partition for record in own} == {confluent_kafka.murmur2(order.encode(), PARTITIONS)}
    places = {(record.key, record.partition) for record in records}
    assert {(record.key, record.partition) for record in cluster.records("renamed", len(records))} == places


def test_keys_of_any_length_are_partitioned_as_by_other_clients(distributor: Distributor, cluster: Cluster) -> None:
    distributor.register("bus", "KAFKA", f"kafka://{cluster.brokers}/keys")
    keys = ["abcdefghijkl"[:length] for length in range(1, 13)]
    for key in keys:
        distributor.submit("bus", {"id": key}, data_type="alert_note")
    found = {record.key: record.partition for record in cluster.records("keys", len(keys))}
    assert found == {key: confluent_kafka.murmur2(key.encode(), PARTITIONS) for key in keys}


def test_topics_follow_types_and_reports(distributor: Distributor, cluster: Cluster) -> None:
    distributor.register("typed", "KAFKA", f"kafka://{cluster.brokers}", headers={"shop": "rome"})
    sent = distributor.submit("typed", {"total": "7 €"}, data_type="billing/new invoice")
    [record] = cluster.records("dronedispatch.billing.new-invoice", 1)
    assert record.value["data"] == {"total": "7 €"}
    own = {"webhook-id": record.key, "type": "billing/new invoice", "content-type": "application/json"}
    assert record.headers == own | {"shop": "rome"}
    assert f"partition {record.partition}, offset 0" in distributor.first_attempt(sent)["response_body"]

    distributor.register("bus", "KAFKA", f"kafka://{cluster.brokers}/reports", events=["report_distributed"])
    distributor.subscribe("API_WEBHOOK", "bus")
    distributor.post("/reporting/deliver", {"subscription_id": "ops", "report_type": "PERFORMANCE_REPORT"})
    [announcement] = cluster.records("reporting.performance.delivered", 1)
    assert announcement.value["type"] == "report_distributed"
    assert announcement.value["data"]["report_data"]["report_type"] == "PERFORMANCE_REPORT"
    assert [report.value["type"] for report in cluster.records("reports", 1)] == ["PERFORMANCE_REPORT"]


def test_messages_wait_while_the_cluster_is_down(distributor: Distributor, cluster: Cluster) -> None:
    old = Cluster(1)
    destination = distributor.register("bus", "KAFKA", f"kafka://{old.brokers}/orders")
    assert distributor.ended(distributor.submit("bus", 1))["status"] == "completed"
    del old.owner
    sent = distributor.submit("bus", 2, options={"max_retries": 0})
    assert distributor.first_error(sent).startswith(f"no connection: {old.brokers}")
    distributor.call("PUT", destination, {"configuration": {"endpoint": f"kafka://{cluster.brokers}/orders"}})
    assert distributor.ended(sent)["status"] == "completed"
    assert [record.value["data"] for record in cluster.records("orders", 1)] == [2]


def test_frozen_brokers_do_not_hold_up_a_healthy_one(distributor: Distributor, cluster: Cluster) -> None:
    # The kernel accepts connections, and nobody reads them.
    with socket.create_server(("127.0.0.1", 0)) as listener:
        frozen = f"127.0.0.1:{listener.getsockname()[1]}," * 9
        distributor.register("bus", "KAFKA", f"kafka://{frozen}127.0.0.1:{cluster.ports[0]}")
        for topic in ("one", "two"):
            assert distributor.first_attempt(distributor.submit("bus", 1, data_type=topic))["error_message"] is None


def test_records_are_written_once_under_throttling_and_a_change_of_leader(start: Start, tmp_path: Path) -> None:
    cluster, (certificate, key) = Cluster(1), self_signed(tmp_path)
    with running_front(cluster.ports[0], certificate, key) as front:
        front.throttle_ms, front.refusals = 20, [NOT_LEADER]
        distributor = start(CA_FILE=str(certificate))
        distributor.register("bus", "KAFKA", f"kafkas://127.0.0.1:{front.port}/throttled")
        for sent in [distributor.submit("bus", number) for number in range(10)]:
            assert distributor.first_attempt(sent)["error_message"] is None
        assert sorted(record.value["data"] for record in cluster.records("throttled", 10)) == list(range(10))


def test_tls_and_logins(start: Start, tmp_path: Path) -> None:
    cluster, (certificate, key) = Cluster(1), self_signed(tmp_path)
    with running_front(cluster.ports[0], certificate, key) as front:
        distributor = start(CA_FILE=str(certificate))
        endpoint = f"kafkas://shop%40rome@127.0.0.1:{front.port}/secured"
        for mechanism in MECHANISMS:
            distributor.register(mechanism, "KAFKA", f"{endpoint}?sasl={mechanism}", password=PASSWORD)
            distributor.submit(mechanism, mechanism)
        assert {record.value["data"] for record in cluster.records("secured", 3)} == set(MECHANISMS)
        assert front.mechanisms_used == set(MECHANISMS)

        # The same endpoint must not reuse the connection that another password has opened.
        distributor.register("wrong", "KAFKA", f"{endpoint}?sasl=PLAIN", password="wrong horse")
        distributor.register("misnamed", "KAFKA", endpoint.replace("127.0.0.1", "localhost"), password=PASSWORD)
        wrong, misnamed = distributor.submit("wrong", 1), distributor.submit("misnamed", 1)
        assert "SaslAuthenticationFailed" in distributor.first_error(wrong)
        assert "certificate not valid for name" in distributor.first_error(misnamed)
        assert "horse" not in distributor.first_error(wrong) + distributor.log.read_text()


def test_a_client_certificate(start: Start, tmp_path: Path) -> None:
    cluster, (certificate, key) = Cluster(1), self_signed(tmp_path)
    with running_front(cluster.ports[0], certificate, key) as front:
        front.tls.verify_mode = ssl.CERT_REQUIRED
        front.tls.load_verify_locations(certificate)
        distributor, endpoint = start(CA_FILE=str(certificate)), f"kafkas://127.0.0.1:{front.port}/secured"
        identity = {"client_certificate": certificate.read_text(), "client_key": key.read_text()}
        distributor.register("known", "KAFKA", endpoint, **identity)
        assert distributor.ended(distributor.submit("known", "known"))["status"] == "completed"
        distributor.register("anonymous", "KAFKA", endpoint)
        assert distributor.first_error(distributor.submit("anonymous", "anonymous")).startswith("no connection")
        assert [record.value["data"] for record in cluster.records("secured", 1)] == ["known"]


def test_a_masked_order_id_is_not_in_the_key(distributor: Distributor, cluster: Cluster) -> None:
    destination = distributor.register("bus", "KAFKA", f"kafka://{cluster.brokers}/masked", events=["delivery_*"])
    distributor.call("PATCH", destination, {"transform_config": {"masked_fields": ["data.id"]}})
    order = distributor.place_order("pending", "assigned")
    records = cluster.records("masked", 2)
    assert order not in repr(records)
    assert len({record.key for record in records}) == 1
    assert {record.partition for record in records} == {confluent_kafka.murmur2(order.encode(), PARTITIONS)}


def test_brokers_in_the_metadata_pass_the_address_policy(start: Start) -> None:
    cluster = Cluster(1)
    allowed = f"localhost:{cluster.ports[0]}"
    distributor = start(STAFF_NETS="", STAFF_HOSTS=allowed)
    # The cluster calls its broker 127.0.0.1, which is not allowed.
    distributor.register("bus", "KAFKA", f"kafka://{allowed}/orders")
    sent = distributor.submit("bus", 1)
    assert distributor.ended(sent)["status"] == "failed"
    assert "127.0.0.1 is an internal address" in distributor.first_error(sent)


def test_customers_reach_no_internal_cluster(start: Start, cluster: Cluster) -> None:
    staff = start(SECURE="1")
    customer, broker = staff.acting_as("customer"), f"localhost:{cluster.ports[0]}"
    assert "internal address" in customer.rejection("KAFKA", f"kafkas://{broker},{cluster.brokers}/orders")
    assert "without TLS" in customer.rejection("KAFKA", f"kafka://{broker}/orders")
    assert "staff" in customer.rejection("KAFKA", f"kafkas://me@{broker}/orders?sasl=SCRAM-SHA-256", password="x")
    customer.register("named", "KAFKA", f"kafkas://{broker}/orders")
    sent = staff.submit("named", 1)
    assert staff.ended(sent)["status"] == "failed"
    assert "localhost is an internal address" in staff.first_error(sent)


def test_unusable_endpoints_are_rejected(distributor: Distributor) -> None:
    broker = f"127.0.0.1:{free_ports(1)[0]}"
    for endpoint, issue in [
        (f"{broker}/orders", "expected kafkas://"),
        (f"kafka://{broker},/orders", "expected kafkas://"),
        ("kafka://127.0.0.1:hunter2/orders", "expected kafkas://"),
        (f"kafka://{broker}/reporting/delivered", "expected a topic"),
        (f"kafka://me:hunter2@{broker}/orders", "the field password"),
        (f"kafka://localhost/me@{broker}/orders", "expected kafkas://"),
        (f"kafka://me@{broker}/orders", "needs both"),
        (f"kafka://{broker}/orders?password=hunter2", "no other option"),
    ]:
        message = distributor.rejection("KAFKA", endpoint)
        assert issue in message
        assert "hunter2" not in message


def test_a_workflow_keeps_its_steps_in_one_partition(
    distributor: Distributor, cluster: Cluster, programs: Path, tmp_path: Path
) -> None:
    named = ["workflow_started", "workflow_step_*"]
    distributor.register("steps", "KAFKA", f"kafka://{cluster.brokers}/steps", events=named)
    distributor.register("all", "KAFKA", f"kafka://{cluster.brokers}/all", events=["*", "workflow_*"])
    settings = {"DB_FILE": str(tmp_path / "workflow.db"), "KV_URL": f"http://{distributor.kv}"}
    settings["SERVICES"] = f"distributor=http://{distributor.address}/api/v1"
    with running(programs / "workflow", tmp_path, settings) as address:
        document = {"id": "pause", "steps": [{"id": "a", "type": "wait", "for": "1ms"}]}
        assert status_of(address, "POST", "/api/v1/workflows", json.dumps(document)) == 201
        records = sorted(cluster.records("steps", 3), key=lambda record: record.value["data"]["sequence"])
        [end] = cluster.records("all", 1)

    types = ["workflow_started", "workflow_step_started", "workflow_step_completed"]
    assert [record.value["type"] for record in records] == types
    assert {(record.key, record.partition) for record in records} == {(end.value["data"]["id"], records[0].partition)}
    assert end.value["type"] == "workflow_completed"
