"""After an import or a withdrawal, a key's current value is the store's copy of a version, and has that version's cause."""

import json
import sys

import pytest
from cause_kit import cause, wait_version
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import fresh_name, put

pytestmark = pytest.mark.deep

T0 = 1_700_000_000 * 10**9
SOURCE = """
from sluice_lambda import config, on_prefix

settings = config()

@on_prefix(settings["name"] + "/in/")
def double(event, context):
    if not settings.get("silent"):
        context.put(event.key.replace("/in/", "/out/"), str(2 * int(bytes(event.value))), event_time=event.object_time_ns)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def pipeline(cluster, *readings):
    name = fresh_name()
    install_lambda(cluster, name, SOURCE, config={"name": name})
    for number, reading in enumerate(readings, 1):
        put(cluster.http(), f"{name}/in/a", str(reading), T0 + number * 10**9)
        wait_version(cluster, f"{name}/out/a", number)
    return name


def copied(cluster, key, after=0):
    """The cause of the key's current value, once that is a copy with a number above `after`."""
    client = cluster.http()
    cluster.wait_for(lambda: "copy_of" in (found := cause(client, key)) and found["object"]["version"] > after, PATIENCE_S, f"{key} is not restated")
    return cause(client, key)


def replace(cluster, name):
    cluster.cli("lambda", "set", name, "--from", "0", "--replace")


def test_the_value_behind_imports_keeps_its_cause(cluster, tmp_path):
    name, last = pipeline(cluster, 1, 2), 0
    for older in 1, 2:
        row = json.dumps({"key": f"{name}/in/a", "value": 9, "object_time": str(T0 - older * 10**9)})
        assert cluster.http().call("POST", "/v1/bulk", row, Content_Type="application/x-ndjson").status == 200
        found = copied(cluster, f"{name}/out/a", last)
        last = found["object"]["version"]
        assert (found["written_by"], found["lambda"], found["copy_of"]["version"], found["event"]["version"]) == ("lambda", name, 2, 2)
    reading = copied(cluster, f"{name}/in/a")
    assert (reading["written_by"], reading["copy_of"]["version"]) == ("client", 2)
    assert f"is the store's copy of {name}/out/a version 2," in cluster.cli("cause", f"{name}/out/a").stdout
    (tmp_path / "double.py").write_text(SOURCE)
    repeated = cluster.cli("lambda", "run", tmp_path / "double.py", f"{name}/out/a", "--name", name, "--repeat", "--python", sys.executable)
    assert "is the same as" in repeated.stderr


def test_the_value_before_a_withdrawn_one_keeps_its_cause(cluster):
    name = pipeline(cluster, 1, 2)
    cluster.cli("withdraw", f"{name}/out/a", "--from", str(T0 + 2 * 10**9), "--to", str(T0 + 3 * 10**9))
    found = copied(cluster, f"{name}/out/a")
    assert (found["lambda"], found["copy_of"]["version"], found["event"]["version"]) == (name, 1, 1)


def test_a_recomputed_result_names_its_run_and_a_withdrawn_one_no_client(cluster):
    name, client = pipeline(cluster, 1, 2), cluster.http()
    replace(cluster, name)
    found = cause(client, f"{name}/out/a")
    assert (found["written_by"], found["event"]["version"]) == ("lambda", 2) and found.get("copy_of", found["object"])["version"] > 2
    install_lambda(cluster, name, SOURCE, config={"name": name, "silent": True})
    replace(cluster, name)
    found = cause(client, f"{name}/out/a")
    assert found["written_by"] == "unknown" and "withdrawn" in found["reason"]


READER = """
from sluice_lambda import config, on_key

name = config()["name"]

@on_key(name + "/ask")
def tell(event, context):
    found = context.get(name + "/limit")
    context.put(name + "/told", [found and found.decode(int), found and found.version])
"""


def test_a_repeated_run_reads_the_current_value_behind_imports_and_withdrawals(cluster, tmp_path):
    name, client = fresh_name(), cluster.http()
    install_lambda(cluster, name, READER, config={"name": name})
    (tmp_path / "tell.py").write_text(READER)

    def check(number, expected):
        put(client, f"{name}/ask", "")
        wait_version(cluster, f"{name}/told", number)
        assert client.get(f"{name}/told").json[0] == expected
        repeated = cluster.cli("lambda", "run", tmp_path / "tell.py", f"{name}/told", "--repeat", "--python", sys.executable)
        assert "is the same as" in repeated.stderr, repeated.stdout

    for key, limit in ("limit", 1), ("limit", 2), ("limits", 3):
        put(client, f"{name}/{key}", str(limit), T0 + limit * 10**9)
    row = json.dumps({"key": f"{name}/limit", "value": 9, "object_time": str(T0)})
    assert client.call("POST", "/v1/bulk", row, Content_Type="application/x-ndjson").status == 200
    check(1, 2)
    for number, (start, expected) in enumerate([(2, 1), (0, None)], 2):
        cluster.cli("withdraw", f"{name}/limit", "--from", str(T0 + start * 10**9), "--to", str(T0 + 3 * 10**9))
        check(number, expected)


def test_a_withdrawn_result_is_not_taken_for_a_restored_one(cluster, tmp_path):
    name = pipeline(cluster, 1)
    cluster.cli("withdraw", f"{name}/out/a", "--from", str(T0), "--to", str(T0 + 10**9))
    assert cause(cluster.http(), f"{name}/out/a")["written_by"] == "unknown"
    source = READER.replace("/ask", "/out/a")
    install_lambda(cluster, name + "-tell", source, config={"name": name}, cut="origin", deletes=True)
    (tmp_path / "tell.py").write_text(source)
    cluster.cli("lambda", "run", tmp_path / "tell.py", f"{name}/out/a", "--name", name + "-tell", "--python", sys.executable)
