"""An open plot follows imports, replacements and withdrawals."""

import pytest
from console_tools import PLOTTED, end_pauses

START = 1_700_000_000


@pytest.mark.long_variants("platform", "dense")
@pytest.mark.parametrize("view", ["object", "platform", "dense"])
def test_an_open_plot_follows_corrections(page, lan, tmp_path, view):
    key, filler = f"corrected-{view}/meter", range(100, 1300 if view == "dense" else 101)

    def store(rows, *options):
        (tmp_path / "rows.csv").write_text("time,kwh\n" + "".join(f"{START + second}s,{value}\n" for second, value in rows.items()))
        lan.cli("import", tmp_path / "rows.csv", "--key", key, "--time-column", "time", *options)

    def withdraw(second):
        lan.cli("withdraw", key, "--from", f"{START + second}s", "--to", f"{START + second}s")

    def see(*expected):
        end_pauses(page)
        page.until(lambda: set(page.run(PLOTTED) or []) - {None}, lambda values: values == {0, *expected}, f"the plot has {expected}")

    store({2000: 4})  # the last reading by event time is version 1
    store({0: 1, 20: 2, 40: 3} | dict.fromkeys(filler, 0))
    page.open(lan.http_port, f"objects?prefix=corrected-{view}/&key={key}&clock={'platform' if view == 'platform' else 'object'}")
    see(1, 2, 3, 4)
    store({20: 22}, "--replace")
    see(1, 22, 3, 4)
    withdraw(40)
    see(1, 22, 4)
    store({2000: 44}, "--replace")
    see(1, 22, 44)
    withdraw(2000)
    see(1, 22)
    lan.cli("withdraw", key, "--from", f"{START}s")
    end_pauses(page)
    page.gone("#plot")
