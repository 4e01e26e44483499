"""--check-config agrees with the start that follows it."""

import json
import os
import subprocess

import pytest
from harness import BUILD, Cluster, free_ports

OF_GATEWAY = {
    "--tokens junk": "not valid JSON", "--tokens absent": "No such file", "--tokens roles": "entry 1",
    "--tls-cert junk --tls-key junk": "junk", "--core-tls-ca junk --core-tls-cert junk --core-tls-key junk": "PEM",
    "--audit-log absent/log": "No such file", "--access-log .": "Is a directory", "--value-limit 17G": "at most",
    "--http 127.0.0.1": "PORT", "--grpc 127.0.0.1": "PORT", "--grpc {http}": "listen on",
}
OF_NODE = {
    "--data junk/below": "Not a directory", "--peer shm:a": "ID=ADDRESS", "--listen tcp:127.0.0.1": "HOST:PORT", "--health 7080": "HOST:PORT",
    "--listen verbs:127.0.0.1:0": "--trust-verbs-network", "--listen shm:": "1 to 100", "--role compute": "--join",
    "--core-tls-ca junk --core-tls-cert junk --core-tls-key junk": "PEM", "--bootstrap never": "forbidden",
}


def run(command, folder):
    return subprocess.run([BUILD / command[0], *command[1:]], cwd=folder, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize(("program", "mistakes"), [
    ("sluice-gateway --nodes shm:./none --http {http}", OF_GATEWAY | {"--nodes none": "none"}),
    ("sluiced --id 1 --listen shm:./socket --segment-bytes 4M", OF_NODE),
    pytest.param("sluice up --http {http} --grpc {grpc} --segment-bytes 4M", OF_GATEWAY | OF_NODE, marks=pytest.mark.deep),
], ids=["gateway", "node", "up"])
def test_what_stops_the_start_fails_the_check(tmp_path, program, mistakes):
    http, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    for number, (mistake, cause) in enumerate({"": "", **mistakes}.items()):
        folder = tmp_path / str(number)
        folder.mkdir()
        (folder / "junk").write_text("{,}")
        (folder / "roles").write_text(json.dumps({"tokens": [{"token": "t" * 32, "role": "boss"}]}))
        command = f"{program} {mistake}".format(http=http, grpc=grpc).split()
        checked = run([*command, "--check-config"], folder)
        assert checked.returncode == bool(mistake) and cause in checked.stderr, mistake
        assert {each.name for each in folder.iterdir()} == {"junk", "roles"}
        assert not mistake or run(command, folder).returncode == 1, mistake


@pytest.mark.parametrize(("options", "cause"), [
    ("--label disk=ssd", "is missing"), ("--id 1 --listen tcp:[::1]:7000", "Cannot assign"),
    ("--id 1 --listen shm:a --data closed/node --bootstrap never", "Permission denied")])
def test_what_may_be_right_for_another_host_or_user_is_a_warning(tmp_path, options, cause):
    (tmp_path / "closed").mkdir(0)
    # It has no address, and no right to another user's files.
    elsewhere = ["unshare", "-n" if os.geteuid() == 0 else "-rn", "setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    done = subprocess.run([*elsewhere, BUILD / "sluiced", *options.split(), "--check-config"], cwd=tmp_path, capture_output=True, text=True, check=False)
    (tmp_path / "closed").rmdir()
    assert (done.returncode, done.stdout) == (0, "the options are well-formed\n") and "warning" in done.stderr and cause in done.stderr


def test_the_options_of_running_servers_pass(tmp_path):
    with Cluster(nodes=1, fabric="tcp") as cluster:
        node, gateway = ([*each.command, "--check-config"] for each in (cluster.nodes[1], cluster.gateway))
        assert run(node, tmp_path).returncode == run([*gateway, "--audit-log", "new"], tmp_path).returncode == 0
        assert "--insecure" in run([*gateway, "--listen", "0.0.0.0:0"], tmp_path).stderr
        assert cluster.http().put("k", b"1").status == 201 and not list(tmp_path.iterdir())
        cluster.stop()
        other = ["sluiced", "--id", "2", "--listen", "shm:./socket", "--data", cluster.directory / "node1"]
        assert "belongs to node 1" in run([*other, "--check-config"], tmp_path).stderr
        assert run([*other, "--check-config=syntax"], tmp_path).returncode == 0
