"""Every Markdown file is readable in a terminal and names only things that exist."""

import functools
import os
import re
import subprocess

import pytest
from harness import BUILD
from pages import ROOT, anchors, blocks, prose, read, source_files

PAGES = source_files(r"\.md$")
COLUMNS = 120
PROGRAMS = ("sluice", "sluiced", "sluice-gateway", "fabric-perf")
FOLDERS = ("api", "cli", "client", "core", "deploy", "docs", "gateway", "lambdas", "node", "packaging", "protocol",
           "python", "scripts", "tests")
OPTION = r"(?<![\w-])--[a-z][a-z0-9-]*"


def links(page):
    """(file, anchor) of each link within the repository."""
    text = re.sub(r"`[^`]*`", "", prose(read(page)))
    for target in re.findall(r"\]\(([^)\s]+)\)", text):
        if "://" not in target:
            path, _, anchor = target.partition("#")
            yield os.path.normpath(os.path.join(os.path.dirname(page), path)) if path else page, anchor


def code_spans(text):
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", prose(text))]


def commands(text):
    """The words of each simple command in code spans and shell-like blocks, without quoted text or comments."""
    lines = code_spans(text)
    for _, language, body in blocks(text):
        if language in ("", "sh", "text", "console", "bash"):
            lines += body.replace("\\\n", " ").splitlines()
    for line in lines:
        bare = re.sub(r"""'[^']*'|"[^"$]*"|\s#.*""", " _ ", line)
        for part in re.split(r"\||&&|;|\$\(|\)", bare):
            words = part.split()
            while words and (words[0] in ("$", "sudo", "do", "until") or re.match(r"\w+=", words[0])):
                words.pop(0)
            if words:
                yield words


@functools.cache
def help_text(*command):
    done = subprocess.run([BUILD / command[0], *command[1:], "--help"], capture_output=True, text=True, timeout=30,
                          check=False, env={**os.environ, "ARGP_HELP_FMT": "rmargin=9999"})
    assert done.returncode == 0, f"{' '.join(command)} --help: {done.stderr}"
    return done.stdout


def options(*command):
    return set(re.findall(OPTION, " ".join(re.findall(r"(?m)^ +(?:-\S, )?((?:--\S+, )*--\S+)", help_text(*command)))))


def subcommands(*command):
    text = help_text(*command)
    if re.match(r"Usage: .* COMMAND", text):
        return re.findall(r"(?m)^  ([a-z]+)  ", text)
    listed = re.search(r"or: .*\] ([a-z]+(?:\|[a-z]+)+)", text)
    return listed.group(1).split("|") if listed else []


def command_errors(words):
    command, rest = words[:1], words[1:]
    while rest and (known := subcommands(*command)) and re.fullmatch("[a-z]+", rest[0]):
        if rest[0] not in known:
            return [f"{' '.join(command)} has no command {rest[0]}"]
        command.append(rest.pop(0))
    unknown = set(re.findall(OPTION, " ".join(rest))) - options(*command) - {"--help", "--version"}
    return [f"{' '.join(command)} has no option {option}" for option in sorted(unknown)]


@functools.cache
def make_targets():
    rules = "\n".join(read(path) for path in source_files(r"(^|/)Makefile[^/]*$|\.mk$"))
    return {name for names in re.findall(r"(?m)^([a-z][a-z0-9 -]*):(?!=)", rules) for name in names.split()}


def make_errors(words):
    goals = [word for word in words[1:] if re.fullmatch("[a-z][a-z0-9-]*", word)] if "-C" not in words else []
    return [f"make has no target {goal}" for goal in goals if goal not in make_targets()]


def errors_in(text):
    found = []
    for words in commands(text):
        if words[0].removeprefix("build/") in PROGRAMS:
            found += command_errors([words[0].removeprefix("build/"), *words[1:]])
        elif words[0] == "make":
            found += make_errors(words)
        elif re.fullmatch(rf"({'|'.join(FOLDERS)})/[a-z0-9_./*-]*", words[0]) and not any(ROOT.glob(words[0])):
            found.append(f"there is no file {words[0]}")
    return found


@pytest.mark.parametrize("page", PAGES)
def test_page(page):
    text = read(page)
    errors = [f"line {number} has {len(line)} columns; the limit is {COLUMNS}"
              for number, line in enumerate(text.splitlines(), 1) if len(line) > COLUMNS]
    for path, anchor in links(page):
        if not (ROOT / path).exists():
            errors.append(f"broken link to {path}")
        elif anchor and path.endswith(".md") and anchor not in anchors(read(path)):
            errors.append(f"{path} has no heading #{anchor}")
    errors += errors_in(text)
    assert not errors, "\n".join(errors)


@pytest.mark.parametrize(("text", "error"), [
    ("`sluice lambda frobnicate`", "sluice lambda has no command frobnicate"),
    ("```sh\necho 1 | sluice put a \\\n  --colour red\n```", "sluice put has no option --colour"),
    ("`sluice cluster remove 2 --with 3`", "sluice cluster remove has no option --with"),
    ("`sluiced --leases off`", "sluiced has no option --leases"),
    ("```text\nmake coffee V=1   # a comment\n```", "make has no target coffee"),
    ("`node/missing.c`", "there is no file node/missing.c"),
])
def test_mistakes_are_found(text, error):
    assert errors_in(text) == [error]


def test_every_page_of_the_manual_is_linked():
    reached, pending = set(), ["README.md"]
    while pending:
        page = pending.pop()
        reached.add(page)
        pending += [path for path, _ in links(page) if path in PAGES and path not in reached]
    assert [page for page in PAGES if page.startswith("docs/") and page not in reached] == []


def test_the_configuration_page_lists_exactly_the_options_of_the_servers():
    text = read("docs/reference/configuration.md")
    for heading, program in (("Node", "sluiced"), ("Gateway", "sluice-gateway")):
        section = re.search(rf"(?ms)^## {heading}$(.*?)^## ", text).group(1)
        rows = set(re.findall(OPTION, " ".join(re.findall(r"(?m)^\| (`--[^|]*)", section))))
        assert rows == options(program) - {"--help", "--usage", "--version", "--config", "--check-config"}
