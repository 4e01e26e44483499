"""The chart on real pods, behind a DNS cache of 30 s: `make test-k8s`. The tests share one release, in order.

Under emulation a put may time out at any moment, so failed puts are counted and printed. A lost write fails the test.
"""

import base64
import contextlib
import json
import threading
import time

import pytest
from gate_example import Gate
from harness import BUILD
from testbed import machine
from testbed.client import Store
from testbed.sites import BACKUPS, ChartSite
from testbed.system import ROOT, wait_for

# The default CPU and memory requests do not fit the virtual machine, and the suite's clients use plain HTTP.
SMALL = ("--set", "core.resources.requests.cpu=100m,core.resources.requests.memory=1Gi,gateway.resources.requests.cpu=100m,gateway.tls.insecure=true")
CORE, GATEWAY = "statefulset/sluice-core", "deployment/sluice-gateway"


@pytest.fixture(scope="module")
def kube():
    logs = BUILD / "test-k8s"
    logs.mkdir(parents=True, exist_ok=True)
    with machine.cluster(logs) as client:
        client.use_new_namespace("store")
        yield client


@pytest.fixture(autouse=True)
def keep_logs(kube, request):
    yield
    commands = [("get", "pods", "--output", "wide"), ("events",)]
    commands.append(("logs", "--selector", "app.kubernetes.io/instance=sluice", "--prefix", "--tail=300", "--ignore-errors"))
    text = "\n".join(kube.kubectl(*command, check=False).stdout for command in commands)
    (BUILD / f"test-k8s/{request.node.name}.log").write_text(text)


@pytest.fixture(scope="module")
def store(kube):
    kube.release("install", *SMALL)
    rolled_out(kube)
    client = Store(kube.get("service/sluice-gateway")["spec"]["clusterIP"], admin_token(kube))
    client.must_put("first", b"1")
    return client


def admin_token(kube):
    return base64.b64decode(kube.get("secret/sluice-tokens")["data"]["admin-token"]).decode()


def rolled_out(kube):
    for workload in (CORE, GATEWAY):
        kube.kubectl("rollout", "status", workload, "--timeout=500s")


def recreated(kube, pod):
    kube.kubectl("wait", "--for=create", f"pod/{pod}", "--timeout=120s")
    kube.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", "--timeout=400s")


@contextlib.contextmanager
def probing(store):
    """Yields a list that receives the status of /readyz, through the Service, twice a second."""
    stop, statuses = threading.Event(), []

    def probe():
        while not stop.wait(0.5):
            status, body = store.call("GET", "/readyz")
            if status != 200 and statuses[-1:] != [status]:
                print(f"{time.strftime('%T')} /readyz: {status} {body[:200]!r}", flush=True)
            statuses.append(status)

    thread = threading.Thread(target=probe)
    thread.start()
    try:
        yield statuses
    finally:
        stop.set()
        thread.join()


def test_put_get_and_watch(store):
    assert store.watch_sees_a_put("watched")
    store.verify()


def test_a_lambda_in_python_runs(store):
    source = (ROOT / "lambdas/hello_python/hello.py").read_text()
    # Under emulation the first start of Python can exceed the time limit of an upload.
    wait_for(lambda: store.upload("hello", "hello.py", source)[0] in (200, 201), 180, "the upload", interval=3)
    store.must_put("hello/you", b"world")
    wait_for(lambda: b"world" in store.get("greetings/you")[1], 120, "the lambda's result")


def test_a_rolling_restart_keeps_a_ready_gateway_in_the_service(kube, store):
    with store.writing("rolling-restart") as puts, probing(store) as probes:
        kube.kubectl("rollout", "restart", CORE, GATEWAY)
        rolled_out(kube)
    assert set(probes) == {200}, f"{len(probes) - probes.count(200)} of {len(probes)} probes failed: {set(probes)}"
    assert set(puts) <= {201, 503, 504}, "a put got no response"


def test_deleted_pods_and_a_replaced_volume_lose_no_write(kube, store):
    wait_for(lambda: "bootstrap" in kube.get("configmap/sluice-state")["data"], 120, "the bootstrap Job", interval=2)
    volume = kube.get("pvc/data-sluice-core-1")["spec"]["volumeName"]
    with store.writing("deleted-pods"):
        gateway = kube.names("pods", "--selector", "app.kubernetes.io/component=gateway")[0]
        kube.kubectl("delete", "pod", "sluice-core-0", gateway)
        recreated(kube, "sluice-core-0")
        kube.kubectl("delete", "pvc", "data-sluice-core-1", "--wait=false")
        kube.kubectl("delete", "pod", "sluice-core-1")
        recreated(kube, "sluice-core-1")
    assert kube.get("pvc/data-sluice-core-1")["spec"]["volumeName"] != volume
    # No helm upgrade has run yet.
    assert kube.kubectl("exec", "sluice-core-1", "--", "printenv", "SLUICE_BOOTSTRAP").stdout == "never\n"


