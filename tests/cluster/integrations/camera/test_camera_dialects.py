"""Every camera that FFmpeg's RTSP client can play is recorded, and no password or key is revealed on the way."""

import base64
import contextlib
import hmac
import re
import ssl
import subprocess
import time

import pytest
from camera_kit import Bridge, decode_versions, history, runs_of
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from quirky_camera import PASSWORD, QuirkyCamera
from sluice_cli import run_cli
from waiting import wait_for

GROUP = 10
MASTER = bytes(range(30))
INLINE = base64.b64encode(MASTER).decode()
CRYPTO = {"a=control:video": f"a=control:video\r\na=crypto:1 AES_CM_128_HMAC_SHA1_80 inline:{INLINE}"}
ONE_HEADER = {r"(?<!Unauthorized)\r\nWWW-Authenticate: ": ", "}
FALLBACK = "using FFmpeg's RTSP client"


@pytest.fixture
def source(footage):
    return footage("h264", frames=1000, group=GROUP, size=(96, 64), options=())


def counter_mode(key, start, data):
    return Cipher(algorithms.AES(key), modes.CTR((start << 16).to_bytes(16, "big"))).encryptor().update(data)


def encrypt(packet):
    """SRTP (RFC 3711), for a camera whose sequence numbers wrap once."""
    salt = int.from_bytes(MASTER[16:], "big")
    key, signing, salt = (counter_mode(MASTER[:16], salt ^ label << 48, bytes(size)) for label, size in enumerate((16, 20, 14)))
    number = int.from_bytes(packet[2:4], "big")
    wraps = int(number < 60000)
    packet = packet[:12] + counter_mode(key, int.from_bytes(salt, "big") ^ 7 << 48 ^ wraps << 16 ^ number, packet[12:])
    return [packet + hmac.digest(signing, packet + wraps.to_bytes(4, "big"), "sha1")[:10]]


def end_every_fragment(packet):
    return [packet[:13] + bytes([packet[13] | 0x40]) + packet[14:] if packet[12] & 31 == 28 else packet]


def end_every_key_fragment(packet):
    return end_every_fragment(packet) if packet[13] & 31 == 5 else [packet]


def needs_session(status):
    """Starts the session in its response to DESCRIBE."""
    return {"edits": {"Content-Base": "Session: 7\r\nContent-Base"},
            "intercept": lambda method, url, headers: method == "SETUP" and not headers["Session"] and status}


def needs_second_track():
    """Accepts PLAY, but sends nothing unless both of its videos are set up."""
    urls = []

    def intercept(method, url, headers):
        urls.append(url)
        return method == "PLAY" and "second" not in urls[-2] and " 200 OK"  # the camera plays only after "200"

    return {"edits": {r"(?s)m=video.*": lambda found: found[0] + found[0].replace("control:video", "control:second/main/video")},
            "intercept": intercept}


def schemes(camera):
    return {given.split()[0] for _, given in camera.requests if given}


@pytest.fixture
def film(store, key, source, tmp_path):
    """Records two whole groups in a row from each camera, given by its address and input options. Returns those that FFmpeg's client got."""

    def is_recorded(name):
        return store.http().call("GET", f"/v1/history/{key}/{name}").status == 200 and any(
            len(run) > 2 * GROUP for run in runs_of(history(store, f"{key}/{name}")))

    def record(cameras, frozen_after="2s"):
        (tmp_path / "a.conf").write_text("".join(f"[{key}/{name}]\nsource = {url}\n" + f"input-options = {options}\n" * bool(options)
                                                 for name, (url, options) in cameras.items()))
        waiting = set(cameras)
        with Bridge(store.url, tmp_path, "--config", tmp_path / "a.conf", "--frozen-after", frozen_after) as bridge:
            wait_for(lambda: waiting.difference_update([*filter(is_recorded, waiting)]) or not waiting, 30, interval=0.5,
                     show=lambda: f"not recorded: {sorted(waiting)}\n{bridge.log.read_text()}")
        for name in cameras:
            for run in runs_of(history(store, f"{key}/{name}")):
                numbers = source.numbers(decode_versions(run))
                assert numbers == list(range(numbers[0], numbers[0] + len(run))), name
        log = bridge.log.read_text()
        assert PASSWORD not in log and INLINE not in log
        return set(re.findall(f"{key}/(.*): {FALLBACK}", log))

    return record


@pytest.fixture
def camera(source):
    with contextlib.ExitStack() as stack:
        yield lambda **quirks: stack.enter_context(QuirkyCamera(source.path, **quirks))


def test_sluices_client_records_srtp_high_channels_and_redirects(film, camera):
    def redirect(host, **quirks):
        return camera(redirect=re.sub("//.*:", f"//{host}:", camera(**quirks).url))

    cameras = {
        "srtp": camera(edits=CRYPTO, rewrite=encrypt, packets=["vendor unit"]),
        "savp": camera(edits={**CRYPTO, "RTP/AVP 96": "RTP/SAVP 96"}, rewrite=encrypt),
        "channel-100": camera(channel=100),
        "type-90": camera(edits={r"(?<=[ :])96\b": "90"}, rewrite=lambda packet: [packet[:1] + bytes([packet[1] - 6]) + packet[2:]]),
        "translated": camera(edits={"200 OK": "200 Réussi"}),
        "same-host": redirect("127.0.0.1", challenges=("Basic",)),
        "other-host": redirect("localhost", challenges=("MD5",)),
    }
    assert film({name: (each.url, "") for name, each in cameras.items()}, "10s") == set()


