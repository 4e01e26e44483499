"""What the tests of quotas share."""

import json

from harness import Cluster


OVERHEAD = 128
VALUE = b"x" * (1000 - OVERHEAD)


def put_json(http, path, document, **headers):
    return http.call("PUT", f"/v1/{path}", json.dumps(document), Content_Type="application/json", **headers)


def set_quota(http, prefix, **limits):
    """Returns the quota once it is counted."""
    answer = put_json(http, f"quotas/{prefix}", limits)
    assert answer.status == 200, answer.body
    Cluster.wait_for(lambda: quota(http, prefix)["state"] == "live", 30, f"{prefix} is not counted")
    return quota(http, prefix)


def quota(http, prefix):
    return http.call("GET", f"/v1/quotas/{prefix}").json


def wait_for_usage(http, prefix, size, objects):
    def reached():
        found = quota(http, prefix)
        return (found["state"], found["used"]["bytes"], found["used"]["objects"]) == ("live", size, objects)

    try:
        Cluster.wait_for(reached, 30, "")
    except AssertionError:
        raise AssertionError(f"expected {size} bytes and {objects} objects: {quota(http, prefix)}") from None


def put(http, key, value=VALUE):
    """Retries what a client is meant to retry."""
    answers = []

    def answered():
        answers.append(http.put(key, value))
        return answers[-1].code not in ("busy", "unavailable") if answers[-1].status >= 400 else True

    Cluster.wait_for(answered, 30, f"{key} gets no final response")
    return answers[-1]
