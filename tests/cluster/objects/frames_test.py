"""A film of moving sensors, taken while leaders are killed: each cut shows what was, exactly; reading the latest values one after another shows what never was.

`PYTHONPATH=tests/lib python3 tests/cluster/objects/frames_test.py FILE.png` shows both films, one above the other (python3-matplotlib)"""

import base64
import http.client
import json
import multiprocessing
import random
import signal
import sys
import time

import film
import pytest
from harness import BUILD, Busy, Cluster, Http, Process, free_ports


class Frame:
    """What a reader saw: per sensor a version and its bytes, or None."""

    def __init__(self, asked, at_ns, seen):
        self.asked, self.at_ns, self.seen = asked, at_ns, seen

    def steps(self):
        """Of each sensor; 0: it has put nothing yet."""
        return [json.loads(shown[1])["step"] if shown else 0 for shown in self.seen]

    def spread(self):
        """How many steps lie between the oldest and the newest that it shows: 0 or 1 at any one instant."""
        return max(self.steps()) - min(self.steps())


def snapshot(http_client, at=None, timeout="5s"):
    """One cut: at a time (nanoseconds), or now."""
    asked = time.monotonic_ns()
    question = {"keys": film.KEYS, **({"at": str(at)} if at else {})}
    answer = http_client.call("POST", "/v1/snapshot", json.dumps(question), Content_Type="application/json", Sluice_Timeout=timeout)
    assert answer.status == 200, (answer.status, answer.body[:300])
    shown = {each["key"]: (each["version"], base64.b64decode(each["data"])) for each in answer.json["objects"]}
    return Frame(asked, int(answer.json["at_ns"]), [shown.get(key) for key in film.KEYS])


def latest(http_client):
    """What a program without cuts does: it reads one object after another."""
    asked, seen = time.monotonic_ns(), []
    for key in film.KEYS:
        answer = http_client.get(key)
        assert answer.status in (200, 404), (answer.status, answer.body[:300])
        seen.append((int(answer.headers["Sluice-Version"]), answer.body) if answer.status == 200 else None)
    return Frame(asked, 0, seen)


class Film:
    """The sensors' process, which the readers must not slow down, and two gateways, since no gateway knows what went through the other."""

    def __init__(self, cluster):
        self.cluster = cluster
        port, grpc_port = free_ports(2)
        self.second = Process("gateway2", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}", "--nodes",
                                           ",".join(cluster.addresses.values())], cluster.directory / "gateway2.log")
        self.ports = [cluster.http_port, port]
        self.steps, self.stopping, self.result = multiprocessing.Value("i", 0), multiprocessing.Event(), multiprocessing.Queue()
        self.process = multiprocessing.Process(target=self.run, daemon=True)
        self.truth = self.repeated = None

    def run(self):
        try:
            self.result.put(film.record(self.ports, self.steps, self.stopping))
        except Exception as error:  # noqa: BLE001 - told to whoever waits
            self.result.put(error)

    def __enter__(self):
        self.second.start()
        self.cluster.wait_for(lambda: Http(self.ports[1], 5).put("_ready", b"1").status in (200, 201), 20, "the second gateway takes no writes")
        self.process.start()
        self.cluster.wait_for(lambda: self.steps.value > 0, 20, "the film does not begin")
        return self

    def end(self):
        self.stopping.set()
        result = self.result.get(timeout=60)
        if isinstance(result, Exception):
            raise result
        puts, self.repeated = result
        self.truth = film.Truth(puts)
        return self.truth

    def __exit__(self, *_):
        self.stopping.set()
        self.process.join(5)
        self.process.kill()
        self.second.kill(signal.SIGTERM)


