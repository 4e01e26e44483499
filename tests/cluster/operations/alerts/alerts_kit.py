"""A receiver of pages, and a site whose rules call it."""

import http.server
import itertools
import json
import threading
import time

import sluice
from mirror_sites import Site
from waiting import wait_for

SECOND = 10**9
NAMES = (f"r{number}" for number in itertools.count())


class Receiver:
    """Responds with `status`. `calls` has those that it has taken, and `attempts` the keys of all."""

    def __init__(self):
        self.status, self.calls, self.attempts = 204, [], []
        receiver = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body, status = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), receiver.status
                receiver.attempts.append(self.headers["Idempotency-Key"])
                if status == 204:
                    receiver.calls.append({**body, "idempotency_key": self.headers["Idempotency-Key"]})
                self.send_response(status)
                self.send_header("Location", "/elsewhere")
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}/secret-path"
        threading.Thread(target=self.server.serve_forever, args=(0.02,), daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def until(self, count):
        wait_for(lambda: len(self.calls) >= count, 60, f"fewer than {count} pages", show=lambda: self.calls)
        return self.calls


class Rule:
    """A rule that watches NAME/, with a name of its own."""

    def __init__(self, site: Site, receiver=None, **fields):
        self.site, self.client, self.name = site, sluice.Client(site.url), next(NAMES)
        self.fields = {"watch": f"{self.name}/", **({"webhook": receiver.url} if receiver else {}), **fields}
        self.barriers = itertools.count()

    def add(self, **fields):
        self.fields |= fields
        self.client.put_rule(self.name, self.fields)
        return self

    def put(self, key, value, event_time=None):
        return self.client.put(f"{self.name}/{key}", value, event_time=event_time)

    def status(self):
        return self.site.ok("GET", f"rules/{self.name}")

    def alerts(self, **options):
        return self.client.list_alerts(self.name, **options)[::-1]

    def spans(self, origin=0, unit=SECOND, **options):
        """The start and end of each alert that is not retracted, the earliest first."""
        return sorted(((int(each["start_ns"]) - origin) / unit, (int(each["end_ns"]) - origin) / unit if "end_ns" in each else None)
                      for each in self.alerts(**options) if each["state"] != "retracted")

    def until(self, spans, origin=0, unit=SECOND, **options):
        wait_for(lambda: self.spans(origin, unit, **options) == spans, 60, f"the alerts are not {spans}", interval=0.05,
                 show=lambda: (self.spans(origin, unit, **options), self.status()))
        return self.alerts(**options)

    def pages_nothing_more(self, receiver, value):
        """Raises an alert on a new key. Its page follows all that were due before. Returns the others."""
        key, count = f"{self.name}/barrier{next(self.barriers)}", len(receiver.calls)
        now = time.time_ns()
        self.client.put(key, value, event_time=now - 60 * SECOND)
        self.client.put(key, value, event_time=now)
        wait_for(lambda: any(each["key"] == key for each in receiver.calls[count:]), 60, "the last page is missing")
        return [each for each in receiver.calls if "/barrier" not in each["key"]]


def doctor(site):
    lines = site.cli("doctor", "--only", "cluster", "--json", status=None).stdout.splitlines()
    return [finding for finding in map(json.loads, lines) if finding["check"] == "alerts"]
