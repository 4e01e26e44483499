#!/usr/bin/env python3
"""Compares a node's peak resident memory with the formula of docs/operations/memory.md, under load that fills every budget.

    SLUICE_BUILD=build tests/bench/memory.py [--cache-mib N] [--volatile-mib N] [--value-bytes N ...]

Exit status 1: a peak differs from the formula by more than 20%.
"""

import argparse
import json
import pathlib
import subprocess
import sys
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import BUILD, Cluster
from sizing import formula, peak_bytes

MIB = 1 << 20
VOLATILE_SHARDS = 32
TOLERANCE = 0.2


def load(cluster: Cluster, kind: str, prefix: str, value_bytes: int, keys: int) -> None:
    depth = max(4, min(256, 4 * MIB // value_bytes))
    subprocess.run([BUILD / "tests/bench/core_load", kind, str(depth), "3", f"{value_bytes}/{keys}", prefix, *cluster.addresses.values()],
                   check=False, capture_output=True)  # refused puts and gets of absent keys are expected


def figure(cluster: Cluster, name: str) -> int:
    return int(cluster.status()["nodes"][0]["figures"][name])


def measure(cache: int, volatile: int, value_bytes: int) -> float:
    with Cluster(nodes=1, sluiced_options=("--cache-bytes", cache, "--volatile-bytes", volatile)) as cluster:
        policy = json.dumps({"kind": "volatile", "shards": VOLATILE_SHARDS})
        cluster.http().call("PUT", "/v1/pools/v", policy, Content_Type="application/json")
        idle, batch = peak_bytes(cluster), 0
        while figure(cluster, "volatile_bytes") < 0.97 * volatile:
            batch += 1
            load(cluster, "put", f"v/{batch}/", value_bytes, 10**7)
        filled, start = peak_bytes(cluster), figure(cluster, "writes")
        keys = 4 * cache // (value_bytes + 1000)
        while figure(cluster, "writes") - start < keys:
            batch += 1
            load(cluster, "put", f"p/{batch}/", value_bytes, keys)
            load(cluster, "get", f"p/{batch}/", value_bytes, keys)
        expected = formula(cache, volatile, len(cluster.status()["shards"]), clients=2)
        peak = peak_bytes(cluster)
        print(f"{value_bytes:>11} {idle / MIB:>8.0f} {filled / MIB:>17.0f} {peak / MIB:>8.0f} {expected / MIB:>11.0f} {peak / expected:>6.2f}", flush=True)
        return peak / expected


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cache-mib", type=int, default=64)
    parser.add_argument("--volatile-mib", type=int, default=256)
    parser.add_argument("--value-bytes", type=int, nargs="+", default=[100, 4000, 300_000])
    options = parser.parse_args()
    print("value bytes idle MiB volatile full MiB peak MiB formula MiB  ratio")
    ratios = [measure(options.cache_mib * MIB, options.volatile_mib * MIB, size) for size in options.value_bytes]
    return int(any(abs(ratio - 1) > TOLERANCE for ratio in ratios))


if __name__ == "__main__":
    sys.exit(main())
