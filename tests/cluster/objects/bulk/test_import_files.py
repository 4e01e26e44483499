"""What `sluice import` makes of a file. --dry-run needs no store."""

import itertools
import json
from datetime import datetime

import pytest
from sluice_cli import run_cli

CLEAN = "time,sensor,temp,note\n2024-03-01T06:00:00Z,a,1234.5,grün\n2024-03-13T18:30:00Z,b,-2,007\n"
EXPECTED = [("barn/a", 1709272800, {"temp": 1234.5, "note": "grün"}), ("barn/b", 1710354600, {"temp": -2, "note": "007"})]
SEMICOLONS = CLEAN.replace(",", ";")
UTC = ("--time-zone", "UTC")
BERLIN = ("--time-zone", "Europe/Berlin")


def dry_run(content, *options, status=0):
    return run_cli("import", "-", "--key", "barn/{sensor}", "--time-column", "time", "--dry-run", *options, input=content, status=status)


def records(content, *options):
    lines = map(json.loads, dry_run(content, *options).stdout.splitlines())
    return [(line["key"], int(line["object_time"][:-2]) / 10**9, line["value"]) for line in lines]


def dated(first, second):
    return SEMICOLONS.replace("2024-03-01T06:00:00Z", first).replace("2024-03-13T18:30:00Z", second)


SPELLINGS = {
    "clean": (CLEAN,),
    "decimal commas": (SEMICOLONS.replace("1234.5", "1.234,50"),),
    "quoted thousands": (CLEAN.replace("1234.5", '"1,234.5"'),),
    "tabs in UTF-16": (CLEAN.replace(",", "\t").replace("\n", "\r\n").encode("utf-16"),),
    "UTF-16 without a BOM": (CLEAN.encode("utf-16-be"),),
    "BOM and CR": ("\ufeff" + CLEAN.replace("\n", "\r").strip(),),
    "legacy encoding": (CLEAN.encode("cp1252"), "--encoding", "windows-1252"),
    "titles and empty rows": ('sep=;\nThe 5" probe, barn\nTime;12:00\n\n' + SEMICOLONS.replace("\n", "\n;;;\n\n"),),
    "units and total": (CLEAN.replace("note\n", "note\nUTC,,°C,\n") + "Total,,1232.5,\n",),
    "repeated header": (CLEAN.replace("grün\n", "grün\n# restart\ntime,sensor,temp,note\n"),),
    "letter case": (CLEAN.replace("time,sensor,temp,note", "TIME, Sensor , Temp,NOTE"),),
    "newest first": ("\n".join(CLEAN.splitlines()[i] for i in (0, 2, 1)),),
    "day first": (dated("01/03/2024 07:00", "13/03/2024 19:30"), *BERLIN),
    "month first": (dated("3/1/2024 6:00 AM", "3/13/2024 6:30:00 pm"), *UTC),
    "short years": (dated("24/03/01 06:00", "24/03/13 18:30"), "--date-order", "ymd", *UTC),
    "month names": (dated("Fri, 01 Mar 2024 01:00:00 -0500", "March 13, 2024 19:30 GMT+1"),),
    "Unix times": (dated("1709272800", "1710354600000"),),
    "compact": (dated("202403010600", "20240313T183000"), *UTC),
    "serial days": (dated("45352,25", "45364,7708333333"), "--time-unit", "excel", *UTC),
    "two columns": (dated("1.3.2024;6:00", "13.3.2024;18:30").replace("time", "date;time"), "--time-column", "date", *UTC),
    "invalid row": (CLEAN + "2024-03-1\0\0\n", "--skip-invalid"),
    "JSON Lines": ("\r\n\r\n".join(json.dumps({"sensor": key[-1], **value, "time": time}) for key, time, value in EXPECTED),),
}


@pytest.mark.parametrize("name", SPELLINGS)
def test_other_spellings_give_the_same_records(name):
    assert records(*SPELLINGS[name]) == EXPECTED


