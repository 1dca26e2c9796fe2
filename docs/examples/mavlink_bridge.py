#!/usr/bin/env python3
"""Bridges one MAVLink vehicle, an ArduPilot copter, to DroneDispatch. Needs pymavlink.

THIS HAS NEVER FLOWN A REAL VEHICLE. It is tested only against a scripted one, not even against an autopilot's
simulator. Try it in a simulator first, and keep a pilot in command.

It never arms, takes off, lands or changes the flight mode, and it steers only while the vehicle is in GUIDED and has
finished its take-off. Press Enter to confirm loading or unloading. With SECURE=1, API_KEY holds a key with the role
drone:NAME.
"""

import argparse
import http.client
import json
import math
import os
import signal
import sys
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from typing import Any

from pymavlink import mavutil

mavlink = mavutil.mavlink

REPORT_EVERY_SEC = 0.25
HEARTBEAT_EVERY_SEC = 1.0
# The vehicle flies on while a request waits, so this is short.
REQUEST_TIMEOUT_SEC = 2.5
# For reading the messages that arrived during a request.
CATCH_UP_SEC = 0.02
# Our system id until we know the vehicle's. pymavlink's default is the ground station's, 255, and heartbeats with that
# id would hide the station's loss from the autopilot's failsafe.
FIRST_SYSTEM = 1
STOP_SIGNALS = [number for number in signal.Signals if number.name in ("SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT")]
# A waypoint counts as passed within this distance. Routes turn farther than this from a no-fly zone.
PASSED_M = 2.0
METRES_PER_DEGREE = 111_195

TELEMETRY = {
    "GLOBAL_POSITION_INT": mavlink.MAVLINK_MSG_ID_GLOBAL_POSITION_INT,
    "GPS_RAW_INT": mavlink.MAVLINK_MSG_ID_GPS_RAW_INT,
    "SYS_STATUS": mavlink.MAVLINK_MSG_ID_SYS_STATUS,
}
REQUESTED = TELEMETRY | {"EXTENDED_SYS_STATE": mavlink.MAVLINK_MSG_ID_EXTENDED_SYS_STATE}

# A target's mask names the fields that the vehicle ignores.
POSITION = (
    mavlink.POSITION_TARGET_TYPEMASK_X_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_Y_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_Z_IGNORE
)
VELOCITY = (
    mavlink.POSITION_TARGET_TYPEMASK_VX_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_VY_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_VZ_IGNORE
)
ACCELERATION_AND_YAW = (
    mavlink.POSITION_TARGET_TYPEMASK_AX_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_AY_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_AZ_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_YAW_IGNORE
    | mavlink.POSITION_TARGET_TYPEMASK_YAW_RATE_IGNORE
)

Point = dict[str, float]


class HoldError(Exception):
    """The reason why the vehicle has no goal that it may fly to."""


