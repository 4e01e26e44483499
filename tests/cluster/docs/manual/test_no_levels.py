"""Users know releases. Only the page on upgrades names cluster levels."""

import re

import pytest
from pages import read, source_files
from test_markdown import PROGRAMS, help_text, subcommands

GAP = r"[\s*#/]+"  # a comment can continue on the next line
LEVEL = re.compile(rf"(?i)(?<![\w/-])levels?{GAP}\d+\b|\b(?:needs?|below|from){GAP}(?:a{GAP}\w+{GAP})?cluster{GAP}level")
FILES = r"^(README\.md|openapi\.yaml)$|^(api|deploy|docs|examples|python)/.*\.(md|h|hpp|proto|py|yaml|yml|txt)$"
EXEMPT = ("docs/design/", "docs/operations/upgrades.md")


def help_texts(*command):
    yield " ".join(command), help_text(*command)
    if len(command) == 1 or help_text(*command) != help_text(*command[:-1]):
        for each in subcommands(*command):
            yield from help_texts(*command, each)


def test_no_page_names_a_level():
    paths = [path for path in source_files(FILES) if not path.startswith(EXEMPT)]
    assert len(paths) > 100
    assert [(path, found) for path in paths for found in LEVEL.findall(read(path))] == []


def test_no_help_names_a_level():
    assert [(name, found) for program in PROGRAMS for name, text in help_texts(program) for found in LEVEL.findall(text)] == []


@pytest.mark.parametrize(("text", "names"), [("It needs cluster level 7.", True), ("Below level\n * 5, it waits", True), ("from levels 3 to 5", True),
                                             ("It needs a higher cluster level", True), ("at most 32 levels", False), ("--log-level 3", False), ("`level-5`", False)])
def test_a_level_is_recognized(text, names):
    assert bool(LEVEL.search(text)) == names
