"""Python lists a history before it reads the values, and retention can act in between."""

import time
from datetime import timedelta

import pytest
import sluice
from waiting import wait_for


@pytest.fixture
def oldest(cluster, client, pool, monkeypatch):
    """The first of five versions. Three are removed when the client first reads values."""
    def load_after_retention(versions):
        monkeypatch.undo()
        cluster.cli("pool", "set", "--yes", pool, "--policy", '{"retention": {"count": 2}}')
        wait_for(lambda: len(list(client.history(f"{pool}/a", values=False))) == 2, 60, "retention removes nothing")
        return client._source.load(versions)

    client.put_pool(pool, shards=1)
    written = [client.put(f"{pool}/a", number) for number in range(5)]
    monkeypatch.setattr(client._source, "load", load_after_retention)
    return written[0]


def test_a_history_without_a_start_has_the_remaining_versions(client, oldest):
    assert [each.value for each in client.history(oldest.key)] == [b"3", b"4"]


def test_a_history_with_a_start_reports_the_loss(client, oldest):
    with pytest.raises(sluice.Gone):
        list(client.history(oldest.key, start=oldest.time_ns))


@pytest.mark.parametrize(("stricter", "left"), [({"count": 2}, 2), ({"age": "1s"}, 1), ({"bytes": 1}, 1)], ids=["count", "age", "bytes"])
def test_a_stricter_policy_applies_to_a_pool_that_gets_no_more_writes(client, pool, stricter, left):
    def wait_until_left(count):
        wait_for(lambda: len(list(client.history(f"{pool}/a", values=False))) == count, 60, f"retention does not leave {count} versions")

    client.put_pool(pool, shards=1, retention={"count": 5})
    for number in range(6):
        client.put(f"{pool}/a", number)
    wait_until_left(5)
    time.sleep(0.5)  # until the cutoffs have passed the last write, and stop
    client.set_pool(pool, retention=stricter)
    wait_until_left(left)


def test_statistics_of_a_tensor_cover_all_its_rows_or_fail(client, pool):
    client.put_pool(pool, shards=1)
    client.put_many((f"{pool}/a", number, 1_700_000_000 * 10**9 + number) for number in range(5))
    tensor = client.tensor(f"{pool}/a", clock="event")[:]
    assert len(tensor) == 5 and tensor.resample(timedelta(days=1)).count().numpy().tolist() == [5]
    assert tensor.map(lambda value: value > 1).resample(timedelta(days=1)).sum().numpy().tolist() == [3]
    client.set_pool(pool, retention={"count": 2})
    wait_for(lambda: len(list(client.history(f"{pool}/a", values=False))) == 2, 60, "retention removes nothing")
    with pytest.raises(sluice.Gone):
        tensor.resample(timedelta(days=1)).count().numpy()
