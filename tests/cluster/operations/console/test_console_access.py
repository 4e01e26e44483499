"""A token sees only what it may use, and a page that loads says so."""

import json

import pytest
from console_tools import call_json, plain_picture, put, see_tiles
from gateway_tools import gateway
from harness import Http

ADMIN = "admin-token-0123456789"
DENIED = "return performance.getEntriesByType('resource').filter(({ responseStatus }) => responseStatus === 403).map(({ name }) => name)"
# Holds back the requests whose address matches, until release() is called.
HOLD = """
const send = fetch;
const released = new Promise((resolve) => { window.release = resolve; });
window.fetch = async (request) => { if (new RegExp(PATTERN).test(request.url)) await released; return send(request); };
"""


@pytest.fixture(scope="module")
def sign_in(lan):
    tokens = lan.directory / "access-tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": ADMIN, "role": "admin"}]}))
    tokens.chmod(0o600)
    for key in "ranch/notes/a", "ranch/scale", "rancher/b", "weather/wind":
        put(lan.http(), key, "1")
    for _ in range(2):
        put(lan.http(), "yard/cams/gate", plain_picture((9, 9, 9)), "image/png")
    with gateway(lan, "--tokens", tokens) as process:
        api, admin = Http(process.port), {"Authorization": f"Bearer {ADMIN}"}
        lan.wait_for(lambda: api.call("GET", "/v1/tokens", **admin).status == 200, 20, "the tokens are not read")

        def with_grants(page, *grants):
            page.open(process.port).run("sessionStorage.clear()")
            token = call_json(api, "POST", "/v1/tokens", {"subject": "team", "grants": grants}, **admin)["token"]
            page.open(process.port).fill("[name=token]", token, enter=True)

        yield with_grants


def test_a_reader_starts_at_its_prefix_and_is_offered_no_change(page, sign_in):
    sign_in(page, "read:ranch")
    see_tiles(page, {"ranch/notes/a": "1", "ranch/scale": "1"})
    page.click("#entries a[title='ranch/scale']")
    page.see_exactly("#top nav a", ["Cameras", "Objects", "Alerts", "Cluster"])
    page.see_exactly("#browser button, #value button:not(.pin)", ["Download"])
    page.click(".trail a", "All keys")
    page.see_exactly("#entries .key", ["ranch/"])
    page.click("nav a", "Cluster")
    page.see(".node")
    assert page.run(DENIED) == []


def test_each_prefix_offers_the_actions_of_its_role(page, sign_in):
    sign_in(page, "read:weather/", "read:ranch/", "admin:ranch/notes/")
    page.see_exactly("#entries .key", ["ranch/", "weather/"])
    page.see("#top nav a", "Pipelines")
    page.click("#entries a", "ranch/")
    page.click("#entries a[title='ranch/scale']")
    page.see_exactly("#value button:not(.pin)", ["Download"])
    page.click("button", "Upload")
    assert page.find("[name=key]").get_property("value") == "ranch/notes/"
    page.press("ESCAPE")
    page.click(".tile a", "notes/a")
    page.see_exactly("#value button:not(.pin)", ["Download", "New version", "Delete"])
    assert page.run(DENIED) == []


def test_the_cameras_of_any_of_its_prefixes_come_first(page, sign_in):
    sign_in(page, "read:weather/", "read:yard/")
    page.see_exactly(".screen .name", ["yard/cams/gate"])
    assert page.run(DENIED) == []


@pytest.mark.parametrize(("place", "held", "ready"), [
    ("", "whoami", "main > div"), ("cameras?prefix=none/", "v1/objects", "#welcome"), ("objects?prefix=none/", "v1/objects", "#browser .note"),
    ("pipelines", "v1/graphs", "#welcome, #lambdas"), ("cluster", "v1/cluster", ".node")])
def test_a_page_says_that_it_loads(page, lan, place, held, ready):
    script = page.cdp("Page.addScriptToEvaluateOnNewDocument", source=HOLD.replace("PATTERN", json.dumps(held)))
    page.open(lan.http_port, place)
    page.cdp("Page.removeScriptToEvaluateOnNewDocument", **script)
    page.see("main > div .loading" if place else "main > .loading", "…")
    assert page.texts(ready) == []
    page.run("release()")
    page.see(ready)
    page.gone(".loading")
