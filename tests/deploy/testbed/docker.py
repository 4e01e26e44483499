"""A Docker engine of the tests' own. It has no route out, so its base image and packages are prepared beforehand."""

import contextlib
import json
import pathlib
import re
import sys
import tarfile
import tempfile

from harness import Skip

from . import cache
from .chart import IMAGE
from .system import ROOT, background, private_network, require, run, wait_for

BASE = "debian:bookworm-slim"
MICROMAMBA = "mambaorg/micromamba:2"
BRIDGE = "10.78.0.1"
MIRROR_PORT = 3142


def image_packages():
    """The packages that the two stages of the Dockerfile install, and those of the broker's image."""
    section = re.search(r"(?ms)^\[build\]$(.*?)(?=^\[|\Z)", (ROOT / "scripts/packages.txt").read_text()).group(1)
    build = re.findall(r"(?m)^[a-z]\S*", section)
    recipes = "".join((ROOT / name).read_text() for name in ("Dockerfile", "deploy/compose/broker.Dockerfile"))
    runtime = re.findall(r"(?m)^ {8}([a-z][a-z0-9.+-]*) \\$", recipes)
    return sorted({*build, *runtime})


def base_system():
    return cache.stage("base", "bookworm", lambda folder: cache.bootstrap(folder / "base.tar")) / "base.tar"


def compiler_files():
    """An archive of what the Dockerfile's first stage installs, which needs a route out."""

    def install(folder):
        require("micromamba")
        run(ROOT / "scripts/compiler", folder / "opt/gcc", timeout=1800)
        run("tar", "--create", "--remove-files", "--file", folder / "gcc.tar", "-C", folder, "opt", timeout=600)

    return cache.stage("compiler", (ROOT / "scripts/compiler").read_text(), install) / "gcc.tar"


def mirror():
    """A folder that apt can use as a repository of everything that the Dockerfile installs."""
    base, packages = base_system(), image_packages()

    def download(folder):
        require("dpkg-scanpackages")
        (folder / "partial").mkdir()
        with tarfile.open(base) as archive:
            (folder / "status").write_bytes(archive.extractfile("./var/lib/dpkg/status").read())
        settings = ["Debug::NoLocking=1", "APT::Sandbox::User=root", f"Dir::State::status={folder}/status"]
        settings += [f"Dir::Cache::archives={folder}", "Dir::Cache::pkgcache="]
        options = ["-qq", "--yes", "--download-only", "--no-install-recommends", *(f"-o{each}" for each in settings)]
        run("apt-get", "install", *options, *packages, timeout=3600)
        (folder / "Packages").write_text(run("dpkg-scanpackages", ".", cwd=folder).stdout)

    return cache.stage("mirror", (packages, base.stat().st_mtime), download)


class Docker:
    def __init__(self, env, compiler):
        self.env, self.compiler = env, compiler

    def __call__(self, *arguments, **more):
        return run("docker", *arguments, env=self.env, **more)

    def import_base(self, folder):
        """Imports the base image, with the local mirror as its only source of packages."""
        tagged = f"localhost/base:{base_system().stat().st_mtime_ns}"
        if self("image", "inspect", tagged, check=False).returncode != 0:
            (folder / "etc/apt").mkdir(parents=True)
            (folder / "etc/apt/sources.list").write_text(f"deb [trusted=yes] http://{BRIDGE}:{MIRROR_PORT} ./\n")
            run("cp", base_system(), folder / "base.tar")
            run("tar", "--delete", "--file", folder / "base.tar", "./etc/apt/sources.list")
            run("tar", "--append", "--file", folder / "base.tar", "-C", folder, "./etc/apt/sources.list")
            self("import", folder / "base.tar", tagged)
        self("tag", tagged, BASE)

    def import_compiler(self):
        """Stands in for the image with micromamba: the compiler is installed already, and that program does nothing."""
        tagged = f"localhost/gcc:{self.compiler.stat().st_mtime_ns}"
        if self("image", "inspect", tagged, check=False).returncode != 0:
            self("import", self.compiler, tagged, timeout=600)
        recipe = f"FROM {BASE}\nCOPY --from={tagged} /opt/gcc/ /opt/gcc/\nRUN ln -s /bin/true /usr/local/bin/micromamba\n"
        self("build", "--tag", MICROMAMBA, "-", input=recipe)

    def build(self):
        """Builds the project's Dockerfile and returns the image's ID."""
        print(f"building {IMAGE}", flush=True)
        self("build", "--tag", IMAGE, ROOT, timeout=3600)
        self("image", "prune", "--force")
        self("builder", "prune", "--force", "--keep-storage", "4GB", check=False)  # it fails after an interrupted build
        return self("image", "inspect", "--format", "{{.Id}}", IMAGE).stdout.strip()


@contextlib.contextmanager
def engine(logs):
    """Yields a client of the engine. The block runs in the engine's network namespace. Image layers stay in the cache."""
    path, packages, compiler = cache.debian_tools(), mirror(), compiler_files()
    require("iptables")
    with contextlib.ExitStack() as stack:
        stack.enter_context(cache.locked("docker"))
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-docker-")))
        stack.enter_context(private_network())
        host = f"unix://{folder}/docker.sock"
        settings = {
            "data-root": str(cache.CACHE / "docker"),
            "exec-root": f"{folder}/exec",
            "pidfile": f"{folder}/pid",
            "deprecated-key-path": f"{folder}/key.json",
            "containerd": f"{folder}/containerd.sock",
            "hosts": [host],
            "bip": f"{BRIDGE}/24",
            "dns": ["127.0.0.1"],
            "cgroup-parent": "/sluice-test",
            "exec-opts": ["native.cgroupdriver=cgroupfs"],
        }
        (folder / "daemon.json").write_text(json.dumps(settings))
        docker = Docker({"PATH": path, "DOCKER_HOST": host, "DOCKER_CONFIG": folder / "client", "DOCKER_BUILDKIT": 1}, compiler)
        stack.enter_context(containerd(cache.CACHE / "docker-containerd", folder, logs))
        log = logs / "dockerd.log"
        daemon = stack.enter_context(background(log, "dockerd", "--config-file", folder / "daemon.json", env={"PATH": path}))
        wait_for(lambda: daemon.poll() is not None or docker("version", check=False).returncode == 0, 180, "dockerd")
        if daemon.poll() is not None:
            raise Skip(f"dockerd does not start: {log.read_text().splitlines()[-1]}")
        server = ["-m", "http.server", "--bind", BRIDGE, "--directory", packages, MIRROR_PORT]
        stack.enter_context(background(logs / "mirror.log", sys.executable, *server))
        docker.import_base(folder)
        docker.import_compiler()
        yield docker


@contextlib.contextmanager
def containerd(root, folder, logs):
    """Yields the socket of a containerd that stores images in `root` and shares nothing with one of the system."""
    socket = folder / "containerd.sock"
    (folder / "containerd.toml").write_text(
        f'version = 2\nroot = "{root}"\nstate = "{folder}/containerd"\n'
        'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]\n'
        f'[grpc]\naddress = "{socket}"\n'
    )
    log = logs / "containerd.log"
    with background(log, "containerd", "--config", folder / "containerd.toml", env={"PATH": cache.debian_tools()}) as daemon:
        wait_for(lambda: daemon.poll() is not None or socket.exists(), 120, "containerd")
        if daemon.poll() is not None:
            raise Skip(f"containerd does not start: {log.read_text().splitlines()[-1]}")
        yield socket
