"""Changes the ring of real kvstores and kvfronts under 500 gets and 200 puts a second, and judges every response."""

import argparse
import asyncio
import gc
import shutil
import sys
import tempfile
from pathlib import Path

from cluster import Cluster
from history import check_itself
from load import HOT_KEYS, Load, fill
from scenarios import SCENARIOS, Run


async def play(name: str, options: argparse.Namespace) -> bool:
    scenario = SCENARIOS[name]
    print(f"{name}: {scenario.summary}; {options.keys} keys", flush=True)
    folder = Path(tempfile.mkdtemp(prefix=f"ring-{name}-", dir=options.dir))
    settings = {"REPAIR_KEYS_PER_SEC": str(options.keys_per_sec)} if options.keys_per_sec else {}
    cluster = Cluster(options.bin_dir.resolve(), folder.resolve(), settings, scenario.proxied)
    try:
        await cluster.start()
        await fill(cluster.api, options.keys)
        load = Load([front.client for front in cluster.fronts], options.keys, options.seed)
        load.start()
        await scenario.play(Run(cluster, load, options.baseline_sec))
    except RuntimeError as error:
        print(f"  FAILED: {error}\n  logs and data are in {folder}", flush=True)
        return False
    finally:
        for program in cluster.all_programs():
            program.kill()
    shutil.rmtree(folder)
    return True


def main() -> int:
    listing = "\n".join(f"  {name:15}{scenario.summary}" for name, scenario in SCENARIOS.items())
    parser = argparse.ArgumentParser(
        prog="scripts/bench ring",
        description=__doc__,
        epilog=f"scenarios:\n{listing}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="all by default")
    parser.add_argument("--keys", type=int, default=100_000, help="keys of 256 bytes [100000]")
    parser.add_argument("--keys-per-sec", type=int, help="REPAIR_KEYS_PER_SEC of the kvfronts [their default]")
    parser.add_argument("--baseline-sec", type=float, default=300, help="load before the change of `grow` [300]")
    parser.add_argument("--seed", type=int, default=1, help="of the load [1]")
    parser.add_argument("--bin-dir", type=Path, required=True, help="the folder of kvstore and kvfront")
    parser.add_argument("--dir", type=Path, help="where the data goes")
    options = parser.parse_args()
    if unknown := [name for name in options.scenarios if name not in SCENARIOS]:
        parser.error(f"{unknown[0]!r} is no scenario; expected one of {', '.join(SCENARIOS)}")
    if options.keys < 10 * HOT_KEYS:
        parser.error(f"--keys is {options.keys}; expected at least {10 * HOT_KEYS}")
    check_itself()
    # A collection of the growing histories would show as the latency of the calls under way.
    gc.disable()
    results = [asyncio.run(play(name, options)) for name in options.scenarios or SCENARIOS]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
