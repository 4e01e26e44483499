"""The manual's recipe for backups to S3, against MinIO in a network namespace that has only loopback."""

import os
import pathlib
import random
import shutil
import subprocess

import pytest
from harness import BUILD, Skip
from pages import ROOT, blocks, read

# The PID namespace ends the servers with the scenario.
NAMESPACE = ("unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
USER, PASSWORD = "tester", "only-for-this-test"
SETTINGS = {
    "MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off", "AWS_EC2_METADATA_DISABLED": "true",
    "MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD,
    "RCLONE_CONFIG_S3_TYPE": "s3", "RCLONE_CONFIG_S3_PROVIDER": "Minio", "RCLONE_CONFIG_S3_ENDPOINT": "http://127.0.0.1:9000",
    "RCLONE_CONFIG_S3_ACCESS_KEY_ID": USER, "RCLONE_CONFIG_S3_SECRET_ACCESS_KEY": PASSWORD,
}
SCENARIO = """
await() { until curl -fs -o /dev/null "$1"; do kill -0 $!; sleep 0.2; done; }
start_store() {
    export SLUICE_URL=http://127.0.0.1:$1
    sluice up --data "store$1" --http "127.0.0.1:$1" --grpc "127.0.0.1:$(($1 + 1))" &
    await "$SLUICE_URL/readyz"
}
published() { rclone lsf --exclude '*.partial' s3:backups/farm; cksum last.json; }
nightly_fails_with() {
    before=$(published)
    if env "$1" bash -c "$NIGHTLY"; then exit 1; fi
    test "$(published)" = "$before"
}

ip link set lo up
minio server --quiet --address 127.0.0.1:9000 buckets &
await http://127.0.0.1:9000/minio/health/cluster
rclone mkdir s3:backups
start_store 8080
echo closed | sluice put gate
echo open | sluice put gate
bash -c "$WEEKLY"

sluice put photo photo
nightly_fails_with "PATH=$PWD/dying:$PATH"
test "$(rclone cat --include '*.partial' s3:backups/farm | wc -c)" = 300000
nightly_fails_with RCLONE_CONFIG_S3_SECRET_ACCESS_KEY=mistyped
echo locked | sluice put gate
bash -c "$NIGHTLY"
test "$(jq -r .kind last.json)" = incremental

start_store 8090
bash -c "$RESTORE"
sluice backup --verify farm
sluice get photo -o restored-photo
for version in 1 2 3; do sluice get gate --version $version; done >restored-gate
"""


@pytest.fixture
def minio_folder(monkeypatch: pytest.MonkeyPatch) -> pathlib.Path:
    monkeypatch.syspath_prepend(ROOT / "tests/deploy")
    from testbed.cache import conda

    try:
        return conda("minio", "minio-server")
    except Skip as reason:
        pytest.skip(str(reason))


def write_script(path: pathlib.Path, text: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


@pytest.mark.long
def test_a_chain_in_s3_restores_and_has_no_failed_backup(minio_folder: pathlib.Path, tmp_path: pathlib.Path) -> None:
    if not shutil.which("rclone"):
        pytest.skip("rclone is not installed")
    if subprocess.run([*NAMESPACE, "true"], check=False).returncode != 0:
        pytest.skip("this user cannot make a network namespace")
    script, usage = (body for _, _, body in blocks(read("docs/operations/backup.md")) if "s3-backup" in body)
    write_script(tmp_path / "s3-backup", script)
    # A backup that dies midway: rclone sees an ordinary end of its input. The manifest exists, which is the worst case.
    write_script(tmp_path / "dying/sluice", f'#!/bin/sh\n"{BUILD.resolve()}/sluice" "$@" >whole\nhead -c 300000 whole\nexit 1\n')
    photo = random.Random(1).randbytes(1_000_000)
    (tmp_path / "photo").write_bytes(photo)
    commands = dict(zip(("WEEKLY", "NIGHTLY", "RESTORE"), usage.splitlines(), strict=True))
    environment = {**SETTINGS, **commands, "HOME": str(tmp_path), "PATH": f"{BUILD.resolve()}:{os.environ['PATH']}:{minio_folder}"}

    subprocess.run([*NAMESPACE, "bash", "-euxc", SCENARIO], cwd=tmp_path, env=environment, timeout=180, check=True)

    assert (tmp_path / "restored-photo").read_bytes() == photo
    assert (tmp_path / "restored-gate").read_text() == "closed\nopen\nlocked\n"
