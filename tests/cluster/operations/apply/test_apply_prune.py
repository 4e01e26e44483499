"""What `sluice apply` remembers of earlier runs: entries that a file has dropped, and objects that were edited."""

import concurrent.futures
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from harness import BUILD, Cluster, Empty
from sluice_cli import AS_COPY

RELAY = BUILD.resolve() / "lambdas/relay.so"


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def apply(store, tmp_path):
    def run(text, *options, path="site.yaml", **more):
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(text)
        return store.cli("apply", tmp_path / path, *options, **more)

    return run


def relays(*names):
    return "lambdas:\n" + "".join(f"  {name}: {{file: {RELAY}, config: {{from: in/, to: out/}}}}\n" for name in names)


def existing(store, *paths):
    return [path for path in paths if store.http().call("GET", "/v1/" + path).status == 200]


def removals(done):
    return [f"{each['kind']} {each['name']}" for each in map(json.loads, done.stdout.splitlines()) if each["action"] == "remove"]


def test_leftovers_are_named_until_they_are_pruned_but_pools_and_data_stay(store, apply):
    apply(f"""
        quotas: {{farm: {{objects: 99}}}}
        pools: {{farm: {{shards: 1, retention: {{age: 1w}}}}}}
        objects: {{farm/limits: {{value: 1}}, farm/edited: {{value: 1}}}}
        lambdas: {{stage: {RELAY}}}
        graphs: {{line: {{vertices: [{{name: v, prefix: a/, lambda: stage, config: {{from: a/, to: b/}}}}]}}}}
        mirrors: {{copy: {{prefix: farm/, into: copied/, to: "{store.url}"}}}}
        expectations: {{farm/scales: {{every: 1w}}}}
        """)
    for key in "farm/edited", "farm/cow":
        store.http().put(key, b"2")
    stay = ["pools/farm", "objects/farm/edited", "objects/farm/cow"]
    go = ["expectations/farm/scales", "mirrors/copy", "graphs/line", "lambdas/stage", "objects/farm/limits", "quotas/farm"]
    names = [path.replace("s/", " ", 1) for path in go]
    for changes in "disable graph line\n1", "0":
        done = apply("pools: {}")
        assert done.stdout == f"{changes} changed, 0 unchanged\n"
        assert all(f"{name}: warning: it is no longer in the file" in done.stderr for name in [*names, "pool farm", "object farm/edited"])
    assert removals(apply("pools: {}", "--prune", "--diff", "--json")) == names
    assert "nothing was changed" in apply("pools: {a: {shard: 1}}", "--prune", status=1).stderr
    assert existing(store, *stay, *go) == stay + go

    assert apply("pools: {}", "--prune").stdout.endswith("remove quota farm\n6 changed, 0 unchanged\n")
    assert existing(store, *stay, *go) == stay and apply("pools: {}").stderr == ""


def test_what_was_removed_by_hand_is_forgotten(store, apply):
    apply(relays("manual"))
    store.cli("lambda", "rm", "manual")
    assert apply("pools: {}").stderr == ""
    store.cli("lambda", "put", RELAY, "--name", "manual", "--for-graphs")
    assert removals(apply("pools: {}", "--prune", "--json")) == []


def test_a_file_prunes_nothing_of_other_sites(store, apply):
    shared = "objects: {common: {value: 1}}\n"
    template = "variables: {site: , folder: '${site}-x', keep: 1}\nobjects:\n  ${folder}/limits: {value: ${keep}}\n"
    apply(shared + relays("ours", "moved"))
    apply(shared + relays("theirs"), path="team/site.yaml")
    apply(relays("moved"), path="second.yaml")
    for site in "north", "south":
        assert apply(template, "--var", f"site={site}", "--prune", path="template.yaml").stderr == ""
    assert removals(apply("pools: {}", "--prune", "--json")) == ["lambda ours"]
    fewer = template.replace("/limits", "/bounds")
    assert removals(apply(fewer, "--var", "site=north", "--var", "keep=2", "--prune", "--json", path="template.yaml")) == ["object north-x/limits"]


def test_a_site_is_known_by_its_name_or_by_the_lambdas_of_its_copy(store, apply):
    apply(relays("kept", "dropped"), path="server/site.yaml")
    assert removals(apply(relays("kept"), "--prune", "--json", path="laptop/site.yaml")) == ["lambda dropped"]
    apply("name: east\n" + relays("east"))
    apply("name: west\n" + relays("west"))
    assert "name:" in store.cli("apply", "-", "--prune", input="pools: {}", status=1).stderr
    assert removals(store.cli("apply", "-", "--prune", "--json", input="name: east")) == ["lambda east"]


