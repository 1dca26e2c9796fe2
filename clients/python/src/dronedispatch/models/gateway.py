# Generated from docs/openapi.json by clients/python/generate-models. Do not edit.
# ruff: noqa: E501

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypeAlias, TypedDict


class Acknowledgement(TypedDict):
    """An operator's confirmation that a lost parcel is being dealt with."""

    at: float
    """When, Unix seconds."""
    by: str
    """The name of the operator's key; `default` without `SECURE=1`."""


AlertKind: TypeAlias = Literal[
    "kv_unavailable",
    "no_dispatcher",
    "fleet_silent",
    "drone_in_no_fly_zone",
    "parcel_lost",
    "drone_lost",
    "drone_stranded",
    "order_late",
    "drone_outside_area",
    "mission_interrupted",
    "fleet_stopped",
    "city_unusable",
    "promise_broken",
]
"""
What an alert is about, the gravest first. Later releases may add kinds.

- `kv_unavailable`: The KV does not respond or has no quorum, so orders are rejected.
- `no_dispatcher`: No dispatcher runs, so orders wait.
- `fleet_silent`: No drone reports, although some should.
- `drone_in_no_fly_zone`: A drone's position lies in a no-fly zone that applies now.
- `parcel_lost`: A drone was lost with a parcel on board. It lasts until somebody acknowledges it.
- `drone_lost`: A drone has the status `lost`.
- `drone_stranded`: A drone's battery reaches no charger.
- `order_late`: A critical order is estimated to arrive after its deadline, or is still open then. It lasts until the order ends.
- `drone_outside_area`: A drone's position lies outside the area of a city with `stay_in_area`.
- `mission_interrupted`: A drone holds, charges first, returns its parcel or stays on the ground, because it cannot go on safely; or it has `faults`.
- `fleet_stopped`: An operator has taken the whole fleet out of service.
- `city_unusable`: The stored city cannot be used, so the last good one applies.
- `promise_broken`: A service level objective for orders is not met.
"""


AlertSeverity: TypeAlias = Literal["critical", "warning"]
"""
How urgent an alert is, the gravest first.

- `critical`: Somebody must act now.
- `warning`: The system copes, but somebody should look.
"""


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


AssignmentRejection: TypeAlias = Literal[
    "wrong_class", "out_of_range", "drone_unavailable", "timeout", "picked_up", "order_ended", "overridden"
]
"""
Why a request for a drone was not carried out.

- `wrong_class`: The drone's class does not carry the parcel.
- `out_of_range`: No charge is enough for this drone to fly the order.
- `drone_unavailable`: The drone is removed, lost, stranded, faulty, out of service, recalled, or cannot be woken.
- `timeout`: It has waited for an hour.
- `picked_up`: The parcel was picked up first.
- `order_ended`: The order has ended first.
- `overridden`: A program that ignores requests has assigned another drone.
"""


AssignmentState: TypeAlias = Literal["waiting", "assigned", "rejected", "withdrawn"]
"""
The state of a request for a drone.

- `waiting`: The order waits for this drone, and gets no other.
- `assigned`: The drone has the order, or had it until its end.
- `rejected`: It cannot be carried out. The order is like one without a request.
- `withdrawn`: An operator has withdrawn it. The order is like one without a request.
"""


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


class Bound(TypedDict):
    """The mean delivery time and its lower bound."""

    count: int
    """The number of deliveries: at most the newest 5000 of the window."""
    gap: float | None
    """`mean_sec / lower_bound_sec - 1`. Null without a bound. Also null when the mean is below the bound: then drones fly faster than `SPEED_BASE_KMH` and `TIME_SCALE` say."""
    lower_bound_sec: float | None
    """The mean that no dispatcher could beat for these orders, seconds; null if `count` is 0."""
    mean_sec: float | None
    """The mean time from order to delivery, seconds; null if `count` is 0."""


class Bounds(TypedDict):
    """A rectangle of latitudes and longitudes, edges included. One that reaches across longitude 180° has an edge beyond ±180°."""

    lat_max: float
    """Northern edge, degrees."""
    lat_min: float
    """Southern edge, degrees."""
    lon_max: float
    """Eastern edge, degrees."""
    lon_min: float
    """Western edge, degrees."""


class Task(TypedDict):
    """Its last `join` or `leave`. Only `kvstore_d` has these actions. It is listed from `join` until `leave` is done."""

    action: str
    """Its name."""
    error: str | None
    """Why it failed."""
    practice_keys: int
    """Keys that it has written so that there is something to copy."""
    state: Literal["running", "done", "failed"]
    """
    How far it is. A `join` is done when the change of the ring has begun.

    - `running`: It is under way.
    - `done`: It has succeeded.
    - `failed`: It has ended with an error.
    """


class ChaosService(TypedDict):
    """A service into which failures can be injected."""

    actions: list[str]
    """The actions that it supports."""
    address: str | None
    """The address that it listens on."""
    kind: str
    """The kind of service, such as `kvstore` or `gateway`."""
    mode: str
    """Its current mode."""
    name: str
    """Its name in `/chaos/{service}/{action}`."""
    task: NotRequired[Task | None]
    """Its last `join` or `leave`. Only `kvstore_d` has these actions. It is listed from `join` until `leave` is done."""
    wanted: str
    """The requested mode, which it may not have reached yet."""


CityDocuments: TypeAlias = dict[str, Any] | list[dict[str, Any]]
"""GeoJSON, geozones in ED-269 or ED-318, or a city as `GET /zones` returns it. Several documents form an array."""


CityNoteKind: TypeAlias = Literal[
    "area_chosen",
    "zone_assumed",
    "kept",
    "removed",
    "no_chargers",
    "charger_outside",
    "charger_closed",
    "no_zone_near",
    "outside_area",
    "near_area",
    "expired",
    "outdated",
    "no_restriction",
    "excepted",
    "except_unused",
    "heights_ignored",
    "conditions_ignored",
    "times_widened",
    "radius_in_metres",
    "name_shortened",
    "unknown_kind",
    "feature_ignored",
    "misspelt",
    "property_ignored",
    "all_chargers_closed",
    "area_merged",
    "added",
    "already_present",
    "above_ceiling",
    "height_unknown",
    "broken_skipped",
    "repaired",
    "no_geometry",
    "far_charger",
    "remove_unused",
]
"""What a note is about. Later versions may add kinds."""


