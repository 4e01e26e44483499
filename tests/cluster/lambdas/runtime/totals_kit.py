"""Lambdas that count in ordinary objects."""

import sluice
from delivery_kit import wait_idle, wait_status
from lambda_upload import install_lambda

PYTHON = """
import os, time
from sluice_lambda import on_prefix

@on_prefix("NAME/")
def run(event, context):
    def number(key="NAME-out/total"):
        found = context.get(key)
        return int(found.value) if found else 0
    def add(key="NAME-out/total", step=1):
        context.put(key, str(number(key) + step))
    def pause(folder):
        open(folder + "/paused", "w").close()
        while not os.path.exists(folder + "/go"):
            time.sleep(0.01)
    BODY
"""


def install(cluster, name, body, **manifest):
    install_lambda(cluster, name, PYTHON.replace("BODY", body).replace("NAME", name), deadline_ms=60_000, **manifest)


def values(cluster, key):
    versions = sorted(sluice.Client(cluster.url).history(key, values=True), key=lambda each: each.version)
    return [bytes(each.value).decode() for each in versions if not each.deleted]


def upto(count, step=1):
    return [str(number) for number in range(step, count * step + 1, step)]


def backlog(cluster, name, write):
    """The lambda gets its events only once all are written."""
    cluster.cli("lambda", "disable", name)
    wait_status(cluster, name, lambda now: now["state"] == "disabled")
    write()
    cluster.cli("lambda", "enable", name)


def burst(cluster, name, count, keys=1):
    cluster.bulk([f"{name}/{number % keys}" for number in range(count)])
    now = wait_idle(cluster, name, count)
    assert (now["failures"], now["stale_writes"]) == (0, 0), now
    return now