REFUSALS = {
    "--date-order dmy or mdy": (dated("01/03/2024 06:00", "02/03/2024 06:00"), *UTC),
    "has the month first": (dated("13/03/2024 06:00", "03/14/2024 06:00"), *UTC),
    "no time zone; give --time-zone": (CLEAN.replace("Z", ""),),
    "--repeated-hour": (dated("2024-10-27 01:30", "2024-10-27 02:30"), *BERLIN),
    "skip that time": (dated("2024-03-31 01:30", "2024-03-31 02:30"), *BERLIN),
    "--time-unit": (dated("45352", "45364"),),
    'in the column "temp" is ambiguous': (SEMICOLONS.replace("1234.5", "3,301").replace("grün", "2.1"),),
    "line 3: the header changes here": (CLEAN.replace("grün\n", "grün\ntime,sensor,note,temp\n"), "--skip-invalid"),
    "decimals or thousands; give --decimal": (SEMICOLONS.replace("1234.5", "1,234"),),
    "--encoding": (CLEAN.encode("cp1252"),),
    "line 2: a quotation mark": (CLEAN.replace("grün", '"open').replace("007", '"shut"'),),
    "line 2: the row has more cells": (CLEAN.replace("1234.5", "1234,5"),),
    'no column "sensor"': (CLEAN.replace("sensor", "probe"),),
    "two columns": (CLEAN.replace("note", "temp"),),
    'line 3: the key "barn/.."': (CLEAN.replace(",b,", ",..,"),),
    "limit of 1 MiB": (CLEAN + "x" * 2**21,),
}


@pytest.mark.parametrize("cause", REFUSALS)
def test_an_ambiguous_or_broken_file_is_refused_with_its_cause(cause):
    result = dry_run(*REFUSALS[cause], status=1)
    assert cause in result.stderr
    assert result.stdout == ""


def test_the_order_of_rows_resolves_the_hour_that_occurs_twice():
    rows = "".join(f"2024-10-27 0{hour}:00,{sensor}\n" for hour in (1, 2, 2, 3) for sensor in "ab")
    start = datetime.fromisoformat("2024-10-27T01:00+02:00").timestamp()
    found = records("time,sensor\n" + rows, *BERLIN, "--repeated-hour", "order")
    assert [time for _, time, _ in found] == [start + 3600 * (n // 2) for n in range(8)]


def test_cells_keep_their_meaning():
    cells = {"9007199254740993": 9007199254740993, "+.5": 0.5, "09.5": 9.5, "-003.50": -3.5, "00.5": 0.5, "09": "09", "1E-3": 0.001, "TRUE": True, "NaN": None, "": None,
             "192.168.100.200": "192.168.100.200", "1e999": "1e999", '"a ""b""\nc"': 'a "b"\nc'}
    content = "time,sensor,v\n" + "".join(f"1709272800,a,{cell}\n" for cell in cells)
    assert [value for _, _, value in records(content, "--value-column", "v")] == list(cells.values())
    assert records(CLEAN, "--text-column", "temp")[1][2]["temp"] == "-2"


def test_a_row_does_not_change_when_its_file_grows():
    first = "time,sensor,rh\n1709272800,a,N/A\n"
    assert records(first) == records(first + "1709272801,a,55\n")[:1] == [("barn/a", 1709272800, {})]
    assert "--text-column 'rh'" in dry_run(first).stderr
    assert records(first, "--text-column", "rh")[0][2] == {"rh": "N/A"}


@pytest.mark.parametrize(("content", "value", "warning"), [
    ("time;sensor;t;v\n1709272800;a;1,5;3.301\n", {"t": 1.5, "v": 3301}, "is read as thousands"),
    ("time;sensor;v\n01-Mar-24 06:00Z;a;1\n", {"v": 1}, "with the year last"),
], ids=["thousands", "year"])
def test_a_guess_gets_a_warning(content, value, warning):
    assert records(content) == [("barn/a", 1709272800, value)]
    assert warning in dry_run(content).stderr


@pytest.mark.parametrize("name", ["28-000005e2fdc3", "20419876", "1:Temp"])
def test_a_column_may_be_named_like_a_serial_number(name):
    assert records(f"time,{name},sensor\n1709272800,5,a\n") == [("barn/a", 1709272800, {name: 5})]


@pytest.mark.parametrize("rows", [("61a", "62b", "01a", "02b"), ("04a", "03b", "02c", "64a", "63b", "62c")], ids=["falling", "rising"])
def test_each_key_ends_with_its_newest_row(rows):
    found = records("time,sensor\n" + "".join(f"17092728{row[:2]},{row[2]}\n" for row in rows))
    assert all(earlier[1] < later[1] for earlier, later in itertools.combinations(found, 2) if earlier[0] == later[0])


def test_the_text_of_a_cell_does_not_decide_whether_its_row_is_skipped():
    assert records(CLEAN + "abbreviation 7 7 7 7,a,1,x\n", "--skip-invalid") == EXPECTED
