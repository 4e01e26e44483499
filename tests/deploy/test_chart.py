"""Fast checks of the rendered chart, and of its membership check against a real cluster."""

import hashlib
import json
import os

import pytest
import yaml
from harness import BUILD, Cluster, Http, Process, free_ports
from testbed.chart import CHART, manifests, template
from testbed.system import require, run, wait_for


def workload(objects, kind):
    return next(each for each in objects if each["kind"] == kind)


def container(owner):
    return owner["spec"]["template"]["spec"]["containers"][0]


def variables(owner):
    return {each["name"]: each.get("value", each.get("valueFrom")) for each in container(owner)["env"]}


@pytest.fixture(scope="module")
def default():
    return manifests()


def test_there_is_no_default_image():
    assert "\n  repository: \"\"\n" in (CHART / "values.yaml").read_text()
    assert "image.repository is not set" in template("--set", "image.repository=", check=False).stderr


def test_a_gateway_stays_in_the_service_without_a_quorum(default):
    gateway = container(workload(default, "Deployment"))
    paths = [gateway[f"{probe}Probe"]["httpGet"]["path"] for probe in ("startup", "readiness", "liveness")]
    assert paths == ["/readyz?require=node", "/healthz", "/healthz"]


@pytest.mark.parametrize(("grace", "drain"), [(5, "0s"), (30, "23s"), (600, "593s")])
def test_transfers_get_the_grace_period(grace, drain):
    gateway = workload(manifests("--set", f"gateway.terminationGracePeriodSeconds={grace}"), "Deployment")
    assert variables(gateway)["SLUICE_GATEWAY_DRAIN_TIMEOUT"] == drain


def test_the_logs_and_a_token_for_scrapers_can_be_chosen(default):
    assert [name for name in variables(workload(default, "Deployment")) if name.endswith("_LOG")] == ["SLUICE_GATEWAY_AUDIT_LOG"]
    assert "metrics-token" not in workload(default, "Secret")["stringData"]
    chosen = manifests("--set", "gateway.auditLog=false,gateway.accessLog=true,gateway.tokens.metrics=true")
    assert [name for name in variables(workload(chosen, "Deployment")) if name.endswith("_LOG")] == ["SLUICE_GATEWAY_ACCESS_LOG"]
    secret = workload(chosen, "Secret")["stringData"]
    assert json.loads(secret["tokens.json"])["tokens"][1] == {"token": secret["metrics-token"], "role": "metrics", "subject": "metrics"}


def test_the_log_format_reaches_every_node_and_gateway(default):
    assert "SLUICE_LOG_FORMAT" not in variables(workload(default, "StatefulSet"))
    objects = manifests("--set", "logFormat=json,compute.gpu.firstId=32,compute.gpu.replicas=1,compute.gpu.labels.gpu=a")
    assert [variables(each)["SLUICE_LOG_FORMAT"] for each in objects if each["kind"] == "StatefulSet"] == ["json", "json"]
    assert "--log-format=json" in container(workload(objects, "Deployment"))["args"]


