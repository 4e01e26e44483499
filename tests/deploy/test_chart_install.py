"""The chart against a real API server and its controllers. There is no kubelet, so pods stay Pending and hooks cannot run."""

import itertools
import json
import subprocess

import pytest
from harness import BUILD, Skip, free_ports
from testbed.chart import VARIANTS, manifests
from testbed.kubernetes import Kubernetes, control_plane
from testbed.system import ROOT, background, private_network, run, wait_for

pytestmark = pytest.mark.long
CORE = "statefulset/sluice-core"
RELEASED = "a977242"
numbers = itertools.count()


@pytest.fixture(scope="module")
def api(tmp_path_factory):
    folder = tmp_path_factory.mktemp("kubernetes")
    client = Kubernetes(folder, "127.0.0.1")
    with private_network(), control_plane(client, folder, "127.0.0.1"):
        yield client


@pytest.fixture
def kube(api):
    api.use_new_namespace(f"test-{next(numbers)}")
    return api


def refusal(kube, verb, *arguments):
    result = kube.release(verb, *arguments, check=False)
    assert result.returncode != 0, f"helm {verb} {arguments} succeeded"
    return result.stderr


def core_pods(kube, count):
    wanted = [f"sluice-core-{ordinal}" for ordinal in range(count)]
    wait_for(lambda: kube.names("pods", "--selector", "app.kubernetes.io/component=core") == wanted, 120, f"{count} pods")


def test_the_api_server_accepts_every_variant(kube):
    def create(objects):
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        flags = ["--dry-run=server", "--validate=strict", "--warnings-as-errors"]
        return kube.kubectl("create", *flags, "--filename", "-", input=text, check=False)

    kinds = set()
    for name, arguments in VARIANTS.items():
        objects = manifests(*arguments)
        result = create(objects)
        assert result.returncode == 0, f"{name}: {result.stderr}"
        kinds |= {each["kind"] for each in objects}
    assert kinds >= {"StatefulSet", "Deployment", "Service", "Secret", "ServiceAccount", "PodDisruptionBudget",
                     "Job", "Role", "NetworkPolicy", "HorizontalPodAutoscaler"}
    for spec in ({"port": []}, {"ports": [{"name": "x"}]}):  # an unknown field, and a missing one
        assert create([{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "x"}, "spec": spec}]).returncode != 0


def test_an_upgrade_cannot_shrink_the_cluster_by_accident(kube):
    kube.release("install")
    token = kube.get("secret/sluice-tokens")["data"]
    kube.release("upgrade", "--set", "core.replicas=5")
    core_pods(kube, 5)
    assert "5 core nodes are running" in refusal(kube, "upgrade", "--set", "core.logLevel=debug")
    assert "members-check" in refusal(kube, "upgrade", "--set", "core.allowScaleDown=true", "--timeout", "1s")
    assert "members-check" in kube.helm("rollback", "sluice", "1", "--timeout", "1s", check=False).stderr
    assert kube.get(CORE)["spec"]["replicas"] == 5

    kube.helm("rollback", "sluice", "1", "--no-hooks")
    core_pods(kube, 3)
    assert kube.get("secret/sluice-tokens")["data"] == token


