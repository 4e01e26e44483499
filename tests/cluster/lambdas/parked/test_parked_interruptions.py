"""A crash does not apply a refused write twice, and does not leave its value without a record."""

import pytest
import sluice
from delivery_kit import objects, pool, put, status, wait_status
from harness import Cluster
from lambda_upload import install_lambda
from waiting import wait_for

VALUES = "_sluice/state/%2Brefused."
SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def run(event, context):
    exec(bytes(event.value).decode())
"""


def versions(cluster, key):
    return len(list(sluice.Client(cluster.url).history(key)))


def parked(cluster):
    return status(cluster, "copy").get("parked_events", [])


@pytest.mark.deep
@pytest.mark.parametrize("first", ["", "context.put('done/a', 'x');"], ids=["first-write", "second-write"])
@pytest.mark.parametrize("retried", [True, False], ids=["retried-before", "retried-after"])
def test_a_deterministic_run_is_not_repeated_into_a_new_pool(first, retried):
    """A failing event holds the cursor back, so the node meets the refused write's event again after its restart. It
    then has a map that is no older than the pool, so only the run's second commit keeps it from sending the write."""
    def replay():
        wait_for(lambda: cluster.cli("lambda", "replay", "copy", status=None) and cluster.http().get("out/new/a").status == 200,
                 60, "the refused write is not applied")
        wait_status(cluster, "copy", lambda now: now["parked"] == 0)

    with Cluster(nodes=1) as cluster:
        pool(cluster, "in")
        pool(cluster, "out", kind="trigger")
        install_lambda(cluster, "copy", SOURCE, deterministic=True, retry_ms=3600000, load_timeout_ms=60000)
        put(cluster, "in/held", b"raise OSError('down')")
        put(cluster, "in/a", f"{first}context.put('out/new/a', 'moo')".encode())
        wait_status(cluster, "copy", lambda now: now["parked"] == 1)
        pool(cluster, "out/new")
        if retried:
            replay()

        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        put(cluster, "in/a", b"context.put('out/new/last', 'x')")
        wait_for(lambda: cluster.http().get("out/new/last").status == 200, 60, "the key's next event does not run")
        replay()
        assert versions(cluster, "out/new/a") == 1
        assert not first or versions(cluster, "done/a") == 1


@pytest.mark.deep
def test_an_interrupted_skip_leaves_the_event_listed_until_its_values_are_gone():
    with Cluster(nodes=3) as cluster:
        pool(cluster, "_sluice/state", shards=4, replicas=1, affinity="(_sluice/state/[^/]+)/.*", retention={"count": 1})
        pool(cluster, "out", kind="trigger")
        install_lambda(cluster, "copy", SOURCE, load_timeout_ms=60000)
        put(cluster, "in/a", b"for n in range(3): context.put(f'out/{n}', b'x' * 100000)")
        wait_status(cluster, "copy", lambda now: now["parked"] == 1)
        # A later lambda of that name does not retry the writes, which would wait for their values.
        cluster.cli("lambda", "rm", "copy")
        install_lambda(cluster, "copy", SOURCE, load_timeout_ms=60000)
        shard = objects(cluster, VALUES)[0]["shard"]
        [holder] = [cluster.nodes[each["leader"]] for each in cluster.status()["shards"] if each["id"] == shard]
        holder.kill()

        def skip_fails():
            assert cluster.cli("lambda", "skip", "copy", "in/a", "--timeout", "2s", status=None).returncode != 0
            return any("skip it again" in each["error"] for each in parked(cluster))

        wait_for(skip_fails, 60, "the skip does not begin")
        cluster.gateway.kill()
        holder.start()
        cluster.gateway.start()
        cluster.wait_ready()
        wait_for(lambda: len(parked(cluster)) == 1, 60, "the event is not listed")
        assert "a skip of it was interrupted" in cluster.cli("lambda", "replay", "copy", "in/a", "--timeout", "60s", status=None).stderr
        cluster.cli("lambda", "skip", "copy", "in/a", "--timeout", "60s")
        assert objects(cluster, VALUES) == [] and parked(cluster) == []
