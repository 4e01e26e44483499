"""Sluice and Debian's InfluxDB 1.6 get the same lines, and must store the same points."""

import collections
import os
import random
import re
import time

import pytest
from influx_kit import T0, series_of
from influxd import influxd

pytestmark = pytest.mark.long

LINES = 3000
PLAIN = ["a", "b", "é", "/", "%", ".", "#", "'"]
ESCAPED = [*PLAIN, r"\ ", r"\,", r"\=", r"\a", r"\\a"]
NUMBERS = ["1", "-1", "0", "-0", "1.5", "1.", ".5", "-.5", "007", "1e3", "1E+3", "1.e-3", "1e308", "5e-324", "0.30000000000000004", "9" * 30, "1i", "-7i", "007i", "0i",
           "9223372036854775807i", "-9223372036854775808i", "t", "T", "true", "True", "TRUE", "f", "F", "false", "False", "FALSE"]
NOT_NUMBERS = ["", "+1", "-", ".", "1e", "1e309", "1.2.3", "1.5i", "1e3i", "i", "-i", "9223372036854775808i", "NaN", "nan", "inf", "-Inf", "0x10", "1_000", "tRUE", "yes", "'a'"]
DAMAGE = [" ", ",", "=", '"', "\\", "i", "e", "-", ".", "1", ""]


def generate(rng):
    """A line without its timestamp. Half of them have one byte inserted, replaced or removed."""
    def text(alphabet, least=1):
        return "".join(rng.choices(alphabet, k=rng.randint(least, 3)))

    def value():
        if rng.random() < 0.3:
            return '"' + text([*ESCAPED, " ", ",", "=", r"\"", "\\\\", "\n"], 0) + '"'
        return rng.choice(NUMBERS if rng.random() < 0.9 else NOT_NUMBERS)

    tags = "".join(f",{text(ESCAPED)}={text([*ESCAPED, chr(34)])}" for _ in range(rng.randrange(4)))
    line = f"{text(ESCAPED)}{tags}{' ' * rng.randint(1, 2)}" + ",".join(f"{text(ESCAPED)}{i}={value()}" for i in rng.sample(range(9), rng.randint(1, 3)))
    if rng.random() < 0.5:
        return line
    at = rng.randrange(len(line))
    return line[:at] + rng.choice(DAMAGE) + line[at + rng.randrange(2):]


def given(at):
    """A line without a timestamp gets each store's own time."""
    return "now" if abs(at - time.time_ns()) < 3600 * 10**9 else at


def stored_by_influxdb(peer, body, name):
    """A quote before a string's newline makes two lines. Both stores keep a good one although they refuse the other."""
    peer.call("POST", "/write?db=peer", body)
    for series in peer.query(f"SELECT * FROM /^{name}/ GROUP BY *", "peer"):
        (at, *values), = series["values"]
        return (series["name"], tuple(sorted(series.get("tags", {}).items()))), given(at), dict(zip(series["columns"][1:], values, strict=True))
    return None


def compare(line, error, ours, theirs):
    """The kind of result."""
    if ours is not None and theirs is not None:  # InfluxDB prints a large float with its 17 digits and then zeros
        theirs = *theirs[:2], {name: float(value) if isinstance(ours[2].get(name), float) else value for name, value in theirs[2].items()}
    if ours == theirs:
        return "both refuse" if ours is None else "both store"
    if theirs is None and re.search(r'\\\\[ ,="]', line):
        return "InfluxDB refuses or loses a name with two backslashes before a delimiter"
    if ours is None and "text follows a string" in error:
        return "InfluxDB stores a garbled string"
    return f"DIFFERENT: {line!r}: {ours or error}, but InfluxDB has {theirs}"


def test_both_store_the_same_points(db, tmp_path):
    rng = random.Random(int(os.environ.get("SLUICE_SEED", "1")))
    results = []
    with influxd(tmp_path) as peer:
        peer.query("CREATE DATABASE peer")
        for i in range(LINES):
            line = f"m{i}_{generate(rng)} {T0 + i}\n"  # its own measurement, because InfluxDB fixes the type of a field
            answer = db.write(line)
            assert answer.status in (204, 400)
            results.append((line, answer.body.decode(), stored_by_influxdb(peer, line.encode(), f"m{i}_")))
    ours = {int(found[1]): (series_of(key), given(at), fields) for key, at, fields in db.readings() if (found := re.match(r"m(\d+)_", key))}
    kinds = collections.Counter(compare(line, error, ours.get(i), theirs) for i, (line, error, theirs) in enumerate(results))
    print(*kinds.most_common(), sep="\n")
    assert not [kind for kind in kinds if kind.startswith("DIFFERENT")]
    assert kinds["both store"] > LINES / 2 and kinds["both refuse"] > LINES / 5
