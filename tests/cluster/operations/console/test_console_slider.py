"""The time slider. Every state that the page ever has is compared with a model of what was written."""

import datetime
import random
import time
import zoneinfo

import pytest
from browser import ZONE
from console_tools import call_json, plain_picture, put, record_changes, recorded, see_cut, see_tiles, shown
from harness import Busy

SEED = 23
KEYS = ("camera/east", "camera/north", "camera/west", "sensor/level", "sensor/speed")
EVENT_START = 1_700_000_000_000_000_001  # a double cannot hold it


def write(http, key, number, **headers):
    """Returns the version, with what its tile must show as `look`."""
    if "camera" in key:
        look = [number % 256, number // 256, 7]
        return put(http, key, plain_picture(look), "image/png", **headers) | {"look": look}
    return put(http, key, str(number), **headers) | {"look": str(number)}


def expected(versions, state):
    field = "object_time_ns" if state["clock"] == "object" else "time_ns"
    tiles = dict.fromkeys(each["key"] for each in versions)
    for each in sorted(versions, key=lambda each: int(each[field])):
        counts = state["clock"] == "object" or "sluice/backdated" not in each.get("labels", {})
        if counts and int(each[field]) <= int(state["at"]):
            tiles[each["key"]] = each["look"]
    return tiles


@pytest.fixture(scope="module")
def versions(three_nodes):
    """Five keys on several shards. Event times are out of order, and one key is deleted for a while."""
    print("seed", SEED)
    chance, http, written = random.Random(SEED), three_nodes.http(), []
    for number in range(100):
        event_time = EVENT_START + (number + chance.randrange(-8, 9)) * 10**8 + number
        key = "river/" + (KEYS[number // 3] if number < 15 else chance.choice(KEYS))
        if number == 50:
            written.append(http.call("DELETE", "/v1/objects/river/sensor/speed", Sluice_Object_Time=str(event_time)).json | {"look": None})
        else:
            written.append(write(http, key, number, Sluice_Object_Time=str(event_time)))
        time.sleep(0.01)
    assert len({each["shard"] for each in written}) > 1
    return written


def open_river(page, cluster, query=""):
    page.open(cluster.http_port, "objects?prefix=river/" + query)
    page.until(lambda: len(page.texts(".lane")) == len(KEYS), what="all lanes are drawn")


@pytest.mark.deep
@pytest.mark.parametrize("clock", ["Commit time", pytest.param("Event time", marks=pytest.mark.long)])
def test_dragging_shows_only_consistent_cuts(page, three_nodes, versions, clock):
    open_river(page, three_nodes)
    page.click(".clocks button", clock)
    times = sorted(int(each["object_time_ns" if clock == "Event time" else "time_ns"]) for each in versions)
    page.until(lambda: page.attributes("#slider", "data-from") == [str(times[0])])
    page.click("button", "Show the whole history")  # without the time since the last version
    page.until(lambda: page.attributes("#slider", "data-from") == [str(times[0])] and page.attributes("#slider", "data-to") == [str(times[-1])])
    record_changes(page)
    chance = random.Random(SEED)
    page.mouse("Pressed", "#slider", 0.5)
    for turn in range(24):
        before = shown(page)["at"]
        page.mouse("Moved", "#slider", (turn * 0.37 + 0.02) % 1)
        if turn % 2:  # the other moves overtake a frame in flight
            page.until(lambda before=before: shown(page)["at"] != before)
    end = chance.uniform(0.2, 0.8)
    page.mouse("Moved", "#slider", end)
    page.mouse("Released", "#slider", end)
    page.until(lambda: (int(shown(page)["at"]) - times[0]) / (times[-1] - times[0]), lambda position: abs(position - end) < 0.005)
    states = recorded(page)
    assert len({state["at"] for state in states}) >= 12
    assert [state["tiles"] for state in states] == [expected(versions, state) for state in states]

    last = shown(page)
    page.until(lambda: f"at={last['at']}" in page.driver.current_url)
    page.driver.refresh()
    assert see_cut(page, last["at"]) == last


@pytest.mark.deep
def test_the_keyboard_steps_through_every_change_and_plays(page, three_nodes, versions):
    open_river(page, three_nodes)
    record_changes(page)
    page.focus("#slider")
    page.press("ARROW_LEFT")
    see_cut(page, versions[-2]["time_ns"])
    page.press("HOME")
    see_cut(page, versions[0]["time_ns"])
    page.press(*["ARROW_RIGHT"] * 5)
    see_cut(page, versions[5]["time_ns"])
    page.press("ARROW_LEFT")
    see_cut(page, versions[4]["time_ns"])
    page.press("0", "+")
    whole = int(versions[-1]["time_ns"]) - int(versions[0]["time_ns"])
    assert abs(int(page.attributes("#slider", "data-to")[0]) - int(page.attributes("#slider", "data-from")[0]) - whole / 2) < 2
    page.press("0")
    page.find("#speed").send_keys("0.5")
    page.focus("#slider")
    played = len(recorded(page))
    page.press("SPACE")
    page.until(lambda: int(shown(page)["at"]) > int(versions[-1]["time_ns"]), what="playback ends in the present")
    assert page.attributes("#live", "aria-pressed") == ["true"]
    states = recorded(page)
    instants = [int(state["at"]) for state in states[played:]]
    assert instants == sorted(instants) and len(instants) > 2
    assert [state["tiles"] for state in states] == [expected(versions, state) for state in states]


@pytest.mark.deep
def test_a_typed_time_is_in_the_zone_of_the_browser(page, three_nodes, versions):
    open_river(page, three_nodes)
    at = int(versions[40]["time_ns"])
    local = datetime.datetime.fromtimestamp(at // 10**9, zoneinfo.ZoneInfo(ZONE))
    page.fill("#instant", f"{local:%Y-%m-%d %H:%M:%S}.{at % 10**9:09}", enter=True)
    state = see_cut(page, at)
    assert state["tiles"] == expected(versions, state)
    assert page.find("#instant").get_property("value").startswith(f"{local:%Y-%m-%d %H:%M:%S}.{at % 10**9:09}")
    page.click("nav a", "Cluster")
    page.click("nav a", "Objects")
    see_cut(page, at)
    page.fill("#instant", "2200-01-01 12:00", enter=True)
    page.see("#toast", "in the future")
    page.fill("#instant", "-3d", enter=True)
    see_tiles(page, {"river/" + key: None for key in KEYS})
    page.see("#browser", "No keys here at this time")
    page.driver.back()
    see_cut(page, at)


@pytest.mark.deep
def test_the_labels_of_the_axis_stay_on_a_narrow_screen(page, three_nodes):
    for microseconds in (9_200, 30_800):  # the round times 10 ms and 30 ms are close to the ends
        put(three_nodes.http(), "axis/meter", "1", Sluice_Object_Time=str(EVENT_START + microseconds * 1000))
    page.resize(340, 700)
    page.open(three_nodes.http_port, "objects?prefix=axis/&clock=object")
    page.see(".axis span", "23:13:20.020")
    boxes = page.run("return [...document.querySelectorAll('.axis span')].map((each) => each.getBoundingClientRect().toJSON())")
    assert all(box["left"] >= 0 and box["right"] <= 340 for box in boxes), boxes


@pytest.mark.deep
def test_a_live_page_and_its_pins_show_one_cut(page, three_nodes):
    keys = ["flow/camera/a", "flow/camera/b", "flow/level", "elsewhere/gauge"]
    written = [write(three_nodes.http(), key, 0) for key in keys]

    def keep_writing(http):
        while not writer.stopping.wait(0.005):
            written.append(write(http, keys[len(written) % len(keys)], len(written)))

    page.open(three_nodes.http_port, "objects?prefix=elsewhere/")
    page.click(".tile .pin")
    page.click(".trail a", "All keys")
    page.click("#entries a", "flow/")
    see_tiles(page, {each["key"]: each["look"] for each in written})
    record_changes(page)
    writer = Busy(keep_writing, [three_nodes.http()])
    with writer:
        page.until(lambda: len({str(state["tiles"]) for state in recorded(page)}) > 8)
    see_tiles(page, {each["key"]: each["look"] for each in written})
    states = recorded(page)
    assert [state["tiles"] for state in states] == [expected(written, state) for state in states]


def test_a_cut_by_event_time_that_is_not_final_says_so_and_follows(page, three_nodes):
    http = three_nodes.http()
    put(http, "open/meter", "1", Sluice_Object_Time="100ns")
    page.open(three_nodes.http_port, "objects?prefix=open/&clock=object&at=500")
    see_tiles(page, {"open/meter": "1"})
    page.see("#open", "Not final")
    put(http, "open/meter", "3", Sluice_Object_Time="900ns")
    put(http, "open/meter", "2", Sluice_Object_Time="300ns")
    see_tiles(page, {"open/meter": "2"})
    put(http, "open/meter", "4", Sluice_Object_Time="300ns")
    page.click("#entries a")
    page.see("#value .figure", "4")
    page.click("#versions a", "v3")
    page.see("#value .figure", "2")


@pytest.mark.deep
def test_the_results_of_a_search_play_on_a_slow_link(page, three_nodes, versions):
    page.open(three_nodes.http_port, "objects?prefix=river/&q=sensor")
    page.until(lambda: len(page.texts(".lane")) == 2)
    page.run("const real = fetch; window.fetch = (request) => new Promise((resolve) => setTimeout(resolve, 40)).then(() => real(request));")
    page.find("#speed").send_keys("0.1")
    record_changes(page)
    page.click("button", "Play")
    page.until(lambda: len({state["at"] for state in recorded(page) if int(state["at"]) < int(versions[-1]["time_ns"])}) > 3)


@pytest.mark.deep
def test_history_that_retention_has_removed_is_reported(page, three_nodes):
    http = three_nodes.http()
    call_json(http, "PUT", "/v1/pools/short", {"kind": "volatile", "shards": 1, "retention": {"count": 3}})
    written = [put(http, "short/meter", str(number)) for number in range(10)]

    def removed():
        put(http, "short/~filler", bytes(4 << 20))  # a volatile shard keeps its last 32 MiB in any case
        return http.get("short/meter", "?version=7").status == 410

    three_nodes.wait_for(removed, 30, "retention removes nothing")
    page.open(three_nodes.http_port, f"objects?prefix=short/m&at={written[1]['time_ns']}")
    page.see(".tile", "no longer kept")
    page.until(lambda: page.texts(".lane"))
    page.focus("#slider")
    page.press("HOME")
    see_tiles(page, {"short/meter": "7"})
    page.open(three_nodes.http_port, f"objects?at={written[1]['time_ns']}")
    page.see("#browser", "no longer keeps this time")
    page.see("#entries", "short/")
