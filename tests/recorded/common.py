"""Steps that the scenarios of both services share."""

import json
import re

from jsontext import Raw
from processes import wait_for
from scenario import BACKUP, Row, Scenario


def await_checks(s: Scenario) -> None:
    """A service is ready before each of its loops has run."""
    s.wait("//ready", lambda ready: all(check["last_success_sec_ago"] for check in ready["checks"].values()))


def record_document(s: Scenario, path: str) -> None:
    """Only the title, because the documents have their own golden files."""
    with s.opened("GET", path) as response:
        s.transcript.add(json.load(response)["info"]["title"])


def record_metrics(s: Scenario, path: str, awaited: str = "# EOF") -> None:
    """The service's own metrics, once they contain `awaited`. Only counts have their values."""

    def is_counted() -> bool:
        with s.exchange("GET", path) as response:
            return awaited in response.read().decode()

    wait_for(f"the metrics have {awaited}", is_counted)
    with s.opened("GET", path) as response:
        lines = response.read().decode().splitlines()
    own = (line for line in lines if re.match(rf"(# \w+ )?{s.service}_(?!http_|build_)", line))
    s.transcript.add_unordered(line for line in own if re.match(r"#|\w+_(total|count)\b", line))


def record_protocol_errors(s: Scenario, path: str, body: Row) -> None:
    """What any route that takes a body rejects."""
    s.get("/no-such-route")
    s.call("DELETE", path)
    s.post(path, Raw('{"name":'))
    s.post(path, Raw("{} trailing"))
    s.post(path, {}, {"content-encoding": "br"})
    s.post(path, body, {"idempotency-key": "k" * 300})
    s.post(path, body, {"dronedispatch-chain": "not a chain"})
    s.get(BACKUP[s.service])


def record_backup_and_restore(s: Scenario) -> None:
    """Restores one row into a service with `FOR_RESTORE`, and takes a snapshot of it."""
    path, backup = BACKUP[s.service], {"backup": "first"}
    page = {"table": "lanes", "columns": ["lane", "failures", "paused_until"], "rows": [["shop", 2, 0]]}
    version = s.get(path)["version"]
    s.post(f"{path}/restore/rows", backup | {"offset": 0, "page": page})
    s.post(f"{path}/restore/begin", backup | {"version": version + 1})
    s.post(f"{path}/restore/begin", backup | {"version": version})
    s.post(f"{path}/restore/rows", backup | {"offset": 0, "page": page})
    s.post(f"{path}/restore/finish", backup | {"rows": 2})
    s.post(f"{path}/restore/finish", backup | {"rows": 1})
    s.post(f"{path}/hold", {"timeout_sec": 0})
    with s.opened("POST", f"{path}/hold", {"timeout_sec": 1}) as response:
        assert not response.read().strip()
    with s.opened("POST", f"{path}/snapshot") as response:
        s.transcript.add(response.read().decode().strip())
