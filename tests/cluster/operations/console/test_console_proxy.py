"""The console behind a proxy that replaces Host, with a gateway that has no tokens."""

from harness import Http
from nginx import Nginx


def test_it_shows_objects_under_a_path_and_other_origins_stay_out(page, three_nodes):
    three_nodes.http().put("proxied/gate", b"open", Content_Type="text/plain")
    with Nginx(three_nodes.url, "/sluice") as nginx:
        page.open(f"{nginx.port}/sluice", "objects?prefix=proxied/")
        page.see("main", "open")
        three_nodes.http().put("proxied/gate", b"bolted", Content_Type="text/plain")
        page.see("main", "bolted")
        page.leave()
        for method in "GET", "POST", "DELETE":
            refused = Http(nginx.port).call(method, "/sluice/v1/objects/proxied/gate", Origin="http://other.example")
            assert refused.status == 403 and "--allow-origin" in refused.json["detail"]
