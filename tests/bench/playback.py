#!/usr/bin/python3
"""Plays a recording of 1080p in the console, beside the same file in a plain video element of the same Chromium."""

import argparse
import pathlib
import statistics
import time
from site import addsitedir

TESTS = pathlib.Path(__file__).resolve().parents[1]
addsitedir(str(TESTS / "lib"))
addsitedir(str(TESTS / "cluster/operations/console"))

from browser import Browser
from harness import Cluster
from video import encode, ffmpeg, record

RATE, GROUP, KEY, START = 25, 50, "cams/gate", 1_700_000_000 * 10**9
WARM_UP_S = 2
COUNT_PICTURES = """
window.shown = new Set();
new MutationObserver(() => window.shown.add(document.querySelector('.picture canvas')?.ariaLabel))
  .observe(document.querySelector('#content'), {subtree: true, childList: true, attributes: true});
"""


def rate_of(page, script, seconds):
    time.sleep(WARM_UP_S)
    script = f"return [{script}, performance.now()]"
    before = page.run(script)
    time.sleep(seconds)
    after = page.run(script)
    return (after[0] - before[0]) * 1000 / (after[1] - before[1])


def in_console(page, cluster, seconds):
    page.open(cluster.http_port, f"objects?prefix=cams/&key={KEY}&clock=object&at={START}")
    page.find(".picture canvas")
    page.see(".lane")
    page.run(COUNT_PICTURES)
    page.click("#timebar button", "Play")
    return rate_of(page, "window.shown.size", seconds)


def in_video_element(page, file, seconds):
    page.driver.get(file.with_suffix(".html").as_uri())
    return rate_of(page, "(({totalVideoFrames: all, droppedVideoFrames: lost}) => all - lost)(document.querySelector('video').getVideoPlaybackQuality())", seconds)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=8, choices=range(1, 21), metavar="1..20")
    options = parser.parse_args()
    with Cluster(nodes=1) as cluster:
        group = encode(cluster.directory / "group.mp4", "h264", GROUP, (1920, 1080), RATE, GROUP, ["-b:v", "4M"])
        file = cluster.directory / "video.mp4"
        ffmpeg("-stream_loop", 13, "-i", group, "-c", "copy", file)  # under 30 s, which the console plays in real time
        file.with_suffix(".html").write_text(f'<video src="{file.name}" height="378" autoplay muted></video>')
        record(cluster, file, KEY, "--start", START)
        page = Browser()
        try:
            rounds = [(in_console(page, cluster, options.seconds), in_video_element(page, file, options.seconds)) for _ in range(options.rounds)]
        finally:
            page.close()
    own, peer = map(statistics.median, zip(*rounds, strict=True))
    ratios = sorted(ours / theirs for ours, theirs in rounds)
    print(f"playback of 1080p at {RATE} frames/s: {own:.1f} pictures/s, a video element {peer:.1f}; ratio {statistics.median(ratios):.2f} "
          f"({ratios[0]:.2f} to {ratios[-1]:.2f})")


if __name__ == "__main__":
    main()
