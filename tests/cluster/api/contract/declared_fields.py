"""Finds the fields of a response that its schema does not declare.

The schemas allow such fields, so that a generated client accepts the responses of later releases. An object whose
names are data must therefore say so with `additionalProperties`.
"""

import json

import jsonschema


def parts_of(schema, document):
    """The schema, and all that it includes or offers as alternatives."""
    yield schema
    if "$ref" in schema:
        target = document
        for name in schema["$ref"].split("/")[1:]:
            target = target[name.replace("~1", "/")]
        yield from parts_of(target, document)
    for keyword in "allOf", "anyOf", "oneOf":
        for part in schema.get(keyword, ()):
            yield from parts_of(part, document)


def undeclared(value, schemas, document, path=""):
    """The paths of the fields that none of `schemas` declares."""
    if True in schemas:
        return
    parts = [part for schema in schemas for part in parts_of(schema, document)]
    if isinstance(value, list):
        for item in value:
            yield from undeclared(item, [part["items"] for part in parts if "items" in part], document, f"{path}[]")
    elif isinstance(value, dict):
        others = [part["additionalProperties"] for part in parts if part.get("additionalProperties", False) is not False]
        for name, member in value.items():
            if declared := [part["properties"][name] for part in parts if name in part.get("properties", ())] or others:
                yield from undeclared(member, declared, document, f"{path}.{name}")
            else:
                yield f"{path}.{name}"


def values_of(kind, media, body):
    """The name, text and schema of each value in a body. A stream may be cut off anywhere."""
    if kind == "text/event-stream":
        for block in body.split(b"\n\n")[:-1]:
            fields = dict(line.partition(": ")[::2] for line in block.decode().split("\n"))
            if "data" in fields:
                yield f"the event {fields.get('event')}", fields["data"], media.get("x-events", {}).get(fields.get("event"))
    elif kind == "application/x-ndjson":
        for line in body.split(b"\n")[:-1]:
            yield "a line", line, media.get("x-line")
    elif kind.endswith("json") and media.get("schema"):
        yield "the body", body, media["schema"]


def mismatches(kind, media, body, document):
    """How a body differs from `media`, the document's entry for its content type."""
    for name, text, schema in values_of(kind, media, body):
        if schema is None:
            yield f"{name} has no schema"
            continue
        value = text if kind == "text/event-stream" and schema.get("type") == "string" else json.loads(text)
        try:
            jsonschema.validate(value, {**schema, "components": document["components"]})
        except jsonschema.ValidationError as error:
            yield f"{name} does not fit its schema: {error.message[:200]} at {list(error.absolute_path)}"
        for field in undeclared(value, [schema], document):
            yield f"{name} has the undeclared field {field}"
