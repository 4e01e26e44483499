"""openapi.yaml declares the fields of server-sent events and NDJSON lines."""

import http.client
import json
from contextlib import closing

import yaml
from declared_fields import mismatches, values_of
from harness import ROOT
from history_kit import hasty, pool, wait_until_trimmed

DOCUMENT = yaml.load((ROOT / "openapi.yaml").read_text(), yaml.CSafeLoader)
EVENTS, LINES = "text/event-stream", "application/x-ndjson"
METADATA = {"Sluice-Labels": "cow=7", "Content-Encoding": "gzip", "traceparent": f"00-{'1' * 32}-{'2' * 16}-01"}


def media(path, kind):
    return DOCUMENT["paths"][f"/v1/{path}"]["get"]["responses"]["200"]["content"][kind]


def checked_fields(path, kind, body):
    assert list(mismatches(kind, media(path, kind), body, DOCUMENT)) == []
    return {field for _, text, _ in values_of(kind, media(path, kind), body) for field in json.loads(text)}


def read_until(response, event):
    body = b""
    while not (body.endswith(b"\n\n") and b"event: %s\n" % event in body):
        line = response.readline()
        assert line, body
        body += line
    return body


def watch(site, query):
    connection = http.client.HTTPConnection("127.0.0.1", site.http_port, timeout=30)
    connection.request("GET", f"/v1/watch?data=true&{query}", headers={"Connection": "close"})
    return closing(connection.getresponse())


def test_undeclared_fields_and_events_are_found():
    body = b'retry: 1\n\nevent: progress\ndata: {"closed_ns":"1","new":1}\n\nevent: new\ndata: {}\n\nevent: put\ndata: {'
    assert list(mismatches(EVENTS, media("watch", EVENTS), body, DOCUMENT)) == [
        "the event progress has the undeclared field .new", "the event new has no schema"]
    assert "a line has the undeclared field .gap.new" in mismatches(LINES, media("history", LINES), b'{"gap":{"new":1}}\n', DOCUMENT)


def test_streams_have_only_declared_fields():
    with hasty("--root-shards", "1") as site:
        pool(site, "short", retention={"count": 1})
        pool(site, "bell", kind="trigger")
        start = site.now()
        for value in b"1", b"2":
            site.put("short/a", value)
        for value in b"1", bytes(2**20 + 1):
            site.ask("PUT", "objects/farm/a", value, **METADATA)
        site.ok("DELETE", "objects/farm/a")
        wait_until_trimmed(site, {"short/a": 1})
        optional = {"data", "labels", "content_encoding", "traceparent"}

        body = site.ask("GET", "history/farm/a?data=true", Accept=LINES).body
        assert checked_fields("history/{key}", LINES, body) >= optional
        body = site.ask("GET", f"history?data=true&gaps=true&from={start}", Accept=LINES).body
        assert checked_fields("history", LINES, body) >= optional | {"cursor", "gap"}
        with watch(site, f"prefix=farm/&from={start}") as response:
            assert checked_fields("watch", EVENTS, read_until(response, b"delete")) >= optional | {"truncated", "url"}
        with watch(site, f"prefix=short/&gaps=true&from={start}") as response:
            assert "until" in checked_fields("watch", EVENTS, read_until(response, b"gap"))
        with watch(site, "prefix=bell/") as response:
            assert "closed_ns" in checked_fields("watch", EVENTS, read_until(response, b"progress"))
            assert site.ask("PUT", "objects/bell/a", b"1", **METADATA).status == 202
            assert checked_fields("watch", EVENTS, read_until(response, b"put")) >= optional
        site.nodes[1].kill()
        body = site.ask("GET", "watch?key=a", Accept=EVENTS, **{"Cache-Control": "no-cache", "Sluice-Timeout": "100ms"}).body
        assert "code" in checked_fields("watch", EVENTS, body)