@pytest.mark.deep
def test_ffmpegs_client_takes_over_wherever_sluices_gets_no_key_frame(film, camera):
    cameras = {
        "400": camera(**needs_session("400 Bad Request")),
        "403": camera(**needs_session("403 Forbidden")),
        "503": camera(**needs_session("503 Service Unavailable")),
        "404": camera(edits={"a=control:video": "a=control:*"},
                      intercept=lambda method, url, headers: method == "SETUP" and not url.endswith("*") and "404 Not Found"),
        "indented": camera(edits={"m=video": " m=video"}),
        "unanswered": camera(edits={"s=-": "s=-" + "\r\na=x" * 15000}),
        "channel-range": camera(channel=4, edits={"interleaved=4": "interleaved=0"}),
        "silent": camera(**needs_second_track()),
        "no-frame": camera(rewrite=end_every_fragment),
        "no-key-frame": camera(rewrite=end_every_key_fragment),
    }
    assert film({name: (each.url, "") for name, each in cameras.items()}) == set(cameras)


@pytest.mark.deep
def test_with_ffmpegs_client_a_vendors_units_and_wrong_request_numbers_are_no_loss(film, camera, store, key):
    odd = camera(packets=["vendor unit"], edits={r"CSeq: \d+": "CSeq: 0"}, timeout_s=1)
    assert film({"odd": (odd.url, "max_delay=500000")}, "10s") == {"odd"}
    assert len(runs_of(history(store, f"{key}/odd"))) == 1


@pytest.mark.deep
def test_a_camera_that_has_worked_stays_with_sluices_client_while_it_restarts(store, key, camera, tmp_path):
    refusals = []
    restarting = camera(intercept=lambda method, url, headers: method == "DESCRIBE" and refusals and refusals.pop(),
                        rewrite=lambda packet: [packet] * (not refusals))
    with Bridge(store.url, tmp_path, restarting.url, key, "--frozen-after", "2s") as bridge:
        bridge.record(5)
        refusals += ["503 Service Unavailable"] * 3
        bridge.reach("gaps_total")
    assert not refusals and FALLBACK not in bridge.log.read_text()


@pytest.mark.deep
def test_a_probe_tries_both_clients(camera):
    assert "96x64" in run_cli("bridge", "camera", camera(rewrite=end_every_fragment).url, "--probe", "--frozen-after", "2s").stdout


@pytest.mark.deep
def test_a_verified_camera_may_use_srtp_and_never_meets_ffmpegs_client(film, camera, tmp_path):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate.example", "-keyout", "key", "-out", "pem"],
                   cwd=tmp_path, capture_output=True, check=True)
    tls, trust = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), f"ca_file={tmp_path}/pem,verifyhost=gate.example"
    tls.load_cert_chain(tmp_path / "pem", tmp_path / "key")
    odd = camera(tls=tls, **needs_session("403 Forbidden"))
    run_cli("bridge", "camera", odd.url, "--probe", "--input-options", trust, status=1)
    assert [method for method, _ in odd.requests] == ["OPTIONS", "DESCRIBE", "SETUP"]
    cameras = {"verified": (camera(tls=tls, edits=CRYPTO, rewrite=encrypt).url, trust), "unverified": (odd.url, "tls_verify=0")}
    assert film(cameras, "10s") == {"unverified"}


@pytest.mark.parametrize(("challenges", "edits"), [
    (("Basic", "MD5"), ONE_HEADER), (("Basic", "SM3", "SHA-256"), ONE_HEADER),
    (("Basic", "MD5"), {**ONE_HEADER, ", Digest ": ",\r\n\tDigest\t"}),
    (("Basic", "MD5"), {**ONE_HEADER, 'realm="a"': r'realm="a\\", Digest nonce=x"'}),
], ids=["second", "third", "folded", "quoted"])
def test_a_digest_is_preferred_to_basic_within_one_header(camera, challenges, edits):
    # The refusal of PLAY would otherwise call for FFmpeg's client.
    odd = camera(challenges=challenges, edits=edits, intercept=lambda method, url, headers: method == "PLAY" and "400 Bad Request")
    error = run_cli("bridge", "camera", odd.url, "--probe", status=1).stderr
    assert schemes(odd) == {"Digest"} and re.search("PLAY with status 400.*would send the password as Basic", error)


def test_a_redirect_reveals_the_password_to_no_other_host(camera):
    other = camera(challenges=("Basic",))
    front = camera(redirect=re.sub("//.*:", "//localhost:", other.url))
    assert "redirects to another host" in run_cli("bridge", "camera", front.url, "--probe", status=1).stderr
    assert other.requests == [("OPTIONS", None)]


@pytest.mark.deep
def test_ffmpegs_client_does_not_double_the_attempts_with_a_wrong_password(store, key, camera, tmp_path):
    strict = camera(challenges=("MD5",))
    (tmp_path / "a.conf").write_text(f"[{key}]\nsource = {strict.url.replace(PASSWORD, 'wrong')}\n")
    with Bridge(store.url, tmp_path, "--config", tmp_path / "a.conf"):
        wait_for(lambda: len(strict.requests) >= 6)
        time.sleep(0.5)  # the next attempt follows after 4 s
        assert sum(bool(given) for _, given in strict.requests) == 3


@pytest.mark.deep
def test_a_malformed_srtp_key_is_not_logged(camera):
    odd = camera(edits={"a=control:video": f"a=control:video\r\na=crypto:AES_CM_128_HMAC_SHA1_80 inline:{INLINE}"}, mute=("TCP",))
    error = run_cli("bridge", "camera", odd.url, "--probe", "--frozen-after", "1s", status=1).stderr
    assert "Crypto suite ***" in error and INLINE not in error
