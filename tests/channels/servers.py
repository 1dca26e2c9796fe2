"""Other people's servers, as child processes."""

import contextlib
import datetime
import ipaddress
import socket
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from processes import wait_for

# The sockets of `free_ports`, which stay open until the process ends.
_reservations = contextlib.ExitStack()


def free_ports(count: int) -> list[int]:
    """For servers that cannot report which port they chose.

    The ports stay bound without listening, so the system gives them to nobody else while a server is starting.
    """
    holders = [_reservations.enter_context(socket.socket()) for _ in range(count)]
    for holder in holders:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
    return [holder.getsockname()[1] for holder in holders]


def write_key(file: Path) -> ec.EllipticCurvePrivateKey:
    """Writes a new P-256 key."""
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    file.parent.mkdir(mode=0o700, exist_ok=True)
    file.touch(mode=0o600)
    file.write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return key


def self_signed(folder: Path) -> tuple[Path, Path]:
    """Writes a certificate for 127.0.0.1, and its key. As `CA_FILE`, the certificate makes the distributor trust it."""
    certificate_file, key_file = folder / "server.crt", folder / "server.key"
    key, now = write_key(key_file), datetime.datetime.now(datetime.UTC)
    name, day = x509.Name.from_rfc4514_string("CN=test"), datetime.timedelta(days=1)
    addresses = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    certificate, pem = builder.add_extension(addresses, False).sign(key, hashes.SHA256()), serialization.Encoding.PEM
    certificate_file.write_bytes(certificate.public_bytes(pem))
    return certificate_file, key_file


@contextlib.contextmanager
def running_server(
    command: Sequence[str | Path], folder: Path, port: int, settings: dict[str, str] | None = None
) -> Iterator[str]:
    """Runs a server in `folder`, with no other variables than `settings`. Yields its address once `port` is open."""
    log = folder / f"{Path(command[0]).name}.log"
    with log.open("ab") as output:
        environment = {"HOME": str(folder)} | (settings or {})
        server = subprocess.Popen(
            command, cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment
        )

    def accepts_connections() -> bool:
        assert server.poll() is None, log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    try:
        wait_for(f"{log.stem} listens", accepts_connections)
        yield f"127.0.0.1:{port}"
    finally:
        server.kill()
        server.wait()
