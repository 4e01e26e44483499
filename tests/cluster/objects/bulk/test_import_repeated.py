"""A repeated import doubles no row, although the earlier one guessed otherwise, or saw the row half written."""

import json
import os
import time

import pytest
import sluice
from harness import Cluster, run_cli
from mixed import Released, upgrade
from token_tools import secured

START = 1_709_251_200  # 2024-03-01


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def log(cluster, request):
    return Log(cluster, "".join(c if c.isalnum() else "_" for c in request.node.name))


class Log:
    def __init__(self, cluster, key):
        self.cluster, self.key = cluster, key

    def load(self, content, *options, **more):
        return self.cluster.cli("import", "-", "--key", self.key, "--time-column", "t", "--json", "-q", *options, input=content, **more)

    def values(self):
        rows = [json.loads(line) for line in self.cluster.cli("export", self.key, "--json").stdout.splitlines()]
        return [row.get("v") for row in sorted(rows, key=lambda row: row["time"])]


def table(cells, step=1):
    return "t;v;n\n" + "".join(f"{START + n * step};{cell};1\n" for n, cell in enumerate(cells))


@pytest.mark.parametrize(("early", "late", "options", "kept", "replaced"), [
    (["007", "008"], ["-05"], (), ["007", "008", -5], [7, 8, -5]),
    (["007", "008"], ["120"], ("--number-column", "v"), ["007", "008", 120], [7, 8, 120]),
    (["6", "4,5"], ["1,2,3"], (), [6, 4.5, "1,2,3"], ["6", "4,5", "1,2,3"]),
    (["12E3", "1234"], ["12F3"], (), [12000, 1234, "12F3"], ["12E3", "1234", "12F3"]),
    (["204,205,204"], ["204,305,004"], (), ["204,205,204", 204305004], [204205204, 204305004]),
    (["true", "NA", "1.10"], ["x"], ("--text-column", "v"), [True, None, 1.1, "x"], ["true", "NA", "1.10", "x"]),
    (["-9999", "3"], ["4"], ("--missing", "-9999"), [-9999, 3, 4], [None, 3, 4]),
], ids=["padded", "number option", "list", "code", "groups", "text option", "missing option"])
def test_a_row_keeps_its_value_when_later_rows_or_options_change_the_guess(log, early, late, options, kept, replaced):
    log.load(table(early))
    again = log.load(table(early + late), *options)
    assert json.loads(again.stdout) == {"stored": 1, "skipped": len(early), "ignored": 0}
    assert "stay as they are" in again.stderr and "--replace" in again.stderr and "both count" not in again.stderr
    assert log.values() == kept
    log.load(table(early + late), *options, "--replace")
    assert log.values() == replaced


def test_the_least_token_that_may_import_also_compares(tmp_path):
    tokens = tmp_path / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": "a" * 32, "role": "write", "prefix": "meters", "subject": "logger"}]}))
    tokens.chmod(0o600)
    with Cluster(nodes=1) as cluster:
        cluster.gateway.kill()
        cluster.gateway.command += ["--tokens", str(tokens)]
        cluster.gateway.start()
        cluster.wait_for(lambda: cluster.http().call("GET", "/readyz").status == 200, 60, "the gateway is not ready")
        log, env = Log(cluster, "meters/a"), {"SLUICE_TOKEN": "a" * 32}
        log.load(table(["007", "008"]), env=env)
        assert json.loads(log.load(table(["007", "008", "-05"]), env=env).stdout) == {"stored": 1, "skipped": 2, "ignored": 0}


def test_thousands_that_turn_out_to_be_decimals_count_once(log):
    content = f"t;v;u\n{START};3.301;1,5\n"
    log.load(content)
    assert "stay as they are" in log.load(content + f"{START + 1};3.4;1,5\n").stderr
    assert log.values() == [3301, 3.4]


def test_a_guess_from_rows_that_the_file_no_longer_has_doubles_nothing(log):
    lines = table(["1,2,3", "4,5", "6", "7", "8"]).splitlines(keepends=True)
    log.load("".join(lines[:-1]))
    log.load("".join(lines[:1] + lines[3:]))
    assert log.values() == ["1,2,3", "4,5", "6", "7", 8]


