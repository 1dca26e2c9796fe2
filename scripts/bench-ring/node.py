"""What many keys cost one kvstore. It is filled in steps, and after each step killed and started again."""

import argparse
import asyncio
import os
import random
import signal
import statistics
import sys
import tempfile
import time
from pathlib import Path

from cluster import Program
from wire import Client

BATCH_KEYS = 1_000
WRITERS = 4
READS = 2_000
VALUE = "x" * 254
MIB = 1 << 20
# A kvstore listens at once, but responds only after it has rebuilt its index.
OPEN_SEC = 1_800
# An odd factor permutes the numbers of 40 bits, and this one scatters their order.
FACTORS = {"ascending": 1, "random": 0x9E3779B97F}


def key_name(number: int, order: str) -> str:
    return f"bench-{number * FACTORS[order] % (1 << 40):010x}"


def usage(node: Program) -> tuple[int, float]:
    """The bytes that it has written to the disk, and its seconds of CPU time."""
    assert node.process
    folder = Path(f"/proc/{node.process.pid}")
    counters = dict(line.split(": ") for line in (folder / "io").read_text().splitlines())
    user, system = (folder / "stat").read_text().rpartition(")")[2].split()[11:13]
    return int(counters["write_bytes"]), (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


async def fill(client: Client, numbers: range, order: str) -> None:
    starts = iter(numbers[::BATCH_KEYS])

    async def write() -> None:
        for start in starts:
            batch = range(start, min(start + BATCH_KEYS, numbers.stop))
            ops = [{"op": "put", "key": key_name(number, order), "value": VALUE} for number in batch]
            for result in (await client.expect("POST", "/kv/batch", {"ops": ops}))["results"]:
                if result["status"] != 200:
                    raise RuntimeError(f"a put failed: {result}")

    await asyncio.gather(*(write() for _ in range(WRITERS)))


async def median_get_ms(client: Client, keys: int, order: str) -> float:
    times: list[float] = []
    for number in random.Random(keys).choices(range(keys), k=READS):
        began = time.monotonic()
        item = await client.expect("GET", f"/kv/{key_name(number, order)}")
        times.append(time.monotonic() - began)
        # A kvstore's own API wraps each value.
        if item["value"]["data"] != VALUE:
            raise RuntimeError(f"a get returned {item}")
    return 1000 * statistics.median(times)


async def measure(folder: Path, programs: Path, steps: list[int], order: str) -> None:
    # Cancelling stops the kvstore and removes its data.
    if task := asyncio.current_task():
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
    node = Program(programs / "kvstore", folder / "node.log", {"DB_FILE": str(folder / "node.db")})
    try:
        await node.start()
        for stored, keys in zip([0, *steps], steps, strict=False):
            began, before = time.monotonic(), usage(node)
            await fill(node.client, range(stored, keys), order)
            written, cpu_sec = ((new - old) / (keys - stored) for old, new in zip(before, usage(node), strict=True))
            puts_per_sec = (keys - stored) / (time.monotonic() - began)
            filled_mib = node.resident_mib()
            node.kill()
            began = time.monotonic()
            await node.start()
            await node.client.expect("GET", f"/kv/{key_name(0, order)}", timeout_sec=OPEN_SEC)
            open_sec = time.monotonic() - began
            get_ms = await median_get_ms(node.client, keys, order)
            disk_mib = sum(file.stat().st_size for file in folder.rglob("*") if file.is_file()) / MIB
            print(
                f"| {keys:,} {order} | {puts_per_sec:,.0f} | {written / 1000:.1f} | {1e6 * cpu_sec:.0f} "
                f"| {filled_mib:,.0f} | {node.resident_mib():,.0f} "
                f"| {disk_mib:,.0f} | {open_sec:.1f} | {get_ms:.2f} |",
                flush=True,
            )
    finally:
        node.kill()


def key_counts(text: str) -> list[int]:
    parts = text.split(",")
    if not all(part.isdecimal() and int(part) > 0 for part in parts):
        raise argparse.ArgumentTypeError(f"got {text!r}; expected positive whole numbers, comma-separated")
    return sorted({int(part) for part in parts})


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/bench node", description=__doc__)
    parser.add_argument(
        "--keys",
        type=key_counts,
        default="100000,1000000,10000000",
        help="keys after each step, comma-separated; a million take about 400 MB of disk [%(default)s]",
    )
    parser.add_argument("--order", choices=FACTORS, help="the order of the keys [both]")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore [it is built]")
    parser.add_argument("--dir", type=Path, required=True, help="where the data goes [target]")
    options = parser.parse_args()
    if not (options.bin_dir / "kvstore").is_file():
        parser.error(f"--bin-dir: there is no kvstore in {options.bin_dir.resolve()}")
    if not options.dir.is_dir():
        parser.error(f"--dir: {options.dir.resolve()} is not a folder")
    print(
        "| keys | puts/s | kB written per put | µs of CPU per put | MiB in memory | MiB after a restart "
        "| MiB on disk | s to open | get, p50 ms |"
    )
    print("|---" * 9 + "|")
    try:
        for order in [options.order] if options.order else FACTORS:
            with tempfile.TemporaryDirectory(prefix="bench-node-", dir=options.dir) as folder:
                asyncio.run(measure(Path(folder).resolve(), options.bin_dir, options.keys, order))
    except asyncio.CancelledError:
        print("interrupted; nothing was kept", file=sys.stderr)
        return 1
    except (OSError, RuntimeError) as error:
        print(f"FAILED: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
