"""Clients continue an upload at the stored offset, and abort one that cannot succeed."""

import pytest
from harness import Cluster
from large_kit import MIB, content, same
from relay import Relay

import sluice
from sluice_cli import run_cli

pytestmark = pytest.mark.deep
VALUE = content(1)


class FirstPartBreaks(Relay):
    """A request at offset 0 never gets to its end, so repeating it does not help."""

    def filters(self):
        left = None

        def request(data):
            nonlocal left
            if b"&offset=0 " in data[:200]:
                left = 14 * MIB
            if left is not None:
                left -= len(data)
            return data, left is None or left > 0

        return request, self.response


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        assert started.http().put("first", VALUE).status == 201
        (started.directory / "value").write_bytes(VALUE)
        yield started


@pytest.mark.parametrize("client", ["put", "cp", "python"])
def test_a_part_continues_at_the_stored_offset(cluster, client):
    path = cluster.directory / "value"
    with FirstPartBreaks(cluster.url) as relay:
        if client == "python":
            with sluice.Client(relay.url, timeout=3) as store:
                store.put(client, path)
        else:
            run_cli(client, *([path, "sluice://cp"] if client == "cp" else ["put", path]), "--timeout", 3, url=relay.url)
    assert same(cluster.http().get(client).body, VALUE)


def test_put_aborts_the_upload_of_a_file_that_shrinks(cluster, tmp_path):
    path = tmp_path / "value"
    path.write_bytes(VALUE)

    class Truncating(Relay):
        def response(self, data):
            path.write_bytes(b"")
            return data, True

    with Truncating(cluster.url) as relay:
        assert "changed its size" in run_cli("put", "shrunk", path, "--timeout", 30, url=relay.url, status=1).stderr
    method, target, _ = relay.requests[-1].split()
    assert (method, cluster.http().call("GET", target).status) == ("DELETE", 404)
