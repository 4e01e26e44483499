"""A disk whose syncs a test can delay or pause, for the processes that it starts with `SlowDisk.env`."""

import contextlib
import pathlib
import subprocess

FOREVER_MS = 10**12


class SlowDisk:
    """`path` is a new name in an existing folder. A change also applies to the syncs that are already waiting."""

    def __init__(self, path, ms=0):
        self.path = pathlib.Path(path)
        library = self.path.with_name("slow_syncs.so")
        if not library.exists():
            subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_suffix(".c")], check=True)
        self.env = {"LD_PRELOAD": str(library), "SLOW_SYNC_LINK": str(self.path)}
        self.set(ms)

    def set(self, ms):
        """Makes each sync and synchronous write take `ms` milliseconds longer."""
        self.ms = ms
        temporary = self.path.with_name(self.path.name + ".new")
        temporary.symlink_to(str(round(ms)))
        temporary.rename(self.path)

    @contextlib.contextmanager
    def paused(self):
        """No sync finishes until the block ends."""
        before = self.ms
        self.set(FOREVER_MS)
        try:
            yield
        finally:
            self.set(before)


def slow_disk(cluster, *ids, ms=0):
    """Gives the nodes `ids`, or all nodes, one SlowDisk from their next start on."""
    disk = SlowDisk(cluster.directory / "-".join(["sync-delay", *map(str, ids)]), ms)
    for node in (cluster.nodes[each] for each in ids or cluster.nodes):
        node.env = {**(node.env or {}), **disk.env}
    return disk
