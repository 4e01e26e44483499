"""Drives every operation and response of openapi.yaml against a running gateway with libcurl.

Fails where an operation or response of the document was not seen, where the gateway answers something that the document does not have, and where a body does not fit its schema or has an undeclared field."""

import base64
import concurrent.futures
import contextlib
import hashlib
import io
import json
import os
import pathlib
import re
import socket
import subprocess
import tempfile
import time

import pycurl
import yaml

from declared_fields import mismatches, undeclared
from harness import BUILD, ROOT, Cluster, Empty, Http, Process, free_ports
from lambda_upload import lambda_form
from waiting import wait_for

DOCUMENT = yaml.load((ROOT / "openapi.yaml").read_text(), yaml.CSafeLoader)
# What a healthy node cannot be made to answer; the unit tests of the gateway provoke each of them with a store in memory.
ELSEWHERE = {410, 429, 503, 504, 507}
PROVOKED_IN = ROOT / "tests/unit/gateway/test_http_errors.c"
seen, problems = set(), []


def resolve(node):
    while isinstance(node, dict) and "$ref" in node:
        target = DOCUMENT
        for part in node["$ref"].lstrip("#/").split("/"):
            target = target[part.replace("~1", "/")]
        node = target
    return node


def operation_of(method, path):
    best = None
    for template, item in DOCUMENT["paths"].items():
        pattern = re.sub(r"\{key\}|\{prefix\}|\{file\}", ".+", re.sub(r"\{name\}|\{id\}", "[^/]+", template))
        if method.lower() in item and re.fullmatch(pattern, path) and (best is None or len(template) > len(best[0])):
            best = (template, item[method.lower()])
    return best


def check(operation, status, headers, body, what):
    document = resolve(operation["responses"].get(str(status)))
    if document is None:
        problems.append(f"{what}: answered {status}, which openapi.yaml does not have")
        return
    for name, header in (document.get("headers") or {}).items():
        if resolve(header).get("required") and name.lower() not in headers:
            problems.append(f"{what}: {status} without the header {name}")
    content = document.get("content") or {}
    kind = headers.get("content-type", "").split(";")[0]
    if body and content and kind not in content and "*/*" not in content:
        problems.append(f"{what}: {status} came as {kind}, documented are {list(content)}")
    if body and kind in content:
        problems.extend(f"{what}: {status} of {operation['operationId']}: {each}" for each in sorted(set(mismatches(kind, content[kind], body, DOCUMENT))))


def call(port, method, path, expected, body=None, headers=(), form=None, seconds=10, stream=False):
    """One request through libcurl; a stream is cut off after its first bytes."""
    handle, out, lines = pycurl.Curl(), io.BytesIO(), []
    handle.setopt(pycurl.URL, f"http://127.0.0.1:{port}{path}")
    handle.setopt(pycurl.CUSTOMREQUEST, method)
    handle.setopt(pycurl.TIMEOUT_MS, int((1.5 if stream else seconds) * 1000))
    handle.setopt(pycurl.PATH_AS_IS, 1)
    handle.setopt(pycurl.NOBODY, method == "HEAD")
    handle.setopt(pycurl.HEADERFUNCTION, lambda line: lines.append(line.decode("latin-1")))
    handle.setopt(pycurl.WRITEFUNCTION, out.write)
    if form is not None:
        handle.setopt(pycurl.HTTPPOST, form)
    elif body is not None:
        handle.setopt(pycurl.POSTFIELDS, body)
    if form is None:
        handle.setopt(pycurl.HTTPHEADER, ["Expect:", *([] if any(h.lower().startswith("content-type") for h in headers) else ["Content-Type:"]), *headers])
    else:
        handle.setopt(pycurl.HTTPHEADER, ["Expect:", *headers])
    try:
        handle.perform()
    except pycurl.error as error:
        if not (stream and error.args[0] == pycurl.E_OPERATION_TIMEDOUT):
            problems.append(f"{method} {path}: {error.args[1]}")
            return 0, {}, b""
    status = handle.getinfo(pycurl.RESPONSE_CODE)
    received = {name.strip().lower(): value.strip() for name, value in (line.split(":", 1) for line in lines if ":" in line)}
    handle.close()
    what = f"{method} {path.split('?')[0][:60]}"
    found = operation_of(method, path.split("?")[0])
    if found is None:
        problems.append(f"{what}: openapi.yaml has no such operation")
        return status, received, out.getvalue()
    seen.add((found[1]["operationId"], status))
    if status != expected:
        problems.append(f"{what}: {expected} was expected, came {status}: {out.getvalue()[:200]}")
    check(found[1], status, received, b"" if method == "HEAD" else out.getvalue(), what)
    return status, received, out.getvalue()


JSON = ("Content-Type: application/json",)


def objects(port):
    key = "/v1/objects/farm/cow"
    call(port, "PUT", key, 201, b"one", ("Content-Type: text/plain", "Idempotency-Key: k1"))
    call(port, "PUT", key, 422, b"other", ("Idempotency-Key: k1",))
    call(port, "PUT", key, 200, b"two and more")
    call(port, "PUT", key, 412, b"x", ('If-Match: "7"',))
    call(port, "PUT", key + "?ack=sometime", 400, b"x")
    call(port, "PUT", key, 413, headers=("Content-Length: 99999999999",), seconds=3)
    call(port, "GET", key, 200)
    call(port, "GET", key, 206, headers=("Range: bytes=0-2",))
    call(port, "GET", key, 416, headers=("Range: bytes=900-",))
    call(port, "GET", key, 304, headers=('If-None-Match: "2"',))
    call(port, "GET", key, 412, headers=('If-Match: "1"',))
    call(port, "GET", key + "?version=x", 400)
    call(port, "GET", "/v1/objects/farm/none", 404)
    call(port, "HEAD", key, 200)
    call(port, "HEAD", key, 304, headers=('If-None-Match: "2"',))
    call(port, "HEAD", key, 412, headers=('If-Match: "1"',))
    call(port, "HEAD", key + "?version=x", 400)
    call(port, "HEAD", "/v1/objects/farm/none", 404)
    call(port, "GET", "/v1/objects?prefix=farm/&delimiter=/", 200)
    call(port, "GET", "/v1/objects?limit=x", 400)
    call(port, "GET", "/v1/history/farm/cow", 200)
    call(port, "GET", "/v1/history/farm/cow?order=sideways", 400)
    call(port, "GET", "/v1/history/farm/none", 404)
    call(port, "PUT", "/v1/objects/columns/list", 201, b"[1]", JSON)
    for history in "/v1/history/columns/list?limit=9", "/v1/history?prefix=columns/":
        call(port, "GET", history, 422, headers=["Accept: application/vnd.sluice.columns"])
        call(port, "GET", history + "&label=none", 200, headers=["Accept: application/vnd.sluice.columns"])
    call(port, "PUT", "/v1/objects/meter", 201, b"7", JSON)
    for target, status in (("aggregates/meter?step=1h&clock=object", 200), ("aggregates/meter?step=1", 400), ("aggregates/farm/none?step=1h", 404),
                           ("aggregates?step=1h&limit=1", 200), ("aggregates", 400), ("columns/meter", 200), ("columns/meter?limit=0", 400),
                           ("columns/farm/none", 404), ("columns/farm/cow", 422),
                           ("detections/meter", 200), ("detections/meter?pause=1", 400), ("detections/farm/none", 404)):
        call(port, "GET", f"/v1/{target}", status)
    call(port, "GET", "/v1/cause/farm/cow", 200)
    call(port, "GET", "/v1/cause/farm/cow?version=0", 400)
    call(port, "GET", "/v1/cause/farm/none", 404)
    call(port, "DELETE", key, 412, headers=('If-Match: "1"',))
    call(port, "DELETE", key + "?nonsense=1", 400)
    call(port, "DELETE", key, 200, headers=("Idempotency-Key: k2",))
    call(port, "PUT", "/v1/objects/farm/twice", 201, b"1")
    call(port, "DELETE", "/v1/objects/farm/twice", 200, headers=("Idempotency-Key: k3",))
    call(port, "PUT", "/v1/objects/farm/twice", 201, b"2")
    call(port, "DELETE", "/v1/objects/farm/twice", 422, headers=("Idempotency-Key: k3", 'If-Match: "3"'))
    call(port, "DELETE", "/v1/objects/farm/none", 404)


