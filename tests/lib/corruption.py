"""Corrupts stored values."""

import signal


def corrupt_value(cluster, value):
    """Restarts the cluster with one bit flipped in every copy of a value. Its last 1,000 bytes must be random."""
    for node in cluster.nodes.values():
        node.kill(signal.SIGTERM)
    sample, flipped = value[-500:-468], 0
    for path in cluster.directory.glob("node*/store/*"):
        if path.suffix in (".blob", ".values") and (at := path.read_bytes().find(sample)) >= 0:
            with path.open("r+b") as file:
                file.seek(at)
                flipped += file.write(bytes([sample[0] ^ 1]))
    assert flipped, "the value is in none of the nodes' files"
    for node in cluster.nodes.values():
        node.start()
    cluster.wait_ready(60)
