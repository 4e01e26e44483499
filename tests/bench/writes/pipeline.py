"""Rows about camera frames: the bytes that they write to disk, and their age after three stages beside dora-rs."""

import functools
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator

import servers
from lambda_upload import install_lambda  # servers has put it on the path
from servers import PREFIX, ROOT, Sluice, wait_for
from table import Line, Options, Row

FRAME_BYTES, CAMERAS, FPS = 100_000, 16, 30
WARM_UP_FRAMES = 4500  # enough for the WAL to recycle its segments, if frames pass through it
HAND_ON = """
from sluice_lambda import on_prefix

@on_prefix("{source}")
def hand_on(event, context):
    context.put(event.key.replace("{source}", "{target}"), event.value)
"""
SETUPS = {"three-tcp": ("volatile", 2), "three-persistent": ("persistent", 3), "up": ("one node, volatile", 1)}


def written_per_byte(ours: Sluice, first: str, last: str, versions: int) -> float:
    """Sends frames to the prefix `first`, and counts until all have reached `last`."""
    def arrived() -> bool:
        return [int(each["version"]) for each in ours.cluster.http().call("GET", f"/v1/objects?prefix={last}").json["objects"]] == [versions] * CAMERAS

    before = ours.written_bytes()
    ours.fill(prefix=first, bytes=FRAME_BYTES, stamp=True, keys=CAMERAS, depth=CAMERAS, rate=CAMERAS * FPS, count=CAMERAS * versions)
    wait_for(arrived, 60, f"frames are missing below {last}")
    ours.settle()
    return (ours.written_bytes() - before) / (CAMERAS * versions * FRAME_BYTES)


def written(options: Options) -> Iterator[Line]:
    versions, stages = max(1, int(4 * options.seconds * FPS)), [f"{PREFIX}{name}/" for name in "abc"]
    with servers.sluice(options, nodes=1) as ours:
        ours.pool(PREFIX, kind="persistent")
        ours.fill(bytes=FRAME_BYTES, stamp=True, depth=CAMERAS, count=WARM_UP_FRAMES)
        yield Line("Bytes written per byte of 100 KB frames, one node", [written_per_byte(ours, f"{PREFIX}plain/", f"{PREFIX}plain/", versions)], at_most=1.2)
        for number in range(2):
            install_lambda(ours.cluster, f"stage{number}", HAND_ON.format(source=stages[number], target=stages[number + 1]))
        yield Line("The same with two lambdas that hand each frame on", [written_per_byte(ours, stages[0], stages[2], versions)], at_most=1.4)


def ages(options: Options, size: str, setups: list[str]) -> Iterator[Line]:
    with tempfile.NamedTemporaryFile() as result:
        command = [ROOT / "tests/bench/frames/run.py", "--work=forward", "--peers=dora", "--pipelines=python-process", f"--sizes={size}", f"--setups={','.join(setups)}",
                   f"--rounds={options.rounds}", f"--seconds={1.5 * options.seconds}", f"--disk={options.disk}", f"--json={result.name}"]
        with subprocess.Popen(command, env={**os.environ, "SLUICE_BUILD": str(options.build)}, stdout=subprocess.PIPE, text=True) as child:
            try:
                skips = [line for line in child.communicate()[0].splitlines() if line.startswith("skipped")]
            finally:
                child.terminate()  # a kill would leave its servers behind
        if child.returncode != 0:
            raise RuntimeError(f"frames/run.py exited with status {child.returncode}")
        rounds = json.load(result)["forward"][size]
    for setup in setups:
        (name, most), ours = SETUPS[setup], [each[f"{setup}-python-process"] for each in rounds]
        what, p50 = f"Three stages, {size[:-1]} {size[-1]}B, {name}", [each["p50"] for each in ours]
        if skips:
            yield Line(f"{what}: p50, ms", p50, note=skips[0])
        else:
            yield Line(f"{what}: p50 against dora-rs", p50, [each["dora"]["p50"] for each in rounds], " ms", at_most=most,
                       note=f"p99 at most {max(each['p99'] for each in ours):.1f} ms; {sum(each['lost'] for each in ours)} frames were not recorded")


ROWS: dict[str, Row] = {
    "written": written,
    "stages-100K": functools.partial(ages, size="100K", setups=["three-tcp", "three-persistent"]),
    "stages-1M": functools.partial(ages, size="1M", setups=["three-tcp", "three-persistent"]),
    "stages-6M": functools.partial(ages, size="6.2M", setups=["up"]),
}