def test_the_monitors_reach_every_node_and_gateway(default):
    assert not any(each["apiVersion"].startswith("monitoring.") for each in default)
    scraper = [{"namespaceSelector": {"matchLabels": {"name": "monitoring"}}}]
    objects = manifests("--set", "monitoring.serviceMonitor.enabled=true,monitoring.prometheusRule.enabled=true,monitoring.labels.release=stack,"
                        "compute.gpu.firstId=32,compute.gpu.replicas=1,compute.gpu.labels.gpu=a,fullnameOverride=herd,"
                        "gateway.tls.secretName=cert,monitoring.serviceMonitor.tlsConfig.serverName=herd.example",
                        "--set-json", 'networkPolicy.gatewayFrom=[{"podSelector": {}}]', "--set-json", f"networkPolicy.scraperFrom={json.dumps(scraper)}")

    def selected(selector, labels):
        return selector.get("matchLabels", selector).items() <= labels.items() and \
            all(labels.get(each["key"]) in each["values"] for each in selector.get("matchExpressions", []))

    def of_kind(*kinds):
        return [each for each in objects if each["kind"] in kinds]

    for owner in of_kind("StatefulSet", "Deployment"):
        pod = owner["spec"]["template"]["metadata"]["labels"]
        (service,) = (each for each in of_kind("Service") if selected(each["spec"]["selector"], pod))
        (monitor,) = (each for each in of_kind("ServiceMonitor") if selected(each["spec"]["selector"], service["metadata"]["labels"]))
        (policy,) = (each for each in of_kind("NetworkPolicy") if selected(each["spec"]["podSelector"], pod))
        (endpoint,) = monitor["spec"]["endpoints"]
        (port,) = (each["targetPort"] for each in service["spec"]["ports"] if each["name"] == endpoint["port"])
        assert port in {each["name"] for each in container(owner)["ports"]} and monitor["metadata"]["labels"]["release"] == "stack"
        assert any({"port": port} in rule["ports"] and rule.get("from", scraper) == scraper for rule in policy["spec"]["ingress"])
        assert "sluice" in endpoint["relabelings"][0]["replacement"]
        if owner["kind"] == "StatefulSet":
            assert service["spec"]["publishNotReadyAddresses"] and "authorization" not in endpoint
        else:
            secret, credentials = workload(objects, "Secret"), endpoint["authorization"]["credentials"]
            assert credentials["name"] == secret["metadata"]["name"] and secret["stringData"][credentials["key"]] in secret["stringData"]["tokens.json"]
            assert (endpoint["scheme"], endpoint["tlsConfig"]) == ("https", {"serverName": "herd.example"})
    rules = yaml.safe_load((CHART.parents[1] / "monitoring/alerts.yml").read_text())
    assert workload(objects, "PrometheusRule")["spec"] == rules, "copy deploy/monitoring/alerts.yml to the chart's files/"


@pytest.mark.parametrize(("value", "missing"), [('gateway.tls.secretName="cert"', "tlsConfig"), ('networkPolicy.gatewayFrom=[{"podSelector": {}}]', "scraperFrom")])
def test_a_monitor_that_could_not_scrape_is_refused(value, missing):
    assert missing in template("--set", "monitoring.serviceMonitor.enabled=true", "--set-json", value, check=False).stderr


def test_rdma_reaches_every_node_and_gateway(default):
    assert "verbs:" not in json.dumps([workload(default, "StatefulSet"), workload(default, "Deployment")])
    objects = manifests("--set", "rdma.enabled=true,rdma.trafficClass=106,compute.gpu.firstId=32,compute.gpu.replicas=1,compute.gpu.labels.gpu=a")
    nodes = [variables(each) for each in objects if each["kind"] == "StatefulSet"]
    assert len(nodes) == 2
    for node in nodes:
        assert (node["SLUICE_TRUST_VERBS_NETWORK"], node["SLUICE_VERBS_TRAFFIC_CLASS"]) == ("yes", "106")
        assert node["SLUICE_LISTEN"] == "verbs:0.0.0.0:7000" and "tcp:" not in json.dumps(node)
    arguments = container(workload(objects, "Deployment"))["args"]
    assert {"--trust-verbs-network", "--verbs-traffic-class=106"} <= set(arguments) and "tcp:" not in " ".join(arguments)
    for values, message in (("rdma.trafficClass=106", "without rdma.enabled"), ("rdma.enabled=true,rdma.trafficClass=256", "trafficClass"),
                            ("rdma.enabled=true,fabricTls.nodesSecret=a,fabricTls.gatewaysSecret=b", "never encrypted")):
        assert message in template("--set", values, check=False).stderr


def test_nodes_read_the_bootstrap_mode_from_outside_their_volume(default):
    state = workload(default, "ConfigMap")
    source = {"name": state["metadata"]["name"], "key": "bootstrap", "optional": True}
    assert variables(workload(default, "StatefulSet"))["SLUICE_BOOTSTRAP"] == {"configMapKeyRef": source}
    assert "bootstrap" not in state["data"]


def test_bootstrap_never_needs_no_permissions():
    objects = manifests("--set", "core.bootstrap=never")
    assert variables(workload(objects, "StatefulSet"))["SLUICE_BOOTSTRAP"] == "never"
    assert not {"Role", "RoleBinding"} & {each["kind"] for each in objects}


def test_the_compiler_and_extra_variables(default):
    assert variables(workload(default, "StatefulSet"))["SLUICE_ALLOW_COMPILER"] == "no"
    extra = '[{"name":"A","value":"no: {{ x }}\\n"},{"name":"B","valueFrom":{"secretKeyRef":{"name":"s","key":"k"}}}]'
    objects = manifests("--set", "core.allowCompiler=true", "--set-json", f"core.extraEnv={extra},gateway.extraEnv={extra}")
    assert variables(workload(objects, "StatefulSet"))["SLUICE_ALLOW_COMPILER"] == "yes"
    for kind in ("StatefulSet", "Deployment"):
        found = variables(workload(objects, kind))
        assert (found["A"], found["B"]) == ("no: {{ x }}\n", {"secretKeyRef": {"name": "s", "key": "k"}})


