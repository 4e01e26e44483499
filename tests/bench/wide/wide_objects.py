"""Single objects beside Redis, and listings beside SQLite."""

import functools
import importlib
import json
import random
import subprocess
from collections.abc import Callable, Iterator

import sluice
from wide_kit import START, Row, Site, expect, record


def single(site: Site, large: bool) -> Iterator[Row]:
    value, size, repeats = (random.Random(1).randbytes(2 << 20), "2 MiB", 10) if large else (bytes(range(100)), "100 B", 300)
    puts: dict[str, Callable[[], object]] = {
        "REST": lambda: site.rest("PUT", "/v1/objects/one", value), "gRPC": lambda: site.grpc.put("one", value),
        "Python": lambda: site.client.put("one", value), "CLI": lambda: site.cli("put", "one", input=value)}
    gets: dict[str, Callable[[], bytes | None]] = {
        "REST": lambda: site.rest("GET", "/v1/objects/one"), "gRPC": lambda: site.grpc.get("one").data,
        "Python": lambda: site.client.get("one").value, "CLI": lambda: site.cli("get", "one")}

    def plain_put(interface: str) -> object:
        if interface != "CLI":
            return site.redis.call(b"SET", b"one", value)
        return subprocess.run(site.redis.command("-x", "SET", "one"), input=value, stdout=subprocess.DEVNULL, check=True)

    def plain_get(interface: str) -> bytes:
        if interface != "CLI":
            return site.redis.call(b"GET", b"one")
        return subprocess.run(site.redis.command("GET", "one"), stdout=subprocess.PIPE, check=True).stdout[:-1]

    def checked(get: Callable[[], bytes | None]) -> Callable[[], None]:
        return lambda: expect(get(), value)

    site.client.put("one", value)
    plain_put("REST")
    for interface, put in puts.items():
        yield Row("put", interface, size, 1, put, "Redis", functools.partial(plain_put, interface), 10 if interface == "CLI" else repeats,
                  writes=True, target=1 if (interface, large) == ("REST", False) else None)
    for interface, get in gets.items():
        yield Row("get", interface, size, 1, checked(get), "Redis", checked(functools.partial(plain_get, interface)), 10 if interface == "CLI" else repeats)


def listing(site: Site, large: bool) -> Iterator[Row]:
    name, count = site.fresh_name(), 10_000 if large else 100
    objects = [(f"{name}/{number:06}", record(number)) for number in range(count)]
    site.client.put_many(sluice.Put(key, value, "application/json") for key, value in objects)
    with site.sqlite:
        site.sqlite.execute(f"CREATE TABLE {name} (key PRIMARY KEY, version, time, type, value) WITHOUT ROWID")
        site.sqlite.executemany(f"INSERT INTO {name} VALUES (?, 1, {START}, 'application/json', ?)", objects)

    def paged(page: Callable[[str], tuple[int, str]]) -> int:
        total, cursor = page("")
        while cursor:
            found, cursor = page(cursor)
            total += found
        return total

    def rest_page(cursor: str) -> tuple[int, str]:
        page = json.loads(site.rest("GET", f"/v1/objects?prefix={name}/" + (cursor and f"&cursor={cursor}")))
        return len(page["objects"]), page.get("cursor", "")

    def grpc_page(cursor: str) -> tuple[int, str]:
        page = site.grpc.store.List(importlib.import_module("grpc_stubs").pb.ListRequest(prefix=f"{name}/", cursor=cursor))
        return len(page.objects), page.cursor

    def row(interface: str, keys: Callable[[], int]) -> Row:
        return Row("list", interface, f"{count:,} keys", count, lambda: expect(keys(), count), "SQLite",
                   site.select(f"SELECT key, version, time, type, length(value) FROM {name}", interface), 1 if large else 20)

    yield row("REST", lambda: paged(rest_page))
    yield row("gRPC", lambda: paged(grpc_page))
    yield row("Python", lambda: len(site.client.list(f"{name}/")))
    yield row("CLI", lambda: site.cli("ls", f"{name}/").count(f"{name}/".encode()))
    yield Row("query", "Python", f"{count:,} keys", count, lambda: expect(site.client.query(f"{name}/").where(lambda cow: cow.data["kg"] == 500).count(), -(-count // 200)),
              "SQLite", lambda: sum(json.loads(value)["kg"] == 500 for value, in site.sqlite.execute(f"SELECT value FROM {name}")), 1 if large else 20)
