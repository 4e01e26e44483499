"""Prometheus's remote read: the protocol itself, and PromQL through a real Prometheus."""

import ctypes
import json
import shutil
import struct
import urllib.parse

import pytest
import sluice
import yaml
from accidents import running
from google.protobuf import empty_pb2, unknown_fields
from harness import BUILD, ROOT, Cluster, Http, Process, free_ports
from mixed import Mixed
from token_tools import secured

T0, SECOND = 1777615200, 10**9  # in seconds
EQ, NEQ, RE, NRE = range(4)
SNAPPY = ctypes.CDLL("libsnappy.so.1")


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    return varint(number << 3) + varint(value % 2**64) if isinstance(value, int) else varint(number << 3 | 2) + varint(len(value)) + value


def fields(message, number):
    return [each.data for each in unknown_fields.UnknownFieldSet(empty_pb2.Empty.FromString(message)) if each.field_number == number]


def snappy(function, data):
    out, size = ctypes.create_string_buffer(1 << 22), ctypes.c_size_t(1 << 22)
    assert function(data, ctypes.c_size_t(len(data)), out, ctypes.byref(size)) == 0
    return out.raw[:size.value]


def query(*matchers, start=0, end=2**62):
    packed = (field(3, field(1, kind) + field(2, name.encode()) + field(3, value.encode())) for name, kind, value in matchers)
    return field(1, field(1, start) + field(2, end) + b"".join(packed))


def post(caller, request):
    return caller.call("POST", "/api/v1/read", snappy(SNAPPY.snappy_compress, request), Content_Type="application/x-protobuf", Content_Encoding="snappy")


def series_of(message):
    labels = [(fields(each, 1)[0].decode(), fields(each, 2)[0].decode()) for each in fields(message, 1)]
    assert labels == sorted(dict(labels).items())
    return dict(labels), [(sum(fields(each, 2)), struct.unpack("<d", struct.pack("<Q", sum(fields(each, 1))))[0]) for each in fields(message, 2)]


def read(caller, request):
    """The labels and samples of each query's series."""
    answer = post(caller, request)
    assert answer.status == 200, answer.body
    return [[series_of(each) for each in fields(result, 1)] for result in fields(snappy(SNAPPY.snappy_uncompress, answer.body), 1)]


def names(caller, *matchers):
    return sorted(labels["__name__"] for labels, _ in read(caller, query(*matchers))[0])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        with sluice.Client(started.url, timeout=60) as client:
            client.put_many((f"barn/{side}", {"celsius": base + minute, "open": minute == 10, "note": "x"}, (T0 + 60 * minute) * SECOND)
                            for side, base in (("north", 10), ("south", 20)) for minute in range(11))
            client.put_many(("barnyard/meter", 1000 + 30 * minute, (T0 + 60 * minute) * SECOND) for minute in range(11))
        points = "\n".join(f"air,room={room},floor={floor} celsius={celsius},fans=2i {T0}" for room, floor, celsius in (("a/b", 1, 18), ("c", 1, 22), ("d", 2, 30)))
        assert started.http().call("POST", "/write?db=farm&precision=s", points).status == 204
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