@pytest.mark.deep
def test_the_caps_of_lambdas():
    values = 'core.lambdaCaps={"memory_mib":1048576,"network":true,"subprocesses":0},core.lambdaEnv=["A","B"]'
    found = variables(workload(manifests("--set-json", values), "StatefulSet"))
    assert (found["SLUICE_LAMBDA_CAPS"], found["SLUICE_LAMBDA_ENV"]) == ("memory_mib=1048576,network=true,subprocesses=0", "A,B")


@pytest.mark.deep
def test_extra_variables_cannot_override_those_of_the_chart():
    objects = manifests("--set", "fabricTls.nodesSecret=a,fabricTls.gatewaysSecret=b")
    for part, kind in (("core", "StatefulSet"), ("gateway", "Deployment")):
        for name in variables(workload(objects, kind)):
            result = template("--set-json", f'{part}.extraEnv=[{{"name":"{name}","value":"x"}}]', check=False)
            assert f"{part}.extraEnv sets {name}," in result.stderr


def check_members(objects, nodes, replicas, next_pod="127.0.0.1", attempts=30):
    """Runs the hook's command as its pod would, with addresses on loopback."""
    require("jq", "curl")
    hook = next(each for each in objects if each["metadata"]["name"].endswith("members-check"))
    local = {
        "REPLICAS": replicas,
        "ATTEMPTS": attempts,
        "NEXT_POD": next_pod,
        "SLUICE_GATEWAY_NODES": nodes,
        "SLUICE_GATEWAY_LISTEN": f"127.0.0.1:{free_ports(1)[0]}",
    }
    assert set(local) == set(variables(hook))
    return run(*container(hook)["command"], env=local | {"PATH": f"{BUILD.resolve()}:{os.environ['PATH']}"}, check=False)


@pytest.fixture(scope="module")
def plain():
    return manifests("--set", "fabricTls.insecure=true")


def test_the_hook_refuses_to_stop_a_member(plain):
    with Cluster(4, "tcp") as cluster:
        nodes = ",".join(cluster.addresses.values())
        assert check_members(plain, nodes, 4).returncode == 0
        refused = check_members(plain, nodes, 2)
        assert refused.returncode == 1 and "members of the cluster: 3 (up), 4 (up)." in refused.stdout

        wait_for(lambda: cluster.http().call("DELETE", "/v1/cluster/nodes/4").status == 200, 30, "the removal to start")
        wait_for(lambda: cluster.status()["nodes"][3]["membership"] == "gone", 120, "node 4 to leave")
        assert check_members(plain, nodes, 3).returncode == 0


@pytest.mark.parametrize(("next_pod", "status"), [("127.0.0.1", 1), ("", 0)], ids=["a pod would stop", "no pod would stop"])
def test_the_hook_without_a_cluster(plain, next_pod, status):
    result = check_members(plain, f"tcp:127.0.0.1:{free_ports(1)[0]}", 3, next_pod, attempts=1)
    assert result.returncode == status, result.stdout + result.stderr