class Vehicle:
    """The first autopilot on a MAVLink connection."""

    def __init__(self, connection: str, baud: int, timeout_sec: float) -> None:
        self.link = mavutil.mavlink_connection(
            connection,
            baud=baud,
            source_system=FIRST_SYSTEM,
            source_component=mavlink.MAV_COMP_ID_ONBOARD_COMPUTER,
            autoreconnect=True,
        )
        self.timeout_sec = timeout_sec
        self.address: tuple[int, int] | None = None
        self.received: dict[str, tuple[float, Any]] = {}
        self.heartbeat_at = -math.inf
        self.is_steered = False

    def listen(self, sec: float) -> None:
        """Receives messages for this long, and keeps the newest of each type."""
        until = time.monotonic() + sec
        while (left_sec := until - time.monotonic()) > 0:
            try:
                message = self.link.recv_match(type=["HEARTBEAT", *REQUESTED], blocking=True, timeout=left_sec)
            except OSError:
                # A TCP or serial link is down. pymavlink reconnects, and meanwhile the telemetry expires.
                time.sleep(left_sec)
                break
            if message is None:
                break
            sender = message.get_srcSystem(), message.get_srcComponent()
            # Ground stations, cameras and gimbals send heartbeats too.
            if message.get_type() == "HEARTBEAT" and message.autopilot != mavlink.MAV_AUTOPILOT_INVALID:
                self.address = self.address or sender
                # An onboard computer is a component of its vehicle's system.
                self.link.mav.srcSystem = self.address[0]
            if sender == self.address:
                self.received[message.get_type()] = time.monotonic(), message

    def recent(self, kind: str) -> Any:
        """The newest message of this type; None if it is too old."""
        at, message = self.received.get(kind, (-math.inf, None))
        return message if time.monotonic() - at <= self.timeout_sec else None

    def keep_alive(self) -> None:
        """Sends our heartbeat when it is due, and requests the messages that do not arrive."""
        if time.monotonic() - self.heartbeat_at < HEARTBEAT_EVERY_SEC:
            return
        self.heartbeat_at = time.monotonic()
        self.link.mav.heartbeat_send(
            mavlink.MAV_TYPE_ONBOARD_CONTROLLER, mavlink.MAV_AUTOPILOT_INVALID, 0, 0, mavlink.MAV_STATE_ACTIVE
        )
        for kind, message_id in REQUESTED.items():
            if self.address and not self.recent(kind):
                parameters = message_id, REPORT_EVERY_SEC * 1e6, 0, 0, 0, 0, 0
                self.link.mav.command_long_send(*self.address, mavlink.MAV_CMD_SET_MESSAGE_INTERVAL, 0, *parameters)

    def telemetry(self) -> tuple[Point, int]:
        """Position and battery. Nothing is guessed: a drone that does not know them must stay silent."""
        if not self.recent("HEARTBEAT"):
            raise HoldError("no link to the vehicle")
        position, gps, status = messages = [self.recent(kind) for kind in TELEMETRY]
        if missing := [kind for kind, message in zip(TELEMETRY, messages, strict=True) if not message]:
            raise HoldError(f"no recent {', '.join(missing)}")
        if gps.fix_type < mavlink.GPS_FIX_TYPE_3D_FIX or position.lat == position.lon == 0:
            raise HoldError("no GPS fix")
        if status.battery_remaining < 0:
            raise HoldError("the battery level is unknown")
        return {"lat": position.lat / 1e7, "lon": position.lon / 1e7}, status.battery_remaining

    def is_guided(self) -> bool:
        heartbeat = self.recent("HEARTBEAT")
        is_armed = heartbeat and heartbeat.base_mode & mavlink.MAV_MODE_FLAG_SAFETY_ARMED
        return bool(is_armed) and mavutil.mode_string_v10(heartbeat) == "GUIDED"

    def is_in_air(self) -> bool:
        """False during take-off and landing, which any target would interrupt, even a stop."""
        state = self.recent("EXTENDED_SYS_STATE")
        return bool(state and state.landed_state == mavlink.MAV_LANDED_STATE_IN_AIR)

    def landed(self) -> bool | None:
        """Whether it is on the ground; None if that is unknown."""
        state = self.recent("EXTENDED_SYS_STATE")
        if not state or state.landed_state == mavlink.MAV_LANDED_STATE_UNDEFINED:
            return None
        return bool(state.landed_state == mavlink.MAV_LANDED_STATE_ON_GROUND)

    def steer(self, target: Point | None, altitude_m: float) -> None:
        """Sends the target if the vehicle may be steered. If its state becomes unknown on the way, it is stopped."""
        if self.recent("EXTENDED_SYS_STATE"):
            self.is_steered = self.is_in_air()
        else:
            target = None
        self.is_steered &= self.is_guided()
        self.send_target(target, altitude_m)

    def send_target(self, target: Point | None, altitude_m: float) -> None:
        """Flies to the target. Without one it stops, by a velocity of zero, which needs no position."""
        if not self.address or not self.is_steered:
            return
        self.link.mav.set_position_target_global_int_send(
            time_boot_ms=0,
            target_system=self.address[0],
            target_component=self.address[1],
            coordinate_frame=mavlink.MAV_FRAME_GLOBAL_RELATIVE_ALT_INT,
            type_mask=ACCELERATION_AND_YAW | (VELOCITY if target else POSITION),
            lat_int=round(target["lat"] * 1e7) if target else 0,
            lon_int=round(target["lon"] * 1e7) if target else 0,
            alt=altitude_m,
            **dict.fromkeys(["vx", "vy", "vz", "afx", "afy", "afz", "yaw", "yaw_rate"], 0),
        )