class CityStatus(TypedDict):
    """The city in use, in short."""

    chargers: int
    """The number of places where drones charge."""
    is_default: bool
    """Whether it is the grid that the gateway's settings describe."""
    name: NotRequired[str]
    """Its name; absent if it has none."""
    no_fly_zones: int
    """The number of no-fly zones, in force or not."""
    problem: NotRequired[str]
    """Why `zones_config` in the KV cannot be used; absent if it can."""
    version: str
    """A short text that changes with the city. It is also `city` in the stream's `cluster` event."""


class Kv(TypedDict):
    """kvfront's response to `GET /cluster`."""

    error: str | None
    """Why `says` is null. Also null if the source is not configured."""
    says: dict[str, Any] | None


ConfirmationOutcome: TypeAlias = Literal["accepted", "rejected"]
"""
What became of a confirmation.

- `accepted`: It counts, or did so before.
- `rejected`: It does not count, and `warnings` says why. Position and battery are stored.
"""


class Counts(TypedDict):
    """Number of deliveries by status."""

    assigned: int
    cancelled: int
    complete: bool
    """False while the gateway is still counting: after its start, or after it has missed changes."""
    delivered: int
    failed: int
    in_flight: int
    pending: int
    total: int


DeliveryEvent: TypeAlias = Literal[
    "delivery_assigned",
    "delivery_in_flight",
    "delivery_picked_up",
    "delivery_completed",
    "delivery_cancelled",
    "delivery_failed",
    "delivery_pending",
]
"""
What happened to a delivery.

- `delivery_assigned`: A drone took it.
- `delivery_in_flight`: Its drone has started to move.
- `delivery_picked_up`: The parcel is on board.
- `delivery_completed`: It arrived.
- `delivery_cancelled`: It was cancelled before pick-up.
- `delivery_failed`: It ended without arriving; the record says why.
- `delivery_pending`: Its drone was lost or freed before pick-up; it waits again.
"""


DeliveryStatus: TypeAlias = Literal["pending", "assigned", "in_flight", "delivered", "cancelled", "failed"]
"""
The state of a delivery.

- `pending`: Waits for a drone.
- `assigned`: A drone has it and has not moved yet.
- `in_flight`: The drone is on its way, to the origin or to the destination.
- `delivered`: Arrived.
- `cancelled`: Cancelled before pick-up.
- `failed`: Ended without arriving; `reason` says why.
"""


class Dispatcher(TypedDict):
    """One dispatcher."""

    address: str
    """The address that it listens on."""
    host: str
    """The name of its machine or container."""
    seen_at: float
    """When it was last seen, Unix seconds."""
    started_at: float
    """When it started, Unix seconds."""
    state: Literal["running", "silent", "stopped"]
    """
    Whether a dispatcher runs.

    - `running`: It was seen within three seconds.
    - `silent`: It has crashed, hangs, or cannot reach the KV.
    - `stopped`: It has shut down in order.
    """


class Dispatchers(TypedDict):
    """The dispatchers that were seen in the last ten minutes."""

    dispatching: bool
    """Whether any dispatcher runs. Unlike `running`, this depends neither on clocks nor on the dispatcher's version."""
    items: list[Dispatcher]
    """The running ones first."""
    now: float
    """The gateway's time, Unix seconds."""
    running: int
    """How many of `items` run."""


class DroneChoice(TypedDict):
    """Names the drone for an order."""

    drone_id: str
    """The drone's id."""


class DroneFaults(TypedDict):
    """The faults of one drone."""

    battery_limit: NotRequired[float]
    """The percentage at which its battery stopped charging."""
    charge_ended: NotRequired[bool]
    """It has just reached `battery_limit`, and counts as charged."""
    not_moving: NotRequired[bool]
    """It kept reporting the same place although it had to fly, and has not moved since."""
    old_parcel: NotRequired[str]
    """The delivery whose parcel it had on board when it was lost. It gets no order meanwhile."""


DroneStatus: TypeAlias = Literal["inactive", "idle", "busy", "charging", "retiring", "lost"]
"""
What a drone is doing.

- `inactive`: Parked; not part of the active fleet.
- `idle`: Ready for an order.
- `busy`: Flying a delivery.
- `charging`: On its way to a charge point or charging there.
- `retiring`: As charging, but will be inactive afterwards.
- `lost`: Silent for too long: it gets no order until it reports again.
"""


DroneType: TypeAlias = Literal["light", "medium", "heavy"]
"""
A weight class.

- `light`: Parcels up to 3 kg.
- `medium`: Parcels above 3 and up to 7 kg.
- `heavy`: Parcels above 7 kg.
"""


Ending: TypeAlias = Literal["failed", "delivered"]
"""
How an operator ends a delivery.

- `failed`: The parcel is on board, and does not arrive.
- `delivered`: The parcel has arrived in another way, or since the backup that was restored.
"""


class Error(TypedDict):
    """Why a request failed."""

    detail: str
    """What is wrong: the field, its value, and what was expected."""
    field: NotRequired[str]
    """The path of the invalid field."""
    id: NotRequired[str]
    """With `outcome`: the order that may have been stored or cancelled."""
    outcome: NotRequired[Literal["unknown"]]
    """The request may have taken effect."""
    status: NotRequired[DeliveryStatus]
    """The status that prevents cancelling or ending the order."""


FleetKind: TypeAlias = Literal["demo", "real"]
"""
Whether the data belong to a demo or to a real fleet.

- `demo`: Simulated drones and made-up orders are allowed, also beside drones of the user's own.
- `real`: Only the user's own drones fly, and only orders that somebody has placed.
"""


GoalAction: TypeAlias = Literal["stay", "pick_up", "deliver", "charge", "hold"]
"""
What a drone is to do.

- `stay`: It has no task, or it is stopped on the ground.
- `pick_up`: Fly to the origin, and load the parcel.
- `deliver`: Fly to the destination, and unload the parcel.
- `charge`: Fly to the charger.
- `hold`: It has a task, but must not fly there now.
"""


