"""A restored site goes on as after a power cut, and the options of `restore` leave parts of it out."""

import contextlib
import time

import pytest
from image_kit import back_up, contents, fill, install_tally, weigh
from lambda_upload import install_lambda, lambda_status
from mirror_sites import Mirror, Site
from sluice_cli import FAILURE
from syncs import Counted
from token_tools import secured
from waiting import wait_for

SILENCE = """
import pathlib, time
from sluice_lambda import on_prefix, on_timer

@on_prefix("collars/")
def heard(event, context):
    context.state.put(event.key, bytes(event.value))
    context.set_timer("silent", 2)

@on_timer("silent")
def silent(event, context):
    context.put("alarms/" + event.key, bytes(context.state.get(event.key)))
"""


def test_causes_state_and_waiting_events_survive(tmp_path):
    with Site() as source, Site() as target:
        install_tally(source)
        weigh(source, 600, 600)
        source.cli("lambda", "disable", "tally")
        for _ in range(3):
            source.put("scales/north", b"10")
        back_up(source, tmp_path)
        assert "installed 1 lambdas" in target.cli("restore", tmp_path).stderr
        cause = target.cli("cause", "totals/north").stdout
        assert "tally" in cause and "scales/north" in cause
        target.cli("lambda", "enable", "tally")
        weigh(target, 1, 631)
        assert len(contents(target)["totals/north"]) == 5


@pytest.mark.deep
def test_waiting_readings_raise_one_alarm_although_the_timer_is_overdue(tmp_path):
    with Site() as source, Site() as target:
        install_lambda(source, "silence", SILENCE)
        source.cli("lambda", "disable", "silence")
        source.ok("POST", "bulk", "".join(f'{{"key": "collars/a", "data": "{data}"}}\n' for data in ["MQ=="] * 19 + ["Mg=="]), Content_Type="application/x-ndjson")
        written = time.monotonic()
        back_up(source, tmp_path)
        wait_for(lambda: time.monotonic() > written + 2.5)
        target.cli("restore", tmp_path)
        target.cli("lambda", "enable", "silence")
        wait_for(lambda: target.http().get("alarms/collars/a").body == b"2", 60, "no alarm follows the last reading")
        assert len(contents(target)["alarms/collars/a"]) == 1


@pytest.mark.deep
@pytest.mark.parametrize("moves_versions", [False, pytest.param(True, marks=pytest.mark.deep)], ids=["image", "versions"])
def test_an_archive_older_than_its_retention_can_be_read(tmp_path, moves_versions):
    with Site("--history-ms-min", 200) as source, Site("--history-ms-min", 200) as target:
        source.ok("PUT", "pools/barn", {"shards": 1, "retention": {"age": "8s"}})
        source.ok("POST", "bulk", '{"key": "barn/air", "data": "MQ=="}\n' * 20, Content_Type="application/x-ndjson")
        back_up(source, tmp_path)
        wait_for(lambda: len(contents(source)["barn/air"]) == 1, 60, "retention removes nothing", interval=0.3)
        if moves_versions:
            target.ok("PUT", "pools/other", {"shards": 1})
        target.cli("restore", tmp_path)
        restored = time.monotonic()
        wait_for(lambda: len(contents(target)["barn/air"]) < 20, 60, "retention does not resume", interval=0.3)
        assert time.monotonic() - restored > 3


class CountedEmpty(Counted):
    wait_ready = Site.wait_ready


def test_the_syncs_of_a_restore_do_not_grow_with_the_versions_of_a_key(tmp_path):
    with Counted() as source, CountedEmpty() as target:
        source.bulk(["barn/north"] * 2000)
        source.cli("backup", tmp_path)
        before = target.syncs()
        target.cli("restore", tmp_path)
        assert target.syncs() - before < 100 and target.written("barn/") == 2000


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """The backup of a site that has one of everything, and the holder of its stored token."""
    folder = tmp_path_factory.mktemp("site")
    with Site("--label", "disk=ssd") as source, Site() as other, secured(source) as gateway, Mirror("farm", source, other, "to") as mirror:
        source.ok("PUT", "pools/barn", {"shards": 2, "replicas": 1, "selector": "disk=ssd"})
        source.ok("PUT", "quotas/barn", {"objects": 100})
        source.ok("PUT", "expectations/scales", {"every": "1h"})
        source.ok("PUT", "inputs/jobs/report", {"every": "25h"})
        install_tally(source, selector="disk=ssd")
        weigh(source, 600, 600)
        fill(source, 1, 10)
        source.ok("PUT", "holds/audit", {})
        mirror.add()
        holder = gateway.root.create("read:farm/", subject="vet")
        back_up(source, folder)
        return folder, holder