class Bridge:
    """Reports for a vehicle, and turns its goal into a target."""

    def __init__(self, vehicle: Vehicle, url: str, name: str, kind: str) -> None:
        self.vehicle, self.kind = vehicle, kind
        self.url = f"{url.rstrip('/')}/drones/{urllib.parse.quote(name, safe='')}/report"
        # The confirmation that the crew is asked for, and the last one that it has given.
        self.due: dict[str, str] = {}
        self.given: dict[str, str] = {}
        self.reached: Point | None = None

    def read_confirmations(self) -> None:
        for _ in sys.stdin:
            self.given = self.due

    def report(self, pos: Point, battery: int) -> Any:
        confirmation = self.given
        body = {"pos": pos, "battery": battery, "type": self.kind, "confirms": True, **confirmation}
        if (landed := self.vehicle.landed()) is not None:
            body["landed"] = landed
        headers = {"X-API-Key": os.environ.get("API_KEY", "")}
        request = urllib.request.Request(self.url, json.dumps(body).encode(), headers)
        try:
            with urllib.request.urlopen(request, timeout=REQUEST_TIMEOUT_SEC) as opened:
                response = json.load(opened)
        except urllib.error.HTTPError as error:
            raise HoldError(f"the report got {error.code}: {error.read().decode(errors='replace')}") from error
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise HoldError(f"the gateway does not respond: {error}") from error
        # After a failure the confirmation is sent again, which is safe.
        if confirmation:
            self.given = {}
        return response

    def step(self) -> tuple[Point | None, str]:
        """The vehicle's next target, and a line about its task."""
        pos, battery = self.vehicle.telemetry()
        response = self.report(pos, battery)
        goal = response["goal"]
        self.due = {goal["confirm"]: goal["delivery_id"]} if "confirm" in goal else {}
        target = self.target(pos, goal)
        words = [goal["action"], goal.get("reason"), goal.get("delivery_id"), *response.get("warnings", [])]
        if self.due:
            words.append(f"press Enter once the parcel is {goal['confirm']}")
        if goal["action"] == "charge" and self.reached:
            words.append("land and charge" if response["may_charge"] else "wait for a slot")
        if not self.vehicle.is_guided():
            words.append("not steering until the vehicle is armed and in GUIDED")
        elif not self.vehicle.is_in_air():
            words.append("not steering until EXTENDED_SYS_STATE says that the vehicle is in the air")
        return target, "; ".join(filter(None, words))

    def target(self, pos: Point, goal: Any) -> Point | None:
        """The next waypoint. `arrived` is too coarse to stop at: at a charger it is true from 55 m away."""
        if not goal["arrived"] or goal["pos"] != self.reached:
            is_there = goal["arrived"] and distance_m(pos, goal["pos"]) <= PASSED_M
            self.reached = goal["pos"] if is_there else None
        # Once it is there, a target would only pull it back up to its cruising altitude when it drifts.
        ahead = [] if self.reached else goal["waypoints"]
        return next((point for point in ahead if distance_m(pos, point) > PASSED_M), None)


def distance_m(start: Point, end: Point) -> float:
    east = ((end["lon"] - start["lon"] + 180) % 360 - 180) * math.cos(math.radians(start["lat"]))
    return METRES_PER_DEGREE * math.hypot(end["lat"] - start["lat"], east)


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"got {text}; expected a number above 0")
    return float(text)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("name", help="the drone's id")
    add("connection", help="as pymavlink takes it: udpin:127.0.0.1:14550, tcp:HOST:5760, /dev/ttyUSB0")
    add("--altitude-m", type=positive, required=True, help="cruising altitude above the home position")
    add("--url", default="http://127.0.0.1:8080", help="DroneDispatch's address (default %(default)s)")
    add("--type", choices=["light", "medium", "heavy"], default="light", help="weight class (default %(default)s)")
    add("--baud", type=int, default=57600, help="of a serial connection (default %(default)s)")
    add("--timeout-sec", type=positive, default=3.0, help="older telemetry is not used (default %(default)s)")
    return parser.parse_args()


def interrupt(*_: object) -> None:
    # A closing terminal can send SIGHUP twice, and the second must not prevent the stop.
    for number in STOP_SIGNALS:
        signal.signal(number, lambda *_: None)
    raise KeyboardInterrupt


def main() -> None:
    args = arguments()
    print("This bridge has never flown a real vehicle. Keep a pilot in command.", flush=True)
    vehicle = Vehicle(args.connection, args.baud, args.timeout_sec)
    bridge = Bridge(vehicle, args.url, args.name, args.type)
    threading.Thread(target=bridge.read_confirmations, daemon=True).start()
    for number in STOP_SIGNALS:
        # Under nohup it flies on.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, interrupt)
    printed = None
    try:
        while True:
            vehicle.listen(REPORT_EVERY_SEC)
            vehicle.keep_alive()
            try:
                target, line = bridge.step()
            except HoldError as reason:
                target, line = None, f"holding: {reason}"
            vehicle.listen(CATCH_UP_SEC)
            vehicle.steer(target, args.altitude_m)
            if line != printed:
                printed = line
                print(line, flush=True)
    except KeyboardInterrupt:
        pass
    finally:
        vehicle.send_target(None, args.altitude_m)
    print("Stopped. The pilot must take over.", flush=True)


if __name__ == "__main__":
    main()
