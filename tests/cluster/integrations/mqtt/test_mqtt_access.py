"""TLS, credentials, and mistakes on the command line."""

import json
import subprocess

import pytest
from harness import Cluster, Process, free_ports
from mqtt_kit import PATIENCE_S, Site
from waiting import wait_for


def certificate(folder, name, *more):
    request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}"]
    subprocess.run([*request, "-keyout", f"{name}.key", "-out", f"{name}.pem", *more], cwd=folder, check=True, capture_output=True)


def test_tls_with_a_client_certificate_and_a_password(site):
    folder, (port, misnamed_port) = site.folder, free_ports(2)
    signed = ["-CA", "ca.pem", "-CAkey", "ca.key"]
    certificate(folder, "ca")
    certificate(folder, "stranger")
    certificate(folder, "barn", *signed)
    certificate(folder, "broker", *signed, "-addext", "subjectAltName=IP:127.0.0.1")
    subprocess.run(["mosquitto_passwd", "-c", "-b", folder / "users", "barn", "hay bale"], check=True)
    (folder / "password").write_bytes(b"\xef\xbb\xbfhay bale\r\n")
    settings = [f"password_file {folder}/users"]
    for number, name in ((port, "broker"), (misnamed_port, "barn")):
        settings += [f"listener {number} 127.0.0.1", f"cafile {folder}/ca.pem", "require_certificate true"]
        settings += [f"certfile {folder}/{name}.pem", f"keyfile {folder}/{name}.key"]
    site.start_broker(*settings)
    trust, identity = f"--broker-ca={folder}/ca.pem", [f"--certificate={folder}/barn.pem", f"--key={folder}/barn.key"]

    def bridge(*options, port=port, password="hay bale"):
        return site.bridge("--broker", f"mqtts://127.0.0.1:{port}", "--subscribe", "in/#", "--username=barn", *options, SLUICE_MQTT_PASSWORD=password)

    bridge(*identity).start().fails_with("certificate verify failed")
    bridge(f"--broker-ca={folder}/stranger.pem", *identity).start().fails_with("certificate verify failed")
    bridge(trust, *identity, port=misnamed_port).start().fails_with("host name verification failed")
    bridge(trust, *identity, password="straw").start().fails_with("Not authorized")
    bridge(trust, *identity).up().stop()
    bridge(trust, *identity, f"--password-file={folder}/password", "--publish", f"{site.name}/out", password="straw").up()
    device = site.device("out/#")
    site.flush(device)
    site.write("out/a", bytes(500_000))
    assert device.take(1) == [("out/a", bytes(500_000))]


@pytest.mark.deep
def test_a_forbidden_message_is_a_dead_letter_and_a_revoked_token_leaves_it_in_the_broker(tmp_path):
    root = "r" * 64
    (tmp_path / "tokens").touch(0o600)
    (tmp_path / "tokens").write_text(json.dumps({"tokens": [{"token": root, "role": "admin", "subject": "root"}]}))
    with Cluster(nodes=1) as cluster, Site(cluster, tmp_path, Authorization=f"Bearer {root}") as site:
        cluster.gateway.kill()
        cluster.gateway = Process("gateway", [*cluster.gateway.command, "--tokens", tmp_path / "tokens"], cluster.gateway.log).start()
        grants = {"subject": "barn", "grants": [f"write:{site.name}/in", f"write:bridges/{site.name}"]}
        token = site.call("POST", "/v1/tokens", json.dumps(grants), Content_Type="application/json").json
        bridge = site.bridge("--subscribe", "#", SLUICE_TOKEN=token["token"]).up()
        device = site.device()
        device.send("other/a", b"")
        site.flush(device)
        assert [(each["topic"], "forbidden" in each["error"]) for each in site.dead_letters()] == [("other/a", True)]

        site.call("DELETE", f"/v1/tokens/{token['id']}")
        wait_for(lambda: cluster.http().get(site.quote("in/a"), Authorization=f"Bearer {token['token']}").status == 401, what="did not see the revocation")
        device.send("in/a", b"kept")
        bridge.fails_with("unauthenticated")
        site.bridge("--subscribe", "#", SLUICE_TOKEN=root).up()
        site.flush(device)
        assert site.values("in/a") == [b"kept"]


def test_mistakes_name_their_cause(site):
    site.start_broker()
    address = f"127.0.0.1:{site.broker.port}"
    mistakes = {
        "": "give --subscribe, --publish or both",
        "--subscribe a/#/b": "must be whole levels",
        "--publish cmnd/": f"as in {site.name}/cmnd/",
        f"--publish {site.name}/#": "cannot have wildcards",
        f"--state {site.name}/state": "overlaps",
        f"--protocol 3.1.1 --subscribe $share/g/+/set --publish {site.name}/lamp": "would receive what --publish sends",
        "--time-zone Europe/Atlantis": "neither an offset",
        "--time-field rxInfo[0].time": "such as rxInfo.0.time",
        "--password hunter2": "--password-file",
        f"--broker mqtt://me:hunter2@{address}": "cannot contain credentials",
        f"--broker ws://{address}": "must be mqtt://",
        f"--subscribe a --broker-ca {__file__}": "need a broker with mqtts://",
    }
    for options, cause in mistakes.items():
        bridge = site.bridge(*options.split()).start()
        assert bridge.child.wait(PATIENCE_S) == 2 and bridge.said(cause) and not bridge.said("hunter2"), options
