"""A gateway, CLI or mirror target from before 0.7.0 gets a message that names the step, and loses nothing."""

import pytest
import sluice
from harness import BUILD, Cluster
from mixed import Released, upgrade
from sluice_cli import run_cli

PAST = 1_700_000_000 * 10**9


def test_a_gateway_without_todays_headers_is_named(released_4):
    with Released(released_4) as old, sluice.Client(old.url, timeout=0.2) as client:
        assert "0.7.0 or later" in run_cli("pool", "ls", url=old.url, status=1).stderr
        with pytest.raises(sluice.Unavailable, match="0.7.0 or later"):
            client.request("GET", "/v1/pools")
        with pytest.raises(sluice.Invalid, match="upgrade it"):
            client.list("")


def test_a_gateway_that_lacks_a_parameter_or_a_route_is_named(released_5):
    with Released(released_5) as old:
        old.http().put("barn/a", b"1")
        for command in ("export", "barn/a"), ("withdraw", "barn/a", "--from", "-1h", "--to", "now"):
            done = run_cli(*command, url=old.url, status=None)
            assert done.returncode != 0 and done.stdout == "" and "upgrade it" in done.stderr


def test_the_first_export_is_refused(released_5):
    with Cluster(nodes=1) as cluster:
        cluster.http().put("barn/a", b"1")
        done = cluster.cli("export", "barn/a", build=released_5, status=1)
        assert done.stdout == "" and "0.7.0 or later" in done.stderr


@pytest.mark.parametrize("direction", ["push", "pull"])
def test_a_mirror_waits_until_its_target_is_upgraded(released_6, direction):
    with Cluster(nodes=1) as source, Released(released_6) as target, sluice.Client(source.url, timeout=60) as client:
        client.put_many(("barn/a", n, PAST + n) for n in range(3))
        client.withdraw("barn/a", PAST + 2)
        runner, peer = (source, ("--to", target.url)) if direction == "push" else (target, ("--from", source.url))
        runner.cli("mirror", "add", "copy", "--prefix", "barn/", "--into", "copy/", *peer)
        runner.wait_for(lambda: "before 0.7.0" in runner.cli("mirror", "show", "copy", status=None).stdout, 60, "no error names the release")
        assert target.http().get("copy/a").status == 404

        upgrade(target)
        expected = source.cli("export", "barn/a").stdout.replace("barn/", "copy/")
        target.wait_for(lambda: target.cli("export", "copy/a", build=BUILD, status=None).stdout == expected, 90, "the mirror does not catch up")