class Health(TypedDict):
    """The process is alive."""

    status: Literal["ok"]


HoldReason: TypeAlias = Literal["no_fly_zone", "no_route", "low_battery", "out_of_range", "out_of_service"]
"""
Why a drone must not fly to its goal.

- `no_fly_zone`: The drone, its goal, its charger or its order's destination lies in a no-fly zone that is in force.
- `no_route`: No-fly zones enclose the drone or its goal, or lengthen the route beyond its range for a while.
- `low_battery`: Its battery is too low. With `hold` it reaches no charger, and should land.
- `out_of_range`: No full battery takes the parcel to its destination.
- `out_of_service`: It is stopped. A goal has this reason only after a restore, until an operator has checked the orders.
"""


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


class KindRequest(TypedDict):
    """The body of `PUT /fleet/kind`."""

    kind: FleetKind
    """What the data are to be."""
    simulate_open_orders: NotRequired[bool]
    """Makes real data a demo although orders are open. Simulated drones then report these as delivered."""


class KindResponse(TypedDict):
    """The body of `GET /fleet/kind`."""

    kind: FleetKind
    """What the data are now."""


class KvfrontFigures(TypedDict):
    """How well a kvfront works."""

    failed_operations: int
    """Those of its operations that have failed, or have an unknown outcome."""
    operation_seconds: float
    """The total time of its operations."""
    round_trip_ms: float
    """The time of this probe."""


class LbCounters(TypedDict):
    """Counters since the load balancer's start. Clients compute rates from differences."""

    backends: dict[str, dict[str, float]]
    """Metrics such as `picks_total` and `healthy`, by the gateway's address and the metric's name."""
    ejections: float
    in_flight: float
    order_seconds: NotRequired[float]
    """Their total time."""
    orders: NotRequired[dict[str, float]]
    """Requests to `POST /deliveries` by status class; `other` if the client gave up."""
    requests: dict[str, float]
    """Requests by status class, such as `2xx`."""
    retries: float
    upstream_count: float
    """The number of responses from gateways."""
    upstream_seconds: float
    """The total time until their headers arrived."""


Leg: TypeAlias = Literal["to_origin", "to_destination"]
"""
Which way the drone is flying.

- `to_origin`: Empty, to pick the parcel up.
- `to_destination`: With the parcel.
"""


Role: TypeAlias = str


class NewApiKey(TypedDict):
    """Unknown fields are rejected: a typo must not create a key that never expires or belongs to another tenant."""

    expires_in_sec: NotRequired[int | None]
    """Without it, the key never expires."""
    name: str
    roles: list[Role]
    tenant: NotRequired[str | None]


class Objective(TypedDict):
    """One objective."""

    max_ms: NotRequired[float | None]
    """The longest time of a good event, in milliseconds. Without it, every answer below 500 is good."""
    method: NotRequired[str | None]
    """Only requests of this method, in any letter case."""
    name: str
    """Its name."""
    of: Literal["requests", "orders"]
    """
    What is counted.

    - `requests`: Lines of lb's access log.
    - `orders`: Orders, as the gateway lists them.
    """
    path: NotRequired[str | None]
    """Only requests with this path. `/deliveries*` means all paths that begin with `/deliveries`."""
    target_percent: float
    """The percentage that must be good."""
    until: NotRequired[Literal["assigned", "picked_up", "delivered"] | None]
    """The state that an order must reach."""


class OutOfService(TypedDict):
    """Since when and why a drone or the fleet gets no orders."""

    fleet: NotRequired[bool]
    """Whether this is the stop of the whole fleet. A drone that was taken out by itself does not have it."""
    reason: NotRequired[str]
    """The operator's words."""
    restored: NotRequired[bool]
    """Whether a restore has stopped the fleet. Its orders may have been flown since the backup, so not even a drone in the air delivers."""
    since: float
    """Unix seconds."""


class OutOfServiceRequest(TypedDict):
    """Takes a drone or the fleet out of service."""

    reason: NotRequired[str | None]
    """Why, for other operators. Without it, an earlier reason is kept."""


ParcelChoice: TypeAlias = Literal["deliver", "return"]
"""
What a recalled drone does with its parcel.

- `deliver`: It delivers the parcel first.
- `return`: It brings the parcel to the charger. The order fails, and the drone is out of service until an operator puts it back.
"""


ParcelState: TypeAlias = Literal["loaded", "unloaded"]
"""
A step that a drone confirms. Later steps are greater.

- `loaded`: It is on board.
- `unloaded`: It was handed over at the destination.
"""


class PlaybackFrame(TypedDict):
    """The fleet and the counts of deliveries at one moment."""

    at: float
    """When it was recorded, Unix seconds."""
    deliveries: Counts
    drones: list[dict[str, Any]]
    """Each drone with `id`, `type`, `status`, `battery`, `pos`, `zone`, `current_delivery`, `at_charge`, `charge_at`, `charge_queue`, `out_of_service`, `recall`, `trouble`, `faults`, `stranded`, `wait_at`, if its record has them."""
    every_sec: float
    """The time until the next frame is due."""


class Point(TypedDict):
    """A place, in degrees (WGS 84)."""

    lat: float
    """Latitude in degrees, north positive."""
    lon: float
    """Longitude in degrees, east positive."""


Priority: TypeAlias = Literal["low", "normal", "high", "critical"]
"""
How urgent an order is.

- `low`: After all others.
- `normal`: The default.
- `high`: Before normal ones.
- `critical`: Before all others.
"""


class Kvfront(TypedDict):
    """The result of probing one kvfront."""

    address: str
    """Its host and port."""
    error: str | None
    """Why the probe failed."""
    figures: NotRequired[KvfrontFigures]
    """Absent if it did not respond."""
    operations: int | None
    """Operations on keys since its start. Null if it did not respond."""


class Probes(TypedDict):
    """The gateway's connections to the services behind it."""

    bus_connected: bool
    """Whether the gateway is connected to the message bus."""
    bus_error: NotRequired[str]
    """Why it failed."""
    bus_round_trip_ms: NotRequired[float]
    """The time of a round trip to the bus; absent if it failed."""
    compose: bool
    """Whether the gateway runs in a container of `compose.yml`."""
    kvfronts: list[Kvfront]
    """In the order of `KV_URL`."""


