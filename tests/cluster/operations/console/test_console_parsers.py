"""The console's parsers, in the browser, against Python's results and against mutated input."""

import base64
import datetime
import io
import json
import random
import struct
import zoneinfo

import numpy
import pytest
from browser import ZONE
from PIL import Image
from plant import npy

SEED = 5
NOW = 1_795_401_600 * 10**9  # 2026-11-23 03:40 in the browser's zone


@pytest.fixture
def chance():
    print("seed", SEED)
    return random.Random(SEED)


@pytest.fixture
def apply(page, three_nodes):
    """Calls a function of `module` and `input` for each input. A result is {error} if it throws."""
    page.open(three_nodes.http_port, "cluster")
    return lambda file, body, inputs: json.loads(page.run(f"""
      const module = await import('/console/{file}');
      const call = async (input) => {body};
      return JSON.stringify(await Promise.all(JSON.parse(args[0]).map((input) => call(input).catch((error) => ({{error: `${{error.name}}: ${{error.message}}`}})))));
      """, json.dumps(inputs)))


def mutate(chance, items, alphabet):
    items = list(items)
    for _ in range(chance.randrange(1, 4)):
        at = chance.randrange(len(items) + 1)
        items[at:at + chance.randrange(3)] = chance.choices(alphabet, k=chance.randrange(3))
    return items


