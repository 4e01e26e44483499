"""The sections cameras, mqtt and backups are checked without a store."""

import re

import pytest
from sluice_cli import run_cli

CAMERA = 'source: "rtsp://admin@127.0.0.1/main"'
BRIDGE = 'broker: "mqtt://127.0.0.1", prefix: farm/'
BACKUP = "to: backups, at: 02:30, keep: 2"


def check(folder, text, status):
    (folder / "site.yaml").write_text(text)
    return run_cli("run", "--check-config", folder / "site.yaml", status=status)


def test_a_good_file_lists_its_services(tmp_path):
    (tmp_path / "gate.password").write_text("secret\n")
    done = check(tmp_path, f"""
cameras:
  /cams/gate: {{{CAMERA}, password_file: gate.password, picture-rate: 0.5, ignore_rtcp: yes, loop: no}}
mqtt:
  barn: {{{BRIDGE}, subscribe: [a/#, "#"], protocol: 3.1.1, time_zone: +01:00, username: 007, password: 1e3}}
backups:
  nightly: {{{BACKUP}, time_zone: Europe/Berlin, full_every: 14d, tokens: true}}
""", 0)
    assert (done.stdout, done.stderr) == ("camera cams/gate\nmqtt barn\nbackup nightly\n", "")


@pytest.mark.parametrize(("section", "command", "others"), [
    ("cameras", ["bridge", "camera"], {"config", "check_config", "probe", "start"}),
    ("mqtt", ["bridge", "mqtt"], set()),
    ("backups", ["backup"], {"since", "or_full", "manifest", "verify"}),
])
def test_the_fields_are_the_options_of_the_command(tmp_path, section, command, others):
    text = run_cli(*command, "--help").stdout.partition("Common options")[0]
    options = {name.replace("-", "_") for name in re.findall(r"(?m)^  (?:-\w,|   ) --([a-z-]+)", text)}
    fields = set(check(tmp_path, f"{section}: {{a: {{colour: red}}}}", 2).stderr.splitlines()[0].partition("one of ")[2].split(", "))
    assert len(options) > 5 and options - fields == others


MISTAKES = [
    ("cameras", "", 'expected "source"'),
    ("cameras", "source: 192.168.1.5/main", "source: cannot read that file"),
    ("cameras", "source: ftp://gate", "expected rtsp://"),
    ("cameras", f"{CAMERA}, buffer: lots", "buffer: expected"),
    ("cameras", f"{CAMERA}, loop: true", "only for files"),
    ("cameras", f"{CAMERA}, loop: maybe", "expected true or false"),
    ("cameras", f"{CAMERA}, frozen_after: 1s, frozen-after: 2s", "given twice"),
    ("cameras", f"{CAMERA}, password_file: hunter2", "password_file: cannot read"),
    ("cameras", f"{CAMERA}, password: hunter2, password_file: site.yaml", "not both"),
    ("cameras", 'source: "rtsp://gate/main", password: hunter2', "password needs a user name"),
    ("cameras", 'source: "rtsp://admin:hunter2/x@gate/main"', "the password seems to contain"),
    ("cameras", f"{CAMERA}, pictures: [a, b]", "takes one value"),
    ("mqtt", "prefix: farm/", "broker is required"),
    ("mqtt", f"{BRIDGE}, subscribe: ", "subscribe has no value"),
    ("mqtt", f"{BRIDGE}, subscribe: [a/#/b]", "must be whole levels"),
    ("mqtt", f"{BRIDGE}, subscribe: a, password: hunter2", "password needs username"),
    ("mqtt", f"{BRIDGE}, subscribe: a, in_flight: 0", "in_flight: expected a number"),
    ("backups", "to: a, keep: 1", 'expected "at"'),
    ("backups", "to: a, at: 02:30", 'expected "keep"'),
    ("backups", "to: a, at: 24:30, keep: 1", "expected a time of day"),
    ("backups", "to: a, at: 02:30, keep: 0", "keep: expected a number"),
    ("backups", 'to: "s3://bucket", at: 02:30, keep: 1', "expected the path of a folder"),
    *(("backups", f"to: '{to}', at: 02:30, keep: 1", "a folder on this machine") for to in (r"\\nas\farm", "nas:farm", "$HOME/farm", "~/farm")),
    ("backups", f"{BACKUP}, time_zone: Europe/Berln", "time_zone: expected"),
    ("backups", f"{BACKUP}, full_every: 7", "full_every: expected a duration with its unit"),
]


