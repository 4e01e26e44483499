"""Readings can be replaced and withdrawn."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
import numpy
import pytest
import sluice
from grpc_stubs import pb
from harness import Cluster, Empty
from lambda_upload import install_lambda

PAST, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as opened:
        yield opened


def minute(number):
    return PAST + number * MINUTE


def rows(key, values, first=0):
    return [(key, value, minute(number)) for number, value in enumerate(values, first)]


def readings(site, key, at=None):
    with sluice.Client(site.url, timeout=60) as client:
        return numpy.asarray(client.tensor(key, clock="event", at=at)).tolist()


def exported(site, source):
    return [json.loads(line)["value"] for line in site.cli("export", source, "--json").stdout.splitlines()]


def test_the_table_of_a_history_explains_the_rows_that_are_not_readings(cluster, client):
    client.put_many(rows("told/a", [1, 2, 3]))
    assert cluster.cli("history", "told/a").stderr == ""
    client.withdraw("told/a", minute(0), minute(1))
    assert "superseded readings: 2; empty puts that record a withdrawal: 1" in cluster.cli("history", "told/a").stderr
    assert cluster.cli("history", "told/a", "--json").stderr == ""


def test_a_row_is_stored_already_only_if_reads_give_its_value(cluster, tmp_path):
    def load(kwh, *options):
        (tmp_path / "meter.csv").write_text("time,kwh\n" + "".join(f"2024-03-01T0{hour}:00Z,{kwh}\n" for hour in range(3)))
        done = cluster.cli("import", tmp_path / "meter.csv", "-q", "--key", "meter", "--time-column", "time", "--value-column", "kwh", "--json", *options)
        counts = json.loads(done.stdout)
        return counts["stored"], counts.get("replaced"), "3 rows" in done.stderr and "--replace" in done.stderr, readings(cluster, "meter")

    assert load(10) == (3, None, False, [10] * 3)
    assert load(11, "--replace") == (3, 3, False, [11] * 3)
    assert load(11, "--replace") == (0, 0, False, [11] * 3)
    assert load(10) == (3, None, True, [11, 10] * 3)
    assert load(11) == (0, None, True, [11, 10] * 3)
    assert load(10, "--replace") == (3, 6, False, [10] * 3)
    assert cluster.cli("withdraw", "meter", "--from", "2024-03-01T01:00Z").stdout == "readings: 2 withdrawn\n"
    assert load(10) == (2, None, False, [10] * 3)


@pytest.mark.parametrize(("early", "late", "option"), [
    (["007\n", "008\n"], ["007\n", "008\n", "-05\n"], "--number-column"),
    (["9\n", "120\n", "11"], ["9\n", "120\n", "115\n"], "--last-line"),
], ids=["padded", "fragment"])
def test_a_file_whose_later_rows_change_its_meaning_names_the_remedy_each_time(cluster, tmp_path, early, late, option):
    def load(cells, *options):
        (tmp_path / "log.csv").write_text("time,v\n" + "".join(f"2024-03-01T0{hour}:00Z,{cell}" for hour, cell in enumerate(cells)))
        return cluster.cli("import", tmp_path / "log.csv", "-q", "--key", f"log{option}", "--time-column", "time", "--value-column", "v", *options).stderr

    assert option in load(early)
    assert "--replace" in load(late)
    load(late, "--replace")
    assert readings(cluster, f"log{option}") == [int(cell) for cell in late]


def test_the_commit_order_keeps_and_labels_what_is_superseded(cluster, client):
    client.put_many(rows("audit", range(10)))
    before = [each.time_ns for each in client.history("audit")]
    client.put_many(rows("audit", [33], 3), replace=True)
    history = list(client.history("audit"))
    assert [int(each.value) for each in history if "sluice/superseded" in each.labels] == [3]
    assert len(list(client.history("audit", labels="!sluice/superseded"))) == 10
    assert not any(each.labels for each in client.history("audit", end=before[-1]))
    assert numpy.asarray(client.tensor("audit", clock="commit").at([*before, client.get("audit").time_ns])).tolist()[:10] == list(range(10))
    client.put("audit", 44, event_time=minute(4), labels=history[-1].labels)
    assert readings(cluster, "audit") == [0, 1, 2, 33, 4, 44, 5, 6, 7, 8, 9]


def test_withdrawing_every_reading_undoes_an_import(cluster, client):
    client.put_many(rows("undo", range(5000)))
    assert client.withdraw("undo", minute(1)) == 4999
    assert client.get("undo").value == client.get("undo", event_time=minute(6000)).value == b"0"
    assert [client.withdraw("undo", PAST) for _ in range(2)] == [1, 0]
    assert (cluster.http().get("undo").status, readings(cluster, "undo"), exported(cluster, "undo")) == (404, [], [])
    client.put_many(rows("undo", [7, 8]))
    assert (client.get("undo", event_time=time.time_ns()).value, readings(cluster, "undo")) == (b"8", [7, 8])


def test_the_readings_of_a_deleted_key_are_withdrawn_and_it_stays_deleted(cluster, client):
    client.put_many(rows("closed", range(4)))
    client.delete("closed")
    assert [client.withdraw("closed", minute(2)) for _ in range(2)] == [2, 0]
    assert readings(cluster, "closed") == exported(cluster, "closed") == [0, 1]
    assert [cluster.http().get("closed", query).status for query in ("", f"?clock=object&at={time.time_ns()}")] == [404, 404]
    client.put("closed", 9)
    assert readings(cluster, "closed") == [0, 1, 9]


def test_scans_find_scattered_replacements_that_came_after_an_earlier_scan(cluster, client):
    values = list(range(1500))
    client.put_many(rows("scattered", values), replace=True)
    for places in [1499], range(700, 1100), range(5, 1500, 37), [0, 300]:
        for place in places:
            values[place] += 10_000
        client.put_many([("scattered", values[place], minute(place)) for place in places], replace=True)
        assert readings(cluster, "scattered") == values
        assert sorted(numpy.asarray(client.tensor("scattered")).tolist()) == sorted(values)


@pytest.mark.deep
@pytest.mark.parametrize(("first", "node_dies"), [(1, False), (0, True)])
def test_the_leader_finishes_the_withdrawal_of_a_client_that_died(first, node_dies):
    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=60) as client, ThreadPoolExecutor(1) as thread:
        client.put_many(rows("a", range(20_000)))
        http, deadline = store.http(), time.monotonic() + 60
        thread.submit(store.http().call, "POST", f"/v1/withdraw/a?from={minute(first)}")
        while http.get("a", "?version=20001").status != 200:
            assert time.monotonic() < deadline
        store.gateway.kill()
        if node_dies:
            store.nodes[1].kill()
            store.nodes[1].start()
        store.gateway.start()
        store.wait_ready()
        store.wait_for(lambda: store.http().get("a").body == b"0" if first else store.http().get("a").status == 404, 30, "the value stays")
        assert readings(store, "a") == [0] * first


@pytest.mark.deep
def test_a_lambdas_tensor_shows_what_was_known_at_an_earlier_time(cluster, client):
    install_lambda(cluster, "then", load_timeout_ms=60_000, deadline_ms=60_000, code="""import numpy