class Queue(TypedDict):
    """A queue of RabbitMQ."""

    consumers: int
    name: str
    published: int
    """Messages published since the broker's start."""
    ready: int
    """Messages that wait for a consumer."""
    redelivered: int
    unacked: int
    """Messages delivered to a consumer and not yet acknowledged."""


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


class Recall(TypedDict):
    """An operator's call back to a charger. It is removed when the drone arrives."""

    charger: NotRequired[Point]
    """The charger that the operator chose; absent for the nearest one."""
    since: float
    """Unix seconds."""


class ReceivedEvent(TypedDict):
    """A change of a delivery, as it was announced on the bus."""

    at: float
    """When the gateway received it, Unix seconds."""
    delivery_id: str
    """Which delivery."""
    drone_id: str | None
    """The drone it has, or had until this event."""
    type: DeliveryEvent
    """What happened."""


class Report(TypedDict):
    """What a drone reports."""

    battery: float
    """Its battery in percent."""
    confirms: NotRequired[bool | None]
    """Whether it confirms loading and unloading. Absent keeps the stored value, and any confirmation sets it."""
    landed: NotRequired[bool | None]
    """Whether it is on the ground. Absent means that it is so only at a charger, or while `inactive`."""
    loaded: NotRequired[str | None]
    """Confirms that the parcel of this delivery is on board."""
    pos: Point
    """Where it is. 0,0 is rejected, because it means that there is no GPS fix."""
    type: NotRequired[DroneType | None]
    """Its weight class. Absent keeps the stored one, and a new drone is `light`."""
    unloaded: NotRequired[str | None]
    """Confirms that the parcel of this delivery was handed over. A report has at most one confirmation."""


class Route(TypedDict):
    """A parcel's route around the no-fly zones."""

    km: float
    """Its length in kilometres."""
    points: list[Point]
    """The origin, the turning points, and the destination."""


class ScenarioLimits(TypedDict):
    """The limits of one run."""

    script_bytes: int
    """The largest script."""
    steps: int
    """The most steps after the first."""


class ScenarioLineError(TypedDict):
    """An error in a script."""

    line: int
    """Counted from 1."""
    message: str
    """The fault, in English."""


ScenarioMessage = TypedDict(
    "ScenarioMessage",
    {
        "ended": int | None,
        "fate": Literal["in_flight", "delivered", "dropped", "node_down"],
        "from": str,
        "id": int,
        "label": str,
        "sent": int,
        "to": str,
    },
)


class ScenarioOperation(TypedDict):
    """A client's request and its response."""

    called: int
    """The step of the request."""
    client: str
    """The client's name."""
    request: str
    """As in the script, such as `cas x 1 2`."""
    response: str | None
    """Such as `ok`, `2`, `none` or `unknown`."""
    returned: int | None
    """The step of the response."""


class ScenarioRecord(TypedDict):
    """A node's record of one key."""

    accepted: str | None
    """The ballot of the value, such as `5a`."""
    damaged: bool
    """Whether the record is unreadable."""
    fence: int | None
    """The highest fence that the key has seen."""
    hint_for: str | None
    """The home for which the spare keeps the record."""
    key: str
    """A lock's name begins with `lock:`."""
    promised: str | None
    """The node rejects ballots below this one."""
    value: str | None
    """A number, a lock's holder, or `tombstone`."""


class ScenarioRequest(TypedDict):
    """A scenario to run."""

    script: str
    """One instruction per line, at most 16 KiB."""
    without: NotRequired[str | None]
    """The name of a rule to remove for this run: one that has a `lesson`."""


class ScenarioText(TypedDict):
    """Plain text, without markup."""

    en: str
    """English."""
    it: str
    """Italian, or the English text if a script has no translation."""


class ScenarioVerdict(TypedDict):
    """The result of the linearizability check."""

    kind: Literal["linearizable", "violation", "undecided"]
    """`undecided` if no request has a result, or the checker reached its limit."""
    operation: int | None
    """The index of the operation whose response no order explains."""
    text: ScenarioText
    """The verdict in words."""


class ScenarioWait(TypedDict):
    """An unfinished request or repair job."""

    client: str
    """The client's name, or `repair`."""
    moves: list[str]
    """Script lines that bring it closer to its end."""
    text: ScenarioText
    """The reason for the wait."""


class Slo(TypedDict):
    """The objectives, and the limits for warnings."""

    burn_limit: float
    """An objective is at risk while its burn rate is at least this high in both windows."""
    long_sec: int
    """The long window of the burn rate, seconds."""
    min_events: int
    """The least number of events for a verdict."""
    objectives: list[Objective]
    """The objectives."""
    risk_budget_percent: float
    """It is also at risk if less than this share of its budget is left."""
    short_sec: int
    """The short window in seconds. It shows whether the budget is still being used up."""


class Times(TypedDict):
    """Percentiles of the seconds since the order; null if `count` is 0."""

    count: int
    max_sec: float | None
    p50_sec: float | None
    p95_sec: float | None
    p99_sec: float | None


TroubleAction: TypeAlias = Literal["hold", "charge_first", "return_parcel", "stay_on_ground"]
"""
What a drone does instead of going on.

- `hold`: It stays in place, after leaving any no-fly zone.
- `charge_first`: It flies to a charger. With a parcel on board it resumes from there.
- `return_parcel`: It brings its parcel to a charger, where the order fails.
- `stay_on_ground`: It must not take off.
"""


class UnmarkedStop(TypedDict):
    """The stop of a drone that has no marked record."""

    id: str
    """The drone's id."""
    out_of_service: OutOfService


Weekday: TypeAlias = Literal["mon", "tue", "wed", "thu", "fri", "sat", "sun"]
"""A day of the week."""


class WeeklyWindow(TypedDict):
    """The same hours on some days of each week."""

    days: list[Weekday]
    """The days on which it begins."""
    duration_sec: int
    """How long it lasts, in seconds. It may reach into the next day."""
    start_sec: int
    """When it begins, in seconds after midnight."""
    utc_offset_sec: int
    """The offset from UTC of `days` and `start_sec`, in seconds."""