def test_equal_rows_of_one_time_keep_their_number(log):
    log.load(table(["007", "007", "008"], step=0))
    log.load(table(["007", "007", "008", "009", "-05"], step=0))
    assert log.values() == ["007", "007", "008", 9, -5]


def test_another_value_is_no_other_interpretation(log):
    log.load(table(["007", "008"]))
    assert "1 rows have the time of a reading with another value" in log.load(table(["007", "009", "-05"])).stderr
    assert log.values() == ["007", "008", 9, -5]


def test_rows_of_several_keys_are_found_among_many_other_readings(cluster):
    def load(count, *options):
        rows = "".join(f"{START + n // 300 * 100 + n % 300 // 90},{n % 3},{n:04}\n" for n in range(count))
        done = cluster.cli("import", "-", "--key", "many/{k}", "--time-column", "t", "--json", "-q", *options, input="t,k,v\n" + rows)
        return json.loads(done.stdout)

    with sluice.Client(cluster.url, timeout=60) as client:
        client.put_many(("many/1", n, (START + n) * 10**9 + 1) for n in range(600))
    assert load(1500, "--text-column", "v")["stored"] == 1500
    assert load(1800, "--number-column", "v") == {"stored": 300, "skipped": 1500, "ignored": 0}


@pytest.mark.parametrize("options", [(), ("--value-column", "v")], ids=["object", "bare"])
def test_a_row_that_was_stored_half_written_is_completed(cluster, log, options):
    row, content = "{};open;-1013.25\n", "t;door;v\n"
    cuts = range(len(f"{START};"), len(row.format(START)))
    content += row.format(START)
    for n, cut in enumerate(cuts, 1):
        log.load(content + row.format(START + n)[:cut], *options)
        content += row.format(START + n)
    log.load(content + row.format(START + 100)[:-3], *options)
    done = log.load(content + row.format(START + 100), *options)
    assert json.loads(done.stdout) == {"stored": 1, "skipped": len(cuts) + 1, "ignored": 0} and "half written" in done.stderr
    rows = [json.loads(line) for line in cluster.cli("export", log.key, "--json").stdout.splitlines()]
    assert len({row.pop("time") for row in rows}) == len(cuts) + 2
    assert rows == [{"value": -1013.25} if options else {"door": "open", "v": -1013.25}] * (len(cuts) + 2)


def sensors(cluster, log, content, *options):
    """Imports rows that end with their sensor. Returns standard error, and the values by sensor."""
    said = cluster.cli("import", "-", "--key", log.key + "/{k}", "--time-column", "t", *options, input="t,v,k\n" + content).stderr
    keys = [each["key"] for each in cluster.http().call("GET", f"/v1/objects?prefix={log.key}/").json["objects"]]
    return said, {key.split("/")[1]: Log(cluster, key).values() for key in keys}


@pytest.mark.parametrize("options", [(), ("--replace",)], ids=["plain", "replace"])
def test_a_row_that_was_stored_under_a_cut_key_is_moved(cluster, log, options):
    content = f"{START},1,north\n{START + 1},2,s123"
    assert sensors(cluster, log, content[:-2], *options)[1] == {"north": [1], "s1": [2]}
    said, values = sensors(cluster, log, content[:-1], *options)
    assert values == {"north": [1], "s12": [2]} and "/s1 while its time or key was half written" in said
    for _ in range(2):
        assert sensors(cluster, log, content + f"\n{START + 2},3,north\n", *options)[1] == {"north": [1, 3], "s123": [2]}


@pytest.mark.parametrize("value", [1, 2], ids=["equal", "other"])
def test_the_sensor_of_a_cut_key_keeps_its_own_readings(cluster, log, value):
    content = f"{START},1,s1\n{START},7,s2\n{START},{value},s12\n"
    sensors(cluster, log, content[:-2])
    assert sensors(cluster, log, content)[1] == {"s1": [1], "s2": [7], "s12": [value]}


