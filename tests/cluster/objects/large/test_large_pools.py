"""Copies between pools whose chunks lie on different nodes, and pools that another gateway has only just created."""

import concurrent.futures
import contextlib
import http.client
import signal
import socket
import time

import pytest
from harness import Cluster
from large_kit import Gateway, content, hurry, run, same, stored

from designated_kit import Designated
from mount_proxy import HOLD, PASS, Proxy

import sluice
from sluice_cli import run_cli

pytestmark = pytest.mark.deep
VALUE = content(1)


@pytest.mark.long
def test_a_copy_to_a_pool_with_another_selector_gets_chunks_on_its_nodes() -> None:
    with Designated("disk=a", "disk=b", "disk=none") as cluster:
        client = cluster.http()
        for name in "ab":
            assert cluster.put_pool(name, selector=f"disk={name}", replicas=1, shards=1).status == 200
        run(cluster, "put", "a/x", "--timeout", 30, input=VALUE)
        run(cluster, "patch", "a/x", "--append", "--timeout", 30, input=b"tail")
        before = {key.rsplit("/", 2)[0] for key in stored(cluster) if "/u/" in key}
        assert client.call("PUT", "/v1/objects/b/x?copy=a/x", Sluice_Timeout="30s").status == 201
        (further,) = {key.rsplit("/", 2)[0] for key in stored(cluster) if "/u/" in key} - before
        assert cluster.holders(further) == {2}
        assert client.call("POST", "/v1/purge/a/x").status == 200
        hurry(cluster)

        def only_the_copy_is_left() -> bool:
            with contextlib.suppress(KeyError):  # the nodes are starting
                return all(key.startswith(further) for key in stored(cluster))
            return False

        cluster.wait_for(only_the_copy_is_left, 60, "the source's chunks are left")
        assert same(run(cluster, "get", "b/x", "--timeout", 30), VALUE + b"tail")


def test_clients_wait_beyond_their_timeout_only_for_the_copy_of_a_large_object() -> None:
    with Cluster(nodes=1) as cluster, contextlib.closing(Proxy(cluster.http_port)) as proxy, concurrent.futures.ThreadPoolExecutor(5) as threads:
        assert [cluster.http().put("large", VALUE).status, cluster.http().put("small", b"x").status] == [201, 201]
        url, held = f"http://127.0.0.1:{proxy.port}", []

        def rule(_: str, target: str) -> str:
            if "copy=" not in target:
                return PASS
            held.append(target)
            return HOLD

        proxy.rule = rule
        client = sluice.Client(url, timeout=3)
        large = [threads.submit(client.copy, "large", "by-key"), threads.submit(client.copy, client.head("large"), "by-object"),
                 threads.submit(lambda: run_cli("cp", "sluice://large", "sluice://by-cp", "--timeout", 3, url=url))]
        cluster.wait_for(lambda: len(held) >= 3, 30, "the copies do not start")
        small = threads.submit(run_cli, "cp", "sluice://small", "sluice://lost", "--timeout", 3, url=url, status=None)
        with pytest.raises(sluice.OutcomeUnknown):
            client.copy("small", "lost")
        assert small.result().returncode != 0
        time.sleep(1)  # libcurl looks at the clock once a second
        proxy.released.set()
        for each in large:
            each.result()
        assert [client.head(key).size for key in ("by-key", "by-object", "by-cp")] == [len(VALUE)] * 3


def test_the_copy_of_a_large_object_ends_when_the_gateway_stops_responding() -> None:
    with Cluster(nodes=1) as cluster, contextlib.closing(Proxy(cluster.http_port)) as proxy:
        assert cluster.http().put("large", VALUE).status == 201
        held = []

        def rule(method: str, target: str) -> str:
            if not held and "copy=" not in target:
                return PASS
            held.append(method)
            return HOLD

        proxy.rule = rule
        assert run_cli("cp", "sluice://large", "sluice://copy", "--timeout", 1, url=f"http://127.0.0.1:{proxy.port}", status=None, text=False).returncode != 0
        assert held == ["PUT", "HEAD"]


def test_a_gateway_with_an_old_map_finds_what_a_new_pool_holds() -> None:
    with Cluster(nodes=1) as cluster, Gateway(cluster) as late:
        for number in range(20):
            paths = [f"/v1/objects/p{number}/key", f"/v1/history/p{number}/key", f"/v1/objects?prefix=p{number}", f"/v1/history?prefix=p{number}"]
            connections = [http.client.HTTPConnection("127.0.0.1", late.port, timeout=30) for _ in paths]
            for connection in connections:
                connection.request("GET", "/readyz")
                connection.getresponse().read()
            busy = socket.create_connection(("127.0.0.1", late.port))  # an idle gateway would read the new map first
            busy.sendall(b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n" * 1000)
            busy.recv(1)
            late.kill(signal.SIGSTOP)
            assert cluster.http().call("PUT", f"/v1/pools/p{number}", '{"shards": 1}').status == 200
            assert cluster.http().put(f"p{number}/key", b"/key").status == 201
            for connection, path in zip(connections, paths, strict=True):
                connection.request("GET", path)
            late.kill(signal.SIGCONT)
            for connection, path in zip(connections, paths, strict=True):
                with contextlib.closing(connection):
                    response = connection.getresponse()
                    assert (path, response.status, b"/key" in response.read()) == (path, 200, True)
            busy.close()
