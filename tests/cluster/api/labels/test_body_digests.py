"""Content-MD5 and Content-Digest are checked, and a body that differs writes nothing."""

import base64
import hashlib
import json
import socket

import pytest
from harness import BUILD
from labels_kit import APPEND, ok, refused
from lambda_upload import lambda_form

CHUNK = 4 << 20


def digest(algorithm, body):
    return base64.b64encode(hashlib.new(algorithm.replace("-", ""), body).digest()).decode()


def field(algorithm, body):
    return {"Content_MD5": digest("md5", body)} if algorithm == "md5" else {"Content_Digest": f"{algorithm}=:{digest(algorithm, body)}:"}


def chunked(store, key, body, headers, trailers):
    """The status and the body of the response."""
    with socket.create_connection(("127.0.0.1", store.http_port), timeout=60) as link:
        link.sendall(f"PUT /v1/objects/{key} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n{headers}\r\n"
                     f"{len(body):x}\r\n".encode() + body + f"\r\n0\r\n{trailers}\r\n".encode())
        response = link.makefile("rb").read()
    return int(response.split()[1]), response.partition(b"\r\n\r\n")[2].decode()


@pytest.mark.parametrize("algorithm", ["md5", "sha-256", "sha-512"])
def test_a_mismatch_names_both_digests_and_writes_nothing(http, prefix, algorithm):
    for body in b"", b"moo", bytes(300_000):
        answer = http.put(prefix, body, **field(algorithm, b"other"))
        refused(answer, 400, f"{algorithm} is {digest(algorithm, b'other')}, but it is {digest(algorithm, body)}")
        ok(http.put(prefix, body, **field(algorithm, body)))
    assert http.get(prefix).headers["Sluice-Version"] == "3"


def test_every_kind_of_body_is_checked(http, prefix):
    ok(http.put(prefix, b"a"))
    form, form_type = lambda_form((BUILD / "lambdas/hello.so").read_bytes(), f"{prefix}.so", {"name": prefix})
    batch = json.dumps({"operations": [{"op": "put", "key": prefix, "data": ""}]}).encode()
    for method, path, body, kind in (("PATCH", f"objects/{prefix}", b"b", APPEND), ("POST", "batch", batch, "application/json"),
                                     ("PUT", f"pools/p{prefix}", b'{"shards":1}', "application/json"),
                                     ("POST", "lambdas", form, form_type)):
        refused(http.call(method, f"/v1/{path}", body, Content_Type=kind, **field("sha-256", body + b" ")), 400, "nothing was written")
        assert path in ("batch", f"objects/{prefix}") or http.call("GET", f"/v1/{path}" + (f"/{prefix}" if method == "POST" else "")).status == 404
        ok(http.call(method, f"/v1/{path}", body, Content_Type=kind, Sluice_Timeout="30s", **field("sha-256", body)))
    assert http.get(prefix).headers["Sluice-Version"] == "3"
    ok(http.call("DELETE", f"/v1/lambdas/{prefix}"))


def test_the_fields_are_read_as_their_standards_say(http, prefix):
    body = b'{"hello": "world"}\n'
    good, wrong = "RK/0qy18MlBSVnWgjwz6lZEWjP/lF5HF9bvEF8FabDg=", digest("sha-512", b"")
    for value in f"sha-256=:{good}:", f"crc32c=:AAAAAA==: ,\tSHA-256=:{good.rstrip('=')}:;note=\"a, b\"", "future=:AAAA:", "":
        ok(http.put(prefix, body, Content_Digest=value))
    for value, why in ((f"sha-256=:{good}:, sha-512=:{wrong}:", "sha-512 is"), (f"sha-256={good}", "with the colons"), (f"sha-256=:{good}:,", "malformed"),
                       (f"sha-256=:{hashlib.sha256(body).hexdigest()}:", "not in hexadecimal"), (f"sha-512=:{good}:", "64 bytes"),
                       (f"sha-256=:{good}:, sha-256=:{digest('sha-256', b'')}:", "two different")):
        refused(http.put(prefix, body, Content_Digest=value), 400, why)
    refused(http.put(prefix, body, Content_Digest=f"sha-256=:{good}:", content_digest=f"sha-512=:{wrong}:"), 400, "sha-512 is")
    refused(http.put(prefix, body, Content_Digest=f"sha-256=:{good}:", **field("md5", b"")), 400, "Content-MD5 says")
    refused(http.put(prefix, body, Content_MD5=hashlib.md5(body).hexdigest()), 400, "not in hexadecimal")
    assert http.get(prefix).headers["Sluice-Version"] == "4"