from sluice_lambda import on_prefix
@on_prefix("ask/")
def then(event, context):
    tensors = [context.tensor("arrays", clock="event", at=at) for at in (int(bytes(event.value)), None)]
    context.put("then/a", {"values": [numpy.asarray(each).ravel().tolist() for each in tensors]})
""")
    client.put_many(rows("arrays", numpy.array([[1], [2], [3]])))
    before = client.get("arrays").time_ns
    client.put_many(rows("arrays", numpy.array([[11]])), replace=True)
    client.withdraw("arrays", minute(2))
    client.put("ask/a", before)
    cluster.wait_for(lambda: cluster.http().get("then/a").status == 200, 60, "the lambda lags")
    assert json.loads(client.get("then/a").value)["values"] == [[1, 2, 3], [11, 2]]


def test_readings_without_event_times_and_on_relative_clocks(cluster, client):
    times = [client.put("plain", value).time_ns for value in range(5)]
    assert client.withdraw("plain", times[1], times[2]) == 2
    client.put_many([("plain", 33, times[3])], replace=True)
    assert (readings(cluster, "plain"), client.get("plain", event_time=times[2]).value) == ([0, 33, 4], b"0")
    client.put_many(("relative", n, f"{n}ns") for n in range(1, 5))
    client.put_many([("relative", 22, "2ns")], replace=True)
    assert client.withdraw("relative", "3ns", "3ns") == 1
    assert (readings(cluster, "relative"), client.get("relative").value) == ([1, 22, 4], b"4")


def test_final_readings_are_corrected_without_an_option(cluster, client):
    cluster.cli("pool", "put", "final", "--lateness", "1h", "--shards", 1)
    client.put_many(rows("final/a", [1, 2, 3, 4, 5]))
    client.put_many(rows("final/a", [22], first=1), replace=True)
    assert client.withdraw("final/a", end=PAST) == client.withdraw("final/a", minute(2), minute(2), backfill=True) == 1
    cluster.cli("withdraw", "final/a", "--from", minute(4), "--backfill")
    assert readings(cluster, "final/a") == sorted(exported(cluster, "final/"), reverse=True) == [22, 4]


@pytest.mark.deep
def test_a_key_can_have_any_number_of_withdrawals(cluster, client):
    client.put_many(rows("often", range(2200)))
    before = client.put("often", 2200, event_time=minute(2200)).time_ns
    with ThreadPoolExecutor(16) as pool:
        assert sum(pool.map(lambda number: client.withdraw("often", minute(number), minute(number)), range(1, 2200, 2))) == 1100
    assert readings(cluster, "often") == list(range(0, 2201, 2))
    assert readings(cluster, "often", at=before) == list(range(2201))
    assert client.get("often", event_time=minute(2199)).value == b"2198"


def test_grpc_replaces_and_withdraws(cluster, client):
    client.put_many(rows("rpc", [1, 2, 3]))
    before = client.get("rpc").time_ns
    with grpc.insecure_channel(f"127.0.0.1:{cluster.grpc_port}") as channel:
        def call(method, request, response):
            return list(channel.stream_stream(f"/sluice.v1.Store/{method}", type(request).SerializeToString, response.FromString)(iter([request]), timeout=60))

        record = pb.PutRequest(key="rpc", data=b"11", object_time_ns=PAST)
        assert call("PutMany", pb.PutManyRequest(records=[record], replace=True), pb.PutManyResponse)[0].replaced == 1
        assert call("Withdraw", pb.WithdrawRequest(key="rpc", time_from=str(minute(2))), pb.WithdrawResponse)[0].withdrawn == 1
        for known, values in (0, [b"11", b"2"]), (before, [b"1", b"2", b"3"]):
            assert [each.data for each in call("History", pb.HistoryRequest(key="rpc", clock="OBJECT", data=True, known_ns=known), pb.Object)] == values


def test_bad_corrections_are_refused(client):
    client.put_many(rows("bad", [1]))
    for bounds, why in ((), "needs the start"), ((minute(1), PAST), "later than"):
        with pytest.raises(sluice.Error, match=why):
            client.withdraw("bad", *bounds)
    with pytest.raises(sluice.Error, match="event times"):
        client.put_many([("bad", 1)], replace=True)


@pytest.mark.deep
@pytest.mark.filterwarnings("ignore:.*exceed their pools")
def test_a_full_key_can_be_corrected_and_a_hold_brings_nothing_back(cluster, client):
    def wait_until_gone(version):
        cluster.wait_for(lambda: cluster.http().get("full/a", f"?version={version}").status == 410, 90, "nothing is removed")

    cluster.cli("pool", "put", "full", "--policy", json.dumps({"retention": {"count": 20}}), "--shards", 1)
    client.put_many(rows("full/a", range(20)))
    cluster.cli("hold", "put", "wrong")
    for first in 50, 100:
        assert client.put_many(rows("full/a", range(first, first + 20)), replace=True).replaced == 20
    with pytest.raises(sluice.Unprocessable, match="has room for 0 older records"):
        client.put_many(rows("full/a", [7], 10), replace=True)
    wait_until_gone(19)
    assert readings(cluster, "full/a") == exported(cluster, "full/") == list(range(100, 120))
    client.put_many(rows("full/a", range(200, 220), 20))
    wait_until_gone(60)
    assert readings(cluster, "full/a") == list(range(200, 220))
    assert [each.version for each in client.history(prefix="full/", values=False) if "sluice/superseded" in each.labels] == [20]
    cluster.cli("hold", "rm", "wrong")


@pytest.mark.deep
def test_rows_that_replace_nothing_do_not_make_a_key_corrected(cluster, client):
    cluster.cli("pool", "put", "fresh", "--policy", json.dumps({"retention": {"age": "1s"}}), "--shards", 1)
    client.put_many(rows("fresh/a", range(3)), replace=True)
    cluster.cli("hold", "put", "right")
    client.put_many(rows("fresh/a", range(3), 3), replace=True)
    cluster.wait_for(lambda: cluster.http().get("fresh/a", "?version=5").status == 410, 90, "nothing is removed")
    assert [each.version for each in client.history(prefix="fresh/", values=False) if "sluice/superseded" not in each.labels] == [3, 6]
    cluster.cli("hold", "rm", "right")


@pytest.mark.deep
def test_lambdas_mirrors_and_backups_follow_corrections(tmp_path):
    (tmp_path / "seen.py").write_text("""from sluice_lambda import on_prefix
