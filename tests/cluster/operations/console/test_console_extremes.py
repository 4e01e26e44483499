"""Plots of long histories, which must show every peak."""

import json
import re

import pytest
from console_tools import BAND, PLOTTED, end_pauses, put

READINGS, PEAK, DIP = 2000, 1001, 1402  # both lie between the samples of 500 steps
START, INTERVAL = 1_700_000_000, 300
# The highest and the lowest value at which the plot has pixels in the color of its line.
PAINTED = """
const {ctx, canvas, scales} = Chart.getChart(document.querySelector('#plot canvas'));
const {data} = ctx.getImageData(0, 0, canvas.width, canvas.height);
const colored = (_, at) => at % 4 === 0 && data[at + 3] > 128 && data[at + 2] - data[at] > 100;
return [data.findIndex(colored), data.findLastIndex(colored)].map((at) => scales.y.getValueForPixel(at / 4 / canvas.width));
"""


def put_week(cluster, key, value_of):
    lines = [json.dumps({"key": key, "object_time": f"{START + INTERVAL * index}s", "value": value_of(index, {PEAK: 95, DIP: -30}.get(index, 20))})
             for index in range(READINGS)]
    response = cluster.http().call("POST", "/v1/bulk", "\n".join(lines), Content_Type="application/x-ndjson")
    assert response.status == 200, response.body


def test_a_week_shows_a_peak_of_one_reading_in_any_member(page, lan):
    put_week(lan, "week/barn", lambda index, value: {"time": index, "temp": None if index == 9 else value, "air": {"PM2.5 µg/m³": index}})
    page.open(lan.http_port, "objects?prefix=week/&key=week/barn&clock=object")
    page.see("#plot .note", "Minimum and maximum of 1,999 numbers in steps of 20 min. 1 other version had no number.")
    page.until(lambda: page.run(PAINTED), lambda found: found == pytest.approx([95, -30], abs=2))
    assert set(re.findall(r"V([\d.]+)", page.attributes(".spark path", "d")[0])) == {"2.00", "23.60", "38.00"}
    page.find("#field").send_keys("air")
    page.until(lambda: page.run(BAND), lambda found: found == [list(range(3, READINGS, 4)), list(range(0, READINGS, 4))])


@pytest.mark.deep
def test_plain_numbers_show_their_peak_by_both_clocks_and_zoomed_in(page, lan):
    put_week(lan, "plain/boiler", lambda _, value: value)
    for clock in ("platform", f"object&at={(START + INTERVAL * PEAK) * 10**9}"):
        page.open(lan.http_port, f"objects?prefix=plain/&key=plain/boiler&clock={clock}")
        page.see("#plot .note", "of 2,000 numbers")
        page.until(lambda: page.run(PAINTED), lambda found: found == pytest.approx([95, -30], abs=2))
    put(lan.http(), "plain/boiler", "120", Sluice_Object_Time=f"{START + 1}s")
    end_pauses(page)
    page.until(lambda: page.run(BAND)[0][0] == 120)
    page.focus("#slider")
    page.press(*"+++")
    page.see("#plot .note", "versions.")
    assert page.run(PLOTTED).count(95) == 1


def test_a_plot_by_event_time_has_the_late_readings(page, lan):
    lan.cli("pool", "put", "strict", "--shards", "1")
    for second in 0, 2:
        put(lan.http(), "strict/barn", "20", Sluice_Object_Time=f"{START + second}s")
    lan.cli("pool", "set", "strict", "--lateness", "1h")
    lan.wait_for(lambda: lan.http().put("strict/other", "1", Sluice_Object_Time=f"{START}s").json.get("late"), 30, "nothing is late")
    put(lan.http(), "strict/barn", "95", Sluice_Object_Time=f"{START + 1}s")
    page.open(lan.http_port, "objects?prefix=strict/&key=strict/barn&clock=object")
    page.see("#plot .note", "3 versions.")
