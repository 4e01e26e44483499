#!/usr/bin/python3
"""Measures a mirror of 100 KB random frames against plain TCP, over a link with 100 ms round trips. It needs root.

throughput  One plain stream runs for --seconds. Four streams, and then each kind of mirror, move as many bytes. A mirror
            is timed from the request that adds it until a watch at the target has seen the last frame.
memory      The gateways' peak resident memory while a mirror sends a backlog over the uncapped link.
delay       From the start of a put until a watch at the target sees it, at 10 frames a second.

Each measurement has new clusters with persistent pools. Mirrors use TLS and a token, and plain streams use neither.
"""

import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import re
import socket
import statistics
import tempfile
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from sites_kit import BUILD, CENTRE, CENTRE_URL, PATIENCE_S, Network, Site, in_parallel

# isort: split
import lab

FRAME_BYTES = 100_000
LIVE_FPS = 10
WARM_UP_FRAMES = 30
CASES = ("push-hot", "push-keys", "pull-hot", "pull-keys")


def plain_streams(network, count, seconds=float("inf"), size=float("inf")):
    """Sends until the time is over or the size has arrived. Returns the bytes that arrived, and the seconds."""
    block, received = os.urandom(FRAME_BYTES), [0] * count

    def send(sender):
        with sender, contextlib.suppress(ConnectionError):
            sender.connect(listener.getsockname())
            while True:
                sender.sendall(block)

    def receive(index):
        buffer = bytearray(1 << 20)
        with listener.accept()[0] as connection:
            while sum(received) < size and time.monotonic() < began + seconds:
                received[index] += connection.recv_into(buffer)
            return sum(received), time.monotonic() - began

    senders = [network.edges[0].inside(socket.socket) for _ in range(count)]
    listener = network.centre.inside(lambda: socket.create_server((CENTRE, 0)))
    with listener, concurrent.futures.ThreadPoolExecutor(count) as pool:
        began = time.monotonic()
        pool.map(send, senders)
        return min(in_parallel(receive, range(count)))


class Trial:
    """One mirror between two new clusters."""

    def __init__(self, network, case):
        self.network, self.edge, self.push, self.hot = network, network.edges[0], "push" in case, "hot" in case
        self.source, self.target = (self.edge, network.centre) if self.push else (network.centre, self.edge)

    def __enter__(self):
        in_parallel(Site.start, self.network.sites)
        self.credentials = self.network.centre.credentials("edge", "write:frames/")
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            self.network.print_logs()
        in_parallel(Site.erase, self.network.sites)

    def put(self, number):
        self.source.call("PUT", f"/v1/objects/frames/{'camera' if self.hot else number}", os.urandom(FRAME_BYTES),
                         Content_Type="image/jpeg", Idempotency_Key=str(number))

    def add_mirror(self):
        self.edge.call("PUT", "/v1/mirrors/bench",
                       {"prefix": "frames/", "to" if self.push else "from": CENTRE_URL, **self.credentials})

    def watch(self):
        connection = self.target.connect(timeout=PATIENCE_S)
        connection.request("GET", "/v1/watch?prefix=frames/", headers={"Authorization": f"Bearer {self.target.token}"})
        return connection.getresponse()

    @staticmethod
    def arrivals(watch, frames):
        times = [time.monotonic()]
        with watch:
            while len(times) <= frames:
                line = watch.readline()
                assert line and time.monotonic() < times[-1] + PATIENCE_S, f"only {len(times) - 1} of {frames} frames arrived"
                if line == b"event: put\n":
                    times.append(time.monotonic())
        return times[1:]

    def send_backlog(self, frames):
        """Returns bytes per second."""
        for number in range(frames):
            self.put(number)
        watch = self.watch()
        began = time.monotonic()
        self.add_mirror()
        return frames * FRAME_BYTES / (self.arrivals(watch, frames)[-1] - began)

    def send_live(self, frames):
        """Returns each frame's delay in seconds. It needs the hot key, whose frames arrive in order."""
        self.add_mirror()
        starts = []
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            arrivals, began = pool.submit(self.arrivals, self.watch(), frames), time.monotonic()
            for number in range(frames):
                starts.append(began + number / LIVE_FPS)
                time.sleep(max(0, starts[-1] - time.monotonic()))
                self.put(number)
            return [end - start for start, end in zip(starts, arrivals.result(), strict=True)]


