"""Blocks of samples as waveforms, spectra and sound."""

import json

import numpy
import pytest
from console_tools import drag, put
from lambda_upload import install_lambda
from plant import SECOND, START, npy, put_day_of_blocks, put_rows, tone, wav

POINTS = "return Chart.getChart(document.querySelector(args[0] + ' canvas'))?.data.datasets.at(-1).data.map(({x, y}) => [x, y])"
RECORD_SOUND = """
const {start} = AudioBufferSourceNode.prototype;
AudioBufferSourceNode.prototype.start = function () {
  const {buffer, playbackRate} = this;
  window.played = [buffer.numberOfChannels, buffer.duration / playbackRate.value, buffer.getChannelData(0).reduce((a, b) => Math.max(a, b))];
  start.call(this);
};"""


def test_an_array_is_a_waveform_and_a_spectrum(page, lan):
    samples = 9.81 + tone(157.3, 1000, 5000, 2) + tone(400, 1000, 5000, 0.5)
    samples[1234] = 14
    put(lan.http(), "waves/pump", npy(samples), "application/x-npy; rate=1000")
    page.open(lan.http_port, "objects?prefix=waves/&key=waves/pump")
    page.see("#value", "5,000 samples at 1,000 Hz, 5 s")
    page.see("#value", "Strongest at 157.3 Hz, with amplitude 2.")
    assert max(page.run(POINTS, ".waveform"), key=lambda point: point[1]) == [1.234, 14] and page.texts(".tile .wave") == [""]
    drag(page, ".spectrum canvas", 0.6, 0.95)
    page.see("#value", "Strongest at 400 Hz")
    page.run(RECORD_SOUND)
    page.click("button", "Listen")
    assert page.until(lambda: page.run("return window.played")) == pytest.approx([1, 5, 0.7])
    drag(page, ".waveform canvas", 0.5, 0.7)
    page.until(lambda: page.run(POINTS, ".waveform"), lambda points: 2 < points[0][0] < points[-1][0] < 4)


@pytest.mark.deep
def test_the_evidence_draws_and_plays_a_wav_file(page, lan):
    put(lan.http(), "heard/reference", json.dumps(tone(5, 100, 100).tolist()), "application/json; rate=<b>x</b>")
    install_lambda(lan, "listen", """
from sluice_lambda import on_key
@on_key("heard/mic")
def listen(event, context):
    context.get("heard/reference")
    context.put("heard/score", 0.9)
""")
    put(lan.http(), "heard/mic", wav([tone(440, 16_000, 480_000, 0.25), tone(1000, 16_000, 480_000, 0.5)], 16_000), "application/octet-stream")
    lan.wait_for(lambda: lan.http().get("heard/score").status == 200, 30, "there is no score")
    page.open(lan.http_port, "result?key=heard/score")
    page.see("#stage0 .reading", "The rate “<b>x</b>” is no number")
    page.see("#stage0 .reading", "Strongest at 0.05 cycles a sample")
    page.see("#stage1", "Strongest at 440 Hz, with amplitude 0.25")
    page.click("#stage1 option", "Channel 1")
    page.see("#stage1", "Strongest at 1,000 Hz, with amplitude 0.5")
    page.run(RECORD_SOUND)
    page.click("button", "Listen")
    assert page.until(lambda: page.run("return window.played")) == pytest.approx([2, 30, 0.25], abs=0.001)
    page.click("button", "Stop")
    page.find("button", "Listen")


@pytest.mark.deep
def test_a_day_of_blocks_opens_with_a_part_of_them(page, lan):
    put_day_of_blocks(lan.http(), "day/pump", 10, 1000)
    page.open(lan.http_port, "objects?prefix=day/&key=day/pump&clock=object")
    page.run("performance.setResourceTimingBufferSize(100000)")
    page.see("#plot .note", "which can miss a short peak")
    levels = [y for _, y in page.run(POINTS, "#plot")]
    assert levels.count(None) == 2 and levels[0] == pytest.approx(0.8, abs=0.02) and levels[-2] == pytest.approx(4.1 * levels[0])
    [downloaded] = page.run("return performance.getEntriesByType('resource').filter(({name}) => name.includes('data=true')).map((each) => each.decodedBodySize)")
    assert downloaded < 1_500_000  # of 33 MB


def test_few_blocks_are_one_waveform_with_its_gaps(page, lan):
    put_rows(lan.http(), "joined/pump", [(at, npy(numpy.int8([at, at + 10]))) for at in (0, 1, 3, 4)], "application/x-npy;rate=2")
    page.open(lan.http_port, f"objects?prefix=joined/&key=joined/pump&clock=object&at={(START + 3) * SECOND}")
    page.see("#plot .note", "4 blocks.")
    assert page.run(POINTS, "#plot")[:7] == [[0, 0], [0.125, 10], [0.25, 1], [0.375, 11], [0.375, None], [0.75, 3], [0.875, 13]]
    page.see("#changes", "RMS 7.81 → 9.434")
    put(lan.http(), "joined/still", npy(numpy.full(50, 0.1)), "application/x-npy;rate=2")
    page.open(lan.http_port, "objects?prefix=joined/&key=joined/still")
    page.see_exactly("#value .note", ["RMS 0.1, minimum 0.1, maximum 0.1.", "Drag across a chart to zoom."])