@pytest.mark.deep
def test_a_compute_pod_joins_with_its_labels_and_again_with_an_empty_volume(tmp_path):
    group = '{"firstId":32,"replicas":2,"labels":{"gpu":"a100","site":"barn"},"allowInprocess":false}'
    objects = manifests("--set-json", f'compute.gpu={group},core.labels={{"disk":"ssd"}},fabricTls.insecure=true')
    sets = {each["metadata"]["labels"]["app.kubernetes.io/component"]: each for each in objects if each["kind"] == "StatefulSet"}
    assert {"name": "LABELS", "value": "disk=ssd"} in sets["core"]["spec"]["template"]["spec"]["initContainers"][0]["env"]
    assert variables(sets["compute"])["SLUICE_ALLOW_INPROCESS"] == "no"
    assert "node ID 3, which a core node" in template("--set-json", f"compute.gpu={group.replace('32', '3')}", check=False).stderr
    with Cluster(nodes=1, fabric="tcp") as cluster:
        port, health = free_ports(2)
        for life in (1, 2):
            local = {"POD_NAME": sets["compute"]["metadata"]["name"] + "-1", "SLUICE_DATA": str(tmp_path / f"life{life}"), "SLUICE_JOIN": cluster.addresses[1],
                     "SLUICE_LISTEN": f"tcp:127.0.0.1:{port}", "SLUICE_ADVERTISE": f"tcp:127.0.0.1:{port}", "SLUICE_HEALTH": f"127.0.0.1:{health}",
                     "PATH": f"{BUILD.resolve()}:{os.environ['PATH']}"}
            pod = cluster.nodes[33] = Process("pod", container(sets["compute"])["command"], tmp_path / "pod.log", variables(sets["compute"]) | local).start()
            cluster.wait_for(lambda: Http(health).call("GET", "/readyz").status == 200, 60, "the pod is not ready")
            cluster.wait_for(lambda: cluster.status()["nodes"][-1]["labels"] == {"gpu": "a100", "site": "barn"}, 30, "the pod has no labels")
            assert [(node["id"], node["role"]) for node in cluster.status()["nodes"]] == [(1, "storage"), (33, "compute")]
            pod.kill()
            cluster.wait_for(lambda: not cluster.status()["nodes"][-1]["reachable"], 30, "the pod is still reachable")


@pytest.mark.parametrize(("given", "name", "zone", "expected"), [
    ("", "n1.example", "eu-1a", "host=n1.example zone=eu-1a"),
    ("disk=ssd,timezone=utc", "n1", "a", "disk=ssd timezone=utc host=n1 zone=a"),
    ("zone=barn", "n1", "a", "zone=barn host=n1"),
    ("", "n" * 64, "", f"host={'n' * 50}-{hashlib.sha256(b'n' * 64).hexdigest()[:12]}"),
])
def test_a_core_node_gets_its_host_and_zone_as_labels(default, tmp_path, given, name, zone, expected):
    core, output = workload(default, "StatefulSet"), tmp_path / "labels.conf"
    init = core["spec"]["template"]["spec"]["initContainers"][0]
    option, path = container(core)["args"]
    assert {"name": "OUTPUT", "value": path} in init["env"] and "SLUICE_LABELS" not in variables(core)
    run(*init["command"], env={"OUTPUT": output, "LABELS": given, "NODE_NAME": name, "ZONE": zone})
    assert output.read_text().splitlines() == [f"label = {label}" for label in expected.split()]
    run(BUILD / "sluiced", "--check-config", "--id=1", "--listen=shm:unused", option, output)


def test_an_upgrade_leaves_the_replacement_of_dead_nodes_to_the_cluster_unless_it_is_set():
    assert "SLUICE_REPLACE_AFTER" not in variables(workload(manifests(), "StatefulSet"))
    assert variables(workload(manifests("--set", "core.replaceAfter=1h"), "StatefulSet"))["SLUICE_REPLACE_AFTER"] == "1h"


def test_the_topology_can_be_turned_off_and_the_root_shards_chosen():
    core = workload(manifests("--set", "core.topology.enabled=false,core.labels.disk=ssd,core.rootShards=64"), "StatefulSet")
    assert "initContainers" not in core["spec"]["template"]["spec"] and "args" not in container(core)
    assert (variables(core)["SLUICE_LABELS"], variables(core)["SLUICE_ROOT_SHARDS"]) == ("disk=ssd", "64")


def test_one_pod_records_the_cameras_of_a_secret_and_may_reach_the_gateways(default, tmp_path):
    assert not [each for each in default if each["metadata"]["name"].endswith("-cameras")]
    objects = manifests("--set", "cameras.secretName=barn,networkPolicy.gatewayFrom[0].podSelector.matchLabels.app=web")
    named = {(each["kind"], each["metadata"]["name"].rpartition("-")[2]): each for each in objects}
    cameras = named["Deployment", "cameras"]
    assert (cameras["spec"]["replicas"], cameras["spec"]["strategy"]) == (1, {"type": "Recreate"})
    assert variables(cameras)["SLUICE_TOKEN"] == {"secretKeyRef": {"name": "barn", "key": "token"}}
    assert variables(cameras)["SLUICE_URL"].startswith(f"https://{named['Service', 'gateway']['metadata']['name']}.")
    assert {"podSelector": cameras["spec"]["selector"]} in named["NetworkPolicy", "gateway"]["spec"]["ingress"][0]["from"]
    (tmp_path / "cameras.conf").write_text("[cams/gate]\nsource = gate.mp4\n")
    program, *arguments = container(cameras)["command"] + container(cameras)["args"]
    assert run(BUILD.resolve() / program, *arguments, "--check-config", cwd=tmp_path).stdout == "cams/gate\n"


