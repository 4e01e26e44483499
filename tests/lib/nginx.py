"""A real nginx on loopback, as a reverse proxy in front of a gateway."""

import os
import pathlib
import shutil
import socket
import tempfile

import pytest
from harness import Process, free_ports
from waiting import wait_for

# As in Debian's nginx.conf, gzip is on and everything that concerns proxying has its default.
CONFIGURATION = """daemon off; master_process off; pid nginx.pid; {user}
events {{}}
http {{
    access_log access.log; gzip on; root .;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path other; uwsgi_temp_path other; scgi_temp_path other;
    server {{ listen 127.0.0.1:{port}; {server} }}
}}
"""


class Nginx:
    """A bare proxy_pass to the URL `gateway` under `path`, such as "/sluice", with further `directives` in its location.

    `server` replaces that location. Clients use `url`."""

    def __init__(self, gateway=None, path="", directives="", server=None):
        program = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
        if program is None:
            pytest.skip("nginx is not installed (Debian package nginx)")
        self.port, = free_ports(1)
        self.url = f"http://127.0.0.1:{self.port}{path}"
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="sluice-nginx-"))
        server = server or f"location {path}/ {{ proxy_pass {gateway}{'/' if path else ''}; {directives} }}"
        (self.folder / "nginx.conf").write_text(CONFIGURATION.format(user="user root;" if os.geteuid() == 0 else "", port=self.port, server=server))
        self.process = Process("nginx", [program, "-p", self.folder, "-c", "nginx.conf", "-e", "stderr"], self.folder / "error.log")

    def requests(self):
        """The lines of the access log."""
        return (self.folder / "access.log").read_text().splitlines()

    def __enter__(self):
        self.process.start()
        try:
            wait_for(lambda: socket.create_connection(("127.0.0.1", self.port)).close() is None, 30, "nginx does not listen",
                     show=(self.folder / "error.log").read_text)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        shutil.rmtree(self.folder)
