"""`sluice apply`. The tests share a store, and each has its own prefix and names."""

import codecs
import io
import json
import os
import pty
import subprocess
import textwrap
import zipfile

import pytest
from bundle_kit import stored_wheels, wheel
from harness import BUILD, Cluster, Empty, Http, free_ports
from waiting import wait_for

RELAY = BUILD.resolve() / "lambdas/relay.so"
ADMIN, TEAM, SECOND = "admin-token-0123456789", "team-token-0123456789", "second-token-0123456789"


class Guarded(Empty):
    def __init__(self):
        super().__init__(nodes=1)
        tokens = [{"token": token, "role": "admin", "prefix": prefix} for token, prefix in ((ADMIN, ""), (SECOND, ""), (TEAM, "team"))]
        (self.directory / "tokens.json").write_text(json.dumps({"tokens": tokens}))
        self.gateway.command += ["--tokens", str(self.directory / "tokens.json"), "--audit-log", str(self.directory / "audit.jsonl")]

    def get(self, path):
        return Http(self.http_port).call("GET", "/v1/" + path, Authorization="Bearer " + ADMIN)

    def status(self):
        return self.get("cluster").json


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        cluster.get = lambda path: cluster.http().call("GET", "/v1/" + path)
        yield cluster


@pytest.fixture(scope="module")
def hub():
    with Guarded() as cluster:
        yield cluster


@pytest.fixture
def apply(store, tmp_path):
    def run(text, *options, to=store, **more):
        (tmp_path / "site.yaml").write_bytes(text if isinstance(text, bytes) else textwrap.dedent(text).lstrip("\n").encode())
        return to.cli("apply", tmp_path / "site.yaml", *options, **more)

    (tmp_path / "relay.so").write_bytes(RELAY.read_bytes())
    return run


def changes(done):
    return {f"{each['action']} {each['kind']} {each['name']}": each["changes"] for each in map(json.loads, done.stdout.splitlines())}


def arrives(store, key, value):
    wait_for(lambda: store.get("objects/" + key).body == value, 60, f"{key} does not arrive")


def test_a_site_is_created_left_alone_and_updated(store, hub, apply, tmp_path):
    site = """
        variables: {site: , hub: , keep: 1.5h, retry: 10m}
        secrets: {token: hub.token}
        mirrors:
          up: {prefix: ${site}/out/, to: ${hub}, token: ${token}, heartbeat: 0.5s}
        graphs:
          line:
            vertices:
              - {name: first, prefix: ${site}/in/, lambda: stage, config: {from: ${site}/in/, to: ${site}/mid/}}
              - {name: mid, prefix: ${site}/mid/}
            edges: [{from: first, to: mid}]
        lambdas:
          stage: {file: relay.so, retry_ms: ${retry}}
          last: {file: relay.so, config: {from: ${site}/mid/, to: ${site}/out/}}
        objects:
          ${site}/model: {file: model.bin, labels: {run: 7}}
        pools:
          /${site}/: {shards: 1, retention: {age: ${keep}}}
        quotas:
          ${site}: {bytes: 1G}
        """
    (tmp_path / "hub.token").write_text(ADMIN + "\r\n")
    (tmp_path / "model.bin").write_bytes(b"one")
    (tmp_path / "north.yaml").write_text(f"site: north\nhub: {hub.url}\nkeep: 1.5h")
    north = "--vars", tmp_path / "north.yaml"

    shown = apply(site, *north, "--diff", "--json")
    assert list(changes(shown)) == ["create " + each for each in ("quota north", "pool north", "object north/model", "lambda stage", "lambda last",
                                                                "graph line", "mirror up")]
    for path in "quotas/north", "pools/north", "objects/north/model", "lambdas/last", "objects/_sluice/lambdas/last", "graphs/line", "mirrors/up":
        assert store.get(path).status == 404
    assert hub.get("mirrors").json == {"mirrors": []} and ADMIN not in shown.stdout
    assert apply(site, *north, "--json").stdout == shown.stdout
    store.http().put("north/in/a", b"frame")
    arrives(hub, "north/out/a", b"frame")
    assert store.get("pools/north").json["retention"] == {"age": str(5400 * 10**9)}
    assert apply(site, *north).stdout == "0 changed, 7 unchanged\n"
    assert [store.get("lambdas/" + name).json["version"] for name in ("stage", "last", "line.first")] == [1, 1, 1]

    (tmp_path / "hub.token").write_text("mistyped-token-0123456789")
    (tmp_path / "model.bin").write_bytes(b"two")
    assert "site.yaml:4: mirror up: " in apply(site, *north, status=1).stderr
    (tmp_path / "hub.token").write_text(SECOND)
    later = *north, "--var", "keep=2h", "--var", "retry=5000", "--json"
    assert changes(apply(site, *later)) == {
        "update pool north": ["retention.age: 90m -> 2h"], "update object north/model": ["value: 3 B"], "update mirror up": ["token: changed"],
        "update lambda stage": ["retry_ms: 600000 -> 5000"], "update graph line": ["first.retry_ms: 600000 -> 5000"]}
    assert store.get("objects/north/model").body == b"two" and apply(site, *later).stdout == ""

    # This is the state after a run that was interrupted between a lambda and its graph.
    store.cli("lambda", "set", "stage", "--retry-ms", "7000")
    assert list(changes(apply(site, *later, "--var", "retry=7s"))) == ["update graph line"]
    assert apply("pools: {}").stdout == "0 changed, 0 unchanged\n" and store.get("pools/north").status == 200


