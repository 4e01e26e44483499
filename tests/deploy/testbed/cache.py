"""Downloaded tools and prepared files, kept between runs."""

import contextlib
import fcntl
import hashlib
import os
import pathlib
import shutil

from harness import Skip

from .system import require, require_root, run

CACHE = pathlib.Path(
    os.environ.get("SLUICE_DEPLOY_CACHE")
    or pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "sluice-deploy"
).resolve()
KUBERNETES = "1.34"


@contextlib.contextmanager
def locked(name):
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{name}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def stage(name, inputs, build):
    """The folder that `build(folder)` fills. It is rebuilt when `inputs` change or the last attempt did not finish."""
    folder, stamp = CACHE / name, CACHE / f"{name}.inputs"
    digest = hashlib.sha256(repr(inputs).encode()).hexdigest()
    with locked(name):
        if not (folder.exists() and stamp.exists() and stamp.read_text() == digest):
            print(f"preparing {folder}", flush=True)
            stamp.unlink(missing_ok=True)
            run("rm", "-rf", "--one-file-system", folder)
            folder.mkdir()
            build(folder)
            stamp.write_text(digest)
    return folder


def conda(name, *packages):
    """The bin folder of packages from conda-forge."""

    def install(folder):
        if not shutil.which("micromamba"):
            raise Skip(f"{name} is not available, and there is no micromamba to install it")
        folder.rmdir()
        options = ["--yes", "--quiet", "--root-prefix", CACHE / "mamba", "--override-channels", "--channel", "conda-forge"]
        result = run("micromamba", "create", *options, "--prefix", folder, *packages, check=False, timeout=1800)
        if result.returncode != 0:
            raise Skip(f"micromamba cannot install {name}: {' '.join(result.stderr.split())[-300:]}")

    return stage(name, packages, install) / "bin"


def helm():
    return shutil.which("helm") or conda("helm", "kubernetes-helm") / "helm"


def kubernetes():
    parts = (f"kubernetes-{part}={KUBERNETES}" for part in ("server", "node", "client"))
    return conda("kubernetes", *parts, "etcd")


def debian_tools():
    """A PATH with Debian's Docker and mmdebstrap. They are unpacked, because installing Docker starts a system service."""
    packages = ("containerd", "docker.io", "mmdebstrap", "runc", "tini")
    require_root()
    require("apt-get", "dpkg-deb")
    if "VERSION_CODENAME=bookworm" not in pathlib.Path("/etc/os-release").read_text():
        raise Skip("needs Debian 12, whose packages make up the base image")

    def unpack(folder):
        run("apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *packages, cwd=folder)
        for package in folder.glob("*.deb"):
            run("dpkg-deb", "--extract", package, folder)
            package.unlink()
        (folder / "usr/bin/docker-init").unlink(missing_ok=True)
        (folder / "usr/bin/docker-init").symlink_to("tini-static")

    folder = stage("debian-tools", packages, unpack)
    return f"{folder}/usr/bin:{folder}/usr/sbin:{os.environ['PATH']}"


def bootstrap(target, *packages):
    """Installs a minimal Debian 12 into a folder or a .tar file."""
    include = [f"--include={','.join(packages)}"] if packages else []
    run("mmdebstrap", "--quiet", "--variant=minbase", *include, "bookworm", target, env={"PATH": debian_tools()}, timeout=3600)
