"""A scan of one sensor among many reads about what it returns, whatever the encoding of its rows."""

import base64
import itertools
import json
import random
import time

import pytest
import sluice
from byte_counts import SEED, call, io_bytes, noise, restart
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed
from waiting import wait_for

SENSORS, ROUNDS = 40, 64
START = 1709251200 * 10**9
SEEK_BYTES = 50_000
SPLITTER = """
import base64, json
from sluice_lambda import on_prefix

@on_prefix("rounds/")
def split(event, context):
    for key, value in json.loads(bytes(event.value)).items():
        context.put(key, base64.b64decode(value))
"""


def row(encoding: str, name: object, size: int) -> bytes:
    data = noise(name, size)
    if encoding == "csv":
        return ",".join(f"10{byte}.000" for byte in data[:size // 8]).encode()[:size]
    return b'["%s"]' % base64.b64encode(data)[:size - 4] if encoding == "json" else data


def write(cluster: Mixed, way: str, rounds: list[dict[str, bytes]]) -> None:
    client = sluice.Client(cluster.url, timeout=90)
    if way == "lambda":
        install_lambda(cluster, "split", SPLITTER)
    for turn, values in enumerate(rounds):
        puts = [sluice.Put(key, value, event_time=START + turn) for key, value in values.items()]
        if way == "lambda":
            client.put("rounds/all", json.dumps({key: base64.b64encode(value).decode() for key, value in values.items()}), event_time=START + turn)
        else:
            for batch in [puts] if way == "batch" else ([each] for each in puts):
                client.batch(batch)
    wait_for(lambda: [each.version for each in client.list("field/")] == [ROUNDS] * SENSORS, 120, "rows are missing")
    if way == "lambda":
        client.delete_lambda("split")
    if way != "batch":
        time.sleep(3)  # a restart would put off the repack until the 128th version


def shapes() -> list[object]:
    every = [*itertools.product(("batch", "lambda", "put"), ("csv", "binary", "json"), (300, 1500, 5000))]
    drawn = random.Random(SEED).choice(every[:9])
    return [pytest.param(*each, marks=() if each == drawn else pytest.mark.long) for each in every]


@pytest.mark.parametrize(("way", "encoding", "size"), shapes())
def test_a_scan_reads_its_own_rows(way: str, encoding: str, size: int) -> None:
    rounds = [{f"field/{sensor}/row": row(encoding, (turn, sensor), size) for sensor in range(SENSORS)} for turn in range(ROUNDS)]
    with Mixed(nodes=1, sluiced_options=("--segment-bytes", 1 << 20)) as cluster:
        cluster.wait_level(LEVEL)
        call(cluster, "PUT", "pools/field", {"shards": 1})
        write(cluster, way, rounds)
        client = sluice.Client(cluster.url, timeout=90)
        for selection in {"key": "field/7/row"}, {"prefix": "field/7/"}:
            restart(cluster)
            assert len(client.list("field/")) == SENSORS
            before = io_bytes(cluster, "rchar")
            assert [each.value for each in client.history(**selection)] == [values["field/7/row"] for values in rounds]
            cost = io_bytes(cluster, "rchar") - before
            print(f"{way} {encoding} {size} {selection}: {cost / (ROUNDS * size):.1f} times")
            assert cost < SEEK_BYTES + 4 * ROUNDS * size
