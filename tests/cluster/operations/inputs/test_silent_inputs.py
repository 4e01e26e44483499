"""Heartbeats, sensors, notices and dismissals, with two gateways that both monitor."""

import http.server
import json
import queue
import re
import shlex
import threading

import pytest
from harness import ROOT, Cluster
from inputs_kit import Inputs, findings, guarded_gateway
from lambda_upload import install_lambda
from waiting import wait_for


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1, sluiced_options=("--lambda-caps", "network=yes")) as cluster, guarded_gateway(cluster) as port:
        cluster.guarded_port = port
        yield cluster


@pytest.fixture
def inputs(store):
    return Inputs(store.http_port)


def metrics(client):
    return client.call("GET", "/metrics").body.decode().splitlines()


def test_a_job_that_stops_shows_everywhere_until_it_is_dismissed(store, inputs):
    name = "jobs/it's \"ü\" $(x)"
    store.cli("expect", "put", "jobs", "--notify", "told")
    store.cli("input", "heartbeat", name, "--every", "1s", "--error", "the tape is full")
    assert inputs.until(name, "silent")["error"] == "the tape is full"
    Inputs(store.guarded_port, "root").until(name, "silent")
    assert r"""sluice_input_silent{input="jobs/it's \"ü\" $(x)",kind="job"} 1""" in metrics(inputs)
    (finding,) = [each for each in findings(store) if name in each["message"]]
    assert finding["status"] == "warning" and finding["message"].endswith("the tape is full")
    inputs.until_notices(f"told/{name}", "silent")

    store.cli(*shlex.split(re.search("`sluice (.*)`", finding["action"])[1]))
    assert Inputs(store.guarded_port, "root").states("jobs/") == {name: "dismissed"}
    assert inputs.beat(name, error="it is still full").json["state"] == "dismissed"
    assert not [each for each in findings(store) if name in each["message"]]
    assert not [line for line in metrics(inputs) if "jobs/" in line]
    inputs.until_notices(f"told/{name}", "silent", "dismissed")

    assert inputs.beat(name, "1h").json["state"] == "ok"
    assert json.loads(store.cli("input", "ls", "jobs/", "--json").stdout)["every_ms"] == 3600000


