"""An ext4 file system on a loop device, which can lose power. The image of the folder DISK is DISK.ext4."""

import contextlib
import errno
import fcntl
import os
import struct
import subprocess

from harness import Skip
from waiting import wait_for

EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2
# With these mount options, ext4 does not make up for a missing sync by a timed commit, or at a rename.
STRICT = "loop,noauto_da_alloc,commit=600,noinit_itable"


def mount(disk, options):
    subprocess.run(["mount", "-o", options, f"{disk}.ext4", disk], check=True)


@contextlib.contextmanager
def loop_disk(disk, size):
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        raise Skip("needs root and loop devices")
    disk.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-E", "lazy_journal_init", f"{disk}.ext4", size], stdout=subprocess.DEVNULL, check=True)
    mount(disk, STRICT)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", disk], check=False)
    os.unlink(f"{disk}.ext4")  # a failure leaves it for inspection


def cut_power(disk):
    """Drops the page cache and the journal's open transaction."""
    folder = os.open(disk, os.O_RDONLY)
    fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
    os.close(folder)


def remounted(disk, options):
    """A sandbox that is starting anywhere on the host holds a copy of the mount. Until it lets go, a new mount gets the
    file system that was shut down."""
    wait_for(lambda: subprocess.run(["umount", disk], capture_output=True, check=False).returncode == 0, 60, f"{disk} stays busy")
    mount(disk, options)
    try:
        os.close(os.open(f"{disk}/probe", os.O_CREAT | os.O_WRONLY))
    except OSError as error:
        return error.errno == errno.ENOSPC
    return True


def restore_power(disk, options="loop"):
    wait_for(lambda: remounted(disk, options), 60, f"{disk} stays shut down")