def test_founders_and_name_are_fixed_and_volumes_grow_by_the_documented_steps(kube):
    size = ("--set", "core.persistence.size=1024Mi")
    kube.release("install", *size)
    core_pods(kube, 3)
    assert "installed with 3" in refusal(kube, "upgrade", *size, "--set", "core.founders=5,core.replicas=5")
    assert "founded with 8 shards" in refusal(kube, "upgrade", *size, "--set", "core.rootShards=16")
    assert "cannot be renamed" in refusal(kube, "upgrade", *size, "--set", "core.clusterName=other")
    assert "--cascade=orphan" in refusal(kube, "upgrade", "--set", "core.persistence.size=40Gi")
    kube.release("upgrade", *size)

    pod = kube.get("pod/sluice-core-0")["metadata"]["uid"]
    kube.kubectl("delete", CORE, "--cascade=orphan")
    kube.release("upgrade", "--set", "core.persistence.size=40Gi", "--no-hooks")
    assert kube.get(CORE)["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] == "40Gi"
    assert kube.get("pod/sluice-core-0")["metadata"]["uid"] == pod


def test_certificates_are_kept_and_tls_is_switched_only_by_the_documented_steps(kube):
    def certificates():
        return [kube.get(f"secret/sluice-{name}-tls")["data"] for name in ("fabric", "gateway")]

    kube.release("install", "--set", "fabricTls.insecure=true,gateway.tls.insecure=true")
    assert "nodes run without TLS" in refusal(kube, "upgrade")
    kube.kubectl("scale", CORE, "--replicas=0")
    assert "gateways serve plain text" in refusal(kube, "upgrade", "--force-conflicts")
    kube.release("upgrade", "--force-conflicts", "--set", "gateway.tls.insecure=false")
    core_pods(kube, 3)
    first = certificates()
    kube.release("upgrade", "--reset-values")
    assert certificates() == first
    assert "nodes run with TLS" in refusal(kube, "upgrade", "--set", "fabricTls.insecure=true")


def test_the_job_forbids_founding_once_a_node_is_ready(kube, tmp_path):
    def mode():
        return kube.get("configmap/sluice-state")["data"].get("bootstrap")

    kube.release("install")
    core_pods(kube, 3)
    kube.release("upgrade")
    pod = kube.get("jobs")["items"][0]["spec"]["template"]["spec"]
    (tmp_path / "token").write_text(kube.kubectl("create", "token", pod["serviceAccountName"]).stdout.strip())
    (tmp_path / "ca.crt").symlink_to(kube.folder / "ca.crt")
    absent, health = free_ports(2)
    env = {each["name"]: each["value"] for each in pod["containers"][0]["env"]}
    env["KUBERNETES_SERVICE_HOST"], env["KUBERNETES_SERVICE_PORT"] = kube.url.removeprefix("https://").split(":")
    env |= {"ACCOUNT": tmp_path, "READY_URLS": f"http://127.0.0.1:{absent}/readyz http://127.0.0.1:{health}/readyz"}
    node = ["--id=1", f"--data={tmp_path}/data", "--listen=tcp:127.0.0.1:7000", "--peer=1=tcp:127.0.0.1:7000"]

    with background(tmp_path / "job.log", *pod["containers"][0]["command"], env=env) as job:
        with pytest.raises(subprocess.TimeoutExpired):
            job.wait(1.5)
        assert mode() is None
        with background(tmp_path / "node.log", BUILD / "sluiced", *node, f"--health=127.0.0.1:{health}"):
            assert job.wait(60) == 0, (tmp_path / "job.log").read_text()
    assert mode() == "never"

    kube.release("upgrade")
    assert mode() == "never" and kube.names("roles") == []
    kube.helm("uninstall", "sluice")
    assert "installed with 3" in refusal(kube, "install", "--set", "core.founders=1")
    kube.release("install")
    assert mode() == "never"

    kube.helm("uninstall", "sluice")
    kube.kubectl("delete", "pvc", "--all")
    assert "delete configmap sluice-state" in refusal(kube, "install")
    kube.kubectl("delete", "configmap", "sluice-state")
    kube.release("install")
    assert mode() is None


def test_the_init_container_reads_the_zone_of_its_node(kube, tmp_path):
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1", "labels": {"topology.kubernetes.io/zone": "eu-1a"}}}
    kube.kubectl("create", "--filename", "-", input=json.dumps(node))
    kube.release("install", "--set", "core.topology.readNodes=true")
    core_pods(kube, 3)
    pod = kube.get("pod/sluice-core-0")["spec"]
    assert "account" not in [mount["name"] for mount in pod["containers"][0]["volumeMounts"]]
    (tmp_path / "token").write_text(kube.kubectl("create", "token", pod["serviceAccountName"]).stdout.strip())
    (tmp_path / "ca.crt").symlink_to(kube.folder / "ca.crt")
    init = pod["initContainers"][0]
    env = {each["name"]: each.get("value", "") for each in init["env"]}
    env["KUBERNETES_SERVICE_HOST"], env["KUBERNETES_SERVICE_PORT"] = kube.url.removeprefix("https://").split(":")
    env |= {"ACCOUNT": tmp_path, "OUTPUT": tmp_path / "labels.conf"}

    assert run(*init["command"], env=env | {"NODE_NAME": "unknown"}, check=False).returncode != 0
    wait_for(lambda: run(*init["command"], env=env | {"NODE_NAME": "n1"}, check=False).returncode == 0, 60, "the role to take effect")
    assert (tmp_path / "labels.conf").read_text() == "label = host=n1\nlabel = zone=eu-1a\n"


def test_a_release_of_the_previous_chart_upgrades(kube, tmp_path):
    archive = tmp_path / "chart.tar"
    if run("git", "archive", "--output", archive, RELEASED, "deploy/k8s/sluice", cwd=ROOT, check=False).returncode != 0:
        raise Skip(f"commit {RELEASED} is not in this checkout" if (ROOT / ".git").exists() else "this tree has no git history")
    run("tar", "--extract", "--file", archive, cwd=tmp_path)
    kube.release("install", "--set", "core.replicas=5", chart=tmp_path / "deploy/k8s/sluice")
    assert "5 core nodes are running" in refusal(kube, "upgrade")
    assert "fabricTls.insecure=true" in refusal(kube, "upgrade", "--reuse-values")
    kube.release("upgrade", "--reuse-values", "--set", "fabricTls.insecure=true,gateway.tls.insecure=true")
    assert kube.get(CORE)["spec"]["replicas"] == 5 and len(kube.names("jobs")) == 1