def test_times(apply, chance):
    parse = f"String(module.parseTime(input, {NOW}n))"
    good = {
        "2026-11-23T02:40:00Z": NOW, "2026-11-23 03:40": NOW, " 2026-11-23 03:40:00.000 +01:00 ": NOW, "2026-11-22 21:10-0530": NOW, "3:40": NOW,
        "03:40:01,5": NOW + 1_500_000_000, "2026-11-23": NOW - 13_200 * 10**9, "-5m": NOW - 300 * 10**9, "-1w": NOW - 7 * 86400 * 10**9, "1y ago": NOW - 365 * 86400 * 10**9,
        "1.5 h ago": NOW - 5400 * 10**9,
        "1795401600s": NOW, "1795401600000 ms": NOW, "1795401600.000000001": NOW + 1, str(NOW + 1): NOW + 1, "500ns": 500,
    }
    for _ in range(300):
        time = chance.randrange(10**9, 2 * 10**9) * 10**9 + chance.randrange(10**9)
        zone = chance.choice([datetime.UTC, zoneinfo.ZoneInfo(ZONE), zoneinfo.ZoneInfo("America/St_Johns")])
        moment = datetime.datetime.fromtimestamp(time // 10**9, zone)
        good[f"{moment:%Y-%m-%dT%H:%M:%S}.{time % 10**9:09}{moment:%z}"] = time
    assert apply("time/time.js", parse, list(good)) == [str(each) for each in good.values()]
    assert apply("time/time.js", "String(module.parseTime(module.formatZoned(BigInt(input), 9)))", [str(each) for each in good.values()]) == [str(each) for each in good.values()]

    bad = {"1795401600": "Add a unit", "5m": "write -5m", "-5": "needs a unit", "2026-02-30 10:00": "no such date", "24:00": "no such date",
           "2026-03-29 02:30": "no such date", "1969-12-31 12:00Z": "between 1970", "yesterday": "Write a time like", "11/23/2026": "Write a time like"}
    for result, words in zip(apply("time/time.js", parse, list(bad)), bad.values(), strict=True):
        assert words in result["error"]
    mutated = ["".join(mutate(chance, chance.choice(list(good)[:30]), "0123456789:-+. TZms")) for _ in range(3000)]
    for text, result in zip(mutated, apply("time/time.js", parse, mutated), strict=True):
        assert result["error"].startswith("Error: ") if isinstance(result, dict) else 0 <= int(result) < 2**63, text


def random_json(chance, depth=0):
    text = "".join(chance.choices('a"\\{}[],: \né🐄', k=chance.randrange(5)))
    kinds = [lambda: text, lambda: chance.randrange(-2**70, 2**70), chance.random, lambda: chance.choice([True, False, None])]
    nested = [lambda: [random_json(chance, depth + 1) for _ in range(chance.randrange(4))],
              lambda: {f"{index}{text}": random_json(chance, depth + 1) for index in chance.sample(range(9), chance.randrange(4))}]
    return chance.choice(kinds + 2 * nested * (depth < 4))()


@pytest.mark.deep
def test_json_keeps_every_number_and_the_order_of_members(apply, chance):
    documents = [{"b": random_json(chance), '"a"': random_json(chance)} for _ in range(300)] + [{}]
    texts = [json.dumps(each, indent=chance.choice([None, 1, "\t"]), ensure_ascii=False) for each in documents]
    assert apply("base/json.js", "module.indent(input)", texts) == [json.dumps(each, indent=2, ensure_ascii=False) for each in documents]
    assert apply("base/json.js", "module.objectText(module.members(input))", texts) == [json.dumps(each, separators=(",", ":"), ensure_ascii=False) for each in documents]


def test_a_file_is_read_in_its_encoding_or_refused(apply):
    text = '{"description": "Kühe"}'
    files = [text.encode(), *(("\ufeff" + text).encode(name) for name in ("utf-8", "utf-16-le", "utf-16-be")), text.encode("latin-1")]
    assert apply("base/json.js", "module.fileText(new Blob([new Uint8Array(input)]))", [list(each) for each in files]) == [
        *[text] * 4, {"error": "Error: The file is not valid UTF-8. Save it as UTF-8."}]


@pytest.mark.deep
def test_lines_do_not_depend_on_how_a_stream_is_cut(apply, chance):
    cases = [["".join(chance.choices("ab é🐄\u2028", k=chance.randrange(6))) for _ in range(chance.randrange(8))] for _ in range(200)]
    inputs = []
    for lines in cases:
        data = "".join(line + "\n" for line in lines).encode()
        cuts = sorted(chance.choices(range(len(data) + 1), k=5))
        inputs.append([list(data[start:end]) for start, end in zip([0, *cuts], [*cuts, len(data)], strict=True)])
    assert apply("base/api.js", """Array.fromAsync(module.readLines(new Response(new ReadableStream({
      start(stream) { input.forEach((chunk) => stream.enqueue(new Uint8Array(chunk))); stream.close(); }}))))""", inputs) == cases


@pytest.mark.deep
def test_netpbm_pictures_and_arbitrary_values(apply, chance):
    files = []
    for mode in ("L", "RGB") * 20:
        size, out = (chance.randrange(1, 6), chance.randrange(1, 6)), io.BytesIO()
        Image.frombytes(mode, size, chance.randbytes(size[0] * size[1] * len(mode))).save(out, "PPM")
        files.append(out.getvalue().replace(b"\n", chance.choice([b"\n", b"\n# 1 2\n"]), 1))
    pixels = apply("objects/decode.js", "[...module.decodeNetpbm(new Uint8Array(input)).data]", [list(each) for each in files])
    assert pixels == [list(Image.open(io.BytesIO(each)).convert("RGBA").tobytes()) for each in files]
    seeds = [*files, b"P5 99999999999 99999999999 255 ", b"P5 0 " + b"9" * 400 + b" 255 ", b"-1.5e3", b'{"a": [1, {"__proto__": 2}]}', "é".encode()]
    mutated = [list(each) for each in seeds] + [mutate(chance, chance.choice(seeds + 10 * seeds[-5:]), b'0159 \n#"{[\xff') for _ in range(3000)]
    assert apply("objects/decode.js", """{ const bytes = new Uint8Array(input);
      module.imageType(bytes); module.decodeNetpbm(bytes); return [...module.numbersOf(module.decodeText(bytes, true)).values()].every(Number.isFinite); }""",
                 mutated) == [True] * len(mutated)


@pytest.mark.deep
def test_numpy_pictures(apply, chance):
    def saved(array):
        out = io.BytesIO()
        numpy.save(out, array)
        return list(out.getvalue())

    ramp = numpy.arange(256).reshape(8, 32)
    files = [saved(each) for each in (ramp.astype("u1"), ramp.astype("u2") * 9, ramp.astype("f4") - 20, numpy.dstack([ramp / 7] * 3))]
    green = "Array.from(module.decodeNumpy(new Uint8Array(input))?.data ?? []).filter((_, index) => index % 4 === 1)"
    assert apply("objects/decode.js", green, [*files, saved(ramp.astype("u1").T), saved(ramp.astype(">f4")), files[0][:-1]]) == [list(range(256))] * 4 + [[]] * 3
    mutated = [mutate(chance, files[0][:80], b"0189(), uf\xff") + files[0][80:] for _ in range(500)]
    assert set(apply("objects/decode.js", green + ".length", mutated)) == {0, 256}


@pytest.mark.deep
def test_the_configuration_of_h265_is_ffmpegs(apply, chance, footage):
    source = footage("h265")
    vps, sps, pps = (list(each.rstrip(b"\0")) for each in base64.b64decode(source.versions[0]["data"]).split(b"\0\0\1")[1:4])
    inputs = [[vps, each, pps] for each in [sps, sps[:18], *(mutate(chance, sps, b"\0\1\3\x0e\xff") for _ in range(500))]]
    own, cut, *mutated = apply("clips/codecs.js", "[...module.hevcConfiguration(input.map((each) => new Uint8Array(each))) ?? []]", inputs)
    assert bytes(own) in source.file.read_bytes() and cut == [] and all(isinstance(each, list) for each in mutated)


@pytest.mark.deep
def test_keys_are_ordered_as_in_the_store(apply, chance):
    cases = [["".join(chance.choices("a/Z\uffee🐄", k=chance.randrange(4))) for _ in range(8)] for _ in range(100)]
    assert apply("base/format.js", "input.sort(module.compareKeys)", cases) == [sorted(each, key=str.encode) for each in cases]


def test_a_rate_covers_the_last_seconds_and_starts_again_when_a_node_leaves_or_returns(apply):
    readings = [[0, 100], [1000, 110], [9000, 150], [12_000, 210], [13_000, 5], [14_000, 25], [15_000, 260], [16_000, 290]]
    [windows] = apply("pipelines/meter.js", "{ const meter = new module.Meter(); return input.map(([time, count]) => meter.read('a', [count], time)); }", [readings])
    assert [each and each["grown"][0] / each["seconds"] for each in windows] == [None, 10, 50 / 9, 20, None, 20, None, 30]
    assert apply("pipelines/meter.js", "module.percentile(input, 0.5)", [[], [0, 0, 0, 0, 4], [2, 0, 0, 6]]) == [None, 1.5e6, 5e5 + 5e5 / 3]


def test_blocks_of_samples(apply, chance):
    decode = """{
      const found = module.signalOf({bytes: Uint8Array.from(atob(input), (each) => each.charCodeAt(0)), whole: true}, 'a/b; Rate="2.5"');
      return found && [found.rate, found.channels.map((each) => [...each])];
    }"""
    table = numpy.array([[-100, 3], [0, 127], [1, -7]])
    arrays = [numpy.array(abs(table) if kind[0] == "u" else table / 4 if kind[0] == "f" else table, endian + kind, order=order)
              for endian in "<>" for kind in ("i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4", "f8") for order in "CF"]
    good = {npy(each): [2.5, each.T.tolist()] for each in arrays}
    good[npy(numpy.array([1, numpy.inf, numpy.nan, 1e300]))] = [2.5, [[1, None, None, None]]]
    for kind, width, data in (1, 1, b"\0\xc0"), (1, 2, b"\0\x80\0\x40"), (1, 3, b"\0\0\x80\0\0\x40"), (1, 4, b"\0\0\0\x80\0\0\0\x40"), (3, 4, struct.pack("<ff", -1, 0.5)):
        plain, extensible = (struct.pack("<HHIIHH", tag, 1, 8000, 0, width, 8 * width) for tag in (kind, 0xFFFE))
        for described, size in (plain, len(data)), (extensible + struct.pack("<8xH14x", kind), 0xFFFFFFFF):
            good[b"RIFF\0\0\0\0WAVELIST\1\0\0\0x\0fmt " + struct.pack("<I", len(described)) + described + b"data" + struct.pack("<I", size) + data] = [8000, [[-1, 0.5]]]
    good |= dict.fromkeys([npy(numpy.zeros(0)), npy(numpy.zeros((2, 2, 2))), npy(numpy.zeros(3, complex)), npy(numpy.zeros(3))[:-1]])
    assert apply("signals/decode.js", decode, [base64.b64encode(each).decode() for each in good]) == list(good.values())
    mutated = [bytes(mutate(chance, chance.choice(list(good)), b"\0\1\3\xff019(), ")) for _ in range(2000)]
    for data, result in zip(mutated, apply("signals/decode.js", decode, [base64.b64encode(each).decode() for each in mutated]), strict=True):
        assert result is None or (isinstance(result, list) and sum(map(len, result[1])) <= len(data)), (data, result)
