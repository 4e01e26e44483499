"""A gateway, libsluice program, CLI or mirror end from before 0.7.0 gets a message that names the step, and loses nothing."""

import json

import pytest
import sluice
from harness import BUILD, Cluster, Http, Process, free_ports
from mixed import Mixed, Released, upgrade
from sluice_cli import AS_COPY, run_cli
from token_tools import ROOT, token_file

PAST = 1_700_000_000 * 10**9
UPGRADE = "from before 0.7.0: upgrade it"
BEFORE_0_7_0 = ["a977242", "67483e2b", "502ddcb5", "dc834382"]


def write_corrected(cluster):
    with sluice.Client(cluster.url, timeout=60) as client:
        client.put_many(("barn/a", n, PAST + n) for n in range(3))
        client.withdraw("barn/a", PAST + 2)


@pytest.fixture
def gateway_of():
    """Starts another gateway of a cluster, from the build folder of a release."""
    started = []

    def start(cluster, build, *options):
        port, grpc = free_ports(2)
        process = Process("old", [build / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}",
                                  "--nodes", cluster.addresses[1], *options], cluster.directory / "old.log")
        started.append(process.start())
        cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 30, "the gateway does not start")
        return Http(port), f"http://127.0.0.1:{port}"

    yield start
    for process in started:
        process.kill()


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


@pytest.mark.parametrize("release", BEFORE_0_7_0, indirect=True)
def test_a_cli_can_only_do_what_its_bridges_need(release, tmp_path):
    with Cluster(nodes=1) as cluster:
        write_corrected(cluster)
        refused = [("backup", tmp_path / "backup"), ("pool", "put", "yard"), ("lambda", "put", release.build / "lambdas/hello.so"), ("rm", "barn/a")]
        if release.level >= 5:
            refused += [("export", "barn/a"), ("export", "barn/")]
        for command in refused:
            done = cluster.cli(*command, build=release.build, status=1)
            assert UPGRADE in done.stderr and done.stdout == "", command
        assert not any((tmp_path / "backup").iterdir())
        cluster.cli("put", "barn/frame", input="seen", build=release.build)
        assert cluster.cli("get", "barn/frame", build=release.build).stdout == "seen"
        assert cluster.cli("ls", "barn/", build=release.build).stdout == "barn/a\nbarn/frame\n"
        assert cluster.http().call("GET", "/v1/history/barn/frame?limit=1", User_Agent="sluice/0.6.0").status == 200


def test_the_first_gateway_and_libsluice_are_refused(released, gateway_of):
    """They take a large value's descriptor for its content type, and 64 MiB for its size."""
    with Mixed(nodes=1) as cluster:
        cluster.http().put("barn/a", b"1")
        old, _ = gateway_of(cluster, released)
        for answer in old.put("barn/a", b"2"), old.get("barn/a"), old.call("GET", "/v1/objects"), old.call("GET", "/v1/backup"):
            assert answer.status in (429, 503) and UPGRADE in answer.json["detail"]
        assert cluster.http().get("barn/a").body == b"1"
        assert UPGRADE in cluster.log(1)


@pytest.mark.parametrize("release", BEFORE_0_7_0[1:], indirect=True)
def test_a_gateway_takes_no_stored_token(release, gateway_of):
    with Mixed(nodes=1) as cluster:
        (cluster.directory / "tokens").write_text(token_file())
        _, url = gateway_of(cluster, BUILD, "--tokens", cluster.directory / "tokens")
        token = run_cli("token", "create", "reader", "--grant", "read:barn/", url=url, env={"SLUICE_TOKEN": ROOT}).stdout.strip()
        old, _ = gateway_of(cluster, release.build, "--tokens", cluster.directory / "tokens")
        cluster.wait_for(lambda: UPGRADE in cluster.log(1), 30, "the node's log does not name the gateway")
        assert old.get("barn/a", Authorization=f"Bearer {token}").status == 503
        assert "refused a gateway or libsluice from before 0.7.0" in cluster.cli("doctor", "--only", "cluster", status=None).stdout


