"""The Cameras page lists all events of a day, whatever came after them and whenever they were stored."""

import json
import signal

import av
import pytest
import sluice
from browser import LAN_HOST
from console_tools import call_json, end_pauses, plain_picture, put
from fake_clock import FakeClock
from footage import copy_frames, see_frame, time_of
from harness import Empty

MINUTE = 25 * 60  # in frames
# Follows a detector as the page does. Requests pass through intercept(url, fetch), which the test defines.
FOLLOW = """
const {DayEvents} = await import('/console/cameras/events.js');
const {dayAround} = await import('/console/time/time.js');
const [key, real, found] = [args[0], fetch, new DayEvents(dayAround(BigInt(args[1])))];
window.fetch = (request) => (request.url.includes(encodeURIComponent(key)) ? intercept(new URL(request.url), real) : real(request));
window.update = async () => {
  await found.update([{key: 'camera', detectors: [{key}]}], null, () => {});
  return [...found.events.map(({label}) => label), ...found.problems.values()];
};
"""


def result(label):
    return [{"box": [8, 4, 24, 16], "label": label}]


def put_result(http, key, number, label, **headers):
    put(http, key, json.dumps(result(label)), "application/json", Sluice_Object_Time=str(time_of(number)), **headers)


def put_pictures(http, key, numbers):
    for number in numbers:
        put(http, key, plain_picture((number, 0, 0)), "image/png", Sluice_Object_Time=str(time_of(number)))


def test_cameras_and_detectors_are_found_whatever_their_latest_version_is(page, lan):
    http = lan.http()
    call_json(http, "PUT", "/v1/pools/ended/expired", {"shards": 1, "retention": {"ttl": "100ms"}})
    buried = {"ended/cams/failed": "offline", "ended/error": {"error": "no model"}, "ended/empty": [], "ended/sensor": 20}
    with sluice.Client(lan.url, timeout=60) as client:
        client.put_many((key, value, time_of(number - 5)) for key, value in buried.items() for number in range(3))
        for name in "failed", "deleted":
            put_pictures(http, f"ended/cams/{name}", range(2))
        for number, name in enumerate(["error", "empty", "deleted", "expired/key"]):
            put_result(http, f"ended/{name}", 4 - number, name, Sluice_Labels="frame=ended/cams/gone")
        client.put_many((key, value, time_of(number + 5)) for key, value in buried.items() for number in range(1100))
        client.delete("ended/deleted")
        client.delete("ended/cams/deleted")
    lan.wait_for(lambda: http.call("GET", "/v1/objects/ended/expired/key").status == 404, 30, "nothing expires")
    listed = http.call("GET", "/v1/objects?prefix=ended/&deleted=true").json["objects"]
    assert [each["key"] for each in listed if each.get("deleted")] == ["ended/cams/deleted", "ended/deleted", "ended/expired/key"]
    page.open(lan.http_port, f"cameras?prefix=ended/&at={time_of(1)}", LAN_HOST)
    page.see_exactly("#found, .event .label", ["4 events", "error", "empty", "deleted", "expired/key"])
    page.see_exactly(".screen .name", [f"ended/cams/{name}" for name in ("failed", "gone", "deleted")])
    page.see_exactly(".stage .name", ["ended/cams/failed", "ended/cams/deleted"])


@pytest.mark.long
def test_deleted_keys_and_sensors_hide_no_camera_or_detector(page, lan):
    http = lan.http()
    call_json(http, "PUT", "/v1/pools/crowd", {"shards": 1})
    for operation in {"op": "put", "data": ""}, {"op": "delete"}:
        call_json(http, "POST", "/v1/batch", {"operations": [operation | {"key": f"crowd/a{n}"} for n in range(600)]})
    for camera in "crowd/cam-gate", "crowd/cam-yard":
        put_pictures(http, camera, range(2))
    put(http, "crowd/cam-yard", "offline", "text/plain")
    put_result(http, "crowd/found", 0, "fox")
    with sluice.Client(lan.url, timeout=60) as client:
        client.put_many((f"crowd/sensors/{n}", {"temperature": 20.5, "battery": 90}, time_of(number)) for n in range(300) for number in range(5))
    assert page.open(lan.http_port, "cluster", LAN_HOST).run("""
      const site = await (await import('/console/cameras/site.js')).findSite('crowd/');
      return [...site.cameras, site.unknown[0]].map(({key}) => key);
    """) == ["crowd/cam-gate", "crowd/found", "crowd/cam-yard"]


