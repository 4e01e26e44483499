"""What the tests of bundles share: folders, archives and wheels that they build, and a lambda that evaluates requests."""

import io
import itertools
import json
import zipfile

from lambda_kit import value
from lambda_upload import lambda_status as status

# Evaluates what is put below the configured prefix, and writes the result below out/.
MAIN = """
import importlib, pathlib
from sluice_lambda import config, on_prefix

HERE = pathlib.Path(__file__).resolve().parent
load = importlib.import_module

@on_prefix(config()["watch"])
def evaluate(event, context):
    try:
        result = eval(bytes(event.value))
    except Exception as error:
        result = type(error).__name__
    context.put("out/" + event.key, str(result))
"""
requests = itertools.count()


def encoded(content):
    return content if isinstance(content, bytes) else (content if isinstance(content, str) else json.dumps(content)).encode()


def lambda_files(name, **manifest):
    return {"main.py": MAIN, "sluice.json": {"config": {"watch": f"{name}/"}, **manifest}}


def folder(path, files):
    for name, content in files.items():
        (path / name).parent.mkdir(parents=True, exist_ok=True)
        (path / name).write_bytes(encoded(content))
    return path


def archive(files, compression=zipfile.ZIP_DEFLATED):
    """`files` is a dictionary or a list of pairs, whose names may be ZipInfo."""
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as packed:
        for name, content in files.items() if isinstance(files, dict) else files:
            packed.writestr(zipfile.ZipInfo(name) if isinstance(name, str) else name, encoded(content), compression)
    return out.getvalue()


def wheel(name, version, files=None, requires=(), tag="py3-none-any"):
    """As files of a bundle."""
    info = f"{name}-{version}.dist-info"
    metadata = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n" + "".join(f"Requires-Dist: {each}\n" for each in requires)
    return {f"wheels/{name}-{version}-{tag}.whl": archive({
        f"{name}/__init__.py": f"VERSION = {version!r}\n", **(files or {}), f"{info}/METADATA": metadata, f"{info}/RECORD": "",
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n"}, zipfile.ZIP_STORED)}


def works(cluster, *arguments):
    return cluster.cli(*arguments)


def refused(cluster, *arguments):
    done = cluster.cli(*arguments, status=None)
    assert done.returncode in (1, 2), (done.returncode, done.stdout, done.stderr)
    return done.stderr


def ask(cluster, name, expression=""):
    """What the lambda makes of an event, once its newest version is in service."""
    cluster.wait_for(lambda: status(cluster, name)["state"] == "active", 60, f"{name} is not active")
    key = f"{name}/{next(requests)}"
    assert cluster.http().put(key, expression.encode()).status == 201
    return value(cluster, f"out/{key}").decode()


def post(cluster, name, body):
    return cluster.http(60).call("POST", f"/v1/lambdas?name={name}", body, Content_Type="application/zip", Sluice_Timeout="50s")


def stored_wheels(cluster):
    """The versions of the chunks, by key."""
    listed = cluster.http().call("GET", "/v1/objects?prefix=_sluice/wheels/").json["objects"]
    return {each["key"]: each["version"] for each in listed if not each["key"].endswith("/claim")}


def unpacked(cluster, kind, node=1):
    return sorted((cluster.directory / f"node{node}/lambdas/bundles").glob(f"{kind}.*"))