def test_runs_at_the_same_time_record_all_their_entries(store, apply):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda n: apply(f"objects: {{race/{n}: {{value: 1}}}}", path=f"{n}.yaml"), range(5)))
    assert all(f"object race/{n}" in apply("pools: {}", path=f"{n}.yaml").stderr for n in range(5))


def test_an_edit_stays_until_its_entry_changes(store, apply):
    site = "objects: {limits: {value: %d}}"
    assert apply(site % 1).stderr == apply(site % 2).stderr == ""
    store.http().put("limits", b"7")
    for _ in range(2):
        done = apply(site % 2)
        assert done.stdout == "0 changed, 1 unchanged\n" and "it was edited since it was applied, and stays so" in done.stderr
    assert store.http().get("limits").body == b"7"
    for options in ["--diff"], []:
        assert "object limits: warning: it was edited since it was applied; this overwrites its version 3" in apply(site % 4, *options).stderr
    assert apply(site % 3).stderr == "" and store.http().get("limits").body == b"3"
    store.cli("rm", "limits")
    assert "it was deleted" in apply(site % 3).stderr
    store.http().put("foreign", b"7")
    assert "no site file is known to have written it" in apply("objects: {foreign: {value: 1}}", path="other.yaml").stderr
    assert store.http().get("foreign").body == b"7"


def test_an_edit_stays_if_the_record_has_no_digest(store, apply):
    site = "objects: {threshold: {value: %d}}"
    apply(site % 1)
    record = store.http().get("_sluice/applied").json
    del record["entries"]["object threshold"]["digest"]
    assert store.http().put("_sluice/applied", json.dumps(record).encode()).status < 300
    store.http().put("threshold", b"7")
    assert "update object" not in apply(site % 2, "--diff").stdout
    assert apply(site % 1).stdout == "0 changed, 1 unchanged\n" and store.http().get("threshold").body == b"7"


@pytest.mark.parametrize("history", [(AS_COPY,), ("--no-history",)], ids=["history", "present"])
def test_after_a_restore_only_what_a_file_wrote_is_overwritten(tmp_path, history):
    keys = "untouched", "put", "patched", "relabelled", "rolled-back"

    def apply(cluster, value):
        (tmp_path / "site.yaml").write_text(json.dumps({"objects": {key: {"value": value, "labels": {"a": "b", "z": "y"}} for key in keys}}))
        return cluster.cli("apply", tmp_path / "site.yaml", "--yes").stderr

    with Cluster(nodes=1) as source, Empty(nodes=1) as restored:
        http = source.http()
        assert apply(source, "one") == apply(source, "two") == ""
        http.put("put", b"mine")
        source.cli("patch", "patched", "--append", input="!")
        source.cli("patch", "relabelled", "--append", "--label", "a=c", input="")
        assert http.call("PUT", "/v1/objects/rolled-back?copy=rolled-back&copy_version=1").status == 200
        assert http.get("rolled-back").headers["Sluice-Labels"] == "a=b, z=y"
        source.cli("backup", *history, tmp_path / "backup")
        restored.cli("restore", tmp_path / "backup")
        assert apply(restored, "one").count("so it stays as it is") == 3
        assert [restored.http().get(key).body for key in keys] == [b"one", b"mine", b"two!", b"two", b"one"]
        restored.cli("rm", "_sluice/applied")
        assert apply(restored, "three").count("so it stays as it is") == 4
        assert [restored.http().get(key).body for key in keys] == [b"three", b"mine", b"two!", b"two", b"one"]


def test_an_edit_during_a_run_stays(store, apply):
    site = "objects: {raced: {value: %d}}"
    apply(site % 1)

    class EditsFirst(BaseHTTPRequestHandler):
        def forward(self):
            if (self.command, self.path) == ("PUT", "/v1/objects/raced"):
                store.http().put("raced", b"7")
            answer = store.http().call(self.command, self.path, self.rfile.read(int(self.headers["Content-Length"] or 0)) or None,
                                       **{name: value for name, value in self.headers.items() if name != "Host"})
            self.send_response_only(answer.status)
            for name, value in answer.headers.items():
                if name != "Transfer-Encoding":
                    self.send_header(name, value)
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(answer.body)

        do_GET = do_HEAD = do_POST = do_PUT = forward

    with ThreadingHTTPServer(("127.0.0.1", 0), EditsFirst) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        assert "it has changed during this run" in apply(site % 2, "--url", f"http://127.0.0.1:{proxy.server_port}", status=1).stderr
        proxy.shutdown()
    assert store.http().get("raced").body == b"7"


