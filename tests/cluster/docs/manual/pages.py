"""Reads the repository's Markdown files: their prose, fenced blocks and heading anchors."""

import collections
import re
import subprocess

from folders import ROOT

FENCE = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```$")


def source_files(pattern):
    """The repository's files whose paths match a regular expression, relative to the root."""
    listed = subprocess.run([ROOT / "scripts" / "files", pattern], capture_output=True, text=True, check=True)
    return sorted(path for path in listed.stdout.splitlines() if not path.startswith("."))


def read(page):
    return (ROOT / page).read_text(encoding="utf-8")


def blocks(text):
    """(first line number, language, body) of each fenced block."""
    return [(text.count("\n", 0, m.start()) + 2, m.group(1), m.group(2)) for m in FENCE.finditer(text)]


def prose(text):
    return FENCE.sub("", text)


def anchors(text):
    """The anchors that GitHub and GitLab derive from the headings."""
    seen, found = collections.Counter(), set()
    for heading in re.findall(r"(?m)^#+ +(.*)$", prose(text)):
        slug = re.sub(r"[^\w\- ]", "", re.sub(r"\]\([^)]*\)", "", heading).strip().lower()).replace(" ", "-")
        found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
        seen[slug] += 1
    return found
