"""Time without data: gaps in a recording, and a sensor that has stopped."""

import base64
import datetime
import json
import random
import time

import pytest
from browser import ZONE
from console_tools import call_json, plain_picture, put
from harness import Empty

SECOND = 10**9
NOON = int(datetime.datetime.fromisoformat("2025-06-10T12:00:00+02:00").timestamp()) * SECOND
PICTURE = plain_picture((0, 90, 0))
SEED = 7
GAPS = """
const { DayGaps } = await import('/console/cameras/gaps.js');
const [from, to] = args.slice(1).map(BigInt);
const recording = new DayGaps(args[0], { from, to });
performance.setResourceTimingBufferSize(5000);
performance.clearResourceTimings();
while (!recording.complete) await recording.update();
const requests = performance.getEntriesByType('resource').filter(({ name }) => name.includes('/v1/history/'));
return [recording.within({ from, to }).map((gap) => [String(gap.from), String(gap.to)]), requests.length];
"""
# The plot's last version, from 0 to 1 across it.
LAST_POINT = "return Chart.getChart(document.querySelector('#plot canvas'))?.data.datasets[0].data.at(-2).x"


def record(cluster, key, times):
    data = base64.b64encode(PICTURE).decode()
    lines = [json.dumps({"key": key, "object_time": f"{each}ns", "content_type": "image/png", "data": data}) for each in times]
    response = cluster.http(60).call("POST", "/v1/bulk", "\n".join(lines), Content_Type="application/x-ndjson")
    assert response.status == 200, response.body


def seconds(*ranges):
    return [NOON + second * SECOND for first, last in ranges for second in range(first, last + 1)]


def test_gaps_far_shorter_than_a_sampling_step_are_found_exactly(page, lan):
    chance, times, expected = random.Random(SEED), [NOON], []
    print("seed", SEED)
    for index in range(12_000):
        period = SECOND // 2 if index < 8000 else SECOND  # at night the camera halves its rate
        if chance.random() < 0.002:
            period = chance.choice((8, 12, 40, 900)) * SECOND
            expected.append([times[-1], times[-1] + period])
        times.append(times[-1] + period + (0 if period > SECOND else chance.randrange(10**7)))
    record(lan, "sampled/gate", times)
    page.open(lan.http_port, "cluster").see(".node")
    found, requests = page.run(GAPS, "sampled/gate", str(times[0]), str(times[-1]))
    assert [list(map(int, gap)) for gap in found] == expected and len(expected) > 15
    assert requests < 10 * len(expected)


def test_the_timeline_marks_each_cameras_gaps_and_the_list_leads_to_them(page, lan):
    record(lan, "holes/barn", seconds((0, 600)))
    record(lan, "holes/gate", seconds((0, 150), (300, 450)))
    record(lan, "holes/slow", [NOON + minute * 60 * SECOND for minute in range(11)])
    page.open(lan.http_port, "cameras?prefix=holes/")
    page.see_exactly("#gaps .gap > *", ["12:07:30", "2.5 min", "holes/gate", "12:02:30", "2.5 min", "holes/gate"])
    assert page.attributes(".unrecorded path", "d") == ["", "M750.0 0v1H1000.0v-1zM250.0 0v1H500.0v-1z", ""]
    page.click("#gaps summary")
    page.click("#gaps .gap:last-child")
    page.find(f"#wall[data-at='{NOON + 150 * SECOND}']")
    record(lan, "holes/gate", seconds((151, 299), (451, 600)))
    page.gone("#gaps")


@pytest.mark.deep
def test_a_recording_whose_start_has_expired_has_only_its_own_gaps(page):
    with Empty(nodes=1, sluiced_options=["--history-ms-min", "1000"]) as site:
        call_json(site.http(), "PUT", "/v1/pools/trimmed", {"shards": 1, "retention": {"age": "1s"}})
        record(site, "trimmed/gate", seconds((0, 100)))
        site.wait_for(lambda: site.http().call("GET", "/v1/objects/trimmed/gate?version=100").status == 410, 30, "retention does not run")
        call_json(site.http(), "PATCH", "/v1/pools/trimmed", {"retention": {"age": "1h"}})
        record(site, "trimmed/gate", seconds((101, 200), (230, 260)))
        page.open(site.http_port, "cameras")
        page.see_exactly("#gaps .gap > *", ["12:03:20", "30 s", "trimmed/gate"])


def test_late_frames_close_a_gap(page, lan):
    call_json(lan.http(), "PUT", "/v1/pools/buffered", {"shards": 1})
    record(lan, "buffered/gate", seconds((0, 20), (100, 120)))
    call_json(lan.http(), "PATCH", "/v1/pools/buffered", {"lateness": "1s"})
    lan.wait_for(lambda: lan.http().call("GET", f"/v1/objects/buffered/gate?clock=object&at={NOON}").headers["Sluice-Closed"] == "true", 20, "the time is not final")
    for each in seconds((21, 40)):
        assert put(lan.http(), "buffered/gate", PICTURE, "image/png", Sluice_Object_Time=str(each))["late"]
    page.open(lan.http_port, "cameras?prefix=buffered/")
    page.see_exactly("#gaps .gap > *", ["12:00:40", "60 s", "buffered/gate"])


def test_a_stopped_camera_has_a_gap_until_now(page, lan):
    now = time.time_ns()
    noon_zone = f"Etc/GMT{datetime.datetime.now(datetime.UTC).hour - 12:+}"  # so that the day does not end during the test
    record(lan, "stopped/gate", [now - (1260 - second) * SECOND for second in range(61)])
    page.cdp("Emulation.setTimezoneOverride", timezoneId=noon_zone)
    try:
        page.open(lan.http_port, "cameras?prefix=stopped/")
        page.see("#gaps .length", " min")
        assert int(page.attributes("#slider", "data-to")[0]) > now and float(page.texts("#gaps .length")[0].split()[0]) >= 20
    finally:
        page.cdp("Emulation.setTimezoneOverride", timezoneId=ZONE)


def test_a_live_plot_ends_now_and_can_be_fitted_to_its_readings(page, lan):
    now = time.time_ns()
    for minutes in 40, 30, 20:
        put(lan.http(), "quiet/scale", str(minutes), Sluice_Object_Time=str(now - minutes * 60 * SECOND))
    page.open(lan.http_port, "objects?prefix=quiet/&key=quiet/scale&clock=object")
    page.see("#plot .note", " min old")
    assert 0.4 < page.run(LAST_POINT) < 0.5
    page.click("button", "Zoom to the versions")
    page.until(lambda: page.run(LAST_POINT), lambda position: position == 1)

    page.open(lan.http_port, "objects?prefix=quiet/&key=quiet/scale")
    opened = time.time_ns()
    page.until(lambda: page.attributes("#slider", "data-to"), lambda ends: ends and int(ends[0] or 0) > opened + SECOND // 2, "the end follows the present")


def test_a_live_plot_of_an_import_shows_its_readings(page, lan):
    for each in seconds((0, 2)):
        put(lan.http(), "archive/scale", "1", Sluice_Object_Time=str(each))
    page.open(lan.http_port, "objects?prefix=archive/&key=archive/scale&clock=object")
    page.see("#plot")
    assert page.run(LAST_POINT) == 1
