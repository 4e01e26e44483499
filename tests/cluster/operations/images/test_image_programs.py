"""Programs make and restore images over REST and gRPC."""

import json
import struct

import grpc_stubs
import procfs
from image_kit import back_up, contents, files_of, fill, install_tally, is_image, stream_of, weigh
from mirror_sites import Site
from waiting import wait_for


def test_rest_makes_a_chain_and_restores_it(tmp_path):
    with Site() as source, Site() as target:
        install_tally(source)
        fill(source, 1, 10)
        full = source.ask("GET", "backup").body
        fill(source, 2, 10)
        later = source.ask("GET", f"backup?since={json.loads(full[-1024:])['next']}").body
        assert is_image(full) and is_image(later) and not is_image(source.ask("GET", "backup?format=9").body)
        (tmp_path / "chain.sluice").write_bytes(full + later)
        source.cli("backup", "--verify", tmp_path)

        def step(query, body=None):
            return target.ok("POST", f"restore?image={query}", body, **({"Content_Type": "application/vnd.sluice.backup"} if body else {}))

        step(f"begin&backup={full[16:32].hex()}", later[:64 + struct.unpack_from("<I", later, 32)[0]])
        for image in full, later:
            step("blocks", image)
        wait_for(lambda: step("end&paused=true")["restored"])
        assert contents(target) == contents(source)
        assert "paused" in target.status()["restore"] and "paused" in target.cli("cluster").stdout
        assert "paused" in target.cli("doctor", "--only", "cluster", status=1).stdout
        assert not procfs.children_of(target.nodes[1].child.pid), "a paused store has loaded a lambda"
        wait_for(lambda: step("end")["restored"])
        weigh(target, 1, 1)
        assert procfs.children_of(target.nodes[1].child.pid)
        assert "restore" not in target.status()
        assert target.ask("POST", "restore?token_id=" + "a" * 20, {}).status == 409, "only a paused restore removes tokens"


def test_grpc_and_the_cli_read_each_others_images(tmp_path):
    with Site() as source, Site() as first, Site() as second:
        for seed in 1, 2:
            fill(source, seed, 10)
            back_up(source, "--keep", 1, tmp_path)
        stream = stream_of(tmp_path)
        parts = (grpc_stubs.pb.BackupPart(data=stream[at:at + 1000]) for at in range(0, len(stream), 1000))
        restored = grpc_stubs.Client(f"127.0.0.1:{first.grpc_port}").store.Restore(parts, timeout=120)
        assert restored.versions == sum(int(json.loads(path.with_suffix(".json").read_text())["versions"]) for path in files_of(tmp_path))

        store = grpc_stubs.Client(f"127.0.0.1:{first.grpc_port}").store
        image, copy = (b"".join(part.data for part in store.Backup(grpc_stubs.pb.BackupRequest(no_image=wanted), timeout=120)) for wanted in (False, True))
        second.cli("restore", "-", input=image)
        assert is_image(image) and not is_image(copy) and contents(first) == contents(second) == contents(source)
