"""A restore that moves versions runs the waiting events, or refuses to lose them.

backup/test_backup_waiting.py has the kinds of work that can wait."""

import time

import pytest
from image_kit import TALLY, back_up, contents, install_tally, weigh
from lambda_upload import install_lambda, lambda_status
from mirror_sites import Site
from waiting import wait_for

import sluice


def disable(site):
    site.cli("lambda", "disable", "tally")
    wait_for(lambda: not lambda_status(site, "tally")["cursors"], 30, "the lambda still runs")


def install_disabled(site: Site, code: str = TALLY, **manifest: object) -> None:
    install_lambda(site, "tally", code, **manifest)
    disable(site)


def totals(site):
    return [int(site.http().get("totals/north", f"?version={each['version']}").body) for each in contents(site)["totals/north"]]


@pytest.mark.parametrize("way", ["pools", "time"])
def test_the_waiting_events_run_once(tmp_path, way):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/scales", {"shards": 1})
        install_tally(source)
        weigh(source, 600, 600)
        disable(source)
        source.put("scales/north", b"20")
        then = source.put("scales/north", b"3")
        if way == "time":
            source.put("scales/north", b"5000")
        else:
            target.ok("PUT", "pools/scales", {"shards": 3})
        back_up(source, tmp_path)
        for _ in range(2):
            said = target.cli("restore", *["--at", then] * (way == "time"), tmp_path).stderr
            assert "queued 2 waiting events for the lambda tally" in said, said
        target.cli("lambda", "enable", "tally")
        weigh(target, 1, 624)
        assert totals(target) == [600, 620, 623, 624]


def test_results_from_after_the_time_are_lost_only_on_request(tmp_path):
    with Site() as source, Site() as target:
        install_tally(source)
        weigh(source, 600, 600)
        idle = source.now()
        disable(source)
        then = source.put("scales/north", b"20")
        source.cli("lambda", "enable", "tally")
        weigh(source, 3, 623)
        back_up(source, tmp_path)
        before = target.ok("GET", "pools")
        said = target.cli("restore", "--at", then, tmp_path, status=1).stderr
        assert "waited for the lambda tally" in said and "--skip-backlog" in said and "nothing was restored" in said, said
        assert contents(target) == {} and target.ok("GET", "pools") == before
        assert "lambda tally" not in target.cli("restore", "--at", idle, tmp_path).stderr
        assert "waited for the lambda tally" in " ".join(target.cli("restore", "--at", then, "--skip-backlog", tmp_path).stderr.split())
        assert contents(target) == contents(source, then)


def refuses(target: Site, words: str, *arguments: object) -> str:
    """The restore stops before the store changes, and lists the loss if it may go on. Returns what it said then."""
    said = " ".join(target.cli("restore", *arguments, status=1).stderr.split())
    assert words in said and "--skip-backlog" in said and "nothing was restored" in said, said
    assert contents(target) == {} and not target.ok("GET", "lambdas")["lambdas"]
    said = " ".join(target.cli("restore", "--skip-backlog", *arguments).stderr.split())
    assert words in said, said
    return said


@pytest.mark.parametrize("change", ["removal", pytest.param("backfill", marks=pytest.mark.deep), pytest.param("watch", marks=pytest.mark.deep)])
def test_the_backlog_of_a_lambda_that_has_changed_since_is_lost_only_on_request(tmp_path, change):
    with Site() as source, Site() as target:
        install_disabled(source)
        back_up(source, "--keep", 1, tmp_path)
        then = source.put("scales/north", b"20")
        if change == "removal":
            source.ok("DELETE", "lambdas/tally")
        elif change == "backfill":
            install_disabled(source, **{"from": then})
        else:
            install_disabled(source, TALLY.replace('"scales/"', '"gates/"'))
        later = source.put("gate", b"shut")
        back_up(source, "--keep", 1, tmp_path)
        refuses(target, "most recently the lambda tally", "--at", then, tmp_path)
        assert contents(target) == contents(source, then) and lambda_status(target, "tally")["name"] == "tally"
        assert "would lose" not in target.cli("restore", "--at", later, tmp_path).stderr


@pytest.mark.deep
def test_so_is_that_of_a_lambda_which_no_backup_has(tmp_path):
    with Site() as source, Site() as target:
        install_disabled(source)
        then = source.put("scales/north", b"20")
        source.ok("DELETE", "lambdas/tally")
        back_up(source, tmp_path)
        refuses(target, "most recently the lambda tally", "--at", then, tmp_path)


