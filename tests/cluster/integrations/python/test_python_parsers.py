"""The client's parsers of multipart histories and event streams, on input that is split, cut off or changed."""

import http.client
import io
import os
import random

import pytest
from sluice._remote import _parts
from sluice._watch import _events

SEED = int(os.environ.get("SLUICE_SEED", "1"))
ROUNDS = 300
TRICKY = [b"", b"\r\n", b"\n", b"--b--\r\n", b"--b\r\n", b":", b" ", b"data: ", b"Content-Length: 1\r\n", b"\xff\0", b"-", b"9" * 30, b"x" * 5000]


class Trickle(io.RawIOBase):
    """A response whose bytes arrive in pieces of random sizes."""

    def __init__(self, data, chance):
        self.data, self.chance = io.BytesIO(data), chance

    def readable(self):
        return True

    def read1(self, size):
        return self.data.read(min(size, self.chance.choice([1, 2, 7, 100, 10_000])))

    def readinto(self, buffer):
        piece = self.read1(len(buffer))
        buffer[:len(piece)] = piece
        return len(piece)


@pytest.fixture
def chance():
    print("seed", SEED)
    return random.Random(SEED)


def noise(chance):
    return b"".join(chance.choices(TRICKY, k=chance.randrange(4)))


def changed(data, chance):
    at = chance.choice([chance.randrange(len(data)), data.find(b": ", chance.randrange(len(data))) + 2])
    return data[:at] + chance.choice([*TRICKY, chance.randbytes(1)]) + data[at + chance.randrange(3):]


def multipart(chance):
    parts = [(b'"1.%d"' % number, noise(chance)) for number in range(chance.randrange(4))]
    return parts, b"".join(b"--b\r\nETag: %s\r\nContent-Length: %d\r\n\r\n%s\r\n" % (etag, len(value), value) for etag, value in parts) + b"--b--\r\n"


def read_parts(data, chance):
    """The parts, and whether the parser took the body for complete."""
    found = []
    try:
        found.extend(_parts(Trickle(data, chance)))
    except http.client.IncompleteRead:
        return found, False
    return found, True


def test_a_multipart_body_gives_whole_parts_and_reports_a_cut(chance):
    for _ in range(ROUNDS):
        parts, body = multipart(chance)
        assert read_parts(body, chance) == (parts, True)
        found, complete = read_parts(body[:chance.randrange(len(body))], chance)
        assert found == parts[:len(found)] and not complete


def test_a_corrupt_multipart_body_counts_as_a_broken_connection(chance):
    outcomes = set()
    for _ in range(4 * ROUNDS):
        body = changed(multipart(chance)[1], chance)
        found, complete = read_parts(body, chance)
        assert all(value + b"\r\n" in body for _, value in found)
        outcomes.add(complete)
    assert outcomes == {False, True}


def event_stream(chance):
    """Each event with the offset of its end, and the stream, which also has comments and events without data."""
    events, stream = [], b": hello\n\n"
    for _ in range(chance.randrange(5)):
        fields = {name: noise(chance).replace(b"\n", b"").replace(b"\r", b"") for name in chance.sample([b"id", b"event", b"data"], chance.randint(1, 3))}
        stream += b"".join(b"%s: %s\n%s" % (name, value, chance.choice([b"", b":\n"])) for name, value in fields.items()) + b"\n"
        if b"data" in fields:
            events.append((fields, len(stream)))
    return events, stream


def test_an_event_stream_gives_exactly_its_complete_events(chance):
    for _ in range(ROUNDS):
        events, stream = event_stream(chance)
        for size in len(stream), chance.randrange(len(stream)):
            assert list(_events(Trickle(stream[:size], chance))) == [fields for fields, end in events if end <= size]


def test_a_corrupt_event_stream_reads_the_same_however_it_is_split(chance):
    for _ in range(ROUNDS):
        stream = changed(event_stream(chance)[1], chance)
        assert list(_events(Trickle(stream, chance))) == list(_events(io.BytesIO(stream)))
