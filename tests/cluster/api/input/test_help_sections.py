"""The --help of a command with many options has them under headings."""

import re

import pytest
from sluice_cli import run_cli


def sections(*command):
    """Maps each heading to its options."""
    parts = re.split(r"(?m)^ (\S.*):\n", run_cli(*command, "--help").stdout.partition("\nExamples:")[0])
    return {heading: re.findall(r"(?m)^  (?:-\S,|   ) --([\w-]+)", text) for heading, text in zip(parts[1::2], parts[2::2], strict=True)}


@pytest.mark.parametrize("command", ["lambda put", "lambda set", "pool put", "pool set", "watch", "bridge camera"])
def test_each_option_is_in_one_short_section(command):
    found = sections(*command.split())
    accepted = re.findall(r"\[--([\w-]+)", run_cli(*command.split(), "--usage").stdout)
    assert sorted(name for names in found.values() for name in names) == sorted(accepted)
    assert all(1 <= len(names) <= 8 for names in found.values()), found


def test_lambda_put_begins_with_the_usual_options():
    assert next(iter(sections("lambda", "put").items())) == ("Usual options", ["config", "environment", "isolation", "name", "order"])


def test_pool_put_names_every_setting_that_it_keeps():
    assert "retention, backlog, lateness, sources and deltas" in " ".join(run_cli("pool", "put", "--help").stdout.split())
