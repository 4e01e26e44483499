"""What points become, and what happens to bad ones."""

import gzip
import json
import os
import random
import socket
import time

import pytest
from gateway_tools import gateway
from influx_kit import T0, Database, series_of, series_text


def test_a_point_becomes_a_reading_under_its_measurement_and_sorted_tags(db):
    answer = db.write(f'air,room=north,floor=1 temp=21.5,n=-7i,u=18446744073709551615u,on=T,note="a \\"b\\" \\\\ \\n" {T0}')
    assert (answer.status, answer.body) == (204, b"") and answer.headers["Sluice-Time"]
    assert db.cluster.http().get(f"{db.name}/air/floor=1/room=north").body == rb'{"n":-7,"note":"a \"b\" \\ \\n","on":true,"temp":21.5,"u":18446744073709551615}'
    assert db.readings()[0][1] == T0


@pytest.mark.parametrize(("series", "key"), [
    ("°C,entity_id=küche", "°C/entity_id=küche"), ("%", "%25"), ("km/h", "km%2Fh"), ("disk,path=/", "disk/path=%2F"), ("..", "%2E%2E"), ("...", "..."),
    ("a=b", "a%3Db"), (r"a\ b\,c,d\=e=f\ g\,h\=i", "a b,c/d%3De=f g,h=i"), (r"a,b=C:\x", r"a/b=C:\x"), ('"a",b="c"', '"a"/b="c"'),
    ("a\tb,c=\x85\x7f", "a%09b/c=%C2%85%7F"), ("a,b=2,ab=3,B=1", "a/B=1/ab=3/b=2"),
])
def test_a_key_encodes_only_what_it_must(db, series, key):
    assert db.write(f"{series} v=1 {T0}").status == 204
    assert db.readings() == [(key, T0, {"v": 1})]


def test_two_series_never_share_a_key(db):
    rng = random.Random(int(os.environ.get("SLUICE_SEED", "1")))

    def text():
        return "".join(rng.choices(["a", "b", "/", "=", "%", "%2F", "%3D", ".", ",", " ", "\x01", "é"], k=rng.randint(1, 2)))

    series = {(text(), tuple(sorted({text(): text() for _ in range(rng.randrange(3))}.items()))) for _ in range(3000)}
    assert db.write("\n".join(f"{series_text(name, rng.sample(tags, len(tags)))} v=1 {T0}" for name, tags in series)).status == 204
    assert sorted(series_of(key) for key, _, _ in db.readings()) == sorted(series)


@pytest.mark.parametrize(("text", "stored"), [
    ("1", "1.0"), ("-0", "-0.0"), ("1.50", "1.50"), ("1.", "1.0"), ("-.5", "-0.5"), ("007", "7.0"), ("1E+3", "1000.0"), ("1e-400", "0.0"), ("1" + "0" * 30, "1e+30"),
    ("007i", "7"), ("-0i", "0"), ("-9223372036854775808i", "-9223372036854775808"), ("9007199254740993i", "9007199254740993"), ("FALSE", "false"),
    ('""', '""'), ('"a,b=c d"', '"a,b=c d"'), ('"a\n#b\n"', r'"a\n#b\n"'), ('"a\\\\"', r'"a\\"'), ("1,v=2i", "2"),
])
def test_a_field_keeps_its_value_and_type(db, text, stored):
    assert db.write(f"m v={text}\n").status == 204
    assert db.cluster.http().get(f"{db.name}/m").body.decode() == f'{{"v":{stored}}}'


@pytest.mark.parametrize(("line", "words"), [
    ("m", "no fields"), ("m,a=b", "no fields"), (",a=b v=1", "measurement is missing"), ("m,=b v=1", "tag has no name"), ("m,a v=1", "tag has no value"),
    ("m,a= v=1", "tag has no value"), ("m,a=1b=2 v=1", "equals sign"), ("m,a=1,a=2 v=1", "given twice"), ("m,room=living room v=1", "needs a backslash"), ("m =1", "field has no name"),
    ("m v=", "field has no value"), ("m v=1,", "NAME=VALUE"), ("m v=NaN", "finite number"), ("m v=+1", "finite number"), ("m v=on", "double quotes"),
    ("m v=1.5i", "finite number"), ("m v=0x10", "finite number"), ("m v=1e", "finite number"), ("m v=1e999", "outside the range"), ("m v=-1u", "without a sign"),
    ("m v=9223372036854775808i", "with a sign"), ('m v="a"b"', "needs a backslash"), ("m v=1 w=2", "commas separate"), ("m v=1 1.5", "whole number"),
    ("m v=1 1 2", "nothing after"), ("m v=1 0", "later than 1970"), ("m v=1 -5", "later than 1970"), (f"m v=1 {2**63}", "2262"), ("m\udcb0 v=1", "UTF-8"),
    ("m a\0b=1", "zero byte"), pytest.param(f"m,a={'é' * 600} v=1", "1024 bytes", id="key"), pytest.param(f'm v="{"x" * (1 << 20)}"', "1048576 bytes", id="line"),
    pytest.param("m " + ",".join(f"f{i}=1" for i in range(4097)), "4096 fields", id="fields"), pytest.param("m" + ",a=1" * 4097 + " v=1", "4096 tags", id="tags"),
])
def test_a_bad_line_is_named_and_the_others_are_stored(db, line, words):
    answer = db.write(f'\ufeff# it\'s a="comment\r\n\n  a s="1\n2" {T0}\r\n{line}\nb v=2  {T0} \nworse'.encode(errors="surrogateescape"))
    problem = answer.json
    assert answer.status == 400 and problem["detail"] == problem["error"] == problem["message"]
    assert problem["detail"].startswith(f"partial write: line 5 ('{line[0]}") and words in problem["detail"]
    assert problem["detail"].endswith("Points refused: 2; stored: 2")
    assert db.readings() == [("a", T0, {"s": "1\n2"}), ("b", T0, {"v": 2})]


