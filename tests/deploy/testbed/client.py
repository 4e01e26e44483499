"""A client of a deployed store that opens a new connection for every request and never retries by itself."""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import threading
import time

from lambda_upload import lambda_form
from .system import wait_for


class Store:
    def __init__(self, host, token=None):
        self.host = host
        self.headers = {"Authorization": f"Bearer {token}"} if token else {}
        self.acknowledged = {}

    def connect(self):
        return contextlib.closing(http.client.HTTPConnection(self.host, 8080, timeout=60))

    def call(self, method, path, body=None, headers=None):
        """The status and the body. Without a response, the status is the name of the error."""
        try:
            with self.connect() as connection:
                connection.request(method, path, body, self.headers | (headers or {}))
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, http.client.HTTPException) as error:
            return type(error).__name__, b""

    def put(self, key, value):
        status, _ = self.call("PUT", f"/v1/objects/{key}", value)
        if status in (200, 201):
            self.acknowledged[key] = value
        return status

    def must_put(self, key, value):
        wait_for(lambda: self.put(key, value) in (200, 201), 180, f"a put of {key}")

    def get(self, key, query=""):
        return self.call("GET", f"/v1/objects/{key}{query}")

    def read(self, key):
        """The status and body of the first definite response."""

        def definite():
            response = self.get(key)
            return response if response[0] in (200, 404, 410) else None

        return wait_for(definite, 180, f"a response for {key}")

    def verify(self):
        assert self.acknowledged
        lost = [key for key, value in self.acknowledged.items() if self.read(key) != (200, value)]
        assert not lost, f"{len(lost)} of {len(self.acknowledged)} acknowledged writes are lost: {lost[:10]}"

    def membership(self, node):
        status, body = self.call("GET", "/v1/cluster")
        nodes = json.loads(body)["nodes"] if status == 200 else []
        return next((each["membership"] for each in nodes if each["id"] == node), None)

    def upload(self, name, filename, source, **manifest):
        body, content_type = lambda_form(source, filename, {"name": name, **manifest})
        return self.call("POST", "/v1/lambdas", body, {"Content-Type": content_type, "Sluice-Timeout": "50s"})

    def watch_sees_a_put(self, key):
        with self.connect() as connection:
            connection.request("GET", f"/v1/watch?key={key}", headers=self.headers)
            events = connection.getresponse()
            assert events.status == 200
            self.must_put(key, b"watched")
            deadline = time.monotonic() + 60
            for line in events:
                if line.startswith(b"data:") and json.loads(line[5:]).get("key") == key:
                    return True
                if time.monotonic() > deadline:
                    break
        return False

    @contextlib.contextmanager
    def writing(self, prefix):
        """Puts two new keys a second during the block, then reads all back. Yields the count of each put status."""
        stop, statuses, puts = threading.Event(), collections.Counter(), []
        with concurrent.futures.ThreadPoolExecutor(128) as pool:

            def write():
                while not stop.wait(0.5):
                    puts.append(pool.submit(self.put, f"{prefix}/{len(puts)}", f"value {len(puts)}".encode()))

            writer = threading.Thread(target=write)
            writer.start()
            try:
                yield statuses
            finally:
                stop.set()
                writer.join()
        statuses.update(put.result() for put in puts)
        print(f"{prefix}: puts by status: {dict(statuses)}", flush=True)
        assert statuses[201], "no put succeeded"
        self.verify()
