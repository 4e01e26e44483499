"""What is refused: other writers, cycles, bad definitions, and tokens without the role."""

import json

import pytest
from harness import free_ports
from mirror_sites import Mirror, Site
from sluice_cli import run_cli
from waiting import wait_for


def test_a_prefix_has_one_writer_until_the_mirror_is_removed(mirror):
    mirror.put("k")
    mirror.add()
    mirror.add(bandwidth="500kB/s", glob=None)
    mirror.check()
    for method in ("PUT", "DELETE"):
        refused = mirror.target.ask(method, f"objects/{mirror.into}k")
        assert refused.status == 403 and b"a mirror writes this prefix" in refused.body
    mirror.target.put(mirror.into[:-1], b"beside it")
    with Mirror("second", mirror.source, mirror.target, mirror.direction) as second:
        for into in (mirror.into, mirror.into + "below", "copy"):
            assert b"one writing site" in second.try_add(into=into, resume=True).body
        assert [len(site.ok("GET", "mirrors")["mirrors"]) for site in (mirror.source, mirror.target)] == [1, 1]
    assert mirror.try_add(into="elsewhere").status == mirror.try_add(prefix="elsewhere").status == 409
    mirror.owner.ok("DELETE", f"mirrors/{mirror.name}")
    assert b"not empty" in mirror.try_add().body
    assert mirror.source.ok("GET", "mirrors") == mirror.target.ok("GET", "mirrors") == {"mirrors": []}
    mirror.target.put(mirror.into + "k", b"free again")
    mirror.target.put(mirror.into + "own", b"written here")
    mirror.add(resume=True)
    mirror.catch_up()
    assert mirror.target.values(mirror.into, clock="source") == mirror.source.values(mirror.prefix)


def test_the_tombstones_of_an_earlier_mirror_count_as_objects(push):
    push.put("k")
    push.source.delete(push.prefix + "k")
    push.add()
    push.check()
    push.owner.ok("DELETE", f"mirrors/{push.name}")
    assert b"not empty" in push.try_add(prefix="another").body


@pytest.mark.parametrize("direction", ["to", "from"])
def test_cycles_are_refused(push, direction):
    a, b = push.source, push.target
    push.add()
    with Mirror("hop", b, b, direction) as hop, Mirror("back", b, a, direction) as back:
        for into in ("hop", "hop/below"):
            assert b"cycle" in hop.try_add(into=into).body
        hop.add(prefix=push.into, into="third")
        for prefix in (push.into, "third/part"):
            assert b"cycle" in back.try_add(prefix=prefix, into=push.prefix + "back").body
        assert [len(site.ok("GET", "mirrors")["mirrors"]) for site in (a, b)] == [1, 3]


def test_the_other_cluster_can_remove_its_end(push):
    push.add()
    with push.disconnected():
        assert b"--force" in push.owner.ask("DELETE", f"mirrors/{push.name}").body
    push.other.ok("DELETE", "mirrors/" + push.status()["name"])
    push.fails_with("has no mirror")
    doctor = run_cli("doctor", "--url", push.owner.url, status=None)
    assert f"{push.name} is failing" in doctor.stdout
    assert push.try_add().status == 409


def test_bad_definitions_name_the_cause_and_leave_nothing(push):
    for options, words in [
        ({"prefix": "/"}, "not the root"), ({"into": "_sluice"}, "_sluice/"), ({"into": "a//b"}, "into"), ({"prefix": "p" * 257}, "256"),
        ({"to": push.link.url.removeprefix("http://")}, "URL"), ({"from": push.link.url}, "either"), ({"to": push.link.url + "/v1"}, "without a path"),
        ({"to": f"http://127.0.0.1:{free_ports(1)[0]}"}, "cannot reach"), ({"token": "a\r\nb"}, "token"), ({"ca": "ca.pem"}, "PEM"),
        ({"every": "10"}, "unit"), ({"heartbeat": "2h"}, "1h"), ({"bandwidth": "5Mbit"}, "bandwidth"), ({"bandwidth": "5Mb"}, "bytes"),
        ({"one_in": 0}, "one_in"), ({"label": "a=b"}, "list"), ({"glob": "*.jpg"}, "whole source keys"), ({"colour": 1}, "colour"),
        ({"prefix": "farm/*"}, "--glob"), ({"glob": push.prefix}, "glob"),
    ]:
        refused = push.try_add(**options)
        assert refused.status >= 400 and words in refused.json["detail"], options
    assert push.source.ok("GET", "mirrors") == push.target.ok("GET", "mirrors") == {"mirrors": []}


def test_a_token_reaches_only_its_prefix_and_is_never_shown(two_sites, tmp_path):
    admin, centre = "a" * 40, Site()
    (tmp_path / "tokens").write_text(json.dumps({"tokens": [{"token": admin, "subject": "root", "role": "admin"}]}))
    with centre, Mirror("north", two_sites[0], centre, "to") as up, Mirror("models", centre, two_sites[0], "from") as down:
        centre.gateway.kill()
        centre.gateway.command += ["--tokens", str(tmp_path / "tokens"), "--audit-log", str(tmp_path / "audit")]
        centre.gateway.start()
        root = {"Authorization": "Bearer " + admin}
        wait_for(lambda: centre.ask("GET", "tokens", **root).status == 200, 30, "the gateway does not start")
        token = centre.ok("POST", "tokens", {"subject": "north", "grants": ["write:copy/north/", "read:models/"]}, **root)["token"]
        assert b"401" in up.try_add().body
        for mirror, options in [(up, {"into": "copy"}), (up, {"into": "models"}), (down, {"prefix": "other"}), (down, {"hold_age": "8d"})]:
            assert b"403" in mirror.try_add(token=token, **options).body, options
        up.add(token=token)
        down.add(token=token)
        centre.ok("PUT", "mirrors/own", {"prefix": "a", "into": "b", "to": centre.url, "token": admin}, **root)
        listed = centre.ok("GET", "mirrors", **root)
        foreign = next(each["name"] for each in listed["mirrors"] if each["name"].startswith("own@"))
        for step in ("page", "close"):
            centre.ask("POST", f"mirror-targets?prefix=copy/north/&name={foreign}&step={step}", Authorization="Bearer " + token)
        assert centre.ok("GET", f"mirrors/{foreign}", **root)["into"] == "b/"
        wait_for(lambda: "putMirror" in (tmp_path / "audit").read_text(), 30, "the audit log lacks the mirror")
        logs = [path.read_text() for path in (tmp_path / "audit", centre.gateway.log, centre.nodes[1].log)]
        assert admin not in str([listed, centre.ok("GET", "cluster", **root), logs])
