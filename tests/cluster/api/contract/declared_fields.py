"""Finds the fields of a response that its schema does not declare.

The schemas allow such fields, so that a generated client accepts the responses of later releases. An object whose
names are data must therefore say so with `additionalProperties`.
"""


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
