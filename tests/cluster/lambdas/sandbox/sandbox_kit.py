"""A lambda that runs the Python code in its event, and the means to upload and call it."""

import itertools
import json
import subprocess
import tempfile
import textwrap


PATIENCE_S = 90
# Runs a program on what seems to be a kernel without Landlock.
WITHOUT_LANDLOCK = """
import ctypes, errno, os, sys
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(0x7FFF0000))
assert seccomp.seccomp_rule_add(rules, 0x50000 | errno.ENOSYS, seccomp.seccomp_syscall_resolve_name(b"landlock_create_ruleset"), 0) == 0
assert seccomp.seccomp_load(rules) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""
# The code's last statement is an expression. An OSError becomes the name of its errno.
PROBE = """
import ast, errno, json, os
from sluice_lambda import config, on_prefix

shared = {"os": os}
exec(config().get("load", ""), shared)

@on_prefix(config()["watch"])
def probe(event, context):
    code = ast.parse(bytes(event.value))
    last = compile(ast.Expression(code.body.pop().value), "probe", "eval")
    shared.update(context=context, event=event)
    try:
        exec(compile(code, "probe", "exec"), shared)
        result = eval(last, shared)
    except OSError as error:
        result = errno.errorcode.get(error.errno, repr(error))
    context.put("out/" + event.key, json.dumps(result))
"""
serials = itertools.count()


class Probe:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name

    def try_upload(self, *options, load=""):
        source = self.cluster.directory / f"{self.name}.py"
        source.write_text(PROBE)
        config = json.dumps({"watch": f"in/{self.name}/", "load": textwrap.dedent(load)})
        # One sandbox, because code relies on the variables, files and process of the code before it.
        sandbox = () if "inprocess" in options else ("--isolation", "process", "--processes", 1)
        return self.cluster.cli("lambda", "put", source, "--name", self.name, "--config", config, *sandbox, *options, status=None)

    def upload(self, *options, load=""):
        done = self.try_upload(*options, load=load)
        assert done.returncode == 0, done.stderr
        self.cluster.wait_for(lambda: self.status()["state"] == "active", PATIENCE_S, "the lambda is not active")
        return self

    def status(self):
        return self.cluster.http().call("GET", f"/v1/lambdas/{self.name}").json

    def send(self, code):
        key = f"in/{self.name}/{next(serials)}"
        assert self.cluster.http().put(key, textwrap.dedent(code).encode()).status == 201
        return key

    def result(self, key):
        client = self.cluster.http()

        def done():
            if client.get(f"out/{key}").status == 200:
                return True
            parked = [each["error"] for each in self.status().get("parked_events", []) if each["key"] == key]
            assert not parked, parked[0]
            return False

        self.cluster.wait_for(done, PATIENCE_S, f"{key} is not handled")
        return client.get(f"out/{key}").json

    def __call__(self, code):
        return self.result(self.send(code))

    def fails(self, code, message):
        """The first attempt fails with this message. The second one does nothing, so that the test need not wait for five."""
        code = textwrap.dedent(code)
        flag = f"in/{self.name}/done-{next(serials)}"
        self.send(f"if event.attempt == 1:\n{textwrap.indent(code, '    ')}\ncontext.put({'out/' + flag!r}, '0')")
        self.result(flag)
        self.cluster.wait_for(lambda: message in (self.status()["last_error"] or ""), PATIENCE_S, f"no run fails with {message!r}")


def direct(python, code):
    """What a probe's code gives outside Sluice."""
    runner = "import ast, json, os, sys\ncode = ast.parse(sys.stdin.read())\nlast = ast.Expression(code.body.pop().value)\n"
    runner += "exec(compile(code, 'probe', 'exec'))\nprint(json.dumps(eval(compile(last, 'probe', 'eval'))))"
    with tempfile.TemporaryDirectory() as home:
        environment = {"HOME": home, "ORT_DISABLE_TELEMETRY": "1"}
        done = subprocess.run([python, "-c", runner], input=textwrap.dedent(code), cwd=home, env=environment, stdout=subprocess.PIPE, text=True, check=True)
    return json.loads(done.stdout)
