"""A cluster on a slow disk, whose syncs can be counted."""

import base64
import json
import re
import time

from harness import Cluster, Http, free_ports
from slow_disk import slow_disk


class Counted(Cluster):
    """Its nodes have two workers each. `disk` delays their syncs."""

    def __init__(self, nodes: int = 1, options: tuple = ()) -> None:
        super().__init__(nodes=nodes, fabric="tcp" if nodes > 1 else "shm", sluiced_options=("--lambda-workers", 2, *options))
        self.disk = slow_disk(self)
        self.metrics_ports = free_ports(nodes)
        for node, port in zip(self.nodes.values(), self.metrics_ports, strict=True):
            node.command += ["--health", f"127.0.0.1:{port}"]

    def stop(self) -> None:
        self.disk.set(0)
        super().stop()

    def syncs(self) -> float:
        """The writes to the write-ahead log so far, as the mean of the nodes."""
        time.sleep(0.6)  # until the nodes have published their figures again
        pages = [Http(port).call("GET", "/metrics").body.decode() for port in self.metrics_ports]
        counts = [int(count) for page in pages for count in re.findall(r"^sluiced_fsync_seconds_count\S* (\d+)", page, re.M)]
        assert len(counts) == len(pages), pages
        return sum(counts) / len(counts)

    def bulk(self, keys: list[str], value: bytes = b"21.5") -> None:
        data = base64.b64encode(value).decode()
        body = "".join(json.dumps({"key": key, "data": data}) + "\n" for key in keys)
        response = self.http(120).call("POST", "/v1/bulk", body, Content_Type="application/x-ndjson")
        assert response.status == 200, response.body

    def written(self, prefix: str) -> int:
        """The versions below the prefix, which has at most 1,000 keys."""
        return sum(int(each["version"]) for each in self.http().call("GET", f"/v1/objects?prefix={prefix}&limit=1000").json["objects"])