@pytest.mark.deep
@pytest.mark.skipif(shutil.which("prometheus") is None, reason="Prometheus is not installed (Debian package prometheus)")
def test_promql_works_with_the_configuration_of_the_guide(cluster, tmp_path):
    (port,) = free_ports(1)

    def ask(expression, path="query", **times):
        return Http(port).call("GET", f"/api/v1/{path}?" + urllib.parse.urlencode({"query": expression, **(times or {"time": T0 + 600})})).json

    def values(expression, label="key", **times):
        answer = ask(expression, **times)
        assert "warnings" not in answer, answer
        return {each["metric"].get(label): float(each["value"][1]) for each in answer["data"]["result"]}

    def is_ready():
        try:
            return Http(port).call("GET", "/-/ready").status == 200
        except ConnectionError:
            return False

    with secured(cluster) as server:
        config = yaml.safe_load((ROOT / "docs/guides/prometheus.md").read_text().split("```yaml")[1].split("```")[0])
        config["remote_read"][0] |= {"url": f"http://127.0.0.1:{server.port}/api/v1/read", "authorization": {"credentials_file": str(tmp_path / "token")}}
        (tmp_path / "token").write_text(server.root.create("read:barn/", "read:farm/", "read:barnyard/").token)
        (tmp_path / "prometheus.yml").write_text(yaml.safe_dump(config | {"global": {"external_labels": {"site": "north"}}}))
        with running(Process("prometheus", ["prometheus", f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/data",
                                            f"--web.listen-address=127.0.0.1:{port}"], tmp_path / "prometheus.log")):
            cluster.wait_for(is_ready, 60, "Prometheus does not start")
            assert values("barn_north_celsius") == {"barn/north": 20}
            assert values("avg_over_time(barn_north_celsius[1h])") == {"barn/north": 15}
            assert values('{__name__=~"barn_.+_celsius"} > 25') == {"barn/south": 30}
            assert values('max_over_time({__name__=~"barn_.+_open"}[1h])') == {"barn/north": 1, "barn/south": 1}
            assert values("barn_north_celsius * barn_north_open") == {"barn/north": 20}
            assert values("barn_south_celsius - ignoring(key) barn_north_celsius") == {None: 10}
            assert values("rate(barnyard_meter[5m])") == {"barnyard/meter": pytest.approx(0.5)}
            assert values('max by (room) (farm_air_celsius{floor="1"})', "room", time=T0) == {"a/b": 18, "c": 22}
            assert values("last_over_time(farm_air_fans{room!~'a.*|c'}[7d])", "room") == {"d": 2}
            assert values("up") == {}
            (line,) = ask("barn_south_celsius", "query_range", start=T0, end=T0 + 600, step=300)["data"]["result"]
            assert line["values"] == [[T0, "20"], [T0 + 300, "25"], [T0 + 600, "30"]]
            assert "at most 1024 bytes" in ask(f'{{key=~"{"a" * 1025}"}}')["warnings"][0]


@pytest.mark.parametrize(("key", "reading", "expected"), [
    ("meters/house", 8215.5, [{"__name__": "meters_house"}]),
    ("plugs/tv-1", {"energy": {"watts": 80}, "energy_watts": 1, "on": False, "list": [1], "text": "1", "none": None},
     [{"__name__": "plugs_tv_1_energy_watts", "member": "/energy/watts"}, {"__name__": "plugs_tv_1_energy_watts"}, {"__name__": "plugs_tv_1_on"}]),
    ("1st/küche", {"温度": 1, "湿度": 2, "a/b": 3, "m" * 255: 4},
     [{"__name__": "_1st_k_che___", "member": "温度"}, {"__name__": "_1st_k_che___", "member": "湿度"}, {"__name__": "_1st_k_che_a_b", "member": "/a~1b"}]),
    ("a=b/key=1/__name__=2/path=%2Fvar/load=5%/x-y=3/x.y=4/=/v", 1,
     [{"__name__": "a_b___v", "tag_key": "1", "tag___name__": "2", "path": "/var", "load": "5%", "x_y": "3"}]),
    ("waves/one", [1, 2], []),
])
def test_keys_and_members_become_names_and_labels(cluster, client, key, reading, expected):
    client.put(key, reading)
    assert [labels for labels, _ in read(cluster.http(), query(("key", EQ, key)))[0]] == [each | {"key": key} for each in expected]
    for name in (each["__name__"] for each in expected):
        assert set(names(cluster.http(), ("__name__", EQ, name))) == set(names(cluster.http(), ("__name__", RE, name))) == {name}


def test_each_query_gets_its_own_series_and_range(cluster):
    minute = [(T0 + 60 * each) * 1000 for each in range(11)]
    results = read(cluster.http(), query(("__name__", EQ, "barn_north_celsius"), start=minute[1], end=minute[2]) + query(("key", EQ, "none")) +
                   query(("key", RE, "barn/.*"), start=minute[1], end=minute[0]) +
                   query(("key", RE, "barn/.*"), ("key", NEQ, "barn/north"), ("__name__", NRE, ".*celsius"), ("room", RE, ""), start=minute[9]) + field(2, b"\1\0"))
    assert [[samples for _, samples in each] for each in results] == [[[(minute[1], 11), (minute[2], 12)]], [], [], [[(minute[9], 0), (minute[10], 1)]]]


