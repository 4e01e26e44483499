"""The Plot page: several members and keys, states, and an earlier period."""

import pytest
from console_tools import drag, end_pauses, put, quote
from plant import DAY, SECOND, START, put_machine, put_rows

MARKUP = "<img src=x onerror=alert(1)>"
# For each chart, the name and the highest value of each line.
HIGHEST = """return [...document.querySelectorAll('.panel:not(.states) canvas')].map((canvas) => Object.fromEntries(
  Chart.getChart(canvas).data.datasets.filter(({label}) => label !== 'Mean' && label !== 'Minimum')
    .map(({name, data}) => [name, Math.round(Math.max(...data.map(({y}) => y).filter(Number.isFinite)))])))"""
BARS = "return Object.fromEntries(Chart.getChart(document.querySelector('.states canvas')).data.datasets.map(({label, data}) => [label, data.map(({x, y}) => [y, ...x])]))"


def test_a_plot_of_two_machines_and_the_day_before_reopens_from_its_address(page, lan):
    put_machine(lan.http(), "mill/pump", fault=MARKUP)
    put_machine(lan.http(), "mill/fan~/<b>", warmth=10)
    page.open(lan.http_port, "objects?prefix=mill/&key=mill/pump&clock=object")
    page.click("#plot a", "Add lines")
    page.click("#member option", "state")
    page.see(".states")
    page.fill("#key", "mill/fan~/<b>", enter=True)
    page.see(".legend", "mill/fan~/<b>")
    page.click("#member option", "rpm")
    page.see(".legend", "rpm")
    page.fill("#from", "2026-05-02", enter=True)
    page.until(lambda: page.run("return location.hash.includes('from=') && !document.querySelector('.loading')"))
    page.fill("#to", "2026-05-03", enter=True)
    page.click("#earlier option", "Overlay a day earlier")
    page.see(".states .legend", "16 h, 66.6%; earlier 66.7%")

    page.resize(340, 700)
    page.open(lan.http_port, page.run("return location.hash.slice(2)"))
    page.see_exactly(".states .state", ["running", "idle", MARKUP])
    assert page.run(HIGHEST) == [{"mill/pump celsius": 55, "mill/pump celsius, earlier": 51, "mill/fan~/<b> celsius": 65, "mill/fan~/<b> celsius, earlier": 61},
                                 {"mill/pump rpm": 1480, "mill/pump rpm, earlier": 1480}]
    assert page.run(BARS)[MARKUP] == [["Shown", 50_460 / DAY, 50_520 / DAY]]  # between the samples of 500 steps
    assert page.run("return [...document.querySelectorAll('html, main > div, .card')].filter((each) => each.scrollWidth > each.clientWidth + 1).length") == 0
    drag(page, ".states canvas", 0.5, 0.75)
    page.until(lambda: page.texts(".states .legend small"), lambda shares: shares[0].endswith("earlier 100%"))
    page.click("button", "Remove mill/pump state")
    page.gone(".states")


@pytest.mark.deep
def test_plain_states_bad_addresses_and_new_versions(page, lan):
    http = lan.http()
    put_rows(http, "valves/one", [(0, b"open\n"), (30, b'"shut"'), (40, b"true")], "text/plain")
    page.open(lan.http_port, "objects?prefix=valves/&key=valves/one&clock=object")
    page.click("#versions a", "Plot")
    page.see(".states .legend", "shut")
    place = f"plot?line=valves/one&line={quote('valves/' + MARKUP)}&clock=object&from={(START + 10) * SECOND}"
    page.open(lan.http_port, f"{place}&to={(START + 50) * SECOND}")
    page.see_exactly(".states .legend li", ["open20 s, 50%", "shut10 s, 25%", "true10 s, 25%"])
    page.see(".panel:has(.problem)", MARKUP)
    for rest, cause in ("to=1", "must be before its end"), ("to=soon", "Write a time like"), ("earlier=0d", "a duration such as"):
        page.open(lan.http_port, f"{place}&{rest}")
        page.see("#failure", cause)
    put_rows(http, "valves/batch", [(at, {"name": f"batch {at // 3}", "alarm": at == 50}) for at in range(60)])
    page.open(lan.http_port, f"plot?line=valves/batch~/alarm&line=valves/batch~/name&clock=object&to={START + 60}s")
    page.see_exactly(".states .state", ["false", "true", "Other states", *(f"batch {number}" for number in range(12))])
    put(http, "valves/level", "3")
    page.open(lan.http_port, "plot?line=valves/level&from=-1h")
    page.until(lambda: page.run(HIGHEST) == [{"valves/level": 3}])
    put(http, "valves/level", "8")
    page.until(lambda: end_pauses(page) or page.run(HIGHEST) == [{"valves/level": 8}])