@pytest.mark.parametrize("kind", ["lambda", "graph"])
def test_what_the_file_no_longer_declares_is_disabled_until_it_returns(store, apply, kind):
    def site(name):
        config = f"{{from: {kind}/in/, to: {kind}/{name}/}}"
        if kind == "lambda":
            return f"lambdas: {{{name}: {{file: {RELAY}, config: {config}}}}}"
        return f"lambdas: {{code: {RELAY}}}\ngraphs: {{{name}: {{vertices: [{{name: v, prefix: {kind}/in/, lambda: code, config: {config}}}]}}}}"

    def result(name):
        return store.http().get(f"{kind}/{name}/a").body

    def enabled():
        return store.http().call("GET", "/v1/lambdas/" + {"lambda": "before", "graph": "before.v"}[kind]).json["enabled"]

    apply(site("before"))
    assert f"disable {kind} before" in apply(site("after"), "--diff").stdout and enabled()
    assert f"disable {kind} before" in apply(site("after")).stdout and not enabled()
    assert apply(site("after")).stdout.startswith("0 changed")
    store.http().put(f"{kind}/in/a", b"1")
    store.wait_for(lambda: result("after") == b"1", 60, "the new name does not run")
    assert result("before") != b"1"
    assert "enabled again" in apply(site("before")).stdout
    store.wait_for(lambda: result("before") == b"1", 60, "it does not catch up")
    assert apply(site("before")).stdout.startswith("0 changed")
    apply("pools: {}", "--prune")


def test_a_renamed_lambda_keeps_its_cursor_and_is_no_leftover(store, apply):
    site = f"lambdas:\n  %s: {{file: {RELAY}, from: 0, config: {{from: gate/in/, to: gate/out/}}%s}}"
    client = store.http()
    client.put("gate/in/a", b"1")
    apply(site % ("decide", ""))
    store.wait_for(lambda: client.get("gate/out/a").body == b"1", 60, "the backfill does not run")
    assert "renamed_from: decide" in apply(site % ("sorter", ""), "--diff").stderr
    store.cli("lambda", "disable", "decide")
    client.put("gate/in/a", b"2")
    renamed = site % ("sorter", ", renamed_from: decide")
    assert "also continues decide" in apply(renamed + f"\n  decide: {RELAY}", status=1).stderr
    done = apply(renamed)
    assert (done.stdout, done.stderr) == ("update lambda sorter\n    name: decide -> sorter\n1 changed, 0 unchanged\n", "")
    store.wait_for(lambda: client.get("gate/out/a").body == b"2", 60, "the waiting event is lost")
    assert client.get("gate/out/a").headers["Sluice-Version"] == "2"
    assert apply(renamed).stdout == "0 changed, 1 unchanged\n"
    assert "keeps its first name reserved" in apply(site % ("decide", ""), "--diff", status=1).stderr
    assert removals(apply("pools: {}", "--prune", "--json")) == ["lambda sorter"]


@pytest.mark.parametrize(("fields", "options"), [("", ["--from", "now"]), (", to: now", ["--from", "1", "--to", "2"])])
def test_a_commands_backfill_does_not_make_the_file_repeat_its_own(store, apply, fields, options):
    site = f"lambdas:\n  once: {{file: {RELAY}, from: %d{fields}, config: {{from: once/in/, to: once/out/}}}}"
    apply(site % 0)
    store.cli("lambda", "set", "once", *options)
    assert apply(site % 0).stdout == "0 changed, 1 unchanged\n"
    assert "update lambda once" in apply(site % 1700000000000000000).stdout
    apply("pools: {}", "--prune")


def test_a_file_says_which_backfills_its_own_would_end(store, apply):
    site = f"lambdas:\n  ends: {{file: {RELAY}, config: {{from: ends/in/, to: ends/out/}}, %s}}"
    apply(site % "from: 0, to: now")
    store.cli("lambda", "disable", "ends")
    assert "of 1 unfinished backfill" in apply(site % "from: 1700000000000000000", "--diff").stderr
    apply("pools: {}", "--prune")
