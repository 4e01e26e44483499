"""Puts the wheels that a bundle requires into a folder. `sluice lambda put` embeds this script and runs it with python3.

usage: FOLDER OUTPUT PLATFORM COMPILER
PLATFORM is JSON, as in sluice.json, and has "python". COMPILER is the text of bundle_bytecode.py.
Exits with 3 if the bundle's pyproject.toml declares no dependencies.
"""

from __future__ import annotations

import codecs
import contextlib
import hashlib
import json
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from typing import NoReturn

NO_REQUIREMENTS = 3
REFRESH_VARIABLE = "SLUICE_RESOLVE"
PROBE = "import importlib.util, sys; print('%d.%d' % sys.version_info[:2], importlib.util.find_spec('pip') is not None)"
CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")).absolute() / "sluice"
LEGACY_TAGS = {17: "manylinux2014", 12: "manylinux2010", 5: "manylinux1"}


def say(message: str) -> None:
    print(f"sluice lambda put: {message}", file=sys.stderr, flush=True)


def fail(message: str) -> NoReturn:
    say(message)
    sys.exit(1)


def project_dependencies(path: pathlib.Path) -> list[str] | None:
    try:
        import tomllib
    except ImportError:
        fail("reading pyproject.toml needs python3 3.11 or later; use requirements.txt instead")
    try:
        document = tomllib.loads(path.read_text(encoding="utf-8-sig"))
    except (OSError, ValueError) as error:
        fail(f"pyproject.toml cannot be read: {error}")
    project, tools = document.get("project", {}), document.get("tool", {})
    if not isinstance(project, dict) or not isinstance(tools, dict):
        fail("pyproject.toml: project and tool must be tables")
    dependencies = project.get("dependencies")
    if dependencies is None and ("dependencies" in document or "dependencies" in project.get("dynamic", [])
                                 or "dependencies" in tools.get("poetry", {})):
        fail("pyproject.toml has its dependencies elsewhere than under [project]; export them to requirements.txt")
    if dependencies is not None and not (isinstance(dependencies, list) and all(isinstance(each, str) for each in dependencies)):
        fail("pyproject.toml: dependencies must be a list of strings")
    if dependencies and "sources" in tools.get("uv", {}):
        fail("pip would ignore [tool.uv.sources] in pyproject.toml; export the dependencies to requirements.txt")
    return dependencies


def requirement_arguments(folder: pathlib.Path) -> list[str]:
    if (folder / "requirements.txt").exists():
        return ["--requirement", "requirements.txt"]
    dependencies = project_dependencies(folder / "pyproject.toml")
    if dependencies is None:
        sys.exit(NO_REQUIREMENTS)
    for lock in "uv.lock", "poetry.lock", "pdm.lock", "pylock.toml":
        if (folder / lock).exists():
            say(f"{lock} is ignored; export it to requirements.txt to use its versions")
    return ["--", *dependencies] if dependencies else []


def find_python(version: str) -> str:
    """pip evaluates markers such as python_version for the interpreter that runs it, whatever it downloads for."""
    for candidate in dict.fromkeys([sys.executable, shutil.which(f"python{version}"), f"/usr/bin/python{version}"]):
        if candidate and os.access(candidate, os.X_OK):
            probe = subprocess.run([candidate, "-c", PROBE], cwd="/", capture_output=True, text=True, check=False)
            if probe.stdout.split() == [version, "True"]:
                return os.path.abspath(candidate)
    fail(f"resolving requirements needs Python {version} with pip, as python3 or python{version} in PATH")


def version_number(version: str) -> int:
    return int(version.split(".")[1])


def pip_command(target: dict[str, str]) -> list[str]:
    """The pip command, without its output folder. A wheel that is built here runs only on nodes like this machine."""
    own_glibc = version_number(os.confstr("CS_GNU_LIBC_VERSION") or "2.0")
    machine = target.get("machine", platform.machine())
    glibc = version_number(target["glibc"]) if "glibc" in target else own_glibc
    if machine == platform.machine() and glibc >= own_glibc:
        return ["wheel", "--wheel-dir"]
    tags = [tag for minor in range(glibc, 4, -1) for tag in (f"manylinux_2_{minor}", LEGACY_TAGS.get(minor)) if tag]
    tags.append("linux")  # NVIDIA's wheels for Jetsons, and any wheel that was built on a node
    return ["download", "--only-binary=:all:", *(f"--platform={tag}_{machine}" for tag in tags), "--dest"]


def file_hash(path: pathlib.Path) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        for block in iter(lambda: file.read(1 << 20), b""):
            digest.update(block)
    return digest.hexdigest()


def cache_file(source: pathlib.Path, cached: pathlib.Path) -> None:
    cached.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, cached.with_suffix(f".{os.getpid()}")).replace(cached)


def add_bytecode(wheel: pathlib.Path, python: str, version: str, compiler: str) -> None:
    """Puts the wheel's bytecode beside it, from the user's cache if possible."""
    name, release = wheel.name.split("-")[:2]
    tag = "cp" + version.replace(".", "")
    output = wheel.with_name(f"{name}__bytecode-{release}-{tag}-none-any.whl")
    cached = CACHE / "bytecode" / f"{file_hash(wheel)}.{tag}.whl"
    with contextlib.suppress(OSError):
        shutil.copyfile(cached, output)
        return
    if subprocess.run([python, "-I", "-c", compiler, wheel, output], check=False).returncode != 0:
        fail(f"{wheel.name} cannot be compiled; nothing was uploaded")
    with contextlib.suppress(OSError):
        cache_file(output, cached)


