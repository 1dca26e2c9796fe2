"""The KV with API keys and mutual TLS."""

import contextlib
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from kv_cluster import START_SEC, Cluster
from one_process import PROGRAM, wait_for

from dronedispatch import KV, Forbidden, TlsError, Unauthorized

pytestmark = pytest.mark.usefixtures("both_clients")


@dataclass
class SecureKv:
    url: str
    certs: Path
    # It has the role `kv:app/`.
    key: str

    def client(self, **changes: Any) -> KV:
        files = {"ca_file": "ca.pem", "cert_file": "client/cert.pem", "cert_key_file": "client/key.pem"}
        settings: dict[str, Any] = {name: self.certs / file for name, file in files.items()}
        return KV(self.url, **settings | {"key": self.key, "timeout": START_SEC} | changes)


def tls_variables(certs: Path, name: str) -> dict[str, str]:
    return {"TLS_CA": f"{certs}/ca.pem", "TLS_CERT": f"{certs}/{name}/cert.pem", "TLS_KEY": f"{certs}/{name}/key.pem"}


def make_certs(folder: Path, *flags: str) -> Path:
    subprocess.run([PROGRAM, "certs", folder, *flags], check=True, capture_output=True, timeout=START_SEC)
    return folder


@pytest.fixture(scope="module")
def secure_kv(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureKv]:
    folder = tmp_path_factory.mktemp("secure-kv")
    certs = make_certs(folder / "certs")
    secret = {"SECRET": "0123456789abcdef" * 4}

    def https(url: str) -> str:
        return url.replace("http://127.0.0.1", "https://localhost")

    with contextlib.ExitStack() as stack:
        cluster = Cluster(folder, stack, [], [])
        settings = secret | {"SECURE": "1", "DB_FILE": str(folder / "a.db")} | tls_variables(certs, "kvstore_a")
        node = cluster.start_server("kvstore", "a", settings)
        settings = secret | {"SECURE": "1", "BACKENDS": f"a={https(node.url)}", "RF": "1"}
        url = https(cluster.start_server("kvfront", "front", settings | tls_variables(certs, "kvfront")).url)

        def create_key() -> str:
            command = [str(PROGRAM), "key", "create", "app", "--role", "kv:app/", "--url", url]
            settings = secret | tls_variables(certs, "client")
            return subprocess.run(command, env=settings, stdout=subprocess.PIPE, text=True, timeout=START_SEC).stdout

        key = wait_for(create_key, START_SEC, 0.05)
        assert key, f"no key; see the logs in {folder}"
        yield SecureKv(url, certs, key.strip())


def test_every_recipe_works_within_a_prefix(secure_kv: SecureKv, monkeypatch: pytest.MonkeyPatch) -> None:
    variables = {"KVFRONT_URL": secure_kv.url, "API_KEY": secure_kv.key} | tls_variables(secure_kv.certs, "client")
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    kv = KV(timeout=START_SEC, attempt_timeout=START_SEC)
    with kv.follow("app/services/") as services, kv.follow_leader("app/leader") as leaders:
        assert (next(services), next(leaders)) == ({}, None)
        with kv.elect("app/leader", "ann", ttl=600) as leader, kv.register("app/services/a", 1, ttl=600):
            assert next(services) == {"app/services/a": 1}
            assert [holder and holder.owner for holder in (next(leaders), *kv.locks("app/"))] == ["ann", "ann"]
            assert kv.incr("app/count", fence=leader.fence) == 1
    assert (kv.count("app/"), kv.delete_prefix("app/")) == (1, 1)


@pytest.mark.parametrize(
    "method", ["get", "incr", "count", "delete_prefix", "watch", "lock", "holder", "locks", "follow_leader"]
)
def test_nothing_works_outside_the_prefix(secure_kv: SecureKv, method: str) -> None:
    with pytest.raises(Forbidden) as raised:
        getattr(secure_kv.client(), method)("other")
    assert secure_kv.key not in str(raised.value)


def test_a_key_is_required(secure_kv: SecureKv) -> None:
    with pytest.raises(Unauthorized):
        secure_kv.client(key="").put("app/k", 1)


def test_both_sides_verify_certificates(secure_kv: SecureKv, tmp_path: Path) -> None:
    with pytest.raises(TlsError, match="CERTIFICATE_VERIFY_FAILED"):
        secure_kv.client(ca_file=make_certs(tmp_path / "foreign") / "ca.pem").put("app/k", 1)
    with pytest.raises(TlsError, match="CERTIFICATE_REQUIRED"):
        secure_kv.client(cert_file=None, cert_key_file=None).get("app/k")


def test_a_lock_outlives_its_clients_certificate(secure_kv: SecureKv, tmp_path: Path) -> None:
    own = make_certs(secure_kv.certs, "--host", "worker") / "worker"
    stale = shutil.copytree(own, tmp_path / "stale")
    kv, outdated = (secure_kv.client(cert_file=at / "cert.pem", cert_key_file=at / "key.pem") for at in (own, stale))

    def is_revoked() -> bool:
        outdated.close()
        try:
            outdated.get("app/k")
        except TlsError:
            return True
        return False

    # A damaged file leaves the loaded certificate in use.
    (stale / "key.pem").write_text("half")
    assert not is_revoked()
    with kv.lock("app/renewed", ttl=600) as lock:
        make_certs(secure_kv.certs, "--revoke", "worker")
        assert wait_for(is_revoked, START_SEC, 0.05)
        kv.close()
        assert [holder.fence for holder in kv.locks("app/renewed")] == [lock.fence]
    assert kv.holder("app/renewed") is None
