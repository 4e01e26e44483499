"""abidiff finds no change since a release that could break its compiled programs. client/abi/README.md has the rules."""

import re
import shutil
import subprocess

import pytest
from harness import ROOT
from mixed import RELEASES

each_release = pytest.mark.parametrize("release", [commit for commit, (level, _) in RELEASES.items() if level >= 6], indirect=True)
# Only the library allocates these, and never in arrays.
RESPONSES = {"sluice_answer", "sluice_watch_event"}


def abidiff(*arguments):
    """The report, which is empty if nothing was changed or removed."""
    if shutil.which("abidiff") is None:
        pytest.skip("abidiff is not installed")
    done = subprocess.run(["abidiff", "--no-default-suppression", "--no-added-syms", "--no-show-locs", *arguments], capture_output=True, text=True, check=False)
    assert done.returncode in (0, 4, 12), done.stderr
    return done.stdout if done.returncode else ""


def probe(tree, output):
    """Builds a library with a pointer to each public type and function, and returns the preprocessed headers.

    The real libraries may lack debug information, and theirs also describes private types."""
    includes = "".join(f'#include "{header}"\n' for header in sorted(tree.glob("api/*.h")) if "lambda" not in header.name)
    text = subprocess.check_output(["cc", f"-I{tree}", "-E", "-P", "-"], input=includes, text=True)
    types = [f"{kind} {name} *type_{name};" for kind, name in re.findall(r"\b(struct|enum) (sluice_\w+) \{", text)]
    # A function that takes a type of the wire protocol is internal, and no release has exported it.
    calls = [f"__typeof__({name}) *call_{name};" for name in re.findall(r"\b(sluice_\w+)\((?![^;{]*struct wire_)", text)]
    subprocess.run(["cc", "-g", "-shared", "-xc", "-", "-o", output], input="\n".join([text, *types, *calls]), text=True, check=True)
    return text


def breaks(old, new, folder):
    """The lines of abidiff's report that the rules do not allow."""
    growing = RESPONSES | set(re.findall(r"struct (\w+) \{\s*(?:size_t|uint32_t) size;", probe(old, folder / "old.so")))
    probe(new, folder / "new.so")
    found, struct, old_bits = [], None, None
    for line in abidiff("--leaf-changes-only", folder / "old.so", folder / "new.so").splitlines():
        if match := re.fullmatch(r"'struct (\w+)' changed:", line):
            struct, old_bits = match[1], None
        elif match := re.match(r"  type size changed from (\d+)", line):
            old_bits = int(match[1])
        elif match := re.fullmatch(r"    '.* (\w+)[\[\d\]]*', at offset (\d+) \(in bits\)", line):
            appended = struct in growing and old_bits is not None and int(match[2]) >= old_bits
            if not appended:
                found.append(f"{struct}: {line}")
        elif not re.fullmatch(r"|.* summary: .*|  type size hasn't changed|  \d+ data member insertions?:", line):
            found.append(line)
    return found


def symbols(library):
    """The versions to which the linker binds a new program."""
    return set(re.findall(r"(\w+)@@(\S+)", subprocess.check_output(["nm", "-D", "--defined-only", library], text=True)))


@each_release
def test_every_released_symbol_is_still_exported(released_library, library):
    assert symbols(released_library) and symbols(released_library) - symbols(library) == set()


@each_release
def test_the_public_types_and_functions_are_compatible(release, tmp_path):
    assert breaks(release.build.parent, ROOT, tmp_path) == []


@pytest.mark.deep
@pytest.mark.parametrize(("before", "after", "named"), [
    ("size_t start_after_size;", "size_t start_after_size; size_t more;", "more"),
    ("bool descending;", "bool descending, more;", "more"),
    ("bool skip;", "bool skip, in_padding;", "in_padding"),
    ("bool trust_verbs_network;", "bool trust_verbs_network, in_padding;", "in_padding"),
    ("SLUICE_PATCH = 3", "SLUICE_PATCH = 9", "SLUICE_PATCH"),
    ("client, uint32_t pool);", "client, uint32_t pool, int more);", "sluice_pool_after"),
    ("client, uint32_t pool);", "client, uint64_t pool);", "sluice_pool_after"),
])
def test_the_comparison_notices_a_break(tmp_path, before, after, named):
    shutil.copytree(ROOT / "api", tmp_path / "api")
    (tmp_path / "api/sluice.h").write_text((ROOT / "api/sluice.h").read_text().replace(before, after))
    assert named in "\n".join(breaks(ROOT, tmp_path, tmp_path))
