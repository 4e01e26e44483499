"""The CLI says which existing data a new limit deletes, and needs a confirmation if that happens soon."""

import json
import os
import pty
import select

import pytest


def on_terminal(site, typed, *arguments, status=0):
    """What the command writes to a terminal on which `typed` was entered."""
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, typed)
        site.cli(*arguments, stdin=terminal, stderr=terminal, status=status, timeout=60)
        os.write(terminal, b"\0")
        shown = b""
        while not shown.endswith(b"\0") and select.select([keyboard], [], [], 60)[0]:
            shown += os.read(keyboard, 4096)
        return shown.decode()
    finally:
        os.close(keyboard)
        os.close(terminal)


def has_pool(site, prefix):
    return site.ask("GET", f"pools/{prefix}").status == 200


def test_a_terminal_is_asked_before_a_ttl_deletes_objects(site):
    for key in "asked/a", "asked/b":
        site.put(key, b"x")

    def youngest_age_ns():  # a new store's timestamps lead the clock
        page = site.ask("GET", "objects?prefix=asked/").json
        return int(page["at_ns"]) - max(int(each["time_ns"]) for each in page["objects"])

    site.wait_for(lambda: youngest_age_ns() > 10**8, 20, "the store's time does not advance")
    command = "pool", "put", "/asked/", "--ttl", "100ms"
    for typed in b"\n", b"n\n", b"\x04":
        shown = on_terminal(site, typed, *command, status=1)
        assert shown.index("objects last written over 100ms ago") < shown.index("2 objects are already older") < shown.index("[y/N]")
        assert "nothing was changed" in shown and not has_pool(site, "asked")
    assert on_terminal(site, b"y\n", *command).count("permanently delete") == 1
    site.wait_for(lambda: site.ask("GET", "objects/asked/a").status == 404, 20, "the object does not expire")


@pytest.mark.parametrize(("name", "option", "value", "words"), [
    ("ttl", "--ttl", "7d", "objects last written over 7d ago, and versions replaced or deleted over 7d ago"),
    ("size", "--max-bytes", "2MiB", "the oldest objects beyond 2.0 MiB"),
    ("age", "--history-age", "1h", "versions replaced or deleted over 1h ago"),
    ("count", "--policy", '{"retention": {"count": 3}}', "versions beyond its newest 3"),
    ("bytes", "--policy", '{"retention": {"bytes": "1G"}}', "replaced versions beyond 1.0 GiB"),
])
def test_every_limit_says_what_it_deletes(site, name, option, value, words):
    site.put(f"{name}/a", b"x")
    assert words in on_terminal(site, b"\n", "pool", "put", name, option, value, status=1)
    done = site.cli("pool", "put", name, option, value, "--json", input="n\n")
    assert words in done.stderr and "[y/N]" not in done.stderr and "already older" not in done.stderr
    assert json.loads(done.stdout) == site.ok("GET", f"pools/{name}")
    assert site.cli("pool", "put", name, option, value).stderr == ""


def test_the_history_of_a_deleted_key_counts_and_yes_confirms(site):
    site.put("deleted/a", b"x")
    site.ok("DELETE", "objects/deleted/a")
    command = "pool", "put", "deleted", "--history-age", "1h"
    assert "[y/N]" in on_terminal(site, b"\n", *command, status=1)
    shown = on_terminal(site, b"\n", *command, "--yes")
    assert "permanently delete" in shown and "[y/N]" not in shown and has_pool(site, "deleted")


def test_limits_that_delete_nothing_more_pass_in_silence(site):
    def quiet(*arguments):
        assert on_terminal(site, b"", "pool", *arguments) == "\0"

    site.put("quieter/a", b"x")
    quiet("put", "quiet/nested", "--shards", 1, "--ttl", "2d")
    quiet("set", "quiet/nested", "--ttl", "1d")
    site.put("quiet/nested/inner/a", b"x")
    quiet("put", "quiet", "--shards", 1, "--ttl", "1h")
    quiet("put", "quiet/nested/inner", "--ttl", "2d")
    quiet("set", "quiet/nested/inner", "--ttl", "3d")


def test_an_existing_pool_gets_a_warning_without_a_question(site):
    site.cli("pool", "put", "own", "--shards", 1, "--ttl", "7d", "--backlog-age", "2h")
    site.put("own/a", b"x")
    for command, words in (("set", "own", "--ttl", "1d"), "over 1d ago"), (("put", "own", "--backlog-age", "1h"), "parked events"):
        shown = on_terminal(site, b"\n", "pool", *command)
        assert words in shown and "[y/N]" not in shown


@pytest.mark.parametrize(("name", "limit", "amount"), [
    ("minutes", ("--history-age", "6m"), "deletes 2 earlier versions"),
    ("expired", ("--ttl", "6m"), "deletes 1 object, and 2 earlier versions"),
    ("counted", ("--policy", '{"retention": {"count": 2}}'), "deletes 1 earlier version\n"),
    ("sized", ("--max-bytes", "2KiB"), "deletes about 1.0 KiB"),
])
def test_a_limit_that_deletes_existing_data_says_how_much_and_needs_a_yes(site, name, limit, amount):
    before = site.ok("PUT", f"pools/{name}", {"shards": 1})
    for _ in range(3):
        site.put(f"{name}/a", bytes(1024 - 128))
    for verb in "set", "put":
        refusal = site.cli("pool", verb, name, *limit, status=1).stderr
        assert amount in refusal and "confirm it with --yes" in refusal
    assert "[y/N]" in on_terminal(site, b"n\n", "pool", "set", name, *limit, status=1)
    assert site.ok("GET", f"pools/{name}") == before
    assert amount in site.cli("pool", "set", name, *limit, "--yes").stderr
    assert site.ok("GET", f"pools/{name}") != before


def test_apply_says_what_it_deletes(site, tmp_path):
    site.put("applied/a", b"x")
    (tmp_path / "site.yaml").write_text("pools: {applied: {retention: {ttl: 1d}}}")
    command, words = ("apply", tmp_path / "site.yaml"), "deletes objects last written over 1d ago"
    shown = on_terminal(site, b"\n", *command, status=1)
    assert shown.index(words) < shown.index("[y/N]")
    for options, status, created in ((), 1, False), (("--diff",), 0, False), (("--yes",), 0, True):
        assert words in site.cli(*command, *options, status=status).stderr and has_pool(site, "applied") == created
