"""A failure that leaves a server ready shows in its log, in its metrics and in `doctor`."""

import http.server
import json
import re
import secrets
import shutil
import ssl
import threading
import time
from functools import partial

from client import HOST, TIMEOUT_SEC, Client, until
from one_process import reserve_port, reserve_port_base
from programs import serve, start
from servers import Processes


def test_certificates_warn_before_they_expire(processes: Processes) -> None:
    start(processes, "dronedispatch certs certs --days 45").finish()
    clock = processes.folder / "clock"
    files = {
        name: f"certs/lb/{name.split('_')[1].lower()}.pem"
        for name in ("TLS_CA", "TLS_CERT", "TLS_KEY", "LB_CERT", "LB_KEY")
    }
    files["TEST_CLOCK_OFFSET_FILE"] = str(clock)

    def doctor_at_age(days: int) -> str:
        clock.write_text(str(days * 86_400_000))
        doctor = start(processes, f"dronedispatch doctor --port-base {ports}", PATH="", **files)
        doctor.popen.wait(TIMEOUT_SEC)
        return str(doctor.output())

    # Issuers renew it when 15 days are left.
    ports = reserve_port_base(processes)
    assert "cert.pem is valid for 13 days" in doctor_at_age(31)
    lb, client = serve(processes, "lb", TARGET_URL=f"http://{HOST}:{reserve_port(processes)}", **files)

    def days_left() -> list[int]:
        ends = re.findall(rb"\nlb_certificate_expiry_timestamp_seconds{.*} (\d+)", client.call("GET /metrics").body)
        return [round((int(end) - time.time()) / 86_400) for end in ends]

    until("both are checked", lambda: days_left() == [45, 45])
    assert not re.search(rb'check_failing{check=".*expiry"} 1', client.call("GET /metrics").body)
    assert "cert.pem expires in 9 days" in doctor_at_age(35)
    for setting in ("TLS_CERT", "LB_CERT"):
        lb.prints(f"WARN.*{setting}.*expires at")
    assert (days_left(), client.call("GET /ready").status) == ([45, 45], 200)
    start(processes, "dronedispatch certs certs").finish()
    lb.prints("(?s)has recovered.*has recovered")
    assert days_left() == [365, 365]


def start_issuer(processes: Processes) -> str:
    """An issuer without keys, with a certificate of the authority in `private`."""
    folder, tls = processes.folder, ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    handler = partial(http.server.SimpleHTTPRequestHandler, directory=folder / "site")
    server = processes.enter_context(http.server.ThreadingHTTPServer((HOST, 0), handler))
    tls.load_cert_chain(folder / "private/lb/cert.pem", folder / "private/lb/key.pem")
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    url, path = f"https://{HOST}:{server.server_port}", ".well-known/openid-configuration"
    (folder / "site" / path).parent.mkdir(parents=True)
    (folder / "site" / path).write_text(json.dumps({"issuer": url, "jwks_uri": f"{url}/{path}", "keys": []}))
    threading.Thread(target=server.serve_forever).start()
    processes.callback(server.shutdown)
    return url


def test_an_issuer_is_reported_until_its_authority_is_trusted(processes: Processes) -> None:
    for authority in ("private", "other"):
        start(processes, f"dronedispatch certs {authority}").finish()
    secret = secrets.token_hex(32)
    jwt = {"JWT_ISSUER": start_issuer(processes), "JWT_AUDIENCE": "fleet"}
    node, client = serve(processes, "kvstore --jwt-ca-file other/ca.pem", SECURE="1", SECRET=secret, **jwt)
    key = start(processes, "dronedispatch key metrics", SECRET=secret).prints(r"(dd_\S+)\n")[1]
    monitor = Client(client.port, {"X-API-Key": key})
    node.prints('a check is failing check="jwt"')
    assert b'kvstore_check_failing{check="jwt"} 1' in monitor.call("GET /metrics").body
    ports = {"PORT_BASE": str(reserve_port_base(processes)), "KVSTORE_A_PORT": str(client.port)}
    # Without a PATH, it leaves this machine's containers alone.
    assert "kvstore_a: jwt: https://" in start(
        processes, "dronedispatch doctor", API_KEY=key, PATH="/none", **ports
    ).finish(1)

    shutil.copy(processes.folder / "private/ca.pem", processes.folder / "other/ca.pem")
    node.prints('a check has recovered check="jwt"')
    assert b'kvstore_check_failing{check="jwt"} 0' in monitor.call("GET /metrics").body
    assert node.output().count('is failing check="jwt"') == 1
