"""TLS, SASL and throttling in front of librdkafka's mock broker."""

import base64
import contextlib
import hashlib
import hmac
import socket
import socketserver
import ssl
import struct
import threading
from collections.abc import Generator, Iterator
from pathlib import Path

from processes import POLL_SEC, TIMEOUT_SEC

USER, PASSWORD = "shop@rome", "correct horse"
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
PRODUCE, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 0, 3, 17, 18, 36
VERSIONS = {PRODUCE: (3, 7), METADATA: (0, 4), SASL_HANDSHAKE: (1, 1), API_VERSIONS: (0, 3), SASL_AUTHENTICATE: (0, 0)}
SASL_AUTHENTICATION_FAILED = 58
NOT_LEADER = 6

# Receives the client's messages and yields the responses. None rejects the login.
Login = Generator[bytes | None, bytes, None]


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def framed(content: bytes) -> bytes:
    return struct.pack(">i", len(content)) + content


def refusal(request: bytes, code: int) -> bytes:
    """The response to a Produce request of version 7, whose one topic and partition it repeats."""
    name_size = int.from_bytes(request[12:14])
    return request[8 : 22 + name_size] + struct.pack(">hqqqi", code, -1, -1, -1, 0)


def plain() -> Login:
    message = yield None
    yield b"" if message == f"\0{USER}\0{PASSWORD}".encode() else None


def scram(digest: str) -> Login:
    """The server's side of RFC 5802."""
    first = (yield None).decode().split(",", 2)[2]
    fields = dict(field.split("=", 1) for field in first.split(","))
    challenge = f"r={fields['r']}server,s={base64.b64encode(b'salt').decode()},i=4096"
    final, _, proof = (yield challenge.encode()).decode().rpartition(",p=")
    signed = f"{first},{challenge},{final}".encode()
    salted = hashlib.pbkdf2_hmac(digest, PASSWORD.encode(), b"salt", 4096)
    client_key, server_key = (hmac.digest(salted, name, digest) for name in (b"Client Key", b"Server Key"))
    signature = hmac.digest(hashlib.new(digest, client_key).digest(), signed, digest)
    expected = bytes(one ^ other for one, other in zip(client_key, signature, strict=True))
    is_right = fields["n"] == USER and base64.b64decode(proof) == expected
    yield b"v=" + base64.b64encode(hmac.digest(server_key, signed, digest)) if is_right else None


class Front(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, broker_port: int, certificate: Path, key: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.broker_port, self.port = broker_port, self.server_address[1]
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certificate, key)
        self.mechanisms_used: set[str] = set()
        self.throttle_ms = 0
        # The error codes with which the next records are refused.
        self.refusals: list[int] = []


class Handler(socketserver.BaseRequestHandler):
    server: Front
    login: Login

    def handle(self) -> None:
        with (
            contextlib.suppress(OSError),
            self.server.tls.wrap_socket(self.request, server_side=True) as client,
            socket.create_connection(("127.0.0.1", self.server.broker_port), TIMEOUT_SEC) as broker,
        ):
            requests, responses = client.makefile("rb"), broker.makefile("rb")
            # The metadata has to name the front as the broker.
            real, own = (
                string("127.0.0.1") + struct.pack(">i", port) for port in (self.server.broker_port, self.server.port)
            )
            while size := requests.read(4):
                request = requests.read(int.from_bytes(size))
                api, _, correlation, client_id_size = struct.unpack_from(">hh4sh", request)
                if api == PRODUCE and self.server.refusals:
                    body = request[10 + client_id_size :]
                    client.sendall(framed(correlation + refusal(body, self.server.refusals.pop())))
                elif api in (PRODUCE, METADATA):
                    broker.sendall(framed(request))
                    response = responses.read(int.from_bytes(responses.read(4))).replace(real, own)
                    if api == PRODUCE:
                        response = response[:-4] + struct.pack(">i", self.server.throttle_ms)
                    client.sendall(framed(response))
                else:
                    client.sendall(framed(correlation + self.respond(api, request[10 + client_id_size :])))

    def respond(self, api: int, body: bytes) -> bytes:
        if api == API_VERSIONS:
            versions = b"".join(struct.pack(">hhhx", api, *span) for api, span in VERSIONS.items())
            return struct.pack(">hb", 0, len(VERSIONS) + 1) + versions + struct.pack(">ix", 0)
        if api == SASL_HANDSHAKE:
            mechanism = body[2:].decode()
            self.server.mechanisms_used.add(mechanism)
            self.login = plain() if mechanism == "PLAIN" else scram(f"sha{mechanism[-3:]}")
            next(self.login)
            return struct.pack(">hi", 0, len(MECHANISMS)) + b"".join(map(string, MECHANISMS))
        response = self.login.send(body[4:])
        return struct.pack(">hh", SASL_AUTHENTICATION_FAILED if response is None else 0, -1) + framed(response or b"")


@contextlib.contextmanager
def running_front(broker_port: int, certificate: Path, key: Path) -> Iterator[Front]:
    with Front(broker_port, certificate, key) as front:
        threading.Thread(target=front.serve_forever, args=[POLL_SEC], daemon=True).start()
        try:
            yield front
        finally:
            front.shutdown()
