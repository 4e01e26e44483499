"""What a copy of versions has of the writes that the store has refused a lambda, and what it says of the rest."""

import pytest
from backup_tools import Store
from delivery_kit import pool, wait_status
from lambda_upload import install_lambda
from sluice_cli import AS_COPY
from token_tools import secured
from waiting import wait_for

LACKS = "lacks the work in progress of lambdas, such as waiting events and writes that are not applied yet"
SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def run(event, context):
    context.put("done/a", "first")
    context.put("out/small", "moo")
    context.put("out/large", b"x" * 100000)
"""


@pytest.fixture(scope="module")
def source():
    with Store() as store:
        pool(store, "out", kind="trigger")
        install_lambda(store, "copy", SOURCE, load_timeout_ms=60000)
        store.put("in/a", "1")
        wait_status(store, "copy", lambda now: now["parked"] == 1)
        # A later lambda of that name does not retry the writes, so no backup meets a retry.
        store.cli("lambda", "rm", "copy")
        install_lambda(store, "copy", SOURCE, load_timeout_ms=60000)
        yield store


def test_an_admins_copy_has_the_parked_writes_and_names_the_others(source, tmp_path):
    assert LACKS in source.cli("backup", AS_COPY, tmp_path).stderr
    with Store() as target:
        assert "any runs of lambdas that were unfinished" in target.cli("restore", tmp_path).stderr
        target.cli("pool", "rm", "out")
        wait_for(lambda: target.cli("lambda", "replay", "copy", status=None) and len(target.objects()) >= 4,
                 60, "the refused writes are lost")
        assert target.contents() == {"in/a": "1", "done/a": "first", "out/small": "moo", "out/large": "x" * 100000}


def test_a_readers_copy_says_that_it_lacks_them_all(source, tmp_path):
    with secured(source) as gateway:
        reader = gateway.root.create("read")
        reader.wait_for_status(200, "/v1/objects")
        assert LACKS in reader.cli("backup", tmp_path).stderr
    with Store() as target:
        assert "writes that were refused or not applied yet" in target.cli("restore", tmp_path).stderr
        assert target.contents() == {"in/a": "1", "done/a": "first"}
