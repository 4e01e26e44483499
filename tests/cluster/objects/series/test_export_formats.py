"""What other programs expect of an exported file."""

import json

import pytest

T0 = 1_709_251_200 * 10**9


@pytest.mark.parametrize(("later_ns", "seconds"), [(10**9, ["00", "01"]), (10**8, ["00.000", "00.100"]), (1, ["00.000000000", "00.000000001"])])
def test_all_times_of_a_file_have_the_same_decimals(cluster, client, pool, tmp_path, later_ns, seconds):
    client.put_many([(pool, 1, T0), (pool, 2, T0 + later_ns)])
    times = [f"2024-03-01T00:00:{each}Z" for each in seconds]
    assert cluster.cli("export", pool).stdout == f"time,value\n{times[0]},1\n{times[1]},2\n"
    assert [json.loads(line)["time"] for line in cluster.cli("export", pool, "--json").stdout.splitlines()] == times
    cluster.cli("export", pool, "--time-column", 'Z"eit', "-o", tmp_path / "a.jsonl")
    assert [json.loads(line)['Z"eit'] for line in (tmp_path / "a.jsonl").read_text().splitlines()] == times


@pytest.mark.parametrize(("name", "advice"), [("a.parquet", "write_parquet"), ("a.XLSX", ".csv file"), ("a.csv.gz", "| gzip")])
def test_the_extension_of_another_format_is_refused(cluster, tmp_path, name, advice):
    assert advice in cluster.cli("export", "any", "-o", tmp_path / name, status=2).stderr
    assert not [*tmp_path.iterdir()]
