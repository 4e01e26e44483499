"""Compiles the modules of a wheel into a second wheel that holds only their bytecode. Runs on the nodes' Python version.

usage: WHEEL OUTPUT

A bundle's files are read-only, so without this every process would compile every module that it imports.
"""

import importlib.util
import marshal
import sys
import warnings
import zipfile
from typing import cast

CHECKED_HASH = (0b11).to_bytes(4, "little")  # PEP 552: the interpreter ignores bytecode whose source differs


def bytecode(source: bytes, name: str) -> bytes | None:
    try:
        code = compile(source, name, "exec", dont_inherit=True, optimize=0)
    except (SyntaxError, ValueError, RecursionError):  # templates, and code for other versions
        return None
    source_hash = cast(bytes, importlib.util.source_hash(source))  # older type stubs say int
    return importlib.util.MAGIC_NUMBER + CHECKED_HASH + source_hash + marshal.dumps(code)


def main() -> None:
    warnings.simplefilter("ignore")
    with zipfile.ZipFile(sys.argv[1]) as wheel, zipfile.ZipFile(sys.argv[2], "w") as output:
        for name in sorted(set(wheel.namelist())):
            if name.endswith(".py") and "/tests/" not in name and (compiled := bytecode(wheel.read(name), name)):
                output.writestr(zipfile.ZipInfo(importlib.util.cache_from_source(name)), compiled, zipfile.ZIP_DEFLATED)


if __name__ == "__main__":
    main()
