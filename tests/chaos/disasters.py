"""Faults that an operator causes: a replaced disk, a restored snapshot, a new address."""

import shutil
import signal
import time

from faults import Fault, Kill


class Wipe(Kill):
    kind = "disk replaced"
    patience = 600  # everything is copied, in a tenth of the leaders' time
    seconds = (0.2, 2.0)

    def begin(self):
        super().begin()
        shutil.rmtree(self.lab.directory / f"node{self.node}" / "data")


class Rollback(Fault):
    """The node runs on after a snapshot of its machine, and then starts from that snapshot."""

    kind = "disk rolled back"
    seconds = (2.0, 5.0)

    def begin(self):
        self.data, self.copy = self.lab.directory / f"node{self.node}" / "data", self.lab.directory / f"copy{self.node}"
        self.process.kill(signal.SIGSTOP)
        shutil.copytree(self.data, self.copy)
        self.process.kill(signal.SIGCONT)
        # Copying takes a while. Peers can only notice a rollback behind progress that they have heard of.
        self.until = max(self.until, time.monotonic() + self.seconds[0])

    def end(self):
        self.process.kill(signal.SIGKILL)
        shutil.rmtree(self.data)
        shutil.move(self.copy, self.data)
        self.process.start()


class Move(Kill):
    """Processes that are running are not told the new address; those that start later are."""

    kind = "new address"
    seconds = (0.2, 2.0)

    def begin(self):
        super().begin()
        old = self.lab.addresses[self.node]
        host, port = old.rsplit(":", 1)
        new = self.lab.addresses[self.node] = f"{host}:{int(port) + 1}"
        for process in self.lab.processes():
            process.command = [part.replace(old, new) for part in process.command]


ACCIDENTS = [Wipe, Rollback, Move]
# Only one of these happens at a time: the root pool has three replicas also in a cluster of five.
LOSSES = (Wipe, Rollback)
