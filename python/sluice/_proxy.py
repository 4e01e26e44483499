"""What stands between a client and a gateway: forward proxies, reverse proxies and captive portals."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import http.client
import ipaddress
import urllib.parse
import urllib.request
import warnings

# The rules of core/base/http_client.c.
_GATEWAY_TYPES = ("application/json", "application/x-ndjson", "application/vnd.sluice.columns", "application/vnd.sluice.backup", "multipart/mixed", "text/event-stream")
_PROXY_REFUSALS = (400, 401, 403, 408, 413, 414, 429, 431)


@dataclasses.dataclass(frozen=True)
class Proxy:
    address: str
    headers: dict[str, str] = dataclasses.field(repr=False)


def _is_direct(gateway: urllib.parse.SplitResult, exceptions: str) -> bool:
    """Like the CLI, it never sends loopback through a proxy, and takes networks such as 10.0.0.0/8 in no_proxy."""
    for network in ("127.0.0.0/8", "::1", *exceptions.split(",")):
        with contextlib.suppress(ValueError):
            if ipaddress.ip_address(gateway.hostname or "") in ipaddress.ip_network(network.strip(), strict=False):
                return True
    return gateway.hostname == "localhost" or bool(urllib.request.proxy_bypass(gateway.netloc))


def for_gateway(gateway: urllib.parse.SplitResult) -> Proxy | None:
    """The forward proxy that the environment names."""
    settings = urllib.request.getproxies()
    url = settings.get(gateway.scheme, "").strip()
    if not url or _is_direct(gateway, settings.get("no", "")):
        return None
    proxy = urllib.parse.urlsplit(url if "://" in url else "http://" + url)
    if proxy.scheme != "http" or not proxy.hostname:
        warnings.warn(f"connecting directly, because {gateway.scheme}_proxy does not look like http://HOST:PORT; "
                      f"if that is right, add {gateway.hostname} to no_proxy", RuntimeWarning, stacklevel=1)
        return None
    credentials = base64.b64encode(urllib.parse.unquote_to_bytes(f"{proxy.username}:{proxy.password or ''}")).decode()
    host = f"[{proxy.hostname}]" if ":" in proxy.hostname else proxy.hostname
    return Proxy(f"{host}:{proxy.port or 80}", {"Proxy-Authorization": f"Basic {credentials}"} if proxy.username else {})


def is_from_stranger(path: str, response: http.client.HTTPResponse) -> bool:
    """Whether the status says nothing about the store, as that of a captive portal's page or a proxy's own 404."""
    if "Sluice-Time" in response.headers or response.status in _PROXY_REFUSALS or response.status >= 500:
        return False
    kind = response.headers.get_content_type()
    if response.status >= 400:
        return kind != "application/problem+json"
    return response.status >= 300 or path.startswith("/v1/objects/") or kind not in _GATEWAY_TYPES


def is_unmarked(response: http.client.HTTPResponse) -> bool:
    """Whether it is a successful JSON response without a gateway's headers, as from a portal."""
    headers = response.headers
    return response.status < 300 and "Sluice-Time" not in headers and "Sluice-Gateway" not in headers and headers.get_content_type() == "application/json"
