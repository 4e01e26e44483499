"""The table of pool options agrees with openapi.yaml."""

import re

import yaml
from harness import ROOT


def test_every_option_is_described_and_no_other():
    table = (ROOT / "protocol/map/pool_option_list.c").read_text()
    rows = re.findall(r'^    \{(?:NULL|"(\w+)"), "(\w+)", POOL_', table, re.MULTILINE)
    policy = yaml.safe_load((ROOT / "openapi.yaml").read_text())["components"]["schemas"]["Policy"]["properties"]
    assert {group or name for group, name in rows} == set(policy)
    for member in {group for group, _ in rows if group}:
        assert {name for group, name in rows if group == member} == set(policy[member]["properties"])
