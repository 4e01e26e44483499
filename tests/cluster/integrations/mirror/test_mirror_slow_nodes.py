"""A mirror whose source nodes take long for each request, as they do on an overloaded machine."""

import time

import pytest
from harness import Empty
from mirror_sites import Mirror, Site
from relay import Relay
from waiting import wait_for



class PausingRelay(Relay):
    """Holds responses with the value `SLOW` for longer than the mirror's first get of it waits."""

    SLOW = b"a slow value"
    until = None

    def response(self, data):
        if self.SLOW in data:
            self.until = self.until or time.monotonic() + 11
            time.sleep(max(0, self.until - time.monotonic()))
        return super().response(data)


class StallingRelay(Relay):
    """Delays the value `SLOW`, and holds the value `STUCK` until `released` is set."""

    SLOW, STUCK = b"a slow value", b"a stuck value"

    def response(self, data):
        if self.SLOW in data:
            time.sleep(6)
        if self.STUCK in data:
            self.released.wait()
        return super().response(data)


class CountingRelay(Relay):
    """Counts the requests that name the prefix `behind/`."""

    count = 0

    def request(self, data):
        self.count += data.count(b"behind/")
        return super().request(data)


class SearchRelay(Relay):
    """Delays each request that names the prefix `sparse/` by `seconds`."""

    header, seconds, count = b"", 0, 0

    def request(self, data):
        if self.seconds and self.header in data and b"sparse/" in data:
            self.count += 1
            time.sleep(self.seconds)
        return super().request(data)


class ListingRelay(SearchRelay):
    header = b"SW\x01\x03"  # of WIRE_LIST


class PassingRelay(Relay):
    """Lets the listings after a key in `first/` time out until `released` is set. Passing `new/` then takes longer than a call may."""

    count = 0

    def request(self, data):
        if ListingRelay.header in data and b"sparse/first/" in data:
            self.released.wait(11)
            self.count = 0
        elif ListingRelay.header in data and b"sparse/new/" in data and self.count < 3:
            self.count += 1
            time.sleep(4)
        return super().request(data)


class RelayedSite(Site):
    """Its gateway reaches the node through `relay`."""

    def __init__(self, relay=PausingRelay):
        Empty.__init__(self, nodes=1, fabric="tcp")
        direct = self.addresses[1]
        self.relay = relay(direct)
        for process, prefix in (self.nodes[1], "1="), (self.gateway, ""):
            process.command[process.command.index(prefix + direct)] = f"{prefix}tcp:{self.relay.address}"
        self.nodes[1].command += ["--advertise", f"tcp:{self.relay.address}"]


@pytest.mark.long
def test_slow_responses_do_not_shrink_pages():
    source = RelayedSite()
    with source.relay, source, Site() as target, Mirror("slow", source, target, "to") as mirror:
        mirror.add()
        mirror.catch_up()
        with mirror.disconnected():
            for number in range(100):
                mirror.put(str(number))
            source.relay.delay = 0.3
        first_page = wait_for(lambda: mirror.status()["versions"], 120, "nothing arrives", interval=0.2)
        source.relay.delay = 0
        assert first_page == 100
        mirror.check()


@pytest.mark.long
def test_a_scan_that_times_out_loses_no_version():
    source = RelayedSite()
    with source.relay, source, Site() as target, Mirror("slow", source, target, "from") as mirror:
        for number in range(100):
            mirror.put(str(number % 7), PausingRelay.SLOW if number == 50 else b"x")
        mirror.add()
        mirror.check()
        assert source.relay.until and mirror.status()["versions"] == 100
        assert "is failing" not in target.gateway.log.read_text()


@pytest.mark.long
def test_a_page_that_was_slow_to_read_does_not_wait_for_the_next():
    source = RelayedSite(StallingRelay)
    with source.relay, source, Site() as target, Mirror("slow", source, target, "to") as mirror:
        mirror.put("first", StallingRelay.SLOW + bytes(4_000_000))
        mirror.put("second", StallingRelay.STUCK + bytes(300_000))
        mirror.add()
        wait_for(lambda: mirror.status()["versions"] == 1, 40, "the first page does not arrive", interval=0.2)
        source.relay.released.set()
        mirror.catch_up()
        assert mirror.status()["versions"] == 2


