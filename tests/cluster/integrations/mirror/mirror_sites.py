"""Clusters for the tests of mirrors, and a link between them that a test can break."""

import contextlib
import json
import urllib.parse

from harness import Empty
from relay import Relay
from waiting import wait_for

SOURCE_TIME = "sluice/source-time"


class Site(Empty):
    def __init__(self, *options, nodes=1, data=None, env=None):
        super().__init__(nodes=nodes, sluiced_options=options)
        if data:
            (self.directory / "node1").symlink_to(data)
        for process in (*self.nodes.values(), self.gateway):
            process.env = env

    def ask(self, method, path, body=None, **headers):
        if isinstance(body, dict):
            body, headers["Content_Type"] = json.dumps(body), "application/json"
        return self.http(70).call(method, "/v1/" + path, body, **{"Sluice_Timeout": "60s", **headers})

    def ok(self, method, path, body=None, **headers):
        answer = self.ask(method, path, body, **headers)
        assert answer.status in (200, 201), answer.body
        return answer.json

    def put(self, key, value, **headers):
        return int(self.ok("PUT", "objects/" + urllib.parse.quote(key), value, **headers)["time_ns"])

    def delete(self, key):
        return int(self.ok("DELETE", "objects/" + urllib.parse.quote(key))["time_ns"])

    def now(self):
        return int(self.ok("GET", "objects?limit=1")["at_ns"])

    def pages(self, path):
        cursor = ""
        while True:
            page = self.ok("GET", path + cursor)
            yield from page["objects"]
            if not page.get("cursor"):
                return
            cursor = "&cursor=" + page["cursor"]

    def histories(self, prefix, mirrored=False):
        """Each key's versions with all that a mirror keeps of them."""
        found = {}
        lines = self.ask("GET", f"history?prefix={prefix}&data=true&truncate=true", Accept="application/x-ndjson").body.splitlines()
        for version in map(json.loads, lines):
            labels = version.get("labels", {})
            stamp = labels.pop(SOURCE_TIME, None)
            kept = {name: version.get(name) for name in ("data", "size", "deleted", "content_type", "object_time_ns", "traceparent")}
            found.setdefault(version["key"][len(prefix):], []).append({**kept, "labels": labels, "time": int(stamp if mirrored else version["time_ns"])})
        return found

    def values(self, prefix, at=None, clock="platform"):
        request = {"prefixes": [prefix], "clock": clock, **({"at": str(at)} if at else {})}
        return {each["key"][len(prefix):]: each.get("data") for each in self.ok("POST", "snapshot", request)["objects"]}


class Mirror:
    """Copies NAME/ of the source into copy/NAME/ of the target. `direction` is "to" or "from"."""

    def __init__(self, name, source, target, direction):
        self.name, self.source, self.target, self.direction = name, source, target, direction
        self.owner, self.other = (source, target) if direction == "to" else (target, source)
        self.prefix, self.into, self.link = f"{name}/", f"copy/{name}/", Relay(self.other.http_port)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.link.allowance = float("inf")
        print(self.owner.ask("GET", f"mirrors/{self.name}").body)
        self.owner.ask("DELETE", f"mirrors/{self.name}?force=true")
        self.link.close()

    def try_add(self, **options):
        definition = {"prefix": self.prefix, "into": self.into, self.direction: self.link.url, "heartbeat": "100ms", **options}
        return self.owner.ask("PUT", f"mirrors/{self.name}", definition)

    def add(self, **options):
        answer = self.try_add(**options)
        assert answer.status == 200, answer.body

    def status(self, site=None):
        return next(each for each in (site or self.target).ask("GET", "mirrors").json["mirrors"] if each["name"].split("@")[0] == self.name)

    def put(self, key, value=b"x", **headers):
        return self.source.put(self.prefix + key, value, **headers)

    def catch_up(self):
        now = self.source.now()
        wait_for(lambda: int(self.status()["closed_ns"]) >= now, 60, "the mirror does not catch up")

    def fails_with(self, words):
        wait_for(lambda: words in self.status(self.owner)["error"], 60, f"the mirror does not report {words!r}")

    @contextlib.contextmanager
    def disconnected(self):
        self.link.allowance = 0
        self.fails_with("cannot reach")  # until then, it can read a page that passes the link once that is back
        yield
        self.link.allowance = float("inf")

    def arrived(self):
        self.catch_up()
        self.catch_up()  # the first time can lie in a gap that has not ended
        return self.target.histories(self.into, mirrored=True)

    def times(self):
        return {key: [each["time"] for each in versions] for key, versions in self.arrived().items()}

    def check(self):
        assert self.arrived() == self.source.histories(self.prefix) != {}

    def read(self, key, at, **headers):
        return self.target.ask("GET", f"objects/{self.into}{key}?clock=source&at={at}", **headers)
