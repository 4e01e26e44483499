#!/usr/bin/python3
"""Records 16 cameras on three nodes, adds three more, and compares the fullest node with the mean. All options have
their defaults. The nodes share this host's file system, so they count as equal disks."""

import argparse
import os
import pathlib
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from growth import add_node, wait_for_rest
from harness import Cluster

CAMERAS = 16
FRAME_BYTES = 500_000
MEGABYTES = 80


def stored_bytes(megabytes: int) -> list[int]:
    """The allocated bytes of each node's store. The write-ahead log is left out: it would make all nodes look alike."""
    with Cluster(nodes=3, fabric="tcp") as cluster:
        cluster.cli("pool", "put", "cams")
        http = cluster.http()
        for frame in range(megabytes * 10**6 // FRAME_BYTES * CAMERAS):
            response = http.put(f"cams/cam{frame % CAMERAS + 1}", os.urandom(FRAME_BYTES), Sluice_Timeout="20s")
            assert response.status in (200, 201), response.body
        for _ in range(3):
            add_node(cluster)
        wait_for_rest(cluster, 30)
        cluster.stop()
        return [sum(path.stat().st_blocks * 512 for path in (cluster.directory / f"node{node}/store").iterdir()) for node in cluster.nodes]


def ratio(sizes: list[int]) -> float:
    return max(sizes) * len(sizes) / sum(sizes)


def fullest_against_mean(megabytes: int = MEGABYTES) -> float:
    return ratio(stored_bytes(megabytes))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=MEGABYTES, help="for each camera (default: %(default)s)")
    found = stored_bytes(parser.parse_args().megabytes)
    print(f"The fullest disk has {ratio(found):.2f} times the mean. MB on each node:", *(size // 10**6 for size in found))
