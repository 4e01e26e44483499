"""Common libraries from PyPI do real work in a sandbox with the default limits, and give the same results as outside."""

import http.server
import ssl
import subprocess
import threading

import pytest
from harness import BUILD, Cluster
from installs import from_pypi
from sandbox_kit import Probe, direct

pytestmark = pytest.mark.long

PACKAGES = ["onnxruntime==1.32.0", "opencv-python-headless==5.1.0.95", "scikit-learn==1.9.1", "pandas==3.1.2", "requests==2.34.2"]
ENVIRONMENT = BUILD.resolve() / "sandbox-environments" / "libraries"
TIMES = "--environment", ENVIRONMENT.name, "--load-timeout-ms", 120000, "--deadline-ms", 60000
# The code, and what its result must begin with.
WORK = {
    "onnxruntime": ("""
        import numpy, onnxruntime, onnxruntime.datasets
        session = onnxruntime.InferenceSession(onnxruntime.datasets.get_example("logreg_iris.onnx"), providers=["CPUExecutionProvider"])
        flowers = numpy.array([[4.5, 4.2], [7.5, 2.5], [5.0, 3.6]], numpy.float32)
        labels, scores = session.run(None, {session.get_inputs()[0].name: flowers})
        len(labels), labels.tolist(), [list(each.values()) for each in scores]
    """, 3),
    "opencv": ("""
        import cv2, numpy
        writer = cv2.VideoWriter("clip.avi", cv2.VideoWriter_fourcc(*"MJPG"), 10, (640, 480))
        for x in 100, 200, 300:
            writer.write(cv2.circle(numpy.zeros((480, 640, 3), numpy.uint8), (x, 240), 40, (255, 255, 255), -1))
        writer.release()
        video, centres = cv2.VideoCapture("clip.avi"), []
        while (frame := video.read()[1]) is not None:
            moments = cv2.moments(cv2.GaussianBlur(cv2.cvtColor(frame, cv2.COLOR_BGR2GRAY), (9, 9), 0) // 128)
            centres.append(moments["m10"] / moments["m00"])
        [round(x) for x in centres], centres
    """, [100, 200, 300]),
    "scikit-learn": ("""
        from sklearn import cluster, datasets, ensemble
        digits, labels = datasets.load_digits(return_X_y=True)
        forest = ensemble.RandomForestClassifier(20, n_jobs=-1, random_state=1).fit(digits[::2], labels[::2])
        groups = cluster.KMeans(10, n_init=1, random_state=1).fit_predict(digits)
        score = forest.score(digits[1::2], labels[1::2])
        bool(score > 0.9), score, groups[:20].tolist()
    """, True),
    "pandas": ("""
        import pandas
        times = pandas.date_range("2026-03-01", periods=96, freq="h", tz="Europe/Berlin")
        pandas.DataFrame({"time": times, "cow": ["Zoë", "Bärbel"] * 48, "litres": range(96)}).to_csv("milk.csv.gz")
        milk = pandas.read_csv("milk.csv.gz", parse_dates=["time"])
        milk.groupby("cow").litres.sum().to_dict(), milk.resample("D", on="time").litres.mean().tolist()
    """, {"Bärbel": 2304, "Zoë": 2256}),
}


@pytest.fixture(scope="module")
def cluster():
    from_pypi(ENVIRONMENT, "--only-binary=:all:", *PACKAGES)
    with Cluster(nodes=1, sluiced_options=("--python-environments", ENVIRONMENT.parent, "--lambda-caps", "network=yes")) as made:
        yield made


@pytest.fixture(scope="module")
def probe(cluster):
    return Probe(cluster, "libraries").upload(*TIMES)


@pytest.mark.parametrize("library", WORK)
def test_a_library_gives_the_same_result_as_outside(probe, library):
    code, first = WORK[library]
    expected = direct(ENVIRONMENT / "bin/python", code)  # first, because it also writes the .pyc files
    assert probe(code) == expected and expected[0] == first
    assert probe("import numpy; numpy.__file__").startswith(str(ENVIRONMENT))
    assert probe.status()["failures"] == 0


class Echo(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def https_server(tmp_path):
    """Its port and its certificate."""
    key, certificate = tmp_path / "key.pem", tmp_path / "certificate.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost",
                    "-keyout", key, "-out", certificate], capture_output=True, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Echo) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port, certificate.read_text()
        server.shutdown()


def test_requests_and_asyncio_reach_a_server_only_with_network(cluster, probe, https_server):
    port, certificate = https_server
    post = f"""
        import pathlib, requests
        pathlib.Path("ca.pem").write_text({certificate!r})
        requests.post("https://localhost:{port}/", json={{"cow": 7}}, verify="ca.pem", timeout=30).json()
    """
    assert "ConnectionError" in probe(post)
    online = Probe(cluster, "online").upload(*TIMES, "--network")
    assert online(post) == {"cow": 7}
    assert online(f"""
        import asyncio, ssl
        async def echo(digit):
            reader, writer = await asyncio.open_connection("localhost", {port}, ssl=ssl.create_default_context(cadata={certificate!r}))
            writer.write(b"POST / HTTP/1.0\\r\\nContent-Length: 1\\r\\n\\r\\n%d" % digit)
            await reader.readuntil(b"\\r\\n\\r\\n")
            return int(await reader.readexactly(1))
        async def both():
            return await asyncio.gather(echo(1), echo(2))
        asyncio.run(both())
    """) == [1, 2]
    assert probe.status()["failures"] == online.status()["failures"] == 0
