"""Real programs on a mount, while the nodes of a cluster of three are killed and restarted in turn."""

import contextlib
import itertools
import os
import random
import shutil

import pytest
from harness import Busy, Cluster
from kills import caught_up
from mount_kit import MIB, listing, shell
from random_operations import compare, tree
from waiting import wait_for

pytestmark = pytest.mark.deep

GIT = "export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1; git() { command git -c user.name=test -c user.email=test@localhost \"$@\"; }\n"
VICTIMS = itertools.cycle([1, 2, 3])


@pytest.fixture(scope="module")
def cluster(mountable):
    with Cluster(nodes=3) as started:
        yield started


class Killer(Busy):
    """Kills a node that leads a shard, restarts it, and goes on once it has caught up."""

    def __init__(self, cluster):
        super().__init__(self.run, [cluster])
        self.kills, self.error = 0, None

    def run(self, cluster):
        try:
            while not self.stopping.wait(0.1):
                leaders = {shard["leader"] for shard in cluster.status()["shards"]}
                if (victim := next(VICTIMS)) in leaders:
                    cluster.nodes[victim].kill()
                    self.kills += 1
                    self.stopping.wait(0.3)
                    cluster.nodes[victim].start()
                    wait_for(lambda victim=victim: caught_up(cluster, victim), 55, f"node {victim} does not catch up")
        except Exception as error:
            self.error = error


@pytest.fixture
def rounds(cluster, top):
    """New folders in the mount, one after the other, until two nodes have been killed during the work in them."""
    def folders():
        with killer:
            for number in itertools.count():
                (folder := top / str(number)).mkdir()
                yield folder
                assert killer.error is None
                if killer.kills >= 2:
                    break

    killer = Killer(cluster)
    with contextlib.closing(folders()) as generator:
        yield generator


@pytest.fixture
def source(scratch):
    """A local tree with several sizes, modes and times, links, and an empty folder."""
    chance, top = random.Random(1), scratch / "source"
    for number in range(40):
        path = top / f"folder {number % 3}" / ("Zoë" if number % 2 else "") / f"file{number}.txt"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(chance.randbytes(3 * MIB if number == 7 else chance.choice([0, 10, 5000, 70000])))
        path.chmod(chance.choice([0o644, 0o600, 0o755, 0o444]))
    (top / "empty").mkdir(0o700)
    (top / "link").symlink_to("folder 0/file0.txt")
    (top / "dangling").symlink_to("nowhere")
    for path in top.rglob("*"):
        os.utime(path, ns=(0, chance.randrange(10**18, 15 * 10**17)), follow_symlinks=False)
    return top


def need(program):
    if shutil.which(program) is None:
        pytest.skip(f"{program} is not installed")


@pytest.mark.parametrize("script", ["cp -a {} copy", "rsync -a {}/ copy", "mkdir copy; tar -C {} --format=posix -c . | tar -C copy -xp"], ids=["cp", "rsync", "tar"])
@pytest.mark.long_variants("cp", "rsync")
def test_a_tree_is_copied_in_and_out_with_its_modes_and_times(rounds, other, source, scratch, script):
    need("rsync" if "rsync" in script else "tar")
    expected = tree(source, exact_times=True)
    for folder in rounds:
        assert shell(f"exec 2>&1; {script.format(source)}", folder) == ""
    for name in listing(other):
        assert tree(other / name / "copy", exact_times=True) == expected
    assert shell(f"exec 2>&1; {script.format(other / '0/copy')}", scratch) == ""
    assert tree(scratch / "copy", exact_times=True) == expected


@pytest.mark.long
def test_rsync_finds_nothing_to_do_and_then_only_the_changes(rounds, other, source):
    need("rsync")
    for folder in rounds:
        shell(f"rsync -a {source}/ .", folder)
        assert shell(f"rsync -ai {source}/ .", other / folder.name) == ""
        shell(f"echo more >>added; rm -f link; mv 'folder 0' moved; mv 'folder 1' 'folder 0'; mv moved 'folder 1'; rsync -a --delete ./ {folder}", source)
        assert tree(other / folder.name, exact_times=True) == tree(source, exact_times=True)