def uploads(port):
    base, unknown = "/v1/uploads/farm/film", "?upload=3" + "0" * 31
    named = "?upload=" + json.loads(call(port, "POST", base, 201)[2])["upload"]
    call(port, "POST", base + named, 400)
    call(port, "PUT", "/v1/pools/fleeting", 200, b'{"kind": "volatile", "shards": 1}', JSON)
    call(port, "POST", "/v1/uploads/fleeting/film", 413)
    call(port, "PATCH", base + named, 200, b"reel")
    call(port, "PATCH", base + named, 409, b"other")
    call(port, "PATCH", base + named + f"&offset={16 << 30}", 413, b"x")
    call(port, "PUT", "/v1/objects/farm/film" + named, 409, b"")
    call(port, "PUT", "/v1/objects/farm/film" + unknown, 404, b"")
    for method in "GET", "PATCH", "DELETE":
        call(port, method, base, 400)
        call(port, method, base + unknown, 404)
    call(port, "PUT", base + named, 400)
    call(port, "PUT", base + unknown + "&step=try", 404)
    call(port, "PUT", base + named + "&step=end", 200)
    call(port, "GET", base + named, 200)
    call(port, "DELETE", base + named, 200)
    named = "?upload=" + json.loads(call(port, "POST", base, 201)[2])["upload"]
    call(port, "PUT", "/v1/objects/farm/film" + named, 412, bytes(65 << 20), ('If-Match: "9"',), seconds=60)
    call(port, "DELETE", base + named, 409)
    call(port, "PUT", "/v1/pools/reels", 200, b'{"shards": 1}', JSON)
    call(port, "PUT", "/v1/objects/reels/a", 201, bytes(65 << 20), seconds=60)
    for history in "/v1/history/reels/a?data=true", "/v1/history?prefix=reels/&data=true":
        call(port, "GET", history, 413, headers=("Accept: application/x-ndjson",))
    call(port, "DELETE", "/v1/pools/reels?force=true", 200)
    call(port, "DELETE", "/v1/pools/fleeting", 200)


def patches(port):
    key, merge, append = "/v1/objects/farm/collar", "Content-Type: application/merge-patch+json", "Content-Type: application/vnd.sluice.append"
    call(port, "PUT", key, 201, b'{"id":7,"at":{"x":1.50,"y":2}}', JSON)
    call(port, "PATCH", key, 200, b'{"at":{"y":3},"ill":true}', (merge, "Idempotency-Key: p1"))
    call(port, "PATCH", key, 200, b'{"at":{"y":3},"ill":true}', (merge, "Idempotency-Key: p1"))
    call(port, "PATCH", key, 422, b'{"at":{"y":4}}', (merge, "Idempotency-Key: p1"))
    call(port, "PATCH", key, 200, b"\n", (append, 'If-Match: "2"'))
    status, headers, body = call(port, "GET", key, 200)
    if body != b'{"id":7,"at":{"x":1.50,"y":3},"ill":true}\n' or headers.get("content-type") != "application/json" or headers.get("sluice-version") != "3":
        problems.append(f"three patches, of which one was a repetition, made {body} of type {headers.get('content-type')}, version {headers.get('sluice-version')}")
    call(port, "PATCH", key, 412, b"{}", (merge, 'If-Match: "1"'))
    call(port, "PATCH", key, 400, b'{"at":', (merge,))
    call(port, "PATCH", key, 400, b"no frame", ("Content-Type: application/zstd",))
    call(port, "PATCH", key, 413, headers=(merge, "Content-Length: 99999999999"), seconds=3)
    status, headers, body = call(port, "PATCH", key, 415, b"{}", JSON)
    if "merge-patch" not in headers.get("accept-patch", ""):
        problems.append("415 of a patch does not say which kinds are known")
    call(port, "PATCH", "/v1/objects/farm/none", 404, b"{}", (merge,))
    call(port, "PUT", "/v1/objects/farm/text", 201, b"no JSON", ("Content-Type: text/plain",))
    status, headers, body = call(port, "PATCH", "/v1/objects/farm/text", 422, b"{}", (merge,))
    if b"value is not JSON" not in body:
        problems.append(f"a patch that does not fit is refused without words: {body}")
    with_old = pathlib.Path(os.environ.get("TMPDIR", "/tmp")) / f"sluice-patch-{os.getpid()}"
    old, new = with_old.with_suffix(".old"), with_old.with_suffix(".new")
    first = os.urandom(200000)
    second = first[:100000] + b"a small change" + first[100000:]
    old.write_bytes(first)
    new.write_bytes(second)
    patch = subprocess.run(["zstd", "-q", "-c", f"--patch-from={old}", new], check=True, capture_output=True).stdout
    old.unlink()
    new.unlink()
    call(port, "PUT", "/v1/objects/farm/image", 201, first)
    call(port, "PATCH", "/v1/objects/farm/image", 200, patch, ("Content-Type: application/zstd", 'If-Match: "1"'))
    if len(patch) > 1000 or call(port, "GET", "/v1/objects/farm/image", 200)[2] != second:
        problems.append(f"a patch of {len(patch)} bytes by `zstd --patch-from` did not make the new value")
    batch = {"operations": [{"op": "patch", "key": "farm/collar", "content_type": "application/merge-patch+json", "data": "eyJpbGwiOm51bGx9"}]}
    call(port, "POST", "/v1/batch", 200, json.dumps(batch).encode(), JSON)
    if call(port, "GET", key, 200)[2] != b'{"id":7,"at":{"x":1.50,"y":3}}':
        problems.append("a batch's patch was not applied")
    call(port, "PUT", "/v1/pools/notes", 200, b'{"shards":1,"deltas":{"codecs":["append"],"chain":8}}', JSON)
    call(port, "PUT", "/v1/objects/notes/a", 201, b"{}")
    call(port, "PATCH", "/v1/objects/notes/a", 200, b" ", (append,))
    call(port, "PATCH", "/v1/objects/notes/a", 415, b"{}", (merge,))
    # In the format of a lambda, which need not be there yet.
    call(port, "PUT", "/v1/pools/notes", 200, b'{"deltas":{"lambda":"heat"}}', JSON)
    call(port, "PATCH", "/v1/objects/notes/a", 409, b"x", ("Content-Type: application/vnd.sluice.delta",))
    call(port, "PUT", "/v1/pools/other", 422, b'{"deltas":{"codecs":["my-lambda"]}}', JSON)


