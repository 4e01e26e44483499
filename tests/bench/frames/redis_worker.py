"""One stage as a worker on Redis Streams.

usage: redis_worker.py PORT SOURCE TARGET WORK
"""

import sys
import time

import numpy
import redis
from frame import Ages, change


def main(port, source, target, work):
    client, ages = redis.Redis(port=int(port)), Ages()
    client.xgroup_create(source, "stage", id="0", mkstream=True)
    print("ready", flush=True)
    while True:
        [(_, [(entry, fields)])] = client.xreadgroup("stage", "worker", {source: ">"}, count=1, block=0)
        now_ns = time.monotonic_ns()
        frame = fields[b"frame"]
        if work == "record":
            if (result := ages.note(now_ns, frame)) is not None:
                client.set(target, result)
        else:
            if work == "change":
                output = numpy.empty(len(frame), numpy.uint8)
                change(frame, output)
                frame = output.data
            client.xadd(target, {"frame": frame}, maxlen=30, approximate=False)
        client.xack(source, "stage", entry)


main(*sys.argv[1:])
