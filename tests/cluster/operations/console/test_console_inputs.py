"""Inputs that have stopped: the badge, the list, and dismissing one."""

import json

import pytest
from console_tools import call_json, put, quote
from gateway_tools import gateway
from harness import Empty

READER = "reader-token-0123456789"
CAMERA = "cams/<b>gate #1"


def heartbeat(cluster, name, every, **more):
    call_json(cluster.http(), "PUT", f"/v1/inputs/{quote(name)}", {"kind": "camera", "every": every, **more})


@pytest.mark.deep
def test_the_badge_counts_silent_inputs_until_they_return_or_are_dismissed(page):
    with Empty(nodes=1) as site:
        heartbeat(site, "cams/barn", "1h")
        page.open(site.http_port, "objects")
        page.see_exactly("#health", ["Healthy"])
        heartbeat(site, CAMERA, "1s", error="<i>no route</i> to the camera")
        put(site.http(), "farm/scale", "612")
        call_json(site.http(), "PUT", "/v1/expectations/farm", {"every": "1s"})
        page.see_exactly("#health", ["2 inputs silent"])
        page.click("#health")
        page.see("#findings", f"2 inputs have stopped: {CAMERA}, farm/scale.")
        page.see("#inputs .reason", "<i>no route</i> to the camera")
        page.see_exactly("#inputs .tools .badge", ["2 silent", "1 delivering"])
        page.click("#inputs tr:has([href*=cameras]) button", "Dismiss")
        page.click("dialog button", "Dismiss")
        page.see_exactly("#health, #inputs .key", ["1 input silent", "farm/scale"])
        assert [each["name"] for each in site.http().call("GET", "/v1/inputs?state=dismissed").json["inputs"]] == [CAMERA]

        tokens = site.directory / "tokens.json"
        tokens.write_text(json.dumps({"tokens": [{"token": READER, "role": "read", "prefix": "farm/"}]}))
        tokens.chmod(0o600)
        with gateway(site, "--tokens", tokens) as guarded:
            page.open(guarded.port, "cluster").fill("[name=token]", READER, enter=True)
            page.see_exactly("#inputs .key", ["farm/scale"])
            assert page.texts("#inputs button") == []
            page.click("#inputs a")
            page.see("#value", "612")
            page.leave()

        page.open(site.http_port, "cluster")
        page.see_exactly("#health", ["1 input silent"])
        call_json(site.http(), "PUT", "/v1/expectations/farm", {"every": "1h"})
        put(site.http(), "farm/scale", "613")
        page.see_exactly("#health", ["Healthy"])
