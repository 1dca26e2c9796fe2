"""What Schemathesis cannot know of these APIs."""

import contextlib
import os
import re
import time
import uuid
from datetime import datetime

import schemathesis

KEY = "Idempotency-Key"
KEY_MAX = 255  # characters, as the document says
REQUEST = "Request-Id"
ATTEMPT = "Request-Attempt"
ENDPOINT_MAX = 2048  # characters, as the document says
ENDPOINTS_MAX = 9
EXPRESSION_MAX = 4 * 1024  # characters
PEM_MAX = 32 * 1024  # characters
LOCK_WAIT_SEC = 0.01
LOCK_WAIT_MAX_SEC = 60
ISO_TIME = re.compile(r"(?i)\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
LEAP_YEAR = 2096  # has every day of any other year
KV_FIELDS = set("ops ordered atomic op key request_id value old new version ttl_sec fence owner token".split())
RECEIVER = os.environ.get("RECEIVER", "")
ADDRESSES = ("endpoint", "callback_url", "url", "API_WEBHOOK", "SLACK_INTEGRATION", "MOBILE_PUSH", "S3")  # fields with somebody whom our services call
CHANNELS = "EMAIL API_WEBHOOK SLACK_INTEGRATION SFTP DASHBOARD_NOTIFICATION MOBILE_PUSH S3".split()
SUBSCRIBERS_MAX = 1000
WEIGHT_MAX_KG = 100  # the default of MAX_WEIGHT_KG
MASK = "********"  # stands for a stored secret; Schemathesis takes it from responses
DATA_TYPES = set()  # the names that were registered with a schema


@schemathesis.hook
def before_call(context, case, kwargs):
    """Gives each order a key of its own, and each change of the KV a name of now.

    The same key with another order is refused, as it should be, and so is a name from the future. What became of an earlier attempt,
    which there never was, cannot be told.
    """
    headers = case.headers or {}
    key = headers.get(KEY)
    if case.path == "/deliveries" and key and not re.fullmatch("[!-~]+", key):
        # The gateway accepts any UTF-8, although its document allows only what every client can send.
        headers[KEY] = "k" * (KEY_MAX + 1)
    elif case.method.upper() == "POST" and key and len(key) <= KEY_MAX:
        headers[KEY] = (uuid.uuid4().hex + key)[:KEY_MAX]
    if is_uuid(headers.get(REQUEST)):
        headers[REQUEST] = name_of_now()
        if re.fullmatch("[1-9][0-9]*", str(headers.get(ATTEMPT, "1"))):
            headers[ATTEMPT] = "1"
    body = case.body if isinstance(case.body, dict) else {}
    if case.path.startswith("/lock/acquire/"):
        shorten_wait(case.query or {})
    if case.path == "/zones":
        headers.pop("If-Match", None)  # no made-up tag is the city's
    if case.path == "/deliveries":
        arrange_times(body)
        limit_weight(body)
    if case.path.endswith(("/rotate", "/rotate-secret")) and case.body is None:
        case.body = []  # `null` counts as no body there, so another wrong type takes its place
    if case.path == "/api/v1/data-types":
        DATA_TYPES.add(str(body.get("name")))
    rename_conditions(body)
    prepare(body)
    name_receivers(body)
    replace_endpoint(body.get("configuration"))
    if case.path.startswith("/api/v1/destinations/"):
        replace_options(body)
    if case.method.upper() == "PATCH" and isinstance(body.get("health_check"), dict):
        body["health_check"].setdefault("endpoint", RECEIVER)  # the destination may have no check yet
    if case.method.upper() == "PATCH" and isinstance(body.get("rate_limit"), dict):
        body["rate_limit"].setdefault("requests", 100)  # nor a limit
    options = body.get("options")
    key = options.get("idempotency_key") if isinstance(options, dict) else None
    if isinstance(key, str) and key.isprintable() and 0 < len(key) <= KEY_MAX:
        options["idempotency_key"] = (uuid.uuid4().hex + key)[:KEY_MAX]
    operations = body.get("ops")
    for change in [body, *(operations if isinstance(operations, list) else [])]:
        if not isinstance(change, dict):
            continue
        if is_uuid(change.get("request_id")):
            change["request_id"] = name_of_now()
        if case.path.startswith("/kv"):
            # The KV rejects an unknown field whose name looks like a condition, such as `if`, at any depth.
            for name in change.keys() - KV_FIELDS:
                del change[name]
                change["comment"] = name


def rename_conditions(value: object) -> None:
    """Every change rejects an unknown field such as `if`, at any depth. Its value stays, and so does its validity."""
    if isinstance(value, dict):
        for name in [name for name in value if re.match(r"(?i)[\W_]*i[\W_]*f", name)]:
            value[re.sub("(?i)i", "x", name)] = value.pop(name)
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        rename_conditions(item)


def limit_weight(order):
    """The limit is a setting, so the document does not state it."""
    weight = order.get("weight")
    if isinstance(weight, int | float) and weight > WEIGHT_MAX_KG:
        order["weight"] = WEIGHT_MAX_KG


def arrange_times(order: dict) -> None:
    """No schema can give ISO times a range, or say that one time comes first. An invalid time stays."""
    seconds = {}
    for name in ("not_before", "deadline"):
        at = order.get(name)
        if isinstance(at, (int, float)):
            seconds[name] = at
        elif isinstance(at, str) and ISO_TIME.fullmatch(at):
            with contextlib.suppress(ValueError):
                moment = datetime.fromisoformat(at.upper()).replace(year=LEAP_YEAR)
                order[name], seconds[name] = moment.isoformat(), moment.timestamp()
    if len(seconds) == 2 and seconds["not_before"] > seconds["deadline"]:
        order["not_before"], order["deadline"] = order["deadline"], order["not_before"]


def shorten_wait(query: dict[str, object]) -> None:
    """Keeps a request from waiting for a lock that an earlier one holds. An invalid time stays."""
    with contextlib.suppress(ValueError):
        if LOCK_WAIT_SEC < float(str(query.get("wait_sec"))) <= LOCK_WAIT_MAX_SEC:
            query["wait_sec"] = LOCK_WAIT_SEC


def prepare(value: object) -> None:
    """Puts the test's own receiver in the place of made-up servers, which somebody may have, and writes whole numbers as such.

    18.0 is an integer to JSON Schema, but not to these APIs.
    """
    fields = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for name, item in list(fields):
        if name in ADDRESSES and isinstance(item, str) and re.match("(?i)https?:", item):
            value[name] = RECEIVER
        elif name == "endpoints" and isinstance(item, list):
            value[name] = [RECEIVER if re.match("(?i)\\s*https?:", str(url)) else url for url in item]
        elif name == "protocol" and item in ("EMAIL", "AMQP", "S3", "SFTP", "KAFKA", "JDBC", "MOBILE_PUSH"):
            value[name] = "REST"  # the others need a server, or a login
        elif name == "data_type" and isinstance(item, str) and item in DATA_TYPES and 0 < len(item) <= 50 and item.isprintable():
            value[name] = "unregistered_" + uuid.uuid4().hex  # generated payloads do not meet generated schemas
        elif item == MASK:
            value[name] = "secret"
        elif isinstance(item, float) and item.is_integer() and abs(item) < 2**64:
            value[name] = int(item)
        else:
            prepare(item)


def replace_endpoint(receiver: object) -> None:
    """Points a receiver at the test's own. The form of an endpoint depends on the protocol, so the schema allows any text."""
    endpoint = receiver.get("endpoint") if isinstance(receiver, dict) else None
    if isinstance(endpoint, str) and 0 < len(endpoint) <= ENDPOINT_MAX:
        receiver["endpoint"] = RECEIVER


def replace_options(destination: dict[str, object]) -> None:
    """Makes a destination's options valid where the schema can only say that they are texts."""
    condition = destination.get("filter")
    if isinstance(condition, str) and len(condition) <= EXPRESSION_MAX:
        destination["filter"] = "data.weight > 5"
    transform = destination.get("transform_config")
    if isinstance(transform, dict) and transform.get("template") is not None:
        transform["template"] = {"kind": "${type}"}
    configuration = destination.get("configuration")
    if not isinstance(configuration, dict):
        return
    for name in ("client_certificate", "client_key"):
        if isinstance(configuration.get(name), str) and len(configuration[name]) <= PEM_MAX:
            configuration[name] = None
    endpoints = configuration.get("endpoints")
    if isinstance(endpoints, list) and len(endpoints) <= ENDPOINTS_MAX and all(url == RECEIVER for url in endpoints):
        configuration["endpoints"] = []  # only REST can have several, and the stored protocol is unknown here


def name_receivers(body: dict) -> None:
    """Gives each receiver in a submission an address, because none is registered, and a name of its own.

    Within a batch there are no idempotency keys.
    """
    distributions = body.get("distributions")
    distributions = distributions if isinstance(distributions, list) else []
    for submission in distributions:
        if isinstance(submission, dict) and isinstance(submission.get("options"), dict):
            submission["options"].pop("idempotency_key", None)
    for submission in [body, *distributions]:
        if isinstance(submission, dict) and "data_type" in submission:
            arrange_terms(submission)
        receivers = submission.get("destinations") if isinstance(submission, dict) else None
        for number, receiver in enumerate(receivers if isinstance(receivers, list) else []):
            replace_endpoint(receiver)
            if isinstance(receiver, dict) and re.fullmatch("[A-Za-z0-9_-]{1,100}", str(receiver.get("name", ""))):
                receiver["name"] = f"{number}-{receiver['name']}"[:100]
                if receiver.get("endpoint") is None:
                    receiver["endpoint"] = RECEIVER


def arrange_terms(submission: dict) -> None:
    """Gives a submission a new id, a future expiry, and either destinations or subscribers. An invalid term stays."""

    def is_name(value: object) -> bool:
        return isinstance(value, str) and bool(re.fullmatch("[A-Za-z0-9_-]{1,100}", value))

    own_id = submission.get("distribution_id")
    if isinstance(own_id, str) and re.fullmatch(rf"[^\x00-\x1f\x7f-\x9f]{{1,{KEY_MAX}}}", own_id):
        submission["distribution_id"] = (uuid.uuid4().hex + own_id)[:KEY_MAX]
    if isinstance(submission.get("expires_at"), str):
        submission["expires_at"] = f"{LEAP_YEAR}-01-01T00:00:00Z"
    if is_name(submission.get("subscription_id")):
        del submission["subscription_id"]  # a generated subscription may be paused, or not fit the routing
    routing = submission.get("routing")
    if submission.get("destinations") and isinstance(routing, dict):
        for name, is_valid in (("target_subscribers", is_name), ("delivery_channels", CHANNELS.__contains__)):
            items = routing.get(name)
            if isinstance(items, list) and 0 < len(items) <= SUBSCRIBERS_MAX and all(map(is_valid, items)):
                del routing[name]


def is_uuid(text: object) -> bool:
    """Whether this is a UUID, of whatever version."""
    try:
        return isinstance(text, str) and bool(uuid.UUID(text))
    except ValueError:
        return False


def name_of_now() -> str:
    """A new UUID of version 7."""
    random = uuid.uuid4().int & ((1 << 80) - 1)
    return str(uuid.UUID(int=int(time.time() * 1000) << 80 | random & ~(0xF << 76) | 0x7 << 76))
