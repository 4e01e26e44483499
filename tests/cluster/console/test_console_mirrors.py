"""Mirrors on the Cluster page."""

from console_tools import call_json, put, see_tiles
from harness import Empty


def test_the_page_shows_the_state_lag_gaps_and_error_of_a_mirror(page):
    with Empty(nodes=1) as edge, Empty(nodes=1) as centre:
        http = edge.http()
        call_json(http, "PUT", "/v1/pools/barn/cameras", {"kind": "volatile", "shards": 1})
        put(http, "barn/gate", "open")
        put(http, "barn/cameras/1", "cow")
        page.open(edge.http_port, "cluster")
        page.see("#pools")
        assert page.texts("#mirrors") == []
        url = f"http://127.0.0.1:{centre.http_port}"
        call_json(http, "PUT", "/v1/mirrors/north", {"prefix": "barn/", "into": "<b>north/", "to": url, "heartbeat": "100ms"})
        page.see("#mirrors tr", f"northbarn/<b>north/ at {url}current")
        page.see("#mirrors .lag", "s")

        assert http.call("DELETE", "/v1/pools/barn/cameras?force=true").status == 200
        page.click("#mirrors summary")
        page.see("#mirrors [open] .gap", " to 2")

        page.open(centre.http_port, "cluster")
        page.see("#mirrors tr", "barn/ at the other cluster")
        page.click("#mirrors a", "<b>north/")
        see_tiles(page, {"<b>north/gate": "open"})

        centre.gateway.kill()
        page.open(edge.http_port, "cluster")
        page.see("#mirrors .badge.bad", "failing")
        page.see("#mirrors .problem", "north: ")
        edge.gateway.kill()
        page.see("#mirrors .note", "the last status that arrived")
