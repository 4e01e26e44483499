"""What a camera's frames cost under a byte limit, beside results that are kept."""

import functools
import itertools
import pathlib
import random
import subprocess
import tempfile
from collections.abc import Iterator

import servers
from cameras import disk_bytes
from table import Line, Options, Row, alternate

LIMIT = 2 * 10**9
TURNOVER = 1.5  # times the limit is written
CAMERAS = 4
BLOCK = 4096
RESULT_EVERY = 100  # frames


def h264(megabits: int) -> list[bytes]:
    """Four seconds of a noisy scene at 25 frames a second, with a key frame every two seconds."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["ffmpeg", "-v", "error", "-f", "lavfi", "-i", "testsrc2=size=1280x720:rate=25,noise=alls=8:allf=t", "-frames:v", "100", "-c:v", "libx264",
                        "-preset", "veryfast", "-bf", "0", "-g", "50", "-b:v", f"{megabits}M", "-f", "image2", f"{folder}/%03d.h264"], check=True)
        return [path.read_bytes() for path in sorted(pathlib.Path(folder).iterdir())]


def record(options: Options, what: str, frames: list[bytes]) -> Iterator[Line]:
    """Puts one frame at a time, as live cameras do, so that no two share a sync."""
    with servers.sluice(options, *servers.SHORT_HISTORY, nodes=1) as ours:
        ours.pool("frames", shards=1, retention={"bytes": LIMIT})
        http, before, sent, peak = ours.cluster.http(), ours.written_bytes(), 0, 0
        for number, frame in enumerate(itertools.cycle(frames)):
            answers = [http.put(f"frames/{number % CAMERAS}", frame)]
            if number % RESULT_EVERY == 0:
                answers.append(http.put("results/gate", random.randbytes(350).hex()))
                peak = max(peak, disk_bytes(ours))
            if any(answer.status >= 300 for answer in answers):
                raise RuntimeError(f"a put failed: {[answer.body for answer in answers]}")
            sent += len(frame)
            if sent >= TURNOVER * LIMIT:
                break
        ours.settle()
        padding = sum(len(frame) + -len(frame) % BLOCK for frame in frames) / sum(map(len, frames))
        yield Line(f"Bytes written per byte of {what}, under retention", [(ours.written_bytes() - before) / sent], at_most=1.5,
                   note=f"{sent // (number + 1):,} bytes a frame; writing each once, in whole blocks, takes {padding:.2f}")
        yield Line("Peak disk use against that pool's limit of 2 GB", [peak / LIMIT], at_most=1.25)


def video(options: Options, megabits: int) -> Iterator[Line]:
    return record(options, f"H.264 at {megabits} Mbit/s", h264(megabits))


def single_puts(options: Options) -> Iterator[Line]:
    with servers.released(options, nodes=1) as released, servers.sluice(options, nodes=1) as ours:
        for prefix, policy in {"unlimited/": {}, "limited/": {"retention": {"bytes": LIMIT}}}.items():
            for each in ours, released:
                each.pool(prefix, shards=1, **policy)
            turns = alternate(options.rounds, {name: functools.partial(each.load, prefix=prefix, bytes=20 << 10, depth=1, seconds=options.seconds)
                                               for name, each in (("ours", ours), ("released", released))})
            own, earlier = ([turn["p50_us"] for turn in each] for each in turns.values())
            yield Line(f"Single puts of 20 KiB, {prefix[:-1]} pool, p50, against the release", own, earlier, unit=" µs", at_most=1.1)


ROWS: dict[str, Row] = {f"h264-{megabits}M": functools.partial(video, megabits=megabits) for megabits in (1, 4)}
ROWS["put-20K"] = single_puts