def test_samples_are_in_the_order_of_event_time_whatever_else_the_key_holds(cluster, client):
    def put(value, milliseconds, *options):
        cluster.cli("put", "mixed", "--event-time", f"{T0 * SECOND + int(milliseconds * 10**6)}ns", *options, input=value)

    for arguments in ("3", 3), ("1", 1), ("1.5", 1.9), ("9", 2, "-t", "image/png"), ("{", 4), ("5", 5), ("ON", 6):
        put(*arguments)
    client.request("POST", "/v1/withdraw/mixed", query={"from": f"{T0}005ms", "to": f"{T0}005ms"})
    client.delete("mixed")
    assert read(cluster.http(), query(("__name__", EQ, "mixed")))[0][0][1] == [(T0 * 1000 + 1, 1.5), (T0 * 1000 + 3, 3)]


def test_a_long_series_is_whole(cluster, client):
    client.put_many(("long", {"v": i, "padding": "x" * 500}, (T0 + i) * SECOND) for i in range(5000))
    assert read(cluster.http(), query(("__name__", EQ, "long_v")))[0][0][1] == [((T0 + i) * 1000, i) for i in range(5000)]


def test_a_token_sees_only_its_keys(cluster):
    everything = ("__name__", RE, ".*(celsius|meter)")
    with secured(cluster) as server:
        assert post(Http(server.port), query(everything)).status == 401
        barn = server.root.create("read:barn/", "write:barn/north/", "metrics")
        assert names(barn, everything) == names(barn, ("key", RE, "bar.*"), everything) == ["barn_north_celsius", "barn_south_celsius"]
        assert names(barn, ("__name__", EQ, "barnyard_meter")) == names(barn, ("key", EQ, "barnyard/meter")) == []
        assert names(server.root.create("read:farm/air/floor=2/", "read:farm/air/", "read:barnyard/"), everything) == ["barnyard_meter", *["farm_air_celsius"] * 3]
        assert names(server.root, ("key", RE, "_sluice/.*")) == names(server.root, ("key", RE, "_slu.*")) == []


@pytest.mark.parametrize(("request_body", "status", "words"), [
    (b"\xff", 400, "not a ReadRequest"), (query(("a", 7, "b")), 400, "unknown type 7"), (query(("a", RE, "(")), 400, "the matcher of a"),
    (query() + field(2, b"\1"), 400, "SAMPLES"), (query() * 17, 413, "the limit is 16"), (query(*[("a", EQ, "b")] * 65), 413, "the limit is 64"),
    (query(("a", EQ, "b" * 65536)), 413, "the limit is 65536"),
], ids=["garbage", "type", "regex", "chunks", "queries", "matchers", "bytes"])
def test_a_bad_request_names_the_cause(cluster, request_body, status, words):
    answer = post(cluster.http(), request_body)
    assert answer.status == status and words in answer.json["detail"], answer.body


@pytest.mark.deep
def test_an_oversized_query_names_its_limit(cluster, client):
    wide = json.dumps({f"m{i}": 1 for i in range(5001)}).encode()
    client.put_many(("wide/long", wide, (T0 + i) * SECOND) for i in range(400))
    client.put_many((f"wide/many/{i}", wide) for i in range(10))
    client.put_many([*((f"many/big/{i}", 1) for i in range(10001)), ("many/small", 1)])
    for prefix, words in ("wide/long", "2,000,000 samples"), ("wide/many/", "50,000 series"), ("many/", "10000 keys"):
        answer = post(cluster.http(), query(("key", RE, prefix + ".*")))
        assert answer.status == 413 and words in answer.json["detail"], answer.body
    assert len(read(cluster.http(), query(("__name__", EQ, "wide_long_m7")))[0][0][1]) == 400
    assert names(cluster.http(), ("__name__", EQ, "many_small")) == ["many_small"]
    assert names(cluster.http(), ("__name__", RE, "many_big_999.")) == [f"many_big_999{i}" for i in range(10)]


def test_old_nodes_cause_an_error_and_no_empty_result(released_7):
    with Mixed(released_7, BUILD, nodes=1) as old:
        old.wait_level(7)
        assert old.http().put("meter", "1").status == 201
        answer = post(old.http(), query(("__name__", EQ, "meter")))
        assert answer.status == 422 and "upgrade all nodes" in answer.json["detail"]
