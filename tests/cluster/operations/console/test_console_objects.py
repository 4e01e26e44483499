"""Browsing, previews, differences, plots, uploads and downloads."""

import gzip
import json

import pytest
import sluice
from console_tools import PLOTTED, call_json, encode, plain_picture, put, put_many, quote, see_cut, see_tiles, shown
from harness import ROOT, Empty
from PIL import Image


def open_key(page, cluster, key):
    page.open(cluster.http_port, f"objects?prefix={quote(key.rpartition('/')[0] + '/')}&key={quote(key)}")


def test_each_kind_of_value_has_its_preview(page, three_nodes):
    http, untyped = three_nodes.http(), "application/octet-stream"
    for name, value, content_type, headers in (
        ("bad-gzip", b"not gzip at all", "text/plain", {"Content_Encoding": "gzip"}),
        ("binary", bytes(range(6)), untyped, {}),
        ("broken", b"\x89PNG\r\n\x1a\n and no picture", "image/png", {}),
        ("empty", b"", untyped, {}),
        ("gray", encode(Image.new("L", (4, 4), 77), "PPM"), untyped, {}),
        ("gzip", gzip.compress(b"unpacked"), "text/plain", {"Content_Encoding": "gzip"}),
        ("json", b'{"id":12345678901234567890,"b":[],"1":"\\u00e9"}', untyped, {}),
        ("number", b"38.50\n", "application/x-www-form-urlencoded", {}),
        ("png", plain_picture((1, 2, 3)), untyped, {}),
        ("text", "Grüße 🐄".encode(), untyped, {}),
    ):
        put(http, f"kinds/{name}", value, content_type, **headers)
    page.open(three_nodes.http_port, "objects?prefix=kinds/")
    see_tiles(page, {
        "kinds/bad-gzip": None, "kinds/binary": "00 01 02 03 04 05  ······", "kinds/broken": None, "kinds/empty": None, "kinds/gray": [77, 77, 77],
        "kinds/gzip": "unpacked", "kinds/json": '{\n  "id": 12345678901234567890,\n  "b": [],\n  "1": "\\u00e9"\n}', "kinds/number": "38.50",
        "kinds/png": [1, 2, 3], "kinds/text": "Grüße 🐄"})
    page.see_exactly(".tile .absent", ["The value could not be decoded as gzip.", "The browser cannot decode this image.", "An empty value"])
    page.see("#health", "Healthy")


@pytest.mark.deep
def test_a_long_text_is_cut_off_with_a_note_and_a_photo_is_whole(page, three_nodes):
    http = three_nodes.http()
    put(http, "long/text", "a" + "é line\n" * 40_000)
    put(http, "long/photo", (ROOT / "lambdas/thumbnail/stall.jpg").read_bytes() + bytes(400_000), "application/octet-stream")
    open_key(page, three_nodes, "long/text")
    page.see("#value .note", "The first 256 KiB")
    page.click("#entries a[title='long/photo']")
    with Image.open(ROOT / "lambdas/thumbnail/stall.jpg") as photo:
        page.see("#value .facts", f"{photo.width} × {photo.height}")


def test_versions_show_their_differences(page, three_nodes):
    http = three_nodes.http()
    documents = [{"cow": 7, "battery": battery, "ill": battery < 60} for battery in (90, 70, 50)]
    written = [put(http, "changes/collar", json.dumps(each), "application/json") for each in documents]
    open_key(page, three_nodes, "changes/collar")
    page.see_exactly("#changes del", ['  "battery": 70,', '  "ill": false'])
    page.see_exactly("#changes ins", ['  "battery": 50,', '  "ill": true'])
    page.fill("#base", "1", enter=True)
    page.see("#changes del", '"battery": 90')
    page.click("#versions a", "v2")
    see_cut(page, written[1]["time_ns"])
    page.see_exactly("#changes ins", ['  "battery": 70,'])
    page.see_exactly("#versions a", ["v3", "v2", "v1"])
    page.until(lambda: page.run(PLOTTED) == [7, 7, 7])
    page.find("#field").send_keys("battery")
    page.until(lambda: page.run(PLOTTED) == [90, 70, 50])
    page.fill("#goto", "9", enter=True)
    page.see("#toast", "Version 9 of changes/collar does not exist")