GRAPH = "lambdas: {r: relay.so}\ngraphs:\n  g:\n    vertices:\n      - {name: end, prefix: b/}\n      - name: v\n        lambda: r\n"
LAMBDA = "lambdas:\n  r:\n    file: relay.so\n    config: {from: a/, to: b/}\n"
MISTAKES = [  # each is in the last line, unless a comment marks another
    ("pool: {}", 'unknown field "pool"'),
    ("pools:\n  a:\n    shards: 1\n    retension: {age: 1h}", '"retension"'),
    ("pools:\n  a:\n    retention:\n      age: 7", "with its unit"),
    ("pools:\n  a:\n    retention:\n      count: 1\n      agee: 1h", '"agee"'),
    ("pools:\n  a:\n    deltas: {chian: 4}", '"chian"'),
    ("pools:\n  a: # here\n  retention: {age: 1h}", "indented fields"),
    ("pools:\n  a: {}\n  a/: {}", "given twice"),
    ("pools:\n  a: {}\n  a: {}", "given twice"),
    ("pools:\n  a: {shards:1}", "space after the colon"),
    ("pools:\u00a0{a: {}}", "no-break space"),
    ("pools:\n\ta: {}", "tabs"),
    ("pools:\n  /:\n    kind: volatile", "cannot be changed"),
    ("pools:\n  /:\n    replicas: 7", "node"),
    ("pools:\n  never/a: {shards: 2}\n  never/b: {shards: 2}", "allows 3 shards"),
    ("pools: {bell: {kind: trigger}}\nobjects: {bell/a: {value: 1}}", "trigger pool"),
    ("objects:\n  a: missing.onnx", "No such file"),
    ("objects:\n  a//b: {value: 1}", "key"),
    ("objects:\n  a: {value: {debug: no}}", "ambiguous"),
    ("objects:\n  a: {value: 99999999999999999999}", "out of range"),
    ("objects:\n  a: {value: ${HOME}}", "not declared"),
    ("objects:\n  a:\n    value: ${a:-b}", "expected ${NAME}"),
    ("objects:\n  a: {value: !env x}", "tags"),
    ("objects: &a {a: *a}", "contains itself"),
    ("objects: " + "[" * 500_000, "32 levels"),
    ("objects: [&a0 [x], " + ", ".join(f"&a{n + 1} [{f'*a{n},' * 9}]" for n in range(20)) + "]", "16 MiB"),
    ("---\npools: {}", "one YAML document"),
    ("variables:\n  site:", "--var site="),
    ("secrets:\n  token: missing", "cannot be read"),
    (LAMBDA + "    retries: 3", '"retries"'),
    (LAMBDA + "    placement: nowhere", "placement"),
    (LAMBDA + "    selector: gpu", "no node matches"),
    (LAMBDA + "    memory_mib: 1000GiB", "memory"),
    (LAMBDA + "    wait_for: [sensors/]", "lateness"),
    (LAMBDA + "    from: 0\n    pins: {absent: latest}", "cannot pin absent@latest"),
    ("objects: {model: {value: 1}}\n" + LAMBDA + "    from: 0\n    pins: {model: 2}", "cannot pin model@2"),
    (GRAPH + "        prefix: a/\n        config: {from: a/, to: b/}\n        from: 0\n        pins: {absent: 1}", "cannot pin absent@1"),
    (GRAPH + "        config: {from: a/, to: b/}\n        prefix: c/", "make them agree"),
    (GRAPH + "        prefix: a/\n        ordre: free", '"ordre"'),
    ("graphs:\n  g:\n    vertices:\n      - {name: v, prefix: a/, lambda: unknown}", "neither in this file"),
    ("mirrors:\n  m:\n    prefix: a/\n    to: ${closed}\n    evry: 1s", '"evry"'),
]


