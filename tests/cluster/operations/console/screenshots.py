#!/usr/bin/python3
"""Fills a three-node store with a drawn farm, and saves a screenshot of each page.

usage: tests/cluster/operations/console/screenshots.py FOLDER
"""

import io
import json
import math
import pathlib
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[3] / "lib"))

from browser import Browser
from harness import Busy, Empty
from PIL import Image, ImageDraw
from plant import DAY, START, put_day_of_blocks, put_machine

SECONDS = 24
CAMERAS = ("barn", "gate", "meadow")
DETECT = """
import json
from sluice_lambda import on_prefix

@on_prefix("farm/camera/")
def detect(event, context):
    if event.version % 70 == 0:
        raise ValueError("the frame is too dark")
    print("frame", event.version, "of", event.key)
    context.put("found/" + event.key.rpartition("/")[2], json.dumps({"frame": event.version, "cows": event.version // 9 % 3}), "application/json")
"""
FORWARD = """
from sluice_lambda import config, on_prefix

every, into = config()["every"], config()["into"]

@on_prefix("found/")
def forward(event, context):
    if event.version % every == 0:
        context.put(into + event.key.removeprefix("found/"), event.value, "application/json")
"""
GRAPH = {
    "cut": "origin",
    "vertices": [
        {"name": "detect", "prefix": "farm/camera/", "lambda": "detect"},
        {"name": "count", "prefix": "found/", "lambda": "forward", "config": {"every": 1, "into": "counts/"}},
        {"name": "alarm", "prefix": "found/", "lambda": "forward", "config": {"every": 8, "into": "alarms/"}},
        {"name": "counts", "prefix": "counts/"}, {"name": "alarms", "prefix": "alarms/"}],
    "edges": [{"from": a, "to": b} for a, b in (("detect", "count"), ("detect", "alarm"), ("count", "counts"), ("alarm", "alarms"))],
}


def draw_cow(pen, x, y, second):
    for index, leg in enumerate((-70, -45, 45, 70)):
        pen.line((x + leg, y + 20, x + leg + 14 * math.sin(5 * second + index * math.pi), y + 105), "#f1ece2", 18)
    pen.line((x - 92, y - 25, x - 112, y + 45), "#33302e", 7)
    pen.rounded_rectangle((x - 95, y - 50, x + 95, y + 50), 42, "#fffdf7")
    for spot in ((-65, -42, -5, 5), (10, -5, 62, 38)):
        pen.ellipse([each + (y if index % 2 else x) for index, each in enumerate(spot)], "#33302e")
    pen.rounded_rectangle((x + 70, y - 82, x + 148, y - 18), 28, "#fffdf7")
    pen.ellipse((x + 118, y - 54, x + 162, y - 14), "#eeb3a8")
    pen.ellipse((x + 58, y - 88, x + 94, y - 66), "#33302e")
    pen.ellipse((x + 112, y - 68, x + 122, y - 58), "#33302e")


def picture(camera, second):
    """Three cameras stand side by side, and the same cows walk past them."""
    image = Image.new("RGB", (960, 600), "#cfe7f5")
    pen, left = ImageDraw.Draw(image), 960 * camera
    for level, height, colour in ((250, 50, "#a9c9a4"), (320, 25, "#86b56f"), (420, 8, "#72a55a")):
        pen.polygon([(0, 600), *((x, level + height * math.sin((x + left) / 260 + level)) for x in range(0, 961, 20)), (960, 600)], colour)
    pen.polygon([(x - left, y) for x, y in ((90, 400), (90, 220), (260, 110), (430, 220), (430, 400))], "#b5483a")
    pen.rectangle((205 - left, 270, 315 - left, 400), "#5e2a24", "#fff6ec", 8)
    for x in range(1000, 1900, 110):
        pen.line((x - left, 310, x - left, 410), "#8a6a48", 14)
    for y in (335, 378):
        pen.line((990 - left, y, 1890 - left, y), "#a07d57", 11)
    pen.line((2600 - left, 380, 2600 - left, 220), "#6f5238", 30)
    pen.ellipse((2480 - left, 80, 2720 - left, 280), "#4f8a4b")
    pen.ellipse((2080 - left, 50, 2180 - left, 150), "#ffe08a")
    for start, y in ((-1050, 430), (-120, 455), (750, 440)):
        draw_cow(pen, (start + 120 * second) % 3200 - 160 - left, y, second + start)
    out = io.BytesIO()
    image.resize((640, 400), Image.LANCZOS).save(out, "JPEG", quality=88)
    return out.getvalue()