def peak_mib(site):
    status = pathlib.Path(f"/proc/{site.gateways[0].child.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) // 1024


def set_link(network, link):
    """Returns the link's description."""
    mbit, loss = link.split(":")
    network.set_rate(int(mbit))
    network.set_weather(1, round(float(loss) * 10))
    return f"{f'{mbit} Mbit/s' if int(mbit) else 'uncapped'}, {loss}% loss"


def summary(values, digits):
    spread = f" ({min(values):.{digits}f}–{max(values):.{digits}f})" if len(values) > 1 else ""
    return f"{statistics.median(values):.{digits}f}{spread}"


def row(*cells):
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def throughput(network, options):
    row("Link", "One stream, Mbit/s", "Four streams", *options.cases, "Unintended drops", "Load average")
    for link in options.links:
        name, rounds = set_link(network, link), []
        for _ in range(options.rounds):
            size, seconds = plain_streams(network, 1, seconds=options.seconds)
            four_size, four_seconds = plain_streams(network, 4, size=size)
            rates = [four_size / four_seconds]
            for case in options.cases:
                with Trial(network, case) as trial:
                    rates.append(trial.send_backlog(max(size // FRAME_BYTES, 1)))
            rounds.append([size / seconds * 8e-6, *(rate / (size / seconds) for rate in rates)])
        one, *ratios = zip(*rounds, strict=True)
        row(name, summary(one, 1), *(summary(each, 2) for each in ratios), network.overflows(), f"{os.getloadavg()[0]:.1f}")


def memory(network, options):
    row("Mirror", "Backlog, MB", "Source's gateway, MiB", "Target's gateway, MiB")
    set_link(network, "0:0")
    for case in ("push-keys", "pull-keys"):
        for megabytes in options.backlogs:
            with Trial(network, case) as trial:
                trial.send_backlog(megabytes * 10**6 // FRAME_BYTES)
                row(case, megabytes, peak_mib(trial.source), peak_mib(trial.target))


def delay(network, options):
    row("Link", "Mirror", "p50, ms", "p99, ms")
    for link in options.links:
        name = set_link(network, link)
        for case in ("push-hot", "pull-hot"):
            with Trial(network, case) as trial:
                delays = sorted(trial.send_live(WARM_UP_FRAMES + options.seconds * LIVE_FPS)[WARM_UP_FRAMES:])
            row(name, case, *(round(1000 * delays[int(len(delays) * share)]) for share in (0.5, 0.99)))


def main():
    parts = {part.__name__: part for part in (throughput, memory, delay)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--links", nargs="+", metavar="MBIT:LOSS", default=["20:0", "20:1", "100:0", "100:1", "0:0"],
                        help="the rate (0 is uncapped), and the percentage of packets lost in each direction")
    parser.add_argument("--cases", nargs="+", choices=CASES, default=CASES, help="hot: one key; keys: a key per frame")
    parser.add_argument("--backlogs", nargs="+", type=int, metavar="MB", default=[20, 200, 2000])
    parser.add_argument("--congestion", help="TCP's congestion control, such as cubic (default: the system's)")
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--nodes", type=int, default=1, help="in each cluster")
    parser.add_argument("--disk", default=BUILD, help="the folder for the clusters' data")
    options = parser.parse_args()
    lab.enter()
    with tempfile.TemporaryDirectory(prefix="mirrors-", dir=options.disk) as directory:
        network = Network(pathlib.Path(directory).resolve(), ["edge"], options.nodes, gateways=1)
        for site in network.sites:
            # Otherwise a connection starts from what the previous measurement taught the kernel.
            site.run("sh -c 'echo 1 >/proc/sys/net/ipv4/tcp_no_metrics_save'")
            if options.congestion:
                site.run(f"ip route change 10.78.0.0/16 via {site.subnet}.1 congctl {options.congestion}")
        for name in options.only:
            parts[name](network, options)
            print()


if __name__ == "__main__":
    main()
