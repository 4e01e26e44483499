"""The asyncio client. Its methods are derived from those of the blocking client, which it runs on threads."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import os
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypeVar

from ._client import Client
from ._http import Cancellation
from ._objects import Object
from ._watch import Watch

if TYPE_CHECKING:
    from typing_extensions import Self

P = ParamSpec("P")
T = TypeVar("T")


def _coroutine(method: Callable[Concatenate[Client, P], T]) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]:
    async def call(self: AsyncClient, /, *arguments: P.args, **options: P.kwargs) -> T:
        return await self.run(lambda: method(self.blocking, *arguments, **options))

    functools.update_wrapper(call, method)
    return call


def _iterator(method: Callable[Concatenate[Client, P], Iterator[T]]) -> Callable[Concatenate[AsyncClient, P], AsyncIterator[T]]:
    async def call(self: AsyncClient, /, *arguments: P.args, **options: P.kwargs) -> AsyncIterator[T]:
        items = method(self.blocking, *arguments, **options)
        while step := await self.run(lambda: list(itertools.islice(items, 1))):
            yield step[0]

    functools.update_wrapper(call, method)
    return call


def _watching(method: Callable[Concatenate[Client, P], Watch]) -> Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, AsyncWatch]]:
    async def call(self: AsyncClient, /, *arguments: P.args, **options: P.kwargs) -> AsyncWatch:
        return AsyncWatch(await self.run(lambda: method(self.blocking, *arguments, **options)))

    functools.update_wrapper(call, method)
    return call


class AsyncWatch:
    """An asynchronous iterator over changes. Cancelling a wait loses none."""

    def __init__(self, watch: Watch) -> None:
        self._watch = watch
        changed = self._changed = asyncio.Event()
        loop = asyncio.get_running_loop()

        def notify() -> None:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(changed.set)

        watch._reader.notify = notify

    @property
    def cursor(self) -> str | None:
        """Where another watch continues after the last change that this one has returned."""
        return self._watch.cursor

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Object:
        await asyncio.sleep(0)  # a busy watch must not starve other tasks
        while True:
            self._changed.clear()
            if (change := self._watch.poll()) is not None:
                return change
            if self._watch.closed:
                raise StopAsyncIteration
            await self._changed.wait()

    async def close(self) -> None:
        self._watch.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncClient:
    """`Client` for asyncio. Up to `threads` calls run at a time, and progress callbacks run on those threads."""

    def __init__(self, url: str | Sequence[str] | None = None, *, token: str | None = None,
                 ca: str | os.PathLike[str] | None = None, timeout: float | timedelta = 10, threads: int = 32) -> None:
        self.blocking = Client(url, token=token, ca=ca, timeout=timeout)
        self._threads, self._thread_count = ThreadPoolExecutor(threads, "sluice"), threads
        # These only describe a read. Evaluate their results with `run`.
        self.tensor, self.query = self.blocking.tensor, self.blocking.query

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_threads": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, _threads=ThreadPoolExecutor(state["_thread_count"], "sluice"))

    async def run(self, function: Callable[[], T]) -> T:
        """Calls a function that blocks on the store, such as `clip.numpy` or `query.to_list`, on one of the threads."""
        cancellation = Cancellation()

        def work() -> T:
            with cancellation:
                return function()

        try:
            return await asyncio.get_running_loop().run_in_executor(self._threads, work)
        except asyncio.CancelledError:
            cancellation.cancel()
            raise

    async def close(self) -> None:
        self._threads.shutdown(wait=False)
        self.blocking.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    put = _coroutine(Client.put)
    copy = _coroutine(Client.copy)
    patch = _coroutine(Client.patch)
    delete = _coroutine(Client.delete)
    delete_prefix = _coroutine(Client.delete_prefix)
    purge = _coroutine(Client.purge)
    trigger = _coroutine(Client.trigger)
    call = _coroutine(Client.call)
    batch = _coroutine(Client.batch)
    put_many = _coroutine(Client.put_many)
    label = _coroutine(Client.label)
    withdraw = _coroutine(Client.withdraw)
    get = _coroutine(Client.get)
    download = _coroutine(Client.download)
    picture = _coroutine(Client.picture)
    clip = _coroutine(Client.clip)
    head = _coroutine(Client.head)
    list = _coroutine(Client.list)
    snapshot = _coroutine(Client.snapshot)
    history = _iterator(Client.history)
    watch = _watching(Client.watch)
    request = _coroutine(Client.request)
    put_pool = _coroutine(Client.put_pool)
    set_pool = _coroutine(Client.set_pool)
    put_quota = _coroutine(Client.put_quota)
    get_quota = _coroutine(Client.get_quota)
    list_quotas = _coroutine(Client.list_quotas)
    delete_quota = _coroutine(Client.delete_quota)
    list_alerts = _coroutine(Client.list_alerts)
    mark_alert = _coroutine(Client.mark_alert)
    marks = _coroutine(Client.marks)
    put_rule = _coroutine(Client.put_rule)
    list_rules = _coroutine(Client.list_rules)
    delete_rule = _coroutine(Client.delete_rule)
    put_expectation = _coroutine(Client.put_expectation)
    get_expectation = _coroutine(Client.get_expectation)
    list_expectations = _coroutine(Client.list_expectations)
    delete_expectation = _coroutine(Client.delete_expectation)
    heartbeat = _coroutine(Client.heartbeat)
    report_progress = _coroutine(Client.report_progress)
    list_progress = _coroutine(Client.list_progress)
    list_inputs = _coroutine(Client.list_inputs)
    dismiss_input = _coroutine(Client.dismiss_input)
    put_lambda = _coroutine(Client.put_lambda)
    get_lambda = _coroutine(Client.get_lambda)
    list_lambdas = _coroutine(Client.list_lambdas)
    configure_lambda = _coroutine(Client.configure_lambda)
    set_lambda = _coroutine(Client.set_lambda)
    control_lambda = _coroutine(Client.control_lambda)
    delete_lambda = _coroutine(Client.delete_lambda)
    cause = _coroutine(Client.cause)
    create_token = _coroutine(Client.create_token)
    list_tokens = _coroutine(Client.list_tokens)
    expire_token = _coroutine(Client.expire_token)
    revoke_token = _coroutine(Client.revoke_token)
    create_ticket = _coroutine(Client.create_ticket)
