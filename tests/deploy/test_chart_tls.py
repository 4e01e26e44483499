"""The certificates that the chart makes, with the programs that get them."""

import base64
import contextlib
import json
import socket
import ssl

import pytest
from harness import BUILD, Process, free_ports
from sluice_cli import run_cli
from testbed.chart import manifests
from waiting import wait_for

CLIENTS = "site.secretName=site,cameras.secretName=cameras,monitoring.serviceMonitor.enabled=true"


def named(*arguments):
    return {(each["kind"], each["metadata"]["name"].removeprefix("demo-sluice-")): each for each in manifests(*arguments)}


@pytest.fixture(scope="module")
def default():
    return named("--set", CLIENTS)


def settings(objects, kind, name, folder):
    """The arguments and variables of a workload, with the chart's Secrets mounted below `folder`."""
    pod = objects[kind, name]["spec"]["template"]["spec"]
    container = pod["containers"][0]
    sources = {each["name"]: each.get("secret", {}) for each in pod["volumes"]}
    for mount in container["volumeMounts"]:
        source = sources.get(mount["name"], {})
        secret = objects.get(("Secret", source.get("secretName", "").removeprefix("demo-sluice-")), {})
        files = secret.get("stringData") or {key: base64.b64decode(text).decode() for key, text in secret.get("data", {}).items()}
        for key in [each["key"] for each in source["items"]] if "items" in source else files:
            path = folder / name / mount["mountPath"].lstrip("/") / key
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(files[key])
    found = container.get("args", []), {each["name"]: each["value"] for each in container["env"] if "value" in each}
    return json.loads(json.dumps(found).replace("/etc/sluice", f"{folder}/{name}/etc/sluice"))


def test_a_client_reaches_a_node_through_tls_on_both_links(default, tmp_path):
    fabric, http, grpc = free_ports(3)
    address = f"tcp:127.0.0.1:{fabric}"
    _, node = settings(default, "StatefulSet", "core", tmp_path)
    arguments, _ = settings(default, "Deployment", "gateway", tmp_path)
    arguments = [each for each in arguments if each.startswith(("--tls", "--core-tls", "--tokens", "--insecure"))]
    processes = [Process("node", [BUILD / "sluiced", "--id=1", f"--data={tmp_path}/data", f"--listen={address}", "--segment-bytes=4M"], tmp_path / "node.log",
                         {name: value for name, value in node.items() if "TLS" in name}),
                 Process("gateway", [BUILD / "sluice-gateway", f"--listen=127.0.0.1:{http}", f"--grpc=127.0.0.1:{grpc}", f"--nodes={address}", *arguments],
                         tmp_path / "gateway.log")]
    assert len(processes[0].env) == 3 and "--insecure" not in arguments
    token = default["Secret", "tokens"]["stringData"]["admin-token"]
    with contextlib.ExitStack() as stack:
        for process in processes:
            stack.callback(process.start().kill)
        for client in "site", "cameras":
            _, own = settings(default, "Deployment", client, tmp_path)
            env = {"SLUICE_TOKEN": token, "SLUICE_CA": own["SLUICE_CA"]}
            wait_for(lambda env=env: run_cli("put", "cow", input="moo", url=f"https://127.0.0.1:{http}", env=env, status=None).returncode == 0, 60,
                     "the put fails", show=(tmp_path / "gateway.log").read_text)
        (scrape,) = default["ServiceMonitor", "gateway"]["spec"]["endpoints"]
        assert scrape["tlsConfig"]["ca"] == {"secret": {"name": "demo-sluice-gateway-tls", "key": "ca.crt"}}
        context = ssl.create_default_context(cafile=own["SLUICE_CA"])
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        for host in own["SLUICE_URL"].removeprefix("https://").partition(":")[0], scrape["tlsConfig"]["serverName"]:
            with socket.create_connection(("127.0.0.1", http), 30) as link:
                context.wrap_socket(link, server_hostname=host).close()


def test_the_certificate_for_clients_is_not_one_of_the_nodes_ca(default):
    assert default["Secret", "fabric-tls"]["data"]["ca.crt"] != default["Secret", "gateway-tls"]["data"]["ca.crt"]


def test_without_tls_nothing_mentions_a_certificate():
    text = json.dumps(list(named("--set", f"{CLIENTS},fabricTls.insecure=true,gateway.tls.insecure=true").values()))
    assert "SLUICE_INSECURE" in text and '"--insecure"' in text and "-tls" not in text and "https://demo" not in text


def test_a_client_with_its_own_url_or_ca_does_not_get_the_charts(tmp_path):
    objects = named("--set", f"{CLIENTS},site.url=https://store.example,cameras.extraEnv[0].name=SLUICE_CA,cameras.extraEnv[0].value=own.crt")
    assert [settings(objects, "Deployment", client, tmp_path)[1].get("SLUICE_CA") for client in ("site", "cameras")] == [None, "own.crt"]
