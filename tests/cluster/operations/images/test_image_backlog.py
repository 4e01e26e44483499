"""A restore that moves versions runs the waiting events, or refuses to lose them.

backup/test_backup_waiting.py has the kinds of work that can wait."""

import pytest
from image_kit import back_up, contents, install_tally, weigh
from lambda_upload import install_lambda, lambda_status
from mirror_sites import Site
from waiting import wait_for


def disable(site):
    site.cli("lambda", "disable", "tally")
    wait_for(lambda: not lambda_status(site, "tally")["cursors"], 30, "the lambda still runs")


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
