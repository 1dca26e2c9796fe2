"""Addresses and API key, from arguments or from the variables that the `dronedispatch` commands read."""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote, urlsplit

File = str | os.PathLike[str]

DEFAULT_PORT_BASE = 8000
MAX_PORT_BASE = 64000
# One year. Larger timeouts overflow the system's timers.
MAX_TIMEOUT_SEC = 365 * 86400.0


@dataclass(frozen=True)
class Address:
    """One server. `path` is a prefix such as that of a reverse proxy, without a trailing slash."""

    scheme: str
    host: str
    port: int
    path: str
    key: str | None = field(repr=False)

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{self.scheme}://{host}:{self.port}{self.path}"


def variable(name: str) -> str | None:
    """An environment variable; an empty one counts as unset."""
    return os.environ.get(name, "").strip() or None


def seconds(name: str, value: float, *, least: float = 0.001, most: float = MAX_TIMEOUT_SEC) -> float:
    """Checks a duration."""
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise TypeError(f"{name}: got {value!r}; expected a number of seconds")
    if not least <= value <= most:
        raise ValueError(f"{name}: got {value!r}; expected {least:g} to {most:.0f} seconds")
    return value


def addresses(urls: str | Sequence[str] | None, variables: Sequence[str], port_offset: int) -> list[Address]:
    """The servers in `urls`, else those in the first of `variables` that is set, else the one on this machine."""
    source = "urls"
    if urls is None:
        source = next((name for name in variables if variable(name)), source)
        urls = variable(source) if source in variables else None
    if urls is None:
        urls = f"http://127.0.0.1:{_port_base() + port_offset}"
    texts = [text.strip() for text in (urls.split(",") if isinstance(urls, str) else urls) if text.strip()]
    if not texts:
        raise ValueError(f"{source}: got no URL; expected one or more http://host:port")
    return [_address(source, text) for text in texts]


def _port_base() -> int:
    text = variable("PORT_BASE") or str(DEFAULT_PORT_BASE)
    if not text.isdecimal() or not 1 <= int(text) <= MAX_PORT_BASE:
        raise ValueError(f"PORT_BASE: got {text!r}; expected 1 to {MAX_PORT_BASE}")
    return int(text)


def _address(source: str, text: str) -> Address:
    shown = re.sub(r"(?s)^(\w+://)?.*@", r"\1…@", text).partition("?")[0]
    invalid = ValueError(f"{source}: got {shown!r}; expected http://host:port or https://host:port, without a query")
    try:
        url = urlsplit(text)
        port = url.port
    except ValueError:
        raise invalid from None
    if url.scheme not in ("http", "https") or not url.hostname or url.query or url.fragment or re.search(r"\s", text):
        raise invalid
    if url.username and not url.password:
        raise ValueError(f"{source}: got {shown!r}, a user without a key; expected http://key:KEY@host:port")
    key = _checked_key(source, unquote(url.password)) if url.password else None
    if port is None:
        port = 443 if url.scheme == "https" else 80
    return Address(url.scheme, url.hostname, port, url.path.rstrip("/"), key)


def api_key(key: str | None) -> str | None:
    """`key`, else `API_KEY` or the content of `API_KEY_FILE`. An empty `key` means none, whatever the variables say."""
    if key is not None:
        return _checked_key("key", key) if key else None
    text, file = variable("API_KEY"), variable("API_KEY_FILE")
    if text and file:
        raise ValueError("API_KEY and API_KEY_FILE are both set; expected one of them")
    if file:
        try:
            return _checked_key("API_KEY_FILE", Path(file).read_text(errors="replace"))
        except OSError as error:
            raise ValueError(f"API_KEY_FILE: cannot read {file!r}: {error.strerror}") from None
    return _checked_key("API_KEY", text) if text else None


def _checked_key(source: str, key: str) -> str:
    # The HTTP library would quote an invalid header in its own error.
    if not re.fullmatch(r"[!-~]+", key.strip()):
        raise ValueError(f"{source}: the key is empty or has invalid characters; expected ASCII without spaces")
    return key.strip()