def test_the_recipe_sends_the_loss_and_the_return_of_a_sensor_once(store, inputs):
    messages = queue.Queue()

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            messages.put(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(204)
            self.end_headers()

    recipe = re.search(r"(?s)# silence\.py\n(.*?)```", (ROOT / "docs/lambdas/recipes.md").read_text())[1]
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        install_lambda(store, "silence", recipe, network=True, load_timeout_ms=30000, config={"url": f"http://127.0.0.1:{server.server_port}/"})
        store.http().put("barn/scale", b"610")
        store.cli("expect", "put", "barn/", "--every", "1s", "--notify", "notices/")
        assert messages.get(timeout=60) == "sensor barn/scale is silent"
        store.cli("expect", "put", "barn/", "--every", "1h", "--notify", "notices/")
        store.http().put("barn/scale", b"611")
        assert messages.get(timeout=60) == "sensor barn/scale is back"
        server.shutdown()
    assert inputs.notices("notices/barn/scale") == ["silent", "ok"] and messages.empty()


def test_expectations_choose_their_keys_and_outlast_deletes(store, inputs):
    for key in "pen", "pen/a", "pen/gone", "pen/slow/b", "pencil":
        store.http().put(key, b"1")
    assert inputs.expect("pen/slow", every="1d").status == 200
    assert inputs.expect("pen", every="1s", notify="pen/notices").json == {"prefix": "pen", "every_ms": 1000, "notify": "pen/notices/"}
    expected = {"pen": "silent", "pen/a": "silent", "pen/gone": "silent", "pen/slow/b": "ok"}
    wait_for(lambda: inputs.states("pen") == expected, show=inputs.listing)
    assert inputs.until("pen/a", "silent")["last_seen_ns"] == store.http().call("GET", "/v1/history/pen/a").json["versions"][0]["time_ns"]
    inputs.until_notices("pen/notices/pen/a", "silent")

    store.cli("rm", "pen/gone")
    store.http().put("pen/new", b"1")
    assert inputs.expect("pen", every="2s", notify="pen/notices").status == 200  # which looks for new keys, but takes no notice for one
    wait_for(lambda: inputs.states("pen") == expected | {"pen/new": "silent"}, show=inputs.listing)
    assert inputs.dismiss("pen/gone").status == 200
    wait_for(lambda: "pen/gone" not in inputs.states("pen"))

    store.cli("expect", "rm", "pen")
    for gateway in inputs, Inputs(store.guarded_port, "root"):
        wait_for(lambda gateway=gateway: gateway.states("pen") == {"pen/slow/b": "ok"}, show=gateway.listing)
    store.cli("expect", "rm", "pen", status=3)
    assert re.search(r"(?m)^pen/slow +1d +-$", store.cli("expect", "ls").stdout)


def test_what_cannot_be_monitored_or_announced_is_a_warning(store, inputs):
    store.cli("pool", "put", "bell", "--kind", "trigger", "--shards", "1")
    assert inputs.expect("bell", every="1m").status == 200
    assert inputs.expect("blocked", notify="bell/x").status == 200
    assert inputs.expect("blocked/inner", notify="open").status == 200
    assert inputs.beat("blocked/inner/job").status == 200
    wait_for(lambda: len(inputs.listing("b")["warnings"]) == 2, show=inputs.listing)
    messages = " ".join(each["message"] for each in findings(store))
    assert "bell is not monitored" in messages and "bell/x/blocked/inner/job cannot be written" in messages
    assert "sluice_input_warnings 2" in metrics(inputs)

    assert inputs.beat("blocked/inner/job", "1h").status == 200
    inputs.until_notices("open/blocked/inner/job", "silent", "ok")  # a broken prefix holds up no other

    assert inputs.expect("blocked", notify="mended").status == 200
    store.cli("expect", "rm", "bell")
    inputs.until_notices("mended/blocked/inner/job", "ok")
    wait_for(lambda: inputs.listing("b")["warnings"] == [])
    assert inputs.notices("open/blocked/inner/job") == ["silent", "ok"]


def test_a_token_acts_and_sees_only_within_its_prefix(store):
    farmer, device, guest, scraper = (Inputs(store.guarded_port, name) for name in ("farmer", "device", "guest", "scraper"))
    assert device.beat("farm/cams/gate", "1h", kind="camera").status == 200
    assert Inputs(store.http_port).beat("town/clock", "1h").status == 200
    assert farmer.expect("farm/scales", every="5m", notify="farm/notices").status == 200
    for refused in (device.beat("farm/other"), device.dismiss("town/clock"), guest.beat("town/clock"), guest.dismiss("town/clock"),
                    device.expect("farm/cams", every="5m"), farmer.expect("/", notify="farm/all"), farmer.expect("farm", notify="town/"),
                    scraper.call("GET", "/v1/inputs")):
        assert refused.status == 403, refused.body
    assert (farmer.states(), guest.states()) == ({"farm/cams/gate": "ok"}, {"town/clock": "ok"})
    assert guest.call("GET", "/v1/expectations").json == {"expectations": []}
    assert [line for line in metrics(guest) if line.startswith("sluice_input_silent")] == ['sluice_input_silent{input="town/clock",kind="job"} 0']
    assert 'sluice_input_silent{input="farm/cams/gate",kind="camera"} 0' in metrics(scraper)


@pytest.mark.parametrize(("path", "body", "words"), [
    ("inputs/a", {}, "every is missing"),
    *[("inputs/a", {"every": every}, "from 1s to 366d") for every in ("15", "999ms", "367d", "-1s", "", "1e30d")],
    ("inputs/a", {"every": "1s", "kind": "sensor"}, "kind must be"),
    ("inputs/a", {"every": "1s", "error": "x" * 501}, "500 bytes"),
    ("inputs/%2F", {"every": "1s"}, "other than /"),
    ("inputs/_sluice/a", {"every": "1s"}, "reserved"),
    ("expectations/a", {}, "every, notify or both"),
    ("expectations/a", {"evry": "1s"}, "evry"),
    ("expectations/%2F", {"every": "1s"}, "all keys"),
    ("expectations/a", {"notify": "_sluice/tokens"}, "reserved"),
    ("expectations/a", {"notify": "/"}, "other than /"),
    ("expectations/a", {"notify": "x" * 129}, "128 bytes"),
])
def test_bad_requests_name_their_cause(inputs, path, body, words):
    answer = inputs.call("PUT", f"/v1/{path}", body)
    assert answer.status == 400 and words in answer.json["detail"], answer.body


def test_a_site_file_sets_and_prunes_expectations(tmp_path):
    site = tmp_path / "site.yaml"
    with Cluster(nodes=1) as cluster:
        inputs = Inputs(cluster.http_port)
        cluster.http().put("farm/scales/north", b"610")
        site.write_text("expectations:\n  farm/scales/: {every: 1s}\n  farm/tanks: {every: 1w}\n  /: {notify: notices}\n")
        cluster.cli("apply", site)
        assert "expectation" not in cluster.cli("apply", site, "--diff").stdout
        inputs.until_notices("notices/farm/scales/north", "silent")

        site.write_text("expectations:\n  farm/tanks: {every: 1.5h}\n  /: {notify: notices/}\n")
        assert "every: 7d -> 90m" in cluster.cli("apply", site, "--prune").stdout
        inputs.until_notices("notices/farm/scales/north", "silent", "dismissed")
        assert [json.loads(line)["prefix"] for line in cluster.cli("expect", "ls", "--json").stdout.splitlines()] == ["", "farm/tanks"]

        site.write_text("expectations:\n  a: {every: 15}\n  b: {notify: _sluice/x}\n  c: {}\n  /: {every: 1m}\n")
        errors = cluster.cli("apply", site, status=1).stderr
        assert all(words in errors for words in ("from 1s to 366d", "notify must be", "every, notify or both", "all keys")), errors
