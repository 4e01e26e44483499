"""The ways in which the tests deploy a site. Each is a gate_example.Deployment."""

import json
import os
import shlex
import signal

from .system import wait_for

BACKUPS = "/var/lib/sluice-backups/nightly"


class Remote:
    """A site that the tests reach through a shell beside it."""

    backups = BACKUPS

    def shell(self, script):
        raise NotImplementedError

    def cli(self, *arguments):
        return self.shell(shlex.join(["sluice", *arguments]))

    def pid_of(self, name):
        (pid,) = self.shell(f"grep -lz '^{name}$' /proc/[0-9]*/cmdline | cut -d/ -f3").stdout.split()
        return int(pid)

    def reload(self):
        assert self.shell("kill -HUP 1").returncode == 0

    def restart(self):
        """Killed processes must come back without help."""


class ComposeSite(Remote):
    def __init__(self, engine, compose):
        self.engine, self.compose = engine, compose
        self.killed_at = 0

    def shell(self, script):
        return self.compose("--profile", "site", "exec", "-T", "site", "sh", "-c", script, check=False)

    def log(self):
        return self.compose("--profile", "site", "logs", "--no-log-prefix", "site").stdout[self.killed_at:]

    def kill(self):
        """`docker kill` would count as a manual stop, after which Docker restarts nothing."""
        containers = json.loads(self.engine("inspect", *self.compose("--profile", "site", "ps", "--quiet").stdout.split()).stdout)
        assert [each["RestartCount"] for each in containers] == [0] * 5
        self.killed_at += len(self.log())
        for each in containers:
            os.kill(each["State"]["Pid"], signal.SIGKILL)  # the kernel kills the rest of its PID namespace


class ChartSite(Remote):
    WORKLOAD = "deployment/sluice-site"

    def __init__(self, kube, folder):
        self.kube, self.folder = kube, folder

    def shell(self, script):
        return self.kube.kubectl("exec", self.WORKLOAD, "--", "sh", "-c", script, check=False)

    def log(self):
        """Until a killed container has been replaced, this is still its log."""
        return self.kube.kubectl("logs", self.WORKLOAD, check=False).stdout

    def store_secret(self):
        secret = self.kube.kubectl("create", "secret", "generic", "site", f"--from-file={self.folder}/", "--dry-run=client", "--output=json")
        self.kube.kubectl("apply", "--filename", "-", input=secret.stdout)

    def reload(self):
        self.store_secret()
        text = (self.folder / "site.yaml").read_text()
        wait_for(lambda: self.shell("cat site.yaml").stdout == text, 300, "the changed Secret in the pod", interval=5)
        super().reload()

    def containers(self):
        """The IDs of the release's running containers."""
        pods = self.kube.get("pods", "--selector", "app.kubernetes.io/instance=sluice,!job-name")["items"]
        return {each["containerID"].split("/")[-1] for pod in pods for each in pod["status"]["containerStatuses"] if "running" in each["state"]}

    def kill(self):
        """Deleting a pod would send SIGTERM first, so a pod in the node's PID namespace sends the signals."""
        killed = self.containers()
        image = self.kube.get(self.WORKLOAD)["spec"]["template"]["spec"]["containers"][0]["image"]
        script = f"kill -KILL $(grep -lE '{'|'.join(killed)}' /proc/[0-9]*/cgroup | cut -d/ -f3)"
        self.kube.kubectl("run", "kill", "--namespace=default", f"--image={image}", "--restart=Never", '--overrides={"spec": {"hostPID": true}}',
                          "--command", "--", "sh", "-c", script)
        wait_for(lambda: not killed & self.containers(), 300, "the containers end", interval=2)
