"""A scale whose readings a lambda calibrates, and a join of each frame with the calibrated reading."""

import base64
import json
import sys
import time

from delivery_kit import pool, wait_status
from lambda_upload import install_lambda, lambda_status
from reads_kit import fresh_name, put, result

S = 10**9

# The stage stands still while the file `gate` exists.
STAGE = """
import os, time
from sluice_lambda import config, on_key

settings = config()

@on_key(settings["from"])
def copy(event, context):
    while os.path.exists(settings["gate"]):
        time.sleep(0.01)
    context.put(settings["into"], bytes(event.value), event_time=event.object_time_ns)
"""

JOIN = """
from sluice_lambda import config, on_key

settings = config()
name = settings["name"]

@on_key(f"{name}/cams/gate")
def join(frame, context):
    assert not settings.get("fails")
    key, t = f"{name}/weights/scale", frame.object_time_ns
    found, listed = context.get(key, event_time=t), context.list(f"{name}/weights/", event_time=t)
    final = listed.final and (found is None or found.final)
    assert [each.version for each in listed] == ([found.version] if found else [])
    pair = {"weight": found and int(bytes(found.value)), "final": final}
    context.put(f"{name}/{settings['out']}/{int(bytes(frame.value))}", pair)
"""

WINDOW = """
from sluice_lambda import config, on_window

settings = config()

@on_window(settings["over"], size=0.1)
def total(window, context):
    context.put(settings["into"], sum(int(bytes(each.value)) for each in window.versions()), event_time=window.end_ns - 1)
"""


class Farm:
    def __init__(self, cluster, folder, **pools):
        """`pools` has the policies, by name. "{name}" in a source stands for the farm's prefix."""
        self.cluster, self.client, self.name = cluster, cluster.http(), fresh_name()
        self.gate = folder / f"{self.name}.gate"
        for prefix, policy in pools.items():
            pool(cluster, f"{self.name}/{prefix}", **json.loads(json.dumps(policy).replace("{name}", self.name)))

    def install(self, name, source, config, **options):
        if config.get("gate"):  # a sandbox cannot see it
            options.setdefault("isolation", "inprocess")
        install_lambda(self.cluster, f"{self.name}-{name}", source, config=config,
                       **{"load_timeout_ms": 30000, "deadline_ms": 60000, **options})
        return f"{self.name}-{name}"

    def stage(self, name="calibrate", reads="raw/scale", writes="weights/scale", gated=True, **options):
        gate = str(self.gate) if gated else ""
        return self.install(name, STAGE, {"from": f"{self.name}/{reads}", "into": f"{self.name}/{writes}", "gate": gate}, **options)

    def join(self, out="pairs", fails=False, **options):
        return self.install(out, JOIN, {"name": self.name, "out": out, "fails": fails}, wait_for=f"{self.name}/weights/", **options)

    def window(self, over, into, **options):
        return self.install("total", WINDOW, {"over": f"{self.name}/{over}", "into": f"{self.name}/{into}"}, **options)

    def now(self):
        """Just after an election, commit timestamps lead the clock."""
        return max(time.time_ns(), int(put(self.client, f"{self.name}/clock", b"")["time_ns"]))

    def write(self, key, cow, at):
        assert not put(self.client, f"{self.name}/{key}", str(cow).encode(), at).get("late")

    def cow(self, cow, scale="raw/scale"):
        """A reading and a frame of one instant, which it returns. The instant lies ahead, so that neither is late."""
        at = self.now() + S // 10
        self.write(scale, cow, at)
        self.write("cams/gate", cow, at)
        return at

    def report(self, source, until):
        while time.time_ns() < until:
            time.sleep(0.01)
        response = self.client.call("POST", f"/v1/progress/{self.name}/{source}?until={until}")
        assert response.status == 200, response.body

    def pair(self, cow, out="pairs"):
        return result(self.cluster, f"{self.name}-{out}", f"{self.name}/{out}/{cow}")

    def expect(self, cows, out="pairs"):
        assert [self.pair(cow, out) for cow in cows] == [{"weight": cow, "final": True} for cow in cows]

    def follow(self, cows):
        self.cluster.wait_for(lambda: [self.pair(cow)["weight"] for cow in cows] == cows, 60, "the join does not follow")
        self.expect(cows)

    def run_locally(self, cow):
        """The pairs that `sluice lambda run` gives for the cow's frame, and when it repeats the cow's result."""
        file, name = self.gate.with_suffix(".py"), f"{self.name}-pairs"
        file.write_text(JOIN)
        common = ["lambda", "run", file, "--name", name, "--json"]
        runs = [[f"{self.name}/cams/gate", "--version", str(cow)], [f"{self.name}/pairs/{cow}", "--repeat"]]
        return [json.loads(base64.b64decode(json.loads(self.cluster.cli(*common, *each, "--python", sys.executable).stdout)["data"])) for each in runs]

    def awaited(self, join, words):
        """Waits until the join says that it waits for this, and checks that it has not run in the meantime."""
        runs = lambda_status(self.cluster, join)["runs"]
        status = wait_status(self.cluster, join, lambda now: any(
            words in node["recent"].get("awaited", "") and node["recent"]["awaiting_ns"] > S // 4 for node in now["nodes"]))
        assert status["runs"] == runs