@pytest.mark.parametrize("end", ["\r", "\r\n", "\n"])
def test_every_kind_of_line_end_works(db, end):
    body = end.join(["# a comment", f'a s="1\r2" {T0}', "", "bad", f"b v=2 {T0}", "c v=3"]).encode()
    for pieces in body, (body[i:i + 1] for i in range(len(body))):
        assert db.write(pieces, Idempotency_Key=db.name).json["error"].startswith("partial write: line 4 ('bad")
    assert [(key, value) for key, _, value in db.readings()] == [("a", {"s": "1\r2"}), ("b", {"v": 2}), ("c", {"v": 3})]


def test_a_body_that_lost_its_line_breaks_is_not_taken_for_a_comment(db):
    answer = db.write(f"# airm v=1 {T0}m v=2 {T0 + 1}")
    assert answer.status == 400 and "--data-binary" in answer.json["error"]
    assert db.write("# nothing today\n").status == 204


def test_a_string_that_never_ends_is_refused(db):
    assert "line 2 ('b v=\"x c v=1'): a string has no closing" in db.write(f'a v=1 {T0}\nb v="x\nc v=1').json["error"]
    assert db.readings() == [("a", T0, {"v": 1})]


def test_precisions(db):
    units = {"": 1, "n": 1, "ns": 1, "u": 10**3, "us": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}
    for name, unit in units.items():
        assert db.write(f"p{name} v=1 {T0 // unit}", f"&precision={name}").status == 204
    assert {key: at for key, at, _ in db.readings()} == {f"p{name}": T0 // unit * unit for name, unit in units.items()}
    assert "check the request's precision" in db.write(f"m v=1 {T0}", "&precision=s").json["error"]


def test_without_a_precision_the_present_or_the_pool_tells_the_unit(db):
    now = int(time.time())
    assert "line 2 ('m v=2 1700000000'): the timestamp needs its unit: add precision" in db.write(f"m v=1 {now}\nm v=2 1700000000").json["error"]
    db.cluster.cli("pool", "put", f"{db.name}/unit", "--event-time-unit", "ns")
    assert db.write("unit,a=b v=1 1700000000").status == 204
    assert [at for _, at, _ in db.readings()] == [now * 10**9, 1700000000]


def test_a_repeated_request_counts_once(db):
    lines = [f"m,s={i % 7} v={i},w=1i {T0 + i // 7}" for i in range(700)] + [f"m,s=0 other=1 {T0}"]
    for body in lines[300:], lines, lines, [line.replace("m,s=1 v=1,w=1i", "m,s=1 w=1i,v=1.0") for line in reversed(lines)]:
        assert db.write("\n".join(body)).status == 204
    assert (db.count("v"), db.count("other")) == (700, 1)


def test_points_without_a_timestamp_count_once_only_with_an_idempotency_key(db):
    before = time.time_ns()
    for headers in {}, {}, {"Idempotency_Key": "k"}, {"Idempotency_Key": "k"}:
        assert db.write("m v=1\nm v=2", **headers).status == 204
    assert [value["v"] for _, _, value in db.readings()] == [1, 2] * 3
    assert all(abs(at - before) < 60 * 10**9 for _, at, _ in db.readings())


def test_replace_corrects_a_point(db):
    assert db.write(f"m v=1 {T0}").status == db.write(f"m v=2 {T0}", "&replace=true").status == 204
    assert db.count("v") == 1 and db.cluster.http().get(f"{db.name}/m").json == {"v": 2}


def test_databases_buckets_and_policies_are_prefixes(db):
    for target in (f"/write?db={db.name}&rp=autogen&consistency=any", f"/write?db={db.name}&rp=week", f"/api/v2/write?org=o&bucket={db.name}%2Fweek",
                   f"/api/v2/write?bucket={db.name}/autogen", f"/api/v2/write?bucket={db.name}/",
                   f"/api/v2/write?orgID=1&bucket={db.name}/a+b", f"/write?db={db.name}/a%2Bb&rp=&u=&p="):
        assert db.cluster.http().call("POST", target, f"m v=1 {T0}", Content_Type="application/x-www-form-urlencoded").status == 204
    assert [key for key, _, _ in db.readings()] == ["a b/m", "a+b/m", "m", "week/m"]


@pytest.mark.parametrize(("target", "words"), [
    ("/write", "db is missing"), ("/api/v2/write?bucket=", "bucket is missing"), ("/write?db=a/", "slash"), ("/write?db=/a", "slash"), ("/write?db=a&rp=..", "db/rp"),
    ("/write?db=" + "a" * 2000, "1,024"), ("/write?db=a&precision=d", "precision must be"), ("/write?db=a&percision=s", "percision"),
], ids=lambda value: value[:30])
def test_a_bad_parameter_is_named(cluster, target, words):
    answer = cluster.http().call("POST", target, "m v=1")
    assert answer.status == 400 and words in answer.json["message"]


def test_an_empty_write_and_a_ping_succeed(db):
    for answer in db.write(b""), db.write(b"\n"), db.write(b"", Content_Encoding="gzip"), *(db.cluster.http().call(method, "/ping") for method in ("GET", "HEAD")):
        assert answer.status == 204 and answer.headers["X-Influxdb-Version"] in db.cluster.cli("--version").stdout


def test_gzip_members_may_arrive_in_any_pieces(db):
    text = "".join(f'm,s=a\\ b v={i},t="x\\"\ny" {T0 + i}\n' for i in range(20)).encode()
    for name, body, headers in ("plain", text, {}), ("packed", gzip.compress(text[:99]) + gzip.compress(b"") + gzip.compress(text[99:]), {"Content_Encoding": "gzip"}):
        part = Database(db.cluster, f"{db.name}/{name}")
        assert part.write((body[i:i + 1] for i in range(len(body))), **headers).status == 204
        assert part.readings() == [("m/s=a b", T0 + i, {"t": 'x"\ny', "v": i}) for i in range(20)]


def test_a_broken_gzip_body_stores_nothing(db):
    packed = gzip.compress(f"m v=1 {T0}\nm v=12345".encode())
    for body, words in (packed[:-1], "cut off"), (packed[:-12], "cut off"), (packed[:-8] + bytes(8), "not valid gzip"), (b"m v=1", "not valid gzip"), (packed + b"junk", "not valid gzip"):
        answer = db.write(body, Content_Encoding="gzip")
        assert answer.status == 400 and words in answer.json["error"]
    assert db.write(packed, Content_Encoding="br").status == 415
    assert db.readings() == []


@pytest.mark.parametrize("packed", [False, True])
def test_a_body_may_be_larger_than_the_gateways_memory(db, packed):
    text = "".join(f'm,s={i % 10} v=1,t="{"x" * 20000}" {T0 + i}\n' for i in range(2000)).encode()
    with gateway(db.cluster, "--memory", "16MiB", "--value-limit", "1MiB") as small:
        answer = db.write(gzip.compress(text), port=small.port, Content_Encoding="gzip") if packed else db.write(text, port=small.port)
    assert answer.status == 204 and db.count("v") == 2000


def test_a_client_that_disconnects_stores_no_half_point(db):
    with socket.create_connection(("127.0.0.1", db.cluster.http_port)) as connection:
        connection.sendall(f"POST /write?db={db.name} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nm v=12".encode())
        connection.shutdown(socket.SHUT_WR)
        connection.settimeout(20)
        assert connection.recv(100) == b""
    assert db.readings() == []


def test_a_late_point_counts_and_can_be_replaced(db):
    db.cluster.cli("pool", "put", db.name, "--lateness", "1h")
    now = time.time_ns()

    def values():
        return [json.loads(line)["v"] for line in db.cluster.cli("export", f"{db.name}/m", "--json").stdout.splitlines()]

    assert db.write(f"m v=1 {now}\nm v=2 {T0}\nm v=3 {now + 1}").status == 204
    assert sorted(values()) == [1, 2, 3]
    body = f"m v=4 {now}\nm v=5 {T0}"
    assert db.write(body, "&replace=true").status == 204
    assert sorted(values()) == [3, 4, 5]


def test_points_that_retention_leaves_out_are_reported(db):
    db.cluster.cli("pool", "put", db.name, "--policy", '{"retention": {"count": 2}}')
    assert db.write("\n".join(f"m v={i} {T0 + i}" for i in range(2))).status == 204
    answer = db.write(f"m v=9 {T0 - 10**15}\nm v=2 {T0 + 2}")
    assert answer.status == 400 and "retention. Points refused: 1; stored: 1" in answer.json["error"]


def test_an_error_of_the_store_names_its_line(db):
    db.cluster.cli("pool", "put", f"{db.name}/bell", "--policy", '{"kind": "trigger"}')
    filler = "".join(f"# comment\nm v=1 {T0 + i}\n" for i in range(20000))  # more than one chunk
    answer = db.write(f"{filler}bell,door=a v=1\nbad\nm v=2\n")
    assert answer.status == 400 and answer.json["error"] == (f"partial write: line 40001 ('{db.name}/bell/door=a'): the key is in a trigger pool, "
                                                             "which stores nothing. Points refused: 2; stored: 20001")
