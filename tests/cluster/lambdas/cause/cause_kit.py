"""A lambda that writes down its event and what it read, and the comparison of that with GET /v1/cause."""

import urllib.parse

from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda

WITNESS = """
import contextlib, json, time
from sluice_lambda import config, on_prefix
C = config()

@on_prefix(C["from"], batch=True)
def run(events, context):
    if C.get("broken"):
        raise RuntimeError("broken")
    time.sleep(C.get("sleep", 0))
    event = events[-1]
    with context.for_event(event) if hasattr(context, "for_event") else contextlib.nullcontext():  # 0.6.0 lacks it
        told = json.dumps({"event": [event.key, event.version, event.time_ns, event.object_time_ns, event.deleted],
                           "origin": [event.origin_time_ns, event.origin_object_time_ns], "hops": event.hops + 1,
                           "events": len(events), "saw": {each.key: each.version for each in context.list(C["sees"])}})
        for to in C["to"]:
            context.put(to + event.key.rsplit("/")[-1], told)
"""


def witness(cluster, name, source, targets, sees, settings=None, **manifest):
    install_lambda(cluster, name, WITNESS, config={"from": source, "to": targets, "sees": sees, **(settings or {})}, **manifest)


def get_json(client, path):
    """Repeats the request while a shard has no leader."""
    answers = []

    def answered():
        answers.append(client.call("GET", path))
        return answers[-1].status not in (429, 503, 504)

    Cluster.wait_for(answered, PATIENCE_S, f"{path} is not answered")
    assert answers[-1].status == 200, answers[-1].body
    return answers[-1].json


def cause(client, key, version=None):
    return get_json(client, f"/v1/cause/{urllib.parse.quote(key)}" + (f"?version={version}" if version else ""))


def wait_version(cluster, key, version=1):
    client = cluster.http()
    cluster.wait_for(lambda: client.get(key, f"?version={version}").status == 200, PATIENCE_S, f"{key} has no version {version}")


def view(client, cut, prefix):
    """The keys below the prefix with their versions, as the cut shows them."""
    seen = {each["key"]: each["version"] for each in get_json(client, f"/v1/objects?prefix={prefix}&at={cut['at_ns']}&limit=10000")["objects"]}
    assert not cut["more"]
    for each in cut["also"]:
        if each["key"].startswith(prefix):
            seen[each["key"]] = None if each["deleted"] else each["version"]
    return {key: version for key, version in seen.items() if version}


def check(client, key, version, name, sees, cut="cut"):
    """Compares the cause of a witness's result with what the result says. Returns both."""
    found, told = cause(client, key, version), get_json(client, f"/v1/objects/{key}?version={version}")
    assert (found["object"]["key"], found["object"]["version"]) == (key, version)
    assert (found["written_by"], found["lambda"]) == ("lambda", name), found
    event = found["event"]
    assert [event["key"], event["version"], int(event["time_ns"]), int(event["object_time_ns"]), event["deleted"]] == told["event"], found
    assert [int(found["origin"]["time_ns"]), int(found["origin"]["object_time_ns"])] == told["origin"]
    assert found["hops"] == told["hops"]
    assert view(client, found[cut], sees) == told["saw"], found
    return found, told


def versions(client, prefix):
    """All (key, version) below the prefix."""
    return [(each["key"], version) for each in get_json(client, f"/v1/objects?prefix={prefix}&limit=10000")["objects"]
            for version in range(1, each["version"] + 1)]
