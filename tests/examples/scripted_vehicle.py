"""A copter that speaks just enough MAVLink, on a UDP port of this machine. It has no physics."""

import math
import threading
import time
from typing import Any

from pymavlink import mavutil

mavlink = mavutil.mavlink

SYSTEM = 7
TICK_SEC = 0.02
STEP_DEG = 0.0001
MODES = {name: number for number, name in mavutil.mode_mapping_acm.items()}
# The masks that ArduPilot's manual gives for a position and for a velocity.
USE_POSITION, USE_VELOCITY = 0b110111111000, 0b110111000111


class ScriptedVehicle:
    """Tests set its attributes while it runs. It sends only the telemetry that was requested."""

    def __init__(self, lat: float, lon: float) -> None:
        self.link = mavutil.mavlink_connection("udpin:127.0.0.1:0", source_system=SYSTEM, source_component=1)
        self.port = self.link.port.getsockname()[1]
        self.pos, self.battery, self.fix_type = (lat, lon), 90, mavlink.GPS_FIX_TYPE_3D_FIX
        self.mode, self.is_heard, self.moves = "GUIDED", True, True
        self.landed_state: int | None = mavlink.MAV_LANDED_STATE_IN_AIR
        self.heartbeat_systems: list[int] = []
        self.target: tuple[float, float] | None = None
        self.commands: list[Any] = []
        self.track: list[tuple[float, float]] = []
        self.requested: set[int] = set()
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def close(self) -> None:
        self.stopped.set()
        self.thread.join()
        self.link.close()

    def stands_at(self, lat: float, lon: float) -> bool:
        """Whether it was told to stop, within about 3 m of this place."""
        return not self.target and math.dist(self.pos, (lat, lon)) < 0.00003

    def run(self) -> None:
        while not self.stopped.wait(TICK_SEC):
            while message := self.link.recv_msg():
                self.receive(message)
            if self.target and self.moves:
                share = min(1.0, STEP_DEG / max(math.dist(self.pos, self.target), 1e-12))
                (lat, lon), (to_lat, to_lon) = self.pos, self.target
                self.pos = lat + share * (to_lat - lat), lon + share * (to_lon - lon)
                self.track.append(self.pos)
            if self.is_heard:
                self.send()

    def receive(self, message: Any) -> None:
        if message.get_type() == "HEARTBEAT":
            self.heartbeat_systems.append(message.get_srcSystem())
        if getattr(message, "target_system", None) != SYSTEM:
            return
        if message.get_type() == "COMMAND_LONG" and message.command == mavlink.MAV_CMD_SET_MESSAGE_INTERVAL:
            self.requested.add(int(message.param1))
            return
        self.commands.append(message)
        if message.type_mask == USE_POSITION:
            self.target = message.lat_int / 1e7, message.lon_int / 1e7
        elif (message.type_mask, message.vx, message.vy, message.vz) == (USE_VELOCITY, 0, 0, 0):
            self.target = None

    def send(self) -> None:
        mav, (lat, lon) = self.link.mav, (round(degrees * 1e7) for degrees in self.pos)
        flags = mavlink.MAV_MODE_FLAG_SAFETY_ARMED | mavlink.MAV_MODE_FLAG_CUSTOM_MODE_ENABLED
        kind = mavlink.MAV_TYPE_QUADROTOR, mavlink.MAV_AUTOPILOT_ARDUPILOTMEGA
        mav.heartbeat_send(*kind, flags, MODES[self.mode], mavlink.MAV_STATE_ACTIVE)
        for message in (
            mav.global_position_int_encode(int(time.monotonic()), lat, lon, *[0] * 6),
            mav.gps_raw_int_encode(0, self.fix_type, lat, lon, *[0] * 6),
            mav.sys_status_encode(*[0] * 6, self.battery, *[0] * 6),
        ):
            if message.get_msgId() in self.requested:
                mav.send(message)
        if (state := self.landed_state) is not None and mavlink.MAVLINK_MSG_ID_EXTENDED_SYS_STATE in self.requested:
            mav.extended_sys_state_send(mavlink.MAV_VTOL_STATE_MC, state)
