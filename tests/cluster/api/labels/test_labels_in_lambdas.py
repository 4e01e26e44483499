"""Lambdas read their events' labels and label their writes."""

import subprocess

import pytest
from harness import ROOT
from labels_kit import FULL, client_of, sluice
from mixed import LEVEL, Mixed

PYTHON = """
from sluice_lambda import on_prefix

@on_prefix("PREFIX/in/")
def copy(event, context):
    if bytes(event.value) == b"fail" and not FIXED:
        raise ValueError("not yet")
    assert context.get(event.key).labels is None
    for bad in {"a": "1\\nb=2"}, {"a=1": "2"}, {"a b": "1"}, {"a": 1.5}:
        try:
            context.put("PREFIX/bad", "x", labels=bad)
        except (TypeError, ValueError):
            pass
    name = event.key.rpartition("/")[2]
    context.state.put("last", name)
    context.trigger("PREFIX-bell/" + name, "x", labels={"count": len(event.labels)})
    context.put("PREFIX/log/" + name, "x", labels={"first": "yes"})
    context.patch("PREFIX/log/" + name, "y", "append", labels={"patched": 1})
    context.put("PREFIX/out/" + name, "x", labels=event.labels)
"""

CPP = """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("PREFIX/in/", [](const sluice::batch &events, sluice::context &context) {
        for (const sluice::event &event : events)
            context.for_event(event, [&] {
                context.put("PREFIX/out/" + std::string(event.label("cow").value_or("none")), std::string("x"),
                            sluice::options().labels_of(event).label("by", "c++"));
            });
    });
}
"""


def wait_labels(store, client, key):
    store.wait_for(lambda: store.http().get(key).status == 200, 60, f"{key} is not written")
    return client.head(key).labels


def upload(store, client, prefix, source, **manifest):
    client.put_pool(f"{prefix}-bell", kind="trigger", shards=1)
    client.put_lambda(source=source.replace("PREFIX", prefix), name=prefix, **manifest)
    store.wait_for(lambda: client.get_lambda(prefix)["state"] == "active", 60, "the lambda is not active")


@pytest.mark.parametrize("isolation", ["process", pytest.param("inprocess", marks=pytest.mark.deep)])
def test_a_python_lambda_reads_and_writes_labels(store, prefix, isolation):
    with client_of(store) as client:
        upload(store, client, prefix, PYTHON.replace("FIXED", "False"), isolation=isolation)
        with client.watch(key=f"{prefix}-bell/full") as bell:
            client.put(f"{prefix}/in/full", "x", labels=FULL)
            client.put(f"{prefix}/in/plain", "x")
            assert wait_labels(store, client, f"{prefix}/out/full") == FULL
            assert wait_labels(store, client, f"{prefix}/out/plain") == {}
            assert next(bell).labels == {"count": "2"}
        assert [each.labels for each in client.history(f"{prefix}/log/full")] == [{"first": "yes"}, {"patched": "1"}]
        assert store.http().get(f"{prefix}/bad").status == 404
        client.delete_lambda(prefix)


@pytest.mark.deep
def test_a_replayed_event_has_its_labels(store, prefix):
    with client_of(store) as client:
        upload(store, client, prefix, PYTHON.replace("FIXED", "False"))
        client.put(f"{prefix}/in/late", "fail", labels=FULL)
        store.wait_for(lambda: client.get_lambda(prefix).get("parked_events"), 60, "the event is not parked")
        upload(store, client, prefix, PYTHON.replace("FIXED", "True"))

        def replayed():
            if store.http().get(f"{prefix}/out/late").status == 200:
                return True
            store.http().call("POST", f"/v1/lambdas/{prefix}/replay")
            return False

        store.wait_for(replayed, 60, "the event is not replayed")
        assert client.head(f"{prefix}/out/late").labels == FULL
        client.delete_lambda(prefix)


@pytest.mark.deep
def test_each_event_of_a_cpp_batch_has_its_own_labels(store, prefix, tmp_path):
    (tmp_path / "tag.cc").write_text(CPP.replace("PREFIX", prefix))
    subprocess.run(["g++", "-std=c++17", "-shared", "-fPIC", "-fno-gnu-unique", f"-I{ROOT}", "-o", tmp_path / "tag.so", tmp_path / "tag.cc"], check=True)
    with client_of(store) as client:
        client.put_pool(prefix, shards=1)
        client.put_lambda(tmp_path / "tag.so", name=prefix, batch=3, batch_ms=200)
        client.batch([sluice.Put(f"{prefix}/in/{cow}", "x", labels={"cow": cow, "cows": "no"} if cow else None) for cow in range(3)])
        found = [wait_labels(store, client, f"{prefix}/out/{name}") for name in ("none", 1, 2)]
        assert found == [{"by": "c++"}, *({"by": "c++", "cow": cow, "cows": "no"} for cow in "12")]
        client.delete_lambda(prefix)


@pytest.mark.deep
def test_labels_travel_with_runs_on_other_nodes(prefix):
    with Mixed() as cluster, client_of(cluster) as client:
        cluster.wait_level(LEVEL)
        upload(cluster, client, prefix, PYTHON.replace("FIXED", "False"), placement="spread")
        for number in range(30):
            client.put(f"{prefix}/in/{number}", "x", labels=FULL)
        assert [wait_labels(cluster, client, f"{prefix}/out/{number}") for number in range(30)] == [FULL] * 30
