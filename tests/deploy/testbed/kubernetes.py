"""A Kubernetes control plane with throw-away certificates. Start it inside a private network."""

import contextlib
import json

from . import cache
from .chart import CHART, WITH_IMAGE
from .system import background, run, wait_for

SERVICES = "10.96.0.0/24"
# The first address of the Service range belongs to the API server.
API_NAMES = "IP:10.96.0.1,DNS:kubernetes.default.svc"


class Kubernetes:
    def __init__(self, folder, address):
        self.folder, self.url = folder, f"https://{address}:6443"
        self.tools, self.helm_program = cache.kubernetes(), cache.helm()
        self.config = folder / "admin.conf"
        self.namespace = "default"
        self.env = {"KUBECONFIG": self.config, "KUBECACHEDIR": folder / "cache"}
        self.env |= {f"HELM_{kind}_HOME": folder / "helm" for kind in ("CACHE", "CONFIG", "DATA")}
        self.make_credentials(address)

    def make_credentials(self, address):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
        run("openssl", "req", "-x509", *key, "-subj", "/CN=test-ca", "-keyout", "ca.key", "-out", "ca.crt", cwd=self.folder)
        signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-subj", "/O=system:masters/CN=admin"]
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=IP:{address},{API_NAMES}"]
        run("openssl", "req", "-x509", *key, *signed, *extensions, "-keyout", "admin.key", "-out", "admin.crt", cwd=self.folder)
        # Relative paths, so that the folder also works as the node's disk of credentials.
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "clusters": [{"name": "test", "cluster": {"server": self.url, "certificate-authority": "ca.crt"}}],
            "users": [{"name": "admin", "user": {"client-certificate": "admin.crt", "client-key": "admin.key"}}],
        }
        self.config.touch(0o600)
        self.config.write_text(json.dumps(config))

    def kubectl(self, *arguments, **more):
        return run(self.tools / "kubectl", "--namespace", self.namespace, *arguments, env=self.env, **more)

    def helm(self, *arguments, **more):
        return run(self.helm_program, "--namespace", self.namespace, *arguments, env=self.env, **more)

    def release(self, verb, *arguments, chart=CHART, **more):
        """Installs or upgrades the release named sluice."""
        return self.helm(verb, "sluice", chart, *WITH_IMAGE, *arguments, **more)

    def get(self, *arguments):
        return json.loads(self.kubectl("get", *arguments, "--output", "json").stdout)

    def names(self, kind, *arguments):
        return sorted(each["metadata"]["name"] for each in self.get(kind, *arguments)["items"])

    def use_new_namespace(self, name):
        """Switches to a namespace that admits only pods of the restricted Pod Security level."""
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
        self.kubectl("apply", "--filename", "-", input=json.dumps(namespace))
        self.namespace = name


@contextlib.contextmanager
def control_plane(kube, logs, address):
    """Runs etcd, the API server and the controllers."""
    folder = kube.folder
    ca, certificate, key = folder / "ca.crt", folder / "admin.crt", folder / "admin.key"
    with contextlib.ExitStack() as stack:

        def start(program, *flags, **options):
            words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
            return stack.enter_context(background(logs / f"{program}.log", kube.tools / program, *flags, *words))

        etcd = "http://127.0.0.1:2379"
        start("etcd", data_dir=folder / "etcd", listen_client_urls=etcd, advertise_client_urls=etcd)
        server = start(
            "kube-apiserver",
            etcd_servers=etcd,
            bind_address=address,
            advertise_address=address,
            endpoint_reconciler_type="none" if address == "127.0.0.1" else "lease",
            service_cluster_ip_range=SERVICES,
            authorization_mode="RBAC",
            client_ca_file=ca,
            tls_cert_file=certificate,
            tls_private_key_file=key,
            kubelet_client_certificate=certificate,
            kubelet_client_key=key,
            kubelet_preferred_address_types="InternalIP",
            service_account_issuer="test",
            service_account_key_file=certificate,
            service_account_signing_key_file=key,
        )
        stack.callback(server.kill)  # a graceful stop waits for every open watch

        def ready():
            assert server.poll() is None, (logs / "kube-apiserver.log").read_text()[-2000:]
            return kube.kubectl("get", "--raw", "/readyz", check=False).returncode == 0

        wait_for(ready, 300, "the API server", interval=1)
        start(
            "kube-controller-manager",
            kubeconfig=kube.config,
            leader_elect="false",
            secure_port=0,
            root_ca_file=ca,
            service_account_private_key_file=key,
            flex_volume_plugin_dir=folder / "plugins",
            node_monitor_grace_period="5m",
        )
        yield start
