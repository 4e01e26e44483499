"""Connections to gateways, and the rules for retrying a request."""

from __future__ import annotations

import contextlib
import dataclasses
import http.client
import json
import os
import random
import re
import select
import socket
import ssl
import threading
import time
import types
import urllib.parse
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, TypeAlias, TypeVar

from . import _errors, _proxy
from ._errors import Error, OutcomeUnknown, Unavailable

T = TypeVar("T")
Progress: TypeAlias = Callable[[int, int], object]
Response: TypeAlias = http.client.HTTPResponse

BROKEN = (OSError, http.client.HTTPException)
TIMEOUT_MAX = 600  # seconds; the store remembers an idempotency key for 900
REQUEST_SECONDS_MAX = 60  # the gateway's limit
CONNECT_SECONDS = 3
LOAD_SECONDS_MAX = 2 * 600  # twice the largest load_timeout_ms
LOADS_CODE = re.compile(r"PUT /v1/graphs/.+|PUT /v1/lambdas/.+/config|POST /v1/lambdas(/.+/rollback)?")
IDLE_MAX = 32
PIECE_BYTES = 1 << 20
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
# The gateway gives these without looking at the idempotency key, so they say nothing about an earlier attempt.
_INCONCLUSIVE = (_errors.Unauthenticated, _errors.Forbidden, _errors.StorageFull)


class Cancelled(BaseException):
    """Ends a call on another thread whose result is no longer wanted."""


class Cancellation:
    """Lets one thread interrupt the requests that another makes inside `with cancellation:`."""

    _active = threading.local()

    def __init__(self) -> None:
        self._lock, self._event = threading.Lock(), threading.Event()
        self._socket: socket.socket | None = None

    @classmethod
    def current(cls) -> Cancellation:
        return cls.active() or cls()

    @classmethod
    def active(cls) -> Cancellation | None:
        return getattr(cls._active, "value", None)

    def __enter__(self) -> None:
        self._active.value = self

    def __exit__(self, *_: object) -> None:
        self._active.value = None

    def cancel(self) -> None:
        with self._lock, contextlib.suppress(OSError):
            self._event.set()
            if self._socket is not None:
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # below TLS, whose state the other thread uses

    def sleep(self, seconds: float) -> None:
        if self._event.wait(seconds):
            raise Cancelled

    def guard(self, connection: socket.socket | None) -> None:
        with self._lock:
            self._socket = connection
        if connection is not None:
            self.sleep(0)


@dataclasses.dataclass
class Request:
    method: str
    path: str
    query: Mapping[str, object] = dataclasses.field(default_factory=dict)
    headers: Mapping[str, str] = dataclasses.field(default_factory=dict)
    body: bytes | None = None
    progress: Progress | None = None
    writes: bool = False
    seconds: float | None = None
    """Replaces the client's timeout."""
    work_seconds: float = 0
    """For a request whose timeout the gateway applies to each of many steps."""

    @property
    def loads_code(self) -> bool:
        return LOADS_CODE.fullmatch(f"{self.method} {self.path.partition('?')[0]}") is not None

    @property
    def extra_seconds(self) -> float:
        """How much longer than its timeout the gateway may take. It allows for the time that a lambda may load."""
        return LOAD_SECONDS_MAX if self.loads_code else 1

    @property
    def target(self) -> str:
        given = {name: str(value).lower() if isinstance(value, bool) else value for name, value in self.query.items() if value is not None}
        return self.path + ("?" + urllib.parse.urlencode(given, doseq=True, safe="/,:", quote_via=urllib.parse.quote) if given else "")


def path(route: str, name: str) -> str:
    """Refuses a key such as a/../b. The gateway would too, but a proxy may first turn it into another key or route."""
    if not isinstance(name, str):
        raise TypeError(f"a key or name must be a str, not {name!r}")
    if not name:
        raise _errors.Invalid("a key or name must not be empty")
    if "//" in name or {".", ".."} & {*name.split("/")}:
        raise _errors.Invalid(f'{name}: the key is malformed: it has an empty, "." or ".." segment', status=400)
    return f"/v1/{route}/{urllib.parse.quote(name, safe='')}"