def feed(http, pictures, step):
    second = step / 4
    for camera, name in enumerate(CAMERAS):
        if step % (camera + 1) == 0:
            http.put(f"farm/camera/{name}", pictures[camera][step % len(pictures[camera])], Content_Type="image/jpeg")
    http.put("farm/sensor/temperature", f"{17.5 + 2 * math.sin(second / 3) + 0.3 * math.sin(second * 2.3):.1f}", Content_Type="text/plain")
    if step % 3 == 0:
        http.put("farm/sensor/trough", str(round(180 - 11 * (second % 9))), Content_Type="text/plain")
    if step % 7 == 0:
        collar = {"cow": 2716, "activity": ("grazing", "walking", "drinking")[step // 28 % 3], "steps": 4100 + 2 * step, "battery": 87, "position": {"x": step // 2, "y": 12}}
        http.put("farm/sensor/collar", json.dumps(collar), Content_Type="application/json")
    time.sleep(0.22)


def main(folder):
    pictures = [[picture(camera, step / 4) for step in range(4 * SECONDS)] for camera in range(len(CAMERAS))]
    with Empty(nodes=3) as cluster:
        browser, http = Browser(), cluster.http()

        def shot(name, place, ready, pause=2):
            if place is not None:
                browser.open(cluster.http_port, place)
            browser.see(ready)
            time.sleep(pause)
            browser.driver.save_screenshot(str(folder / f"{name}.png"))
            assert browser.errors() == []

        try:
            shot("empty", "", "#welcome", 0.5)
            shot("no-lambdas", "pipelines", "#welcome", 0.5)
            browser.leave()
            http.call("PUT", "/v1/pools/found", json.dumps({"kind": "volatile", "shards": 2, "retention": {"count": 1000}}), Content_Type="application/json")
            for name, source in (("detect", DETECT), ("forward", FORWARD)):
                (cluster.directory / f"{name}.py").write_text(source)
                cluster.cli("lambda", "put", cluster.directory / f"{name}.py", "--for-graphs")
            assert http.call("PUT", "/v1/graphs/herd", json.dumps(GRAPH), Content_Type="application/json", Sluice_Timeout="60s").status == 200
            for step in range(4 * SECONDS):
                feed(http, pictures, step)
            at = http.call("GET", "/v1/history/farm/camera/barn?from=58&to=58").json["versions"][0]["time_ns"]
            browser.resize(1200, 800, 1.5)
            shot("objects", f"objects?prefix=farm/&at={at}", ".spark")
            browser.resize(1360, 900)
            shot("film", f"objects?prefix=farm/camera/&key=farm/camera/barn&at={at}", "#film")
            shot("plot", f"objects?prefix=farm/sensor/&key=farm/sensor/collar&field=steps&at={at}", "#plot")
            shot("cause", "objects?prefix=counts/&key=counts/gate", "#cause a")
            browser.click("#cause a.button")
            shot("result", None, "#stage0")
            browser.open(cluster.http_port, "objects?prefix=counts/")
            browser.click("button", "Upload")
            shot("upload", None, "dialog", 0.5)
            browser.cdp("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark"}])
            shot("dark", f"objects?prefix=farm/&key=farm/sensor/temperature&at={at}", "#plot")
            browser.cdp("Emulation.setEmulatedMedia", features=[])
            shot("cluster", "cluster", ".node")
            put_day_of_blocks(http, "vib/pump", 60, 2000)
            put_machine(http, "plant/pump")
            shot("blocks", "objects?prefix=vib/&key=vib/pump&clock=object", "#plot")
            lines = f"plot?line=plant/pump~/celsius&line=plant/pump~/state&clock=object&from={START + DAY}s&to={START + 2 * DAY}s&earlier=1d"
            shot("lines", lines, ".states")

            def keep_feeding(client):
                for step in range(4 * SECONDS, 10_000):
                    if not feeding.stopping.is_set():
                        feed(client, pictures, step)

            feeding = Busy(keep_feeding, [cluster.http()])
            with feeding:
                browser.resize(1360, 1300)
                shot("pipelines", "pipelines?lambda=herd.detect", "#lines div", 4)
                browser.resize(390, 800)
                for name, place, ready in (("objects", "objects?prefix=farm/", ".spark"), ("detail", "objects?prefix=farm/&key=farm/camera/gate", "#film"),
                                           ("lines", lines, ".states"), ("pipelines", "pipelines", ".flow"), ("cluster", "cluster", ".node")):
                    shot(f"narrow-{name}", place, ready)
            browser.resize(1360, 900)
            for node in (2, 3):
                cluster.nodes[node].kill()
            shot("outage", "cluster", "#findings.bad", 4)
            shot("outage-objects", "objects?prefix=farm/", "#failure")
        finally:
            browser.close()


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    pathlib.Path(sys.argv[1]).mkdir(parents=True, exist_ok=True)
    main(pathlib.Path(sys.argv[1]))
