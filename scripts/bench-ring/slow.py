"""Three kvstores on slow disks and links, beside three members of etcd. Each figure has a fresh cluster.

The link is a proxy with one bottleneck in each direction, which all nodes and connections share. Bytes still cross it
after their sender has closed. It loses nothing, and connecting takes no time.

  ours  The link is between kvfront and the kvstores.
  etcd  The link is between the first leader and its followers, so two copies of a put cross it, as with ours. The
        client uses that leader's JSON API. For large-get and scan the client is behind the link, and base64 adds a
        third. Faults hit followers. A refill replaces a member, and in a handoff one that was down catches up.

Every fsync and fdatasync of both systems is delayed through seccomp, which needs Linux 5.5 and a C compiler.
"""

import argparse
import asyncio
import resource
import shutil
import signal
import sys
import tempfile
from pathlib import Path

from slow_parts import compile_launcher
from slow_rows import ROWS, Result
from slow_targets import Etcd, Ours

TARGETS: dict[str, type[Ours | Etcd]] = {"ours": Ours, "etcd": Etcd}
# For one row on one target, with its setup.
MEASURE_MAX_SEC = 360


class Run:
    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options, self.folder = options, folder
        self.launcher = compile_launcher(folder)
        self.turns = asyncio.Semaphore(options.jobs)
        self.failed = False

    async def measure(self, name: str, system: str) -> Result:
        row, folder = ROWS[name], self.folder / f"{name}-{system}"
        if system == "etcd" and not row.on_etcd:
            return Result("no such operation")
        folder.mkdir()
        target = TARGETS[system](self.options.bin_dir.resolve(), folder, self.launcher, row.link, row.fronts)
        try:
            async with asyncio.timeout(MEASURE_MAX_SEC):
                await target.start()
                return await row.measure(target)
        except (RuntimeError, OSError) as error:
            self.failed = True
            return Result(f"NOT MEASURED: {error!r}")
        finally:
            for program in target.all_programs():
                program.kill()

    async def print_row(self, name: str) -> None:
        async with self.turns:
            results = {system: await self.measure(name, system) for system in self.options.targets}
        ours, etcd = results.get("ours"), results.get("etcd")
        if ours and etcd and ours.medians and etcd.medians:
            ratios = ", ".join(f"{ms / etcd.medians[operation]:.2f}" for operation, ms in ours.medians.items())
            ours.text += f" ({ratios} times etcd's)"
        print_cells(name, ROWS[name].condition, *(result.text for result in results.values()))

    async def print_table(self) -> None:
        print_cells("row", "condition", *self.options.targets)
        print("|---" * (2 + len(self.options.targets)) + "|", flush=True)
        await asyncio.gather(*map(self.print_row, dict.fromkeys(self.options.rows or ROWS)))


def print_cells(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


def parse_options() -> argparse.Namespace:
    listing = "\n".join(f"  {name:13}{row.condition}" for name, row in ROWS.items())
    parser = argparse.ArgumentParser(
        prog="scripts/bench slow",
        description=__doc__,
        epilog=f"rows:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("rows", nargs="*", metavar="ROW", help="all by default")
    parser.add_argument("--targets", help="ours, etcd or ours,etcd [both, if etcd is installed]")
    parser.add_argument("--jobs", type=int, default=1, help="rows that run side by side [1]")
    parser.add_argument("--keep", action="store_true", help="keep logs and data")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of our programs")
    parser.add_argument("--dir", type=Path, help="where logs and data go")
    options = parser.parse_args()
    if not options.targets and not shutil.which("etcd"):
        print("etcd is missing and left out", file=sys.stderr)
        options.targets = "ours"
    options.targets = list(dict.fromkeys(options.targets.split(",") if options.targets else TARGETS))
    for kind, names, known in [("row", options.rows, list(ROWS)), ("target", options.targets, list(TARGETS))]:
        if unknown := [name for name in names if name not in known]:
            parser.error(f"{unknown[0]!r} is no {kind}; expected one of {', '.join(known)}")
    if options.jobs < 1:
        parser.error(f"--jobs is {options.jobs}; expected at least 1")
    programs = {"ours": options.bin_dir.resolve() / "kvstore", "etcd": Path("etcd")}
    for program in [Path("cc"), *(programs[target] for target in options.targets)]:
        if not shutil.which(program):
            parser.error(f"{program} is missing")
    return options


def main() -> int:
    options = parse_options()
    # Under overload, each waiting put has a connection.
    _, open_files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (open_files_max, open_files_max))
    # Like Ctrl-C, SIGTERM must not leave servers behind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run = Run(options, Path(tempfile.mkdtemp(prefix="slow-", dir=options.dir)).resolve())
    try:
        asyncio.run(run.print_table())
    finally:
        if options.keep or run.failed:
            print(f"logs and data are in {run.folder}", file=sys.stderr)
        else:
            shutil.rmtree(run.folder)
    return int(run.failed)


if __name__ == "__main__":
    sys.exit(main())
