"""The example lambdas, a load for the lambda `hello`, and a watch that collects effects."""

import http.client
import json
import threading
import time

from harness import BUILD, Busy
from lambda_upload import install_lambda, lambda_status

LOOP_S = 30


def module(name):
    return (BUILD / "lambdas" / f"{name}.so").read_bytes()


def hostile():
    return (BUILD / "tests/unit/lambda/fixtures/hostile.so").read_bytes()


def install(cluster, name="hello", config=None, isolation=None):
    options = {"config": config, "isolation": isolation}
    return install_lambda(cluster, name, module(name), **{option: value for option, value in options.items() if value is not None})


def status(cluster, name="hello"):
    return lambda_status(cluster, name)


def put(client, key, value, sequence):
    """Until it is acknowledged; applied once."""
    ends = time.monotonic() + LOOP_S
    while time.monotonic() < ends:
        try:
            answer = client.put(key, value, Idempotency_Key=sequence, Sluice_Timeout="10s")
            if answer.status in (200, 201):
                return int(answer.json["version"])
            last = answer.body
        except (OSError, http.client.HTTPException) as error:
            last = error
        time.sleep(0.02)
    raise AssertionError(f"{key} takes no write: {last}")


class Farm(Busy):
    """Puts rising numbers under a few keys below hello/, each once, while the body of a with statement runs."""

    def __init__(self, cluster, writers=2, keys=4, pause=0.004):
        super().__init__(self.run, range(writers))
        self.cluster, self.keys, self.pause = cluster, keys, pause
        self.error, self.latest = None, {}

    def run(self, writer):
        client, number = self.cluster.http(), 0
        try:
            while not self.stopping.is_set():
                number += 1
                key = f"w{writer}k{number % self.keys}"
                self.latest[key] = put(client, f"hello/{key}", str(number).encode(), f"{writer}-{number}")
                time.sleep(self.pause)
        except Exception as error:  # noqa: BLE001 - reported by the test
            self.error = error

    def __exit__(self, kind, *_):
        super().__exit__()
        if kind is None and self.error:
            raise self.error

    def wait_beyond(self, puts):
        self.cluster.wait_for(lambda: self.error or sum(self.latest.copy().values()) > puts, LOOP_S, f"{puts} puts do not commit")

    def verify(self):
        """Each version of hello/K made exactly one version of greetings/K, in order."""
        client = self.cluster.http()
        for key, latest in self.latest.items():
            def greeted(key=key, latest=latest):
                return int(client.get(f"greetings/{key}").headers["Sluice-Version"]) >= latest
            try:
                self.cluster.wait_for(greeted, LOOP_S, f"greetings/{key} does not reach version {latest}")
            except AssertionError as error:
                at = client.get(f"greetings/{key}").headers["Sluice-Version"]
                raise AssertionError(f"{error}, it is at {at}; {json.dumps(status(self.cluster))}") from None
        time.sleep(0.5)  # a repetition that should not be would come now
        wrong, total = [], 0
        for key, latest in self.latest.items():
            last = int(client.get(f"greetings/{key}").headers["Sluice-Version"])
            if last != latest:
                wrong.append(f"greetings/{key} has {last} versions instead of {latest}")
            for version in range(1, latest + 1):
                said = client.get(f"greetings/{key}", f"?version={version}").body.decode()
                put_ = client.get(f"hello/{key}", f"?version={version}").body.decode()
                total += 1
                if said != f"Hello, {put_}!\n":
                    wrong.append(f"greetings/{key} version {version} is {said!r}, for {put_!r}")
        assert not wrong, f"{len(wrong)} of {total} effects are wrong, the first: {wrong[:3]}"
        return total


def everywhere(cluster, name):
    cluster.wait_for(lambda: [node["state"] for node in status(cluster, name)["nodes"]] == ["active"] * len(cluster.nodes), LOOP_S, f"{name} is not active everywhere")


class Stream:
    """Events of a watch as they come: (name, id or None, the JSON)."""

    def __init__(self, cluster, query):
        self.connection = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=60)
        self.connection.request("GET", f"/v1/watch?{query}")
        self.answer = self.connection.getresponse()
        assert self.answer.status == 200, self.answer.read()
        self.events, self.came = [], threading.Condition()
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        event = {}
        try:
            for line in self.answer:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name:
                    event[name] = value
                    continue
                if event.get("event") == "put":
                    with self.came:
                        self.events.append((event.get("id"), json.loads(event["data"])))
                        self.came.notify_all()
                event = {}
        except (OSError, ValueError, http.client.HTTPException):
            return  # the test is over

    def wait(self, count):
        with self.came:
            assert self.came.wait_for(lambda: len(self.events) >= count, LOOP_S), f"{len(self.events)} of {count} events came: {self.events}"
            return list(self.events)
