import contextlib
import itertools
import os
import pathlib
import shutil
import sys
import tempfile
import uuid

import pytest
from harness import Cluster
from mount_kit import Mount, Store, why_not_mountable
from mount_proxy import Proxy


@pytest.fixture(scope="session")
def mountable():
    if reason := why_not_mountable():
        pytest.skip(reason)


@pytest.fixture(scope="session")
def shared_cluster(mountable):
    """One node whose pools with a retention policy keep little history."""
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 300)) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    """A module whose tests stop processes replaces this."""
    return shared_cluster


@pytest.fixture
def store(cluster):
    return Store(cluster.http_port, f"t{uuid.uuid4().hex[:11]}")


@pytest.fixture
def scratch():
    """A local folder that other users can enter. Unlike tmp_path, it is gone after the test with its large files."""
    folder, umask = pathlib.Path(tempfile.mkdtemp(prefix="sluice-mount-")).resolve(), os.umask(0o022)
    folder.chmod(0o755)
    yield folder
    os.umask(umask)
    shutil.rmtree(folder)


@pytest.fixture
def mount(store, scratch):
    """Starts a mount, by default of the store's prefix. A test fails if one has exited and the test did not wait for it."""
    numbers = itertools.count()

    def finish(mounted):
        died = mounted.guard.returncode is None and mounted.process.poll() is not None
        mounted.close()
        print(f"--- {mounted.path}\n{mounted.log()[-4000:]}", file=sys.stderr)
        assert not died, f"the mount exited with {mounted.process.returncode}"

    def start(*options, prefix=store.prefix, port=store.port, token=None):
        mounted = Mount(scratch / f"mount{next(numbers)}", port, *(("--prefix", prefix) if prefix else ()), *options, token=token)
        stack.callback(finish, mounted)
        return mounted

    with contextlib.ExitStack() as stack:
        yield start


@pytest.fixture
def top(mount):
    return mount().path


@pytest.fixture
def other(mount):
    """A second mount of the same prefix."""
    return mount().path


@pytest.fixture
def proxy(store):
    with contextlib.closing(Proxy(store.port)) as started:
        yield started


@pytest.fixture
def proxied(mount, proxy):
    return mount(port=proxy.port).path
