"""Shared by the tests of images."""

import itertools
import json
import pathlib
import random
import struct

from lambda_upload import install_lambda
from mirror_sites import Site
from waiting import wait_for

IMAGE_VERSION = 10
TALLY = """
from sluice_lambda import on_prefix

@on_prefix("scales/")
def tally(event, context):
    total = int(context.state.get(event.key, 0)) + int(bytes(event.value))
    context.state.put(event.key, str(total))
    context.put("totals/" + event.key[7:], str(total))
"""


def back_up(site: Site, *arguments: object) -> dict:
    """Returns the manifest."""
    return json.loads(site.cli("backup", "--json", *arguments).stdout)


def files_of(folder: pathlib.Path) -> list[pathlib.Path]:
    return sorted(folder.glob("*.sluice"))


def stream_of(folder: pathlib.Path) -> bytes:
    return b"".join(path.read_bytes() for path in files_of(folder))


def is_image(data: bytes) -> bool:
    return struct.unpack_from("<H", data, 4) == (IMAGE_VERSION,)


def kinds_in(folder: pathlib.Path) -> list[str]:
    """Such as "full image", oldest first."""
    whole = {path: not json.loads(path.with_suffix(".json").read_text()).get("since") for path in files_of(folder)}
    return [f"{'full' if full else 'incremental'} {'image' if is_image(path.read_bytes()) else 'copy'}" for path, full in whole.items()]


def contents(site: Site, at: object = None) -> dict:
    """Each key's retained versions up to `at`, with all that a reader learns of them but their place in a shard."""
    members = "version", "time_ns", "object_time_ns", "deleted", "content_type", "labels", "size", "data"
    keys = [each["key"] for each in site.pages("objects?deleted=true&limit=1000")]
    found = {}
    for key in keys:
        lines = site.ask("GET", f"history/{key}?data=true", Accept="application/x-ndjson").body.splitlines()
        versions = [{name: each.get(name) for name in members} for each in map(json.loads, lines)]
        if kept := [each for each in versions if at is None or int(each["time_ns"]) <= int(at)]:
            found[key] = kept
    return found


def fill(site: Site, seed: int, count: int = 40, prefixes: tuple[str, ...] = ("farm", "barn")) -> None:
    draw = random.Random(seed)
    for _, prefix in zip(range(count), itertools.cycle(prefixes)):
        key = f"{prefix}/{draw.randrange(6)}"
        if draw.random() < 0.15:
            site.ask("DELETE", f"objects/{key}")
        else:
            site.put(key, draw.randbytes(draw.choice((1, 100, 5000))), Content_Type="image/png", Sluice_Labels=f"seed={seed}")


def install_tally(site: Site, **manifest: object) -> None:
    install_lambda(site, "tally", TALLY, **manifest)


def weigh(site: Site, kilograms: int, total: int) -> None:
    site.put("scales/north", str(kilograms).encode())
    wait_for(lambda: site.http().get("totals/north").body == str(total).encode(), 60, f"the total is not {total}", show=lambda: site.http().get("totals/north").body)
