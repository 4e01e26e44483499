"""A plant's sensors, for the tests and the screenshots of signals and plots."""

import base64
import io
import json
import math
import wave

import numpy

DAY, SECOND = 86_400, 10**9
START = 1_777_586_400  # 2026-05-01 00:00 in the browser's zone


def npy(array):
    out = io.BytesIO()
    numpy.save(out, array)
    return out.getvalue()


def tone(hertz, rate, count, amplitude=1.0):
    return amplitude * numpy.sin(2 * numpy.pi * hertz * numpy.arange(count) / rate)


def wav(channels, rate):
    out = io.BytesIO()
    with wave.open(out, "wb") as file:
        file.setparams((len(channels), 2, rate, 0, "NONE", ""))
        file.writeframes((numpy.stack(channels, 1) * 32767).astype("<i2").tobytes())
    return out.getvalue()


def put_rows(http, key, rows, content_type="application/json"):
    """`rows` are pairs of seconds after START and a value: bytes, or anything else as JSON."""
    lines = [json.dumps({"key": key, "object_time": f"{START + seconds}s", "content_type": content_type,
                         "data": base64.b64encode(value if isinstance(value, bytes) else json.dumps(value).encode()).decode()}) for seconds, value in rows]
    for first in range(0, len(lines), 1000):
        answer = http.call("POST", "/v1/bulk", "\n".join(lines[first:first + 1000]), Content_Type="application/x-ndjson", Sluice_Timeout="60s")
        assert answer.status == 200, answer.body


def put_day_of_blocks(http, key, every, count):
    """The vibration grows in the evening, and the sensor is silent from 09:00 to 11:00."""
    base = tone(157, count, count) + tone(25, count, count, 0.5) + numpy.random.default_rng(1).normal(0, 0.1, count)
    blocks = [npy((base * (1 + max(0, step - 64) / 10)).astype("float32")) for step in range(96)]
    put_rows(http, key, ((at, blocks[at // 900]) for at in range(0, DAY, every) if not 9 * 3600 <= at < 11 * 3600), f"application/x-npy; rate={count}")


def put_machine(http, key, warmth=0, fault="fault"):
    """A reading each minute of two days. The machine runs from 06:00 to 22:00, and has one minute of fault on the second day."""
    def reading(at):
        running = 6 * 3600 <= at % DAY < 22 * 3600
        celsius = 20 + warmth + at // DAY * 4 + running * 30 * math.sin((at % DAY - 6 * 3600) / 18_335)
        return {"celsius": round(celsius + math.sin(at), 2), "rpm": 1480 * running, "state": fault if at == DAY + 50_460 else "running" if running else "idle"}

    put_rows(http, key, ((at, reading(at)) for at in range(0, 2 * DAY, 60)))
