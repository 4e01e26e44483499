"""Files that are larger than the mount's memory."""

import concurrent.futures
import os
import random
import zlib

import pytest
from mount_kit import MIB, append, opened
from waiting import wait_for

pytestmark = pytest.mark.deep

BLOCK = random.Random(0).randbytes(MIB)


def block(number):
    return number.to_bytes(8, "big") + BLOCK[8:]


def write_blocks(file, count):
    for number in range(count):
        file.write(block(number))


def checksum(blocks):
    total = 0
    for each in blocks:
        total = zlib.crc32(each, total)
    return total


def test_a_large_file_streams_in_bounded_memory(store, mount):
    count, writer, reader = 320, mount(), mount()
    before = reader.memory_mib("VmRSS")
    with open(writer.path / "file", "wb") as file:
        write_blocks(file, count)
    assert [each["size"] for each in store.history("file")] == [count * MIB]
    assert writer.memory_mib("VmHWM") - before < 128
    wait_for(lambda: not writer.saved(), 30, "the spool folder is not emptied")

    def read(numbers):
        with opened(reader.path / "file", "r") as file:
            return [number for number in numbers if os.pread(file.fileno(), MIB, number * MIB) != block(number)]

    with concurrent.futures.ThreadPoolExecutor(16) as threads:
        assert sum(threads.map(read, [range(start, start + 20) for start in range(0, count, 20)]), []) == []
    assert reader.memory_mib("VmHWM") - before < 128 + 32


@pytest.mark.parametrize("size", [MIB - 1, MIB, MIB + 1, 64 * MIB, 64 * MIB + 1])
def test_files_at_the_thresholds_read_back(store, top, other, size):
    value = (BLOCK[:-7] * 66)[:size]
    (top / "file").write_bytes(value)
    append(top / "file", b"+")
    assert [each["size"] for each in store.history("file")] == [size, size + 1]
    assert checksum([(other / "file").read_bytes()]) == checksum([value, b"+"])


def test_a_header_can_be_rewritten_after_the_upload_has_passed_it(store, top):
    with open(top / "file", "w+b") as file:
        write_blocks(file, 90)
        file.seek(3)
        assert file.read(100) == block(0)[3:103]
        file.seek(0)
        file.write(b"a header")
        file.truncate(80 * MIB)
    assert len(store.history("file")) == 1
    assert checksum([store.get("file")]) == checksum([b"a header", BLOCK[8:], *map(block, range(1, 80))])


def test_a_large_file_can_be_renamed_or_unlinked_during_its_upload(store, top):
    with open(top / "renamed", "wb") as renamed, open(top / "unlinked", "wb") as unlinked:
        for file in renamed, unlinked:
            write_blocks(file, 70)
        (top / "renamed").rename(top / "final")
        (top / "unlinked").unlink()
        for file in renamed, unlinked:
            file.write(b"end")
    assert (store.names(), store.history("renamed"), store.history("unlinked")) == (["final"], [], [])
    assert checksum([store.get("final")]) == checksum([*map(block, range(70)), b"end"])


def test_many_open_files_with_changes_are_all_committed(store, top):
    files = [opened(top / str(number), "w") for number in range(300)]
    for number, file in enumerate(files):
        file.write(b"%d" % number)
    for file in files:
        file.close()
    assert store.contents() == {str(number): b"%d" % number for number in range(300)}
