"""The process behind video.Camera. usage: rtsp_server.py FILE.mp4 HOST PORT PASSWORD"""

import mmap
import sys

import gi

gi.require_versions({"Gst": "1.0", "GstRtsp": "1.0", "GstRtspServer": "1.0"})
from gi.repository import GLib, Gst, GstRtsp, GstRtspServer  # noqa: E402

# By the name of the codec's box in the file. As with many cameras, H.264 has its parameter sets only in the SDP.
PAYLOADERS = {b"avcC": "h264parse ! rtph264pay", b"hvcC": "h265parse ! rtph265pay config-interval=-1", b"esds": "rtpmp4vpay"}


def require_password(server, factory, password):
    token = GstRtspServer.RTSPToken()
    token.set_string("media.factory.role", "viewer")
    auth = GstRtspServer.RTSPAuth()
    auth.set_supported_methods(GstRtsp.RTSPAuthMethod.DIGEST)
    auth.add_digest("admin", password, token)
    server.set_auth(auth)
    factory.add_role_from_structure(Gst.Structure.new_from_string("viewer, media.factory.access=true, media.factory.construct=true"))


def serve(path, host, port, password):
    Gst.init(None)
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
        start = data.rfind(b"moov")
        payloader = next(text for box, text in PAYLOADERS.items() if data.find(box, start) >= 0)
    factory = GstRtspServer.RTSPMediaFactory()
    factory.set_launch(f'( filesrc location="{path}" ! qtdemux ! {payloader} name=pay0 )')
    factory.set_protocols(GstRtsp.RTSPLowerTrans.TCP)
    server = GstRtspServer.RTSPServer(address=host, service=port, backlog=64)
    if password:
        require_password(server, factory, password)
    server.get_mount_points().add_factory("/stream", factory)
    assert server.attach(None), f"cannot listen on port {port}"
    print("ready", flush=True)
    GLib.MainLoop().run()


if __name__ == "__main__":
    serve(*sys.argv[1:])
