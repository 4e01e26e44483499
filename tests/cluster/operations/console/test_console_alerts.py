"""The list of alerts, the page that a link opens, and marks, also on a phone."""

import os
import pathlib

import numpy
import pytest
import sluice
from footage import START
from waiting import wait_for

SECOND = 10**9
MACHINE = "<b>press #1"


@pytest.fixture(scope="module")
def alerts(lan, footage):
    client, camera = sluice.Client(lan.url), footage("h264").key
    for index in range(-20, 30):
        loud = 1 <= index < 4 or index == 20
        block = numpy.sin(numpy.arange(800) / 3) * (3 if loud else 0.5)
        client.put(f"vib/{MACHINE}", block.astype("float32"), "application/x-npy; rate=800", event_time=START + index * SECOND)
        client.put(f"scores/{MACHINE}", {"score": 0.93 if loud else 0.1}, event_time=START + index * SECOND)
    client.put_rule("bearing", {"watch": "scores/", "member": "score", "above": 0.8, "keep": {"vib/*": "2s", camera: "1s"}})
    found = wait_for(lambda: (each := client.list_alerts("bearing")) and len(each) == 2 and each)
    wait_for(lambda: len(list(client.list(found[1]["evidence"]))) == 2)
    return client, found


def save(page, name):
    if folder := os.environ.get("SLUICE_SCREENSHOTS"):
        page.driver.save_screenshot(str(pathlib.Path(folder, f"{name}.png")))


@pytest.mark.deep
@pytest.mark.parametrize("size", [(1360, 1100), (360, 740)])
def test_an_alert_shows_its_evidence_and_takes_a_mark(page, lan, alerts, size):
    client, (_, first) = alerts
    client.mark_alert(first, None)
    page.resize(*size)
    page.open(lan.http_port, "alerts")
    page.see_exactly(".alert > a", [f"bearing: score of scores/{MACHINE} is 0.93, above 0.8"] * 2)
    page.click(".alert:last-child button", "False")
    page.see_exactly("[aria-pressed=true]", ["False"])
    assert [each.get("verdict") for each in client.list_alerts("bearing")] == [None, False]
    save(page, f"alerts-{size[0]}")
    page.click(".alert:last-child > a")
    page.see("#alert .facts", "3 s")
    page.see("#signal .legend", f"scores/{MACHINE}")
    page.see_exactly("#evidence .legend .key", [f"vib/{MACHINE}"])
    page.until(lambda: page.run("return document.querySelector('#evidence video')?.duration"), lambda seconds: seconds and seconds > 1.5)
    page.click("#alert button", "True")
    page.see_exactly("[aria-pressed=true]", ["True"])
    assert page.run("return [...document.querySelectorAll('#top, main > div')].every((each) => each.scrollWidth <= innerWidth)")
    save(page, f"alert-{size[0]}")
    page.click("#alert .facts a")
    page.see("#result h1", f"scores/{MACHINE} v22")


@pytest.mark.deep
def test_kept_clips_are_no_cameras_and_other_objects_no_alerts(page, lan, alerts):
    alerts[0].put("alerts/by-hand", "text")
    page.open(lan.http_port, "alerts?id=alerts/by-hand")
    page.see("#failure", "not an alert")
    page.open(lan.http_port, "cameras")
    page.see("main", "footage/")
    assert "evidence/" not in page.texts("main")[0]
