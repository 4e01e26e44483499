"""A film made of objects: the outline of a cow leaps over a meadow, and each point of the outline is a sensor that puts where it is.

All sensors put step k before any puts step k + 1. So whoever looks at one instant sees at most two steps that follow each other, and who sees others has
put together what never was."""

import bisect
import json
import math
import random
import selectors
import socket
import time

SENSORS = 96
STEP_SECONDS = 0.012  # at least; a step is over when all its puts are acknowledged
STEPS_A_LEAP = 60
LEAP = 30.0  # metres, of a cow of ten
PREFIX = "film/"

COW = [(0.4, 5.0), (1.0, 5.4), (2.2, 5.3), (4.2, 5.1), (6.0, 5.5), (7.2, 5.8), (7.8, 6.2), (7.5, 6.7), (7.7, 7.3), (8.1, 6.6), (8.6, 6.5), (9.1, 7.2), (9.2, 6.5), (8.9, 6.1), (9.3, 5.6), (10.2, 4.7),
       (10.2, 4.2), (9.6, 4.0), (8.9, 4.4), (8.3, 4.5), (7.9, 3.6), (7.3, 2.8), (7.3, 1.2), (7.5, 0.0), (6.7, 0.0), (6.6, 1.3), (6.4, 2.4), (6.1, 2.3), (5.9, 1.2), (6.0, 0.0), (5.2, 0.0), (5.2, 1.3),
       (5.0, 2.3), (3.8, 2.2), (3.5, 1.6), (3.0, 1.6), (2.7, 2.4), (2.5, 1.4), (2.7, 0.0), (1.9, 0.0), (1.8, 1.3), (1.6, 2.3), (1.2, 1.3), (1.3, 0.0), (0.5, 0.0), (0.5, 1.4), (0.7, 2.8), (0.4, 3.9),
       (0.1, 2.6), (0.1, 1.8), (-0.4, 1.7), (-0.3, 2.7), (0.1, 4.4)]


def outline(count):
    """The corners, and points between them where they are farthest apart."""
    points = list(COW)
    while len(points) < count:
        gaps = [math.dist(a, b) for a, b in zip(points, [*points[1:], points[0]])]
        widest = gaps.index(max(gaps))
        (x0, y0), (x1, y1) = points[widest], points[(widest + 1) % len(points)]
        points.insert(widest + 1, ((x0 + x1) / 2, (y0 + y1) / 2))
    return points


OUTLINE = outline(SENSORS)
# Sensors were numbered as they were fitted, not along the outline.
PLACES = random.Random(7).sample(range(SENSORS), SENSORS)
KEYS = [f"{PREFIX}sensor-{i:03}" for i in range(SENSORS)]


def position(sensor, step):
    """The known motion: where the sensor is at that step."""
    x, y = OUTLINE[PLACES[sensor]]
    phase = step % STEPS_A_LEAP / STEPS_A_LEAP
    tilt = 0.5 * math.cos(math.pi * phase)
    dx, dy = x - 4.5, y - 3.0
    return (round(4.5 + LEAP * phase + dx * math.cos(tilt) - dy * math.sin(tilt), 3), round(3.0 + 6 * math.sin(math.pi * phase) + dx * math.sin(tilt) + dy * math.cos(tilt), 3))


class Put:
    """What the writer knows of one put: what it was, when it began and ended, and which version and time the answer gave."""

    def __init__(self, step, body):
        self.step, self.body = step, body
        self.started = self.ended = self.version = self.time_ns = 0


