"""A node whose index thread is behind delays commits, and goes on serving reads."""

import pathlib
import subprocess

import pytest
from harness import Cluster

PATIENCE_S = 60
VALUE_MIB, DELAYS_AT_MIB, WAITS_AT_MIB = 4, 48, 64


@pytest.mark.deep
def test_reads_are_served_while_writes_wait_for_the_index(tmp_path: pathlib.Path) -> None:
    library, stall = tmp_path / "stalled_index.so", tmp_path / "stall"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("stalled_index.c")], check=True)
    cluster = Cluster(nodes=1)
    cluster.nodes[1].env = {"LD_PRELOAD": str(library), "STALL_FILE": str(stall)}
    with cluster:
        http = cluster.http(PATIENCE_S)
        cluster.wait_for(lambda: http.put("small", b"small").status < 300, PATIENCE_S, "the node takes no writes")
        stall.touch()
        try:
            taken, value = DELAYS_AT_MIB // VALUE_MIB, bytes(VALUE_MIB << 20)
            statuses = [http.put(f"large/{i}", value, Sluice_Timeout="30s").status for i in range(taken)]
            assert set(statuses) == {201}, statuses
            # More than the reactor could hand to the index thread without waiting.
            statuses += [http.put(f"large/{i}", value, Sluice_Timeout="500ms").status for i in range(taken, WAITS_AT_MIB // VALUE_MIB + 2)]
            assert statuses[-1] in (429, 504), statuses
            cluster.wait_for(lambda: http.get("small").body == b"small", PATIENCE_S, "the node serves no reads")
        finally:
            stall.unlink()
        cluster.wait_for(lambda: http.put("small", b"again").status < 300, PATIENCE_S, "writes do not resume")
        for i, status in enumerate(statuses):
            assert status >= 300 or len(http.get(f"large/{i}").body) == VALUE_MIB << 20