@pytest.mark.deep
def test_so_is_that_of_a_lambda_which_the_restore_does_not_install(tmp_path):
    with Site() as source, Site() as target:
        back_up(source, "--keep", 1, tmp_path)
        install_disabled(source)
        then = source.put("scales/north", b"20")
        install_lambda(source, "other", FAN_IN)
        back_up(source, "--keep", 1, tmp_path)
        refuses(target, "lambda tally, which the previous backup lacks", "--at", then, tmp_path)


@pytest.mark.deep
def test_so_is_an_event_that_was_parked_since(tmp_path):
    with Site() as source, Site() as target:
        install_disabled(source)
        then = source.put("scales/north", b"no number")
        source.cli("lambda", "enable", "tally")
        wait_for(lambda: lambda_status(source, "tally")["parked"], 60, "the event is not parked")
        back_up(source, tmp_path)
        refuses(target, "waited for the lambda tally", "--at", then, tmp_path)


@pytest.mark.long
def test_so_are_the_events_beyond_the_limit(tmp_path):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/scales", {"shards": 1})
        target.ok("PUT", "pools/scales", {"shards": 2})
        install_disabled(source)
        with sluice.Client(source.url, timeout=120) as client:
            client.put_many([(f"scales/{number % 1000}", b"1") for number in range(115_000)])
        back_up(source, tmp_path)
        said = target.cli("restore", tmp_path, status=1).stderr
        assert "lambda tally beyond the limit of 100000" in said and "nothing was restored" in said and contents(target) == {}, said


LARGE_RUN = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def spill(event, context):
    context.put("first", "1")
    context.put("out/frame", bytes(17 << 20))
"""


@pytest.mark.deep
def test_so_is_a_run_with_too_many_unapplied_writes(tmp_path):
    with Site() as source, Site() as target:
        target.ok("PUT", "pools/elsewhere", {"shards": 1})
        source.put("out/full", b"")
        source.cli("quota", "put", "out", "--objects", "1")
        wait_for(lambda: source.http().put(f"out/x{time.time_ns()}", b"").status > 400, 30, "the quota has no effect")
        install_lambda(source, "spill", LARGE_RUN)
        source.put("in/a", b"1")
        wait_for(lambda: source.http().get("first").status == 200, 60, "no run")
        back_up(source, tmp_path)
        refuses(target, "lambda spill, which exceed the limit of 16 MiB", tmp_path)


@pytest.mark.deep
def test_so_is_a_backfill_over_restored_versions(tmp_path):
    with Site() as source, Site() as target:
        with Site() as original:
            first = original.put("scales/north", b"20")
            back_up(original, "--no-mirrors", tmp_path / "copy")
        source.cli("restore", tmp_path / "copy")
        install_lambda(source, "tally", TALLY.replace("total = ", "__import__('time').sleep(20); total = "), **{"from": first})
        back_up(source, tmp_path / "image")
        target.ok("PUT", "pools/elsewhere", {"shards": 1})
        refuses(target, "backfill of the lambda tally over restored versions", tmp_path / "image")


FAN_IN = """
from sluice_lambda import on_all

@on_all(["in/", "never/"], timeout=3600)
def join(inputs, context):
    pass
"""


@pytest.mark.deep
def test_a_fan_in_that_was_unfinished_at_the_time_is_lost_only_on_request(tmp_path):
    with Site() as source, Site() as target:
        install_lambda(source, "join", FAN_IN)
        before = source.put("gate", b"open")
        source.put("in/a", b"1")
        wait_for(lambda: (now := lambda_status(source, "join"))["events"] == 1 and not now["queued"], 60, "the input does not arrive")
        then = source.put("gate", b"shut")
        back_up(source, tmp_path)
        assert "fan-ins of the lambda join" in target.cli("restore", "--at", then, tmp_path, status=1).stderr
        target.cli("restore", "--at", before, tmp_path)
        target.cli("restore", "--at", then, "--skip-backlog", tmp_path)


@pytest.mark.deep
@pytest.mark.parametrize("first", [[], ["--no-lambdas"]])
def test_only_lambdas_after_an_image_leaves_each_waiting_event_there_once(tmp_path, first):
    with Site() as source, Site() as target:
        install_tally(source)
        weigh(source, 600, 600)
        disable(source)
        source.put("scales/north", b"20")
        back_up(source, tmp_path)
        target.cli("restore", *first, tmp_path)
        target.cli("restore", "--only-lambdas", tmp_path)
        target.cli("lambda", "enable", "tally")
        weigh(target, 1, 621)
        assert totals(target) == [600, 620, 621]
