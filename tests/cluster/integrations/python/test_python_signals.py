"""Blocks of samples: WAV in tensors, joining blocks, and the samples that a C lambda gets."""

import ctypes
import io
import random
import re
import struct
import subprocess
import wave
from datetime import timedelta

import numpy
import pytest
from harness import ROOT

import sluice
from sluice.signals import _wav

T0, MS = 1_777_615_200 * 10**9, 10**6
TYPE = "application/x-npy; rate=1000"


def pcm(numbers, width, channels=1, rate=8000):
    out = io.BytesIO()
    with wave.open(out, "wb") as file:
        file.setparams((channels, width, rate, 0, "NONE", ""))
        file.writeframes(b"".join((each + 128).to_bytes(1, "little") if width == 1 else each.to_bytes(width, "little", signed=True) for each in numbers))
    return out.getvalue()


def when(ms):
    return numpy.datetime64(T0 + ms * MS, "ns")


def put_blocks(store, key, starts_ms, content_type=TYPE):
    """Block n has the samples 100 n to 100 n + 99."""
    for number, ms in enumerate(starts_ms):
        store.put(key, numpy.arange(100, dtype="int16") + 100 * number, content_type, event_time=T0 + ms * MS)
    return store.tensor(key, clock="event")


@pytest.mark.parametrize("width", [1, 2, 3, 4])
def test_a_tensor_reads_pcm_exactly(store, key, width):
    top = 1 << 8 * width - 1
    store.put(key, pcm([-top, top - 1, 1, -1, 0, 5], width, channels=2), "audio/wav" if width % 2 else None)
    assert (store.tensor(key).numpy().astype(float) * top).tolist() == [[[-top, top - 1], [1, -1], [0, 5]]]
    assert store.tensor(key).signal().rate == 8000


def test_wav_files_from_pipes_and_with_floats_are_read_and_others_refused():
    described = struct.pack("<HHIIHHHHIH", 0xFFFE, 1, 48000, 192000, 4, 32, 22, 32, 0, 3) + bytes(14)
    for size in 8, 0, 0xFFFFFFFF:
        data = b"RIFF\0\0\0\0WAVELIST\3\0\0\0odd\0fmt (\0\0\0" + described + b"data" + struct.pack("<Iff", size, 0.25, -3)
        assert _wav.samples(data).tolist() == [0.25, -3]
    good = pcm(range(20), 2)
    assert len(_wav.samples(good + b"LIST\4\0\0\0INFO")) == 20
    for data, cause in (good[:-3], "cut off"), (good[:30], "lacks"), (good[:20] + b"\7" + good[21:], "encoding 7"), (good[:22] + b"\0" + good[23:], "0 channels"):
        with pytest.raises(ValueError, match=cause):
            _wav.samples(data)
    chance, refused = random.Random(1), []
    for _ in range(3000):
        data = bytearray(good[:chance.choice([len(good), chance.randrange(13, len(good))])])
        data[chance.randrange(min(44, len(data)))] = chance.choice([0, 1, 3, 255, chance.randrange(256)])
        try:
            assert _wav.samples(data).size <= len(data)
        except ValueError as error:
            refused.append(str(error))
    assert 0 < len(refused) < 3000 and all("WAV" in each for each in refused)


def test_blocks_join_despite_jitter_and_keep_their_gaps(store, key):
    tensor = put_blocks(store, key, [0, 104, 197, 600, 500])
    signal = tensor.signal()
    assert signal.gaps == [(when(300), when(500))]
    assert [(start, samples.tolist()) for start, samples in signal.segments] == [(when(0), [*range(300)]), (when(500), [*range(400, 500), *range(300, 400)])]
    assert numpy.isnan(signal.numpy()).nonzero()[0].tolist() == [*range(300, 500)] and signal.times[-1] == when(699)
    assert signal.numpy(fill=-1).dtype == "int16" and signal.pandas().iloc[500] == 400
    assert store.tensor(key).signal().gaps == signal.gaps
    with pytest.warns(sluice.InputWarning, match="replace 7 samples"):
        assert tensor.signal(tolerance=timedelta(0)).gaps == [(when(100), when(104)), (when(297), when(500))]


def test_a_slice_by_event_time_is_cut_to_the_sample(store, key):
    tensor = put_blocks(store, key, [0, 100, 500])
    for start, stop, expected in (50, 120, range(50, 120)), (10, 12, [10, 11]), (100, 101, [100]), (200, 502, [200, 201]), (300, 400, []):
        signal = tensor[when(start):when(stop)].signal()
        assert signal.numpy().tolist() == list(expected) and len(signal.pandas()) == len(expected)
    assert tensor[when(50):].signal().segments[0].start == when(50)


def test_drift_does_not_add_up_and_a_repeated_block_counts_once(store, key):
    assert put_blocks(store, key, range(0, 520, 104)).signal().gaps == [(when(300), when(312))]
    assert put_blocks(store, key + "again", [0, 100, 100]).signal().numpy().tolist() == [*range(100), *range(200, 300)]


