"""Boxes on the frame that caused them."""

import json

import pytest
from browser import LAN_HOST
from console_tools import call_json, encode, put
from footage import FRAMES, copy_frames, picture, see_frame, time_of
from harness import Empty
from lambda_upload import install_lambda
from PIL import Image

COW = {"box": [40, 18, 120, 72], "label": "cow", "score": 0.984}
DETECT = """
import json
from sluice_lambda import on_prefix

@on_prefix("caused/camera")
def detect(event, context):
    if event.version in (7, 20):
        context.put("caused/raw", json.dumps([{"box": [1, 2, 30, 40], "label": event.version}]))

@on_prefix("caused/raw")
def track(event, context):
    context.put("caused/tracked", json.dumps({"detections": json.loads(bytes(event.value))}))
"""
# The box as it is on the screen, in pixels of the picture.
DRAWN = """
const picture = document.querySelector(`${args[0]} canvas`);
const [area, box] = [picture, document.querySelector(`${args[0]} .boxes rect`)].map((each) => each.getBoundingClientRect());
const scale = Math.min(area.width / picture.width, area.height / picture.height);
const x = (at) => (at - area.left - area.width / 2) / scale + picture.width / 2;
const y = (at) => (at - area.top - area.height / 2) / scale + picture.height / 2;
return [x(box.left), y(box.top), x(box.right), y(box.bottom)];
"""


def put_result(http, key, detections, camera, number):
    put(http, key, json.dumps(detections), "application/json", Sluice_Labels=f"frame={camera}", Sluice_Object_Time=str(time_of(number)))


def put_picture(http, key, number):
    put(http, key, encode(Image.fromarray(picture(number)), "JPEG"), "image/jpeg", Sluice_Object_Time=str(time_of(number)))


def test_boxes_lie_on_the_frame_that_the_result_names(page, lan, footage):
    camera = footage("h264-b").key
    put_result(lan.http(), "named/found", [COW, {"box": [0, 0, 9, 9], "label": "<b>x</b>"}], camera, 29)
    page.open(lan.http_port, "objects?prefix=named/&key=named/found", LAN_HOST)
    for place in ("#value", ".tile"):
        see_frame(page, place, 29)
        assert page.run(DRAWN, place) == pytest.approx(COW["box"], abs=1)
    assert page.texts("#value .boxes text") == ["cow 0.98", "<b>x</b>"]
    put_result(lan.http(), "named/found", [], camera, 31)
    see_frame(page, "#value", 31)
    assert page.texts(".boxes rect") == []


@pytest.mark.deep
def test_a_lambdas_boxes_find_their_frame_by_their_cause(page, lan, footage):
    versions = footage("h264-b").versions
    install_lambda(lan, "detect", DETECT)
    copy_frames(lan.http(), "caused/camera", versions)
    page.open(lan.http_port, "objects?prefix=caused/&key=caused/tracked", LAN_HOST)
    see_frame(page, "[data-key='caused/camera']", versions[-1]["number"])
    see_frame(page, "#value", versions[19]["number"])
    assert page.texts("#value .boxes text") == ["20"]
    page.click("#versions a", "v1")
    see_frame(page, "#value", versions[6]["number"])
    assert page.texts("#value .boxes text") == ["7"]
    page.see("#value .facts a", "caused/camera v7")
    page.click("#cause a.button")
    for stage in ("#stage0", "#stage1", "#stage2"):
        see_frame(page, stage, versions[6]["number"])


@pytest.mark.deep
def test_boxes_without_a_certain_frame_stay_json_with_a_reason(page, lan, footage):
    http, source = lan.http(), footage("h264")
    copy_frames(http, "headless/camera", source.versions[1:4])
    put(http, "unsure/unnamed", json.dumps([COW]))
    put(http, "unsure/list", "[]")
    cases = {
        "later": ([COW], source.key, FRAMES, "no version with this result's event time"),
        "headless": ([COW], "headless/camera", 2, "This frame is gone"),
        "size": ([COW, {"box": [90, 50, 20, 20]}], source.key, 1, "Box 2 is not [left, top, right, bottom]"),
        "text": ([{"box": ["1", 2, 3, None]}], source.key, 1, "Box 1 is not"),
        "fractions": ([{"box": [0.1, 0.2, 0.5, 1]}], source.key, 1, "must be in pixels"),
        "many": ([COW] * 501, source.key, 1, "at most 500 boxes"),
    }
    for name, (*result, _) in cases.items():
        put_result(http, f"unsure/{name}", *result)
    page.open(lan.http_port, "objects?prefix=unsure/", LAN_HOST)
    for name, (*_, reason) in cases.items():
        page.see(f"[data-key='unsure/{name}'] .note", reason)
    page.see("[data-key='unsure/unnamed'] .note", "the label frame=KEY")
    assert page.texts("[data-key='unsure/list'] .content") == ["[]"]
    assert page.texts(".boxes") == []


@pytest.mark.deep
def test_boxes_find_their_video_or_image_on_a_mirror(page, lan, footage):
    with Empty(nodes=1) as edge:
        http = edge.http()
        call_json(http, "PUT", "/v1/mirrors/north", {"prefix": "yard/", "into": "sites/north/", "to": lan.url})
        copy_frames(http, "yard/video", footage("h264").versions[:9])
        for number in range(3):
            put_picture(http, "yard/images", number)
        put_result(http, "yard/found/video", [COW], "yard/video", 5)
        put_result(http, "yard/found/images", [COW], "yard/images", 1)
        page.open(lan.http_port, "objects?prefix=sites/north/", LAN_HOST)
        see_frame(page, ".tile[data-key$='found/video']", 5)
        see_frame(page, ".tile[data-key$='found/images']", 1)
