"""The Python package reads times as the C parser does. tests/unit/base/test_timestamp.c checks the same examples."""

import json
import re

import pytest
from harness import ROOT
from sluice import _time

EXAMPLES = (ROOT / "tests/unit/base/timestamp_examples.h").read_text(encoding="utf-8")
ACCEPTED = re.findall(r'(?m)^    \{(".*"), TIMESTAMP_(\w+), (\d+)u\},$', EXAMPLES)
REFUSED = re.findall(r'(?m)^    \{(".*"), "(.*)"\},$', EXAMPLES)


def test_python_agrees_with_every_example():
    assert len(ACCEPTED) + len(REFUSED) == EXAMPLES.count('\n    {"') > 100
    for text, form, nanoseconds in ACCEPTED:
        assert _time.parse_form(json.loads(text)) == (int(nanoseconds), form.lower()), text
    for text, message in REFUSED:
        with pytest.raises(ValueError, match=message):
            _time.parse_form(json.loads(text))


def test_a_float_is_seconds_and_a_coarse_commit_time_is_refused():
    assert _time.time_ns(1795401600.123456, "commit") == 1795401600123456000
    for value, message in (1795401600, "looks like seconds"), ("1795401600123", '"1795401600123ms"'), ("90s", "check its unit"):
        with pytest.raises(ValueError, match=message):
            _time.time_ns(value, "commit")
