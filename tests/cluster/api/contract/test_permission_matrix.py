"""Every operation of the table, with every role and prefix, over both transports."""

import pytest
from samples import sample_arguments
from transports import TABLE

RANK = {"metrics": 1, "read": 2, "write": 3, "admin": 4}
# The samples lie below team/sample. "te" is no whole segment of that, and "team/inner" is beside it.
COVERING = {"everything": ("",), "target": ("", "team"), "parent": ("", "team"), "each": ("", "team")}


def allowed(operation, role, prefix):
    if operation["scope"] == "public":
        return True
    return RANK[role] >= RANK[operation["role"]] and (operation["scope"] == "anywhere" or prefix in COVERING[operation["scope"]])


@pytest.mark.parametrize("name", TABLE)
def test_each_token_may_do_what_the_table_says(store, name):
    operation, wrong = TABLE[name], []
    arguments = sample_arguments(operation)
    for transport in ("rest", "grpc") if operation["rpc"] else ("rest",):
        for token in (None, "a-token-that-nobody-has"):
            code = store.client(transport, token).call(name, **arguments).code
            if code != ("ok" if operation["scope"] == "public" else "unauthenticated"):
                wrong.append((transport, token, code))
        for (role, prefix), token in store.tokens.items():
            result = store.client(transport, token).call(name, **arguments)
            if result.code == "unauthenticated" or (result.code != "forbidden") != allowed(operation, role, prefix):
                wrong.append((transport, role, prefix, result.code, result.detail))
    assert not wrong


def test_the_table_keeps_the_rules_of_the_manual():
    """The matrix would pass with a wrong table, so these rules are stated a second time."""
    assert {name for name, row in TABLE.items() if row["scope"] == "public"} == {"getHealth", "getReadiness", "getInterface", "getConsole", "getConsoleFile", "influxPing", "influxHealth"}
    assert {name for name, row in TABLE.items() if row["role"] == "metrics"} == {"getMetrics"}
    for name, row in TABLE.items():
        changes = row["method"] != "GET" and name not in ("snapshot", "createTicket", "callMirrorSource", "prometheusRead")
        of_objects = row["path"].startswith(("/v1/objects", "/v1/call", "/v1/uploads", "/v1/reservations", "/v1/inputs/", "/v1/batch", "/v1/bulk", "/write", "/api/v2/write", "/v1/withdraw", "/v1/label/", "/v1/pipeline", "/v1/delete-prefix", "/v1/mirror-"))
        if changes and name != "reportProgress":  # test_sources.py checks that it needs the role write for each pool
            assert row["role"] == "admin" or (of_objects and row["role"] == "write"), name
        if changes and row["path"].startswith(("/v1/cluster", "/v1/restore", "/v1/holds", "/v1/lambda-keys")):
            assert row["scope"] == "everything", name
        if row["path"].startswith("/v1/mirrors"):
            assert row["scope"] == "everything", name
        if of_objects or row["path"].startswith(("/v1/history", "/v1/watch", "/v1/snapshot")):
            assert row["scope"] in ("target", "each"), name


@pytest.mark.parametrize(("name", "arguments"), [
    ("snapshot", {"keys": ["team/a", "other/a"]}),
    ("snapshot", {"keys": ["team/a"], "prefixes": ["team"]}),
    ("batch", {"operations": [("team/a", b"1"), ("other/a", b"2")]}),
    ("putMany", {"records": [("team/a", b"1"), ("other/a", b"2")]}),
    ("listObjects", {"prefix": "team"}),
    ("getRange", {}),
    ("watch", {"glob": "*/a"}),
    ("watch", {"regex": "team/a|other/a"}),
    ("getObject", {"key": "_sluice/lambdas/a"}),
    ("putPool", {"prefix": "/", "policy": {}}),
])
def test_one_name_beyond_the_prefix_refuses_the_request(store, transport, name, arguments):
    assert store.client(transport, store.tokens["admin", "team"]).call(name, **arguments).code == "forbidden"


def test_a_backup_with_lambdas_needs_an_admin(store, transport):
    assert store.client(transport, store.tokens["write", ""]).call("backup", lambdas=True).code == "forbidden"
    assert store.admin(transport).call("backup", lambdas=True).code == "ok"


@pytest.mark.parametrize("transport", ["rest", "grpc"])
def test_a_backfill_needs_the_admin_of_its_keys(store, transport):
    for role, code in ("write", "forbidden"), ("admin", "ok"):
        assert store.client(transport, store.tokens[role, "team"]).call("putMany", records=[("team/old", b"1")], backfill=True).code == code
