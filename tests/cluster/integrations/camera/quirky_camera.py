"""An RTSP camera on loopback that misbehaves in chosen ways, and remembers what it sent."""

import base64
import contextlib
import dataclasses
import functools
import hashlib
import http.client
import io
import random
import re
import socket
import socketserver
import struct
import threading
import time

import av
from video import ffmpeg

USER, PASSWORD = "viewer", "sesame"
VIDEO, PRIVATE, PAYLOAD_BYTES, NTP_EPOCH = 96, 112, 200, 2208988800

# The timestamp in seconds, from a frame's capture time and its position in display order.
CLOCKS = {
    "true": lambda seconds, number: seconds,
    "counter": lambda seconds, number: number / 25,
    "slow": lambda seconds, number: seconds / 2,
    "fast": lambda seconds, number: seconds * 3,
    "milliseconds": lambda seconds, number: seconds / 90,
    "stuck": lambda seconds, number: 0,
    "stepping": lambda seconds, number: seconds + 3600 * (number // 40 % 2),
}
# None of these loses any video.
PACKET_QUIRKS = ["private", "duplicate", "swapped", "extension", "padding", "unmarked", "junk", "single fragment", "vendor unit"]
# Only the first shows in the sequence numbers.
LOSSES = ["packet", "first fragment", "last fragment", "frame", "5 frames", "16 frames", "key frame", "slice"]


@functools.cache
def frames_of(path):
    """The codec's name in SDP, and in decode order each frame's display position, key flag and NAL units."""
    with av.open(io.BytesIO(ffmpeg("-i", path, "-c", "copy", "-f", "mpegts", "-"))) as file:
        packets = [packet for packet in file.demux() if packet.size]
        order = sorted(packet.pts for packet in packets)
        return "H265" if file.streams[0].name == "hevc" else "H264", [
            (order.index(packet.pts), packet.is_keyframe, [unit.rstrip(b"\0") for unit in bytes(packet).split(b"\0\0\1")[2:]]) for packet in packets]


@dataclasses.dataclass
class Quirks:
    clock: str = "true"
    rates: tuple = (25, 25)  # frames a second, in the first third and afterwards
    report_error_s: float | None = None  # None: no RTCP
    packets: tuple = ()
    losses: dict = dataclasses.field(default_factory=dict)  # by the frame's position in decode order
    first: int = 0  # the first frame to send
    transports: tuple = ("TCP",)
    mute: tuple = ()  # transports that it accepts, and sends nothing over
    challenges: tuple = ()  # "Basic", or digest algorithms
    timeout_s: int = 60
    redirect: str = ""
    tls: object = None
    channel: int = 2
    edits: dict = dataclasses.field(default_factory=dict)  # replacements of regular expressions in its responses
    intercept: object = lambda method, url, headers: None  # may return the status line and headers to respond with
    rewrite: object = lambda packet: [packet]  # returns what to send in place of an RTP packet


class Session(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def handle(self):
        self.camera, self.quirks, self.lock = self.server, self.server.quirks, threading.Lock()
        with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as self.udp:
            self.udp.bind(("127.0.0.1", 0))
            while line := self.rfile.readline():
                method, url, _ = line.decode().split()
                headers = http.client.parse_headers(self.rfile)
                self.camera.requests.append((method, headers["Authorization"]))
                head, body = self.respond(method, url, headers)
                head += f"\r\nCSeq: {headers['CSeq']}"
                for old, new in self.quirks.edits.items():
                    head, body = re.sub(old, new, head), re.sub(old, new, body)
                self.write(f"RTSP/1.0 {head}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
                if method == "PLAY" and head.startswith("200") and self.transport not in self.quirks.mute and not self.camera.done.is_set():
                    if self.quirks.tls:  # a TLS socket is for one thread
                        self.camera.play(self)
                    else:
                        threading.Thread(target=self.camera.play, args=[self], daemon=True).start()

    def is_authorized(self, method, url, given):
        fields = dict(re.findall(r'(\w+)="?([^",]*)', given))
        if fields.get("algorithm") not in self.quirks.challenges:
            return self.quirks.challenges == ("Basic",) and given == "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()

        def digest(*parts):
            return hashlib.new(fields["algorithm"].replace("-", ""), ":".join(parts).encode()).hexdigest()

        return fields["response"] == digest(digest(USER, "a, b", PASSWORD), "n1", fields["nc"], fields["cnonce"], "auth", digest(method, url))

    def respond(self, method, url, headers):
        if head := self.quirks.intercept(method, url, headers):
            return head, ""
        if self.quirks.challenges and not self.is_authorized(method, url, headers.get("Authorization", "")):
            offers = ['Basic realm="a"' if each == "Basic" else f'Digest realm="a, b", nonce="n1", qop="auth", algorithm={each}' for each in self.quirks.challenges]
            return "\r\nWWW-Authenticate: ".join(["401 Unauthorized", *offers]), ""
        if method == "DESCRIBE" and self.quirks.redirect:
            return f"302 Moved\r\nLocation: {self.quirks.redirect}", ""
        if method == "DESCRIBE":
            sets = ",".join(base64.b64encode(unit).decode() for unit in self.camera.frames[0][2] if unit[0] in (0x67, 0x68))
            return f"200 OK\r\nContent-Base: {url}/", (
                "v=0\r\ns=-\r\nm=audio 0 RTP/AVP 0\r\na=control:audio\r\n"
                f"m=video 0 RTP/AVP {VIDEO}\r\na=rtpmap:{VIDEO} {self.camera.codec}/90000\r\na=control:video\r\n"
                f"a=fmtp:{VIDEO} sprop-parameter-sets={sets}\r\n")
        if method != "SETUP":
            return "200 OK\r\nPublic: GET_PARAMETER", ""
        self.ports = re.search(r"client_port=(\d+)-(\d+)", headers["Transport"])
        self.transport = "UDP" if self.ports else "TCP"
        if self.transport not in self.quirks.transports or "multicast" in headers["Transport"] or not url.endswith(("/main/video", "/main/*")):
            return "461 Unsupported Transport", ""
        own = self.udp.getsockname()[1]
        transport = f"{headers['Transport']};server_port={own}-{own}" if self.ports else f"RTP/AVP/TCP;unicast;interleaved={self.quirks.channel}-{self.quirks.channel + 1}"
        return f"200 OK\r\nSession: 7;timeout={self.quirks.timeout_s}\r\nTransport: {transport}", ""

    def write(self, data):
        with self.lock:
            self.wfile.write(data)

    def send(self, channel, packet):
        if self.ports:
            self.udp.sendto(packet, ("127.0.0.1", int(self.ports[1 + channel])))
        else:
            self.write(b"\0$A\n" * self.camera.happens("junk") + struct.pack(">cBH", b"$", self.quirks.channel + channel, len(packet)) + packet)


class QuirkyCamera(socketserver.ThreadingTCPServer):
    """Plays a file once, and hangs up. `times` has each frame's capture time and how late it was sent, and `harmed` the lost frames."""

    daemon_threads = True

    def __init__(self, path, seed=1, **quirks):
        super().__init__(("127.0.0.1", 0), Session)
        self.codec, self.frames = frames_of(path)
        self.quirks, self.random = Quirks(**quirks), random.Random(seed)
        self.url = f"rtsp{'s' * bool(self.quirks.tls)}://{USER}:{PASSWORD}@127.0.0.1:{self.server_address[1]}/main"
        self.requests, self.times, self.harmed, self.done = [], {}, set(), threading.Event()
        self.sequence = 65500  # both this and the timestamps wrap soon
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def get_request(self):
        link, address = super().get_request()
        return self.quirks.tls.wrap_socket(link, server_side=True) if self.quirks.tls else link, address

    def happens(self, quirk):
        return quirk in self.quirks.packets and self.random.random() < 0.2

    def seconds(self, number):
        early = min(number, len(self.frames) // 3)
        return early / self.quirks.rates[0] + (number - early) / self.quirks.rates[1]

    def stamp(self, number):
        return round((CLOCKS[self.quirks.clock](self.seconds(number), number) - 1) * 90000) % 2**32

    def fragments(self, unit, size=PAYLOAD_BYTES):
        if len(unit) <= size and not self.happens("single fragment"):
            return [unit]
        head, kind = (bytes([98, unit[1]]), unit[0] >> 1) if self.codec == "H265" else (bytes([unit[0] & 0xe0 | 28]), unit[0] & 31)
        starts = range(len(head), len(unit), size)
        return [head + bytes([(at == starts[0]) << 7 | (at == starts[-1]) << 6 | kind]) + unit[at:at + size] for at in starts]

    def packet(self, kind, marker, stamp, payload):
        extension, padding = b"\xab\xac\0\1time" * self.happens("extension"), b"\0\0\3" * self.happens("padding")
        self.sequence = (self.sequence + 1) % 65536
        flags = 128 | bool(padding) << 5 | bool(extension) << 4
        return struct.pack(">BBHII", flags, marker << 7 | kind, self.sequence, stamp, 7) + extension + payload + padding

    def packets(self, units, stamp, loss):
        parts = [*map(self.fragments, units[:-1]), self.fragments(units[-1], len(units[-1]) // 4 if loss else PAYLOAD_BYTES)]
        if loss in ("first fragment", "last fragment"):
            del parts[-1][-(loss == "last fragment")]
        if loss == "slice":
            del parts[-self.random.randint(1, min(len(parts), 3))]
        payloads = [b"\x7e\1vendor"] * self.happens("vendor unit") + [payload for part in parts for payload in part]
        packets = []
        for number, payload in enumerate(payloads, 1):
            packet = self.packet(VIDEO, number == len(payloads) and "unmarked" not in self.quirks.packets, stamp, payload)
            if loss != "packet" or number != len(payloads) - 1:
                packets += [packet] * (1 + self.happens("duplicate"))
            if self.happens("private"):
                packets.append(self.packet(PRIVATE, True, 0, b"status"))
        if self.times and self.happens("swapped"):
            packets[:2] = packets[1::-1]
        self.sequence += "skipped numbers" in self.quirks.packets and len(self.times) > 3
        return packets

    def play(self, session):
        start, skips, skips_key = time.time() - self.seconds(self.quirks.first), 0, False
        with contextlib.suppress(OSError):
            for index, (shown, key, units) in list(enumerate(self.frames))[self.quirks.first:]:
                latest = max(frame[0] for frame in self.frames[:index + 1])
                due, loss = start + self.seconds(latest), self.quirks.losses.get(index)
                time.sleep(max(0, due - time.time()))
                if self.quirks.report_error_s is not None and index % 25 == 1:
                    now = int((due + self.quirks.report_error_s + NTP_EPOCH) * 2**32) % 2**64
                    session.send(1, struct.pack(">BBHIQIII", 128, 200, 6, 7, now, self.stamp(latest), 0, 0))
                skips_key |= loss == "key frame"
                skips = max(skips - 1, {"frame": 1, "5 frames": 5, "16 frames": 16}.get(loss, 0), key and skips_key)
                skips_key &= not key
                if skips or loss not in (None, "key frame"):
                    self.harmed |= {shown, index}
                for packet in [] if skips else self.packets(units, self.stamp(shown), loss):
                    for each in self.quirks.rewrite(packet):
                        session.send(0, each)
                self.times[shown] = start + self.seconds(shown), time.time() - due
            self.done.set()
            session.request.shutdown(socket.SHUT_WR)
