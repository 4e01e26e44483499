"""The MQTT publisher continues past one pool's retention, and past a corrupt value."""

import random

import pytest
from corruption import corrupt_value
from history_kit import hasty, wait_until_trimmed
from mqtt_kit import Site

pytestmark = pytest.mark.deep


def test_a_stopped_bridge_later_publishes_all_that_is_left(tmp_path):
    value = random.Random(1).randbytes(5000)
    with hasty() as cluster, Site(cluster, tmp_path) as site:
        site.configure("pools", "cam", shards=1, retention={"count": 1})
        site.configure("pools", "live", shards=1, kind="volatile")
        bridge = site.bridge("--publish", site.name).up()
        bridge.stop()
        for each in b"1", value, b"3":
            site.write("cow", each)
            site.write("cam/gate", each[:1])
        wait_until_trimmed(cluster, {f"{site.name}/cam/gate": 1})
        corrupt_value(cluster, value)
        device = site.device("#")
        bridge.up()
        for _ in range(3):
            site.write("live/a", b"old")
        assert sorted(device.take(6)) == [("cam/gate", b"3"), ("cow", b"1"), ("cow", b"3"), *[("live/a", b"old")] * 3]
        letters = {(each["kind"], each.get("pool") or each["topic"]) for each in site.dead_letters()}
        assert letters == {("gap", f"{site.name}/cam"), ("gap", f"{site.name}/live"), ("change", "cow")}

        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        site.write("live/a", b"new")
        assert device.take(1) == [("live/a", b"new")]