class Readers(Busy):
    """One thread takes cuts of now, of the past and of a moment to come, another reads the latest values. What fails while nobody leads is asked again."""

    def __init__(self, ports):
        super().__init__(self.guard, (self.take_cuts, self.read_latest))
        self.ports = ports
        self.cuts, self.latest, self.now, self.error = [], [], [], None

    def guard(self, body):
        draw = random.Random(1)
        clients = [Http(port, 10) for port in self.ports]
        while not self.stopping.is_set():
            try:
                body(draw, draw.choice(clients))
            except (OSError, http.client.HTTPException):
                continue
            except Exception as error:  # noqa: BLE001 - told at the end
                self.error = error
                return

    def take_cuts(self, draw, client):
        frame = snapshot(client)
        self.now.append(frame)
        self.cuts.append(frame)
        self.cuts.append(snapshot(client, frame.at_ns - draw.randrange(1_000_000_000)))
        self.cuts.append(snapshot(client, frame.at_ns + draw.randrange(200_000_000)))

    def read_latest(self, _, client):
        self.latest.append(latest(client))

    def torn(self):
        return [frame for frame in self.latest if frame.spread() > 1]

    def __exit__(self, *_):
        super().__exit__()
        if self.error:
            raise self.error


def check_cut(truth, frame):
    """The cut is the record's state at its time: no put too many, none too few, each with its bytes."""
    for sensor, (shown, put) in enumerate(zip(frame.seen, truth.at(frame.at_ns))):
        expected = (put.version, put.body) if put else None
        assert shown == expected, f"at {frame.at_ns} {film.KEYS[sensor]} was {expected}, and the cut shows {shown}"


def check_fresh(truth, frame):
    """A cut of now holds everything that was acknowledged before it was asked for."""
    for sensor, puts in enumerate(truth.puts):
        known = max((put.version for put in puts if put.ended < frame.asked), default=0)
        shown = frame.seen[sensor][0] if frame.seen[sensor] else 0
        assert shown >= known, f"{film.KEYS[sensor]} had version {known} before the cut was asked for, which shows {shown}"


def kill_leaders(cluster, times):
    for number in range(times):
        time.sleep(0.7)
        leader = cluster.leader_of(film.KEYS[number])
        cluster.nodes[leader].kill(signal.SIGKILL)
        time.sleep(0.8)
        cluster.nodes[leader].start()
        cluster.wait_for(lambda leader=leader: caught_up(cluster, leader), 20, f"node {leader} has not caught up")


def caught_up(cluster, node):
    lags = [int(replica["lag"]) for shard in cluster.status()["shards"] for replica in shard["replicas"] if replica["node"] == node]
    return len(lags) > 0 and all(lag < 500 for lag in lags)


def listed(http_client, at):
    """The same cut as a listing, page by page: versions by key."""
    versions, cursor = {}, ""
    while True:
        answer = http_client.call("GET", f"/v1/objects?prefix={film.PREFIX}&limit=40&at={at}{cursor}")
        assert answer.status == 200, (answer.status, answer.body[:300])
        versions.update({each["key"]: each["version"] for each in answer.json["objects"]})
        if not answer.json.get("cursor"):
            return [versions.get(key) for key in film.KEYS]
        cursor = f"&cursor={answer.json['cursor']}"


def check_edges(truth, http_client, count):
    """A put belongs to the cut at its own time, and not to the one a nanosecond earlier."""
    draw = random.Random(2)
    for _ in range(count):
        put = draw.choice(draw.choice(truth.puts))
        for at in (put.time_ns, put.time_ns - 1):
            check_cut(truth, snapshot(http_client, at))


