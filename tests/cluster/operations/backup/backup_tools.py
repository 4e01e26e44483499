"""Shared by the backup tests: one-node stores, and the CLI pointed at them."""

import json
import struct

import pytest
from harness import BUILD, Empty

# Only the backups of these have the work in progress of lambdas. Neither needs an option for it.
WRITERS = ["image", pytest.param("0.7.0", marks=pytest.mark.deep)]


class Store(Empty):
    """An empty store of one node by default, made of the programs in `build`."""

    def __init__(self, build=BUILD, options=(), nodes=1):
        super().__init__(nodes=nodes, sluiced_options=options)
        self.use(build)
        self.client = self.http()

    def stop(self):
        for process in self.gateway, *self.nodes.values():
            process.kill()

    def run(self, *arguments, data=None, token=""):
        return self.cli(*arguments, input=data, env={"SLUICE_TOKEN": token}, status=None, text=False)

    def works(self, *arguments, **options):
        done = self.run(*arguments, **options)
        assert done.returncode == 0, (arguments, done.stderr.decode())
        return done.stdout

    def fails(self, *arguments, **options):
        done = self.run(*arguments, **options)
        assert done.returncode in (1, 3), (arguments, done.returncode, done.stderr.decode())
        return done.stderr.decode()

    def backup(self, *arguments):
        return json.loads(self.works("backup", "--json", *arguments))

    def put(self, key, value):
        answer = self.client.put(key, value.encode())
        assert answer.status in (200, 201), answer.body
        return answer.json

    def put_pool(self, prefix, **policy):
        path = "/v1/pools/" + (prefix or "%2F")
        return self.client.call("PUT", path, json.dumps(policy), Content_Type="application/json")

    def pools(self):
        listed = self.client.call("GET", "/v1/pools").json["pools"]
        return {pool["prefix"]: pool for pool in listed if pool["state"] == "live"}

    def objects(self):
        return self.client.call("GET", "/v1/objects?limit=10000").json["objects"]

    def contents(self):
        return {each["key"]: self.client.get(each["key"]).body.decode() for each in self.objects()}


def writer_build(request, writer):
    """The programs of one of WRITERS."""
    return request.getfixturevalue("released_7") if writer == "0.7.0" else BUILD


def blocks(stream):
    """The (kind, whole block) pairs of a backup stream."""
    while stream:
        (kind,), (size,) = struct.unpack_from("<H", stream, 6), struct.unpack_from("<I", stream, 32)
        yield kind, stream[: 64 + size]
        stream = stream[64 + size :]


def stream_of(folder):
    return b"".join(path.read_bytes() for path in sorted(folder.glob("*.sluice")))
