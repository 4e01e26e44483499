"""Simulates three machines: imports their last month, and sends live blocks until it is stopped.

`sluice put demo/MACHINE` sets what a machine does: normal, load, fault or off."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor

import numpy
import sluice
from numpy.typing import NDArray

MACHINES = ("press", "pump", "fan")
TYPE = "application/x-npy; rate=1024"
SAMPLES = 256
HOUR_NS = 3600 * 10**9
# What happened for two hours, by the machine and the days since then.
PAST = {("press", 25): "load", ("press", 12): "fault", ("pump", 20): "load", ("pump", 4): "load", ("fan", 8): "fault"}


def block(state: str, random: numpy.random.Generator) -> NDArray[numpy.float32]:
    """A heavy load shakes the machine as much as a damaged bearing does, but evenly."""
    samples = (3.5 if state == "load" else 1) * numpy.sin(numpy.arange(SAMPLES) * numpy.pi / 8) + random.normal(0, 0.1, SAMPLES)
    samples[::32] += 13 if state == "fault" else 0
    return numpy.asarray(samples, numpy.float32)


def import_month(client: sluice.Client) -> None:
    """One block for each hour."""
    random, now = numpy.random.default_rng(1), time.time_ns()
    client.put_many(sluice.Put(f"vib/{machine}", block(PAST.get((machine, hours // 24), "normal") if hours % 24 < 2 else "normal", random),
                               content_type=TYPE, event_time=now - hours * HOUR_NS)
                    for machine in MACHINES for hours in range(30 * 24, 0, -1))
    print("imported a month", flush=True)


def main() -> None:
    random = numpy.random.default_rng(2)
    with sluice.Client() as client, ThreadPoolExecutor() as pool:
        history = None if any(client.list("vib/")) else pool.submit(import_month, client)
        while True:
            states = {each.key: (client.get(each.key).value or b"").decode().strip() for each in client.list("demo/")}
            for machine in MACHINES:
                if (state := states.get(f"demo/{machine}", "normal")) != "off":
                    client.put(f"vib/{machine}", block(state, random), TYPE, event_time=time.time_ns())
            if history and history.done() and history.exception():
                sys.exit(f"the import failed: {history.exception()}")
            time.sleep(0.25)


if __name__ == "__main__":
    main()
