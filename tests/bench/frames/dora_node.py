"""The camera or one stage as a dora-rs node. The environment names its work."""

import os
import pathlib
import time

import numpy
import pyarrow
from dora import Node
from frame import Ages, camera, change

WORK = os.environ["WORK"]


def main():
    node, ages = Node(), Ages()
    if WORK == "camera":
        for frame in camera(int(os.environ["SIZE"]), int(os.environ["COUNT"])):
            node.send_output("frame", pyarrow.array(numpy.frombuffer(frame, numpy.uint8)))
        time.sleep(0.3)  # the last frames need their sender's memory
        return
    for event in node:
        now_ns = time.monotonic_ns()
        if event["type"] != "INPUT":
            continue
        value = event["value"]
        if WORK == "record":
            if (result := ages.note(now_ns, value.to_numpy())) is not None:
                pathlib.Path(os.environ["RESULT"]).write_bytes(result)
        elif WORK == "change":
            with node.send_output_raw("frame", len(value)) as output:
                change(value.to_numpy(), output)
        else:
            node.send_output("frame", value)


main()