class Sensor:
    """One connection, one put at a time, repeated with the same key until its outcome is certain."""

    def __init__(self, number, port, selector):
        self.number, self.port, self.selector = number, port, selector
        self.socket, self.received, self.request, self.put, self.again_at = None, b"", b"", None, 0.0
        self.puts, self.repeated = [], 0

    def begin(self, step, after_ns):
        x, y = position(self.number, step)
        body = json.dumps({"step": step, "x": x, "y": y}).encode()
        self.put = Put(step, body)
        self.put.started = time.monotonic_ns()
        # What this process has seen of any gateway is told to each: that is what carries "before" from one to the other.
        after = f"Sluice-After: {after_ns}\r\n" if after_ns else ""
        self.request = (f"PUT /v1/objects/{KEYS[self.number]} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nSluice-Timeout: 2s\r\n"
                        f"Idempotency-Key: {self.number}-{step}\r\n{after}Content-Length: {len(body)}\r\n\r\n").encode() + body
        self.send()

    def send(self):
        self.received = b""
        try:
            if self.socket is None:
                self.socket = socket.create_connection(("127.0.0.1", self.port), timeout=5)
                self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self.selector.register(self.socket, selectors.EVENT_READ, self)
            self.socket.sendall(self.request)
        except OSError:
            self.repeat()

    def repeat(self, broken=True):
        self.repeated += 1
        if broken and self.socket is not None:
            self.selector.unregister(self.socket)
            self.socket.close()
            self.socket = None
        self.again_at = time.monotonic() + 0.01

    def readable(self):
        """True: the put is acknowledged."""
        try:
            part = self.socket.recv(65536)
        except OSError:
            part = b""
        if not part:
            self.repeat()
            return False
        self.received += part
        head, separator, body = self.received.partition(b"\r\n\r\n")
        if not separator:
            return False
        length = int(head.lower().partition(b"content-length:")[2].split(b"\r\n")[0])
        if len(body) < length:
            return False
        status = int(head.split(b" ", 2)[1])
        if status in (429, 503, 504):
            self.repeat(broken=False)
            return False
        assert status in (200, 201), self.received
        answer = json.loads(body)
        self.put.version, self.put.time_ns, self.put.ended = answer["version"], int(answer["time_ns"]), time.monotonic_ns()
        self.puts.append(self.put)
        self.put = None
        return True


def record(ports, steps_done, stopping):
    """Lets the cow leap until `stopping` is set; returns each sensor's puts in order, and how many were repeated. `steps_done.value` counts."""
    selector = selectors.DefaultSelector()
    sensors = [Sensor(i, ports[i % len(ports)], selector) for i in range(SENSORS)]
    step = after_ns = 0
    while not stopping.is_set():
        step += 1
        began = time.monotonic()
        for sensor in sensors:
            sensor.begin(step, after_ns)
        left = len(sensors)
        while left > 0:
            for key, _ in selector.select(0.005):
                left -= key.data.readable()
            now = time.monotonic()
            for sensor in sensors:
                if sensor.again_at and now >= sensor.again_at:
                    sensor.again_at = 0.0
                    sensor.send()
            if now - began > 30:
                raise TimeoutError(f"step {step} was not acknowledged within 30 s")
        after_ns = max(sensor.puts[-1].time_ns for sensor in sensors)
        steps_done.value = step
        time.sleep(max(0.0, began + STEP_SECONDS - time.monotonic()))
    return [sensor.puts for sensor in sensors], sum(sensor.repeated for sensor in sensors)


class Truth:
    """The writers' own record: what each sensor had put by a time, by the times that the answers gave."""

    def __init__(self, puts):
        self.puts = puts
        self.times = [[put.time_ns for put in each] for each in puts]

    def at(self, time_ns):
        """Per sensor the put that was the newest at that time, or None."""
        return [puts[i - 1] if (i := bisect.bisect_right(times, time_ns)) else None for puts, times in zip(self.puts, self.times)]


def middle(steps):
    return sorted(steps)[len(steps) // 2]


def distance_to_moment(steps, phase):
    """How far a frame's middle is from that part of a leap; a frame that holds more than one leap is of no use."""
    one_leap = min(steps) // STEPS_A_LEAP == max(steps) // STEPS_A_LEAP
    return abs(middle(steps) % STEPS_A_LEAP / STEPS_A_LEAP - phase) if one_leap else math.inf


def drawn(seen, column):
    """The outline as the frame has it, in its place on a strip: xs, ys."""
    points = [None] * SENSORS
    places = [json.loads(body) for _, body in seen]
    phase = middle([place["step"] for place in places]) % STEPS_A_LEAP / STEPS_A_LEAP
    for sensor, place in enumerate(places):
        points[PLACES[sensor]] = (place["x"] - LEAP * phase + 13 * column, place["y"])
    return zip(*points)