@pytest.mark.parametrize(("text", "reason"), MISTAKES, ids=[reason for _, reason in MISTAKES])
def test_a_mistake_is_reported_with_its_line_before_any_change(store, apply, text, reason):
    text = "quotas: {never: {shards: 3}}\n" + text.replace("${closed}", f"http://127.0.0.1:{free_ports(1)[0]}")
    error = apply(text, status=1).stderr
    assert f"site.yaml:{len(text.partition('# here')[0].splitlines())}: " in error and reason in error, error
    assert store.get("quotas/never").status == 404


def test_an_entry_is_checked_against_the_entries_before_it(store, apply):
    apply("quotas: {grown: {shards: 0}}")
    apply("""
        quotas: {grown: {shards: 1}}
        pools: {grown/sensors: {shards: 1, lateness: 1s}}
        lambdas: {joined: {file: relay.so, wait_for: [grown/sensors/], config: {from: grown/a/, to: grown/b/}}}
        """)
    apply("graphs: {reuse: {vertices: [{name: v, prefix: grown/c/, lambda: joined, config: {from: grown/c/, to: grown/d/}}]}}")
    assert store.get("lambdas/reuse.v").json["wait_for"] == ["grown/sensors/"] and store.get("lambdas/joined").json["version"] == 1


@pytest.mark.parametrize("encode", [str.encode, lambda text: codecs.BOM_UTF8 + text.replace("\n", "\r\n").encode(), lambda text: text.encode("utf-16")])
def test_values_keep_their_types(store, apply, encode):
    store.http().call("DELETE", "/v1/objects/typed")
    apply(encode(textwrap.dedent("""
        variables: {release: 1.10, cameras: [gate, yard], n: 1, text: x}
        x-base: &base {a: 1, b: 2}
        objects:
          typed:
            value: {<<: *base, b: .8, id: 007, at: 12:30, name: Küh v${release}, cameras: ${cameras}, n: ${n}, s: "${n}",
                    text: ${text}, literal: "$${n} $n", none: ~, on: True}  # ${
        """)), "--var", "n=4", "--var", "text=a: [${n}, #")
    assert store.get("objects/typed").json == {"a": 1, "b": 0.8, "id": "007", "at": "12:30", "name": "Küh v1.10", "cameras": ["gate", "yard"], "n": 4,
                                               "s": "4", "text": "a: [${n}, #", "literal": "${n} $n", "none": None, "on": True}


def test_a_variable_must_be_declared_and_have_a_value(apply):
    assert "gives sight" in apply("variables: {site: a}", "--var", "sight=b", status=1).stderr
    assert "not empty" in apply("variables: {site: a}", "--var", "site=", status=2).stderr


def test_a_shorter_retention_needs_a_confirmation(store, apply):
    site = "pools: {kept: {shards: 1, retention: {%s}}}"
    apply(site % "age: 2d, ttl: 1d")
    for shorter in "age: 1d, ttl: 1d", "ttl: 1d", "age: 2d, ttl: 1h", "age: 9d, count: 5", "max_bytes: 1G", "bytes: 1G":
        assert "--yes" in apply(site % shorter, status=1).stderr
    assert "(shorter retention)" in apply(site % "count: 5", "--diff").stdout
    keyboard, terminal = pty.openpty()
    for answer, status, limits in (b"\n", 1, {"age", "ttl"}), (b"y\n", 0, {"count"}):
        os.write(keyboard, answer)
        apply(site % "count: 5", stdin=terminal, stderr=terminal, status=status)
        assert set(store.get("pools/kept").json["retention"]) == limits
    os.close(keyboard)
    os.close(terminal)
    apply(site % "")
    assert store.get("pools/kept").json["retention"] == {}