@pytest.mark.long
def test_pages_do_not_each_search_the_removed_versions_of_the_backlog():
    source = RelayedSite(CountingRelay)
    source.nodes[1].command += ["--history-ms-min", "1000"]
    with source.relay, source, Site() as target, Mirror("behind", source, target, "to") as mirror:
        source.ok("PUT", "pools/behind", {"shards": 1})
        source.ok("PUT", "pools/behind/camera", {"shards": 1, "kind": "volatile", "retention": {"count": 18}})
        mirror.put("camera/frame")
        source.ok("PUT", "holds/audit", {})
        time.sleep(5)  # longer than the span of a first scan
        mirror.put("clip", bytes(65 << 20))  # 17 pages
        time.sleep(5)
        for _ in range(1200):
            mirror.put("camera/frame", bytes(50_000))
        wait_for(lambda: source.ask("GET", "objects/behind/camera/frame?version=1180").status == 410, 60, "retention removes nothing")
        source.relay.count = 0
        mirror.add()
        mirror.catch_up()
        assert source.relay.count < 550  # over 800 with unbounded scans
        assert len(target.ask("GET", "objects/copy/behind/clip").body) == 65 << 20


@pytest.mark.long
@pytest.mark.parametrize("direction", ["to", "from"])
def test_a_pause_in_the_backlog_loses_no_version(direction):
    with Site() as source, Site() as target, Mirror("pause", source, target, direction) as mirror:
        for pause in 5, 0:
            for number in range(20):
                mirror.put(str(number % 7))
            time.sleep(pause)
        mirror.add()
        mirror.check()


@pytest.mark.long
@pytest.mark.parametrize(("direction", "requests"), [("to", 35), ("from", 65)], ids=["beyond-a-step", "beyond-the-wait-for-a-response"])
def test_a_long_search_for_the_first_version_ends(direction, requests):
    source = RelayedSite(SearchRelay)
    source.nodes[1].command += ["--root-shards", "1"]
    with source.relay, source, Site() as target, Mirror("sparse", source, target, direction) as mirror:
        mirror.add()
        mirror.catch_up()
        with mirror.disconnected():
            for _ in range(requests):
                source.put("other", bytes(1 << 20))  # as much as one request looks at
            mirror.put("found")
            source.relay.seconds = 1
        wait_for(lambda: mirror.status()["versions"] == 1, 400, "nothing arrives", interval=1)
        source.relay.seconds = 0
        assert source.relay.count >= requests
        mirror.check()


@pytest.mark.long
def test_a_listing_passes_the_keys_after_its_cut_in_several_requests():
    source = RelayedSite(PassingRelay)
    source.nodes[1].command += ["--root-shards", "1"]
    with source.relay, source, Site() as target, Mirror("sparse", source, target, "to") as mirror:
        for key in [*(f"first/{number}" for number in range(20)), "zulu"]:
            mirror.put(key)
        try:
            mirror.add(history=False)
            wait_for(lambda: mirror.status()["versions"] > 0, 60, "the first page does not arrive")
            for batch in range(200):  # a request passes at most 65,536 keys
                source.ok("POST", "batch", {"operations": [{"op": "put", "key": f"sparse/new/{batch}/{i}", "data": "eA=="} for i in range(1000)]})
        finally:
            source.relay.released.set()
        wait_for(lambda: target.http().get(mirror.into + "zulu").status == 200, 120, "the last key does not arrive", interval=1)
        assert source.relay.count >= 3


@pytest.mark.long
def test_a_long_search_for_the_keys_to_delete_ends():
    target = RelayedSite(ListingRelay)
    target.nodes[1].command += ["--root-shards", "1"]
    with target.relay, target, Site() as source, Mirror("sparse", source, target, "to") as mirror:
        source.ok("PUT", "pools/sparse/cache", {"shards": 1, "kind": "volatile"})
        keys = [f"cache/{number:05}" for number in range(8000)]  # 16 listings
        http = source.http()
        assert all(http.put(mirror.prefix + key, b"x").status == 201 for key in keys)
        mirror.add()
        mirror.catch_up()
        target.relay.seconds = 2.2
        source.ok("DELETE", "pools/sparse/cache?force=true")
        wait_for(lambda: target.http().get(mirror.into + keys[-1]).status != 200, 240, "the last key stays", interval=1)
        target.relay.seconds = 0
        mirror.catch_up()
        assert target.relay.count >= 16 and target.values(mirror.into) == {}
