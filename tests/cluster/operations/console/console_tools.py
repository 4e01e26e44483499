"""Data for the console's tests, and what the page shows of it."""

import base64
import io
import json
import urllib.parse

from PIL import Image

PLOTTED = "return Chart.getChart(document.querySelector('#plot canvas'))?.data.datasets[0].data.slice(0, -1).map(({y}) => y)"
BAND = """return Chart.getChart(document.querySelector('#plot canvas')).data.datasets
  .map(({data}) => data.filter(({step}, index) => step !== data[index - 1]?.step).map(({y}) => y))"""
# The cut and all tiles, read in one go. A picture is reported by the color of its first pixel.
SHOWN = """
const pixel = (image) => {
  const pen = new OffscreenCanvas(1, 1).getContext('2d');
  pen.drawImage(image, 0, 0);
  return [...pen.getImageData(0, 0, 1, 1).data.slice(0, 3)];
};
const shown = () => ({
  at: document.querySelector('.panes')?.dataset.at,
  clock: document.querySelector('.panes')?.dataset.clock,
  tiles: Object.fromEntries([...document.querySelectorAll('.tile')].map((tile) => [tile.dataset.key,
    tile.querySelector('img') ? pixel(tile.querySelector('img')) : tile.querySelector('.value')?.textContent ?? null])),
});
"""


def quote(text):
    return urllib.parse.quote(text, safe="")


def put(http, key, value, content_type="text/plain", **headers):
    answer = http.put(quote(key), value.encode() if isinstance(value, str) else value, Content_Type=content_type, **headers)
    assert answer.status in (200, 201), answer.body
    return answer.json


def call_json(http, method, path, document, **headers):
    answer = http.call(method, path, json.dumps(document), Content_Type="application/json", Sluice_Timeout="60s", **headers)
    assert answer.status in (200, 201), answer.body
    return answer.json


def put_many(http, pairs):
    """The keys must share a shard."""
    for start in range(0, len(pairs), 1000):
        call_json(http, "POST", "/v1/batch", {"operations": [
            {"op": "put", "key": key, "data": base64.b64encode(value.encode()).decode()} for key, value in pairs[start:start + 1000]]})


def encode(image, kind="PNG"):
    out = io.BytesIO()
    image.save(out, kind)
    return out.getvalue()


def plain_picture(color):
    return encode(Image.new("RGB", (32, 20), tuple(color)))


def end_pauses(page):
    """Makes the page poll now. Its pauses grow with the machine's load."""
    page.run("document.dispatchEvent(new Event('visibilitychange'))")


def drag(page, selector, start, end):
    page.run("args[0].scrollIntoView({block: 'center'})", page.find(selector))
    for kind, position in ("Pressed", start), ("Moved", end), ("Released", end):
        page.mouse(kind, selector, position)


def shown(page):
    return page.run(SHOWN + "return shown()")


def see_tiles(page, expected):
    return page.until(lambda: shown(page), lambda state: state["tiles"] == expected, f"the tiles are {expected}")


def see_cut(page, at):
    return page.until(lambda: shown(page), lambda state: state["at"] == str(at), f"the page shows {at}")


def record_changes(page):
    """From now on, notes what the page shows after each change of its document. recorded() returns that."""
    page.run(SHOWN + """
      window.recorded = new Map();
      new MutationObserver(() => window.recorded.set(JSON.stringify(shown()), null))
        .observe(document.querySelector('main'), {subtree: true, childList: true, attributes: true, characterData: true});""")


def recorded(page):
    return [json.loads(each) for each in page.run("return [...window.recorded.keys()]")]
