"""A result whose labels reach their limits keeps its place in the history, wherever it is read or copied."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest
from delivery_kit import wait_idle, wait_status
from grpc_stubs import pb
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from sluice_cli import AS_COPY

import sluice

pytestmark = pytest.mark.deep

PAST = 1_700_000_000 * 10**9
# The names sort before and after Sluice's own.
FULL = {"count": {f"{'az'[n % 2]}{n}": "" for n in range(32)}, "bytes": {"a": "x" * 509, "z": "y" * 509}}
SOURCE = """
from sluice_lambda import config, on_prefix
labels = config()["labels"]

@on_prefix("PREFIX/in/")
def first(event, context):
    if not event.deleted and event.decode() >= 0:
        context.put("PREFIX/out/a", event.decode(), event_time=event.object_time_ns, labels=labels)

@on_prefix("PREFIX/out/")
def second(event, context):
    if not event.deleted:
        context.put("PREFIX/next/a", event.decode(), event_time=event.object_time_ns, labels=event.labels)
"""


def own(labels: dict[str, str]) -> dict[str, str]:
    return {name: value for name, value in labels.items() if not name.startswith("sluice/")}


def expect(site: Cluster, key: str, values: list[int], labels: dict[str, str]) -> None:
    with sluice.Client(site.url) as client:
        def readings() -> list[Any]:
            return list(client.history(key, clock="event", values=True)) if site.http().get(key).status == 200 else []

        site.wait_for(lambda: [each.decode() for each in readings()] == values, PATIENCE_S, f"{key} does not become {values}")
        assert client.get(key).decode() == values[-1]
        assert all(own(each.labels) == labels for each in client.history(key) if "sluice/withdraws" not in each.labels)


def load(client: sluice.Client, name: str, values: dict[int, int], **options: bool) -> None:
    client.put_many([(f"{name}/in/a", value, PAST + place) for place, value in values.items()], **options)


def make_results(site: Cluster, name: str, labels: dict[str, str], stages: int = 1) -> None:
    """Leaves the readings 10, 2 and 30: a corrected old one, an old one, and a corrected current one."""
    head, *handlers = SOURCE.replace("PREFIX", name).split("\n\n@")
    with sluice.Client(site.url) as client:
        for stage, handler in enumerate(handlers[:stages]):
            client.put_lambda(source=f"{head}\n\n@{handler}", name=f"{name}-{stage}", config={"labels": labels}, load_timeout_ms=60000)
        for runs, values, replace in (1, {3: 3}, False), (3, {1: 1, 2: 2}, False), (4, {1: 10}, True), (5, {3: 30}, True):
            load(client, name, values, replace=replace)
            wait_idle(site, f"{name}-0", runs)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1) as running:
        yield running


@pytest.mark.parametrize("kind", FULL)
def test_old_and_corrected_events_give_the_right_history_in_each_stage(cluster: Cluster, kind: str) -> None:
    make_results(cluster, kind, FULL[kind], stages=2)
    for stage in "out", "next":
        expect(cluster, f"{kind}/{stage}/a", [10, 2, 30], FULL[kind])
    with sluice.Client(cluster.url) as client:
        corrected = next(iter(client.history(f"{kind}/out/a", clock="event")))
        marked = corrected.labels
        earlier = next(each for each in client.history(corrected.key) if each.object_time_ns == PAST + 1 and each.version < corrected.version)
        assert marked == {**FULL[kind], "sluice/backdated": "", "sluice/replaces": f"@{earlier.time_ns}"}
        with grpc.insecure_channel(f"127.0.0.1:{cluster.grpc_port}") as channel:
            get = channel.unary_unary("/sluice.v1.Store/Get", pb.GetRequest.SerializeToString, pb.Object.FromString)
            assert dict(get(pb.GetRequest(key=corrected.key, version=corrected.version)).labels) == marked
        client.put(f"{kind}/copy", 1, labels=marked)
        assert client.get(f"{kind}/copy").labels == FULL[kind]

        load(client, kind, {0: 0})
        cluster.wait_for(lambda: "sluice/restated" in client.get(f"{kind}/out/a").labels, PATIENCE_S, "the current value is not restated")

        load(client, kind, {3: -1}, replace=True)
        for stage in "out", "next":
            expect(cluster, f"{kind}/{stage}/a", [0, 10, 2], FULL[kind])
        wait_status(cluster, f"{kind}-0", lambda now: now.get("outputs") and now["queued"] == 0)
        cluster.cli("lambda", "set", f"{kind}-0", "--from", "0", "--replace")
    for stage in "out", "next":
        expect(cluster, f"{kind}/{stage}/a", [0, 10, 2], FULL[kind])


@pytest.mark.parametrize("kind", FULL)
def test_mirrors_and_backups_carry_the_marks(cluster: Cluster, tmp_path: Path, kind: str) -> None:
    name = f"copied-{kind}"
    with Empty(nodes=1) as target:
        cluster.cli("mirror", "add", name, "--prefix", f"{name}/out/", "--to", target.url, "--into", "push/")
        target.cli("mirror", "add", "pull", "--prefix", f"{name}/out/", "--from", cluster.url, "--into", "pull/")
        make_results(cluster, name, FULL[kind])
        for key in "push/a", "pull/a":
            expect(target, key, [10, 2, 30], FULL[kind])
        assert "warning" not in cluster.cli("mirror", "show", name).stdout
        target.cli("backup", AS_COPY, tmp_path / "backup")
        cluster.cli("mirror", "rm", name)
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backup")
        expect(restored, "push/a", [10, 2, 30], FULL[kind])
