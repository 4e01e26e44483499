"""Pipelines that no graph declares, and the Pipelines page on a phone."""

import pytest
from console_tools import call_json, put, put_many
from harness import Empty
from lambda_upload import install_lambda

SOURCE = """
import sluice_lambda

settings = sluice_lambda.config()

@getattr(sluice_lambda, "on_" + settings["kind"])(settings["watch"])
def run(event, context):
    for target in settings["into"]:
        context.put(target.replace("*", event.key.split("/")[-2 if settings["kind"] == "glob" else -1]), event.value)
"""
STAGES = {
    "detect": ("prefix", "cams/", ["found/*"]),
    "track": ("regex", "found/[a-z]+", ["tracks/*", "alerts/<b>*"]),
    "average": ("glob", "herd/*/kg", ["herd/*/mean"]),
    "idle": ("key", "never/written", []),
}
# What lies outside the screen or scrolls sideways, boxes that cover each other, and the smallest zoom.
MISFITS = """
const boxes = [...document.querySelectorAll('.vertex, .flow, a.keys')].map((each) => each.getBoundingClientRect());
return {
  wide: [...document.querySelectorAll('main, main div')].filter((each) => getComputedStyle(each).overflowX === 'auto' && each.scrollWidth > each.clientWidth).length,
  outside: boxes.filter(({ left, right }) => left < 0 || right > innerWidth).length,
  covered: boxes.filter((a) => boxes.some((b) => a !== b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom)).length,
  shrunk: [...document.querySelectorAll('.drawing')].filter((each) => each.style.zoom < 0.9).length,
};
"""
# For each glob, the keys that the console takes to match it, and those that a watch delivers.
MATCHES = """
const { matchesGlob } = await import('/console/pipelines/undeclared.js');
const { readLines } = await import('/console/base/api.js');
const { mapLimited } = await import('/console/base/loop.js');
const [globs, keys, since, until] = args;
return mapLimited(globs, async (glob) => {
  const watched = [];
  for await (const line of readLines(await fetch(`v1/watch?${new URLSearchParams({ glob, from: `${since}ns` })}`))) {
    const { key, closed_ns: closed = 0 } = line.startsWith('data:') ? JSON.parse(line.slice(5)) : {};
    if (keys.includes(key)) watched.push(key);
    if (BigInt(closed) >= BigInt(until)) break;
  }
  return [keys.filter((key) => matchesGlob(glob, key)).sort(), watched.sort()];
}, 5);
"""


@pytest.fixture(scope="module")
def site():
    with Empty(nodes=1) as cluster:
        http = cluster.http()
        for name, (kind, watch, into) in STAGES.items():
            install_lambda(cluster, name, SOURCE, config={"kind": kind, "watch": watch, "into": into})
        for key in "cams/gate", "cams/barn", "herd/cow1/kg", "herd/cow2/kg":
            put(http, key, "1")
        cluster.wait_for(lambda: all(http.get(key).status == 200 for key in ("tracks/gate", "tracks/barn", "herd/cow1/mean", "herd/cow2/mean")), 30, "the lambdas do not run")
        yield cluster


def see_lambdas(page, expected):
    page.until(lambda: dict(zip(page.attributes("[data-lambda]", "data-lambda"), page.attributes("[data-lambda]", "aria-label"), strict=False)),
               lambda found: found == expected, f"the lambdas are {expected}")


def test_lambdas_are_connected_by_what_they_watch_and_write(page, site):
    call_json(site.http(), "PUT", "/v1/pools/crowd", {"shards": 1})
    put_many(site.http(), [(f"crowd/{number}", "1") for number in range(1000)])  # newer than the results, and more than the sample
    page.open(site.http_port, "pipelines")
    see_lambdas(page, {
        "detect": "Reads cams/. Writes found/[a-z]+.",
        "track": "Reads found/[a-z]+. Writes alerts/, tracks/.",
        "average": "Reads herd/*/kg. Writes herd/cow1/, herd/cow2/.",
        "idle": "Reads never/written. Writes no keys that were found.",
    })
    assert len(page.texts("#undeclared .drawing")) == 3
    page.see("#undeclared .note", "some can be missing")
    page.click("[data-lambda=track] a")
    page.see("#overview h2", "track")
    page.click("a.keys", "alerts/")
    page.see_exactly("#entries .key", ["<b>barn", "<b>gate"])


def test_the_page_fits_a_phone(page, site):
    install_lambda(site, "stage", SOURCE, enabled=False)
    stage = {"name": "split", "prefix": "wide/in/", "lambda": "stage", "config": {"kind": "prefix", "watch": "wide/in/", "into": []}}
    sinks = [{"name": f"branch{number}", "prefix": f"wide/{number}/"} for number in range(5)]
    call_json(site.http(), "PUT", "/v1/graphs/wide", {"vertices": [stage, *sinks], "edges": [{"from": "split", "to": each["name"]} for each in sinks]})
    page.resize(360, 740)
    page.open(site.http_port, "pipelines?lambda=track")
    page.see("a.keys", "tracks/")
    assert len(page.texts("#graph .flow")) == 5 and len(page.texts("#undeclared [data-lambda]")) == len(STAGES)
    assert page.run(MISFITS) == {"wide": 0, "outside": 0, "covered": 0, "shrunk": 0}


def test_globs_match_as_in_the_store(page, site):
    keys = ["g/a", "g/ab", "g/a/b", "g/a/b/c", "g/b/b", "g/*", "g/ä", "g/]", "g/a-b"]
    globs = ["g/*", "g/**", "g/**/b", "g/?", "g/*/b", "g/a**", "g/[a-c]", "g/[!a]", "g/[]a]", "g/\\*", "g/a[!x]b", "**/c", "g/a*b"]
    since = put(site.http(), "g/start/of/the/test", "1")["time_ns"]
    for key in keys:
        put(site.http(), key, "1")
    page.open(site.http_port, "cluster")
    until = site.http().call("GET", "/v1/objects?limit=1").json["at_ns"]
    for glob, (ours, theirs) in zip(globs, page.run(MATCHES, globs, keys, since, until), strict=True):
        assert ours == theirs != [], glob
