"""Mirrors on the Cluster page."""

import pytest
from console_tools import call_json, put, see_tiles
from harness import Empty


def add_mirror(http, port):
    call_json(http, "PUT", "/v1/mirrors/north", {"prefix": "barn/", "into": "<b>north/", "to": f"http://127.0.0.1:{port}", "heartbeat": "100ms"})


def test_the_page_shows_the_state_lag_gaps_and_error_of_a_mirror(page):
    with Empty(nodes=1) as edge, Empty(nodes=1) as centre:
        http = edge.http()

        def wait_until(field, value):
            edge.wait_for(lambda: http.call("GET", "/v1/mirrors/north").json[field] == value, 60, f"{field} is not {value}")

        call_json(http, "PUT", "/v1/pools/barn/cameras", {"kind": "volatile", "shards": 1})
        put(http, "barn/cameras/1", "cow")
        add_mirror(http, centre.http_port)
        wait_until("state", "current")
        assert http.call("DELETE", "/v1/pools/barn/cameras?force=true").status == 200
        wait_until("gap_count", 1)
        centre.gateway.kill()
        wait_until("state", "failing")

        page.open(edge.http_port, "cluster")
        page.see("#mirrors tr", f"northbarn/<b>north/ at http://127.0.0.1:{centre.http_port}failing")
        page.see("#mirrors .lag", "s")
        page.see("#mirrors .problem", "north: ")
        page.click("#mirrors summary")
        page.see("#mirrors [open] .gap", " to 2")


@pytest.mark.deep
def test_the_target_shows_a_new_mirror_and_keeps_its_last_status(page):
    with Empty(nodes=1) as edge, Empty(nodes=1) as centre:
        put(edge.http(), "barn/gate", "open")
        page.open(centre.http_port, "cluster")
        page.see("#pools")
        assert page.texts("#mirrors") == []
        add_mirror(edge.http(), centre.http_port)
        page.see("#mirrors tr", "barn/ at the other cluster<b>north/current")
        page.click("#mirrors a", "<b>north/")
        see_tiles(page, {"<b>north/gate": "open"})
        page.open(centre.http_port, "cluster")
        page.see("#mirrors")
        centre.gateway.kill()
        page.see("#mirrors .note", "the last status that arrived")