class Zone(TypedDict):
    """One cell of the grid."""

    bounds: Bounds
    """The cell."""
    charge: Point
    """The charge point: the centre of the cell, or the nearest of the city's `chargers`."""
    col: int
    """Column, 0 = westernmost."""
    name: str
    """`zone N`, N counted row by row from the north-west."""
    neighbors: list[str]
    """Names of the cells above, below, left and right, as far as they exist."""
    row: int
    """Row, 0 = northernmost."""


ZoneSetBy: TypeAlias = Literal["files", "add", "setting"]
"""
How a zone came into the city. New files replace only the zones of files, and a new `NO_FLY_ZONES` only its own.

- `files`: `city set`, `up --city`, or `PUT /zones` without `add`.
- `add`: `city add`, or `PUT /zones` with `add`.
- `setting`: `NO_FLY_ZONES`.
"""


class Alert(TypedDict):
    """Something that an operator must know of."""

    acknowledged: NotRequired[Acknowledgement]
    """Who acknowledged it, and when."""
    deadline: NotRequired[float]
    """The deadline of a late order, Unix seconds."""
    delivery_id: NotRequired[str]
    """The order that is late, whose parcel is lost, or whose mission is interrupted."""
    detail: NotRequired[str]
    """The cause: a drone's invalid telemetry, its fault or the `reason` of its `trouble`, the operator's reason, the city's problem, or the names of objectives."""
    drone_id: NotRequired[str]
    """The drone concerned."""
    ended_at: NotRequired[float]
    """When it ended or was acknowledged, Unix seconds."""
    id: str
    """For a lost parcel the order's id, for other alerts about drones or orders a UUID, and otherwise the kind."""
    kind: AlertKind
    """What it is about."""
    message: str
    """What is wrong, as an English sentence."""
    no_fly_zone: NotRequired[str]
    """The name of the no-fly zone, if it has one."""
    position: NotRequired[Point]
    """The drone's last known position when the alert began."""
    reference: NotRequired[str]
    """That order's `reference`."""
    reported_at: NotRequired[float]
    """When the drone, or any drone of a silent fleet, had last reported, Unix seconds."""
    severity: AlertSeverity
    """How urgent it is."""
    since: NotRequired[float]
    """When it began, Unix seconds; absent if that is not recorded."""


class AlertList(TypedDict):
    """Alerts: the gravest kind first, and the newest first within a kind."""

    count: int
    """The number of alerts, including those that `items` leaves out."""
    counts: dict[str, int]
    """That number by kind; kinds without an alert are absent."""
    items: list[Alert]
    """Up to `limit` alerts of each kind."""
    truncated: NotRequired[bool]
    """Present if there are more alerts than were read, so that the counts are too low."""


class AssignmentRequest(TypedDict):
    """An operator's latest request for a certain drone, and its outcome."""

    counted_from: NotRequired[float]
    """After such a pause: the time from which its timeout counts, Unix seconds."""
    detail: NotRequired[str]
    """That reason, or why the request waits, as text for people."""
    drone_id: str
    """The requested drone."""
    paused_at: NotRequired[float]
    """Since when a stop of the fleet has paused its timeout, Unix seconds."""
    reason: NotRequired[AssignmentRejection]
    """Why the request, or its withdrawal, was not carried out."""
    releasing: NotRequired[str]
    """The drone from which the dispatcher still has to take the order."""
    replaces: NotRequired[AssignmentState]
    """The state of the earlier request that gave the order its present drone: `assigned` or `withdrawn`."""
    requested_at: float
    """When the drone was named, Unix seconds. A drone serves its oldest request first."""
    revision: int
    """The number of times that operators have made, changed or withdrawn a request for this order."""
    state: AssignmentState
    """The outcome so far."""
    withdrawn_at: NotRequired[float]
    """When it was withdrawn, Unix seconds."""


class Chaos(TypedDict):
    """The services into which failures can be injected."""

    services: list[ChaosService]
    """All of them."""


class Charger(TypedDict):
    """A place where drones charge."""

    name: NotRequired[str]
    """Its name, for people."""
    pos: Point
    """Where it is."""
    slots: NotRequired[int]
    """How many drones charge at a time; 0 means any number, and absent means `CHARGER_SLOTS`."""


ChargerChoice: TypeAlias = str | Point
"""A charger, by its name or its position."""


class CityNote(TypedDict):
    """All findings of one kind."""

    count: int
    """How many findings there are."""
    items: list[str]
    """The first 20 of them, usually as file, feature and name."""
    kind: CityNoteKind
    """What it is about, for programs."""
    message: str
    """The same for people."""


class CityReport(TypedDict):
    """A city in figures, and how its files were read."""

    area_km2: float
    """The size of the area, in square kilometres."""
    bounds: Bounds
    """The rectangle around the area."""
    chargers: int
    """How many places drones charge at."""
    corners: int
    """Their corners."""
    covered_percent: float
    """How much of the area they cover, whenever they apply; estimated from a grid of sample points."""
    name: NotRequired[str]
    """The name of the city; absent if it has none."""
    no_fly_zones: int
    """How many no-fly zones there are. Each polygon of a feature counts."""
    notes: list[CityNote]
    """What was left out, assumed or widened; one entry for each kind."""


class Lb(TypedDict):
    """The load balancer's counters."""

    error: str | None
    """Why `says` is null. Also null if the source is not configured."""
    says: LbCounters | None


class Rabbit(TypedDict):
    """RabbitMQ's queues."""

    error: str | None
    """Why `says` is null. Also null if the source is not configured."""
    says: list[Queue] | None


class Cluster(TypedDict):
    """The status that each service reports, or the reason why there is none."""

    chaos: bool
    """Whether `/chaos` is available."""
    kv: Kv
    """kvfront's response to `GET /cluster`."""
    lb: Lb
    """The load balancer's counters."""
    now: float
    """The gateway's time, Unix seconds."""
    rabbit: Rabbit
    """RabbitMQ's queues."""


class Confirmation(TypedDict):
    """A drone's confirmation. It names the delivery, so it cannot apply to the next one."""

    delivery_id: str
    """The id of the delivery."""
    state: ParcelState
    """The last step that was confirmed."""


