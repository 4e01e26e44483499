"""A Kubernetes cluster with real pods. The node is a virtual machine, because a kubelet reconfigures its host.

The control plane, CoreDNS and the tests run outside it, in a private network that a tap device joins to the machine.
"""

import contextlib
import json
import pathlib
import shutil
import tempfile

import yaml
from harness import Skip

from . import cache, docker
from .chart import CHART, IMAGE
from .kubernetes import SERVICES, Kubernetes, control_plane
from .system import background, private_network, require, run, wait_for

GUEST = pathlib.Path(__file__).parent / "guest"
HOST_IP, NODE_IP, PODS = "10.77.0.1", "10.77.0.2", "10.244.0.0/24"  # also in the files of guest/
DNS_CACHE_SECONDS = 30
NODE_PACKAGES = (
    "linux-image-cloud-amd64 containerd runc containernetworking-plugins iptables nftables conntrack iproute2 kmod procps tini"
).split()


def make_disk(folder, disk, size):
    run("mke2fs", "-q", "-t", "ext4", "-d", folder, disk, size)


def system_disk():
    """The folder with the node's root disk, kernel and initrd."""
    root = cache.stage("node-root", NODE_PACKAGES, lambda folder: cache.bootstrap(folder, *NODE_PACKAGES))
    tools = cache.kubernetes()

    def build(folder):
        shutil.rmtree(root / "guest", ignore_errors=True)
        shutil.copytree(GUEST, root / "guest")
        for program in ("kubelet", "kube-proxy"):
            shutil.copy(tools / program, root / "usr/local/bin")
        shutil.copy(next(root.glob("boot/vmlinuz-*")), folder / "kernel")
        shutil.copy(next(root.glob("boot/initrd.img-*")), folder / "initrd")
        make_disk(root, folder / "disk", "40G")

    files = [path.read_bytes() for path in sorted(GUEST.iterdir())]
    return cache.stage("node-disk", (NODE_PACKAGES, cache.KUBERNETES, files), build)


def image_disk(logs):
    """A disk with containerd's image store. The images are unpacked here, which would take minutes under emulation."""
    tag = f"{IMAGE}:{yaml.safe_load((CHART / 'Chart.yaml').read_text())['appVersion']}"
    with docker.engine(logs) as engine, tempfile.TemporaryDirectory(prefix="sluice-images-") as name:
        scratch = pathlib.Path(name)

        def build(folder):
            run("gcc", "-static", "-Os", "-s", "-o", scratch / "pause", GUEST / "pause.c")
            run("tar", "--create", "--file", "pause.tar", "pause", cwd=scratch)
            engine("import", "-c", 'ENTRYPOINT ["/pause"]', "-c", "USER 65535", scratch / "pause.tar", "localhost/pause:1")
            engine("tag", IMAGE, tag)
            engine("save", "--output", folder / "images.tar", tag, "localhost/pause:1")
            engine("rmi", tag, "localhost/pause:1")
            with docker.containerd(folder / "store", scratch, scratch) as socket:
                run("ctr", "--address", socket, "--namespace", "k8s.io", "images", "import", folder / "images.tar", env=engine.env)
            make_disk(folder / "store", folder / "disk", "20G")
            run("rm", "-rf", "--one-file-system", folder / "store", folder / "images.tar")

        return cache.stage("image-disk", (engine.build(), tag, (GUEST / "pause.c").read_bytes()), build) / "disk"


def qemu(system, disks, logs):
    variables = f"NODE_IP={NODE_IP} PODS={PODS} SERVICES={SERVICES}"
    kernel = f"root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off audit=0 net.ifnames=0 {variables}"
    command = "qemu-system-x86_64 -nodefaults -no-user-config -no-reboot -display none -machine pc".split()
    command += "-accel tcg,thread=multi -cpu Westmere -smp 2 -m 8G -device virtio-rng-pci".split()
    command += "-netdev tap,id=net,ifname=tap0,script=no,downscript=no -device virtio-net-pci,netdev=net".split()
    command += ["-kernel", system / "kernel", "-initrd", system / "initrd"]
    command += ["-append", f"{kernel} init=/usr/bin/tini -- /guest/init"]
    command += ["-serial", f"file:{logs}/console.log", "-serial", f"file:{logs}/kubelet.log"]
    for disk in (system / "disk", *disks):  # snapshot=on leaves the cached disks unchanged
        command += ["-drive", f"file={disk},format=raw,if=virtio,snapshot=on"]
    return command


def corefile(kube):
    """Cluster names only, with no upstream resolver, and cached as most clusters cache them."""
    path = kube.folder / "Corefile"
    path.write_text(f""".:53 {{
    bind {HOST_IP}
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {{
        kubeconfig {kube.config} test
        ttl {DNS_CACHE_SECONDS}
    }}
    cache {DNS_CACHE_SECONDS}
}}
""")
    return path


def add_volumes(kube):
    """Local volumes rather than hostPath, to which the kubelet would not apply fsGroup."""
    default = {"storageclass.kubernetes.io/is-default-class": "true"}
    items = [
        {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
        }
    ]
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    for number in range(10):
        spec = {
            "storageClassName": "local",
            "capacity": {"storage": "20Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": f"/volumes/{number}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}},
        }
        items.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"volume-{number}"}, "spec": spec})
    kube.kubectl("apply", "--filename", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


@contextlib.contextmanager
def cluster(logs):
    """Yields a client of the cluster. Inside the block, Services and pods are reachable at their cluster addresses."""
    require("qemu-system-x86_64", "mke2fs", "gcc")
    if run("uname", "-m").stdout.strip() != "x86_64":
        raise Skip("needs an x86-64 machine")
    coredns = cache.conda("coredns", "coredns") / "coredns"
    system, images = system_disk(), image_disk(logs)
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-k8s-")))
        (folder / "credentials").mkdir()
        kube = Kubernetes(folder / "credentials", HOST_IP)
        make_disk(kube.folder, folder / "credentials.disk", "8M")

        stack.enter_context(private_network())
        tap = run("ip", "tuntap", "add", "tap0", "mode", "tap", check=False)
        if tap.returncode != 0:
            raise Skip(f"cannot create a tap device: {tap.stderr.strip()}")
        run("ip", "address", "add", f"{HOST_IP}/24", "dev", "tap0")
        run("ip", "link", "set", "tap0", "up")
        for network in (PODS, SERVICES):
            run("ip", "route", "add", network, "via", NODE_IP)

        print("booting the node", flush=True)
        machine = stack.enter_context(background(logs / "qemu.log", *qemu(system, [images, folder / "credentials.disk"], logs)))
        start = stack.enter_context(control_plane(kube, logs, HOST_IP))
        start("kube-scheduler", kubeconfig=kube.config, leader_elect="false", secure_port=0)
        stack.enter_context(background(logs / "coredns.log", coredns, "-conf", corefile(kube)))
        add_volumes(kube)

        def ready():
            assert machine.poll() is None, f"the virtual machine has stopped; see {logs}"
            return kube.kubectl("wait", "--for=condition=Ready", "node/node1", check=False).returncode == 0

        wait_for(ready, 900, "the node", interval=3)
        yield kube
