"""The Helm chart, and the sets of values with which the tests render it."""

import json

import yaml

from . import cache
from .system import ROOT, run

CHART = ROOT / "deploy/k8s/sluice"
IMAGE = "localhost/sluice"
WITH_IMAGE = ("--set", f"image.repository={IMAGE}")

FULL = {
    "imagePullSecrets": [{"name": "pull"}],
    "serviceAccount": {"annotations": {"a": "b"}},
    "core": {"podAnnotations": {"a": "b"}, "podLabels": {"c": "d"}, "nodeSelector": {"disk": "fast"}, "tolerations": [{"key": "x", "operator": "Exists"}], "priorityClassName": "high",
             "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [{"key": "a", "operator": "Exists"}]}]}}},
             "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {}}], "cacheBytes": 8589934592, "volatileBytes": 17179869184,
             "allowCompiler": True, "bootstrap": "never", "extraEnv": [{"name": "SLUICE_LAMBDA_WORKERS", "value": "2"}],
             "persistence": {"storageClass": "fast", "annotations": {"e": "f"}, "size": "1Ti", "whenDeleted": "Delete"}},
    "gateway": {"podAnnotations": {"a": "b"}, "podLabels": {"c": "d"}, "nodeSelector": {"zone": "a"}, "tolerations": [{"operator": "Exists"}], "extraArgs": ["--log-level=debug"],
                "extraEnv": [{"name": "SLUICE_GATEWAY_MEMORY", "value": "512M"}],
                "service": {"type": "LoadBalancer", "annotations": {"g": "h"}, "loadBalancerSourceRanges": ["10.0.0.0/8"]}},
    "networkPolicy": {"gatewayFrom": [{"namespaceSelector": {}}]},
}
# Each rendering is checked in full.
VARIANTS = {
    "as it is": [],
    "one node": ["--set", "core.replicas=1,core.founders=1"],
    "grown": ["--set", "core.replicas=6"],
    "five nodes, another name": ["--set", "core.replicas=5,core.founders=5,fullnameOverride=herd,core.clusterName=farm", "--namespace", "farm"],
    "TLS, own tokens, autoscaling": ["--set", "gateway.tls.secretName=cert,gateway.tokens.existingSecret=mine,fabricTls.nodesSecret=nodes,fabricTls.gatewaysSecret=gateways,gateway.autoscaling.enabled=true,gateway.origins={https://app.example}"],
    "other ports, a class, no policies, no TLS": ["--set", "fabricTls.insecure=true,gateway.tls.insecure=true,"
                                          "core.ports.fabric=7100,core.ports.health=7180,gateway.ports.http=8180,gateway.service.httpPort=80,core.persistence.storageClass=-,"
                                          "networkPolicy.enabled=false,core.podDisruptionBudget.enabled=false,gateway.podDisruptionBudget.enabled=false,serviceAccount.create=false,core.allowInprocess=false"],
    "much of everything": [word for name, value in FULL.items() for word in ("--set-json", f"{name}={json.dumps(value)}")],
}


def template(*arguments, check=True):
    return run(cache.helm(), "template", "demo", CHART, *WITH_IMAGE, *arguments, env={"KUBECONFIG": "/dev/null"}, check=check)


def manifests(*arguments):
    return [document for document in yaml.load_all(template(*arguments).stdout, yaml.CSafeLoader) if document]