class UncacheableError(Exception):
    """A requirement can change while its text stays the same: a source folder, a branch, or a remote list."""


def read_lines(path: pathlib.Path) -> list[str]:
    data = path.read_bytes()
    text = data.decode("utf-16" if data[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE) else "utf-8-sig", "replace")
    return os.path.expandvars(re.sub(r"\\\r?\n", "", re.sub(r"(?m)(^|\s)#.*", "", text))).splitlines()


def inputs(lines: list[str], folder: pathlib.Path, base: pathlib.Path) -> Iterator[str]:
    """The lines of a requirements file in `base`, and the contents of the files that they name. pip runs in `folder`."""
    for line in filter(None, map(str.strip, lines)):
        yield line
        requirement = line.partition(";")[0].partition(" --hash")[0].strip()
        if included := re.fullmatch(r"(?:-[rc]|--requirement|--constraint)[ =]*(.+)", line):
            yield from inputs(read_lines(base / included[1]), folder, (base / included[1]).parent)
        elif re.match(r"(-[if]|--(extra-)?index-url|--find-links)[ =]*https?:", line) or re.search(r"https?:\S+\.whl(#|$)", requirement):
            continue
        elif links := re.fullmatch(r"(?:-f|--find-links)[ =]*(.+)", line):
            yield from (f"{each.name} {file_hash(each)}" for each in sorted((base / links[1]).iterdir()) if each.is_file())
        elif requirement.endswith(".whl"):
            yield file_hash(folder / requirement)
        elif re.search(r"^(\.|-e|--editable)|/|@|\.(whl|zip|tar|tgz)\b", requirement):
            raise UncacheableError


def resolution_record(folder: pathlib.Path, command: list[str], requirements: list[str]) -> pathlib.Path | None:
    """The cache's file for the result of this pip command, or None if the result must not be reused."""
    lines = requirements[1:] if requirements[0] == "--" else [" ".join(requirements)]
    lines += ["--find-links wheels"] if (folder / "wheels").is_dir() else []
    for option, variable in ("-f", "PIP_FIND_LINKS"), ("-c", "PIP_CONSTRAINT"):
        lines += [f"{option} {each}" for each in os.environ.get(variable, "").split()]
    variables = sorted(each for each in os.environ.items() if each[0].startswith("PIP_"))
    settings = ["/etc/pip.conf", "~/.pip/pip.conf", f"{os.environ.get('XDG_CONFIG_HOME') or '~/.config'}/pip/pip.conf",
                f"{sys.prefix}/pip.conf", os.environ.get("PIP_CONFIG_FILE", "")]
    try:
        files = [file_hash(path) for each in settings if (path := pathlib.Path(os.path.expanduser(each))).is_file()]
        key = [command, platform.machine(), platform.libc_ver(), variables, files, *inputs(lines, folder, folder)]
    except (UncacheableError, OSError, ValueError, RecursionError):  # pip reports what is wrong with the files
        return None
    return CACHE / "resolved" / hashlib.sha256(json.dumps(key).encode()).hexdigest()


def reuse(record: pathlib.Path, output: pathlib.Path) -> bool:
    """Links the recorded wheels into `output`, if the cache has all of them intact."""
    try:
        wheels = {name: CACHE / "wheels" / digest for name, digest in json.loads(record.read_bytes()).items()}
        if any(file_hash(each) != each.name for each in wheels.values()):
            return False
    except (OSError, ValueError):
        return False
    for name, cached in wheels.items():
        (output / name).symlink_to(cached)
    return True


def remember(record: pathlib.Path, output: pathlib.Path) -> None:
    with contextlib.suppress(OSError):
        digests = {wheel.name: file_hash(wheel) for wheel in output.glob("*.whl")}
        for name, digest in digests.items():
            cache_file(output / name, CACHE / "wheels" / digest)
        (output / "record").write_text(json.dumps(digests))
        cache_file(output / "record", record)


def main() -> None:
    folder, output, target = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).absolute(), json.loads(sys.argv[3])
    requirements = requirement_arguments(folder)
    if not requirements:
        return
    options = ["--quiet", "--disable-pip-version-check", "--no-input"]
    if (folder / "wheels").is_dir():
        options += ["--find-links", "wheels"]
    # `-m pip` would put the bundle's own modules first on pip's path.
    start = "import sys; sys.path[:] = filter(None, sys.path); import runpy; runpy.run_module('pip', run_name='__main__')"
    python = find_python(target["python"])
    command = [python, "-c", start, *pip_command(target)]
    record = resolution_record(folder, [target["python"], *pip_command(target)], requirements)
    if record and os.environ.get(REFRESH_VARIABLE) != "1" and reuse(record, output):
        say(f"the requirements are unchanged, so their wheels are reused; {REFRESH_VARIABLE}=1 looks for newer ones")
    else:
        say("resolving the requirements with pip")
        if subprocess.run([*command, output, *options, *requirements], cwd=folder, stdout=sys.stderr, check=False).returncode != 0:
            fail("pip could not provide the requirements; nothing was uploaded")
        if record:
            remember(record, output)
    for wheel in sorted(output.glob("*.whl")):
        add_bytecode(wheel, python, target["python"], sys.argv[4])


if __name__ == "__main__":
    main()