@on_prefix("farm/")
def seen(event, context):
    context.put("seen/a", {"values": [int(bytes(each.value)) for each in context.range(event.key, clock="event")]})
""")
    with Cluster(nodes=1) as source, Cluster(nodes=1) as target, sluice.Client(source.url) as client:
        source.cli("mirror", "add", "out", "--prefix", "farm/", "--to", target.url, "--into", "site/")
        source.cli("lambda", "put", tmp_path / "seen.py")
        client.put_many(rows("farm/a", [1, 2, 3]))
        before = client.get("farm/a").time_ns
        client.put_many(rows("farm/a", [22], 1), replace=True)
        client.withdraw("farm/a", minute(2))
        target.wait_for(lambda: target.http().get("site/a").body == b"22", 90, "the mirror lags")
        assert readings(target, "site/a") == exported(target, "site/") == [1, 22]
        assert readings(target, "site/a", target.http().get("site/a", "?version=3").headers["Sluice-Time"]) == [1, 2, 3]
        assert target.http().get("site/a", f"?clock=source&at={before}").body == b"3"
        source.wait_for(lambda: [each.decode()["values"] for each in client.history("seen/a", clock="event")] == [[1], [1, 22]], 90, "the lambda lags")
        results = [each.decode()["values"] for each in client.history("seen/a") if not {"sluice/withdraws", "sluice/reinstated"} & set(each.labels)]
        assert results == [[1], [1, 2], [1, 2, 3], [1, 22, 3], [1, 22]]
        client.put_many(rows("closed", [1, 2]))
        client.delete("closed")
        client.withdraw("closed", minute(1))
        source.cli("backup", "--history", tmp_path / "history")
        source.cli("backup", "--no-history", tmp_path / "state")
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "history", "--no-lambdas")
        assert readings(restored, "farm/a") == exported(restored, "farm/") == [1, 22]
        assert readings(restored, "farm/a", before) == [1, 2, 3]
        assert (readings(restored, "closed"), restored.http().get("closed").status) == ([1], 404)
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "state", "--no-lambdas")
        assert exported(restored, "farm/a") == [22]
