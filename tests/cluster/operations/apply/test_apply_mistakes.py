"""What `sluice apply` says about errors and likely slips, and that it keeps texts as they were typed."""

import json
import resource
import textwrap

import pytest
from harness import BUILD, Cluster, free_ports
from sluice_cli import run_cli

RELAY = BUILD.resolve() / "lambdas/relay.so"


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def apply(store, tmp_path):
    def run(text, *options, url=store.url, **more):
        (tmp_path / "site.yaml").write_text(textwrap.dedent(text).lstrip("\n"))
        return run_cli("apply", tmp_path / "site.yaml", *options, url=url, **more)

    return run


def lines_of(errors):
    return sorted(int(line.split("site.yaml:")[1].split(":")[0]) for line in errors.splitlines() if "site.yaml:" in line)


def test_one_run_reports_each_error_once_and_none_that_follows_from_another(store, apply):
    site = f"""
        variables:
          site:  # wrong
        secrets:
          token: missing  # wrong
        pool: {{}}  # wrong
        pools:
          ${{site}}/cams: {{}}
          a:
            lateness: 5  # wrong
            retention: {{age: 7}}  # wrong
          b: {{retension: {{age: 1h}}}}  # wrong
          c: {{shards: 1, kind: cheap}}  # wrong
          good: {{shards: 1}}
        objects:
          one:
            value:
              debug: no  # wrong
              home: ${{HOME}}  # wrong
          two:
            file: absent.onnx  # wrong
            lables: {{}}  # wrong
            type: text/plain  # wrong
          three: {{value: ${{token}}}}
        lambdas:
          stage: {{file: {RELAY}, retries: 3}}  # wrong
          joined: {{file: {RELAY}, wait_for: [a/], config: {{from: a/, to: b/}}}}
          lost: {{file: {RELAY}, placement: nowhere, config: {{from: a/, to: b/}}}}  # wrong
        graphs:
          g:
            vertices:
              - {{name: first, prefix: a/, lambda: stage}}
              - {{name: second, prefix: b/, lambda: unknown}}  # wrong
        backups:
          nightly: {{to: backups, at: "25:00", keep: 1}}  # wrong
        """
    errors = apply(site, status=1).stderr
    assert lines_of(errors) == [number for number, line in enumerate(site.splitlines()) if line.endswith("# wrong")], errors
    assert store.http().call("GET", "/v1/pools/good").status == 404


def test_errors_need_no_store(apply):
    errors = apply("objects:\n  a: {value: no}\n  b: {}", url=f"http://127.0.0.1:{free_ports(1)[0]}", status=1).stderr
    assert lines_of(errors) == [2, 3]


def test_the_errors_of_a_file_are_limited(apply):
    errors = apply("objects:\n" + "".join(f"  o{n}: {{value: no}}\n" for n in range(500)), status=1).stderr
    assert errors.count("is ambiguous") == 100 and "stopped after 100 errors" in errors


@pytest.mark.parametrize("start", ["", "pools: {}\n...\n"])
@pytest.mark.parametrize("end", ["\n", "\r", "\x85"])
def test_many_tag_directives_are_refused_quickly(apply, start, end):
    before = resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime
    errors = apply(start + "".join(f"%TAG !{n:x}! a{end}" for n in range(60_000)) + "---\npools: {}", status=1).stderr
    assert "more than 256 %TAG" in errors and resource.getrusage(resource.RUSAGE_CHILDREN).ru_utime - before < 1


SLIPS = [  # the value, what it means in YAML, and a part of the warning
    ("{limit: 0,5}", {"limit": 0, "5": None}, '"5" became a name'),
    ("{limit: 1,200, unit: kg}", {"limit": 1, "200": None, "unit": "kg"}, '"200" became a name'),
    ("{text: open, please}", {"text": "open", "please": None}, '"please" became a name'),
    ("[0,5, 1,5]", [0, 5, 1, 5], "5 became an item"),
    ("[1,000]", [1, "000"], "000 became an item"),
    ("\n      limit: 0,5", {"limit": "0,5"}, "0,5 is a text"),
    ("{limit: 1 200}", {"limit": "1 200"}, "1 200 is a text"),
    ("{limit: 1_200}", {"limit": "1_200"}, "1_200 is a text"),
    ("{limit: \u22125}", {"limit": "\u22125"}, "minus sign"),
    ("{limit: 1.200}", {"limit": 1.2}, "decimal point"),
    ("{version: 1.10}", {"version": 1.1}, "final zero"),
    ("{model: ${release}}", {"model": 1.1}, "final zero"),
    ("{phone: +491701234567}", {"phone": 491701234567}, "spelling"),
    ("{unit: kg\u00a0}", {"unit": "kg\u00a0"}, "no-break or zero-width space"),
    ("{unit\u200b: kg}", {"unit\u200b": "kg"}, "no-break or zero-width space"),
    ("{model: $release}", {"model": "$release"}, "write ${release}"),
]


@pytest.mark.parametrize(("typed", "meaning", "warning"), SLIPS, ids=[each[0].strip() for each in SLIPS])
def test_a_likely_slip_gets_a_warning_and_keeps_its_meaning(store, apply, typed, meaning, warning):
    errors = apply(f"variables: {{release: 1.10}}\nobjects:\n  slip:\n    value: {typed}").stderr
    assert f"site.yaml:{4 + typed.count(chr(10))}: warning: " in errors and warning in errors
    assert store.http().get("slip").json == meaning


