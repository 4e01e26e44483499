"""Test videos, FFmpeg's own decoding of them, and an RTSP camera on loopback."""

import pathlib
import re
import struct
import subprocess

import numpy
from harness import free_ports

ENCODERS = {
    "h264": "libx264 -preset veryfast -bf 0 -sc_threshold 0",
    "h264-b": "libx264 -preset veryfast -bf 3 -b_strategy 0 -sc_threshold 0",
    "h264-open": "libx264 -preset veryfast -bf 3 -b_strategy 0 -sc_threshold 0 -x264-params open-gop=1",
    "h265": "libx265 -preset ultrafast -x265-params log-level=error:pools=none:frame-threads=1:scenecut=0:bframes=3:b-adapt=0:info=0",
    "mjpeg": "mjpeg -pix_fmt yuvj420p",
}
ENCODERS |= {
    "h264-refresh": ENCODERS["h264"] + " -intra-refresh 1",
    "h264-b-refresh": ENCODERS["h264-b"] + " -intra-refresh 1",
}
KINDS = ["h264", "h264-b", "h265"]
MATRICES = {2: (-1, 0, 0, 1), 3: (-1, 0, 0, -1), 4: (1, 0, 0, -1), 5: (0, 1, 1, 0), 6: (0, 1, -1, 0), 7: (0, -1, -1, 0), 8: (0, -1, 1, 0)}


def ffmpeg(*arguments):
    """Returns the standard output. Any error fails the test, also one that a decoder conceals."""
    done = subprocess.run(["ffmpeg", "-nostdin", "-y", "-v", "error", *map(str, arguments)], capture_output=True, check=False)
    assert done.returncode == 0 and not done.stderr, done.stderr.decode()
    return done.stdout


def encode(path, kind="h264", frames=30, size=(160, 120), rate=25, group=10, options=()):
    """Writes a video whose frames all differ, with a key frame every `group` frames. H.265 has open groups."""
    size = size if isinstance(size, str) else f"{size[0]}x{size[1]}"
    ffmpeg("-f", "lavfi", "-i", f"testsrc2=size={size}:rate={rate}", "-frames:v", frames, "-threads", 1, "-g", group,
           "-c:v", *ENCODERS[kind].split(), *options, path)
    return path


def turn(path, orientation):
    """Gives an MP4 file the display matrix of an Exif orientation, as a phone does."""
    data, (a, b, c, d) = bytearray(path.read_bytes()), (each << 16 for each in MATRICES[orientation])
    struct.pack_into(">5i", data, data.rindex(b"tkhd") + 44, a, b, 0, c, d)
    path.write_bytes(data)
    return path


def reference(path):
    """The frames in display order, as RGB arrays."""
    data = ffmpeg("-threads", 1, "-i", path, "-fps_mode", "passthrough", "-vf", "setpts=N/TB", "-c:v", "ppm", "-f", "image2pipe", "-")
    header = re.match(rb"P6\n(\d+) (\d+)\n255\n", data)
    width, height = int(header[1]), int(header[2])
    rows = numpy.frombuffer(data, numpy.uint8).reshape(-1, header.end() + height * width * 3)
    return list(rows[:, header.end():].reshape(-1, height, width, 3))


def record(cluster, source, key, *options, **more):
    """Runs the bridge to its end."""
    return cluster.cli("bridge", "camera", source, key, *map(str, options), **more)


class Camera:
    """Plays a file to each client from its beginning, in real time. With a password, the user is `admin`; `url` has neither."""

    def __init__(self, path, password=None, host="127.0.0.1"):
        self.path, self.password, self.host, self.child = path, password, host, None
        (self.port,) = free_ports(1)
        self.url = f"rtsp://{host}:{self.port}/stream"

    def start(self):
        server = pathlib.Path(__file__).with_name("rtsp_server.py")
        self.child = subprocess.Popen(["/usr/bin/python3", server, self.path, self.host, str(self.port), self.password or ""], stdout=subprocess.PIPE)
        assert self.child.stdout.readline() == b"ready\n", "the RTSP server did not start"
        return self

    def kill(self):
        with self.child:
            self.child.kill()

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.kill()
