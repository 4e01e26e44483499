"""Runs `sluice doctor`, and checks what holds for every report."""

import json
import os
import re
import subprocess

import pytest
from harness import BUILD
from sluice_cli import environment, run_cli
from waiting import wait_for

WAIT_S = 90  # a paused conversion alone waits 30 s before it tries again


class Report:
    def __init__(self, *arguments, before=(), **variables):
        """`before` is a command that runs the doctor, such as prlimit."""
        done = run_cli("doctor", "--json", *arguments, before=before, env=variables, status=None, text=False)
        self.code, self.findings = done.returncode, [json.loads(line) for line in done.stdout.splitlines()]
        assert self.findings, done.stderr
        for finding in self.findings:
            assert (finding["status"] == "ok") == ("action" not in finding), finding
        if "--strict" not in arguments:
            assert (self.code != 0) == any(finding["status"] == "failure" for finding in self.findings), self

    def __repr__(self):
        return "\n".join([f"exit status {self.code}", *map(str, self.findings)])

    def says(self, check, status, words=""):
        """The finding of a check that has this status, and these words in its message or action."""
        return next((each for each in self.findings
                     if (each["check"], each["status"]) == (check, status) and words in f"{each['message']} {each.get('action')}"), None)

    def problems(self):
        return {each["check"] for each in self.findings if each["status"] != "ok"}


def in_namespace(script):
    """A command that runs its arguments after a shell script that may mount things."""
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user cannot create a mount namespace")
    return ["unshare", "--mount", "sh", "-ec", f'{script}; exec "$@"', "-"]


def host(*arguments, **more):
    return Report("--only", "host", *arguments, **more)


def until(cluster, condition, *arguments, **variables):
    """The first report on the cluster that satisfies the condition."""
    reports = []

    def satisfied():
        reports.append(Report("--only", "cluster", "--url", cluster.url, *arguments, **variables))
        return condition(reports[-1])

    wait_for(satisfied, WAIT_S, "the doctor does not report it", show=lambda: reports[-1:])
    return reports[-1]


def healthy(cluster, **variables):
    return until(cluster, lambda report: not report.problems(), **variables)


def follow(finding, start, **variables):
    """Pastes the command of an action that begins with `start` into a shell, and returns its output."""
    command = next(each for each in re.findall("`([^`]+)`", finding["action"]) if each.startswith(start))
    done = subprocess.run(command, shell=True, capture_output=True, text=True, timeout=60, check=False,
                          env=environment(PATH=f"{BUILD}:{os.environ['PATH']}", **variables))
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return done.stdout
