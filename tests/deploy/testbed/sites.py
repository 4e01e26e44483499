"""The ways in which the tests deploy a site. Each is a gate_example.Deployment."""

import json
import os
import shlex
import signal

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
