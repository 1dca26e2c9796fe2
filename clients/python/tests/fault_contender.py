"""One process of the fault run: fault_contender.py NAME URLS JOURNAL.

It increments `COUNT` all the time, and `LEDGER`, with its fence, while it leads. It is a bad leader on purpose: after
its term it keeps writing until it is rejected.
"""

import contextlib
import itertools
import json
import os
import random
import sys
import threading
import time

from dronedispatch import KV, FenceRejected, Lost, OutcomeUnknown, Unavailable

ELECTION, COUNT, LEDGER = "run/leader", "run/count", "run/ledger"
TTL_SEC = 2.0
# A leader resigns after this long, unless a fault deposes it first.
TERM_SEC = (1.0, 6.0)
# A deposed leader that no successor stops gives up after this long.
STUBBORN_SEC = 3.0
WRITE_EVERY_SEC = 0.02


class Contender:
    def __init__(self, name: str, urls: str, journal: str) -> None:
        self.name = name
        self.kv = KV(urls)
        self.journal = os.open(journal, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
        self.numbers = itertools.count()

    def note(self, **fields: object) -> None:
        """One unbuffered write, so that a kill loses nothing."""
        os.write(self.journal, f"{json.dumps(fields)}\n".encode())

    def increment(self, key: str, fence: int | None = None, *, held: bool = False, at: float = 0) -> str:
        write = f"{os.getpid()}/{next(self.numbers)}"
        self.note(id=write, key=key, fence=fence, held=held, began=at or time.monotonic())
        value = None
        try:
            value, outcome = self.kv.incr(key, fence=fence), "acknowledged"
        except FenceRejected:
            outcome = "rejected"
        except OutcomeUnknown:
            outcome = "unknown"
        except Unavailable:
            outcome = "failed"
        self.note(id=write, outcome=outcome, value=value, ended=time.monotonic())
        return outcome

    def count(self) -> None:
        while True:
            self.increment(COUNT)
            time.sleep(WRITE_EVERY_SEC)

    def lead(self) -> None:
        leader = self.kv.elect(ELECTION, self.name, ttl=TTL_SEC)
        with contextlib.suppress(Lost), leader:
            resign_at = time.monotonic() + random.uniform(*TERM_SEC)
            while (at := time.monotonic()) < resign_at:
                # `held` is read after `at`, so if it is true, this process was the leader at `at`.
                self.increment(LEDGER, leader.fence, held=leader.held, at=at)
                if leader.wait_lost(WRITE_EVERY_SEC):
                    break
        give_up_at = time.monotonic() + STUBBORN_SEC
        while self.increment(LEDGER, leader.fence) != "rejected" and time.monotonic() < give_up_at:
            time.sleep(WRITE_EVERY_SEC)
        # One more, when the successor has had time to receive the response to its first write.
        time.sleep(10 * WRITE_EVERY_SEC)
        self.increment(LEDGER, leader.fence)


def main() -> None:
    contender = Contender(*sys.argv[1:])

    def crash(failure: threading.ExceptHookArgs) -> None:
        threading.__excepthook__(failure)
        os._exit(1)

    threading.excepthook = crash
    threading.Thread(target=contender.count, daemon=True).start()
    while True:
        with contextlib.suppress(Unavailable):
            contender.lead()


if __name__ == "__main__":
    main()
