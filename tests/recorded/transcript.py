"""The text of a scenario, with placeholders for what differs between runs.

A placeholder replaces only a value of the expected format, so a changed format shows as a difference. Equal ids and
secrets get equal numbers. A time shows its distance from the start of the scenario, in steps of five minutes.
"""

import datetime
import re
import time
from collections.abc import Iterable

NUMBERED = {
    "id": re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"),
    "prefix": re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"),
    "secret": re.compile(r"whsec_[A-Za-z0-9+/]{43}="),
}
RFC_3339 = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ")
UNIX_TIME = re.compile(r"(?<![\w.])\d{10}(\d{3})?(?!\w)")
DURATION = re.compile(
    r'((?:duration_ms|response_time_ms|total_latency_ms|completion_time_ms|(?:running|usual|median|p95)_sec|sec_ago)"?[:=])-?\d+([.e][-\de]+)?'
)
# A workflow's step has it only if the machine has stalled for a second.
LATE_END = re.compile(r'("ended_at":\d{13}),"due_at":\d{13}')
STEP_SEC = 300
# A time this long before a step still counts as that step. The rest of the step is the longest duration of a scenario.
EARLY_SEC = 30
# Times further away are the fixed ones that scenarios choose.
NEAR_SEC = 400 * 86_400
# Error messages quote it.
EXAMPLE_TIME = "2026-12-01T09:30:00Z"


class Transcript:
    def __init__(self) -> None:
        self.lines: list[str] = []
        self.names: dict[str, str] = {}
        self.numbers: dict[str, dict[str, int]] = {kind: {} for kind in NUMBERED}
        self.started = time.time()

    def name(self, value: str, name: str) -> None:
        """Shows a value that differs between runs, such as an address, by its name."""
        self.names[value] = f"<{name}>"

    def add(self, text: str) -> None:
        self.lines.append(self.normalised(text, numbers_new=True))

    def add_unordered(self, texts: Iterable[str]) -> None:
        """Adds texts whose order is arbitrary. Those that differ only in new ids come in the order of these ids."""

        def order(text: str) -> tuple[str, list[str]]:
            padded = re.sub(r"<id(\d+)>", lambda id: f"<id{id[1]:0>4}>", self.normalised(text, numbers_new=False))
            return padded, NUMBERED["id"].findall(text)

        for text in sorted(texts, key=order):
            self.add(text)

    def length(self, text: str) -> int:
        return len(self.normalised(text, numbers_new=False))

    def text(self) -> str:
        return "\n".join(self.lines).strip() + "\n"

    def normalised(self, text: str, *, numbers_new: bool) -> str:
        for value, name in self.names.items():
            text = text.replace(value, name)
        for kind, pattern in NUMBERED.items():
            numbers = self.numbers[kind]
            for value in pattern.findall(text):
                if numbers_new:
                    numbers.setdefault(value, len(numbers) + 1)
                text = text.replace(value, f"<{kind}{numbers.get(value, '')}>")
        text = LATE_END.sub(r"\1", text)
        text = DURATION.sub(lambda found: found[1] + ("<float>" if found[2] else "<integer>"), text)
        text = RFC_3339.sub(lambda at: self._time(at[0], datetime.datetime.fromisoformat(at[0]).timestamp(), ""), text)
        return UNIX_TIME.sub(lambda at: self._time(at[0], int(at[0][:10]), " ms" if at[1] else " s"), text)

    def _time(self, text: str, unix_sec: float, unit: str) -> str:
        if abs(unix_sec - self.started) > NEAR_SEC or text == EXAMPLE_TIME:
            return text
        minutes = int((unix_sec - self.started + EARLY_SEC) // STEP_SEC) * STEP_SEC // 60
        offset = "" if minutes == 0 else f"{minutes:+}min" if minutes % 60 else f"{minutes // 60:+}h"
        return f"<now{offset}{unit}>"
