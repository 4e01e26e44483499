"""Shared by the tests of labels."""

import json
import urllib.parse

import sluice

APPEND = "application/vnd.sluice.append"
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
# Exactly 1,024 bytes, most of which a header has to percent-encode.
FULL = {"cow": "2716", "note": "ë" * 504 + "x"}


def header(labels):
    return ",".join(f"{name}={urllib.parse.quote(value)}" for name, value in labels.items())


def ok(answer):
    assert answer.status < 300, (answer.status, answer.body)
    return answer


def refused(answer, status, text):
    assert answer.status == status and text in answer.json["detail"], (answer.status, answer.body)


def client_of(cluster):
    return sluice.Client(f"127.0.0.1:{cluster.http_port}", timeout=30)


def documents(cluster, *arguments, **options):
    return [json.loads(line) for line in cluster.cli(*arguments, "--json", **options).stdout.splitlines()]


def pages(http, path, member, **headers):
    """The entries of each page."""
    found, cursor = [], ""
    while cursor is not None:
        page = ok(http.call("GET", path + (f"&cursor={cursor}" if cursor else ""), **headers)).json
        found.append(page[member])
        cursor = page.get("cursor")
    return found
