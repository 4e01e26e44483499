"""Runs the coroutines of `async def` handlers.

A connection belongs to the event loop that opened it, so each lambda has one loop for as long as it is loaded. A context
and a deadline belong to the thread of their run, so concurrent runs take turns: one thread drives the loop until the next
callback is another run's, and then hands the loop to that run's thread. Between runs, the loop is paused.
"""

from __future__ import annotations

import asyncio
import collections
import contextvars
import os
import queue
import threading
import time
import weakref
from collections.abc import Awaitable
from typing import Any

from sluice_lambda._host import Deadline, _extend_deadline, _time_left

# How long the cancelled tasks of a failed run may take to clean up.
CLEANUP_SECONDS = 0.2
# How often a thread that waits for its turn checks whether the loop is blocked. Deadline reaches it only then.
WAKE_SECONDS = 0.01

_owner: contextvars.ContextVar[_Run | None] = contextvars.ContextVar("sluice_run", default=None)
_loops: dict[object, _SharedLoop] = {}
_loops_lock = threading.Lock()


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
        if not hasattr(os, "pipe2"):  # a local run on macOS
            return super()._make_self_pipe()  # type: ignore[misc]
        loop._ssock, loop._csock = map(_PipeEnd, os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC))
        loop._internal_fds += 1
        loop._add_reader(loop._ssock.fileno(), loop._read_from_self)


def install_policy() -> None:
    """Gives such a loop to lambdas that call asyncio.run themselves."""
    class Policy(asyncio.DefaultEventLoopPolicy):
        def new_event_loop(self) -> asyncio.AbstractEventLoop:
            return _Loop()

    asyncio.set_event_loop_policy(Policy())


class _Run:
    def __init__(self) -> None:
        # A task reports an exception that was never retrieved when it is freed, so these references are weak.
        self.tasks: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.unhandled: list[BaseException] = []
        self.wakes: queue.SimpleQueue[None] = queue.SimpleQueue()

    def pending(self) -> list[asyncio.Task[Any]]:
        return [task for task in self.tasks if not task.done() and task is not asyncio.current_task()]

    async def complete(self, awaitable: Awaitable[object]) -> object:
        result = await awaitable
        # The effects of a task that nobody awaits belong to the run too.
        while True:
            await asyncio.sleep(0)  # an abandoned asynchronous generator starts a task that closes it
            if not self.pending():
                return result
            await asyncio.wait(self.pending())

    async def cancel(self) -> None:
        if tasks := self.pending():
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)


class _ReadyQueue(collections.deque):  # type: ignore[type-arg]
    """The loop's callbacks. At one that belongs to another thread, it stops the loop and keeps their order."""

    def __init__(self, loop: _SharedLoop) -> None:
        super().__init__()
        self._loop, self._nothing = loop, asyncio.Handle(int, (), loop)
        self._nothing.cancel()

    def popleft(self) -> Any:
        owner = self[0]._context.get(_owner)
        if owner is self._loop.driver or owner not in self._loop.runs:
            self._loop.callback_began = time.monotonic_ns()
            return super().popleft()
        self._loop.successor = owner
        self._loop.stop()
        return self._nothing


