"""100,000 keys in one folder, and 100,000 versions of one key."""

import asyncio

import pytest
from console_tools import BAND, call_json, put_many, see_tiles
from harness import Empty

pytestmark = pytest.mark.deep
COUNT = 100_000
PLOTTED = "return Chart.getChart(document.querySelector('#plot canvas'))?.data.datasets[0].data.slice(0, -1).map(({sample}) => sample.version.version)"


@pytest.fixture(scope="module")
def large():
    with Empty(nodes=3) as cluster:
        call_json(cluster.http(), "PUT", "/v1/pools/large", {"kind": "volatile", "shards": 1, "retention": {"count": 2 * COUNT}})
        yield cluster


def elements(page):
    return page.run("return document.querySelectorAll('*').length")


@pytest.mark.long
def test_a_folder_of_100000_keys(page, large):
    put_many(large.http(), [(f"large/keys/{number:06}", str(number)) for number in range(COUNT)])
    page.open(large.http_port, "objects?prefix=large/keys/")
    page.see_exactly("#entries .key", [f"{number:06}" for number in range(100)])
    page.click("#browser a", "Next")
    page.see_exactly("#entries .key", [f"{number:06}" for number in range(100, 200)])
    page.fill("#search", "99999", enter=True)
    page.see_exactly("#entries .key", ["099999"])
    see_tiles(page, {"large/keys/099999": "99999"})
    page.fill("#search", "77", enter=True)
    matches = [name for number in range(COUNT) if "77" in (name := f"{number:06}")]
    page.see_exactly("#entries .key", matches[:100])
    page.click("#browser a", "Next")
    page.see_exactly("#entries .key", matches[100:200])
    assert elements(page) < 1500


async def put_versions(port, count):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    for number in range(count):
        writer.write(b"PUT /v1/objects/large/meter HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 3\r\n\r\n%3d" % (number % 1000))
        assert (await reader.readuntil(b"}")).startswith(b"HTTP/1.1 20")
    writer.close()


def is_spread(cluster, number):
    """A new leader starts ahead of the clock. Until that catches up, its timestamps are 1 ns apart, which no zoom separates."""
    around = cluster.http().call("GET", f"/v1/history/large/meter?from={number - 4000}&limit=8000").json["versions"]
    return all(int(later["time_ns"]) - int(earlier["time_ns"]) > 1000 for earlier, later in zip(around, around[200:], strict=False))


@pytest.mark.long
def test_a_key_of_100000_versions(page, large):
    async def fill():
        await asyncio.gather(*(put_versions(large.http_port, COUNT // 50) for _ in range(50)))

    asyncio.run(fill())
    page.open(large.http_port, "objects?prefix=large/meter&key=large/meter")
    page.see("#versions a", f"v{COUNT}")
    page.see("#plot .note", f"Minimum and maximum of {COUNT:,} numbers")
    highs, lows = page.run(BAND)
    assert (min(lows), max(highs)) == (0, 999) and 100 < len(highs) <= 502
    chosen = next(number for number in (54321, 24321, 84321) if is_spread(large, number))
    page.fill("#goto", str(chosen), enter=True)
    page.see("#value .facts", f"{chosen:,}")
    assert page.texts("#value .figure") == [large.http().get("large/meter", f"?version={chosen}").body.decode().strip()]
    page.focus("#slider")
    page.press(*"+" * 9)
    page.see("#plot .note", "versions.")
    exact = page.until(lambda: page.run(PLOTTED), lambda found: chosen in found)
    assert exact == list(range(exact[0], exact[-1] + 1))
    page.press("ARROW_RIGHT")
    page.see("#value .facts", f"{chosen + 1:,}")
    assert elements(page) < 1500