def sensors(port):
    """A camera whose frames are up to a second late: what it saw is final once that has passed."""
    def wants(holds, what):
        if not holds:
            problems.append(f"object clock: {what}")

    def put(at, expected=200):
        return json.loads(call(port, "PUT", "/v1/objects/cams/gate", expected, b"frame", (f"Sluice-Object-Time: {at}",))[2])

    call(port, "PUT", "/v1/pools/cams", 200, b'{"lateness":"1000000000","shards":1}', JSON)
    time.sleep(0.3)  # a new leader's times begin up to 250 ms ahead
    seen_at = time.time_ns()
    early = seen_at - 10**8
    first, late, second = put(seen_at, 201), put(seen_at - 5 * 10**9), put(early)
    wants(first["object_time_ns"] == str(seen_at) and "late" not in first and "late" not in second and late.get("late") is True, f"late is {late}, in time were {first}, {second}")
    query = f"/v1/objects/cams/gate?at={early}&clock=object"
    _, headers, _ = call(port, "GET", query, 200)
    wants((headers["sluice-version"], headers["sluice-closed"]) == ("3", "false"), f"at first came {headers}")
    time.sleep(1.1)
    for path in (query, query + "&consistency=linearizable"):
        _, headers, _ = call(port, "GET", path, 200)
        wants((headers["sluice-version"], headers["sluice-closed"]) == ("3", "true"), f"at last came {headers}")
    _, headers, _ = call(port, "GET", f"/v1/objects/cams/gate?at={early - 10**10}&clock=object", 404)
    wants(headers["sluice-closed"] == "true", "that nothing was there is final too")
    history = json.loads(call(port, "GET", "/v1/history/cams/gate?clock=object", 200)[2])
    wants([one["version"] for one in history["versions"]] == [2, 3, 1] and history["closed"] is False, f"the history is {history}")
    history = json.loads(call(port, "GET", f"/v1/history/cams/gate?clock=object&order=desc&limit=1&to={seen_at}", 200)[2])
    wants([one["version"] for one in history["versions"]] == [1] and history["closed"] is True, f"its end is {history}")
    more = json.loads(call(port, "GET", f"/v1/history/cams/gate?clock=object&order=desc&to={seen_at}&cursor={history['cursor']}", 200)[2])
    wants([one["version"] for one in more["versions"]] == [3, 2], f"its next page is {more}")
    call(port, "GET", f"/v1/history/cams/gate?clock=object&order=asc&cursor={history['cursor']}", 400)
    listing = json.loads(call(port, "GET", f"/v1/objects?prefix=cams/&clock=object&at={early}", 200)[2])
    wants([one["version"] for one in listing["objects"]] == [3] and listing["closed"] is True, f"the listing is {listing}")
    for path in ("?clock=object", "?clock=object&consistency=stable"):
        _, headers, _ = call(port, "GET", "/v1/objects/cams/gate" + path, 200)
        wants((headers["sluice-version"], headers["sluice-closed"]) == ("1", "false"), f"by now {path} gives {headers}")
    _, headers, _ = call(port, "GET", "/v1/objects/cams/gate?clock=object&version=3", 200)
    wants((headers["sluice-version"], headers.get("sluice-closed")) == ("3", None), f"a version by any clock is {headers}")
    cut = json.loads(call(port, "POST", "/v1/snapshot", 200, json.dumps({"prefixes": ["cams/"], "at": str(seen_at), "clock": "object"}).encode(), JSON)[2])
    wants([one["version"] for one in cut["objects"]] == [1] and cut["closed"] is True, f"the snapshot is {cut}")
    call(port, "POST", "/v1/snapshot", 400, b'{"prefixes":["cams/"],"clock":"sun"}', JSON)


