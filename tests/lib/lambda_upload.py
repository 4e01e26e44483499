"""Uploads lambdas over HTTP."""

import json
import uuid

from waiting import wait_for


def lambda_form(code, filename, manifest):
    """The body and the content type of an upload, as `curl -F` sends it. `code` is text or bytes."""
    boundary = uuid.uuid4().hex
    parts = {'name="file"' + (f'; filename="{filename}"' if filename else ""): code.encode() if isinstance(code, str) else code,
             'name="manifest"': json.dumps(manifest).encode()}
    body = b"".join(f"--{boundary}\r\nContent-Disposition: form-data; {head}\r\n\r\n".encode() + data + b"\r\n" for head, data in parts.items())
    return body + f"--{boundary}--\r\n".encode(), f"multipart/form-data; boundary={boundary}"


def upload_lambda(cluster, name, code, suffix=None, **manifest):
    """Returns the response, whatever its status. Without a suffix, text is Python and bytes are a shared object."""
    suffix = suffix or ("py" if isinstance(code, str) else "so")
    body, content_type = lambda_form(code, f"{name}.{suffix}", {"name": name, **manifest})
    return cluster.http(90).call("POST", "/v1/lambdas", body, Content_Type=content_type, Sluice_Timeout="30s")


def lambda_status(cluster, name):
    return cluster.http().call("GET", f"/v1/lambdas/{name}").json


def install_lambda(cluster, name, code, suffix=None, **manifest):
    """Uploads a lambda, waits until it is active unless the manifest disables it, and returns its version."""
    response = upload_lambda(cluster, name, code, suffix, **manifest)
    assert response.status == 201, (response.status, response.body)
    if manifest.get("enabled", True):
        wait_for(lambda: lambda_status(cluster, name)["state"] == "active", 60, f"{name} is not active", show=lambda: lambda_status(cluster, name))
    return int(response.json["version"])
