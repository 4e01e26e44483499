"""Text that a client has stored can neither drive the terminal of whoever reads it nor forge a row."""

import unicodedata

import pytest
from harness import Cluster
from inputs_kit import Inputs

# A screen erasure with ESC and with the C1 control CSI, a window title, and a new line.
TEXT = "K\u00fche \x1b[2J \u009b2J \u009d0;title\u009c \x7f \r\nforged"


def controls(text):
    return {each for each in text if unicodedata.category(each) == "Cc"} - {"\n"}


@pytest.mark.deep
def test_control_characters_do_not_reach_the_terminal():
    with Cluster(nodes=1) as cluster:
        inputs = Inputs(cluster.http_port)
        assert inputs.beat("barn", error=TEXT).status < 300
        inputs.until("barn", "silent")
        for command in ("input", "ls"), ("doctor", "--only", "cluster"):
            output = cluster.cli(*command, status=None).stdout
            assert "K\u00fche" in output and "?2J" in output and not controls(output) and "\nforged" not in output, output

        assert cluster.http().put("note", TEXT.encode() + b"\x9b").status == 201
        output = cluster.cli("replay", "note", "--data").stdout
        assert "K\u00fche" in output and not controls(output)
        assert cluster.cli("get", "note", text=False).stdout == TEXT.encode() + b"\x9b"


def test_a_message_has_no_control_characters():
    with Cluster(nodes=1) as cluster:
        error = cluster.cli("put", "a", "absent\u009b2J", status=1).stderr
        assert "absent?2J" in error
