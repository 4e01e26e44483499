"""A node stores JSON rows as columns. Every read of them gives what it gives in a volatile pool, which has none."""

import json
import random
import signal
import time

import sluice
from harness import Cluster

ROWS, START, S = 700, 1_709_251_200, 10**9
WINDOW_S = 1.2  # after which the rows are in both tiers
MEMBERS = "t", "meter", "state", "/gps/1", "gps", "battery"
QUERIES = {"aggregates/{}?step=1h": MEMBERS, "aggregates/{}?step=1h&increase=true&from=2024-03-01T03:00:00Z": MEMBERS,
           "aggregates/{}?step=2h&states=true&to=2024-03-01T11:00:00Z": ("state", "battery")}


def row(draw, number):
    temperature = draw.choice([round(draw.gauss(0, 3), 2)] * 30 + [None, -0.0, 1e-7, 2**53 + 1, "off"])
    members = {"t": temperature, "meter": number % 300 * 1.5, "state": ("idle", "run")[number // 50 % 2], "gps": [47.1, draw.randrange(10**6) / 10**5]}
    return json.dumps(members | ({"battery": 100 - number // 10} if number % 5 == 0 else {})).encode()


def everything(cluster, client, key):
    def read(query, member):
        response = cluster.http().call("GET", f"/v1/{query.format(key)}&member={member}", Accept="text/csv")
        assert response.status == 200, response.body
        return response.body.replace(key.encode(), b"")

    def by_commit(member):
        series, = cluster.http().call("GET", f"/v1/aggregates/{key}?step=36500d&clock=commit&member={member}").json["series"]
        return series["steps"]

    scans = {(query, member): read(query, member) for query, members in QUERIES.items() for member in members}
    tensors = {member: client.tensor(key, clock="event")[START * S:][member].pandas().to_csv(header=False) for member in ("meter", "battery", "gps")}
    return scans, [*map(by_commit, MEMBERS)], tensors, [each.value for each in client.history(key)]


def test_scans_and_histories_equal_those_of_a_volatile_pool():
    draw = random.Random(1)
    rows = [row(draw, number) for number in range(ROWS)]
    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        client.put_pool("memory", kind="volatile")
        for key in "memory/a", "disk/a":
            client.put_many(sluice.Put(key, each, "application/json", event_time=(START + 60 * number) * S) for number, each in enumerate(rows))
            client.put_many([sluice.Put(key, rows[0], "application/json", event_time=(START + 60 * 333) * S)], replace=True)
        wanted = everything(cluster, client, "memory/a")
        assert wanted[-1][:333] == rows[:333]
        time.sleep(WINDOW_S)
        assert everything(cluster, client, "disk/a") == wanted
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        cluster.wait_ready(60)
        assert everything(cluster, client, "disk/a") == wanted