class DroneStops(TypedDict):
    """The stops that hold one drone."""

    fleet_out_of_service: OutOfService | None
    """The stop of the whole fleet; null without one. A recall lifts both."""
    out_of_service: OutOfService | None
    """Its own stop, which a resume lifts; null without one."""


class EndRequest(TypedDict):
    """Ends a delivery. Unknown fields are rejected, because this cannot be undone."""

    reason: str
    """Why. It becomes the record's `operator_note`, which the customer can read."""
    status: NotRequired[Ending]
    """The status that it ends with."""


class FleetService(TypedDict):
    """Whether the whole fleet is out of service."""

    out_of_service: OutOfService | None
    """Null while it is in service."""


class FleetStops(TypedDict):
    """What is out of service, beyond the marks in `GET /drones`."""

    out_of_service: OutOfService | None
    """Null while it is in service."""
    unmarked: NotRequired[list[UnmarkedStop]]
    """The stopped drones whose record does not show that, because they were removed or it is not marked yet."""


class Goal(TypedDict):
    """A drone's task, and its route."""

    action: GoalAction
    """What it is to do."""
    arrived: bool
    """Whether the drone is close enough to `pos`."""
    confirm: NotRequired[ParcelState]
    """The confirmation that is due, once a drone that confirms has arrived."""
    delivery_id: NotRequired[str]
    """The delivery that it flies, or whose parcel it has on board."""
    pos: NotRequired[Point]
    """Where the task is; absent with `stay`."""
    queue: NotRequired[int]
    """At the charger: 0 while it has a slot, else its place in the queue, from 1."""
    reason: NotRequired[HoldReason]
    """Why it must hold."""
    waypoints: list[Point]
    """The points to fly to in straight lines, around the no-fly zones in force. The last is `pos`. With `stay` and `hold` there are none, except for the exit from a zone, and for the way to a waiting place with `REPOSITION=1`."""


class HistoryEntry(TypedDict):
    """A change of a delivery's status or leg."""

    at: float
    """Since when, Unix seconds."""
    drone_id: NotRequired[str]
    """The drone it had, if any."""
    leg: NotRequired[Leg]
    """The leg since then, if it was flying."""
    status: DeliveryStatus
    """The status since then."""


class Latency(TypedDict):
    """How long deliveries took, within a sliding window."""

    assign: Times
    """From the order to its assignment to a drone."""
    bound: Bound
    """How much of `deliver` a better dispatcher could save at most."""
    deliver: Times
    """From the order to its delivery."""
    pick_up: Times
    """From the order to its pick-up."""
    window_sec: float
    """Length of the window, seconds."""


class Order(TypedDict):
    """A customer's request for a delivery."""

    deadline: NotRequired[float | str | None]
    """When it should arrive, in Unix seconds; a request may also give an ISO 8601 time. It raises the urgency; an order that misses it does not fail."""
    destination: Point
    """Where it goes."""
    not_before: NotRequired[float | str | None]
    """No drone is assigned before this time, in Unix seconds; a request may also give an ISO 8601 time. It must not be after `deadline`; a time in the past has no effect."""
    origin: Point
    """Where the parcel is picked up."""
    priority: NotRequired[Priority | int | None]
    """How urgent it is; absent means normal."""
    reference: NotRequired[Any]
    """Your own order number: a string or a number of at most 1024 bytes, stored as a string. Any other value is ignored with a warning."""
    weight: float
    """Its weight in kilograms."""


class Outline(TypedDict):
    """One connected part of a city's area."""

    holes: NotRequired[list[list[Point]]]
    """Places inside it that are not served."""
    vertices: list[Point]
    """Its corners in order, in either direction."""


Period = TypedDict(
    "Period",
    {
        "from": NotRequired[float],
        "until": NotRequired[float],
        "weekly": NotRequired[list[WeeklyWindow]],
    },
)


class Playback(TypedDict):
    """A part of the recording."""

    frames: list[PlaybackFrame]
    """Oldest first."""


class RecallRequest(TypedDict):
    """Calls a drone back to a charger. Unknown fields are rejected, because the drone would fly elsewhere than intended."""

    charger: NotRequired[ChargerChoice | None]
    """The charger; by default the nearest."""
    parcel: NotRequired[ParcelChoice | None]
    """What happens to a parcel on board. Required if there is one."""
    reason: NotRequired[str | None]
    """With `"parcel":"return"`: the order's `operator_note`."""


class ReportResponse(TypedDict):
    """What a drone is to do now."""

    confirmation: NotRequired[ConfirmationOutcome]
    """Present if the report had `loaded` or `unloaded`."""
    goal: Goal
    may_charge: bool
    """Whether it stands at a charger and may use it."""
    status: DroneStatus
    """The status in its record."""


class ScenarioChallenge(TypedDict):
    """A task that is solved by playing the network."""

    name: str
    """Its id."""
    script: str
    """Its source. A solution adds moves at the end."""
    title: ScenarioText
    """Its heading."""


class ScenarioCondition(TypedDict):
    """A goal or a constraint of a challenge."""

    met: bool
    """Whether the run meets it."""
    text: ScenarioText
    """The condition in words, and the run's result if that differs."""


class ScenarioLesson(TypedDict):
    """A built-in scenario."""

    about: ScenarioText
    """Its subject."""
    first_edition: str | None
    """Its steps as first released, if they differ. Older links refer to them."""
    name: str
    """Its id."""
    script: str
    """Its source."""
    title: ScenarioText
    """Its heading."""


class ScenarioNode(TypedDict):
    """A node and the contents of its disk."""

    floor: str | None
    """The highest ballot of a record that it has dropped."""
    name: str
    """`n1`, `n2` or `n3`."""
    records: list[ScenarioRecord]
    """In key order."""
    role: Literal["home", "spare"]
    """Its place in every key's preference list."""
    up: bool
    """False between a crash and a restart."""


class ScenarioRule(TypedDict):
    """A rule of the protocol."""

    file: str
    """Its source file, from the repository's root."""
    function: str
    """Its function in that file."""
    lesson: str | None
    """For a rule that can be removed: the lesson that then gives a wrong history."""
    name: str
    """Its id."""
    title: ScenarioText
    """The rule in a few words."""
    why: ScenarioText
    """The reason for it."""