def test_without_a_quorum_clients_get_503_and_follower_reads(kube, store):
    kube.kubectl("scale", CORE, "--replicas=1")
    try:
        kube.kubectl("wait", "--for=delete", "pod/sluice-core-1", "pod/sluice-core-2", "--timeout=120s")
        with probing(store) as probes:
            wait_for(lambda: probes.count(503) >= 30, 120, "/readyz to fail for longer than a readiness probe takes")
        assert store.put("must-fail", b"1") == 503
        assert store.get("first", "?consistency=stable") == (200, b"1")
    finally:
        kube.kubectl("scale", CORE, "--replicas=3")
    rolled_out(kube)
    store.verify()


def test_helm_stops_a_node_only_after_it_was_removed(kube, store):
    # The test before used `kubectl scale`, which took the field over from Helm.
    kube.release("upgrade", *SMALL, "--set", "core.replicas=4", "--force-conflicts")
    wait_for(lambda: store.membership(4) == "up", 400, "node 4 to join", interval=2)
    shrink = ("upgrade", *SMALL, "--set", "core.allowScaleDown=true")

    assert "4 core nodes are running" in kube.release("upgrade", *SMALL, check=False).stderr
    for attempt in (lambda: kube.release(*shrink, check=False), lambda: kube.helm("rollback", "sluice", "1", check=False)):
        assert attempt().returncode != 0
        assert "refused: core.replicas=3" in kube.kubectl("logs", "job/sluice-members-check").stdout
        assert kube.get(CORE)["spec"]["replicas"] == 4
    # Helm leaves a refused rollback pending. The manual says how to clear that.
    kube.helm("rollback", "sluice", "2")

    wait_for(lambda: store.call("DELETE", "/v1/cluster/nodes/4")[0] == 200, 120, "the removal to start")
    wait_for(lambda: store.membership(4) == "gone", 400, "node 4 to leave", interval=2)
    kube.release(*shrink)
    kube.kubectl("wait", "--for=delete", "pod/sluice-core-3", "--timeout=120s")
    store.verify()


def test_nodes_get_the_host_and_zone_of_their_kubernetes_node(kube, store):
    def labels():
        status, body = store.call("GET", "/v1/cluster")
        return status == 200 and [node.get("labels") for node in json.loads(body)["nodes"] if node["id"] <= 3]

    host, = kube.names("nodes")
    wait_for(lambda: labels() == [{"host": host}] * 3, 120, "the host labels", interval=2)
    kube.kubectl("label", "node", host, "topology.kubernetes.io/zone=eu-1a")
    kube.release("upgrade", *SMALL, "--set", "core.topology.readNodes=true", "--force-conflicts")
    rolled_out(kube)
    wait_for(lambda: labels() == [{"host": host, "zone": "eu-1a"}] * 3, 120, "the zone labels", interval=2)
    store.verify()


def test_the_gate_example_works_survives_a_kill_and_reports_a_camera(kube, tmp_path):
    """It has a release of its own, in place of the shared one. One node and one gateway leave the emulated CPUs to the lambdas."""
    kube.helm("uninstall", "sluice", "--ignore-not-found", "--wait")
    kube.use_new_namespace("gate")
    values = (*SMALL, "--set", "core.replicas=1,core.founders=1,gateway.replicas=1,core.lambdaCaps.network=true")
    kube.release("install", *values)
    rolled_out(kube)
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
             "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
    kube.kubectl("apply", "--filename", "-", input=json.dumps(claim))
    with Gate(tmp_path, machine.HOST_IP, patience_s=600) as gate:
        gate.edit({".py,": ".py, load_timeout_ms: 60s, deadline_ms: 60s,"})  # emulated, Python starts slowly
        (gate.folder / "token").write_text(admin_token(kube) + "\n")
        site = ChartSite(kube, gate.folder)
        site.store_secret()
        kube.release("upgrade", *values, "--set", f"site.secretName=site,site.backupsClaim=backups,site.vars.backups={BACKUPS}")
        gate.attach(site, f"http://{kube.get('service/sluice-gateway')['spec']['clusterIP']}:8080", admin_token(kube))
        gate.check_join_alert_and_backup()
        gate.check_recovery_from_a_kill()
        gate.check_the_daily_report(margins_s=(150, 400))
        gate.check_an_unplugged_camera()