@pytest.mark.long
@pytest.mark.alone
def test_git_clones_commits_and_checks(rounds, other, source):
    shell(GIT + "git init -q -b main; git add .; git commit -qm one; echo more >new; git add .; git commit -qm two", source)
    for folder in rounds:
        script = f"""git clone -q file://{source} clone; cd clone; git fsck --strict; git status --porcelain
            git checkout -qb work HEAD~; git mv 'folder 1' renamed; git commit -qm three; git merge -q --no-edit main; git gc -q"""
        assert shell(GIT + script, folder) == ""
        assert shell(GIT + "git fsck --strict --no-dangling; git status --porcelain; git rev-list --count HEAD", other / folder.name / "clone") == "4\n"


@pytest.mark.parametrize("script", ["sed -i s/open/closed/ gate.txt",
                                    "vim.tiny -u NONE -i NONE -es -c 'set writebackup backupcopy=no' -c s/open/closed/ -c wq gate.txt",
                                    "vim.tiny -u NONE -i NONE -es -c 'set writebackup backupcopy=yes' -c s/open/closed/ -c wq gate.txt"],
                         ids=["sed", "vim renames", "vim overwrites"])
def test_an_editor_saves_whole_versions(rounds, store, other, script):
    need(script.split()[0])
    for folder in rounds:
        name = f"{folder.name}/gate.txt"
        store.put(name, b"gate open\n", Sluice_Labels="fs.mode=640")
        shell(script, folder)
        values = [value for value in store.values(name) if value is not None]
        assert list(dict.fromkeys(values)) == [b"gate open\n", b"gate closed\n"]
        assert (listing(other / folder.name), (other / name).read_bytes(), (other / name).stat().st_mode & 0o777) == (["gate.txt"], b"gate closed\n", 0o640)


@pytest.mark.long
def test_ffmpeg_writes_and_reads_an_mp4(rounds, store, other, scratch):
    need("ffmpeg")
    encode = "ffmpeg -v error -f lavfi -i testsrc=duration=2:size=320x240 -threads 1 -c:v mpeg4 -q:v 1 -g 1 -bitexact plain.mp4"
    remux = "ffmpeg -v error -i plain.mp4 -c copy -movflags +faststart -bitexact fast.mp4"
    shell(f"{encode}; {remux}", scratch)
    for folder in rounds:
        shell(f"{encode}; {remux}", folder)
        assert store.values(f"{folder.name}/plain.mp4") == [(scratch / "plain.mp4").read_bytes()]
        assert store.values(f"{folder.name}/fast.mp4") == [(scratch / "fast.mp4").read_bytes()]
    assert shell("ffmpeg -v error -xerror -i 0/fast.mp4 -f framecrc - | grep -c ^0", other) == "50\n"


@pytest.mark.parametrize("job", ["--rw=write --bs=1m --size=70m", "--rw=randwrite --bsrange=1k-64k --size=4m --numjobs=2 --fsync=50",
                                 "--rw=randwrite --bs=4k --size=4m --ioengine=mmap"], ids=["sequential", "random", "mmap"])
@pytest.mark.long_variants("sequential", "mmap")
def test_fio_verifies_what_it_wrote(rounds, other, job):
    need("fio")
    command = f"fio --name=job {job} --verify=crc32c --verify_fatal=1 --verify_state_save=0 --end_fsync=1"
    for folder in rounds:
        assert "err= 0" in shell(command, folder)
        assert "err= 0" in shell(f"{command} --verify_only", other / folder.name)


@pytest.mark.long
def test_random_operations_match_a_local_folder_during_failovers(rounds, other, scratch):
    for folder in rounds:
        (local := scratch / f"local{folder.name}").mkdir()
        compare(100 + int(folder.name), 400, local, folder)
        wait_for(lambda local=local, folder=folder: tree(other / folder.name) == tree(local), 30, "the second mount shows another tree")