class ScenarioStep(TypedDict):
    """One event, and the cluster after it."""

    choices: list[str]
    """Script lines that can follow this step."""
    clock_ms: int
    """Simulated milliseconds since the start."""
    command: str
    """A script line that makes exactly this step."""
    kind: Literal[
        "start", "request", "deliver", "drop", "replay", "crash", "restart", "damage", "timeout", "wait", "repair"
    ]
    """The kind of event."""
    lane: str | None
    """The participant at which it happened."""
    line: int
    """The number of the line that made it; 0 for the first step."""
    message: int | None
    """The id of the message that was delivered, dropped or replayed."""
    nodes: list[ScenarioNode]
    """The nodes after the step."""
    note: ScenarioText | None
    """The script's narration from this step on."""
    rule: str | None
    """The name of the rule that decided it."""
    rule_missed: bool
    """Whether the removed rule would have changed this step."""
    text: ScenarioText
    """The event in one sentence."""
    violates_invariant: bool
    """Whether it fails an invariant check though no rule is removed, which means a bug in the protocol."""
    waiting: list[ScenarioWait]
    """The requests that are unfinished after the step."""


class Stats(TypedDict):
    """Counts, latencies and recent events."""

    deliveries: Counts
    fleet: dict[str, int]
    """The number of drones by status."""
    latency: Latency
    now: float
    """The gateway's time, Unix seconds."""
    recent_events: list[ReceivedEvent]
    """Newest first."""
    took_ms: float
    """The time that the gateway needed for this request, in milliseconds."""


class Trouble(TypedDict):
    """What a drone does instead of going on, and why."""

    action: TroubleAction
    """What it does."""
    delivery_id: NotRequired[str]
    """The delivery whose parcel is on board."""
    reason: HoldReason
    """Why."""


class Delivery(TypedDict):
    """The record of a delivery."""

    aborted_pickups: NotRequired[int]
    """How often a low battery has ended a flight to its pick-up; absent if never."""
    assigned_at: NotRequired[float]
    """When a drone took it, Unix seconds. A swap to another drone keeps this time. Losing the drone before pick-up clears it."""
    assignment_request: NotRequired[AssignmentRequest]
    """Present once an operator has named a drone for it."""
    cancelled_at: NotRequired[float]
    """When it was cancelled, Unix seconds."""
    chain: NotRequired[str]
    """For an order that a workflow placed: its position in the chain of triggers."""
    deadline: NotRequired[float]
    """When it should arrive, Unix seconds."""
    delivered_at: NotRequired[float]
    """When it arrived, Unix seconds."""
    delivery_eta: NotRequired[float]
    """The estimated time of arrival, Unix seconds; present until the delivery ends."""
    destination: Point
    """Where it goes."""
    destination_zone: str | None
    """Zone of the destination; null outside the area."""
    drone_id: str | None
    """The drone that has it, or had it last; null while pending."""
    failed_at: NotRequired[float]
    """When it failed, Unix seconds."""
    history: NotRequired[list[HistoryEntry]]
    """Its changes, oldest first. A full history drops its oldest entries, except the first."""
    id: str
    """A UUID of version 7: later orders have greater ids."""
    leg: Leg | None
    """Which way the drone flies; null while no drone does."""
    not_before: NotRequired[float]
    """No drone is assigned before this time, Unix seconds. Latencies count from it, if it is after `timestamp`."""
    operator_note: NotRequired[str]
    """The words of the operator who ended it after the pick-up, as failed or as delivered."""
    origin: Point
    """Where the parcel is picked up."""
    origin_zone: str | None
    """Zone of the origin; null outside the area."""
    picked_up_at: NotRequired[float]
    """When the parcel came on board, Unix seconds."""
    pickup_eta: NotRequired[float]
    """The estimated time of pick-up, Unix seconds; present until then."""
    priority: NotRequired[Priority]
    """How urgent it is; absent means normal."""
    reason: NotRequired[str]
    """Why it failed."""
    reference: NotRequired[str]
    """The customer's own order number."""
    request_id: NotRequired[str]
    """The `X-Request-Id` of the request that ordered it, as in logs."""
    status: DeliveryStatus
    """Its current state."""
    swaps: NotRequired[int]
    """How often it was reassigned to a better drone before pick-up; absent means 0."""
    tenant: NotRequired[str]
    """The tenant whose key placed the order; absent for the tenant `default`."""
    timestamp: float
    """When it was accepted, Unix seconds."""
    traceparent: NotRequired[str]
    """The W3C `traceparent` of the delivery's trace, which names its latest span."""
    tracestate: NotRequired[str]
    """The W3C `tracestate` of that trace."""
    waits_for: NotRequired[str]
    """Why it is waiting, as text for people."""
    weight: float
    """Weight in kilograms."""