@pytest.mark.parametrize("announced", ["Trailer: Content-Digest\r\n", ""])
def test_a_digest_can_be_a_trailer(store, prefix, announced):
    trailer = f"Content-Digest: sha-512=:{digest('sha-512', b'moo')}:\r\n"
    status, text = chunked(store, prefix, b"muh", announced, trailer)
    assert status == 400 and digest("sha-512", b"muh") in text
    assert chunked(store, prefix, b"moo", announced, trailer)[0] == 201


def test_a_part_that_differs_can_be_sent_again(http, prefix):
    upload = ok(http.call("POST", f"/v1/uploads/{prefix}")).json["upload"]
    part, route = b"p" * CHUNK, f"{prefix}?upload={upload}"
    refused(http.call("PATCH", f"/v1/uploads/{route}&offset=0", b"q" * (4 * CHUNK), **field("md5", part)), 400, "nothing was written")
    assert ok(http.call("GET", f"/v1/uploads/{route}")).json["offset"] == 0
    assert ok(http.call("PATCH", f"/v1/uploads/{route}&offset=0", part, **field("md5", part))).json["offset"] == CHUNK
    refused(http.put(f"{route}&offset={CHUNK}", b"and", **field("sha-256", b"end")), 400, "nothing was written")
    ok(http.put(f"{route}&offset={CHUNK}", b"end", Sluice_Labels="cow=2716", **field("sha-256", b"end")))
    found = ok(http.get(prefix))
    assert found.body == part + b"end" and found.headers["Sluice-Labels"] == "cow=2716"


@pytest.mark.deep
def test_large_bodies_are_checked_as_they_stream(store, http, prefix):
    body = bytes(18 * CHUNK)
    refused(http.put(prefix, body, **field("sha-256", b"")), 400, digest("sha-256", body))
    status, text = chunked(store, prefix, body, "", f"Content-MD5: {digest('md5', body)}\r\n")
    assert status == 400 and "Trailer: Content-MD5" in text
    upload = ok(http.call("POST", f"/v1/uploads/{prefix}")).json["upload"]
    refused(http.call("PATCH", f"/v1/uploads/{prefix}?upload={upload}&offset=0", body, **field("md5", b"")), 400, "start a new upload")
    store.wait_for(lambda: http.call("GET", f"/v1/uploads/{prefix}?upload={upload}").status == 404, 30, "the upload is not aborted")
    assert http.get(prefix).status == 404
    assert chunked(store, prefix, body, "Trailer: Content-MD5\r\n", f"Content-MD5: {digest('md5', body)}\r\n")[0] == 201
    upload = ok(http.call("POST", f"/v1/uploads/{prefix}")).json["upload"]
    ok(http.call("PATCH", f"/v1/uploads/{prefix}?upload={upload}&offset=0", body, **field("md5", body)))
    assert ok(http.put(f"{prefix}?upload={upload}&offset={len(body)}", b"")).json["size"] == len(body)


@pytest.mark.parametrize("algorithm", ["sha256", "SHA512"])
def test_an_algorithm_without_its_hyphen_is_checked_too(http, prefix, algorithm):
    refused(http.put(prefix, b"moo", **field(algorithm, b"other")), 400, "nothing was written")
    assert ok(http.put(prefix, b"moo", **field(algorithm, b"moo"))).json["version"] == 1
