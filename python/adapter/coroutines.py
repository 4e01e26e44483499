"""Runs the coroutines of `async def` handlers, each in an event loop of its own on the thread of its run."""

import asyncio
import os
from collections.abc import Awaitable
from typing import Any

from _sluice_lambda import _time_left  # type: ignore[import-not-found]

# How long the cancelled tasks of a failed run may take to clean up.
CLEANUP_SECONDS = 0.2


class _PipeEnd:
    """The part of a socket that an event loop uses to wake itself."""

    def __init__(self, fd: int) -> None:
        self._file = open(fd, "r+b", buffering=0)  # closes itself, and refuses to be used afterwards

    def fileno(self) -> int:
        return self._file.fileno()

    def close(self) -> None:
        self._file.close()

    def recv(self, size: int) -> bytes:
        return self._file.read(size) or b""

    def send(self, data: bytes) -> None:
        try:
            self._file.write(data)
        except ValueError as error:  # another thread has closed the loop
            raise OSError(error) from None


class _Loop(asyncio.SelectorEventLoop):
    """Wakes itself through a pipe, because the sandbox allows no sockets."""

    def _make_self_pipe(self) -> None:
        loop: Any = self
        loop._ssock, loop._csock = map(_PipeEnd, os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC))
        loop._internal_fds += 1
        loop._add_reader(loop._ssock.fileno(), loop._read_from_self)


class _Policy(asyncio.DefaultEventLoopPolicy):
    """Gives the same loop to lambdas that call asyncio.run themselves."""

    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        return _Loop()


async def _with_its_tasks(awaitable: Awaitable[object]) -> object:
    result = await awaitable
    # The effects of a task that nobody awaits belong to the run too.
    while tasks := asyncio.all_tasks() - {asyncio.current_task()}:
        await asyncio.wait(tasks)
        del tasks  # a task reports an exception that was never retrieved when it is freed
    await asyncio.get_running_loop().shutdown_asyncgens()
    return result


def _cancel_all(loop: asyncio.AbstractEventLoop) -> None:
    tasks = asyncio.all_tasks(loop)
    for task in tasks:
        task.cancel()
    if tasks:
        loop.run_until_complete(asyncio.wait(tasks, timeout=CLEANUP_SECONDS))


def run(awaitable: Awaitable[object], seconds: float, deadline: type[BaseException]) -> object:
    """Returns the result once all tasks have ended. Raises `deadline` after `seconds`; 0 means no limit."""
    loop = _Loop()
    unhandled: list[BaseException] = []
    timer: asyncio.TimerHandle | None = None

    def note(loop: asyncio.AbstractEventLoop, report: dict[str, Any]) -> None:
        if "exception" in report and not loop.is_closed():
            unhandled.append(report["exception"])
        else:
            loop.default_exception_handler(report)

    def stop(_: object) -> None:
        loop.stop()

    def expire() -> None:
        nonlocal timer
        if left := _time_left():  # loading a resource has moved the deadline
            timer = loop.call_later(left, expire)
        else:
            loop.stop()

    loop.set_exception_handler(note)
    try:
        main = loop.create_task(_with_its_tasks(awaitable))
        # A loop that waits executes no Python, so the exception that ends other late runs would not reach it.
        timer = loop.call_later(seconds, expire) if seconds else None
        main.add_done_callback(stop)
        loop.run_forever()
        main.remove_done_callback(stop)
        if timer is not None:
            timer.cancel()
        if not main.done():
            raise deadline
        result = main.result()
        if unhandled:
            raise unhandled[0]
        return result
    finally:
        try:
            _cancel_all(loop)
        finally:
            loop.close()


asyncio.set_event_loop_policy(_Policy())
