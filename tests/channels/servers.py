"""Other people's servers, as child processes."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from processes import wait_for


def free_ports(count: int) -> list[int]:
    """For servers that cannot report which port they chose."""
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [listener.getsockname()[1] for listener in listeners]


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
