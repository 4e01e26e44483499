#!/usr/bin/python3
"""Camera frames at 30 fps through three stages: Sluice beside dora-rs and Redis Streams.

The figure is a frame's age in milliseconds when it enters the third stage. The first two stages hand the frame on
("forward") or write a changed copy ("change"). Each round runs every system once; the table shows the medians of the
rounds, and of the ratios within each round. Sluice receives its frames over HTTP, except in the setup
"libsluice". Redis runs only the pipeline that hands frames on.

dora-rs is skipped unless `dora` is on PATH or in the virtual environment that $SLUICE_DORA names.
"""

import argparse
import contextlib
import http.client
import importlib.util
import json
import os
import pathlib
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import tempfile
from site import addsitedir

HERE = pathlib.Path(__file__).resolve().parent
addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from frame import FPS, camera
from harness import BUILD, ROOT, Cluster, Http, Process, free_ports
from procfs import children_of
from sluice_cli import run_cli

SIZES = {"100K": 100_000, "1M": 1_000_000, "6.2M": 1920 * 1080 * 3}
PIPELINES = ("python-inprocess", "python-process", "c-inprocess", "c-process")
# Nodes, fabric and kind of pool; no nodes: `sluice up`, whose node and gateway share a process.
SETUPS = {
    "up": (0, "shm", "volatile"),
    "gateway": (1, "shm", "volatile"),
    "libsluice": (1, "shm", "volatile"),  # the camera and the last stage are a libsluice client
    "three-shm": (3, "shm", "volatile"),
    "three-tcp": (3, "tcp", "volatile"),
    "persistent": (0, "shm", "persistent"),
    "three-persistent": (3, "tcp", "persistent"),
}
DORA_RATIO_MAX = {"forward": 1.0, "change": 1.5}
REDIS_RATIO_MAX = 0.5
TAIL_RATIO_MAX = 3


class Skipped(Exception):
    """A peer cannot run on this machine."""


def stages(work):
    return [(f"frames/{number}", f"frames/{number + 1}", work if number < 2 else "record") for number in range(3)]


# --- Sluice ---


@contextlib.contextmanager
def store(setup, folder):
    """Yields the store's HTTP port, the addresses of its nodes and the IDs of its processes."""
    nodes, fabric, _ = SETUPS[setup]
    if nodes > 0:
        with Cluster(nodes=nodes, fabric=fabric, directory=folder) as cluster:
            # Otherwise the pool's leader could move during the run.
            cluster.wait_for(lambda: all(node["reachable"] for node in cluster.status()["nodes"]), 30, "a node is missing")
            yield cluster.http_port, ",".join(cluster.addresses.values()), [each.child.pid for each in (*cluster.nodes.values(), cluster.gateway)]
        return
    port, grpc = free_ports(2)
    command = [BUILD / "sluice", "up", "--data", folder / "data", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}"]
    process = Process("up", command, folder / "up.log").start()
    try:
        Cluster.wait_for(lambda: Http(port).put("_ready", b"1").status < 300, 20, "the store takes no writes")
        yield port, None, [process.child.pid]
    finally:
        process.kill(signal.SIGTERM)


def stage_file(language, folder):
    if language == "python":
        file = folder / "stage.py"
        file.write_text((HERE / "frame.py").read_text() + (HERE / "stage.py").read_text())
        return file
    file = folder / "stage.so"
    subprocess.run(["cc", "-O3", "-march=native", "-shared", "-fPIC", f"-I{ROOT}", "-o", file, HERE / "stage.c"], check=True)
    return file


def memory_mib(pids):
    """The proportional set size of these processes and their children."""
    children = [child for pid in pids for child in children_of(pid)]
    total = 0
    for pid in [*pids, *children]:
        with contextlib.suppress(OSError):
            total += sum(int(line.split()[1]) for line in pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines() if line.startswith("Pss:"))
    return total / 1024


