"""Helpers for the tests of pools over prefixes that already have versions."""

from history_kit import history


def write(site, *keys, rounds=4, size=1):
    """Returns the time of each round's last write."""
    return [[site.put(key, (b"v%d" % number).ljust(size)) for key in keys][-1] for number in range(rounds)]


def limit(site, prefix, **retention):
    assert site.ok("PUT", f"pools/{prefix}", {"retention": retention})["shared"] is True


def numbers(site, key):
    return [each[0] for each in history(site, key)]


def refused(response, status, words):
    assert (response.status, words in response.json["detail"]) == (status, True), response.body