class _Response(http.client.HTTPResponse):
    def __init__(self, sock: socket.socket, *arguments: Any, **options: Any) -> None:
        super().__init__(sock, *arguments, **options)
        self.fp.close()  # streams come in small chunks, and with its buffer each would cost a system call
        self.fp = sock.makefile("rb", 256 << 10)  # type: ignore[assignment]

    def begin(self) -> None:
        """http.client takes the end of a connection for the end of the headers, and would return an empty body."""
        file = self.fp

        def readline(limit: int) -> bytes:
            line = file.readline(limit)
            if not line.endswith(b"\n"):
                raise http.client.RemoteDisconnected("it ended before the response")
            return line

        self.fp = types.SimpleNamespace(readline=readline, close=file.close)  # type: ignore[assignment]
        try:
            super().begin()
        finally:
            self.fp = file


class _Local(BaseException):
    """Carries an exception of the user's callback or file past the handlers of network errors."""


def locally(function: Callable[..., object], *arguments: object) -> None:
    try:
        function(*arguments)
    except Exception as error:
        raise _Local from error


def report(progress: Progress | None, done: int, total: int) -> None:
    if progress is not None:
        locally(progress, done, total)


def read_body(response: Response) -> bytes:
    return response.read()


def read_json(response: Response) -> Any:
    body = response.read()
    try:
        return json.loads(body)
    except ValueError:
        raise Error(f"expected JSON from a Sluice gateway, but got {body[:80]!r}", status=response.status) from None


def _refusal(request: Request, response: Response) -> Error:
    error = _errors.from_response(response.status, response.read())
    if request.method == "HEAD" and response.status == 404:  # which has no body to say more
        kind = _errors.Deleted if "Sluice-Version" in response.headers else _errors.NotFound
        error = kind(kind.code.replace("_", " "), status=404)
    if error.status == 400 and error.detail.startswith("the query parameter") and "is not known here" in error.detail:
        error.args = (f"{error.detail}; if the gateway's release is before this package's, upgrade it",)
    # The gateway's messages do not repeat the key or name.
    if isinstance(error, LookupError | _errors.ConditionFailed) and (name := "".join(request.path.split("/")[3:4])):
        error.args = (f"{urllib.parse.unquote(name)}: {error.detail}",)
    return error


