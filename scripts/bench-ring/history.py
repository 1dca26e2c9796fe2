"""Checks the history of one key for linearizability. It shares no code with the project's own checker.

Every write has its own number, which allows the zone test of Gibbons and Korach (1997). A write and the reads of its
value form a cluster. If one of its calls ends before another begins, the key must hold that value all the time between:
a forward zone. Otherwise all its calls share an interval, a backward zone, and it needs one moment of that. The history
is linearizable exactly when no read ends before its write begins, no two forward zones overlap, and no backward zone
lies within a forward zone.
"""

import itertools
import math
from dataclasses import dataclass

# The number of the value that a key has before the load begins.
FIRST = 0


@dataclass(slots=True)
class Call:
    is_write: bool
    value: int
    began: float
    # Infinite for a write whose outcome is unknown.
    ended: float


def violation(calls: list[Call]) -> str | None:
    """What is wrong with the history, if anything."""
    clusters = {FIRST: [Call(True, FIRST, -math.inf, -math.inf)]}
    clusters.update({call.value: [call] for call in calls if call.is_write})
    for read in (call for call in calls if not call.is_write):
        if read.value not in clusters or read.ended < clusters[read.value][0].began:
            return f"value {read.value} was read before it was written"
        clusters[read.value].append(read)
    forward, backward = [], []
    for value, cluster in clusters.items():
        first_end, last_begin = min(call.ended for call in cluster), max(call.began for call in cluster)
        if first_end < last_begin:
            forward.append((first_end, last_begin, value))
        else:
            backward.append((last_begin, first_end, value))
    forward.sort()
    for (_, end, one), (begin, _, other) in itertools.pairwise(forward):
        if begin < end:
            return f"values {one} and {other} were both current at {begin:.3f}"
    for begin, end, one in backward:
        for outer_begin, outer_end, other in forward:
            if outer_begin < begin and end < outer_end:
                return f"value {other} was read after value {one} had replaced it at {end:.3f}"
    return None


def check_itself() -> None:
    """A checker that finds nothing would prove nothing."""
    write, stale, fresh = Call(True, 1, 1, 2), Call(False, FIRST, 3, 4), Call(False, 1, 3, 4)
    unknown, back = Call(True, 1, 1, math.inf), Call(False, FIRST, 5, 6)
    right = [[write, fresh], [unknown, stale], [unknown, fresh]]
    wrong = [[write, stale], [fresh], [unknown, fresh, back]]
    if any(map(violation, right)) or not all(map(violation, wrong)):
        raise RuntimeError("the checker is wrong")