def test_a_shorter_backlog_is_a_shorter_retention(store, apply):
    site = "pools: {waits: {shards: 2, retention: {count: 1}, backlog: {%s}}}"
    apply(site % "")
    for shorter in "age: 59m", "bytes: 1GiB":
        assert "--yes" in apply(site % shorter, status=1).stderr
    apply(site % "age: 1d, bytes: 2GiB")
    assert "--yes" in apply(site % "", status=1).stderr
    assert "stopped after" in apply(site % "" + "\nquotas: {waits: {objects: 0}}\nobjects: {waits/a: {value: x}}", "--yes", status=1).stderr
    assert set(store.get("pools/waits").json["backlog"]) == {"age", "bytes"}
    apply(site % "", "--yes")
    assert not store.get("pools/waits").json.get("backlog")


@pytest.mark.parametrize("name", ["used", "deleted"])
def test_a_prefix_with_versions_gets_only_a_confirmed_retention(store, apply, name):
    store.http().put(name + "/a", b"1")
    if name == "deleted":
        store.cli("rm", "deleted/a")
    assert "nothing was changed" in apply(f"pools: {{{name}: {{kind: volatile, retention: {{age: 1h}}}}}}", "--yes", status=1).stderr
    site = f"pools: {{{name}: {{retention: {{age: 1h}}}}}}"
    assert "--yes" in apply(site, status=1).stderr
    apply(site, "--yes")
    assert apply(site).stdout == "0 changed, 1 unchanged\n" and store.get(f"objects/{name}/a?version=1").body == b"1"


def test_a_run_that_stops_has_shortened_no_retention_and_can_be_repeated(store, apply):
    site = "quotas: {half: {objects: %d}}\npools: {half: {retention: {count: 1}}}\nobjects: {half/a: {value: x}}"
    apply("pools: {half: {shards: 1}}")
    assert "stopped after 1 of 3" in apply(site % 0, "--yes", status=1).stderr
    assert store.get("pools/half").json["retention"] == {}
    apply(site % 9, "--yes")
    assert store.get("objects/half/a").body == b"x" and list(store.get("pools/half").json["retention"]) == ["count"]


def test_a_secret_reaches_the_configuration_but_neither_the_output_nor_the_bundle(store, apply, tmp_path):
    site = "secrets: {key: key.txt}\nlambdas: {hook: {file: ., config: {auth: Bearer ${key}}}}"
    (tmp_path / "relay.so").unlink()
    (tmp_path / "key.txt").write_text("open-sesame\n")
    (tmp_path / "main.py").write_text("from sluice_lambda import config\nraise ValueError(config()['auth'])")
    assert "ValueError: Bearer (secret)" in apply(site, status=1).stderr
    (tmp_path / "main.py").write_text("from sluice_lambda import on_key\non_key('hook')(lambda event, context: None)")
    assert "sesame" not in apply(site).stdout
    assert store.get("lambdas/hook").json["config"] == {"auth": "Bearer open-sesame"}
    assert sorted(zipfile.ZipFile(io.BytesIO(store.get("objects/_sluice/lambdas/hook").body)).namelist()) == ["main.py", "sluice.json"]
    (tmp_path / "key.txt").write_text("rotated")
    assert changes(apply(site, "--diff", "--json")) == {"update lambda hook": ["config.auth: changed"]}


def test_a_secret_stays_hidden_when_a_message_escapes_it(apply, tmp_path):
    (tmp_path / "key.txt").write_text("sesame-one\nsesame\\two\"ü'sesame-three\n")
    (tmp_path / "shows.py").write_text("import json\nfrom sluice_lambda import config\nraise ValueError(config(), json.dumps(config()))")
    error = apply("secrets: {key: key.txt}\nlambdas: {shows: {file: shows.py, config: {auth: ${key}}}}", status=1).stderr
    assert "ValueError" in error and "sesame" not in error


