"""Checks a store that was restored from an image."""

import re
import struct
from urllib.parse import quote

from site_plan import SECOND
from site_store import PATIENCE_S, Store, digest
from waiting import wait_for

TIMER_HEAD = struct.Struct("<8xQ36xH2x")  # a window's start, and the size of its key


def held(site, store):
    """The digests of the persistent objects at the time of the hold."""
    responses = {key: store.call("GET", f"objects/{key}?at={site.hold}", accept=(404,)) for key in site.written_by(site.hold)}
    return {key: digest(response.body) if response.status == 200 else None for key, response in responses.items()}


def check_hold(site, store):
    expected, found = site.written_by(site.hold), held(site, store)
    assert found == expected, f"at the hold, these keys differ: {[key for key in expected if found[key] != expected[key]][:5]}"


def check_quotas(site, store):
    def limits(each):
        return [(quota["prefix"], quota.get("objects"), quota.get("bytes")) for quota in each.document("quotas")["quotas"]]
    assert limits(store) == limits(site.store) != [], limits(store)


def check_tokens(site, gateway):
    live, revoked = (token.at(gateway) for token in site.tokens)
    live.wait_for_status(200, "/v1/objects?prefix=farm/&limit=1")
    revoked.wait_for_status(401, "/v1/objects?prefix=farm/&limit=1", never=(200,))
    assert live.get("jobs/last").status == 403


def open_windows(store, at):
    """Nothing if that time is gone: the state of lambdas keeps its history for only a minute."""
    listing = store.call("GET", f"objects?prefix=_sluice/state/windows&limit=10000&at={at}", accept=(410,))
    for each in listing.json.get("objects", ()):
        timer = store.call("GET", f"objects/{quote(each['key'])}?at={at}", accept=(410,)).body
        if match := re.search(b"window %d %d(?=weights/)" % (SECOND, SECOND), timer):
            start, size = TIMER_HEAD.unpack_from(timer)
            yield timer[match.end():match.end() + size].decode(), start


def check_windows(site, store):
    """Each window that was open runs once, with the versions that it had at the backup and those of waiting events."""
    _, at = site.whole_backup
    assert site.open_windows, "no window was open"
    for key, start in site.open_windows:
        count = sum(int(each["time_ns"]) <= at and 0 <= int(each["object_time_ns"]) - start < SECOND for each in site.store.history(key))
        count += sum(int(each["time_ns"]) > at and 0 <= int(each["object_time_ns"]) - start < SECOND for each in store.history(key))
        found = wait_for(lambda key=key, start=start: [text for text in store.texts(f"windows/{key}") if text.startswith(f"{start} ")], PATIENCE_S,
                         f"the window {start} of {key} has not run", show=lambda: store.document("lambdas/windows")["parked_events"])
        assert found == [f"{start} {count}"], f"{key}: {found} instead of {count} versions"


def check_mirror(site, restored):
    """It takes the mirror over from the site, and sends nothing twice."""
    store, target = Store(restored.http()), Store(site.target.http())
    mirror = store.document("mirrors/up")
    assert (mirror["state"], mirror["options"]) == ("paused", site.store.document("mirrors/up")["options"]), mirror
    before = {each["version"] for each in target.history("farm/readings/k0") if not each["deleted"]}
    store.call("PUT", "objects/farm/evidence/restored", b"x")
    restored.cli("mirror", "resume", "up")
    wait_for(lambda: target.history("farm/evidence/restored"), PATIENCE_S, "the resumed mirror sends nothing", show=lambda: store.document("mirrors/up"))
    assert {each["version"] for each in target.history("farm/readings/k0") if not each["deleted"]} == before
