"""A hub with many sites that share one token subject. Each cluster here stands for eight two-way sites."""

import contextlib
import time

import pytest
from mirror_sites import Site
from waiting import wait_for


def log_entries(hub, pool):
    return sum(int(shard["stable"]) for shard in hub.status()["shards"] if shard["pool"] == pool)


@pytest.mark.parametrize(("sites", "seconds"), [pytest.param(33, 5, marks=pytest.mark.deep), pytest.param(100, 50, marks=pytest.mark.long)])
def test_idle_sites_cause_few_log_entries_and_stay_current(sites, seconds):
    with contextlib.ExitStack() as stack:
        hub = stack.enter_context(Site())
        hub.ok("PUT", "pools/models", {"shards": 8, "retention": {"count": 3}})
        edges = [stack.enter_context(Site()) for _ in range(0, sites, 8)]
        for site in range(sites):
            edges[site // 8].ok("PUT", f"mirrors/up{site}", {"prefix": f"farm{site}/", "to": hub.url, "into": f"sites/{site}/"})
            edges[site // 8].ok("PUT", f"mirrors/down{site}", {"prefix": "models/", "from": hub.url, "into": f"models{site}/"})

        def ends():
            return hub.ok("GET", "mirrors")["mirrors"]

        wait_for(lambda: all(end["state"] == "current" for end in ends()), 120, "a mirror does not start")
        began, cursors, states = time.monotonic(), log_entries(hub, "models"), log_entries(hub, "_sluice/mirrors")
        time.sleep(seconds)
        cursors, states = log_entries(hub, "models") - cursors, log_entries(hub, "_sluice/mirrors") - states
        took = time.monotonic() - began
        print(f"{(cursors + states) / took:.0f} log entries a second")
        assert cursors <= 8 * (sites + 4 * took)  # four pulls a second, however many sites there are
        assert [end["state"] for end in ends()] == ["current"] * 2 * sites

        hub.put("models/detector", b"new")
        wait_for(lambda: sum(end["versions"] for end in ends()) == sites, 60, "the hub does not record the deliveries")
        assert edges[-1].ask("GET", f"objects/models{sites - 1}/detector").body == b"new"