def test_the_search_for_cameras_scans_no_sensor_and_no_whole_history(page, lan):
    values = {"number": 20, "row": {"cow": "Berta", "steps": 3}, "error": {"error": 500}}
    with sluice.Client(lan.url, timeout=60) as client:
        client.put_many((f"plain/{name}", value, time_of(number)) for name, value in values.items() for number in range(5))
    assert page.open(lan.http_port, "cluster", LAN_HOST).run("""
      const {searchHistory} = await import('/console/cameras/samples.js');
      const {unknown} = await (await import('/console/cameras/site.js')).findSite('plain/');
      const [real, urls] = [fetch, []];
      window.fetch = (request) => urls.push(decodeURIComponent(request.url)) && real(request);
      for (const each of unknown) await searchHistory(each, null);
      return urls.filter((url) => url.includes('detections')).map((url) => [/plain.(\\w+)/.exec(url)[1], url.includes('from=')]);
    """) == [["error", True]]


def put_texts(http, key, text):
    for _ in range(3):
        put(http, key, text, "text/plain")


def test_a_key_with_pictures_between_readings_can_be_added_and_removed(page, lan):
    put_texts(lan.http(), "between/a&b", "20")
    put_pictures(lan.http(), "between/a&b", [3, 4])
    put_texts(lan.http(), "between/a&b", "21")
    page.open(lan.http_port, "cameras?prefix=between/", LAN_HOST).see("#welcome", "It can miss other cameras")
    page.fill("#added input", "between/a&b", enter=True)
    page.click("#events .outcome a")
    page.see_exactly(f"#wall[data-at='{time_of(4)}'] .stage .name", ["between/a&b"])
    page.see("#events", "It can miss other cameras")
    page.click("button", "Remove between/a&b")
    page.see("#welcome", "No cameras found")


@pytest.mark.long
def test_the_only_camera_can_be_added_days_after_its_last_frame(page, footage, tmp_path):
    site, clock = Empty(nodes=1), FakeClock(tmp_path / "clock", -3 * 86400)
    node = site.nodes[1]
    node.env = clock.env
    with site:
        put_texts(site.http(), "gate", "starting")
        copy_frames(site.http(), "gate", footage("h264").versions[:12])
        node.kill(signal.SIGTERM)
        clock.set(0)
        node.start()
        site.wait_ready(60)
        put_texts(site.http(), "gate", "offline")
        times = [int(each["time_ns"]) for each in site.http().call("GET", "/v1/history/gate").json["versions"]]
        assert times[-1] - times[-4] > 2 * 86400 * 10**9
        page.open(site.http_port, "cameras").see("#welcome", "It can miss other cameras")
        page.fill("#added input", "gate", enter=True)
        page.click("#events .outcome a")
        page.driver.refresh()
        see_frame(page, ".screen", 11)


@pytest.mark.long
def test_added_keys_outside_the_prefix_say_what_they_have_and_are_followed(page, lan):
    http = lan.http()
    for key in "outside/sensor", "outside/found":
        put(http, key, "20", "text/plain")
    put_result(http, "outside/found", 0, "fox", Sluice_Labels="frame=outside/gone")
    put(http, "outside/found", "20", "text/plain")
    page.open(lan.http_port, "cameras?prefix=inside/&add=outside/typo&add=outside/sensor&add=outside/found&add=" + "x" * 2000, LAN_HOST)
    page.see_exactly(".event .label", ["fox"])
    for row, text in enumerate(["does not exist", "No stored version", "detections, but no pictures", "The search failed"], 1):
        page.see(f"#added div:nth-of-type({row}) .outcome", text)
    put(lan.http(), "outside/sensor", plain_picture((9, 0, 0)), "image/png")
    assert lan.http().call("DELETE", "/v1/objects/outside/sensor").status < 300
    end_pauses(page)
    page.click(".outcome a")
    page.see_exactly(".stage .name", ["outside/sensor"])


