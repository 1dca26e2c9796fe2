"""Starts single programs."""

from client import HOST, Client, until
from one_process import PROGRAM
from servers import Process, Processes


def start(processes: Processes, line: str, **settings: str) -> Process:
    """`FILES` is no setting of the program, but its limit on open files."""
    name, *arguments = line.split()
    limit = ["prlimit", f"--nofile={settings.pop('FILES')}"] if "FILES" in settings else []
    return processes.start([*limit, PROGRAM.resolve().with_name(name), *arguments], settings)


def serve(processes: Processes, line: str, **settings: str) -> tuple[Process, Client]:
    process = start(processes, line, **{"LISTEN": f"{HOST}:0", "DB_FILE": "node.db"} | settings)
    return process, Client(int(process.prints(r"listening on http://\S+:(\d+)\n")[1]))


def serve_kv(processes: Processes, **settings: str) -> tuple[Process, Client]:
    """A kvfront with these settings, on a new node of its own."""
    _, node = serve(processes, "kvstore", DB_FILE=f"{processes.started}.db")
    kvfront, client = serve(processes, "kvfront", BACKENDS=f"a=http://{node.address}", RF="1", **settings)
    until("a write", lambda: client.call("PUT /kv/key", {"value": 1}).status == 200)
    return kvfront, client
