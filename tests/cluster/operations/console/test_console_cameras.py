"""The Cameras page: its pictures, its events and its timeline."""

import datetime
import io
import json

import numpy
import pytest
from browser import LAN_HOST
from console_tools import call_json, plain_picture, put, put_many, quote
from footage import copy_frames, see_frame, time_of
from harness import Empty
from lambda_upload import install_lambda

SECOND = 10**9
BOX = [8, 4, 24, 16]
MARKUP = '<b>Bär</b> "&=#'
ROWS = "return [...document.querySelectorAll('.event')].map((row) => [...row.querySelectorAll('.label, time, .key')].map((each) => each.textContent))"
RECTANGLES = "return [...document.querySelectorAll(args[0])].map((each) => each.getBoundingClientRect().toJSON())"
MIDDLES = "return [...document.querySelectorAll('.thumbnail canvas')].map((each) => each.getContext('2d').getImageData(128, 96, 1, 1).data[0])"


def at(text):
    return int(datetime.datetime.fromisoformat(text).timestamp()) * SECOND


def put_result(http, key, camera, time, *labels, score=0.5):
    put(http, key, json.dumps([{"box": BOX, "label": label, "score": score} for label in labels]), "application/json",
        Sluice_Labels=f"frame={quote(camera)}", Sluice_Object_Time=str(time))


def sight(http, name, time, label, red=0, score=0.5):
    put(http, f"day/video/{name}", plain_picture((red, 0, 0)), "image/png", Sluice_Object_Time=str(at(time)))
    put_result(http, f"day/found/{name}", f"day/video/{name}", at(time), label, score=score)


def see_rows(page, *expected):
    page.until(lambda: page.run(ROWS), lambda rows: rows == list(expected), f"the events are {expected}")


def test_events_are_merged_filtered_and_reached_on_a_local_day_of_25_hours(page, lan):
    http = lan.http()
    sight(http, "gate", "2025-10-25T23:59:00+02:00", "fox")
    sight(http, "gate", "2025-10-26T00:00:00+02:00", "person", 10)
    sight(http, "<i>", "2025-10-26T12:00:00+01:00", MARKUP, 20)
    for time, red, score in ("22:59:40", 30, 0.6), ("23:00:10", 40, 0.9), ("23:00:20", 50, 0.7), ("23:59:59", 60, 0.5):
        sight(http, "gate", f"2025-10-26T{time}+01:00", "person", red, score)
    sight(http, "gate", "2025-10-27T00:01:00+01:00", "cat")
    people = [["person", time, "day/video/gate"] for time in ("23:59:59", "22:59:40", "00:00:00")]
    bear = [MARKUP, "12:00:00", "day/video/<i>"]
    page.open(lan.http_port, "cameras?prefix=day/", LAN_HOST)
    see_rows(page, ["cat", "00:01:00", "day/video/gate"])
    page.click("button", "Previous day")
    see_rows(page, *people[:2], bear, people[2])
    page.until(lambda: page.run(MIDDLES), lambda reds: reds == [60, 40, 20, 10], "each thumbnail has the frame with the best score")
    assert [each.count("M") for each in page.attributes(".lane path:first-child", "d")] == [1, 3]
    assert page.texts("main :is(b, i)") == []
    page.click("#label option", MARKUP)
    see_rows(page, bear)
    page.click("#camera option", "day/video/gate")
    page.see_exactly("#found, .screen .name", ["day/video/gate", "0 events"])
    page.click("#label option", "All labels")
    for button, time in ("Next", "00:00:00+02:00"), ("Next", "22:59:40+01:00"), ("Previous", "00:00:00+02:00"):
        page.click("button", f"{button} event")
        page.find(f"#wall[data-at='{at('2025-10-26T' + time)}'] .box")
    sight(lan.http(), "gate", "2025-10-26T06:00:00+01:00", "late")
    see_rows(page, *people[:2], ["late", "06:00:00", "day/video/gate"], people[2])


@pytest.mark.deep
@pytest.mark.long_variants("1360")
@pytest.mark.parametrize("width", [1360, 360])
def test_cameras_fill_the_screen_with_readable_boxes_and_an_event_plays(page, lan, footage, width):
    for name in "abcd":
        copy_frames(lan.http(), f"wall{width}/{name}", footage("h264").versions[:12])
    put_result(lan.http(), f"wall{width}/found", f"wall{width}/c", time_of(5), "cow")
    page.resize(width, 700)
    page.open(lan.http_port, f"cameras?prefix=wall{width}/&at={time_of(5)}", LAN_HOST)
    see_frame(page, ".screen:has(.box)", 5)
    stage, box, text = page.run(RECTANGLES, ".stage:has(.box), .box, .box span")
    drawn = [(box[side] - stage[origin]) * 160 / stage["width"] for side, origin in zip(("left", "top", "right", "bottom"), "xyxy", strict=True)]
    assert drawn == pytest.approx(BOX, abs=1) and text["height"] >= 12 and max(stage["width"] / width, stage["height"] / 700) > 0.35
    page.find(".event canvas")
    assert all(each["left"] >= 0 and each["right"] <= width and each["bottom"] <= 700 for each in page.run(RECTANGLES, "main :is(button, select, input), a"))
    page.click(".event")
    page.see_exactly(".screen .name", [f"wall{width}/c"])
    see_frame(page, ".screen:has(.box.held)", 11)
    page.find("#timebar button", "Play")
    page.click("button", "End the interval here")
    page.until(lambda: f"to={time_of(11)}" in page.driver.current_url)


