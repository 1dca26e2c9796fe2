"""`AsyncKV` behind the interface of `KV`, so that the same tests cover both. Its event loop runs in a thread."""

import asyncio
import contextlib
import inspect
import queue
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any, Self

from dronedispatch import AsyncKV, AsyncLock, AsyncRegistration


class Blocking:
    """A client, or a lease or iterator that it has returned."""

    def __init__(self, inner: Any, loop: asyncio.AbstractEventLoop) -> None:
        self._inner = inner
        self._loop = loop

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._inner, "aclose" if name == "close" else name)

        async def call(*args: Any, **kwargs: Any) -> Any:
            result = member(*args, **kwargs)
            if inspect.isawaitable(result):
                result = await result
            is_handle = isinstance(result, AsyncKV | AsyncLock | AsyncRegistration | AsyncIterator)
            return Blocking(result, self._loop) if is_handle else result

        if not callable(member):
            return member
        return lambda *args, **kwargs: asyncio.run_coroutine_threadsafe(call(*args, **kwargs), self._loop).result()

    def __enter__(self) -> Any:
        return self.__aenter__()

    def __exit__(self, *error: object) -> None:
        self.__aexit__(*error)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Any:
        try:
            return self.__anext__()
        except StopAsyncIteration:
            raise StopIteration from None

    def __repr__(self) -> str:
        return repr(self._inner).removeprefix("Async")


@contextlib.contextmanager
def blocking_clients() -> Iterator[Callable[..., Blocking]]:
    """Yields a replacement for the class `KV`."""
    loops: queue.Queue[asyncio.AbstractEventLoop] = queue.Queue()
    clients: list[Blocking] = []
    stop = asyncio.Event()

    async def serve() -> None:
        loops.put(asyncio.get_running_loop())
        await stop.wait()

    def client(*args: Any, **kwargs: Any) -> Blocking:
        clients.append(Blocking(AsyncKV(*args, **kwargs), loop))
        return clients[-1]

    thread = threading.Thread(target=asyncio.run, args=(serve(),), daemon=True)
    thread.start()
    loop = loops.get()
    try:
        yield client
    finally:
        for each in clients:
            each.close()
        loop.call_soon_threadsafe(stop.set)
        thread.join()
