"""Writes points, and reads back what they became."""

import base64
import json
import urllib.parse

from harness import Http

T0 = 1_700_000_000 * 10**9


class Database:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def write(self, body, query="", port=None, **headers):
        body = body.encode() if isinstance(body, str) else body
        return Http(port or self.cluster.http_port).call("POST", f"/write?db={self.name}{query}", body, **headers)

    def readings(self):
        """The key below the database, the event time and the value of each reading, sorted by key and time."""
        answer = self.cluster.http().call("GET", f"/v1/history?prefix={urllib.parse.quote(self.name)}/&data=true", Accept="application/x-ndjson")
        assert answer.status == 200, answer.body
        versions = [each for each in map(json.loads, answer.body.split(b"\n")[:-1]) if "sluice/restated" not in each.get("labels", {})]
        assert all(each["content_type"] == "application/json" for each in versions)
        found = [(each["key"].removeprefix(f"{self.name}/"), int(each.get("object_time_ns", each["time_ns"])), json.loads(base64.b64decode(each["data"])))
                 for each in versions]
        return sorted(found, key=lambda reading: reading[:2])

    def count(self, member):
        """The numbers in this member of all keys."""
        table = self.cluster.http().call("GET", f"/v1/aggregates?prefix={self.name}/&member={member}&step=36500d", Accept="text/csv").body.decode()
        return sum(int(row.split(",")[2]) for row in table.splitlines()[1:])


def escape(text, special):
    return "".join("\\" + each if each in special else each for each in text)


def series_text(measurement, tags):
    return ",".join([escape(measurement, ", "), *(f"{escape(name, ',= ')}={escape(value, ',= ')}" for name, value in tags)])


def series_of(key):
    """The measurement and the tags of a key below its database."""
    measurement, *tags = key.split("/")
    return urllib.parse.unquote(measurement), tuple(tuple(map(urllib.parse.unquote, tag.split("=", 1))) for tag in tags)
