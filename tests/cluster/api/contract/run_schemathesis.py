"""Starts a cluster and runs Schemathesis against it. usage: run_schemathesis.py PROGRAM [OPTION...]

Generated requests add nodes with any address, so this must run in a network namespace of its own.
"""

import os
import pathlib
import socket
import subprocess
import sys
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[3] / "lib"))
from harness import BUILD, ROOT, Empty

# Not checked: that the schemas accept exactly what the gateway does. They cannot express cursors or rules between
# parameters, and the gateway takes null for a member that is left out.
CHECKS = ("not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,"
          "response_schema_conformance,unsupported_method")
HOOKS = {"SCHEMATHESIS_HOOKS": "schemathesis_hooks", "PYTHONPATH": str(pathlib.Path(__file__).resolve().parent)}
ENDLESS = ("watch", "followLambdaLog")
# Each group gets a new cluster: changes of membership, signing keys and mirrors would spoil it for the others.
GROUPS = ("^/v1/cluster/", "^/v1/lambda-keys", "^/v1/mirror", "^(?!/v1/cluster/|/v1/lambda-keys|/v1/mirror)")


def run(paths):
    with Empty(nodes=1) as cluster:
        if paths == GROUPS[-1]:  # the document's examples name this lambda
            code = (BUILD / "lambdas/hello.so").read_bytes()
            assert cluster.http().call("POST", "/v1/lambdas?name=shapes", code).status == 201
        command = [sys.argv[1], "run", ROOT / "openapi.yaml", f"--url=http://127.0.0.1:{cluster.http_port}", f"--checks={CHECKS}",
                   f"--include-path-regex={paths}", *(f"--exclude-operation-id={name}" for name in ENDLESS),
                   "--suppress-health-check=all", "--generation-database=none", "--request-timeout=70", "--no-color",
                   "--warnings=off",
                   *sys.argv[2:]]
        environment = os.environ | HOOKS | {"SLUICE_URL": f"http://127.0.0.1:{cluster.http_port}"}
        status = subprocess.run(command, cwd=cluster.directory, env=environment, check=False).returncode
        assert status == 0, paths  # the cluster then prints its logs
        assert cluster.gateway.running() and cluster.nodes[1].running()


if __name__ == "__main__":
    if [name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))]:
        sys.exit("run this in a network namespace: unshare --map-root-user --net ...")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for group in GROUPS:
        run(group)
