"""openapi.yaml and the proto file say what the table of operations says."""

import re

import pytest
import yaml
from grpc_stubs import pb
from harness import ROOT
from transports import TABLE, method_of

OPENAPI = yaml.load((ROOT / "openapi.yaml").read_text(), yaml.CSafeLoader)
REST_ONLY = {"getColumns", "getDetections", "getHealth", "getReadiness", "getMetrics", "getInterface", "getConsole", "getConsoleFile", "callMirrorTarget", "callMirrorSource",
             "influxWrite", "influxWriteV2", "influxPing", "influxHealth", "prometheusRead"}
HEADERS_WITHOUT_FIELDS = {"Sluice-Timeout", "Sluice-Processing-Timeout", "Sluice-After", "traceparent", "Content-Digest", "Content-MD5"}
FIELDS_OF_HEADERS = {"If-Match": {"if_version", "if_epoch", "if_present"}, "If-None-Match": {"if_absent"}, "Range": {"offset", "length"},
                     "Idempotency-Key": {"idempotency_key"}, "Sluice-Object-Time": {"object_time_ns"}, "Sluice-Labels": {"labels"}}
# REST has these in Content-Type, Content-Encoding, Sluice-After and the ETag of `since`.
MEDIA = {"content_type", "content_encoding"}
FURTHER_FIELDS = {"putObject": MEDIA, "triggerEvent": MEDIA, "call": MEDIA, "patchObject": {"codec"}, "getObject": {"after_ns", "since_epoch"}}
JSON_TYPES = {"flag": "boolean", "number": "integer", "fraction": "number", "texts": "array", "numbers": "array"}


def resolve(node):
    while "$ref" in node:
        path, node = node["$ref"].split("/")[1:], OPENAPI
        for part in path:
            node = node[part]
    return node


def documented():
    """HEAD is GET without a body, and has no row of its own."""
    return {
        operation["operationId"]: (method.upper(), path, item.get("parameters", []), operation)
        for path, item in OPENAPI["paths"].items()
        for method, operation in item.items()
        if method not in ("parameters", "head")
    }


def test_openapi_has_the_same_operations():
    assert {name: found[:2] for name, found in documented().items()} == {
        name: (row["method"], row["path"]) for name, row in TABLE.items()
    }


def documented_parameters(name, with_members):
    _, _, shared, operation = documented()[name]
    found = {
        each["name"]: (each["in"], each.get("required", False), resolve(each["schema"]))
        for each in map(resolve, shared + operation.get("parameters", []))
        if each["in"] in ("path", "query") and each["name"] != "ticket"  # a credential, like the Authorization header
    }
    if with_members:
        body = resolve(resolve(operation["requestBody"])["content"]["application/json"]["schema"])
        for member, schema in body["properties"].items():
            found[member] = ("member", member in body.get("required", ()), resolve(schema))
    return found


@pytest.mark.parametrize("name", TABLE)
def test_openapi_has_the_same_parameters_and_limits(name):
    row, operation = TABLE[name], documented()[name][3]
    parameters = [each for each in row["parameters"] if each["place"] != "body"]
    found = documented_parameters(name, any(each["place"] == "member" for each in parameters))
    assert {each["name"]: (each["place"], each["required"]) for each in parameters} == {
        member: facts[:2] for member, facts in found.items()
    }
    for parameter in parameters:
        schema = found[parameter["name"]][2]
        if parameter["type"] in JSON_TYPES:
            assert schema["type"] == JSON_TYPES[parameter["type"]], parameter
        if parameter["type"] == "number":
            limits = schema["minimum"], schema.get("maximum", 2**63 - 1)
            assert limits == (parameter["low"], parameter["high"]), parameter
        if parameter["type"] == "choice":
            aliases = ["commit", "event"] if parameter["name"] == "clock" else []
            assert schema["enum"] == parameter["choices"] + aliases, parameter
    assert ("requestBody" in operation) == any(each["place"] in ("member", "body") for each in row["parameters"])
    assert (operation.get("security") == []) == (row["scope"] == "public")
    if row["has_handler"]:
        assert [status for status in operation["responses"] if status[0] == "2"] == ["201" if row["creates"] else "200"]


def test_grpc_has_the_same_operations():
    methods = {f"/{service.full_name}/{method.name}" for service in pb.DESCRIPTOR.services_by_name.values() for method in service.methods}
    assert sorted(methods) == sorted(["/sluice.v1.Store/Copy", *(row["rpc"] for name, row in TABLE.items() if name not in REST_ONLY)])  # Copy is a putObject


@pytest.mark.parametrize("name", [name for name in TABLE if name not in REST_ONLY])
def test_grpc_has_the_same_parameters(name):
    row = TABLE[name]
    fields = set(method_of(row).input_type.fields_by_name)
    wanted = {parameter["field"] for parameter in row["parameters"]} - {""}
    # The request of a data operation also has fields for what REST sends in headers.
    assert wanted == fields if row["has_handler"] else wanted <= fields


def listed_differences():
    """What the API reference says that only REST has, and that only gRPC has, by method."""
    section = (ROOT / "docs/reference/api.md").read_text().split("### Differences from REST")[1].split("\n## ")[0]
    rows = [[re.findall("`(.+?)`", cell) for cell in line.split("|")[1:4]] for line in section.splitlines() if line.startswith("| `")]
    listed = {method: (set(), set()) for (method,), _, _ in rows}
    for (method,), rest, rpc in rows:
        listed[method][0].update(rest)
        listed[method][1].update(rpc)
    return listed


def differences(name):
    row, (_, _, shared, operation) = TABLE[name], documented()[name]
    counterparts = {each["name"]: {each["field"]} for each in row["parameters"]}
    for each in map(resolve, shared + operation.get("parameters", [])):
        if each["in"] == "header" and each["name"] not in HEADERS_WITHOUT_FIELDS:
            counterparts[each["name"]] = FIELDS_OF_HEADERS.get(each["name"], set())
    fields = set(method_of(row).input_type.fields_by_name)
    only_rest = {parameter for parameter, wanted in counterparts.items() if not wanted & fields}
    return only_rest, fields.difference(*counterparts.values(), FURTHER_FIELDS.get(name, ()))


def test_the_reference_lists_every_difference_between_rest_and_grpc():
    found = {row["rpc"].removeprefix("/sluice.v1."): differences(name) for name, row in TABLE.items() if name not in REST_ONLY}
    assert {method: each for method, each in found.items() if any(each)} == listed_differences()
