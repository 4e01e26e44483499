"""Waits for a condition."""

import http.client
import time

# What a condition raises while a server starts or fails over, or while a field is still missing.
TRANSIENT = (OSError, http.client.HTTPException, KeyError, ValueError)


def wait_for(condition, seconds=90, what="the condition does not hold", *, interval=0.02, ignore=TRANSIENT, show=None):
    """Returns the first true result of `condition()`. An exception in `ignore` counts as a false result.

    After `seconds` it fails with `what`, which describes the failure, and with the result of `show()`.
    """
    __tracebackhide__ = True
    began = time.monotonic()
    while True:
        last_error = None
        try:
            if result := condition():
                return result
        except ignore as error:
            last_error = error
        waited = time.monotonic() - began
        # A long wait polls less often, which leaves the processors to the other tests.
        time.sleep(max(interval, min(waited / 30, 0.1)))
        if time.monotonic() - began >= seconds:
            raise AssertionError(f"{what} within {seconds} s" + (f": {show()}" if show else "")) from last_error