@pytest.mark.parametrize("release", BEFORE_0_7_0[1:], indirect=True)
def test_a_gateway_makes_no_backup(release, gateway_of, tmp_path):
    with Cluster(nodes=1) as cluster:
        write_corrected(cluster)
        cluster.cli("lambda", "put", BUILD / "lambdas/hello.so")
        now = cluster.http().put("barn/b", b"1").json["time_ns"]
        since = json.loads(cluster.cli("backup", "--json", AS_COPY, tmp_path).stdout)["next"]
        old, _ = gateway_of(cluster, release.build)
        queries = ["", "history=true&lambdas=true", f"at={now}", "since=" + "-".join(since.split("-")[:2])]
        queries += ["history=true&lambdas=true&notes=true&site=true"] * (release.level >= 5)
        for query in queries:
            answer = old.call("GET", f"/v1/backup?{query}")
            assert answer.status in (429, 503) and UPGRADE in answer.json["detail"], (query, answer.body)
        assert old.get("barn/b").body == b"1" and old.call("GET", "/v1/objects").status == 200


def test_an_increase_of_0_6_0_names_the_step(released_6, gateway_of):
    with Cluster(nodes=1) as cluster:
        write_corrected(cluster)
        old, _ = gateway_of(cluster, released_6)
        assert UPGRADE in old.call("GET", f"/v1/aggregates/barn/a?step=1d&increase=true&clock=object&from={PAST}&to={PAST + 9}").json["detail"]


@pytest.mark.parametrize("release", BEFORE_0_7_0[1:], indirect=True)
def test_a_gateway_runs_no_mirror(release):
    with Mixed(nodes=1) as source, Cluster(nodes=1) as target:
        write_corrected(source)
        source.cli("mirror", "add", "copy", "--prefix", "barn/", "--into", "copy/", "--to", target.url)
        target.wait_for(lambda: target.http().get("copy/a").status == 200, 60, "the mirror does not start")
        with sluice.Client(source.url, timeout=60) as client:
            target.gateway.kill()
            client.withdraw("barn/a", PAST + 1)
        source.gateway.kill()
        source.use(release.build).gateway.start()
        target.gateway.start()
        source.wait_for(lambda: UPGRADE in source.log(1), 60, "the node's log does not name the gateway")

        source.gateway.kill()
        source.use(BUILD).gateway.start()
        source.wait_ready()
        expected = source.cli("export", "barn/a").stdout.replace("barn/", "copy/")
        target.wait_for(lambda: target.cli("export", "copy/a", status=None).stdout == expected, 90, "the mirror does not catch up")


@pytest.mark.parametrize("direction", ["push", "pull"])
@pytest.mark.parametrize("release", BEFORE_0_7_0[1:], indirect=True)
def test_an_old_source_is_copied_whole(release, direction):
    """That lets a site upgrade a mirror's target first."""
    with Released(release.build) as source, Cluster(nodes=1) as target:
        for value in b"1", b"2", b"3":
            source.http().put("barn/a", value, Sluice_Object_Time=str(PAST + int(value)))
        if release.level == 6:
            source.cli("withdraw", "barn/a", "--from", PAST + 3, "--to", PAST + 3)
        runner, peer = (source, ("--to", target.url)) if direction == "push" else (target, ("--from", source.url))
        runner.cli("mirror", "add", "copy", "--prefix", "barn/", "--into", "copy/", *peer)
        with sluice.Client(target.url, timeout=60) as client:
            target.wait_for(lambda: target.http().get("copy/a").status == 200 and len(list(client.history("copy/a"))) >= 3 + (release.level == 6),
                            60, "the mirror does not copy")
        assert [line[-1] for line in target.cli("export", "copy/a").stdout.splitlines()[1:]] == ["1", "2", "3"][:2 if release.level == 6 else 3]


@pytest.mark.parametrize("direction", ["push", "pull"])
def test_a_mirror_waits_until_its_target_is_upgraded(released_6, direction):
    with Cluster(nodes=1) as source, Released(released_6) as target:
        write_corrected(source)
        runner, peer = (source, ("--to", target.url)) if direction == "push" else (target, ("--from", source.url))
        runner.cli("mirror", "add", "copy", "--prefix", "barn/", "--into", "copy/", *peer)
        runner.wait_for(lambda: "before 0.7.0" in runner.cli("mirror", "show", "copy", status=None).stdout, 60, "no error names the release")
        assert target.http().get("copy/a").status == 404

        upgrade(target)
        expected = source.cli("export", "barn/a").stdout.replace("barn/", "copy/")
        target.wait_for(lambda: target.cli("export", "copy/a", build=BUILD, status=None).stdout == expected, 90, "the mirror does not catch up")