def test_one_run_names_every_mistake_with_its_line_and_shows_no_password(tmp_path):
    lines, expected = [], {}
    for number, (section, fields, message) in enumerate(MISTAKES):
        lines += [] if f"{section}:" in lines else [f"{section}:"]
        lines.append(f"  e{number}: {{{fields}}}")
        expected[f"site.yaml:{len(lines)}: {section.rstrip('s')} e{number}: "] = message
    errors = check(tmp_path, "\n".join(lines), 2).stderr
    for place, message in expected.items():
        assert any(place in line and message in line for line in errors.splitlines()), (place, message, errors)
    assert "hunter2" not in errors


def test_each_wrong_field_of_an_entry_is_named_at_its_line(tmp_path):
    text = f"""
cameras:
  gate:
    {CAMERA}
    colour: red  # wrong
    buffer: lots  # wrong
    pictures: small
    picture_rate: 0,5  # wrong
    frozen-after: soon  # wrong
mqtt:
  barn:
    broker: mqtt://127.0.0.1
    prefix: farm/
    subscribe: scale
    in_flight: 0  # wrong
    keepalive: 1.200  # wrong
backups:
  nightly:
    to: backups
    at: 2:30 AM  # wrong
    keep: 7d  # wrong
    full_every: 7  # wrong
"""
    errors = check(tmp_path, text, 2).stderr
    assert sorted(map(int, re.findall(r"site.yaml:(\d+):", errors))) == [n for n, line in enumerate(text.split("\n"), 1) if "# wrong" in line], errors


@pytest.mark.parametrize(("typed", "warning"), [
    ("scale, tele/#", '"scale, tele/#" is one value'),
    ("\n      -scale", '"-scale" is one value'),
    ("\n      \u2013 scale", "is one value"),
    ("\n      scale\n      tele/#", "became one text"),
    ("tele/*", "the wildcards of MQTT are + and #"),
    ("scale\u00a0", "no-break or zero-width space"),
    ("[\u200bscale]", "no-break or zero-width space"),
    ('[zigbee/Living room, "a,b", tele/+/x]', None),
])
def test_topics_that_would_match_nothing_get_a_warning(tmp_path, typed, warning):
    errors = check(tmp_path, f"mqtt:\n  barn:\n    broker: mqtt://127.0.0.1\n    prefix: farm/\n    subscribe: {typed}\n", 0).stderr
    assert warning in errors if warning else errors == ""


def test_two_entries_cannot_share_a_key_an_address_or_a_folder(tmp_path):
    errors = check(tmp_path, f"""
cameras:
  a: {{{CAMERA}, metrics: "127.0.0.1:9554"}}
  b: {{{CAMERA}, pictures: /a, metrics: "127.0.0.1:9554"}}
backups:
  one: {{{BACKUP}}}
  two: {{to: backups/, at: 14:30, keep: 2}}
""", 2).stderr
    for text in "key a is already used by camera a", "address 127.0.0.1:9554 is already", "folder backups is already used by backup one":
        assert text in errors


def test_up_checks_a_file_and_refuses_a_missing_one_without_creating_a_store(tmp_path):
    (tmp_path / "site.yaml").write_text("cameras: {a: {}}")
    assert "cannot read sight.yaml" in run_cli("up", "--site", "sight.yaml", cwd=tmp_path, status=2).stderr
    assert 'expected "source"' in run_cli("up", "--site", "site.yaml", "--check-config", cwd=tmp_path, status=1).stderr
    assert "need --site" in run_cli("up", "--var", "a=b", cwd=tmp_path, status=2).stderr
    assert [each.name for each in tmp_path.iterdir()] == ["site.yaml"]