class _SharedLoop(_Loop):
    def __init__(self) -> None:
        super().__init__()
        self._ready = _ReadyQueue(self)
        self._turns = threading.Lock()
        self.runs: list[_Run] = []
        self.driver: _Run | None = None
        self.successor: _Run | None = None
        self.callback_began = 0  # 0 while the loop waits for I/O

    def _run_once(self) -> None:
        self.callback_began = 0
        super()._run_once()  # type: ignore[misc]

    def call_soon(self, callback: Any, *arguments: Any, context: Any = None) -> asyncio.Handle:  # type: ignore[override]
        """Sees each new task, also one that a library creates without create_task."""
        task: Any = getattr(callback, "__self__", None)
        if isinstance(task, asyncio.Task) and not hasattr(task, "_sluice_run") and self.driver is not None:
            task._sluice_run = self.driver  # type: ignore[attr-defined]
            self.driver.tasks.add(task)
        return super().call_soon(callback, *arguments, context=context)

    def default_exception_handler(self, report: dict[str, Any]) -> None:
        """An error in what an earlier run left behind is only logged."""
        owner = getattr(report.get("future"), "_sluice_run", None) or getattr(report.get("handle"), "_context", {}).get(_owner) or _owner.get()
        if "exception" in report and owner is not None and owner in self.runs:
            owner.unhandled.append(report["exception"])
        elif not isinstance(report.get("exception"), Deadline):  # the run's own timer ends it
            super().default_exception_handler(report)

    def hand_over(self, run: _Run, *, leaves: bool = False) -> None:
        """Can be repeated after an interruption."""
        with self._turns:
            if leaves and run in self.runs:
                self.runs.remove(run)
            if self.driver is run:
                self._thread_id = None  # Deadline can interrupt the cleanup in run_forever
                self.driver = self.successor if self.successor in self.runs else self.runs[0] if self.runs else None
            if self.driver is not None and self.driver is not run:
                self.driver.wakes.put(None)

    def _drive_until(self, run: _Run, ended: list[object]) -> None:
        while not ended:
            with self._turns:
                self.driver = self.driver or run
            if self.driver is run:
                self.successor, self._thread_id = run, None
                asyncio._set_running_loop(None)
                self.run_forever()
                if not ended:
                    self.hand_over(run)
            else:
                self._wait_for_turn(run)

    def _wait_for_turn(self, run: _Run) -> None:
        """While another run blocks the loop, for example to load a model, this run's deadline moves."""
        since = time.monotonic_ns()
        try:
            run.wakes.get(timeout=WAKE_SECONDS)
        except queue.Empty:
            if began := self.callback_began:
                _extend_deadline(time.monotonic_ns() - max(began, since))

    def drive(self, run: _Run, coroutine: Any, seconds: float, *, extends: bool) -> asyncio.Task[Any]:
        """Runs the coroutine as a task until it ends, or for `seconds` unless that is 0."""
        tasks: list[asyncio.Task[Any]] = []
        timers: list[asyncio.TimerHandle] = []
        ended: list[object] = []

        def end(_: object = None) -> None:
            for timer in timers:
                timer.cancel()
            ended.append(True)
            self.stop()

        def expire() -> None:
            if extends and run in self.runs and (left := _time_left()):  # loading a resource has moved the deadline
                timers.append(self.call_later(left, expire))
            else:
                end()

        def start() -> None:
            tasks.append(self.create_task(coroutine))
            tasks[0].add_done_callback(end)
            # A loop that waits executes no Python, so the exception that ends other late runs would not reach it.
            if seconds:
                timers.append(self.call_later(seconds, expire))

        context = contextvars.copy_context()
        context.run(_owner.set, run)
        starting = self.call_soon_threadsafe(start, context=context)
        try:
            self._drive_until(run, ended)
            return tasks[0]
        finally:
            starting.cancel()
            if not tasks:
                coroutine.close()


def run(awaitable: Awaitable[object], seconds: float, lambda_key: object) -> object:
    """Returns the result once the run's tasks have ended. Raises Deadline after `seconds`; 0 means no limit."""
    with _loops_lock:
        loop = _loops.get(lambda_key) or _loops.setdefault(lambda_key, _SharedLoop())
    own, outer = _Run(), asyncio._get_running_loop()  # a test or a notebook can have a loop of its own
    try:
        try:
            loop.runs.append(own)
            main = loop.drive(own, own.complete(awaitable), seconds, extends=True)
            if not main.done():
                raise Deadline
            result = main.result()
            if own.unhandled:
                raise own.unhandled[0]
            return result
        except BaseException:
            try:
                loop.drive(own, own.cancel(), CLEANUP_SECONDS, extends=False)
            except Deadline:  # it can come just after the loop's own timer
                loop.drive(own, own.cancel(), CLEANUP_SECONDS, extends=False)
            raise
        finally:
            loop.hand_over(own, leaves=True)
    finally:
        loop.hand_over(own, leaves=True)  # Deadline can interrupt the first call, and then does not come for a second
        own.unhandled.clear()
        asyncio._set_running_loop(outer)


def close(lambda_key: object) -> None:
    loop = _loops.pop(lambda_key, None)
    if loop is not None and not loop.runs:
        loop.close()