def test_a_backfill_runs_once_and_a_disabled_lambda_stays_so(store, apply):
    site = "lambdas: {past: {file: relay.so, from: 0, config: {from: past/in/, to: past/out/}%s}}"
    store.http().put("past/in/a", b"old")
    apply(site % "")
    arrives(store, "past/out/a", b"old")
    assert changes(apply(site % ", max_hops: 9", "--json")) == {"update lambda past": ["max_hops: 0 -> 9"]}
    store.http().put("past/in/a", b"new")
    arrives(store, "past/out/a", b"new")
    assert len(store.get("history/past/out/a").json["versions"]) == 2
    store.cli("lambda", "disable", "past")
    assert "its state is disabled" in apply(site % ", max_hops: 9").stderr and not store.get("lambdas/past").json["enabled"]


def test_no_backfill_repeats_after_a_restore(apply, tmp_path, backup_kind):
    site = """
        objects: {model: {value: 1}}
        lambdas:
          ordered: {file: relay.so, from: 0, pins: {model: 1}, config: {from: in/, to: ordered/}}
          ranged: {file: relay.so, from: 0, to: now, pins: {model: latest}, config: {from: in/, to: ranged/}}
          stage: relay.so
        graphs:
          g: {description: first, vertices: [{name: v, prefix: in/, lambda: stage, from: 0, config: {from: in/, to: staged/}}]}
        """
    outputs = "ordered/a", "ranged/a", "staged/a"

    def relay(cluster, value):
        cluster.http().put("in/a", value)
        wait_for(lambda: all(cluster.http().get(key).body == value for key in outputs), 60, f"{value} does not arrive")

    with Cluster(nodes=1) as first:
        apply(site, to=first)
        relay(first, b"1")
        first.cli("backup", *backup_kind, tmp_path / "backup")
    with Empty(nodes=1) as second:
        second.cli("restore", tmp_path / "backup")
        relay(second, b"2")
        before = [int(second.http().get(key).headers["Sluice-Version"]) for key in outputs]
        assert apply(site, to=second).stdout == "0 changed, 5 unchanged\n"
        apply(site.replace("first", "second"), to=second)
        relay(second, b"3")
        assert [int(second.http().get(key).headers["Sluice-Version"]) - 1 for key in outputs] == before
        assert len(changes(apply(site.replace("from: 0", "from: 2020-01-01T00:00Z"), "--diff", "--json", to=second))) == 3


def test_a_diff_stores_no_wheels_and_validates_code_whose_wheels_are_stored(store, apply, tmp_path):
    site = "lambdas: {packed: packed/}\ngraphs: {packed: {vertices: [{name: v, prefix: packed/, lambda: packed}]}}"
    (tmp_path / "packed/wheels").mkdir(parents=True)
    for name, content in wheel("tiny", "1.0").items():
        (tmp_path / "packed" / name).write_bytes(content)
    (tmp_path / "packed/main.py").write_text("import tiny, sluice_lambda\nsluice_lambda.on_key('packed/a')(lambda event, context: None)")
    shown = apply(site, "--diff", "--json")
    assert "not validated" in shown.stderr and not stored_wheels(store) and store.get("pools/_sluice/wheels").status == 404
    assert apply(site, "--json").stdout == shown.stdout and stored_wheels(store)
    (tmp_path / "packed/main.py").write_text("import absent")
    assert "absent" in apply(site, "--diff", status=1).stderr
    assert store.http().call("PATCH", "/v1/lambdas/packed", b'{"validate": false}', Content_Type="application/json").status == 400


def test_a_team_applies_only_what_its_token_allows(hub, apply):
    team = {"to": hub, "env": {"SLUICE_TOKEN": TEAM}}
    own = "lambdas: {own: relay.so}\ngraphs: {own: {vertices: [{name: v, prefix: team/a/, lambda: own, config: {from: team/a/, to: team/b/}}]}}\n"
    for foreign in "pools: {other: {}}", "quotas: {team: {rate: 9}}", "objects: {other/a: {value: 1}}":
        assert "site.yaml:3: " in apply(own + foreign, status=1, **team).stderr and hub.get("lambdas/own").status == 404
    own += "pools: {team: {shards: 1}}\nquotas: {team/a: {objects: 9}}\nobjects: {team/model: {value: 1}}"
    apply(own, **team)
    assert apply(own, **team).stdout == "0 changed, 5 unchanged\n"

    def uploads():
        lines = [line for line in (hub.directory / "audit.jsonl").read_text().splitlines() if '"uploadLambda"' in line]
        return ['"dry_run":true' in line for line in lines]

    wait_for(lambda: uploads() == [True, True, False, True], 20, "the audit log does not tell dry runs from the upload")
    for option in ("--reset", "permissions"), ("--write", "other/"), ("--isolation", "inprocess"):
        assert "forbidden" in hub.cli("lambda", "set", "own", *option, env=team["env"], status=1).stderr


