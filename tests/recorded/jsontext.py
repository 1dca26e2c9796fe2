"""JSON that keeps what a parser would lose: the digits of numbers, and the order of keys in users' own values."""

import json
from collections.abc import Callable
from typing import Any

# A longer value is broken into lines.
WIDTH = 200
# The fields that hold users' own JSON. Elsewhere the order of keys has no meaning.
USER_FIELDS = {"payload", "input", "result", "document", "template"}


class Raw(str):
    """JSON text that is written as it is."""


# What a round trip through floats, maps or other escapes would change.
AWKWARD = Raw(r'{"z":1.10, "a":[123456789012345678901234567890,1e3,-0.0,2.0],"m":{"y":null,"b":"\u00e9 é <&>"}}')


def compact(value: Any) -> str:
    if isinstance(value, Raw):
        return value
    if isinstance(value, dict):
        return "{" + ",".join(f"{compact(key)}:{compact(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(compact, value)) + "]"
    return json.dumps(value, ensure_ascii=False)


def canonical(text: str) -> Any:
    """Parses a response. Numbers keep their text, and keys are sorted except in users' values."""

    def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        assert len(dict(pairs)) == len(pairs), f"a key occurs twice: {text}"
        return dict(pairs)

    def ordered(value: Any) -> Any:
        if isinstance(value, dict):
            return {key: value[key] if key in USER_FIELDS else ordered(value[key]) for key in sorted(value)}
        return list(map(ordered, value)) if isinstance(value, list) else value

    return ordered(json.loads(text, parse_int=Raw, parse_float=Raw, object_pairs_hook=unique))


def readable(value: Any, length: Callable[[str], int], indent: str = "") -> str:
    """Breaks long values with nested ones into lines. `length` must not depend on what differs between runs."""
    text = compact(value)
    children = list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []
    if not any(isinstance(child, dict | list) and child for child in children) or length(text) < WIDTH:
        return text
    inner = indent + "  "
    if isinstance(value, list):
        return "[\n" + ",\n".join(inner + readable(item, length, inner) for item in value) + "]"
    fields = (f"{compact(key)}:{readable(item, length, inner)}" for key, item in value.items())
    return "{" + f",\n{inner}".join(fields) + "}"