@pytest.mark.long
def test_the_first_page_finds_cameras_and_detectors_without_labels_among_other_keys(page, footage):
    with Empty(nodes=1) as site:
        http = site.http()
        call_json(http, "PUT", "/v1/pools/archive", {"shards": 1})
        put_many(http, [(f"archive/{number}", "[]") for number in range(600)])
        put(http, "photos/cow.png", plain_picture((1, 2, 3)), "image/png")
        page.open(site.http_port).find("#objects")
        install_lambda(site, "detect", """
from sluice_lambda import on_key

@on_key("zoo/door")
def detect(frame, context):
    context.put("zoo/seen", {"detections": [{"box": [1, 2, 30, 40], "label": 7}] * (frame.version == 2)}, event_time=frame.object_time_ns)
""")
        copy_frames(http, "zoo/door", footage("h264").versions[:3])
        thermal = io.BytesIO()
        numpy.save(thermal, numpy.eye(24, 32, dtype=numpy.float32))
        for number in range(2):
            put(http, "yard/cams/north", thermal.getvalue(), "application/x-npy", Sluice_Object_Time=str(time_of(number)))
        site.wait_for(lambda: http.call("GET", "/v1/objects/zoo/seen?version=3").status == 200, 60, "the lambda does not run")
        page.open(site.http_port)
        page.see_exactly(".stage .name", ["yard/cams/north", "zoo/door"])
        page.see_exactly(".event:has(canvas) :is(.label, .key)", ["7", "zoo/door"])
        page.see(".notices", "too many keys")


@pytest.mark.long
def test_events_outlive_the_frames_that_retention_removes(page, footage, tmp_path):
    with Empty(nodes=1, sluiced_options=["--history-ms-min", "100"]) as site:
        http = site.http()
        for pool, count in ("cams", 30), ("people", 3):
            call_json(http, "PUT", f"/v1/pools/{pool}", {"shards": 1, "retention": {"count": count}})
        copy_frames(http, "cams/gate", footage("h264").versions)
        for number, label in (1, "forgotten"), (2, "removed"), (32, "headless"), (50, "kept"):
            put_result(http, "people/gate", "cams/gate", time_of(number), label)
        site.wait_for(lambda: all(http.call("GET", f"/v1/objects/{each}").status == 410 for each in ("cams/gate?version=30", "people/gate?version=1")),
                      60, "retention removes nothing")
        page.open(site.http_port, f"cameras?at={time_of(2)}&from={time_of(0)}&to={time_of(59)}")
        page.see_exactly(".event :is(.thumbnail, .label)", ["", "kept", "Video no longer kept", "headless", "Video no longer kept", "removed"])
        page.see(".screen", "no longer kept")
        page.see(".notices", "people/gate: earlier results are no longer kept")
        page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
        page.click("#download")
        page.click("dialog button", "Download")
        page.see("#toast", "Saved 24 frames")
        page.see("#toast", "no longer kept")


@pytest.mark.long
def test_a_hub_lists_the_events_of_sites_whose_cameras_have_one_name_and_are_volatile(page, lan):
    with Empty(nodes=1) as edge:
        http = edge.http()
        call_json(http, "PUT", "/v1/pools/farm", {"kind": "volatile", "shards": 1, "retention": {"count": 30}})
        for name in "north", "south":
            call_json(http, "PUT", f"/v1/mirrors/{name}", {"prefix": "farm/", "into": f"hub/{name}/", "to": lan.url})
            edge.wait_for(lambda name=name: http.call("GET", f"/v1/mirrors/{name}").json["state"] == "current", 60, "the mirror does not start")
        for number, boxes in enumerate([[{"box": BOX, "label": "unlabeled"}], []]):
            put(http, "farm/cams/gate", plain_picture((9, 0, 0)), "image/png", Sluice_Object_Time=str(time_of(number)))
            put(http, "farm/motion/gate", json.dumps(boxes), "application/json", Sluice_Object_Time=str(time_of(number)))
        put_result(http, "farm/people", "farm/cams/gate", time_of(1), "person")
        page.open(edge.http_port)
        page.see_exactly(".event:has(canvas) :is(.label, .key)", ["person", "farm/cams/gate"])
        page.open(lan.http_port, "cameras?prefix=hub/", LAN_HOST)
        expected = [[label, f"hub/{name}/cams/gate"] for label in ("person", "unlabeled") for name in ("north", "south")]
        page.until(lambda: sorted(row[::2] for row in page.run(ROWS)), lambda rows: rows == expected)
        page.see_exactly(".event:has(canvas) .label", ["person"] * 2)


def test_a_result_without_an_event_time_is_listed_with_advice(page, lan):
    put(lan.http(), "timeless/gate", plain_picture((9, 0, 0)), "image/png")
    put(lan.http(), "timeless/found", json.dumps([{"box": BOX}]), "application/json", Sluice_Labels="frame=timeless/gate")
    page.open(lan.http_port, "cameras?prefix=timeless/", LAN_HOST)
    page.see(".thumbnail[title^='This result has no event time']", "No picture")
