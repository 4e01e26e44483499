#!/usr/bin/python3
"""Two farms mirror frames up to a centre and models down, over 100 ms round trips with 1% loss, through faults.

    three_sites.py DIRECTORY

Each site has three nodes and two gateways. Their logs stay in DIRECTORY. It needs root.

SLUICE_SEED           chooses the faults, values and lost packets, though not their timing (default: 1)
SLUICE_SITES_SECONDS  repeats the faults for this long, and adds slower ones and a large object for each mirror.
                      The nodes then keep their data in DIRECTORY instead of on a tmpfs.
"""

import os
import pathlib
import random
import signal
import socket
import sys
import threading
import time
import traceback
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[3] / "lib"))
import lab
from sites_kit import CENTRE, FIRST_PORT, ONE_WAY_MS, PATIENCE_S, Network, Site, in_parallel, until
from sites_load import WITNESS, Farm, Mirror, Trainer, Viewer, check_witness, cut_request

LOSS_PERMILLE = 10


class Scenario:
    def __init__(self, directory, seed):
        self.seed, self.began = seed, time.monotonic()
        self.network = Network(directory, ("north", "south"), nodes=3, gateways=2)
        self.centre, self.edges = centre, edges = self.network.centre, self.network.edges
        self.writers = {centre: Trainer(centre, "models/", seed)} | {edge: Farm(edge, "farm/", seed) for edge in edges}
        self.up = {edge: Mirror(f"frames-{edge.name}", edge, self.writers[edge], centre, f"sites/{edge.name}/") for edge in edges}
        self.down = {edge: Mirror(f"models-{edge.name}", edge, self.writers[centre], edge, "models/") for edge in edges}
        self.mirrors, self.viewers = [*self.up.values(), *self.down.values()], {}

    def say(self, text):
        print(f"{time.monotonic() - self.began:6.1f} s  {text}\n", end="", flush=True)

    def start(self):
        self.network.set_weather(self.seed, LOSS_PERMILLE)
        in_parallel(Site.start, self.network.sites)
        self.centre.call("POST", "/v1/lambdas?name=witness", WITNESS, Content_Type="text/x-python", Sluice_Timeout="25s")
        self.centre.call("PATCH", "/v1/lambdas/witness", b'{"deletes": true}', Content_Type="application/json", Sluice_Timeout="25s")
        for writer in self.writers.values():
            writer.start()
        in_parallel(self.connect, self.edges)
        since_ns = self.catch_up(self.centre)
        for site in self.network.sites:
            self.viewers[site] = Viewer([each for each in self.mirrors if each.target is site], since_ns, self.seed)
            self.viewers[site].start()

    def connect(self, edge):
        began = time.monotonic()
        with edge.inside(socket.socket) as outward, self.centre.inside(socket.socket) as inward:
            outward.settimeout(PATIENCE_S)
            outward.connect((CENTRE, FIRST_PORT))
            assert time.monotonic() - began >= 2 * ONE_WAY_MS / 1000, "the link has no delay"
            assert inward.connect_ex((edge.wan_address, FIRST_PORT)) != 0, f"the centre can connect to {edge.name}"
        self.writers[edge].wait_steps(2)  # the mirror begins with a history
        credentials = self.centre.credentials(edge.name, f"write:{self.up[edge].into}", "read:models/")
        self.up[edge].add(credentials)
        self.down[edge].add(credentials)

    def catch_up(self, site):
        """Waits until the site's mirrors have passed the present, which it returns."""
        now_ns = max(time.time_ns(), *(writer.last_ns for writer in self.writers.values()))
        for mirror in self.mirrors:
            if site in (mirror.source, mirror.target):
                mirror.wait_past(now_ns)
        return now_ns

    def wait_for_traffic(self, site):
        """The next fault should hit a mirror that is sending."""
        now_ns, mirrors = time.time_ns(), [each for each in self.up.values() if site in (each.source, each.target)]
        until(lambda: any(each.has_passed(now_ns) for each in mirrors), f"no mirror of {site.name} recovers")

    def carry_on(self, site, steps):
        """Holds a fault until the site has written, and the centre has served a cut."""
        viewer = self.viewers[self.centre]
        cuts = len(viewer.cuts)
        self.writers[site].wait_steps(steps)
        until(lambda: len(viewer.cuts) > cuts, "the centre serves no cut")

    def runner(self, edge, draw):
        """The gateway that last began to run one of the edge's mirrors. Log lines start with their time."""
        text = f"running the mirror {draw.choice([self.up, self.down])[edge].name}"
        starts = {line: each for each in edge.gateways for line in each.log.read_text().splitlines() if text in line}
        return starts[max(starts)]

    # --- Faults ---

    def kill_leader(self, site, draw):
        leaders = until(lambda: [each["leader"] for each in site.call("GET", "/v1/cluster").json["shards"] if each["leader"]],
                        f"{site.name} has no leader")
        node = site.nodes[leaders[int(draw.random() * len(leaders))] - 1]
        node.kill()
        self.carry_on(site, 4)
        node.start()

    def kill_gateway(self, site, draw):
        gateway = draw.choice(site.gateways)
        gateway.kill()
        self.carry_on(site, 2)
        gateway.start()

    def kill_everything(self, site, _):
        site.kill()
        site.start()

    def kill_runner(self, edge, draw):
        gateway = self.runner(edge, draw)
        gateway.kill()
        self.catch_up(edge)  # only the other gateway can do that
        gateway.start()

    def freeze_runner(self, edge, draw):
        """The gateway wakes up with pages in flight, after the other has taken over. Clients wait for it meanwhile."""
        gateway = self.runner(edge, draw)
        gateway.kill(signal.SIGSTOP)
        now_ns = time.time_ns()
        self.centre.call(*cut_request([self.up[edge]], now_ns))
        gateway.kill(signal.SIGCONT)

    def partition(self, edge, draw, only_down=False):
        self.network.partition(edge, only_down)
        self.carry_on(edge, draw.randint(3, 6))
        self.network.heal(edge)

    def lose_responses(self, edge, draw):
        self.partition(edge, draw, only_down=True)

    def outlast_connections(self, edge, _):
        self.network.partition(edge)
        until(lambda: self.up[edge].status()["state"] == "failing", f"{edge.name} does not report the partition")
        self.network.heal(edge)

    def round_of_faults(self, number):
        """The three sites suffer their faults at the same time. The first round leaves out the slow ones."""
        draw = random.Random(f"{self.seed} {number}")
        first, second = draw.sample(self.edges, 2)
        plans = {self.centre: [self.kill_leader, self.kill_gateway, self.kill_everything],
                 first: [self.kill_runner, self.kill_leader],
                 second: [self.kill_leader, self.lose_responses]}
        if number > 0:
            plans[first] += [self.freeze_runner, self.partition]
            plans[second] += [self.kill_everything, self.outlast_connections]

        def suffer(site):
            draw = random.Random(f"{self.seed} {number} {site.name}")
            for fault in draw.sample(plans[site], len(plans[site])):
                time.sleep(draw.random() / 2)
                self.check_alive(site)
                self.say(f"{site.name}: {fault.__name__}")
                fault(site, draw)
                self.wait_for_traffic(site)

        in_parallel(suffer, self.network.sites)

    # --- Checks ---

    def check_alive(self, site):
        for process in site.processes:
            assert process.running(), f"{process.name} at {site.name} exited with {process.child.returncode}"

    def check_partitioned_site_is_named(self):
        lost, other = random.Random(self.seed).sample(self.edges, 2)
        self.say(f"{lost.name}: partition until it is named")
        self.network.partition(lost)
        self.writers[lost].wait_steps(2)
        at_ns = self.writers[lost].last_ns  # of a write that cannot have arrived
        cuts, both = self.viewers[self.centre].cuts, list(self.up.values())
        cuts.append(([self.up[other]], self.centre.call(*cut_request([self.up[other]], at_ns)).json))

        def named():
            """A stalled centre also responds with 504, and names no mirror."""
            detail = self.centre.call(*cut_request(both, at_ns), expect=[504], Sluice_Timeout="1s").json["detail"]
            assert self.up[other].name not in detail, detail
            return self.up[lost].name in detail and detail

        self.say(until(named, f"the centre does not name {lost.name}"))
        self.network.heal(lost)
        cuts.append((both, self.centre.call(*cut_request(both, at_ns)).json))

    def check_results(self):
        for loop in (*self.writers.values(), *self.viewers.values()):
            loop.finish()
        self.catch_up(self.centre)
        for mirror in self.mirrors:
            self.say(f"{mirror.name}: {mirror.check_histories()} versions match")
        for site, viewer in self.viewers.items():
            during = len(viewer.cuts)
            viewer.take_boundaries(15)
            viewer.check()
            self.check_alive(site)
            self.say(f"{site.name}: {len(viewer.cuts)} cuts are exact, {during} of them taken during the faults")
        self.say(f"the lambda saw each of {check_witness(self.centre, self.up.values())} events once")
        self.say(f"packets: {self.network.router.end_weather()}")

    def run(self, seconds):
        if seconds == 0:
            for site in self.network.sites:
                lab.sh("mount -t tmpfs none data", cwd=site.directory)
        self.start()
        self.check_partitioned_site_is_named()
        for writer in self.writers.values():
            writer.large_wanted = seconds > 0
        number = 0
        while number < (2 if seconds else 1) or time.monotonic() < self.began + seconds:
            self.round_of_faults(number)
            number += 1
        self.check_results()
        in_parallel(Site.erase, self.network.sites)

    def fail(self, error):
        """Ends the run from any thread. The servers end with this process, which is the first of their PID namespace."""
        self.network.print_logs()
        traceback.print_exception(error, file=sys.stdout)
        self.say(f"failed with SLUICE_SEED={self.seed}")
        os._exit(1)


def main():
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    lab.enter()
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print(f"SLUICE_SEED={seed}", flush=True)
    scenario = Scenario(pathlib.Path(sys.argv[1]).resolve(), seed)
    threading.excepthook = lambda raised: scenario.fail(raised.exc_value)
    sys.excepthook = lambda _kind, error, _trace: scenario.fail(error)
    scenario.run(float(os.environ.get("SLUICE_SITES_SECONDS", "0")))
    scenario.say("all checks passed")


if __name__ == "__main__":
    main()