def test_a_numeric_history_is_a_plot_with_a_gap_for_a_delete(page, three_nodes):
    http = three_nodes.http()
    first = put(http, "plots/level", "1.1")
    http.call("DELETE", "/v1/objects/plots/level")
    for value in ("1.7976931348623157e308", "-2", "38.1", "38.4"):
        put(http, "plots/level", value)
    open_key(page, three_nodes, "plots/level")
    page.until(lambda: page.run(PLOTTED), lambda values: values == [1.1, None, None, -2, 38.1, 38.4])
    page.see("#changes", "38.1 → 38.4 (+0.3)")
    for kind in ("Pressed", "Released"):
        page.mouse(kind, "#plot canvas", 0.5)
    page.until(lambda: page.attributes("#live", "aria-pressed") == ["false"])
    page.fill("#goto", "1", enter=True)
    see_cut(page, first["time_ns"])
    page.focus("#slider")
    page.press("ARROW_RIGHT")
    page.see("#value", "Deleted")


@pytest.mark.deep
def test_a_plot_leaves_out_superseded_readings(page, three_nodes):
    times = [f"2024-03-01T0{hour}:00:00Z" for hour in range(4)]
    with sluice.Client(three_nodes.url, timeout=60) as client:
        client.put_many(("corrected/a", value, time) for value, time in enumerate(times))
        client.put_many([("corrected/a", 11, times[1])], replace=True)
        client.withdraw("corrected/a", times[3])
    open_key(page, three_nodes, "corrected/a")
    page.until(lambda: page.run(PLOTTED), lambda values: values == [0, 2, 11])
    page.open(three_nodes.http_port, "objects?prefix=corrected/&key=corrected/a&clock=object")
    page.until(lambda: page.run(PLOTTED), lambda values: values == [0, 11, 2])


def test_an_image_history_is_a_film(page, three_nodes):
    http, written = three_nodes.http(), []
    for number in range(15):
        image = Image.new("RGB", (40, 20), (number, 0, 0))
        image.paste((255, 255, 255), (20, 0, 40, 10 * (number % 2)))
        written.append(put(http, "films/gate", encode(image), "image/png"))
    open_key(page, three_nodes, "films/gate")
    page.until(lambda: page.attributes("#film img", "alt") == [f"Version {number} of films/gate" for number in range(1, 16, 2)])
    page.see("#changes", "25% of the picture changed")
    page.click("#film a:nth-child(3)")
    assert see_cut(page, written[4]["time_ns"])["tiles"] == {"films/gate": [4, 0, 0]}


@pytest.mark.deep
def test_files_go_up_and_come_down_unchanged(page, three_nodes, tmp_path):
    http, files = three_nodes.http(), {"ein Bild #1.png": plain_picture((9, 8, 7)), "data.bin": bytes(range(256)) * 5000}
    for name, value in files.items():
        (tmp_path / name).write_bytes(value)
    page.open(three_nodes.http_port, "objects?prefix=inbox/")
    page.click("button", "Upload")
    page.choose("[name=files]", *(tmp_path / name for name in files))
    page.fill("[name=key]", "inbox/one", enter=True)
    page.see("dialog .problem", "end the key with a slash")
    page.fill("[name=key]", "inbox//", enter=True)
    page.see("dialog .problem", "0 of 2 files were stored")
    page.fill("[name=key]", "inbox/", enter=True)
    page.see("#toast", "Stored 2 files")
    assert {name: http.get(quote("inbox/" + name)).body for name in files} == files
    assert http.get(quote("inbox/ein Bild #1.png")).headers["Content-Type"] == "image/png"

    page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path / "down"))
    page.click("#entries a[title='inbox/data.bin']")
    page.click("button", "Download")
    page.until(lambda: [each.read_bytes() for each in tmp_path.glob("down/data.bin")] == [files["data.bin"]])
    page.click("button", "New version")
    page.fill("[name=text]", '{"a": 1}')
    page.click("dialog button", "Upload")
    page.see("#toast", "Stored version 2 of inbox/data.bin")
    page.see("#value .facts", "application/json")
    page.click("button", "Delete")
    page.click("dialog button", "Delete")
    page.see("#value", "Deleted")
    assert http.get("inbox/data.bin").code == "deleted"


