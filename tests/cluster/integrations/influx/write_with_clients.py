"""Writes with PyPI's two InfluxDB clients, and prints the errors that they raise. usage: PORT DATABASE TOKEN"""

import datetime
import json
import sys

import influxdb
import influxdb_client
from influxdb_client.client.write_api import SYNCHRONOUS
from influxdb_client.rest import ApiException

PORT, DATABASE, TOKEN = sys.argv[1:]
TIME = datetime.datetime(2023, 11, 14, 22, 13, 20, tzinfo=datetime.UTC)
FIELDS = {"value": 21.0, "count": 7, "open": True, "friendly name": 'the "barn", a\\b'}


def point(client, **tags):
    return {"measurement": "°C", "tags": {"client": client, "room": "north, left=1", **tags}, "time": TIME, "fields": FIELDS}


def first():
    for packed in False, True:
        client = influxdb.InfluxDBClient("127.0.0.1", int(PORT), "anyone", TOKEN, DATABASE, gzip=packed)
        assert client.ping() and client.write_points([])
        for precision in None, "n", "u", "ms", "s":
            assert client.write_points([point("1", gzip=str(packed))], time_precision=precision, consistency="one")
    for writer, line in (client, "m v=oops"), (influxdb.InfluxDBClient("127.0.0.1", int(PORT), database=DATABASE), "m v=1"):
        try:
            writer.write_points([line], protocol="line")
        except influxdb.exceptions.InfluxDBClientError as error:
            yield error.code, json.loads(error.content)["error"]


def second():
    url = f"http://127.0.0.1:{PORT}"
    for packed in False, True:
        with influxdb_client.InfluxDBClient(url, TOKEN, org="any org", enable_gzip=packed) as client:
            assert client.ping() and client.version()
            writer = client.write_api(SYNCHRONOUS)
            writer.write(DATABASE, record=b"")
            for precision in "ns", "us", "ms", "s":
                writer.write(DATABASE, record=point("2", gzip=str(packed)), write_precision=precision)
            with client.write_api(influxdb_client.WriteOptions(batch_size=100)) as batching:
                batching.write(DATABASE, record=[influxdb_client.Point("batched").field("v", i).time(TIME + datetime.timedelta(seconds=i)) for i in range(250)])
    for token, line in (TOKEN, "m v=oops"), ("a-token-that-nobody-has", "m v=1"):
        with influxdb_client.InfluxDBClient(url, token, org="any") as client:
            try:
                client.write_api(SYNCHRONOUS).write(DATABASE, record=line)
            except ApiException as error:
                yield error.status, error.message


print(json.dumps([*first(), *second()]))
