"""Results that can be awaited, or used in `async with` directly."""

from collections.abc import AsyncIterator, Coroutine, Generator
from contextlib import AbstractAsyncContextManager
from typing import Any, TypeVar

from ._async_handles import AsyncWatch
from ._watch import Feed

T = TypeVar("T")
C = TypeVar("C", bound=AbstractAsyncContextManager[Any])


class Opening(Coroutine[Any, Any, C]):
    """Makes `async with kv.lock(…)` short for `async with await kv.lock(…)`. `create_task` accepts it too."""

    def __init__(self, work: Coroutine[Any, Any, C]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, None, C]:
        return self._work.__await__()

    def send(self, value: Any, /) -> Any:
        return self._work.send(value)

    def throw(self, *error: Any) -> Any:
        return self._work.throw(*error)

    def close(self) -> None:
        self._work.close()

    async def __aenter__(self) -> C:
        self._opened = await self._work
        await self._opened.__aenter__()
        return self._opened

    async def __aexit__(self, *error: Any) -> None:
        await self._opened.__aexit__(*error)


class OpeningWatch(Opening[AsyncWatch[T]]):
    """Also allows `async for … in kv.watch(…)`."""

    def __init__(self, feed: Feed[T]) -> None:
        async def begin() -> AsyncWatch[T]:
            return AsyncWatch(await feed.begin())

        super().__init__(begin())

    async def __aiter__(self) -> AsyncIterator[T]:
        async with self as watch:
            async for item in watch:
                yield item
