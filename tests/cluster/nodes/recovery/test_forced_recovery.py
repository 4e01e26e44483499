"""`sluice cluster recover` makes a working cluster from a minority."""

import pytest
from accidents import KEYS, Site


def until_down(site, *nodes):
    def down():
        state = site.status()
        return not state["map_leader"] and not any(each["reachable"] for each in state["nodes"] if each["id"] in nodes)

    site.until(down, "the quorum is not lost")


def test_one_survivor_of_three_continues_and_the_others_come_back():
    with Site() as site:
        site.pool("fast", b'{"kind":"volatile","shards":2}')
        site.fill(b"kept")
        site.fill(b"gone", "fast")
        assert "nothing needs to be recovered" in site.cli("cluster", "recover", "--yes", status=None).stderr
        site.until_caught_up()
        site.halt(1)
        site.wipe(3)
        site.resume(3)
        site.until(lambda: site.status()["nodes"][2]["rebuilding"], "node 3 does not wait")
        until_down(site, 1)

        refused = site.cli("cluster", "recover", status=None, input="no\n")
        assert refused.returncode == 1
        assert "Nodes that are kept: 2\nNodes that are given up: 1 3\n" in refused.stdout
        assert "pool /: 0 shard(s) complete, 8 may lose their latest acknowledged writes" in refused.stdout
        assert "pool fast: 0 shard(s) complete, 0 may lose their latest acknowledged writes, 2 lose ALL" in refused.stdout
        assert site.status()["generation"] == 0

        done = site.cli("cluster", "recover", status=None, input="recover\r\n")
        assert done.returncode == 0, done.stderr
        site.until_read(b"kept")
        site.until_read(404, "fast")
        site.fill(b"again", "fast")
        site.fill(b"after")

        # Node 1 may hold writes that the cluster lacks.
        site.resume(1)
        site.until(lambda: not site.nodes[1].running(), "node 1 runs with its former data")
        assert "recovered without this node" in site.log(1)
        assert (site.data(1) / "node.json").exists()
        site.wipe(1)
        site.resume(1)
        site.until_voting([1, 2, 3])
        site.halt(2)
        site.until_read(b"after")


@pytest.mark.deep
def test_two_survivors_of_five_keep_every_shard_that_either_holds():
    with Site(5) as site:
        site.fill(b"kept")
        site.until_caught_up()
        held = {s["id"] for s in site.status()["shards"] if {each["node"] for each in s["replicas"]} & {2, 4}}
        shards = {each["key"]: each["shard"] for each in site.http().call("GET", "/v1/objects?prefix=k/").json["objects"]}
        site.halt(1, 3, 5)
        until_down(site, 1, 3, 5)
        done = site.cli("cluster", "recover", "--yes", status=None)
        assert done.returncode == 0, done.stderr
        assert f"{8 - len(held)} lose ALL data" in done.stdout
        assert len(shards) == KEYS
        for key, shard in shards.items():
            wanted = 200 if shard in held else 404
            site.until(lambda key=key, wanted=wanted: site.http().get(key).status == wanted, f"{key} is not {wanted}")
        site.fill(b"after")
        site.until_voting([2, 4])


@pytest.mark.deep
def test_a_shard_whose_only_replica_was_emptied_begins_anew():
    with Site() as site:
        site.pool("solo", b'{"kind":"persistent","shards":3,"replicas":1}')
        site.fill(b"kept")
        site.fill(b"solo", "solo")
        site.wipe(3)
        site.resume(3)
        site.until(lambda: site.status()["nodes"][2]["rebuilding"], "node 3 does not wait")
        assert 404 not in site.read("solo")
        done = site.cli("cluster", "recover", "--yes", status=None)
        assert done.returncode == 0, done.stderr
        assert "pool solo: 2 shard(s) complete, 0 may lose their latest acknowledged writes, 1 lose ALL" in done.stdout
        site.until(lambda: site.read("solo") == {b"solo", 404}, "the other shards are not kept")
        site.until_read(b"kept")
        site.until_ready()
        site.fill(b"again", "solo")


@pytest.mark.deep
def test_a_rolled_back_node_can_be_the_only_survivor_and_recover_again():
    with Site() as site:
        site.fill(b"copied")
        site.until_caught_up()
        copy = site.snapshot(1)
        site.halt(1)
        site.resume(1)
        site.until_ready(1)
        site.fill(b"later", "other")
        site.halt(3)
        site.put_back(1, copy)
        site.resume(1)
        site.until_logged(1, "older copy or a clone")
        site.halt(2)
        site.until(lambda: site.status()["nodes"][0]["rebuilding"], "node 1 does not wait")
        until_down(site, 2, 3)
        assert "name the one with the latest data" in site.cli("cluster", "recover", "--yes", status=None).stderr
        done = site.cli("cluster", "recover", "--keep", 1, "--yes", status=None)
        assert done.returncode == 0, done.stderr
        site.until_read(b"copied")
        site.halt(1)
        site.wipe(2, 3)
        site.resume(1)
        site.until_read(b"copied")
        site.resume(2, 3)
        site.until_voting([1, 2, 3])
        site.until_caught_up()
        site.halt(1, 2)
        until_down(site, 1, 2)
        done = site.cli("cluster", "recover", "--yes", status=None)
        assert done.returncode == 0, done.stderr
        site.until_read(b"copied")
