"""Reads and writes one store through its gateway."""

import hashlib
import http.client
import json
import time
import urllib.parse

from site_plan import LARGE_BYTES, Version

PATIENCE_S = 120
UNREADABLE = "unreadable"


def digest(value):
    return hashlib.sha1(value, usedforsecurity=False).hexdigest()[:12]


class Store:
    """One connection, for one thread."""

    def __init__(self, connection):
        self.connection = connection

    def attempt(self, method, path, body=None, **headers):
        """The response, or None if the connection failed."""
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content_Type": "application/json", **headers}
        # Sluice-Timeout includes the upload, which takes a commit for each chunk: too long if a sync takes a second.
        headers["Sluice_Processing_Timeout" if len(body or b"") >= LARGE_BYTES else "Sluice_Timeout"] = "20s"
        try:
            return self.connection.call(method, "/v1/" + path, body, **headers)
        except (OSError, http.client.HTTPException):
            return None

    def call(self, method, path, body=None, accept=(), **headers):
        """Retries while the store is unavailable or full. `accept` has the statuses and codes that are no failure."""
        ends = time.monotonic() + PATIENCE_S
        while True:
            response = self.attempt(method, path, body, **headers)
            if response and (response.status < 300 or response.status in accept or response.code in accept):
                return response
            transient = not response or response.status in (429, 503, 504, 507)
            assert transient and time.monotonic() < ends, f"{method} {path}: {response.body[:400] if response else 'no response'}"
            time.sleep(0.2)

    def document(self, path):
        return self.call("GET", path).json

    def history(self, key):
        """The metadata of the key's retained versions, oldest first."""
        versions, cursor = [], ""
        while (response := self.call("GET", f"history/{key}?limit=1000{cursor}", accept=(404,))).status == 200:
            page = response.json
            versions += page["versions"]
            if "cursor" not in page:
                break
            cursor = "&cursor=" + urllib.parse.quote(page["cursor"])
        return versions

    def texts(self, key):
        return [self.call("GET", f"objects/{key}?version={each['version']}").body.decode() for each in self.history(key)]

    def retained(self, keys, lost=()):
        """The versions of these keys. A mirrored one has its time at the source. Only keys in `lost` may be unreadable."""
        for key in keys:
            if key in lost:
                response = self.call("GET", f"objects/{key}", accept=(500,))
                if response.status == 500:
                    assert key in response.json["detail"], f"the error of a corrupt value does not name {key}: {response.body}"
                    yield Version(key, 0, UNREADABLE)
                    continue
            for each in self.history(key):
                when = int(each.get("labels", {}).get("sluice/source-time", each["time_ns"]))
                if each["deleted"]:
                    yield Version(key, when, None)
                elif (response := self.call("GET", f"objects/{key}?version={each['version']}", accept=(404, 410))).status == 200:
                    yield Version(key, when, digest(response.body), len(response.body))