@pytest.mark.long_variants("pictures")
@pytest.mark.parametrize("kind", ["video", "pictures"])
def test_a_recording_beyond_the_lateness_has_events_that_play_and_download(page, lan, footage, tmp_path, kind):
    http, camera, found = lan.http(), f"late-{kind}/gate", f"late-{kind}/found"
    call_json(http, "PUT", f"/v1/pools/late-{kind}", {"shards": 1, "lateness": "1s"})
    if kind == "video":
        copy_frames(http, camera, footage("h264").versions[:12])
    else:
        put_pictures(http, camera, reversed(range(12)))
    for key, number, label in (found, 3 * MINUTE, "fox"), (found, 5, "fox"), (found, 1440 * MINUTE, "tomorrow"), (f"{found}2", MINUTE, "cat"):
        put_result(http, key, number, label, Sluice_Labels=f"frame={camera}")
    put(http, f"{found}2", "{}", "application/json")
    page.open(lan.http_port, f"cameras?prefix=late-{kind}/&at={time_of(5)}&from={time_of(0)}&to={time_of(11)}", LAN_HOST)
    page.see_exactly("#found, .event .label", ["3 events", "fox", "cat", "fox"])
    page.find(f"#slider[data-from='{time_of(0)}']")
    assert page.attributes(".lane path:first-child", "d")[0].count("M") == 3
    page.see(".box:not(.held)", "fox")
    page.find(".event canvas")
    page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    page.click("#download")
    page.click("dialog button", "Download")
    [saved] = page.until(lambda: [each for each in tmp_path.glob("*.mp4") if each.stat().st_size])
    with av.open(str(saved)) as file:
        assert len(list(file.decode(video=0))) == 12
    if kind == "video":
        page.click(".event:has(canvas)")
        see_frame(page, ".screen", 11)
    put_result(lan.http(), found, 2 * MINUTE, "owl", Sluice_Labels=f"frame={camera}")
    end_pauses(page)
    page.see_exactly(".event .label", ["fox", "owl", "cat", "fox"])


def follow(page, lan, key, intercept):
    put_result(lan.http(), key, 0, "first")
    page.open(lan.http_port, "cluster", LAN_HOST).run(f"const intercept = {intercept};" + FOLLOW, key, str(time_of(0)))
    return lambda: page.run("return update()")


def test_new_results_behind_a_short_page_are_not_skipped(page, lan):
    update = follow(page, lan, "short-page", "(url, fetch) => fetch(url.href.replace(/limit=\\d+/, 'limit=1'))")
    assert update() == ["first"]
    put_result(lan.http(), "short-page", 1, "second")
    put_result(lan.http(), "short-page", 2, "third")
    assert [update(), update()] == [["second", "first"], ["third", "second", "first"]]


def test_events_are_listed_before_the_next_page_is_read(page, lan):
    update = follow(page, lan, "early", """async (url, fetch) => {
      if (url.searchParams.has('cursor')) {
        window.listed = found.events.map(({label}) => label);
        return Response.json({events: []});
      }
      const page = await (await fetch(url)).json();
      return Response.json(page.events?.length > 0 ? {...page, cursor: 'next'} : page);
    }""")
    assert update() == page.run("return listed") == ["first"]


@pytest.mark.long_variants("1000-overtaken")
@pytest.mark.parametrize(("times", "expected"), [(2, "first"), (1000, "overtaken")])
def test_a_scan_that_retention_overtakes_starts_again_but_not_for_ever(page, lan, times, expected):
    update = follow(page, lan, f"overtaken{times}", """async (url, fetch) => {
      if (url.searchParams.has('cursor')) return Response.json({detail: 'overtaken'}, {status: 410});
      const page = await (await fetch(url)).json();
      return Response.json(page.events?.length > 0 && window.times-- > 0 ? {events: [], cursor: 'next'} : page);
    }""")
    page.run("window.times = args[0]", times)
    assert update() == [expected]


@pytest.mark.long
def test_corrected_results_leave_an_open_list(page, lan):
    update = follow(page, lan, "mistaken", "(url, fetch) => fetch(url)")
    put_result(lan.http(), "mistaken", 1, "second")
    assert update() == ["second", "first"]
    with sluice.Client(lan.url, timeout=60) as client:
        client.put_many([("mistaken", result("better"), time_of(0))], replace=True)
        assert update() == ["second", "better"]
        client.withdraw("mistaken", time_of(1))
        assert update() == ["better"]