@pytest.mark.deep
def test_pages_and_searches_by_keyboard(page, three_nodes):
    http = three_nodes.http()
    call_json(http, "PUT", "/v1/pools/herd", {"kind": "volatile", "shards": 1})
    names = [f"cow{number:03}" + ("/photo" if number % 2 else "") for number in range(130)]
    put_many(http, [("herd/" + name, "1") for name in names])
    put(http, "herd/Zoë", "2", Sluice_Labels="breed=jersey")
    entries = ["Zoë", *(name.removesuffix("photo") for name in names)]
    page.open(three_nodes.http_port, "objects?prefix=herd/")
    page.see_exactly("#entries .key", entries[:100])
    page.focus("#search")
    page.press("TAB", "TAB", "TAB", "ENTER")  # Upload, the list, Next
    page.see_exactly("#entries .key", entries[100:])
    page.focus("#entries a")
    page.press("ARROW_DOWN", "ENTER")
    page.see_exactly("#value h2", ["herd/cow100"])
    put(http, "herd/cow100", "5")
    page.see("#value .figure", "5")
    assert page.run("return document.activeElement.title") == "herd/cow100"
    page.fill("#search", "PHOTO w12", enter=True)
    page.see_exactly("#entries .key", [f"cow{number}/photo" for number in range(121, 130, 2)])
    page.fill("#search", "label:breed=jersey", enter=True)
    page.see_exactly("#entries .key", ["Zoë"])
    page.driver.back()  # to the emptied field
    page.driver.back()
    page.see("#entries", "cow121/photo")


@pytest.mark.deep
def test_no_page_is_wider_than_a_phone(page, three_nodes):
    key = "phone/" + "w" * 300
    for number in range(3):
        put(three_nodes.http(), key, json.dumps({"text": "x" * 500, "number": number}))
    page.resize(340, 700)
    for place, ready in (("objects?prefix=phone/", ".lane"), (f"objects?prefix=phone/&key={key}", "#plot"), ("pipelines", "#welcome, #lambdas"), ("cluster", ".node")):
        page.open(three_nodes.http_port, place)
        page.see(ready)
        assert page.run("""return [...document.querySelectorAll('html, #top, main > div, .panes, #content, #timebar')]
                             .filter((each) => each.scrollWidth > each.clientWidth + 1).map((each) => each.id || each.className)""") == [], place
        assert page.run("""return [...document.querySelectorAll('button, input, select, a')]
                             .filter((each) => !(each.textContent.trim() || each.ariaLabel || each.labels?.length)).map((each) => each.outerHTML)""") == [], place


@pytest.mark.deep
def test_an_empty_store_shows_what_to_try(page):
    with Empty(nodes=3) as cluster:
        page.open(cluster.http_port)
        page.see("#welcome .commands", f"http://127.0.0.1:{cluster.http_port}/v1/objects/farm/cow1/temperature")
        page.click("button", "Record a sample")
        for step in range(10, 60, 10):  # the page draws each step, so a busy machine needs longer than one wait for all
            page.until(lambda step=step: any(int(each or 0) >= step for each in page.attributes(".tile", "data-version")))
        page.see("#toast", "The sample is recorded")
        page.until(lambda: page.attributes(".tile", "data-version") == ["60"] * 4)
        page.until(lambda: len(page.texts(".lane")) == 4)
        page.focus("#slider")
        page.press("PAGE_DOWN", "PAGE_DOWN", "PAGE_DOWN")
        page.until(lambda: all(0 < int(each) < 60 for each in page.attributes(".tile", "data-version")))
        assert isinstance(shown(page)["tiles"]["sample/camera1"], list)
