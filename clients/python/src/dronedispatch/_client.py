"""What the clients of all services have in common."""

from collections.abc import Sequence
from typing import ClassVar, Self

from . import _settings
from ._addressee import BEHIND_LB, Addressee
from ._runtime import Runtime
from ._servers import Servers
from ._settings import File
from ._threads import Threads
from ._tls import Tls
from ._transport import Transport

# A page of a scan or a batch may hold many values of 1 MiB.
MAX_RESPONSE_BYTES = 64 << 20


class BaseClient:
    """The settings and the transport for one service."""

    _RUNTIME: ClassVar[type[Runtime]]
    _ADDRESSEE: ClassVar[Addressee] = BEHIND_LB
    # The variables that name the servers, and the default server's port above `PORT_BASE`: those of lb.
    _URL_VARIABLES: ClassVar[Sequence[str]] = ("LB_URL",)
    _PORT_OFFSET: ClassVar[int] = 80
    # The default for a call with all its retries, and the limit of one attempt. A gateway may work for 10 s.
    _TIMEOUT_SEC: ClassVar[float] = 30.0
    _ATTEMPT_TIMEOUT_SEC: ClassVar[float] = 15.0

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        key: str | None = None,
        ca_file: File | None = None,
        cert_file: File | None = None,
        cert_key_file: File | None = None,
        crl_file: File | None = None,
        timeout: float | None = None,
        attempt_timeout: float | None = None,
        max_response_bytes: int = MAX_RESPONSE_BYTES,
    ) -> None:
        """Checks the settings. It connects at the first request.

        Args:
            urls: Equivalent servers, as a list or separated by commas. The client stays with one until it fails.
            key: An API key or JWT. Default: `API_KEY` or `API_KEY_FILE`.
            ca_file: The CA to trust instead of the system's. Default: `TLS_CA`.
            cert_file: A client certificate. Default: `TLS_CERT`.
            cert_key_file: Its private key. Default: `TLS_KEY`.
            crl_file: The CA's revocation list. Default: `TLS_CRL`.
            timeout: Seconds for one request, with all its retries.
            attempt_timeout: Seconds after which a silent server is left for the next one.
            max_response_bytes: The largest response or event that is read.
        """
        addresses = _settings.addresses(urls, self._URL_VARIABLES, self._PORT_OFFSET)
        self._check_addresses(addresses)
        uses_tls = any(address.scheme == "https" for address in addresses)
        if not uses_tls and (ca_file or cert_file or cert_key_file or crl_file):
            raise ValueError(f"urls: got {addresses[0]} together with TLS files; expected https://")
        if max_response_bytes < 1:
            raise ValueError(f"max_response_bytes: got {max_response_bytes!r}; expected at least 1")
        tls = Tls(ca_file, cert_file, cert_key_file, crl_file) if uses_tls else None
        if attempt_timeout is None:
            attempt_timeout = self._ATTEMPT_TIMEOUT_SEC
        self._transport = Transport(
            self._RUNTIME(tls),
            Servers(addresses, self._ADDRESSEE),
            _settings.api_key(key),
            _settings.seconds("timeout", self._TIMEOUT_SEC if timeout is None else timeout),
            _settings.seconds("attempt_timeout", attempt_timeout),
            max_response_bytes,
        )

    def _check_addresses(self, addresses: Sequence[_settings.Address]) -> None:
        """Lets a client reject addresses that would silently do the wrong thing."""

    def __repr__(self) -> str:
        return f"{type(self).__name__}({','.join(map(str, self._transport.servers.addresses))!r})"


class Client(BaseClient):
    """Connections to one service. Threads can share a client."""

    _RUNTIME = Threads

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.runtime.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