def test_an_edit_stays_although_a_team_has_no_record(hub, apply):
    team, site = {"to": hub, "env": {"SLUICE_TOKEN": TEAM}}, "objects: {team/limit: {value: %d}}"

    def value():
        return hub.cli("get", "team/limit", env=team["env"]).stdout

    apply(site % 1, **team)
    for edit in "7", "8":
        hub.cli("put", "team/limit", input=edit, env=team["env"])
        for file in 1, 2:
            assert "so it stays as it is" in apply(site % file, "--yes", **team).stderr and value() == edit
    hub.cli("rm", "team/limit", env=team["env"])
    for file in 2, 3, 2:
        assert apply(site % file, **team).stderr == "" and value() == str(file)


def test_a_team_renames_only_its_own_lambdas_and_cannot_prune(hub, apply):
    team = {"to": hub, "env": {"SLUICE_TOKEN": TEAM}}
    site = "lambdas: {%s: {file: relay.so, renamed_from: %s, config: {from: team/c/, to: team/d/}}}"
    apply(site % ("foreign", "none"), to=hub, env={"SLUICE_TOKEN": ADMIN})
    apply(site % ("mine", "none"), **team)
    apply(site % ("ours", "mine"), **team)
    assert hub.get("lambdas/ours").json["first_name"] == "mine"
    apply(site % ("taken", "foreign"), **team)  # for this token, there is no such lambda
    assert hub.get("lambdas/foreign").status == 200 and "first_name" not in hub.get("lambdas/taken").json
    assert "admin for all keys" in apply("pools: {}", "--prune", status=1, **team).stderr


@pytest.mark.long
def test_a_cluster_gets_signed_code_a_large_model_and_more_replicas(apply, tmp_path):
    site = """
        pools: {models: {shards: 1, replicas: %d}}
        objects: {models/large: large.bin}
        lambdas: {signed: {file: relay.so, sign: release.key}}
        graphs: {g: {vertices: [{name: v, prefix: a/, lambda: signed, config: {from: a/, to: b/}}]}}
        """
    (tmp_path / "large.bin").write_bytes(bytes(65 << 20) + b"1")
    with Cluster(nodes=3) as cluster:
        subprocess.run("openssl genpkey -algorithm ed25519 -out release.key && openssl pkey -in release.key -pubout -out release.pub",
                       shell=True, cwd=tmp_path, check=True)
        cluster.cli("lambda", "key", "add", "release", tmp_path / "release.pub")
        assert "nothing was changed" in apply(site.replace(", sign: release.key", "") % 1, to=cluster, status=1).stderr
        apply(site % 1, to=cluster)
        assert changes(apply(site % 3, "--json", to=cluster)) == {"update pool models": ["replicas: 1 -> 3"]}
        (tmp_path / "large.bin").write_bytes(bytes(65 << 20) + b"2")
        assert list(changes(apply(site % 3, "--json", "--diff", to=cluster))) == ["update object models/large"]


def test_a_mirror_pulls_only_into_an_empty_prefix(store, hub, apply):
    site = f"mirrors: {{down: {{prefix: shared/, into: %s, from: '{hub.url}', token: {ADMIN}}}}}"
    store.http().put("taken/a", b"1")
    assert "is not empty" in apply(site % "taken", "--diff", status=1).stderr
    apply("objects: {shared/model: {value: new}}", to=hub, env={"SLUICE_TOKEN": ADMIN})
    apply(site % "pulled")
    arrives(store, "pulled/model", b"new")
    assert apply(site % "pulled").stdout == "0 changed, 1 unchanged\n"
    assert "only the mirror can write" in apply("objects: {pulled/a: {value: 1}}", "--diff", status=1).stderr