def test_one_pod_runs_the_site_of_a_secret_and_may_reach_the_gateways(default, tmp_path):
    def render(*values):
        objects = manifests("--set", ",".join(["site.secretName=gate", "networkPolicy.gatewayFrom[0].podSelector.matchLabels.app=web", *values]))
        return {(each["kind"], each["metadata"]["name"].rpartition("-")[2]): each for each in objects}

    def volumes(owner):
        sources = {each.pop("name"): each for each in owner["spec"]["template"]["spec"]["volumes"]}
        return {each["mountPath"]: sources[each["name"]] for each in container(owner)["volumeMounts"]}

    assert not [each for each in default if each["metadata"]["name"].endswith("-site")]
    named = render("site.backupsClaim=disk", "site.vars.key=cams/gate")
    site = named["Deployment", "site"]
    assert (site["spec"]["replicas"], site["spec"]["strategy"]) == (1, {"type": "Recreate"})
    assert variables(site)["SLUICE_TOKEN"] == {"secretKeyRef": {"name": "gate", "key": "token"}}
    assert variables(site)["SLUICE_URL"].startswith(f"https://{named['Service', 'gateway']['metadata']['name']}.")
    assert {"podSelector": site["spec"]["selector"]} in named["NetworkPolicy", "gateway"]["spec"]["ingress"][0]["from"]
    assert volumes(site) == {container(site)["workingDir"]: {"secret": {"secretName": "gate", "defaultMode": 0o440}}, "/tmp": {"emptyDir": {}},
                             "/etc/sluice/gateway-ca": {"secret": {"secretName": "demo-sluice-gateway-tls", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
                             "/var/lib/sluice-backups": {"persistentVolumeClaim": {"claimName": "disk"}}}
    (tmp_path / "site.yaml").write_text('variables: {key: }\ncameras:\n  ${key}: {source: "rtsp://127.0.0.1/main"}')
    program, *arguments = container(site)["command"] + container(site)["args"]
    assert run(BUILD.resolve() / program, *arguments, "--check-config", cwd=tmp_path).stdout == "camera cams/gate\n"

    other = render("site.volume.configMap.name=files", "site.noApply=true")["Deployment", "site"]
    assert volumes(other)["/etc/sluice/site"] == {"configMap": {"name": "files"}} and "--no-apply" in container(other)["args"]


EVERY_WORKLOAD = ("--set", "compute.gpu.firstId=32,compute.gpu.replicas=1,compute.gpu.labels.gpu=a100,site.secretName=site,cameras.secretName=cameras")


def pods(*arguments):
    return [each["spec"]["template"]["spec"] for each in manifests(*EVERY_WORKLOAD, *arguments) if "template" in each.get("spec", {})]


def test_with_ipv6_every_listener_takes_both_families():
    before, after = json.dumps(pods()), json.dumps(pods("--set", "ipv6=true"))
    assert before.count("0.0.0.0:") == 7
    assert after == before.replace("0.0.0.0:", "[::]:")


@pytest.mark.parametrize(("values", "expected"), [
    ("userId=null,groupId=null", [10001, 10001, 10001]),
    ("userId=1000680000,groupId=2000", [1000680000, 2000, 2000]),
    ("userId=auto,groupId=auto", [None, None, None])])
def test_all_pods_run_as_the_chosen_user(values, expected):
    for pod in pods("--set", values):
        assert [pod["securityContext"].get(name) for name in ("runAsUser", "runAsGroup", "fsGroup")] == expected
        assert pod["securityContext"]["runAsNonRoot"]


def test_each_workload_mounts_its_own_extra_volumes():
    owners = ("core", "gateway", "site", "cameras", "compute.gpu")
    values = [f"{owner}.extraVolumes[0].name=more,{owner}.extraVolumes[0].configMap.name={owner},"
              f"{owner}.extraVolumeMounts[0].name=more,{owner}.extraVolumeMounts[0].mountPath=/{owner}" for owner in owners]
    found = [(volume["configMap"]["name"], mount["mountPath"]) for pod in pods("--set", ",".join(values))
             for volume in pod.get("volumes", ()) for mount in pod["containers"][0].get("volumeMounts", ()) if volume["name"] == mount["name"] == "more"]
    assert sorted(found) == sorted((owner, f"/{owner}") for owner in owners)