def run_sluice(name, work, size, count, folder, memory_every_s):
    setup, language, isolation = name.rsplit("-", 2)
    with store(setup, folder) as (port, addresses, pids):
        client = Http(port)
        policy = {"kind": SETUPS[setup][2], "shards": 1, "retention": {"count": 30}}
        assert client.call("PUT", "/v1/pools/frames", json.dumps(policy), Content_Type="application/json").status < 300
        file = stage_file(language, folder)
        for number, config in enumerate(stages(work)):
            run_cli("lambda", "put", file, "--name", f"stage{number}", "--isolation", isolation, "--config", json.dumps({"stage": config}), "--timeout", "60", url=f"http://127.0.0.1:{port}")
        Cluster.wait_for(lambda: all(each["state"] == "active" for each in client.call("GET", "/v1/lambdas").json["lambdas"]), 20, "no stages")
        # A move of the leader restarts the last stage, which loses its samples.
        Cluster.wait_for(lambda: all(each["leader"] == each["replicas"][0]["node"] for each in client.call("GET", "/v1/cluster").json["shards"]), 30, "leaders keep moving")
        if setup == "libsluice":
            return subprocess.run([BUILD / "tests/bench/frame_client", addresses, str(size), str(count)], stdout=subprocess.PIPE, check=True).stdout
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        for number, frame in enumerate(camera(size, count)):
            connection.request("PUT", "/v1/objects/frames/0", frame, {"Content-Type": "application/octet-stream"})
            response = connection.getresponse()
            if response.status >= 300:
                raise SystemExit(f"{name}: frame {number}: {response.status} {response.read()!r}")
            response.read()
            if memory_every_s and (number + 1) % (memory_every_s * FPS) == 0:
                print(f"  after {(number + 1) // FPS} s: {memory_mib(pids):.0f} MiB", flush=True)
        client = Http(port)
        return Cluster.wait_for(lambda: answer.body if (answer := client.get("frames/3")).status == 200 else None, 60, "the last frame does not reach the third stage", ignore=())


# --- Peers ---