def test_a_cut_key_is_found_among_rows_of_its_time(cluster, log):
    content = "".join(f"{START},{v},s12\n" for v in (1, 2, 3))
    assert sensors(cluster, log, content[:content.index("2,s12") + 4])[1] == {"s12": [1], "s1": [2]}
    assert sensors(cluster, log, content)[1] == {"s12": [1, 2, 3]}


def test_a_complete_last_key_stays_whatever_follows_it(cluster, log):
    first, content = f"{START},0,s12\n", f"{START},0,s12\n{START + 1},0,s1"
    sensors(cluster, log, content)
    assert sensors(cluster, log, f"{content}\n{START + 1},0,s12\n")[1] == {"s1": [0], "s12": [0, 0]}
    sensors(cluster, log, f"{START},5,s2\n{START + 2},0,s1")
    assert sensors(cluster, log, f"{first}{START + 2},0,s12\n")[1] == {"s1": [0, 0], "s2": [5], "s12": [0, 0, 0]}


def test_files_of_one_row_never_correct_each_other(cluster, log):
    sensors(cluster, log, f"{START},0,s1")
    assert sensors(cluster, log, f"{START},0,s12")[1] == {"s1": [0], "s12": [0]}


@pytest.mark.parametrize(("times", "options"), [
    (["2024-03-01 06:00:15.25", "2024-03-01 06:10:30.75"], ("--time-zone", "Europe/Berlin")),
    ([f"{START}.125", f"{START + 60}.375"], ()),
    (["Dec 31 23:59:58", "Jan 01 00:00:15"], ("--time-format", "%b %d %H:%M:%S", "--time-start", "2023-12-31", "--time-zone", "UTC")),
], ids=["date", "number", "format"])
def test_a_file_that_is_cut_anywhere_in_its_last_time_ends_up_whole(cluster, log, times, options):
    content, moved = f"v,t\n1,{times[0]}\n2,{times[1]}\n", 0
    log.load(content, *options)
    for cut in range(2, len(times[1]) + 1):
        other = Log(cluster, f"{log.key}_{cut}")
        other.load(content[:-cut], *options, status=None)
        moved += "half written; that reading" in other.load(content, *options).stderr
        assert cluster.cli("export", other.key).stdout.replace(other.key, log.key) == cluster.cli("export", log.key).stdout, cut
    assert moved > 0


def test_a_half_written_row_is_completed_among_rows_of_its_time(log):
    content = "t,v\n" + "".join(f"{START},{v}\n" for v in (3, 215, 40))
    log.load(content[:content.index("215") + 2])
    assert log.values() == [3, 21]
    log.load(content)
    assert log.values() == [3, 215, 40]


@pytest.mark.parametrize("fragment", ["", "21"])
def test_a_half_written_row_is_completed_among_equal_rows(log, fragment):
    row = f"{START},215\n"
    log.load("t,v\n" + row * 2 + f"{START},{fragment}")
    assert len(log.values()) == 3
    for _ in range(2):
        log.load("t,v\n" + row * 4)
        assert log.values() == [215] * 4


def test_the_first_rows_of_the_next_file_supersede_nothing(log):
    log.load(f"t,v\n{START},7\n{START + 1},1\n")
    log.load(f"t,v\n{START + 1},15\n{START + 2},2\n")
    log.load(f"t,v\n{START + 2},30\n{START + 2},25\n")
    assert log.values() == [7, 1, 15, 2, 30, 25]


def test_a_half_written_first_row_gets_a_warning_whose_remedy_works(log):
    content = f"t,v\n{START},215\n{START + 1},3\n"
    log.load(content[:content.index("215") + 2])
    warning = log.load(content).stderr
    assert "both count" in warning and "--replace" in warning
    log.load(content, "--replace")
    assert log.values() == [215, 3]


def test_a_half_written_row_that_cannot_be_replaced_stops_the_import(cluster):
    cluster.cli("pool", "put", "late", "--lateness", "1h", "--shards", 1)
    log, content = Log(cluster, "late/a"), f"t,v\n{START},7\n{START + 1},215\n{int(time.time())},3\n"
    log.load(content[:content.index("215") + 2])
    with secured(cluster) as server:  # only an admin may replace a final reading
        writer = {"url": f"http://127.0.0.1:{server.port}", "env": {"SLUICE_TOKEN": server.root.create("write:late/").token}}
        refused = run_cli("import", "-", "--key", log.key, "--time-column", "t", input=content, status=range(1, 256), **writer)
    assert "--header-line 1 --lines 4-" in refused.stderr
    log.load(content, "--header-line", 1, "--lines", "4-")
    assert log.values() == [7, 21, 3]


