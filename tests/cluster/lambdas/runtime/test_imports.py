"""What a Python handler imports, or the runtime for it, does not use up the run's deadline."""

import pytest
import sluice
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, lambda_status
from reads_kit import fresh_name

DEADLINE_MS = 1000
# The module NAME_n takes `pause` seconds, and then imports NAME_(n-1).
HANDLER = """
import importlib.util, sys, time, sluice_lambda
name, modules, pause, work = (sluice_lambda.config()[each] for each in ("name", "modules", "pause", "work"))

class Slow:
    def find_spec(self, module, path=None, target=None):
        return importlib.util.spec_from_loader(module, self) if module.startswith(name + "_") else None
    def create_module(self, spec):
        return None
    def exec_module(self, module):
        time.sleep(pause)
        if left := int(module.__name__.rpartition("_")[2]) - 1:
            __import__(f"{name}_{left}")

sys.meta_path.append(Slow())

@sluice_lambda.on_key(name + "/in")
def run(event, context):
    importlib.import_module(f"{name}_{modules}")
    time.sleep(work)
    context.put(name + "/out", event.decode())
    context.put(name + "/modules", [each for each in sys.modules if each.startswith(("sluice.", "dataclasses"))])
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


def first_run(cluster, client, isolation="process", modules=1, pause=0, work=0):
    name = fresh_name()
    install_lambda(cluster, name, HANDLER, config={"name": name, "modules": modules, "pause": pause, "work": work}, isolation=isolation, deadline_ms=DEADLINE_MS)
    client.put(f"{name}/in", {"kg": 500})
    cluster.wait_for(lambda: client.list(f"{name}/modules") or lambda_status(cluster, name)["last_error"], PATIENCE_S, "the run does not end")
    error = lambda_status(cluster, name)["last_error"]
    cluster.cli("lambda", "rm", name)
    return name, error


@pytest.mark.parametrize("isolation", ["process", "inprocess"])
def test_imports_may_take_longer_than_the_deadline(cluster, client, isolation):
    name, error = first_run(cluster, client, isolation, modules=30, pause=0.05)
    assert not error
    assert client.get(f"{name}/out").decode() == {"kg": 500}


@pytest.mark.parametrize("slow", [{"pause": 60}, {"modules": 4, "pause": 0.05, "work": 60}])
def test_a_module_that_hangs_and_the_handlers_own_work_still_meet_the_deadline(cluster, client, slow):
    assert "deadline" in first_run(cluster, client, **slow)[1]


def test_json_values_need_only_a_small_part_of_the_package(cluster, client):
    name, _ = first_run(cluster, client)
    assert sorted(client.get(f"{name}/modules").decode()) == ["sluice._errors", "sluice._json", "sluice._register", "sluice._values"]