@pytest.mark.parametrize("between", ["", "\n", "\r\n\r\n", "\n# limits\n"])
def test_a_no_break_space_after_a_colon_is_named(apply, between):
    errors = apply(f"# Remarque:\u00a0rien\nname:\u00a0north\n{between}pools: {{}}", status=1).stderr
    assert lines_of(errors) == [2] and "no-break space" in errors


@pytest.mark.parametrize(("text", "line", "cause"), [
    ("```yaml\npools: {}\n```\n", 1, "remove the backticks"),
    ("", 1, "expected lines of the form NAME: VALUE"),
    ("name:\npools: {}", 1, "name must be a text"),
    (f"lambdas:\n  a:\n    file: {RELAY}\n    isolation: PROCESS\n    config: {{from: a/, to: b/}}", 4, 'use "inprocess" or "process"'),
], ids=["fence", "empty", "no name", "capitals"])
def test_a_refusal_names_its_cause(apply, text, line, cause):
    errors = apply(text, status=1).stderr
    assert lines_of(errors) == [line] and cause in errors


def test_the_texts_of_a_value_are_not_interpreted(store, apply):
    apply('objects:\n  texts:\n    value: {a: Mu\u0308ller\u2019s, b: 3/5/2024, c: 2024-03-05, d: "40000"}')
    assert store.http().get("texts").json == {"a": "Mu\u0308ller\u2019s", "b": "3/5/2024", "c": "2024-03-05", "d": "40000"}


def test_an_address_is_not_taken_for_the_prefix_of_notices(apply):
    assert "not an address" in apply("expectations: {barn: {notify: me@example.com}}", status=1).stderr


def test_numbers_in_quotes_are_numbers_where_a_field_takes_one(apply):
    site = f"""
        quotas: {{quoted: {{objects: "1000", rate: "500"}}}}
        pools: {{quoted: {{shards: "1", retention: {{count: "10"}}}}}}
        lambdas: {{quoted: {{file: {RELAY}, retry_ms: "60000", config: {{from: quoted/a/, to: quoted/b/}}}}}}
        """
    apply("name: quoted" + textwrap.dedent(site))
    assert apply("name: quoted" + textwrap.dedent(site).replace('"', "")).stdout == "0 changed, 3 unchanged\n"


def test_a_prefix_that_looks_like_a_pattern_gets_a_warning(apply):
    errors = apply("quotas:\n  barn/*: {objects: 9}\npools:\n  cams/*: {shards: 1}", "--diff").stderr
    assert lines_of(errors) == [2, 4] and errors.count("is not a pattern") == 2


def test_ordinary_values_get_no_warning(apply):
    assert apply("""
        objects:
          plain: {value: {a: 0.50, b: [1,2,3], c: [0, 5], d: "0,5", e: 1e6, f: 0x1F, g: null, h: 10.0.0.1, i: 2 cows, j: 0.100, k: $5}}
        """).stderr == ""


def test_a_text_stays_as_typed_wherever_it_comes_from(store, apply, tmp_path):
    typed = {"a": "1.10", "b": "0x10", "c": "+5", "d": "12e3", "e": "true"}
    mapping = "{" + ", ".join(f"{name}: {text}" for name, text in typed.items()) + "}"
    (tmp_path / "vars.yaml").write_text(f"listed: {mapping}\nentry: {{value: 1, labels: {mapping}}}")
    (tmp_path / "1.10").write_text("model")
    done = apply(f"""
        variables: {{listed: , entry: , a: , no: , none: }}
        objects:
          typed/file: {{value: 1, labels: {mapping}}}
          typed/listed: {{value: 1, labels: ${{listed}}}}
          typed/entry: ${{entry}}
          typed/given: {{file: ${{a}}, labels: {{a: ${{a}}, b: ${{no}}, c: ${{none}}}}}}
        """, "--vars", tmp_path / "vars.yaml", "--var", "a=1.10", "--var", "no=no", "--var", "none=null")
    labels = {each["key"]: each["labels"] for each in store.http().call("GET", "/v1/objects?prefix=typed/").json["objects"]}
    assert all(len(each.pop("sluice/applied")) == 32 for each in labels.values())
    assert labels == {"typed/file": typed, "typed/listed": typed, "typed/entry": typed, "typed/given": {"a": "1.10", "b": "no", "c": "null"}}
    assert store.http().get("typed/given").body == b"model" and done.stderr == ""


def test_the_secrets_of_other_sites_do_not_enter_a_bundle_unnoticed(store, apply, tmp_path):
    site = "variables: {site: }\nsecrets: {key: ${site}.key}\nlambdas: {hook: {file: ., config: {key: ${key}}}}"
    (tmp_path / "main.py").write_text("from sluice_lambda import on_key\non_key('hook')(lambda event, context: None)")
    for name in "north", "south":
        (tmp_path / f"{name}.key").write_text(f"sesame-{name}")
    assert "the bundle gets south.key;" in apply(site, "--var", "site=north", "--diff").stderr
    assert "the bundle gets north.key, site.yaml, south.key;" in store.cli("lambda", "put", tmp_path, "--name", "by-hand").stderr
    (tmp_path / "sluice.json").write_text(json.dumps({"exclude": ["*.key"]}))
    assert apply(site, "--var", "site=north").stderr == ""