def many(port):
    call(port, "POST", "/v1/snapshot", 200, b'{"keys":["farm/cow","farm/none"],"prefixes":["farm/"]}', JSON)
    call(port, "POST", "/v1/snapshot", 400, b'{"keys":7}', JSON)
    call(port, "POST", "/v1/snapshot", 415, b"keys", ("Content-Type: text/plain",))
    call(port, "POST", "/v1/snapshot", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    put = '{"operations":[{"op":"put","key":"b/1","data":"YQ=="}]}'.encode()
    call(port, "POST", "/v1/batch", 200, put, (*JSON, "Idempotency-Key: b1"))
    call(port, "POST", "/v1/batch", 422, put.replace(b"YQ==", b"Yg=="), (*JSON, "Idempotency-Key: b1"))
    call(port, "POST", "/v1/batch", 400, b'{"operations":[]}', JSON)
    call(port, "POST", "/v1/batch", 404, b'{"operations":[{"op":"delete","key":"b/none"}]}', JSON)
    call(port, "POST", "/v1/batch", 412, b'{"operations":[{"op":"put","key":"b/1","data":"YQ==","if_match":9}]}', JSON)
    call(port, "POST", "/v1/batch", 409, json.dumps({"operations": [{"op": "put", "key": f"s/{n}", "data": "YQ=="} for n in range(20)]}).encode(), JSON)
    puts = b'{"puts":[{"key":"b/piped","data":"","idempotency_key":"a"},{"key":"b/piped","data":"eA==","idempotency_key":"a"}]}'
    call(port, "POST", "/v1/pipeline", 200, puts, JSON)
    call(port, "POST", "/v1/pipeline", 400, puts, (*JSON, "Idempotency-Key: a"))
    call(port, "POST", "/v1/pipeline", 413, headers=(*JSON, f"Content-Length: {2**21}"), seconds=3)
    call(port, "POST", "/v1/pipeline", 415, b"a,b", ("Content-Type: text/csv",))
    call(port, "POST", "/v1/bulk", 200, b'{"key":"b/many","value":1}', ("Content-Type: application/x-ndjson",))
    call(port, "POST", "/v1/bulk", 400, b'{"key":"b/many"}', ("Content-Type: application/x-ndjson",))
    call(port, "POST", "/v1/bulk", 413, headers=(*JSON, f"Content-Length: {2**63}"), seconds=3)
    call(port, "POST", "/v1/bulk", 422, b'{"key":"b/many","value":1,"object_time":1}\n' * 1025, JSON)
    call(port, "POST", "/v1/bulk", 415, b"a,b", ("Content-Type: text/csv",))
    call(port, "POST", "/v1/batch", 415, put, ("Content-Type: text/plain",))
    call(port, "POST", "/v1/batch", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "GET", "/v1/watch?prefix=farm/", 200, stream=True)
    call(port, "GET", "/v1/watch?prefix=farm/&events=put&min_size=1&max_size=1000&content_type=image/*", 200, stream=True)
    call(port, "GET", "/v1/watch?regex=(", 400)


def points(port):
    call(port, "PUT", "/v1/pools/points/bell", 200, b'{"kind":"trigger","shards":1}', JSON)
    for path in ("/write?db=points", "/api/v2/write?bucket=points"):
        call(port, "POST", path, 204, b"air,room=north celsius=21.5")
        call(port, "POST", path, 400, b"air")
        call(port, "POST", path, 400, b"bell,door=a rings=1")
        call(port, "POST", path, 413, headers=(f"Content-Length: {2**63}",), seconds=3)
        call(port, "POST", path, 415, b"air v=1", ("Content-Encoding: br",))
        call(port, "POST", path, 204, b"air v=1", ("Idempotency-Key: points",))
        call(port, "POST", path, 422, b"air v=2", ("Idempotency-Key: points",))
    call(port, "GET", "/v1/aggregates?prefix=points/&step=1h", 200, None, ("Accept: text/csv",))
    call(port, "GET", "/v1/aggregates?prefix=points/&step=06:00,18:00&member=celsius&states=true&time_zone=UTC", 200)
    for body, status in (b"\x04\x0c\x0a\x02\x10\x01", 200), (b"{}", 400), (b"\xff\xff\x7f", 413):
        call(port, "POST", "/api/v1/read", status, body, ("Content-Encoding: snappy",))
    call(port, "GET", "/ping", 204)
    call(port, "GET", "/ping?verbose=true", 200)
    call(port, "GET", "/health", 200)
    for path in ("/ping", "/health"):
        call(port, "GET", f"{path}?x=1", 400)


def blocks(body):
    """The blocks of a backup that hold versions, each with its header."""
    at, found = 0, []
    while at < len(body):
        kind, size = int.from_bytes(body[at + 6:at + 8], "little"), int.from_bytes(body[at + 32:at + 36], "little")
        found += [body[at:at + 64 + size]] if kind == 2 else []
        at += 64 + size
    return found


def backups(port):
    call(port, "GET", "/v1/history?prefix=farm/&limit=2", 200)
    call(port, "GET", "/v1/history?from=soon", 400)
    call(port, "GET", "/v1/backup?since=yesterday", 400)
    call(port, "GET", "/v1/backup?whole_site=true&lambdas=true&tokens=true&mirrors=true", 200)
    call(port, "PUT", "/v1/pools/old", 200, b"{}", JSON)
    call(port, "PUT", "/v1/objects/old/x", 201, b"x")
    _, _, body = call(port, "GET", "/v1/backup?image=false", 200)
    call(port, "POST", "/v1/restore?cut=0", 409, blocks(body)[0])
    _, _, image = call(port, "GET", "/v1/backup", 200)
    with Empty(nodes=1) as target:
        call(target.http_port, "PUT", "/v1/pools/other", 200, b"{}", JSON)
        call(target.http_port, "POST", f"/v1/restore?image=begin&backup={image[16:32].hex()}", 422, image[:64 + int.from_bytes(image[32:36], "little")])
        run = f"until={time.time_ns()}&backup={body[16:32].hex()}"
        call(target.http_port, "POST", f"/v1/restore?step=begin&{run}", 200)
        for block in blocks(body):
            call(target.http_port, "POST", f"/v1/restore?cut=0&backup={body[16:32].hex()}", 200, block)
        call(target.http_port, "POST", f"/v1/restore?step=end&{run}", 200)
    call(port, "POST", "/v1/restore?step=sideways", 400)
    call(port, "DELETE", "/v1/pools/old?force=true", 200)
    call(port, "PUT", "/v1/pools/old", 200, b"{}", JSON)
    call(port, "PUT", "/v1/objects/old/x", 201, b"another")
    call(port, "POST", "/v1/restore", 400, b"no block of a backup, however long it may be, even if it is longer than a header")
    call(port, "POST", "/v1/restore", 413, headers=("Content-Length: 99999999999",), seconds=3)


def pools(port):
    call(port, "GET", "/v1/pools", 200)
    call(port, "GET", "/v1/pools?x=1", 400)
    call(port, "GET", "/v1/pools/%2F", 200)
    call(port, "GET", "/v1/pools/none", 404)
    call(port, "GET", "/v1/pools/%2F?x=1", 400)
    call(port, "PUT", "/v1/pools/fast", 200, b'{"kind":"volatile","shards":2}', JSON)
    call(port, "PUT", "/v1/pools/fast", 409, b'{"kind":"persistent"}', JSON)
    for status, body in (200, b'{"lateness":null}'), (400, b'{"late":1}'), (409, b'{"shards":3}'), (422, b'{"deltas":{"codecs":["x"]}}'):
        call(port, "PATCH", "/v1/pools/fast", status, body, ("Content-Type: application/merge-patch+json",))
    call(port, "PATCH", "/v1/pools/none", 404, b"{}", JSON)
    call(port, "PATCH", "/v1/pools/fast", 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PATCH", "/v1/pools/fast", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "PUT", "/v1/pools/bad", 400, b'{"kind":"gas"}', JSON)
    call(port, "PUT", "/v1/pools/bad", 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", "/v1/pools/bad", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "PUT", "/v1/objects/fast/x", 201, b"x")
    call(port, "DELETE", "/v1/pools/fast", 409)
    call(port, "DELETE", "/v1/pools/fast?force=perhaps", 400)
    call(port, "DELETE", "/v1/pools/fast?force=true", 200)
    call(port, "DELETE", "/v1/pools/none", 404)


def triggers(port):
    key, text = "/v1/objects/bell/door", ("Content-Type: text/plain",)
    call(port, "PUT", "/v1/pools/bell", 200, b'{"kind":"trigger","shards":1}', JSON)
    call(port, "PUT", "/v1/pools/bell2", 400, b'{"kind":"trigger","retention":{"count":3}}', JSON)
    for method in ("PUT", "POST"):
        _, headers, _ = call(port, method, key, 202, b"ding", (*text, f"Sluice-Object-Time: {time.time_ns()}"))
        if "etag" in headers or "sluice-version" in headers:
            problems.append(f"an event has a version: {headers}")
        call(port, method, key, 413, b"x" * (2**20 + 1), text)
    call(port, "POST", key, 400, b"x", ("Sluice-Object-Time: soon",))
    for condition in ('If-Match: "1"', 'If-Match: "1", "2"', "If-None-Match: *"):
        call(port, "PUT", key, 400, b"ding", (*text, condition))
    call(port, "POST", "/v1/objects/farm/cow", 405, b"moo", text)
    for method in ("GET", "HEAD", "DELETE"):
        _, headers, _ = call(port, method, key, 405)
        if headers.get("allow") != "PUT, POST":
            problems.append(f"{method} in a trigger pool allows {headers.get('allow')}")
    call(port, "PATCH", key, 405, b"{}", ("Content-Type: application/merge-patch+json",))
    call(port, "GET", "/v1/history/bell/door", 405)
    call(port, "GET", "/v1/cause/bell/door", 405)
    call(port, "GET", "/v1/aggregates/bell/door?step=1h", 405)
    call(port, "GET", "/v1/columns/bell/door", 405)
    call(port, "GET", "/v1/detections/bell/door", 405)
    call(port, "POST", "/v1/batch", 405, b'{"operations":[{"op":"put","key":"bell/door"}]}', JSON)
    call(port, "POST", "/v1/bulk", 405, b'{"key":"bell/door","value":1}', JSON)
    cut = json.loads(call(port, "POST", "/v1/snapshot", 200, b'{"keys":["bell/door"],"prefixes":["bell/"]}', JSON)[2])
    listing = json.loads(call(port, "GET", "/v1/objects?prefix=bell/", 200)[2])
    if cut["missing"] != ["bell/door"] or cut["objects"] or listing["objects"]:
        problems.append(f"a trigger pool holds something: {cut}, {listing}")
    call(port, "DELETE", "/v1/pools/bell", 200)


def mirrors(port):
    path, slow = "/v1/mirrors/north", (*JSON, "Sluice-Timeout: 30s")
    definition = json.dumps({"prefix": "edge/", "into": "site/", "to": f"http://127.0.0.1:{port}"}).encode()
    labels = ",".join(f"n{number}=1" for number in range(32))
    at = json.loads(call(port, "PUT", "/v1/objects/edge/gate", 201, b"open", (f"Sluice-Labels: {labels}",))[2])["time_ns"]
    call(port, "PUT", path, 200, definition, slow, seconds=40)
    for method in "GET", "HEAD":
        call(port, method, f"/v1/objects/site/gate?clock=source&at={at}", 200, headers=slow, seconds=40)
    call(port, "GET", "/v1/objects?prefix=site/&clock=source", 200)
    call(port, "POST", "/v1/snapshot", 200, b'{"prefixes": ["site/"], "clock": "source"}', JSON)
    call(port, "DELETE", "/v1/objects/site/gate", 403)
    call(port, "POST", "/v1/delete-prefix?prefix=site/", 403, b"")
    call(port, "GET", path, 200)
    call(port, "GET", "/v1/mirrors", 200)
    call(port, "GET", "/v1/mirrors?x=1", 400)
    call(port, "PUT", "/v1/mirrors/second", 409, definition, slow, seconds=40)
    call(port, "PUT", "/v1/mirrors/second", 404, b'{"resume": true}', slow, seconds=40)
    call(port, "PUT", path, 400, b"{}", JSON)
    call(port, "PUT", path, 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", path, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "DELETE", path, 200, headers=slow, seconds=40)
    for method in "GET", "DELETE":
        call(port, method, path, 404)
        call(port, method, f"{path}?force=perhaps", 400)
    for ends in "targets", "sources":
        step = f"/v1/mirror-{ends}?prefix=site/&name=none@1&step="
        for name, status in ("open", 400), ("page", 409), ("close", 200):
            call(port, "POST", step + name, status, b"x", ("Content-Type: application/octet-stream",))
        call(port, "POST", step + "page", 413, headers=("Content-Length: 99999999999",), seconds=3)


def refused_mirror(port, other):
    """The gateway at `other` requires tokens."""
    path, admin = "/v1/mirrors/refused", (*JSON, "Authorization: Bearer admin-token-0123456789")
    definition = {"prefix": "idle/", "into": "guarded/", "to": f"http://127.0.0.1:{other}"}
    call(port, "PUT", path, 422, json.dumps(definition).encode(), JSON)
    token = json.loads(call(other, "POST", "/v1/tokens", 201, b'{"subject": "edge", "grants": ["write:guarded/"]}', admin)[2])
    call(port, "PUT", path, 200, json.dumps(definition | {"token": token["token"]}).encode(), (*JSON, "Sluice-Timeout: 30s"), seconds=40)
    call(other, "DELETE", f"/v1/tokens/{token['id']}", 200, headers=admin)
    Cluster.wait_for(lambda: Http(port).call("GET", path).json["state"] == "failing", 30, "the revoked token still works")
    call(port, "GET", path, 200)
    call(port, "DELETE", path, 422)
    call(port, "DELETE", f"{path}?force=true", 200)


def quotas(port):
    path = "/v1/quotas/team"
    call(port, "PUT", path, 200, b'{"bytes": 0, "rate": 1}', JSON)
    call(port, "GET", path, 200)
    call(port, "GET", "/v1/quotas", 200)
    call(port, "GET", "/v1/quotas?x=1", 400)
    call(port, "PUT", path, 400, b'{"bytes": "much"}', JSON)
    call(port, "PUT", path, 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", path, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "DELETE", path, 200)
    for method in "GET", "DELETE":
        call(port, method, path, 404)
        call(port, method, "/v1/quotas/%FF", 400)
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: Http(port).call("PUT", f"{path}{number}", b"{}", Content_Type="application/json"), range(256)))
    call(port, "PUT", path, 409, b"{}", JSON)


def alerts(port):
    path, body = "/v1/rules/high", b'{"watch": "judged/", "above": 5}'
    call(port, "GET", path, 404)
    call(port, "DELETE", path, 404)
    call(port, "PUT", "/v1/objects/judged/a", 201, b"9")
    call(port, "PUT", path, 200, body, JSON)
    for target, good in (path, body), ("/v1/label/judged/a", b'{"set": ["seen=yes"]}'):
        method = "PUT" if target == path else "POST"
        call(port, method, target, 200, good, JSON)
        call(port, method, target, 400, b'{"unknown": 1}', JSON)
        call(port, method, target, 415, good, ("Content-Type: text/plain",))
        call(port, method, target, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "POST", "/v1/label/judged/none", 404, good, JSON)
    call(port, "DELETE", "/v1/objects/judged/a", 200)
    call(port, "POST", "/v1/label/judged/a?version=1", 409, good, JSON)
    call(port, "PUT", "/v1/pools/judged/bell", 200, b'{"kind": "trigger"}', JSON)
    call(port, "POST", "/v1/label/judged/bell/a", 405, good, JSON)
    for target in "/v1/rules", path, "/v1/alerts":
        call(port, "GET", target, 200)
        call(port, "GET", target + "?x=1", 400)
    call(port, "DELETE", path + "?x=1", 400)
    call(port, "DELETE", path, 200)
    for number in range(256):
        Http(port).call("PUT", f"{path}{number}", body, Content_Type="application/json")
    call(port, "PUT", path, 409, body, JSON)
    for number in range(256):
        Http(port).call("DELETE", f"{path}{number}")


def inputs(port):
    for kind in "inputs", "expectations":
        path, body = f"/v1/{kind}/team", b'{"every": "1h"}'
        call(port, "DELETE", path, 404)
        call(port, "PUT", path, 200, body, JSON)
        call(port, "PUT", path, 400, b"{}", JSON)
        call(port, "PUT", path, 415, body, ("Content-Type: text/plain",))
        call(port, "PUT", path, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
        call(port, "GET", f"/v1/{kind}", 200)
        call(port, "GET", f"/v1/{kind}?x=1", 400)
        call(port, "DELETE", f"/v1/{kind}/%FF", 400)
    call(port, "GET", path, 200)
    call(port, "GET", "/v1/expectations/%FF", 400)
    call(port, "DELETE", "/v1/inputs/team", 200)
    call(port, "DELETE", path, 200)
    call(port, "GET", path, 404)
    with concurrent.futures.ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda number: Http(port).call("PUT", f"{path}{number}", b'{"notify": "n"}', Content_Type="application/json"), range(256)))
    call(port, "PUT", path, 409, body, JSON)


def progress(port):
    call(port, "PUT", "/v1/pools/sensors-with-sources", 200, b'{"shards": 1, "lateness": "1h", "sources": ["scale", "door"]}', JSON)
    call(port, "POST", f"/v1/progress/scale?until={time.time_ns()}", 200)
    call(port, "POST", f"/v1/progress/none?until={time.time_ns()}", 404)
    call(port, "POST", "/v1/progress/scale", 400)
    call(port, "GET", "/v1/progress", 200)
    call(port, "GET", "/v1/progress?source=a//b", 400)
    call(port, "DELETE", "/v1/pools/sensors-with-sources", 200)


def removal(port):
    call(port, "PUT", "/v1/objects/old/a", 201, b"x")
    call(port, "PUT", "/v1/holds/old", 200, b"{}", JSON)
    call(port, "POST", "/v1/withdraw/old/a?to=2001-01-01T00:00Z", 200)
    call(port, "POST", "/v1/withdraw/old/a", 400)
    call(port, "POST", "/v1/withdraw/old/none?to=2001-01-01T00:00Z", 404)
    call(port, "POST", "/v1/delete-prefix?prefix=old/", 200)
    call(port, "POST", "/v1/delete-prefix?prefix=", 400)
    call(port, "POST", "/v1/purge/old/a", 409)
    call(port, "DELETE", "/v1/holds/old", 200)
    call(port, "POST", "/v1/purge/old/a", 200)
    call(port, "POST", "/v1/purge/old/none", 404)
    call(port, "POST", "/v1/purge/old//a", 400)
    call(port, "PUT", "/v1/pools/old/bell", 200, b'{"kind":"trigger","shards":1}', JSON)
    call(port, "POST", "/v1/purge/old/bell/a", 405)
    call(port, "POST", "/v1/withdraw/old/bell/a?to=2001-01-01T00:00Z", 405)


def reservations(port):
    call(port, "PUT", "/v1/reservations/new/a?holder=one", 200)
    call(port, "PUT", "/v1/reservations/new/a?holder=two&seconds=1", 409)
    call(port, "DELETE", "/v1/reservations/new/a?holder=one", 200)
    for method in "PUT", "DELETE":
        call(port, method, "/v1/reservations/new/a", 400)


def holds(port):
    call(port, "PUT", "/v1/holds/audit", 200, b"{}", JSON)
    call(port, "GET", "/v1/holds", 200)
    made = json.loads(call(port, "POST", "/v1/holds", 201, b'{"name":"night"}', JSON)[2])
    if (made["name"], made["state"]) != ("night", "live"):
        problems.append(f"a posted hold is {made}")
    call(port, "GET", "/v1/holds/night", 200)
    call(port, "POST", "/v1/holds", 409, b'{"name":"night","at":5}', JSON)
    call(port, "POST", "/v1/holds", 400, b'{"at":5}', JSON)
    call(port, "POST", "/v1/holds", 400, b'{"name":"a/b"}', JSON)
    call(port, "POST", "/v1/holds", 415, b'{"name":"night"}', ("Content-Type: text/plain",))
    call(port, "POST", "/v1/holds", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "DELETE", "/v1/holds/night", 200)
    call(port, "GET", "/v1/holds/audit", 200)
    call(port, "GET", "/v1/holds/none", 404)
    call(port, "GET", "/v1/holds/%FF", 400)
    call(port, "PUT", "/v1/holds/audit", 409, b'{"at":5}', JSON)
    call(port, "PUT", "/v1/holds/bad", 400, b'{"at":"soon"}', JSON)
    call(port, "PUT", "/v1/holds/bad", 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", "/v1/holds/bad", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "DELETE", "/v1/holds/%FF", 400)
    call(port, "DELETE", "/v1/holds/audit", 200)
    call(port, "DELETE", "/v1/holds/audit", 404)


def parked(port):
    """One event that a lambda fails at; it is asked twice at once to handle it again."""
    bad = b"import time, sluice_lambda as s\n@s.on_key('bad/egg')\ndef f(e, c):\n    time.sleep(0.2)\n    raise ValueError('bad')\n"
    call(port, "POST", "/v1/lambdas?name=hen", 201, bad, ("Content-Type: text/x-python",), seconds=30)
    call(port, "PUT", "/v1/objects/bad/egg", 201, b"x", ("Content-Type: text/plain",))

    def ends():
        wait_for(lambda: (events := json.loads(call(port, "GET", "/v1/lambdas/hen", 200)[2]).get("parked_events")) and not events[0]["replaying"],
                 60, "an event is not parked", interval=0.2, ignore=())

    ends()
    call(port, "POST", "/v1/lambdas/hen/replay?key=bad/egg&pins=%7B%22bad/egg%22:9%7D", 422)
    call(port, "POST", "/v1/lambdas/hen/replay?key=bad/egg&version=1", 200)
    for action in ("replay", "skip"):
        call(port, "POST", f"/v1/lambdas/hen/{action}?key=bad/egg", 409)
    ends()
    call(port, "POST", "/v1/lambdas/hen/skip?key=bad/egg", 200)
    call(port, "DELETE", "/v1/lambdas/hen", 200)


def lambdas(port):
    hello = str(BUILD / "lambdas/hello.so")
    call(port, "POST", "/v1/lambdas", 201, form=[("file", (pycurl.FORM_FILE, hello)), ("manifest", '{"name":"hello"}')], seconds=30)
    call(port, "POST", "/v1/lambdas?name=text", 422, b"#!/bin/sh\necho\n", ("Content-Type: application/octet-stream",), seconds=30)
    call(port, "POST", "/v1/lambdas", 400, form=[("manifest", '{"name":7}')])
    call(port, "POST", "/v1/lambdas", 415, b"<x/>", ("Content-Type: application/xml",))
    call(port, "POST", "/v1/lambdas?name=big", 413, headers=("Content-Type: application/octet-stream", "Content-Length: 99999999999"), seconds=3)
    call(port, "POST", "/v1/call/hello/caller?result=greetings/", 200, b"caller")
    call(port, "POST", "/v1/call/hello/caller?result=elsewhere/", 422, b"caller")
    call(port, "POST", "/v1/call/hello/caller", 400, b"caller")
    call(port, "POST", "/v1/call/hello/caller?result=a/", 413, headers=("Content-Length: 99999999999",), seconds=3)
    call(port, "GET", "/v1/lambdas", 200)
    call(port, "GET", "/v1/lambdas?x=1", 400)
    call(port, "GET", "/v1/lambdas/hello", 200)
    call(port, "GET", "/v1/lambdas/hello?x=1", 400)
    call(port, "GET", "/v1/lambdas/none", 404)
    for action in ("disable", "enable"):
        call(port, "POST", f"/v1/lambdas/hello/{action}", 200)
        call(port, "POST", f"/v1/lambdas/hello/{action}?x=1", 400)
        call(port, "POST", f"/v1/lambdas/none/{action}", 404)
    call(port, "GET", "/v1/lambdas/hello/log", 200, stream=True)
    call(port, "GET", "/v1/lambdas/hello/log?x=1", 400)
    call(port, "GET", "/v1/lambdas/none/log", 404)
    call(port, "POST", "/v1/lambdas/hello/rollback", 409)
    call(port, "POST", "/v1/lambdas/hello/rollback?x=1", 400)
    call(port, "POST", "/v1/lambdas/none/rollback", 404)
    canary(port)
    call(port, "POST", "/v1/lambdas/hello/cancel-backfill", 409)
    call(port, "POST", "/v1/lambdas/hello/cancel-backfill?x=1", 400)
    call(port, "POST", "/v1/lambdas/none/cancel-backfill", 404)
    call(port, "PATCH", "/v1/lambdas/hello", 200, b'{"from": "0", "to": "now"}', JSON, seconds=30)
    call(port, "POST", "/v1/lambdas/hello/cancel-backfill", 200)
    for action in ("replay", "skip"):
        call(port, "POST", f"/v1/lambdas/hello/{action}", 200)
        call(port, "POST", f"/v1/lambdas/hello/{action}?key=a/b&version=3", 404)
        call(port, "POST", f"/v1/lambdas/hello/{action}?version=3", 400)
        call(port, "POST", f"/v1/lambdas/none/{action}", 404)
    parked(port)
    with tempfile.NamedTemporaryFile() as there:  # a lambda that runs only as long as a file is there
        fickle = f"import os, sluice_lambda as s\nassert os.path.exists('{there.name}')\ns.on_key('x')(print)\n".encode()
        for _ in range(2):
            call(port, "POST", "/v1/lambdas?name=fickle", 201, fickle, ("Content-Type: text/x-python",), seconds=30)
        call(port, "POST", "/v1/lambdas/fickle/rollback", 200, seconds=30)
    call(port, "POST", "/v1/lambdas/fickle/rollback", 422, seconds=30)
    call(port, "DELETE", "/v1/lambdas/hello?x=1", 400)
    call(port, "DELETE", "/v1/lambdas/hello", 200)
    call(port, "DELETE", "/v1/lambdas/none", 404)


def canary(port):
    """A version on trial, with more and more of the keys."""
    path, file = "/v1/lambdas/hello", (BUILD / "lambdas/hello.so").read_bytes()

    def upload(name, share, expected):
        body, content_type = lambda_form(file, "a.so", {"name": name, "canary": share})
        call(port, "POST", "/v1/lambdas", expected, body, (f"Content-Type: {content_type}",), seconds=30)

    upload("none", 0.5, 409)
    upload("hello", 1.5, 400)
    for method, call_ in (("POST", "canary"), ("POST", "promote"), ("DELETE", "canary")):
        body, headers = (b'{"share":0.5}', JSON) if (method, call_) == ("POST", "canary") else (None, ())
        for target, expected in ((f"{path}/{call_}", 404), (f"{path}/{call_}?x=1", 400)):
            call(port, method, target, expected, body, headers)
        upload("hello", 0.05, 201)
        call(port, "GET", path, 200)
        call(port, method, f"{path}/{call_}", 200, body, headers)
        if call_ == "canary" and method == "POST":
            call(port, method, f"{path}/{call_}", 415, body, ("Content-Type: text/plain",))
            call(port, method, f"{path}/{call_}", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
            call(port, "POST", f"{path}/rollback", 409)
            call(port, "DELETE", f"{path}/canary", 200)


def keys(port):
    """While there is a key, what it did not sign is refused."""
    def key(text):
        return json.dumps({"public_key": text}).encode()

    with tempfile.TemporaryDirectory() as folder:
        public = {}
        for name in ("release", "other"):
            subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", f"{folder}/{name}"], check=True, stderr=subprocess.DEVNULL)
            public[name] = subprocess.run(["openssl", "pkey", "-in", f"{folder}/{name}", "-pubout"], check=True, capture_output=True, text=True).stdout
        hello = BUILD / "lambdas/hello.so"
        message = f"sluice-lambda-1\nsigned\n{hashlib.sha256(hello.read_bytes()).hexdigest()}\n"
        pathlib.Path(f"{folder}/message").write_text(message)
        signature = subprocess.run(["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", f"{folder}/release", "-in", f"{folder}/message"],
                                   check=True, capture_output=True).stdout
    manifest = json.dumps({"name": "signed", "signature": base64.b64encode(signature).decode()})
    path = "/v1/lambda-keys/release"
    call(port, "PUT", path, 200, key(public["release"]), JSON)
    body = call(port, "GET", path, 200)[2]
    call(port, "PUT", path, 200, body, JSON)
    call(port, "PUT", path, 409, key(public["other"]), JSON)
    call(port, "PUT", "/v1/lambda-keys/other", 200, key(public["other"]), JSON)
    call(port, "PUT", path, 400, b"{}", JSON)
    call(port, "PUT", path, 400, key("none"), JSON)
    call(port, "PUT", path, 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", path, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "GET", "/v1/lambda-keys", 200)
    call(port, "GET", "/v1/lambda-keys?x=1", 400)
    call(port, "GET", path + "?x=1", 400)
    call(port, "GET", "/v1/lambda-keys/none", 404)
    refused = call(port, "POST", "/v1/lambdas?name=signed", 422, hello.read_bytes(), ("Content-Type: application/octet-stream",), seconds=30)[2]
    if b"not signed" not in refused:
        problems.append(f"an unsigned upload is refused with {refused}")
    call(port, "POST", "/v1/lambdas", 201, form=[("file", (pycurl.FORM_FILE, str(hello))), ("manifest", manifest)], seconds=30)
    if json.loads(call(port, "GET", "/v1/lambdas/signed", 200)[2]).get("signed_by") != "release":
        problems.append("a lambda does not say who signed it")
    call(port, "DELETE", path, 409)
    call(port, "DELETE", path + "?x=1", 400)
    call(port, "DELETE", "/v1/lambdas/signed", 200)
    call(port, "DELETE", path, 200)
    call(port, "DELETE", path, 404)
    call(port, "DELETE", "/v1/lambda-keys/other", 200)


def graphs(port):
    def graph(*vertices):
        return json.dumps({"vertices": [{"name": name, "prefix": "hello/", "lambda": "greeter"} for name in vertices]}).encode()

    hello, raw = (BUILD / "lambdas/hello.so").read_bytes(), ("Content-Type: application/octet-stream",)
    call(port, "POST", "/v1/lambdas", 201, form=[("file", (pycurl.FORM_FILE, str(BUILD / "lambdas/hello.so"))), ("manifest", '{"name":"greeter","enabled":false}')], seconds=30)
    call(port, "POST", "/v1/lambdas/greeter/enable", 409)
    call(port, "POST", "/v1/lambdas?name=dairy.taken", 201, hello, raw, seconds=30)
    call(port, "PUT", "/v1/graphs/dairy", 200, graph("greet"), JSON, seconds=30)
    call(port, "PUT", "/v1/graphs/dairy", 409, graph("greet", "taken"), JSON, seconds=30)
    call(port, "PUT", "/v1/graphs/dairy", 400, b'{"vertices":[]}', JSON)
    call(port, "PUT", "/v1/graphs/dairy", 422, graph("greet").replace(b"greeter", b"nobody"), JSON)
    call(port, "PUT", "/v1/graphs/dairy", 415, b"<x/>", ("Content-Type: application/xml",))
    call(port, "PUT", "/v1/graphs/dairy", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "GET", "/v1/graphs", 200)
    call(port, "GET", "/v1/graphs?x=1", 400)
    call(port, "GET", "/v1/graphs/dairy?x=1", 400)
    call(port, "GET", "/v1/graphs/none", 404)
    body = call(port, "GET", "/v1/graphs/dairy", 200)[2]
    call(port, "PUT", "/v1/graphs/dairy", 200, body, JSON)
    call(port, "POST", "/v1/lambdas?name=dairy.greet", 409, hello, raw, seconds=30)
    call(port, "PUT", "/v1/lambdas/dairy.greet/config", 409, b"{}", JSON)
    call(port, "PATCH", "/v1/lambdas/dairy.greet", 409, b"{}", JSON)
    call(port, "DELETE", "/v1/lambdas/greeter", 409)
    call(port, "DELETE", "/v1/graphs/dairy?x=1", 400)
    call(port, "DELETE", "/v1/graphs/dairy", 200)
    call(port, "DELETE", "/v1/graphs/dairy", 404)
    call(port, "PUT", "/v1/lambdas/greeter/config", 200, b'{"any":1}', JSON, seconds=30)
    call(port, "PUT", "/v1/lambdas/greeter/config", 400, b"7", JSON)
    call(port, "PUT", "/v1/lambdas/none/config", 404, b"{}", JSON)
    call(port, "PUT", "/v1/lambdas/greeter/config", 415, b"{}", ("Content-Type: text/plain",))
    call(port, "PUT", "/v1/lambdas/greeter/config", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "POST", "/v1/lambdas", 201, form=[("file", (pycurl.FORM_FILE, str(BUILD / "lambdas/relay.so"))), ("manifest", '{"name":"relay","enabled":false}')], seconds=30)
    call(port, "PUT", "/v1/lambdas/relay/config", 422, b"{}", JSON, seconds=30)
    for name, status, body in (("relay", 200, b'{"dry_run":true}'), ("greeter", 200, b'{"max_hops":9}'), ("relay", 422, b'{"hops":9}'), ("none", 404, b"{}")):
        call(port, "PATCH", f"/v1/lambdas/{name}", status, body, JSON, seconds=30)
    for policy in (b"{}", b'{"shards":0}'):
        call(port, "POST", "/v1/preview", 200, b'{"entries":[{"kind":"pool","name":"previewed","value":%s}]}' % policy, JSON)
    for method, path in (("PATCH", "/v1/lambdas/relay"), ("POST", "/v1/preview")):
        call(port, method, path, 400, b"7", JSON)
        call(port, method, path, 415, b"{}", ("Content-Type: text/plain",))
        call(port, method, path, 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)


def members(port):
    """A cluster of one node, to which others are declared that never come."""
    call(port, "POST", "/v1/cluster/nodes", 201, b'{"id":2,"addresses":["tcp:127.0.0.1:1"]}', JSON)
    call(port, "POST", "/v1/cluster/nodes", 201, b"{}", JSON)
    call(port, "POST", "/v1/cluster/nodes", 409, b'{"id":1}', JSON)
    for bad in (b'{"id":64}', b'{"id":"2"}', b'{"addresses":["here"]}', b'{"addresses":{}}', b'{"node":2}', b"[]", b"{"):
        call(port, "POST", "/v1/cluster/nodes", 400, bad, JSON)
    call(port, "POST", "/v1/cluster/nodes/3/replace", 200, b"{}", JSON)
    call(port, "POST", "/v1/cluster/nodes/9/replace", 404, b"{}", JSON)
    call(port, "POST", "/v1/cluster/nodes/2/replace", 409, b'{"with":2}', JSON)
    call(port, "POST", "/v1/cluster/nodes/2/replace", 400, b'{"by":2}', JSON)
    call(port, "POST", "/v1/cluster/nodes/x/replace", 400, b"{}", JSON)
    for node in (2, 4):
        call(port, "DELETE", f"/v1/cluster/nodes/{node}", 200)
    call(port, "DELETE", "/v1/cluster/nodes/4", 200)  # it has gone: asking again is no mistake
    call(port, "DELETE", "/v1/cluster/nodes/9", 404)
    call(port, "DELETE", "/v1/cluster/nodes/1", 409)
    call(port, "DELETE", "/v1/cluster/nodes/64", 400)
    call(port, "DELETE", "/v1/cluster/nodes/2?force=perhaps", 400)
    call(port, "POST", "/v1/cluster/recover", 409, b'{"keep":[1],"generation":7}', JSON)
    call(port, "POST", "/v1/cluster/recover", 400, b'{"keep":[]}', JSON)
    for method in ("POST", "GET"):
        call(port, method, "/v1/cluster/scrub", 200)
        call(port, method, "/v1/cluster/scrub?shard=1", 400)
    for method in ("DELETE", "POST"):
        call(port, method, "/v1/cluster/balancing", 200)
        call(port, method, "/v1/cluster/balancing?shard=1", 400)
    call(port, "POST", "/v1/cluster/balancing", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "POST", "/v1/cluster/scrub", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
    call(port, "POST", "/v1/cluster/transfer", 200, b'{"shard":1,"to":1}', JSON)
    call(port, "POST", "/v1/cluster/transfer", 404, b'{"shard":99999}', JSON)
    call(port, "POST", "/v1/cluster/transfer", 404, b'{"to":9}', JSON)
    for bad in (b"{}", b'{"shard":-1}', b'{"to":0}', b"7"):
        call(port, "POST", "/v1/cluster/transfer", 400, bad, JSON)
    for path in ("nodes", "nodes/1/replace", "transfer", "recover"):
        call(port, "POST", f"/v1/cluster/{path}", 413, headers=(*JSON, "Content-Length: 99999999999"), seconds=3)
        call(port, "POST", f"/v1/cluster/{path}", 415, b"<x/>", ("Content-Type: application/xml",))


def service(port):
    call(port, "GET", "/v1/cluster", 200)
    call(port, "GET", "/v1/cluster?x=1", 400)
    for path in ("/healthz", "/readyz", "/metrics", "/openapi.yaml"):
        status, _, body = call(port, "GET", path, 200)
        call(port, "GET", path + "?x=1", 400)
        if path == "/openapi.yaml" and body != (ROOT / "openapi.yaml").read_bytes():
            problems.append("the gateway serves another openapi.yaml than the tree holds")
    for path in ("/", "/console/base/api.js"):
        _, headers, _ = call(port, "GET", path, 200)
        call(port, "GET", path, 304, None, ("If-None-Match: " + headers["etag"],))
        call(port, "GET", path + "?x=1", 400)
    call(port, "GET", "/console/embed.mk", 404)


def tokens(port, open_port):
    call(port, "POST", "/v1/withdraw/cams/gate?to=2001-01-01T00:00Z", 422, None, ("Authorization: Bearer writer-token-0123456789",))
    admin = ("Authorization: Bearer admin-token-0123456789",)
    new = b'{"subject":"barn","grants":["write:farm/"],"expires_in":"1h"}'
    Cluster.wait_for(lambda: Http(port).call("GET", "/v1/tokens", Authorization="Bearer admin-token-0123456789").status == 200, 20, "the tokens are not read")
    call(port, "POST", "/v1/tokens", 201, new, admin + JSON)
    known = "/v1/tokens/" + Http(port).call("GET", "/v1/tokens", Authorization="Bearer admin-token-0123456789").json["tokens"][0]["id"]
    call(port, "GET", "/v1/tokens", 200, None, admin)
    call(port, "GET", "/v1/whoami", 200, None, admin)
    call(port, "POST", "/v1/tickets", 201, b'{"prefix":"farm/"}', admin + JSON)
    for path in ("/v1/tokens", f"{known}/expire", "/v1/tickets"):
        call(port, "POST", path, 400, b"[]", admin + JSON)
        call(port, "POST", path, 413, b" " * (2 << 20), admin + JSON)
        call(port, "POST", path, 415, b"{}", (*admin, "Content-Type: text/plain"))
    call(port, "DELETE", "/v1/tokens/x", 400, None, admin)
    for status in (200, 404):
        call(port, "POST", f"{known}/expire", status, b"{}", admin + JSON)
        call(port, "DELETE", known, status, None, admin)
    for method, path, body in (("GET", "/v1/tokens", None), ("POST", "/v1/tokens", new), ("POST", f"{known}/expire", b"{}"), ("DELETE", known, None)):
        call(open_port, method, path, 409, body, JSON if body else ())


def refusals(port, foreign):
    """Every operation without a token, with a foreign origin, and with a token that may not."""
    for template, item in DOCUMENT["paths"].items():
        path = template.replace("{key}", "farm/cow").replace("{prefix}", "fast").replace("{name}", "hello").replace("{id}", "2").replace("{file}", "app.js")
        path += "?prefix=farm/" if template == "/v1/watch" else ""
        for method, operation in item.items():
            if method not in ("get", "head", "put", "patch", "delete", "post"):
                continue
            body = b"{}" if method in ("put", "post", "patch") else None
            kind = ("Content-Type: application/merge-patch+json",) if method == "patch" else JSON if body else ()
            if "401" in operation["responses"]:
                call(port, method.upper(), path, 401, body, kind)
            stranger = "Host: evil.example" if template == "/console/{file}" else "Origin: http://evil.example"  # these files hold no data
            call(foreign, method.upper(), path, 403, body, (stranger, *kind))


@contextlib.contextmanager
def guarded(cluster):
    """A second gateway of the same cluster that asks for tokens."""
    port, grpc = free_ports(2)
    tokens = cluster.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": "reader-token-0123456789", "role": "read", "prefix": "farm/", "subject": "reader"},
                                             {"token": "writer-token-0123456789", "role": "write", "prefix": "cams/"}, {"token": "admin-token-0123456789", "role": "admin"}]}))
    os.chmod(tokens, 0o600)
    process = Process("guarded", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", "--nodes", ",".join(cluster.addresses.values()),
                                  "--tokens", tokens], cluster.directory / "guarded.log").start()
    try:
        for _ in range(200):
            with contextlib.suppress(OSError):
                socket.create_connection(("127.0.0.1", port), 0.2).close()
                break
            time.sleep(0.05)
        yield port
    finally:
        process.kill()


def recovery():
    with Cluster(nodes=2) as cluster:
        cluster.nodes[2].kill()
        cluster.wait_for(lambda: not cluster.status()["nodes"][0]["peers"][0]["connected"], 20, "node 2 is not missed")
        call(cluster.http_port, "GET", "/v1/cluster", 200)
        call(cluster.http_port, "POST", "/v1/cluster/recover", 200, b'{"keep":[1],"generation":0}', JSON)


def long_targets(port):
    for template, item in DOCUMENT["paths"].items():
        for method in set(item) - {"parameters"}:
            call(port, method.upper(), re.sub(r"\{\w+\}", "1", template) + "?" + "x" * 6200, 414)


def missing():
    provoked = PROVOKED_IN.read_text()
    for template, item in DOCUMENT["paths"].items():
        for method, operation in item.items():
            if method not in ("get", "head", "put", "patch", "delete", "post"):
                continue
            for status in map(int, operation["responses"]):
                known = (operation["operationId"], status)
                if known in seen:
                    continue
                if status not in ELSEWHERE:
                    problems.append(f"{method.upper()} {template}: the documented {status} was not seen")
                elif str(status) not in provoked:
                    problems.append(f"{PROVOKED_IN.name} does not provoke {status}")


def test_undeclared_fields_are_found_at_any_depth():
    status = {"name": "a", "batch": 1, "config": {"any": {"thing": 1}}, "counters": {"cows": 1}, "new": 1, "nodes": [{"events": 1, "newer": 1}]}
    assert list(undeclared(status, [{"$ref": "#/components/schemas/Lambda"}], DOCUMENT)) == [".new", ".nodes[].newer"]
    assert list(undeclared({"deleted": True}, [{"type": "object"}], DOCUMENT)) == [".deleted"]


def test_the_gateway_gives_every_documented_response_and_no_other():
    with Cluster(nodes=1) as cluster:
        for part in (objects, patches, sensors, many, backups, uploads, pools, triggers, holds, removal, reservations, keys, lambdas, graphs, members, service, points, mirrors, inputs, alerts, progress, quotas, long_targets):
            part(cluster.http_port)
        with guarded(cluster) as port:
            refusals(port, cluster.http_port)
            tokens(port, cluster.http_port)
            refused_mirror(cluster.http_port, port)
    recovery()
    missing()
    assert not problems, "\n".join(problems)
