"""The site file's reference lists exactly the fields that a site file can have.

The CLI names the fields of the sections that it checks itself. It sends the other sections to the store, so their
fields are those of the schemas in openapi.yaml, without the ones that cli/apply forbids.
"""

import re
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness import BUILD
from pages import read

Schema = dict[str, Any]

PAGE = read("docs/reference/site-file.md")
SCHEMAS = yaml.load(read("openapi.yaml"), yaml.CSafeLoader)["components"]["schemas"]


def documented(heading: str) -> dict[str, list[str]]:
    """The type, default and meaning of each field in the tables below a heading."""
    (section,) = re.findall(rf"(?ms)^## {heading}$(.*?)^## ", PAGE)
    rows = [[cell.strip() for cell in row.split("|")] for row in re.findall(r"(?m)^\| (`.*) \|$", section)]
    assert all(len(row) == 4 and all(row) for row in rows), "each field needs a type, a default and a meaning"
    table = {name.strip("`"): cells for name, *cells in rows}
    assert len(table) == len(rows), "a field is listed twice"
    return table


def resolved(schema: Schema) -> Schema:
    return SCHEMAS[schema["$ref"].split("/")[-1]] if "$ref" in schema else schema


def fields(schema: Schema, path: str = "") -> dict[str, Schema]:
    """The innermost members of a schema, by paths such as `retention.age` and `edges[].to`.

    The lambda options are left out where another schema includes them, because the page lists them once.
    """
    found = {}
    for part in map(resolved, schema.get("allOf", [])):
        if part is not SCHEMAS["LambdaOptions"]:
            found |= fields(part, path)
    for name, member in schema.get("properties", {}).items():
        inner = fields(resolved(member), f"{path}{name}.") or fields(member.get("items", {}), f"{path}{name}[].")
        found |= inner or {path + name: resolved(member)}
    return found


def named_in(section: str, function: str) -> set[str]:
    """The fields that a section's source passes to site_allow or site_forbid."""
    source = re.sub(r'"\n\s*"', "", read(f"cli/apply/{section}.c"))  # joins a literal that has several lines
    lists = re.findall(rf'{function}\(\s*entry->fields,\s*"([^"]*)"\)', source)
    return {name for names in lists for name in names.split(", ")}


@pytest.mark.parametrize(("heading", "text"), [
    ("Top level", "unknown: 1"),
    ("Cameras", "cameras: {a: {unknown: 1}}"),
    ("MQTT", "mqtt: {a: {unknown: 1}}"),
    ("Backups", "backups: {a: {unknown: 1}}"),
])
def test_fields_that_the_cli_offers(heading: str, text: str, tmp_path: Path) -> None:
    (tmp_path / "site.yaml").write_text(text)
    done = subprocess.run([BUILD / "sluice", "run", tmp_path / "site.yaml", "--check-config"], capture_output=True,
                          text=True, timeout=30, check=False)
    (offered,) = re.findall(r'unknown field "unknown"; expected one of (.*)', done.stderr)
    assert set(documented(heading)) == set(offered.split(", "))


@pytest.mark.parametrize("section", ["objects", "expectations"])
def test_fields_that_apply_allows(section: str) -> None:
    assert set(documented(section.title())) == named_in(section, "site_allow")


@pytest.mark.parametrize(("heading", "section", "schema", "added", "for_restores"), [
    ("Quotas", "quotas", "QuotaLimits", set(), set()),
    ("Pools", "pools", "Policy", set(), set()),
    ("Lambdas", "lambdas", "Manifest", {"file", "environment", "sign"}, {"conventions"}),
    ("Lambda options", "lambdas", "LambdaOptions", set(), set()),
    ("Graphs", "graphs", "Graph", set(), {"identities", "backfilled"}),
    ("Alerts", "alerts", "Rule", set(), set()),
    ("Mirrors", "mirrors", "MirrorDefinition", set(), set()),
])
def test_fields_that_the_store_takes(heading: str, section: str, schema: str, added: set[str],
                                     for_restores: set[str]) -> None:
    table, members = documented(heading), fields(SCHEMAS[schema])
    assert set(table) == (set(members) | added) - named_in(section, "site_forbid") - for_restores
    for name in table.keys() & members.keys():
        kind, default, _ = table[name]
        member = members[name]
        assert (kind == "switch") == (member.get("type") == "boolean"), name
        if "enum" in member:
            assert set(re.findall("`(.*?)`", kind)) == set(member["enum"]) - {""}, name
        if "default" in member and name != "enabled":  # its default depends on the file's graphs
            assert default.strip("`").lower() == str(member["default"]).lower(), name