@pytest.mark.parametrize(("early", "late", "options", "remedy"), [
    (["01.02.2024 06:00"], ["01.13.2024 06:00"], (), "--date-order"),
    (["2024-10-27 02:20", "2024-10-27 02:40"], ["2024-10-27 03:00"], ("--repeated-hour", "order"), "--repeated-hour first"),
], ids=["month first", "repeated hour"])
def test_later_rows_do_not_move_a_stored_row_to_another_time(cluster, log, early, late, options, remedy):
    def load(times, **more):
        return log.load("t,v\n" + "".join(f"{each},{n}\n" for n, each in enumerate(times)), "--time-zone", "Europe/Berlin", *options, **more)

    load(early)
    refusal = load(early + late, status=1).stderr
    assert remedy in refusal and "sluice withdraw" in refusal
    cluster.cli("withdraw", log.key, "--from", "2024-01-01T00:00Z")
    assert [json.loads(load(early + late).stdout)["stored"] for _ in range(2)] == [len(early + late), 0]
    assert log.values() == list(range(len(early + late)))


def test_equal_values_in_both_passes_of_a_repeated_hour_are_all_stored(log):
    rows = [f"2024-10-27 {clock},0\n" for clock in ("01:30", "02:00", "02:30", "02:00", "02:30", "03:00")]
    for count in range(1, len(rows) + 1):
        log.load("t,v\n" + "".join(rows[:count]), "--time-zone", "Europe/Berlin", "--repeated-hour", "order")
    assert log.values() == [0] * len(rows)


# What the two releases read differently from each other, or from this one.
RELEASED_FILES = {
    "months": table(f"{month:02}" for month in range(1, 13)),
    "signs": table(["-05", "+00", "3.5", "007"]),
    "lists": table(["4,5", "1,2,3", "6"]),
    "long lists": table(["", "204,205,204,206,204"]),
    "codes": table(["12E3", "12F3", "1234"]),
    "mixed separators": table(["1 200,300.5"]),
    "no line ending": f"t,v\n{START},21.5\n{START + 1},21.7\n{START + 2},21",
}


@pytest.mark.parametrize("release", ["502ddcb5", "dc834382"], indirect=True)
def test_the_rows_that_a_release_stored_count_once(release):
    with Released(release.build) as old:
        logs = {name: Log(old, name.replace(" ", "_")) for name in RELEASED_FILES}
        for name, content in RELEASED_FILES.items():
            logs[name].load(content)
        upgrade(old)
        for name, content in RELEASED_FILES.items():
            before = logs[name].values()
            logs[name].load(content)
            assert logs[name].values()[:len(before)] == before and len(logs[name].values()) == len(content.splitlines()) - 1, name


def test_a_row_that_a_release_stored_half_written_is_completed(released_5):
    content = f"t,v\n{START},21.5\n{START + 1},21.7\n{START + 2},21.6\n"
    with Released(released_5) as old:
        log = Log(old, "log")
        log.load(content[:content.index("21.7") + 1])
        upgrade(old)
        log.load(content)
        assert log.values() == [21.5, 21.7, 21.6]


def test_rows_that_a_release_stored_with_the_year_last_are_not_stored_again(released_5, tmp_path):
    path = tmp_path / "day.csv"
    path.write_text("t,v\n24.03.25 06:00Z,1\n24.03.25 07:00Z,2\n")
    os.utime(path, (0, START + 25 * 86400))
    command = "import", path, "--key", "log", "--time-column", "t"
    with Released(released_5) as old:
        old.cli(*command)
        upgrade(old)
        assert "has it at 2025-03-24T06:00:00Z" in old.cli(*command, status=1).stderr
        assert Log(old, "log").values() == [1, 2]
