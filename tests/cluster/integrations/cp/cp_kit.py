"""Runs `sluice cp`, and describes trees so that they can be compared."""

import hashlib
import os
import stat
import subprocess
import urllib.parse

from sluice_cli import start_cli


class Place:
    """A local working directory and a prefix in the store. In arguments, `%` stands for `sluice://PREFIX`."""

    def __init__(self, cluster, directory, prefix):
        self.cluster, self.directory, self.prefix = cluster, directory, prefix
        self.http = cluster.http()
        self.environment = {}

    def start(self, *arguments, **options):
        words = [f"sluice://{self.prefix}{word[1:]}" if word.startswith("%") else word for word in arguments]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "umask": 0o022, **options}
        return start_cli("cp", *words, url=self.cluster.url, cwd=self.directory, env=self.environment, text=True, errors="replace", **options)

    def cp(self, *arguments, status=0, **options):
        with self.start(*arguments, **options) as process:
            try:
                out, errors = process.communicate(timeout=120)
            finally:
                process.kill()
        assert status is None or process.returncode == status, errors
        return subprocess.CompletedProcess(arguments, process.returncode, out, errors)

    def put(self, key, value=b"", **headers):
        answer = self.http.put(urllib.parse.quote(f"{self.prefix}/{key}"), value, **headers)
        assert answer.status in (200, 201), answer.body
        return answer.json

    def get(self, key):
        return self.http.get(urllib.parse.quote(f"{self.prefix}/{key}"))

    def keys(self, folder=""):
        prefix = f"{self.prefix}/{folder}"
        page = self.http.call("GET", f"/v1/objects?limit=10000&prefix={urllib.parse.quote(prefix)}").json
        return [each["key"].removeprefix(prefix) for each in page["objects"]]

    def write(self, files):
        for name, value in files.items():
            path = self.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(value)


def describe(path, attributes=True):
    """{relative path: (type, contents[, mode, mtime])} of a tree, with its top."""
    found, pending = {}, [path]
    while pending:
        each = pending.pop()
        about = each.lstat()
        if stat.S_ISDIR(about.st_mode):
            pending += each.iterdir()
            entry = ("folder", None)
        elif stat.S_ISLNK(about.st_mode):
            entry = ("link", os.readlink(each))
        else:
            entry = ("file", hashlib.sha256(each.read_bytes()).hexdigest())
        found[str(each.relative_to(path))] = entry + ((oct(about.st_mode), about.st_mtime_ns) if attributes else ())
    return found


def alias(segment):
    start = segment.encode()[:200].decode(errors="ignore")
    return f"{start}~{hashlib.sha256(segment.encode()).hexdigest()[:32]}"