def _parse_url(url: str) -> urllib.parse.SplitResult:
    url = url.strip()
    parts = urllib.parse.urlsplit(url if "://" in url else "http://" + url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or parts.query or parts.username:
        raise ValueError("a gateway's URL must look like http://HOST:PORT or https://HOST:PORT, without a user or a query")
    return parts


class Attempts:
    """Paces the attempts of one call, and decides when it has failed."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self.restart()

    def restart(self) -> None:
        """After progress."""
        self._deadline, self._pause = time.monotonic() + self._seconds, 0.02

    @property
    def left(self) -> float:
        return self._deadline - time.monotonic()

    def wait(self, *, forever: bool = False) -> bool:
        """False if there is no time for another attempt."""
        pause = self._pause * random.uniform(0.5, 1)
        self._pause = min(2 * self._pause, 1)
        if pause >= self.left and not forever:
            return False
        Cancellation.current().sleep(pause)
        return True


class Transport:
    def __init__(self, urls: Sequence[str], token: str | None, ca: str | os.PathLike[str] | None, timeout: float) -> None:
        self._idle: list[tuple[int, http.client.HTTPConnection]] = []
        self._lock = threading.Lock()
        if not 0 < timeout <= TIMEOUT_MAX:
            raise ValueError(f"timeout must be above 0 and at most {TIMEOUT_MAX} seconds, not {timeout}")
        if not urls:
            raise ValueError("a client needs the URL of at least one gateway")
        self._identity, self._given = os.urandom(16), (tuple(urls), token, os.path.abspath(ca) if ca else None)
        token, ca = os.environ.get("SLUICE_TOKEN") if token is None else token, ca or os.environ.get("SLUICE_CA") or None
        token = token and token.removeprefix("\ufeff").strip()
        if token and not (token.isascii() and token.isprintable()):
            raise ValueError("a token must be one line of printable ASCII")
        self.timeout, self._gateways = timeout, [_parse_url(url) for url in urls]
        self._proxies = [_proxy.for_gateway(each) for each in self._gateways]
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._tls = ssl.create_default_context(cafile=ca) if any(each.scheme == "https" for each in self._gateways) else None
        self._current, self._process = 0, os.getpid()
        self._seen = ""  # the latest Sluice-Time; these texts sort like their times

    def close(self) -> None:
        with self._lock:
            idle, self._idle = self._idle, []
        for _, connection in idle:
            connection.close()

    __del__ = close

    def __reduce__(self) -> tuple[Any, ...]:
        """Credentials from the environment stay out of the pickle."""
        return _unpickle, (self._identity, self._seen, *self._given, self.timeout)

    def _reuse(self, index: int) -> http.client.HTTPConnection | None:
        if self._process != os.getpid():  # a forked child, such as a data loader's worker, must not share sockets
            self._process, self._lock = os.getpid(), threading.Lock()
            self.close()
        with self._lock:
            while self._idle:
                gateway, connection = self._idle.pop()
                poller = select.poll()
                poller.register(connection.sock, select.POLLIN)
                if gateway == index and not poller.poll(0):  # readable means that the gateway has closed it
                    return connection
                connection.close()
        return None

    def _connect(self, index: int, seconds: float) -> http.client.HTTPConnection:
        url, seconds = self._gateways[index], min(seconds, CONNECT_SECONDS)
        proxy = self._proxies[index]
        address = proxy.address if proxy else url.netloc
        connection = (http.client.HTTPSConnection(address, timeout=seconds, context=self._tls) if url.scheme == "https"
                      else http.client.HTTPConnection(address, timeout=seconds))
        if proxy and url.scheme == "https":
            connection.set_tunnel(url.netloc, headers=proxy.headers)
        connection.response_class = _Response
        try:
            connection.connect()
        except BROKEN as error:
            connection.close()
            self._current = (index + 1) % len(self._gateways)
            if isinstance(error, ssl.SSLCertVerificationError):
                raise Error(f"{url.geturl()} is not trusted: {error.verify_message}; see the argument ca", code="untrusted") from None
            raise Unavailable(f"cannot connect to {url.geturl()}{f' through the proxy {address}' if proxy else ''}: {error}") from None
        return connection

    def _send(self, connection: http.client.HTTPConnection, index: int, request: Request, seconds: float) -> Response:
        headers = {**self._headers, "Sluice-Processing-Timeout": f"{max(round(seconds * 1000), 1)}ms", **request.headers}
        if self._seen:
            headers["Sluice-After"] = self._seen  # orders this client's writes across gateways
        body = memoryview(request.body or b"")
        if request.body is not None:
            headers["Content-Length"] = str(len(body))
        if request.path in ("/v1/pools/%2F", "/v1/quotas/%2F", "/v1/expectations/%2F"):  # a proxy may remove the %2F
            headers["Sluice-Root"] = "true"
        url, proxy = self._gateways[index], self._proxies[index]
        target = url.path.rstrip("/") + request.target
        if proxy and url.scheme == "http":
            target = f"http://{url.netloc}{target}"
            headers |= proxy.headers
        for name, value in headers.items():
            if _CONTROL.search(value):
                raise _errors.Invalid(f"a line feed or another control character cannot be sent in {name}")

        def pieces() -> Iterator[memoryview]:
            for start in range(0, len(body), PIECE_BYTES):
                yield body[start:start + PIECE_BYTES]
                report(request.progress, min(start + PIECE_BYTES, len(body)), len(body))

        # The gateway may refuse a body before it has read all of it, and its response then says why.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request(request.method, target, pieces() if body else None, headers)
        return connection.getresponse()

    @contextlib.contextmanager
    def attempt(self, request: Request, seconds: float) -> Iterator[Response]:
        """Yields a successful response. Raises an Error, or one of BROKEN if the request may have arrived."""
        index, cancellation = self._current, Cancellation.active()
        # With several gateways, one that hangs must not use up all the time.
        share = (request.seconds or self.timeout) / (1 if request.seconds else min(len(self._gateways), 2))
        seconds = max(min(seconds, share, REQUEST_SECONDS_MAX), 0.1)
        connection = self._reuse(index) or self._connect(index, seconds)
        if request.loads_code:  # the client's timeout still limits connecting and retrying
            seconds = REQUEST_SECONDS_MAX
        response, reusable = None, False
        try:
            connection.sock.settimeout(seconds + request.extra_seconds + request.work_seconds)
            if cancellation:
                cancellation.guard(connection.sock)
            response = self._send(connection, index, request, seconds)
            if _proxy.is_from_stranger(request.path, response) or _proxy.is_unmarked(response):
                raise Unavailable(f"the response of {self._gateways[index].geturl()} (HTTP status {response.status}) is not from a Sluice gateway, "
                                  "but from another server, such as a proxy or a captive portal (a gateway must be of 0.7.0 or later)", code="not_a_gateway")
            if warning := response.headers.get("Sluice-Warning"):
                _errors.warn(warning)
            if response.status >= 300:
                error = _refusal(request, response)
                reusable = response.status < 500 and response.status != 413
                raise error
            self._seen = max(self._seen, response.headers.get("Sluice-Time", ""))
            yield response
            reusable = response.isclosed()
        except BROKEN:
            self._current = (index + 1) % len(self._gateways)
            raise
        finally:
            if cancellation:
                cancellation.guard(None)
            with self._lock:
                if reusable and connection.sock is not None and len(self._idle) < IDLE_MAX:
                    self._idle.append((index, connection))
                else:
                    connection.close()
                    if response is not None:
                        response.close()

    def call(self, request: Request, read: Callable[[Response], T]) -> T:
        """Retries until the timeout. A write that may have arrived is sent again only with an idempotency key."""
        attempts, uncertain = Attempts(request.seconds or self.timeout), False
        key = request.headers.get("Idempotency-Key")
        while True:
            try:
                with self.attempt(request, attempts.left) as response:
                    return read(response)
            except _Local as local:
                raise local.__cause__ or local from None
            except Error as error:
                failure = error
                uncertain |= request.writes and (error.status in (500, 502, 504) or error.code in ("outcome_unknown", "http_503", "not_a_gateway"))
                if not isinstance(error, Unavailable) and not (uncertain and (isinstance(error, _INCONCLUSIVE) or error.status == 500)):
                    raise
            except BROKEN as error:
                failure, uncertain = broken(error), request.writes
            if not isinstance(failure, Unavailable) or (uncertain and key is None) or not attempts.wait():
                break
        if not uncertain:
            raise failure
        unknown = OutcomeUnknown(f"{request.method} {urllib.parse.unquote(request.path)} may have been applied: {failure}", status=failure.status)
        unknown.idempotency_key = key
        raise unknown from failure


_unpickled: weakref.WeakValueDictionary[bytes, Transport] = weakref.WeakValueDictionary()


def _unpickle(identity: bytes, seen: str, *arguments: Any) -> Transport:
    """A worker's copies of one client share their connections, however many tasks bring one."""
    transport = _unpickled.get(identity) or _unpickled.setdefault(identity, Transport(*arguments))
    transport._identity, transport._seen = identity, max(transport._seen, seen)
    return transport


def broken(error: BaseException) -> Unavailable:
    return Unavailable(f"the connection to the gateway failed: {str(error) or type(error).__name__}")
