"""What the tests of large objects share."""

import random
import signal

from harness import BUILD, Http, Process, free_ports


MIB = 1 << 20
CHUNK = 4 * MIB
SIZE = 64 * MIB + CHUNK + 12_345


def content(seed, size=SIZE):
    """Bytes whose period is no multiple of a chunk, so that a chunk in the wrong place shows."""
    block = random.Random(seed).randbytes(1_000_003)
    return (block * (size // len(block) + 1))[:size]


def same(found, wanted):
    """For assertions, which would otherwise print both values."""
    return found == wanted


def begin(http, key, **headers):
    answer = http.call("POST", f"/v1/uploads/{key}", **headers)
    assert (answer.status, answer.json["offset"], answer.json["chunk_size"]) == (201, 0, CHUNK), answer.body
    return answer.json["upload"]


def append(http, key, upload, offset, body, **headers):
    return http.call("PATCH", f"/v1/uploads/{key}?upload={upload}&offset={offset}", body, **headers)


def commit(http, key, upload, offset, body=b"", **headers):
    return http.call("PUT", f"/v1/objects/{key}?upload={upload}&offset={offset}", body, **headers)


def stored(cluster):
    """The keys of all records and chunks."""
    return [each["key"] for each in cluster.http().call("GET", "/v1/objects?prefix=_sluice/large&limit=10000").json["objects"]]


class Gateway(Process):
    """A further gateway of a cluster."""

    def __init__(self, cluster, *options, programs=BUILD):
        self.port, self.cluster = free_ports(1)[0], cluster
        self.url = f"http://127.0.0.1:{self.port}"
        super().__init__("gateway", [programs / "sluice-gateway", "--listen", f"127.0.0.1:{self.port}", "--nodes", ",".join(cluster.addresses.values()), *options],
                         cluster.directory / f"gateway-{self.port}.log")

    def http(self):
        return Http(self.port)

    def __enter__(self):
        self.start()
        self.cluster.wait_for(lambda: self.http().call("GET", "/readyz").status == 200, 30, "the gateway is not ready")
        return self

    def __exit__(self, *_):
        self.kill()


def run(cluster, *arguments, **options):
    done = cluster.cli(*arguments, status=None, text=False, **options)
    assert done.returncode == 0, done.stderr
    return done.stdout


def uploads(cluster):
    return {key.rpartition("/")[2] for key in stored(cluster) if "/u/" in key}


def hurry(cluster):
    """Restarts the nodes with a keep time so short that an upload on a busy machine could expire."""
    for node in cluster.nodes.values():
        node.kill(signal.SIGTERM)
        node.command += ["--upload-keep-ms", "1000"]
        node.start()
