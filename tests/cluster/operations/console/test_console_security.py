"""Stored names and content stay text, and the console does only what its token may."""

import json
import re

import pytest
from console_tools import call_json, put, quote, see_tiles
from gateway_tools import gateway
from harness import ROOT, Http

SCRIPT = "window.attacked = true"
NAMES = [
    f'<img src=x onerror="{SCRIPT}">', f"<script>{SCRIPT}<", "\"'><b id=x>", "a?b=c&at=1#d", "%2e%2e", "%", "a+b c ", " ", "..\\..\\x", "__proto__",
    "constructor", "$(reboot)`x`", "javascript:alert(1)", "...", "🐄" * 200, "e\u0301",
]
ADMIN = "admin-token-0123456789"


def untouched(page):
    return page.run("return window.attacked === undefined && document.querySelector('main :is(script, b, iframe, img[src=x])') === null")


@pytest.mark.deep
def test_hostile_key_names_stay_text_and_can_be_opened(page, three_nodes):
    http, names = three_nodes.http(), sorted(NAMES, key=str.encode)
    folder = "hostile/<i>&amp;#?%41/"
    for number, name in enumerate(names):
        put(http, folder + name, f"value {number}", "text/plain; x=\"<b>\"", Sluice_Labels="note=" + quote("<b>bold</b>"))
    page.open(three_nodes.http_port, "objects?prefix=hostile/")
    page.click("#entries a")
    page.see_exactly("#entries .key", names)
    for number, name in enumerate(names):
        page.click(f"#entries li:nth-child({number + 1}) a")
        page.see_exactly("#value h2, #value .value", [folder + name, f"value {number}"])
    page.see("#value .facts", "note=<b>bold</b>")
    assert untouched(page)


def test_invisible_characters_in_a_name_are_shown(page, three_nodes):
    put(three_nodes.http(), "hidden/invoice\u202egnp.exe", "1")
    page.open(three_nodes.http_port, "objects?prefix=hidden/")
    page.see_exactly("#entries .key", ["invoice⟨U+202E⟩gnp.exe"])


def test_stored_markup_does_not_run(page, three_nodes):
    http, html = three_nodes.http(), f"<b>bold</b><script>{SCRIPT}</script>"
    svg = f'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9" onload="top.{SCRIPT}"><rect width="9" height="9" fill="red"/></svg>'
    for _ in range(2):
        put(http, "markup/page", html, "text/html")
        put(http, "markup/drawing", svg, "image/svg+xml")
    page.open(three_nodes.http_port, "objects?prefix=markup/&key=markup/drawing")
    see_tiles(page, {"markup/drawing": [255, 0, 0], "markup/page": html})
    assert all(source.startswith("data:") for source in page.attributes("main img", "src"))
    assert untouched(page)


def test_the_policy_refuses_markup_from_strings_and_stored_scripts(page, three_nodes):
    put(three_nodes.http(), "policy/evil.js", SCRIPT, "text/javascript")
    page.open(three_nodes.http_port, "objects?prefix=policy/")
    page.see(".tile")
    refused = page.run("""
      const attempts = [() => { document.body.innerHTML = '<b>x</b>'; }, () => { document.createElement('script').src = 'v1/objects/policy/evil.js'; },
                        () => new Worker('v1/objects/policy/evil.js'), () => trustedTypes.createPolicy('any', {})];
      return Promise.all(attempts.map((attempt) => (async () => attempt())().then(() => false, () => true)));""")
    assert refused == [True] * 4
    assert page.errors() and untouched(page)
    # Stored objects have the page's origin, and Trusted Types do not cover import().
    assert [file.name for file in (ROOT / "gateway/console").rglob("*.js") if re.search(r"\bimport\s*\(", file.read_text())] == []


def test_the_page_needs_nothing_but_the_gateway(page, three_nodes):
    page.open(three_nodes.http_port, "cluster")
    page.see(".node")
    loaded = page.run("return performance.getEntriesByType('resource').map(({name}) => name)")
    assert len(loaded) > 20 and all(each.startswith(f"http://127.0.0.1:{three_nodes.http_port}/") for each in loaded)
    licenses = three_nodes.http().call("GET", "/console/lib/licenses.txt").body.decode()
    assert all(name in licenses for name in ("Chart.js", "Dagre", "Kevin Decker"))


@pytest.mark.deep
@pytest.mark.parametrize("place", ["nowhere", "constructor", "objects?at=abc&version=-1&base=1e9&clock=x", "objects?prefix=%&key=%2F%2F&pin=..&pin=%00",
                                   "objects?at=99999999999999999999999&clock=object", "pipelines?lambda=..&graph=%3C", "cluster?pool=%3C"])
def test_a_mangled_address_shows_a_page(page, three_nodes, place):
    page.open(three_nodes.http_port, place)
    page.see("#entries, #browser .note, #browser .problem, #failure, #welcome, #lambdas, .node")


@pytest.fixture(scope="module")
def guarded(three_nodes):
    tokens = three_nodes.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": ADMIN, "role": "admin"}]}))
    tokens.chmod(0o600)
    with gateway(three_nodes, "--tokens", tokens) as process:
        three_nodes.wait_for(lambda: Http(process.port).call("GET", "/v1/tokens", Authorization=f"Bearer {ADMIN}").status == 200, 20, "the tokens are not read")
        yield process.port


@pytest.mark.deep
def test_a_team_signs_in_reads_its_prefix_and_is_revoked(page, three_nodes, guarded, tmp_path):
    put(three_nodes.http(), "team/secret.txt", "hay")
    put(three_nodes.http(), "others/secret.txt", "straw")
    admin = Http(guarded)
    token = call_json(admin, "POST", "/v1/tokens", {"subject": "barn", "grants": ["read:team/"]}, Authorization=f"Bearer {ADMIN}")
    page.open(guarded)
    page.see("dialog", "requires a token")
    page.press("ESCAPE", "ESCAPE")
    page.fill("[name=token]", "wrong-token-0123456789", enter=True)
    page.see("dialog .problem")
    page.fill("[name=token]", f" Bearer {token['token']} ", enter=True)
    see_tiles(page, {"team/secret.txt": "hay"})
    page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    page.click("#entries a")
    page.click("button", "Download")
    page.until(lambda: [each.read_text() for each in tmp_path.glob("secret.txt")] == ["hay"])
    assert token["token"] not in page.run("return JSON.stringify([location.href, document.cookie, localStorage, performance.getEntries()])")
    page.open(guarded, "objects?prefix=team/&pin=others/secret.txt")
    see_tiles(page, {"team/secret.txt": "hay", "others/secret.txt": None})
    page.open(guarded, "pipelines")
    page.see("main", "admin token")
    assert admin.call("DELETE", f"/v1/tokens/{token['id']}", Authorization=f"Bearer {ADMIN}").status == 200
    page.see("dialog", "expired or was revoked")
    page.fill("[name=token]", ADMIN, enter=True)
    page.see("#health", "Healthy")
    page.click("button", "Sign out")
    page.see("dialog", "requires a token")
    assert page.run("return sessionStorage.length") == 0
