"""The error with which an event is parked."""

from delivery_kit import put, wait_status
from harness import Cluster
from lambda_upload import install_lambda

SOURCE = """
import os
from sluice_lambda import on_prefix

@on_prefix("in/")
def fail(event, context):
    if event.attempt == 5 and event.key == "in/killed":
        os.abort()
    raise ValueError(f"try {event.attempt}")
"""


def test_a_signal_in_the_last_try_does_not_hide_the_handlers_own_error():
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "fail", SOURCE, isolation="process", deadline_ms=30000, load_timeout_ms=60000)
        for key in "in/killed", "in/raised":
            put(cluster, key, b"")
        errors = {each["key"]: each["error"] for each in wait_status(cluster, "fail", lambda now: now["parked"] == 2)["parked_events"]}
        assert errors["in/killed"].startswith("killed by signal 6") and "ValueError: try 4" in errors["in/killed"]
        assert "ValueError: try 5" in errors["in/raised"] and "try 4" not in errors["in/raised"]
