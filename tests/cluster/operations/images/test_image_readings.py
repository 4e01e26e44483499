"""Small readings take little space in an image, and each comes back with its number and times."""

import signal

import pytest
import sluice
from image_kit import back_up, contents
from mirror_sites import Site
from waiting import wait_for


@pytest.mark.deep
def test_interleaved_readings_are_compressed_and_restored_exactly(tmp_path):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/barn", {"shards": 1})
        with sluice.Client(source.url, timeout=60) as client:
            # One key fills several pages of the index, and the others come in descending order.
            client.put_many((f"barn/{key}", n, 1.7e9 + n) for n in range(4000) for key in ["often", 90 - n % 30])
        for number in range(1100):  # more entries than one message has
            source.put(f"barn/{number % 3}", b"%d" % number)
        assert source.ask("PUT", "objects/barn/1", b"refused", If_None_Match="*").status == 412
        source.ok("DELETE", "objects/barn/2")
        source.nodes[1].kill(signal.SIGTERM)
        source.nodes[1].start()

        def is_small():
            """What only memory has so far is not compressed."""
            manifest = back_up(source, tmp_path)
            return int(manifest["bytes"]) < 50 * int(manifest["versions"])

        wait_for(is_small, 60, "a reading takes over 50 bytes")
        target.cli("restore", tmp_path)
        assert contents(target) == contents(source)