def run_dora(work, size, count, folder):
    path = os.pathsep.join([*([os.environ["SLUICE_DORA"] + "/bin"] if "SLUICE_DORA" in os.environ else []), os.environ["PATH"]])
    if shutil.which("dora", path=path) is None:
        raise Skipped("dora-rs is not installed: pip install dora-rs dora-rs-cli, and set SLUICE_DORA to that environment")
    # dora-rs may look for peers, so it gets a network of its own.
    isolated = ["unshare", "-n"] if os.geteuid() == 0 else ["unshare", "-rn"]
    if subprocess.run([*isolated, "ip", "link", "set", "lo", "up"], capture_output=True, check=False).returncode != 0:
        raise Skipped("dora-rs needs a network namespace, which this machine refuses")
    # With its default pool, 6 MB frames take eight times as long.
    common = {"DORA_NODE_SHM_POOL_SIZE": str(128 << 20), "SIZE": str(size), "COUNT": str(count), "RESULT": str(folder / "result")}
    nodes = []
    for number, each in enumerate(["camera", work, work, "record"]):
        node = {"id": f"node{number}", "path": str(HERE / "dora_node.py"), "env": {**common, "WORK": each}, "outputs": ["frame"]}
        nodes.append(node | ({"inputs": {"frame": f"node{number - 1}/frame"}} if number > 0 else {}))
    (folder / "flow.yml").write_text(json.dumps({"nodes": nodes}))
    environment = {**os.environ, **common, "PATH": path, "HOME": str(folder), "PYTHONDONTWRITEBYTECODE": "1"}
    command = [*isolated, "sh", "-c", "ip link set lo up && exec dora run flow.yml"]
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=count / FPS + 120, check=False)
    if not (folder / "result").exists():
        raise SystemExit(f"dora-rs gave no result:\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return (folder / "result").read_bytes()


def run_redis(work, size, count, folder):
    if shutil.which("redis-server") is None or not all(importlib.util.find_spec(name) for name in ("redis", "hiredis")):
        raise Skipped("Redis is not installed: redis-server, python3-redis and python3-hiredis")
    redis = importlib.import_module("redis")
    [port] = free_ports(1)
    server = Process("redis", ["redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", folder], folder / "redis.log")
    with contextlib.ExitStack() as stack:
        stack.callback(server.start().kill)
        Cluster.wait_for(lambda: b"Ready to accept" in server.log.read_bytes(), 20, "no Redis")
        for config in stages(work):
            worker = stack.enter_context(subprocess.Popen([sys.executable, "-B", HERE / "redis_worker.py", str(port), *config], stdout=subprocess.PIPE))
            stack.callback(worker.kill)
            worker.stdout.readline()
        client = redis.Redis(port=port)
        for frame in camera(size, count):
            client.xadd("frames/0", {"frame": memoryview(frame)}, maxlen=30, approximate=False)
        return Cluster.wait_for(lambda: client.get("frames/3"), 60, "the last frame does not reach the third stage", ignore=())


# --- Figures ---


def measure(name, work, size, options):
    """The p50 and p99 in milliseconds, and the number of frames that never reached the third stage."""
    warm = int(options.warm_up * FPS)
    count = warm + int(options.seconds * FPS)
    with tempfile.TemporaryDirectory(prefix="frames-", dir=options.disk) as temporary:
        folder = pathlib.Path(temporary).resolve()
        if name in ("dora", "redis"):
            result = (run_dora if name == "dora" else run_redis)(work, size, count, folder)
        else:
            result = run_sluice(name, work, size, count, folder, options.memory)
    ages = [age / 1e6 for (age,) in struct.iter_unpack("<Q", result)]
    kept = sorted(ages[warm - count :])
    return {"p50": statistics.median(kept), "p99": kept[int(0.99 * (len(kept) - 1))], "lost": count - len(ages)}


def ratio(rounds, above, below, limit):
    """`above` and `below` are pairs of a system and a figure. A limit of None is not checked."""
    if below[0] not in rounds[0]:
        return "-"
    value = statistics.median(each[above[0]][above[1]] / each[below[0]][below[1]] for each in rounds)
    return f"{value:.2f}" + ("!" if limit is not None and value > limit else " ")


def report(work, size_name, rounds):
    for name in rounds[0]:
        p50, p99 = (statistics.median(each[name][figure] for each in rounds) for figure in ("p50", "p99"))
        checked = name.startswith("up-")
        against_redis = REDIS_RATIO_MAX if checked and size_name != "6.2M" else None
        ratios = [
            ratio(rounds, (name, "p50"), ("dora", "p50"), DORA_RATIO_MAX[work] if checked else None),
            ratio(rounds, (name, "p50"), ("redis", "p50"), against_redis),
            ratio(rounds, (name, "p99"), ("redis", "p99"), against_redis),
            ratio(rounds, (name, "p99"), (name, "p50"), TAIL_RATIO_MAX if checked else None),
            ratio(rounds, (name, "p50"), (name.replace("-c-", "-python-"), "p50"), 1 if checked else None) if "-c-" in name else "-",
        ]
        lost = sum(each[name]["lost"] for each in rounds)
        print(f"{work:<8}{size_name:<6}{name:<32}{p50:>8.2f}{p99:>8.2f}{lost:>6}" + "".join(f"{each:>11}" for each in ratios), flush=True)


def main():
    def names(text):
        return [name for name in text.split(",") if name]

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=4, help="measured time of one run")
    parser.add_argument("--warm-up", type=float, default=1.5, help="seconds before that")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--sizes", type=names, default=list(SIZES), help=", ".join(SIZES))
    parser.add_argument("--work", type=names, default=list(DORA_RATIO_MAX), help="forward, change")
    parser.add_argument("--pipelines", type=names, default=list(PIPELINES), help=", ".join(PIPELINES))
    parser.add_argument("--setups", type=names, default=["up"], help=", ".join(SETUPS))
    parser.add_argument("--peers", type=names, default=["dora", "redis"])
    parser.add_argument("--memory", type=int, default=0, metavar="SECONDS", help="print Sluice's memory use at this interval")
    parser.add_argument("--disk", default=str(BUILD), help="directory for the stores")
    parser.add_argument("--json", type=pathlib.Path, help="write every round's figures to this file")
    options = parser.parse_args()
    results = {}
    systems = options.peers + [f"{setup}-{pipeline}" for setup in options.setups for pipeline in options.pipelines]
    columns = ("p50/dora", "p50/redis", "p99/redis", "p99/p50", "C/Python")
    print(f"{'frames (! marks a missed target)':<46}{'p50 ms':>8}{'p99 ms':>8}{'lost':>6}" + "".join(f"{each:>10} " for each in columns), flush=True)
    for work in options.work:
        for size_name in options.sizes:
            rounds = [{} for _ in range(options.rounds)]
            for figures in rounds:
                for name in [name for name in systems if name != "redis" or work == "forward"]:
                    try:
                        figures[name] = measure(name, work, SIZES[size_name], options)
                    except Skipped as reason:
                        print(f"skipped: {reason}", flush=True)
                        systems.remove(name)
            report(work, size_name, rounds)
            results.setdefault(work, {})[size_name] = rounds
    if options.json:
        options.json.write_text(json.dumps(results))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    main()
