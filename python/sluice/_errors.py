"""The store's errors as exceptions."""

import json
import sys
import warnings

_first_warnings: dict[tuple[str, int, str], str] = {}


class Error(Exception):
    """`code` is stable and meant for programs. `status` is the HTTP status, or 0 if there was no response."""

    code = "internal"

    def __init__(self, detail: str, *, code: str | None = None, status: int = 0, version: int | None = None) -> None:
        super().__init__(detail)
        self.detail, self.status = detail, status
        self.code = code or self.code
        self.version = version
        """The version that caused the error, if one did."""


class InputWarning(UserWarning):
    """The gateway served a request, but perhaps not as intended: for example, a write was late."""


def add_note(error: BaseException, note: str) -> None:
    """BaseException.add_note, which Python 3.10 lacks. That release keeps the note but does not print it."""
    vars(error).setdefault("__notes__", []).append(note)


def warn(message: str, topic: str = "") -> None:
    """Attributes the warning to the caller of the package. It is shown once for each line and topic, although its text varies."""
    frame, level = sys._getframe(), 1
    while frame.f_back is not None and frame.f_globals.get("__name__", "").partition(".")[0] in ("sluice", "contextlib"):
        frame, level = frame.f_back, level + 1
    first = _first_warnings.setdefault((frame.f_code.co_filename, frame.f_lineno, topic), message)
    warnings.warn(first, InputWarning, stacklevel=level)


class Invalid(Error, ValueError):
    """The request is malformed, or not allowed for this kind of pool."""

    code = "invalid_argument"


class TooLarge(Invalid):
    """The request exceeds the limit that the message names."""

    code = "too_large"


class Unprocessable(Invalid):
    """A patch does not apply, a lambda does not load, or an idempotency key was used for another request."""

    code = "unprocessable"


class Unauthenticated(Error):
    """A valid token is required."""

    code = "unauthenticated"


class Forbidden(Error):
    """The token does not allow this."""

    code = "forbidden"


class NotFound(Error, LookupError):
    """There is no such object, version or lambda."""

    code = "not_found"


class Deleted(NotFound):
    """The object is deleted. Its older versions stay readable."""

    code = "deleted"


class Conflict(Error):
    """The request conflicts with the current state, as does a batch that spans shards."""

    code = "conflict"


class ConditionFailed(Error):
    """`if_match` or `if_absent` does not hold."""

    code = "condition_failed"


class Gone(Error, LookupError):
    """The version, time or cursor is no longer available."""

    code = "gone"


class Unavailable(Error, ConnectionError):
    """The store did not serve the request in time. Nothing was written."""

    code = "unavailable"


class Busy(Unavailable):
    """The store is overloaded, or a quota's request rate is exceeded. Nothing was written."""

    code = "busy"


class StorageFull(Error):
    """The disk, or the memory for volatile pools, is full."""

    code = "storage_full"


class QuotaExceeded(StorageFull):
    """The write would exceed the quota that the message names. Nothing was written."""

    code = "quota_exceeded"


class OutcomeUnknown(Error):
    """The write may have been applied. Repeating it with this `idempotency_key` within 15 minutes applies it once."""

    code = "outcome_unknown"
    idempotency_key: str | None = None


class CallFailed(Error):
    """A call's write was applied, but has no result. `lambda_name` is None unless the token may manage that lambda."""

    code = "unprocessable"
    reason: str = "failed"
    """One of failed, skipped, disabled, no_result, unknown, overloaded, gone and timeout."""
    lambda_name: str | None = None
    idempotency_key: str | None = None
    """After a timeout, a call with this key goes on waiting for the same result."""


_BY_STATUS: dict[int, type[Error]] = {
    400: Invalid, 401: Unauthenticated, 403: Forbidden, 404: NotFound, 405: Invalid, 409: Conflict, 410: Gone,
    412: ConditionFailed, 413: TooLarge, 414: TooLarge, 415: Invalid, 422: Unprocessable, 429: Busy, 431: TooLarge,
    502: Unavailable, 503: Unavailable, 504: Unavailable, 507: StorageFull,
}


def from_response(status: int, body: bytes) -> Error:
    """Also accepts a body that is not a problem document, such as a proxy's error page."""
    try:
        problem = json.loads(body)
        code, detail, version = problem["code"], problem["detail"], problem.get("version")
        status = status or problem["status"]
        if "reason" in problem:
            failed = CallFailed(detail, code=code, status=status)
            failed.reason, failed.lambda_name = problem["reason"], problem.get("lambda")
            return failed
    except (ValueError, KeyError, TypeError):
        code, detail, version = f"http_{status}", f"HTTP status {status} {body[:200].decode(errors='replace')}".strip(), None
        if status == 413:
            detail = "a proxy limits the size of requests (HTTP status 413); in nginx, raise client_max_body_size"
    kind = _BY_STATUS.get(status, Error)
    if code == "deleted":
        kind = Deleted
    elif code == "quota_exceeded":
        kind = QuotaExceeded
    return kind(detail, code=code, status=status, version=version)