class Drone(TypedDict):
    """A drone's record as it is stored, and its zone."""

    at_charge: NotRequired[bool]
    """Whether it stands at a charge point."""
    battery: NotRequired[float]
    """Battery in percent."""
    charge_at: NotRequired[Point]
    """The charge point a charging drone must go to, if that is not the nearest one."""
    charge_queue: NotRequired[int]
    """At the charge point: 0 while it has a slot (or is full and needs none), else its place in the queue, from 1."""
    charge_since: NotRequired[float]
    """When it came to the charge point at which it charges or waits for a slot, Unix seconds."""
    confirmed: NotRequired[Confirmation]
    """Its last confirmation, until its status changes."""
    confirms: NotRequired[bool]
    """Whether it confirms loading and unloading. Its position alone then completes neither."""
    current_delivery: NotRequired[str | None]
    """The delivery it flies; set exactly while busy."""
    diversions: NotRequired[int]
    """How often a low battery has turned it to a charger with its latest parcel."""
    faults: NotRequired[DroneFaults]
    """Present while its reports show that it does not move, does not charge, or carries an old parcel."""
    feas_miss: NotRequired[int]
    """How many distinct orders it had too little battery for since it last charged or flew."""
    feas_miss_set: NotRequired[list[str]]
    """The ids of the most recent of those orders, newest last."""
    freeze_until: NotRequired[float]
    """While this (Unix seconds) is in the future the simulator leaves the drone alone."""
    id: str
    """`drone-1` … `drone-N`."""
    ignored_positions: NotRequired[int]
    """How many of its latest reports had a position that it cannot have flown to. `pos` is from the report before them."""
    landed: NotRequired[bool]
    """Whether it is on the ground; absent if its last report did not say."""
    next_report_at: NotRequired[float]
    """The time by which the writer of `seen_at` will report again, for this or another drone, on the same clock. It lets a silent fleet be noticed sooner."""
    out_of_service: NotRequired[OutOfService]
    """Present while it is out of service: it gets no order, and autoscaling leaves it alone."""
    pos: NotRequired[Point]
    """Where it is."""
    recall: NotRequired[Recall]
    """Present from a recall until it arrives at the charger. It gets no order meanwhile."""
    reported_at: NotRequired[float]
    """When it last sent valid telemetry, in Unix seconds of the gateway's clock; absent if that is not known."""
    seen_at: NotRequired[float]
    """When the simulator or autopilot last wrote the record, in Unix seconds of the writer's clock. It is a heartbeat: compare it only with its earlier values."""
    self_reporting: NotRequired[bool]
    """Whether it is a real drone, which the simulator never flies. Its first `POST /drones/{id}/report` sets this."""
    silent: NotRequired[bool]
    """Present while it is lost, its report is overdue, or the whole fleet is silent. Its position may then be old."""
    speed: NotRequired[float]
    """With `MOTION=fraction`: the fraction of the remaining distance that it covers per tick."""
    status: NotRequired[DroneStatus]
    """What it is doing."""
    stranded: NotRequired[bool]
    """Whether its battery reaches no charger. It gets no order and is sent nowhere until it is charged or moved."""
    telemetry_error: NotRequired[str]
    """What is wrong with the stored record, whose invalid values are left out. Such a drone counts as silent."""
    top_up: NotRequired[bool]
    """Whether it charges only to use idle time. Such a drone may be given an order at any moment."""
    trouble: NotRequired[Trouble]
    """Present while its battery or the airspace keeps it from going on."""
    type: NotRequired[DroneType]
    """Weight class."""
    wait_at: NotRequired[Point]
    """With `REPOSITION=1`: where this idle drone is flying, to wait there for orders."""
    zone: str | None
    """The zone that it is in; null outside the served area."""


class Drones(TypedDict):
    """All drones, ordered by their numbers."""

    count: int
    items: list[Drone]


class NoFlyZone(TypedDict):
    """A polygon that no drone flies over."""

    holes: NotRequired[list[list[Point]]]
    """Places inside it that do not belong to it."""
    name: NotRequired[str]
    """Its name, for people."""
    set_by: NotRequired[ZoneSetBy]
    """How it came into the city; absent if that was not recorded."""
    valid: NotRequired[list[Period]]
    """When it applies; absent means always."""
    vertices: list[Point]
    """Its corners in order, in either direction. The first one may be repeated at the end."""


class ScenarioAssessment(TypedDict):
    """Whether a run solves its challenge, and why not."""

    allowed: list[str]
    """The verbs that a solution may use."""
    conditions: list[ScenarioCondition]
    """The goals, then the limits on moves."""
    name: str
    """The challenge's id."""
    solved: bool
    """Whether all conditions are met."""
    start_line: int
    """The script's last line before the solution's moves."""
    start_step: int
    """The last step of the setup."""


class ScenarioCatalog(TypedDict):
    """The built-in lessons and the protocol's rules."""

    challenges: list[ScenarioChallenge]
    """In the order of the lessons that they need."""
    intro: ScenarioText
    """An explanation of the participants and the notation."""
    lessons: list[ScenarioLesson]
    """In teaching order."""
    limits: ScenarioLimits
    """The limits of one run."""
    rules: list[ScenarioRule]
    """Every rule that a step can name."""


class ScenarioTrace(TypedDict):
    """Everything that happened in one run. Step numbers are indices into `steps`."""

    about: ScenarioText | None
    """The script's `about`."""
    challenge: ScenarioAssessment | None
    """The result, if the script is a challenge."""
    lanes: list[str]
    """The coordinators that took part, then the nodes."""
    messages: list[ScenarioMessage]
    """In the order of sending."""
    operations: list[ScenarioOperation]
    """The clients' history."""
    steps: list[ScenarioStep]
    """The first step is the empty cluster."""
    stopped: ScenarioLineError | None
    """The line that could not run. The steps before it are valid."""
    title: ScenarioText | None
    """The script's `title`."""
    verdict: ScenarioVerdict
    """The checker's verdict on that history."""
    without: str | None
    """The removed rule."""


class Zones(TypedDict):
    """The grid of zones over the served area."""

    adjacency: dict[str, list[str]]
    """The `neighbors` of each zone, by its name."""
    area: NotRequired[list[Outline]]
    """The served area; absent if that is all of `bounds`."""
    bounds: Bounds
    """The served area, or the rectangle around `area`."""
    ceiling_m: NotRequired[float]
    """The greatest height of flights, in metres above ground; absent if there is none. It applies when zones are imported."""
    chargers: NotRequired[list[Charger]]
    """Where drones charge; absent if they do at the `charge` of each zone."""
    cols: int
    """Number of columns."""
    name: NotRequired[str]
    """The name of the city; absent if it has none."""
    no_fly: NotRequired[list[NoFlyZone]]
    """Areas that drones fly around; absent when there are none."""
    no_fly_known_within: NotRequired[Bounds]
    """The rectangle in which `no_fly` has all zones of the imported files; absent if that was not recorded."""
    rows: int
    """Number of rows."""
    stay_in_area: NotRequired[bool]
    """Present if routes keep inside the served area, and a drone outside raises an alert."""
    zones: list[Zone]
    """All zones, row by row from the north-west."""


class Deliveries(TypedDict):
    """A page of deliveries, newest first."""

    complete: NotRequired[bool | None]
    """Only with `reference`. False if matching deliveries may be missing; a warning says why."""
    count: int
    """The number of items on this page."""
    items: list[Delivery]
    next: str | None
    """Pass it as `after` to get older deliveries; null on the last page."""