def test_a_rate_is_never_guessed(store, key):
    for number, (content_type, cause) in enumerate([("application/x-npy", "has no rate"), (TYPE + "Hz", "not '1000Hz'"), ("application/x-npy;rate=0", "not '0'")]):
        tensor = put_blocks(store, f"{key}/{number}", [0], content_type)
        with pytest.raises(ValueError, match=cause):
            tensor.signal()
        assert tensor.signal(rate=50).times[1] == when(20)
    tensor = put_blocks(store, key, [0])
    with pytest.raises(ValueError, match="changed the length"):
        tensor[:, ::2].signal()
    store.put(key, [1, 2], 'application/json;Rate="500"', event_time=T0 + 10**9)
    with pytest.raises(ValueError, match=r"at 500 Hz, but .* at 1000 Hz"):
        tensor.signal()
    assert tensor[when(900):].signal().numpy().tolist() == [1, 2]


def test_long_gaps_are_not_filled(store, key):
    signal = put_blocks(store, key, [0, 10**9]).signal()
    assert len(signal.segments) == 2
    with pytest.raises(ValueError, match=r"use \.segments"):
        signal.numpy()


def test_a_lambda_joins_blocks(store, key, tmp_path):
    (tmp_path / f"{key}.py").write_text(f"""from sluice_lambda import on_key
@on_key("{key}/in")
def join(event, context):
    signal = context.tensor(event.key, clock="event").signal()
    context.put("{key}/out", [signal.rate, signal.numpy().sum().item()])
""")
    store.put_lambda(tmp_path / f"{key}.py")
    for number in 0, 1:
        store.put(f"{key}/in", pcm([8192] * 8, 2), "audio/wav", event_time=T0 + number * MS)
    assert store.wait_for(f"{key}/out", version=2).decode() == [8000, 4]


def test_the_guide_runs(store, monkeypatch):
    monkeypatch.setenv("SLUICE_URL", store.url)
    names = {}
    exec("".join(re.findall(r"(?s)```python\n(.*?)```", (ROOT / "docs/guides/signals.md").read_text())), names)
    assert isinstance(names["signal"], sluice.Signal)


class Samples(ctypes.Structure):
    _fields_ = (("values", ctypes.POINTER(ctypes.c_double)), ("count", ctypes.c_uint64), ("channels", ctypes.c_uint64), ("rate", ctypes.c_double),
                ("error", ctypes.c_char_p))


@pytest.fixture(scope="module")
def decode_in_c(tmp_path_factory):
    folder = tmp_path_factory.mktemp("samples")
    (folder / "decode.c").write_text("""#include "api/sluice_lambda.h"
int decode(const char *type, const char *value, unsigned size, struct sluice_samples *out)
{
    const struct sluice_lambda_object object = {"key", type, value, size, 1, 1, 1, 1, 0, 0};
    return sluice_samples_decode(&object, out);
}
""")
    strict = ["-Wall", "-Wextra", "-Wconversion", "-Wpedantic", "-Werror", f"-I{ROOT}", "decode.c"]
    subprocess.run(["c++", "-xc++", "-std=c++17", "-fsyntax-only", *strict], cwd=folder, check=True)
    subprocess.run(["cc", "-std=c11", "-O2", "-shared", "-fPIC", "-odecode.so", *strict], cwd=folder, check=True)
    library = ctypes.CDLL(str(folder / "decode.so"))

    def decode(data, content_type=""):
        out = Samples()
        assert (library.decode(content_type.encode(), data, len(data), ctypes.byref(out)) == 0) == (out.error is None)
        return out

    return decode


def saved(array, version=(1, 0)):
    out = io.BytesIO()
    numpy.lib.format.write_array(out, array, version)
    return out.getvalue()


def test_c_gets_the_numbers_that_numpy_saved(decode_in_c):
    chance = random.Random(1)
    arrays = [numpy.frombuffer(chance.randbytes(480) + b"\0" * 7 + b"\x80" + b"\xff" * 8, order + kind) for order in "<>" for kind in ("i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f4", "f8")]
    arrays += [numpy.arange(65536, dtype="u2").view("f2"), numpy.array([True, False]), numpy.empty(0)]
    for vector in arrays:
        for array in vector, vector.reshape(len(vector) // 2, 2), numpy.asfortranarray(vector.reshape(len(vector) // 2, 2)):
            found = decode_in_c(saved(array, (chance.randint(1, 3), 0)))
            assert (found.count, found.channels, found.rate) == (len(array), array.ndim, 0)
            with numpy.errstate(invalid="ignore"):
                numpy.testing.assert_array_equal(found.values[:array.size], array.ravel().astype(float))


def test_c_gets_the_rate_or_the_cause_of_a_refusal(decode_in_c):
    good = saved(numpy.zeros(4))
    rates = {TYPE: 1000, 'a/b;bitrate=3; RATE = "12.5" ;x=y': 12.5, "a/b;rates=3;rat =4": 0, "a/b;rate=2e3\nnote=x": 2000, "a/b\nnote=;rate=3": 0}
    assert {each: decode_in_c(good, each).rate for each in rates} == rates
    for rate in "", "0", "-1", "nan", "inf", "25.6k", "1,5":
        assert b"the rate must be" in decode_in_c(good, f"a/b;rate={rate}").error
    refused = [(b"[1, 2, 3, 4, 5]", b"not an uncompressed .npy"), (good[:40], b"cut off"), (good[:-8], b"does not match"), (good + b"\0", b"does not match")]
    refused += [(saved(numpy.zeros(2, dtype)), b"integers or floats") for dtype in ("c8", "U1", "M8[s]", "f4,f4", "O", numpy.longdouble)]
    refused += [(saved(numpy.zeros(shape)), b"must have the shape") for shape in ((), (2, 2, 2), (2, 0))]
    for data, cause in refused:
        assert cause in decode_in_c(data).error