def parts_of(target):
    return {
        "lambdas": [each["name"] for each in target.ok("GET", "lambdas")["lambdas"]],
        "holds": [each["name"] for each in target.ok("GET", "holds")["holds"]],
        "mirrors": [each["state"] for each in target.ok("GET", "mirrors")["mirrors"]],
        "tokens": [each["key"][-20:] for each in target.pages("objects?prefix=_sluice/tokens/") if len(each["key"]) == 35],
        "inputs": [each["prefix"] for each in target.ok("GET", "expectations")["expectations"]]
        + [each["name"] for each in target.ok("GET", "inputs?prefix=jobs/")["inputs"] if each["state"] != "dismissed"],
        "selectors": [each["selector"] for each in (target.ok("GET", "pools/barn"), lambda_status(target, "tally")) if each.get("selector")],
        "quotas": [each["prefix"].rstrip("/") for each in target.ok("GET", "quotas")["quotas"]],
    }


def all_parts(holder):
    return {"lambdas": ["tally"], "holds": ["audit"], "mirrors": ["paused"], "tokens": [holder.id], "inputs": ["scales", "jobs/report"],
            "selectors": ["disk=ssd"] * 2, "quotas": ["barn"]}


@pytest.mark.parametrize("way", ["image", pytest.param("versions", marks=pytest.mark.deep)])
def test_a_restore_brings_every_part_back_and_names_the_tokens(site, way):
    folder, holder = site
    with Site("--label", "disk=ssd") as target, secured(target) as gateway:
        if way == "versions":
            target.ok("PUT", "pools/extra", {"shards": 1})
        said = gateway.root.cli("restore", folder).stderr
        assert ("moves versions" in said) == (way == "versions")
        assert f"restored the token {holder.id} (vet): read:farm/" in said and "1 hold, 1 quota, 1 token and 1 paused mirror" in said
        assert parts_of(target) == all_parts(holder)
        holder.at(gateway).wait_for_status(200, "/v1/objects?prefix=farm/")
        weigh(target, 1, 601)


@pytest.mark.parametrize(("part", "protected"), [("lambdas", False), ("holds", False), ("mirrors", False), ("tokens", False), ("tokens", True), ("inputs", False)])
def test_an_option_leaves_out_only_its_part(site, part, protected):
    folder, holder = site
    with Site("--label", "disk=ssd") as target, secured(target) if protected else contextlib.nullcontext() as gateway:
        said = (gateway.root if protected else target).cli("restore", f"--no-{part}", folder).stderr
        assert f"--no-{part}" in said.partition("left out:")[2] and "moves versions" not in said
        expected = all_parts(holder) | {part: []} | ({"selectors": ["disk=ssd"]} if part == "lambdas" else {})
        assert parts_of(target) == expected and "restore" not in target.status()
        if part != "lambdas":
            weigh(target, 1, 601)


def test_nodes_without_the_labels_need_no_selectors(site):
    folder, holder = site
    with Site() as target:
        said = target.cli("restore", folder, status=FAILURE).stderr
        assert "disk=ssd" in said and "--no-selectors" in said and "restore" not in target.status()
        assert "--no-selectors" in target.cli("restore", "--no-selectors", folder).stderr
        assert parts_of(target) == all_parts(holder) | {"selectors": []}
        weigh(target, 1, 601)


def test_a_target_with_the_sites_own_pools_and_lambdas_takes_the_image(site):
    folder, holder = site
    with Site("--label", "disk=ssd") as target:
        target.ok("PUT", "pools/barn", {"shards": 2, "replicas": 1, "selector": "disk=ssd"})
        install_tally(target, selector="disk=ssd")
        target.ok("PUT", "expectations/scales", {"every": "1h"})
        assert parts_of(target)["inputs"] == ["scales"]
        assert "moves versions" not in target.cli("restore", folder).stderr
        assert parts_of(target) == all_parts(holder) and "tally" in target.cli("cause", "totals/north").stdout
        weigh(target, 1, 601)
