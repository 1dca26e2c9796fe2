"""Connections to several equivalent servers, and the choice of the one that gets the next request."""

import os
import ssl
import time
from collections.abc import Sequence

from urllib3 import HTTPConnectionPool, HTTPSConnectionPool
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError

from ._settings import Address

# Idle connections kept per server. More are opened when more threads need one.
MAX_IDLE_CONNECTIONS = 32
# For this long, a silent server ranks behind those that fail quickly.
AVOID_SILENT_SEC = 5.0


class NotConnected(Exception):
    """No connection was made, so no byte of the request was sent. The cause says why."""


# urllib3 raises the same errors for a timeout or TLS failure before and after sending; these classes tell them apart.
class _Connection(HTTPConnection):
    def connect(self) -> None:
        try:
            super().connect()
        except (OSError, HTTPError) as error:
            raise NotConnected from error


class _TlsConnection(HTTPSConnection):
    def connect(self) -> None:
        try:
            super().connect()
        except (OSError, HTTPError) as error:
            raise NotConnected from error


class Servers:
    """Stays with one server until it fails, because changes of a key are cheapest through the same kvfront."""

    def __init__(self, addresses: Sequence[Address], tls: ssl.SSLContext | None) -> None:
        self.addresses = list(dict.fromkeys(addresses))
        self._tls = tls
        self._failed_at = dict.fromkeys(self.addresses, float("-inf"))
        self._pools: dict[tuple[int, Address], HTTPConnectionPool] = {}

    def in_order(self) -> list[Address]:
        """Those that never failed in their given order, then the others by the age of their last failure."""
        return sorted(self.addresses, key=self._failed_at.__getitem__)

    def note_failure(self, address: Address, *, is_silent: bool = False) -> None:
        self._failed_at[address] = time.monotonic() + (AVOID_SILENT_SEC if is_silent else 0)

    def was_silent(self, address: Address) -> bool:
        return self._failed_at[address] > time.monotonic()

    def pool(self, address: Address) -> HTTPConnectionPool:
        # A forked process that shared its parent's sockets would read the parent's responses.
        name = (os.getpid(), address)
        if pool := self._pools.get(name):
            return pool
        if address.scheme == "https":
            pool = HTTPSConnectionPool(address.host, address.port, maxsize=MAX_IDLE_CONNECTIONS, ssl_context=self._tls)
            pool.ConnectionCls = _TlsConnection
        else:
            pool = HTTPConnectionPool(address.host, address.port, maxsize=MAX_IDLE_CONNECTIONS)
            pool.ConnectionCls = _Connection
        return self._pools.setdefault(name, pool)

    def close(self) -> None:
        """Closes the idle connections. Later requests open new ones."""
        pools, self._pools = self._pools, {}
        for pool in list(pools.values()):
            pool.close()
