"""Writes readings, and compares what two stores return for them."""

import random


def report(site, key, *times):
    """Writes a distinct value for each event time; None gives it none. Returns the commit timestamps."""
    return [site.put(key, str(random.getrandbits(48)), **({"Sluice_Object_Time": str(at)} if at else {})) for at in times]


def read(site, key, query="", **headers):
    answer = site.ask("GET", f"objects/{key}?{query}", **headers)
    assert answer.status in (200, 206, 404, 410), answer.body
    return answer.body if answer.status < 400 else answer.status


def reading(site, key, at):
    return read(site, key, f"clock=event&at={at}")


def listing(site, prefix, at):
    return [(each["key"], each["object_time_ns"]) for each in site.pages(f"objects?prefix={prefix}&clock=event&at={at}")]


def check_present(source, target, keys):
    now = target.now()
    for key in keys:
        assert (read(target, key), reading(target, key, now)) == (read(source, key), reading(source, key, now)), key


def restored(site, *arguments):
    return int(site.cli("restore", *arguments).stdout.split()[0])
