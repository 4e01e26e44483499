"""Keeps generated requests from asking for a 5xx response, and lets more of them reach the store."""

import itertools
import os
import re
import urllib.parse

import schemathesis

schemathesis.serializer.alias("application/vnd.sluice.backup", "application/octet-stream")
schemathesis.serializer.alias("application/x-protobuf", "application/octet-stream")
schemathesis.serializer.alias("application/x-ndjson", "text/plain")
numbers = itertools.count()
HEAD_BYTES_MAX = 8000


@schemathesis.hook
def filter_case(context, case):
    """libmicrohttpd itself refuses a request that does not fit its buffer. The gateway's unit tests cover that."""
    parts = (case.path_parameters, case.query, case.headers)
    return sum(len(urllib.parse.urlencode(dict(part or {}), doseq=True, errors="replace")) for part in parts) <= HEAD_BYTES_MAX


@schemathesis.hook
def before_call(context, case, kwargs):
    headers = case.headers or {}
    # A request that allows a few milliseconds rightly gets 504.
    for name in ("Sluice-Timeout", "Sluice-Processing-Timeout"):
        if re.fullmatch(r"[0-9.]{1,5}m?s", str(headers.get(name))):
            headers[name] = "60s"
    # Random conditions and times are nearly always malformed, and would hide all later checks.
    if case.meta.generation.mode.is_positive and next(numbers) % 4 != 0:
        for name in [name for name in headers if name.startswith(("Sluice-", "If-", "Accept-", "Range", "Content-MD5", "Content-Digest"))]:
            del headers[name]
    # The gateway connects to a mirror's URL, so that must be its own.
    if case.path == "/v1/mirrors/{name}" and isinstance(case.body, dict):
        case.body.update({name: os.environ["SLUICE_URL"] for name in ("to", "from") if isinstance(case.body.get(name), str)})
    # A recovery that succeeds restarts the node.
    if case.path == "/v1/cluster/recover" and isinstance(case.body, dict) and case.body.get("generation") == 0:
        case.body["generation"] += 1