@pytest.mark.deep
def test_every_cut_of_a_film_is_what_was_while_leaders_are_killed_and_latest_reads_tear():
    with Cluster() as cluster, Film(cluster) as recording:
        with Readers(recording.ports) as readers:
            kill_leaders(cluster, 2)
            # A film that no frame tears would not see a cut that does.
            cluster.wait_for(lambda: len(readers.torn()) >= 3, 20, "reading latest values one after another does not tear the film")
        truth = recording.end()
        shards = {each["shard"] for each in cluster.http().call("GET", f"/v1/objects?prefix={film.PREFIX}").json["objects"]}
        assert len(shards) >= 4, f"the sensors live in {len(shards)} shards"
        for frame in readers.cuts:
            check_cut(truth, frame)
        for frame in readers.now:
            check_fresh(truth, frame)
        torn = [frame for frame in readers.cuts if frame.spread() > 1]
        assert not torn, f"{len(torn)} of {len(readers.cuts)} cuts show steps that never were together, the first: {sorted(set(torn[0].steps()))}"
        client = cluster.http()
        for frame in random.Random(3).sample(readers.cuts, min(30, len(readers.cuts))):
            assert snapshot(client, frame.at_ns).seen == frame.seen, f"the cut at {frame.at_ns} shows other things now"
            assert listed(client, frame.at_ns) == [shown and shown[0] for shown in frame.seen], f"the listing at {frame.at_ns} is not the snapshot"
        check_edges(truth, client, 30)
        print(f"      {recording.steps.value} steps of {film.SENSORS} sensors over {len(shards)} shards, {recording.repeated} puts repeated; {len(readers.cuts)} cuts, all exact; "
              f"{len(readers.torn())} of {len(readers.latest)} frames of latest values torn, over {max(frame.spread() for frame in readers.latest)} steps at most", flush=True)


def test_an_instant_that_was_seen_once_is_shown_by_a_node_that_is_left_alone():
    with Cluster() as cluster:
        client = cluster.http()
        for number in range(24):
            assert client.put(f"{film.PREFIX}{number}", str(number).encode()).status == 201
        time.sleep(1.2)  # nobody writes any more, so no entry tells the followers what time it is
        seen = client.call("GET", f"/v1/objects?prefix={film.PREFIX}").json
        time.sleep(0.3)
        for node in (1, 2):
            cluster.nodes[node].kill(signal.SIGKILL)
        answer = client.call("GET", f"/v1/objects?prefix={film.PREFIX}&at={seen['at_ns']}")
        assert answer.status == 200 and answer.json["objects"] == seen["objects"], (answer.status, answer.body[:300])
        answer = client.call("GET", f"/v1/objects?prefix={film.PREFIX}", Sluice_Timeout="1s")
        assert answer.status in (503, 504), f"one node of three answered for now with {answer.status}"


def picture(path, columns=6):
    """Above: cuts at instants of the film. Below: what reading one value after another made of the same moments."""
    import matplotlib  # noqa: PLC0415 - nobody else needs it
    matplotlib.use("Agg")
    from matplotlib import pyplot  # noqa: PLC0415
    from PIL import Image  # noqa: PLC0415
    with Cluster() as cluster, Film(cluster) as recording:
        with Readers(recording.ports) as readers:
            time.sleep(8)
        truth = recording.end()
        client, pairs = cluster.http(), []
        for column in range(columns):
            torn = min(readers.torn(), key=lambda frame: film.distance_to_moment(frame.steps(), (column + 0.5) / columns))
            pairs.append((snapshot(client, max(puts[film.middle(torn.steps()) - 1].time_ns for puts in truth.puts)), torn))
    figure, axes = pyplot.subplots(2, 1, figsize=(10, 4.6), dpi=100)
    rows = (("one snapshot at each moment: what was", "#2c7a51"), ("one get after another: what never was", "#b3372f"))
    for row, (axis, (title, colour)) in enumerate(zip(axes, rows)):
        for column, frames in enumerate(pairs):
            axis.fill(*film.drawn(frames[row].seen, column), facecolor=colour, edgecolor=colour, linewidth=0.8, joinstyle="round")
        axis.set_title(title, loc="left", fontsize=13, color=colour)
        axis.axhline(0, color="#8a8a8a", linewidth=1)
        axis.set_aspect("equal")
        axis.set_axis_off()
    figure.tight_layout()
    figure.savefig(path)
    Image.open(path).convert("RGB").quantize(32).save(path, optimize=True)
    print(f"{path}: {[frames[0].spread() for frames in pairs]} steps apart above, {[frames[1].spread() for frames in pairs]} below")


if __name__ == "__main__":
    picture(sys.argv[1])
