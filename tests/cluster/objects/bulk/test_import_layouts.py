"""The files of loggers and meters are read correctly, or refused with the name of the option that helps."""

import json
import os
import shlex
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from sluice_cli import run_cli

RECENT = int(datetime.now(UTC).timestamp()) - 600
MORNING = 1710393000  # 2024-03-14 06:10 in Berlin
AUTUMN = 1729983600  # 2024-10-27 01:00 there, an hour before the one that occurs twice


def dry_run(content, options="", status=0, path="-"):
    return run_cli("import", path, "--key", "k", "--time-column", "t", "--time-zone", "Europe/Berlin", "--dry-run",
                   *shlex.split(options), input=content, status=status)


def rows(content, options="", path="-"):
    lines = map(json.loads, dry_run(content, options, path=path).stdout.splitlines())
    return [(int(line["object_time"][:-2]) / 10**9, line["value"]) for line in lines]


def times(cells, options=""):
    """In the order of the cells."""
    found = rows("t;n\n" + "".join(f"{cell};{n}\n" for n, cell in enumerate(cells)), options)
    return [time for time, _ in sorted(found, key=lambda row: row[1]["n"])]


def column(cells):
    return "t,v\n" + "".join(f'{MORNING},"{cell}"\n' for cell in cells)


# The file, and the options that it needs. The refusal names the first.
LAYOUTS = {
    "one name twice": ("t,u,u\n2024-03-14 06:10,C,21.5\n", "--columns 3=v --header-line 1"),
    "no header": ("2024-03-14 06:10;21,5\n", "--columns t,v"),
    "few names": ("title\nx,2024-03-14 06:10,21.5,7\n", "--header-line 0 --columns 2=t,v --lines 2-"),
    "row names": ('"t","v"\n"1","2024-03-14 06:10",21.5\n', "--columns row,t,v"),
    "header like a title": ("t,00:15,v\n2024-03-14 06:10,3,21.5\n", "--header-line 1"),
    "columns of hours": ("t;00:00-00:15;00:15-00:30;v\n2024-03-14 06:10;1;3;21,5\n", ""),
    "aligned": ('  t    u  v\n "2024-03-14 06:10"  ""   21.5 \n', "--delimiter spaces"),
    "fixed widths": ("202403140610°C21.5\n", "--widths 12,2 --columns t,u,v"),
    "second table": ("t,v,a\n2024-03-14 06:10,21.5,1\nt,a,v\n2024-03-14 06:10,1,2\n", "--lines 1-2"),
    "clock with points": ("t;v\n14/03/2024 06.10.00;21,5\n", "--time-format '%d/%m/%Y %H.%M.%S'"),
    "compact": ("t,v\n20240314:0610,21.5\n", "--time-format %Y%m%d:%H%M"),
    "day of the year": ("t,v\n2024 74 610,21.5\n", "--time-format '%Y %j %H%M'"),
    "no year": ("t,v\nMar 14 6:10 am,21.5\n", "--time-format '%b %d %I:%M %p' --time-start 2024-01-01"),
    "interval": ("t,v\n2024-03-14 06:10-06:25,21.5\n", "--time-format '%F %H:%M-%*'"),
    "from and to": ("t,v\n2024-03-14 06:10 07:00,21.5\n", "--time-format '%F %H:%M %*'"),
    "exponent": ("t,v\n1.710393E9,21.5\n", ""),
    "abbreviation": ("t,v\n2024-03-14 06:10:00 CET,21.5\n", ""),
    "foreign abbreviation": ("t,v\n2024-03-14 06:10:00 MEZ,21.5\n", "--time-format '%F %T %*'"),
    "relative": ("t,v\n10.5,21.5\n", "--time-start '2024-03-14 05:59:30' --time-unit min"),
    "stopwatch": ("t,v\n30:10:00,21.5\n", "--time-start 2024-03-13"),
    "year first": ("t,v\n24.03.14 06:10,21.5\n", "--date-order ymd"),
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_a_refusal_names_the_option_that_reads_the_file(name):
    content, options = LAYOUTS[name]
    if options:
        refusal = dry_run(content, status=1)
        assert options.split()[0] in refusal.stderr
        assert refusal.stdout == ""
    assert [(time, value["v"]) for time, value in rows(content, options)] == [(MORNING, 21.5)]


@pytest.mark.parametrize(("cells", "options", "cause"), [
    (["2024-03-14 03:00-04:00", "2024-03-14 04:00-05:00"], "", "an interval"),
    (["1.71039E+12"], "", "seems rounded"),
    (["01.01.20", "01.01.21", "01.01.22"], "", "--date-order"),
    (["24.03.25 06:00", "24.03.25 07:00"], "", "--date-order"),
    (["2024-07-01 06:00 CET"], "--skip-invalid", "another abbreviation"),
    (["2023-02-29"], "--time-format %F", "no such date"),
    (["2024111"], "--time-format %Y%m%d", "does not match"),
    (["10:00", "08:00"], "--time-format %H:%M --time-start 2024-03-14", "precedes an earlier row"),
    ([f"2024-10-27 0{hour}:00" for hour in "112233"], "--repeated-hour order", "name their column in --key"),
])
def test_doubtful_times_are_refused(cells, options, cause):
    assert cause in dry_run("t,v\n" + "".join(f"{cell},1\n" for cell in cells), options, status=1).stderr


@pytest.mark.parametrize("options", ["--time-format %Q", "--time-format '%F %H:%m'", "--time-format %T", "--time-unit h",
                                     "--time-start soon", "--lines 9-3", "--widths 3,,4", "--columns 0=t", "--header-line x"])
def test_a_wrong_option_is_a_usage_error(options):
    assert options.split()[0] in dry_run("", options, status=2).stderr


def test_rows_above_the_header_are_not_taken_for_titles_silently():
    content = f"Logger,7\n{MORNING},1\n{MORNING + 1},2\nt,v\n{MORNING + 2},3\n"
    assert "line 2: warning: 2 lines above the header look like rows" in dry_run(content).stderr
    assert len(rows(content, "--columns t,v --lines 2-")) == 3
    assert dry_run(content, "--header-line 4").stderr == ""


def test_an_offset_that_stays_is_no_interval():
    assert times(["2024-03-14 00:10-05:00", "2024-03-14 01:10-05:00"]) == [MORNING, MORNING + 3600]


def test_times_without_a_date_continue_into_the_next_day_and_year():
    options, new_year = "--time-zone UTC --time-start 2023-12-31 --time-format ", 1704067200
    assert times(["2359", "2400", "2400", "1"], options + "%H%M") == [new_year - 60, new_year, new_year, new_year + 60]
    assert times(["23:59:59.5", "00:00:00.25"], options + "%T.%f") == [new_year - 0.5, new_year + 0.25]
    assert times(["12/31", "1/1"], options + "%m/%d") == [new_year - 86400, new_year]


def test_the_sequence_of_dates_shows_that_the_year_is_last():
    days = [datetime(2014, 3, 20, tzinfo=UTC) + timedelta(days=n) for n in range(3)]
    assert times([f"{day:%d.%m.%y}" for day in days], "--time-zone UTC") == [day.timestamp() for day in days]


@pytest.mark.parametrize("day", [datetime(2024, 3, 25, tzinfo=UTC), datetime(2025, 3, 24, tzinfo=UTC)])
def test_a_file_of_one_day_is_of_the_day_when_it_was_written(tmp_path, day):
    path = tmp_path / "day.csv"
    path.write_text("t,v\n24.03.25 00:00Z,1\n")
    os.utime(path, (0, day.timestamp() + 90_000))
    assert rows("", path=path) == [(day.timestamp(), {"v": 1})]
    assert f"is read with the year {'first' if day.year == 2024 else 'last'}" in dry_run("", path=path).stderr


@pytest.mark.parametrize(("cells", "first"), [(["01.03.24", "01.04.24"], 1), (["24.03.24"], 24), (["05-Mar-24"], 5)])
def test_some_dates_need_no_sequence(cells, first):
    assert times(cells, "--time-zone UTC")[0] == datetime(2024, 3, first, tzinfo=UTC).timestamp()


def test_dates_that_would_jump_into_the_future_have_the_year_first():
    days = [datetime(2024, 3, 1, tzinfo=UTC) + timedelta(days=n) for n in range(60)]
    cells = [f"{day:%y.%m.%d}" for day in days]
    if datetime.now(UTC) < datetime(2031, 3, 23, tzinfo=UTC):  # 24.03.31 with the year last
        assert times(cells, "--time-zone UTC") == [day.timestamp() for day in days]
    else:
        assert "--date-order" in dry_run("t\n" + "\n".join(cells), status=1).stderr


@pytest.mark.parametrize("step", [900, 3600])
@pytest.mark.parametrize("falling", [False, True])
@pytest.mark.parametrize("by_clock", [False, True])
def test_any_sort_order_resolves_the_repeated_hours_of_two_years(by_clock, falling, step):
    instants = [start + n for start in (AUTUMN, AUTUMN + 364 * 86400) for n in range(0, 4 * 3600, step)]
    cells = [(f"{datetime.fromtimestamp(each, ZoneInfo('Europe/Berlin')):%F %T}", each) for each in instants]
    cells.sort(key=lambda cell: cell if by_clock else cell[1], reverse=falling)
    assert times([text for text, _ in cells], "--repeated-hour order") == [each for _, each in cells]


def test_an_abbreviation_resolves_the_repeated_hour():
    assert times(["2024-10-27 02:00 CET", "2024-10-27 02:00 CEST"]) == [AUTUMN + 7200, AUTUMN + 3600]


@pytest.mark.parametrize(("cells", "options", "values"), [
    (["-05", "+00", "+08"], "", [-5, 0, 8]),
    (["08", "12"], "", [8, 12]),
    (["007", "008"], "", ["007", "008"]),
    (["01067", "80331", "01069", "80331"], "", ["01067", 80331, "01069", 80331]),
    (["08", "09"], "--number-column v", [8, 9]),
    (["005", "270"], "--number-column v", [5, 270]),
    (["4,5", "1,2,3", "6"], "", ["4,5", "1,2,3", "6"]),
    (["12E3", "12F3", "1234"], "", ["12E3", "12F3", "1234"]),
    (["1 200,300.5"], "", ["1 200,300.5"]),
    (["OFF", "OFF", "21.50"], "", ["OFF", "OFF", 21.5]),
    (["-9999.0", "ERR", "-999", "1.5"], "--missing -9999 --missing ERR", [None, None, -999, 1.5]),
])
def test_the_whole_column_decides_its_type(cells, options, values):
    assert [value.get("v") for _, value in rows(column(cells), options)] == values


@pytest.mark.parametrize("content", [column(["08", "09"]), column(["005", "270"]), column(["09999", "10000"]), column(["00450", "12000"]),
                                     column(f"0{4567 + n}" for n in range(10)),
                                     column(["1.9", "1.10", "1.10.1"]), f't,v,u\n{MORNING},"1,2",0.5\n'])
def test_a_column_that_can_be_numbers_or_text_is_refused(content):
    assert "--number-column 'v' or --text-column 'v'" in dry_run(content, status=1).stderr


@pytest.mark.parametrize(("cells", "values", "warning"), [
    (["", "204,205,204,206,204"], [None, "204,205,204,206,204"], "the whole column is text"),
    (["204,205,204", "204,205", "204"], ["204,205,204", "204,205", "204"], "the whole column is text"),
    (["100 200 300 400 500"], ["100 200 300 400 500"], "the whole column is text"),
    (["204,005,204,206,204.5"], ["204,005,204,206,204.5"], "the whole column is text"),
    (["99.100.101"], ["99.100.101"], "the whole column is text"),
    (["204 205"], [204205], "if it is a list"),
    (["204,205,204", "204,205,871"], [204205204, 204205871], "if it is a list"),
    (["204,205,204", "1,000,000"], [204205204, 1000000], ""),
    (["204,205,204", "1,234.5"], [204205204, 1234.5], ""),
    (["12 345"], [12345], ""),
])
def test_digit_groups_are_thousands_without_a_warning_only_if_the_column_shows_it(cells, values, warning):
    assert [value.get("v") for _, value in rows(column(cells))] == values
    errors = dry_run(column(cells)).stderr
    assert warning in errors and bool(errors) == bool(warning)


def test_one_list_among_many_numbers_needs_an_option():
    content = column([*range(9), "204,205,204"])
    assert "--number-column 'v' or --text-column 'v'" in dry_run(content, status=1).stderr
    assert rows(content, "--number-column v")[-1][1] == {"v": 204205204}


FINISHED = {
    "whole number": ["21.5", "21.7", "21"],
    "countdown": range(59, 8, -1),
    "zero": [1200, 1250] * 25 + [0],
    "empty": [1, 2, 3, ""],
    "word": ["open", "open", "o"],
    "fewer cells": ["1,2", "3,4", "5"],
    "one row": ["21.5"],
    "size of a buffer": ["x" * 4066, "x"],
}


@pytest.mark.parametrize("name", FINISHED)
def test_a_finished_file_needs_no_final_line_ending(tmp_path, name):
    def content(start):
        return ("t,v,u" if name == "fewer cells" else "t,v  ") + "".join(f"\n{start + n},{cell}" for n, cell in enumerate(FINISHED[name]))

    path = tmp_path / "log.csv"
    path.write_text(content(MORNING))
    assert rows("", path=path) == rows(content(MORNING)) == rows(content(MORNING) + "\n")
    path.write_text(content(RECENT))
    if name in ("fewer cells", "size of a buffer"):
        assert rows("", path=path) == rows(content(RECENT)) == rows(content(RECENT) + "\n")[:-1]
    else:
        assert "--last-line keep" in dry_run("", status=1, path=path).stderr
        assert rows(content(RECENT)) == rows(content(RECENT) + "\n")
    os.utime(path, (0, MORNING))
    assert rows("", path=path) == rows(content(RECENT) + "\n")


@pytest.mark.parametrize("pattern", ["k,t\nnorth,%F %R\nnorth,%F", "t,k\n%F %R,north\n%F %R,nor"], ids=["time", "key"])
def test_a_pipe_of_recent_rows_gives_no_row_at_a_cut_time_or_key(pattern):
    content = datetime.now(UTC).strftime(pattern)
    done = run_cli("import", "-", "--key", "{k}", "--time-column", "t", "--time-zone", "UTC", "--dry-run", input=content, status=1)
    assert "--last-line skip" in done.stderr


@pytest.mark.parametrize(("header", "line"), [("v,t\n", '"a",171039300#\n'), ("", '{"t":171039300#}\n')])
def test_a_file_cut_anywhere_in_its_last_line_gives_no_fragment(header, line):
    content = header + "".join(line.replace("#", str(n)) for n in range(5))
    complete = rows(content)
    assert len(complete) == 5
    assert rows(content[:-1]) == complete
    for cut in range(2, len(line)):
        assert rows(content[:-cut]) == complete[:-1], content[:-cut]


@pytest.mark.parametrize("cells", ["998 7 1013", "998 999 1000", "21 9.25 -21.75", "5 0.5 0.5", "on open open"])
def test_a_recent_file_never_gives_a_plausible_fragment(tmp_path, cells):
    path, content = tmp_path / "log.csv", "t,v\n" + "".join(f"{RECENT + n},{cell}\n" for n, cell in enumerate(cells.split()))
    complete = rows(content)
    path.write_text(content[:-1])
    assert rows("", path=path) == complete
    for cut in range(len(cells.split()[-1]) + 1, 1, -1):
        path.write_text(content[:-cut])
        done = dry_run("", status=None, path=path)
        assert "--last-line keep" in done.stderr
        assert len(done.stdout.splitlines()) == (0 if done.returncode else 2)


def test_a_short_last_value_counts_once_its_file_or_its_row_is_old(tmp_path):
    path, content = tmp_path / "log.csv", f"t,v\n{MORNING},7\n{MORNING},1013\n{MORNING},101"
    path.write_text(content)
    assert len(rows("", path=path)) == 3
    path.write_text(content.replace(str(MORNING), str(RECENT)))
    assert "--last-line skip" in dry_run("", status=1, path=path).stderr
    os.utime(path, (0, MORNING))
    assert len(rows("", path=path)) == len(rows(content)) == 3


def test_a_plausible_last_line_waits_while_its_writer_has_the_file_open(tmp_path):
    path = str(tmp_path / "log.csv")
    with open(path, "w") as file:
        file.write(f"t,v\n{MORNING},7\n{MORNING + 1},12")
        file.flush()
        assert len(rows("", path=path)) == 1
        assert len(rows("", "--last-line keep", path)) == 2
    assert len(rows("", path=path)) == 2
    assert len(rows("", "--last-line skip", path)) == 1
