"""The lines of one series and timestamp are one point, in which a field's last value wins."""

import concurrent.futures
import json
import random

import sluice
from influx_kit import T0
from waiting import wait_for


def points(db, key="air"):
    with sluice.Client(db.cluster.url) as client:
        return {each.object_time_ns - T0: each.decode() for each in client.history(f"{db.name}/{key}", clock="event")}


def versions(db):
    return len(db.readings())


def current(db):
    return db.cluster.http().get(f"{db.name}/air").body


def test_fields_merge_within_a_request_and_between_requests(db):
    assert db.write(f"air wet=18446744073709551615u {T0}\nair a=1 {T0 + 1}\nair wet2=2i,a=\"x\" {T0}\nair a=3 {T0 + 1}").status == 204
    assert points(db) == {0: {"a": "x", "wet": 2**64 - 1, "wet2": 2}, 1: {"a": 3}}
    assert versions(db) == 2
    assert db.write(f"air a=true {T0}\nair b=4.5 {T0 + 1}").status == 204
    assert points(db) == {0: {"a": True, "wet": 2**64 - 1, "wet2": 2}, 1: {"a": 3, "b": 4.5}}
    assert current(db) == b'{"a":3.0,"b":4.5}'
    assert db.count("a") == 1


def test_a_part_of_a_stored_point_changes_nothing(db):
    for line in "a=1,b=2", "b=2", "a=1,b=2", "a=1":
        assert db.write(f"air {line} {T0}").status == 204
    assert versions(db) == 1


def test_random_requests_equal_a_model(db):
    dice, model = random.Random(1), {}
    for _ in range(40):
        lines = [(dice.randrange(12), dice.choice("abc"), dice.randrange(3)) for _ in range(dice.randint(1, 9))]
        assert db.write("\n".join(f"air {name}={value}i {T0 + at}" for at, name, value in lines)).status == 204
        for at, name, value in lines:
            model.setdefault(at, {})[name] = value
        assert points(db) == model
        assert json.loads(current(db)) == model[max(model)]


def test_concurrent_writers_lose_no_field(db):
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        assert set(pool.map(lambda number: db.write(f"air f{number}=1i {T0}").status, range(60))) == {204}
    assert points(db) == {0: {f"f{number}": 1 for number in range(60)}}


def test_a_point_is_rewritten_beyond_the_lateness_and_the_count_limit(db):
    db.cluster.cli("pool", "put", db.name, "--shards", 1, "--lateness", "1s", "--policy", json.dumps({"retention": {"count": 3}}))
    wait_for(lambda: db.cluster.http().put(f"{db.name}/probe", b"0", Sluice_Object_Time=str(T0)).json.get("late"))
    for total in range(12):
        assert db.write(f"air mm={total}i {T0}").status == 204
    assert (points(db), current(db)) == ({0: {"mm": 11}}, b'{"mm":11}')


def test_a_reading_that_is_no_object_stays_beside_the_point(db):
    db.cluster.http().put(f"{db.name}/air", b"7", Content_Type="application/json", Sluice_Object_Time=str(T0))
    assert db.write(f"air a=1 {T0}").status == 204
    assert [value for _, _, value in db.readings()] == [7, {"a": 1}]
