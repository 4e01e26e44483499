"""A TCP proxy between a mount and its gateway. It counts bytes, and stops requests or responses that a test chooses.

It runs in the test's interpreter, so a test that uses it must not map the mount's files, nor start a process while it has
one open: both wait for the mount with the interpreter's lock held.
"""

import contextlib
import re
import socket
import threading
from collections.abc import Callable

REQUEST_LINE = re.compile(rb"([A-Z]+) (/\S*) HTTP/1\.1\r\n")
PASS, HOLD, LOSE_RESPONSE, FAIL_RESPONSE = "pass", "hold", "lose the response", "replace the response with a 500"


class Proxy:
    def __init__(self, port: int):
        self.upstream = ("127.0.0.1", port)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.rule: Callable[[str, str], str] = lambda method, target: PASS
        self.sent = self.received = 0  # bytes to and from the gateway, without those of watches
        self.watches = 0  # requests that were passed on
        self.holding, self.released = threading.Event(), threading.Event()
        self.lock = threading.Lock()
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        shut(self.listener, *self.sockets)
        self.released.set()
        self.listener.close()

    def reset(self) -> None:
        with self.lock:
            self.sent = self.received = 0

    def break_connections(self) -> None:
        shut(*self.sockets)

    def at_write(self, number: int, action: str) -> None:
        """Applies the action to one of the following requests that are neither GET nor HEAD, counted from 0."""
        def rule(method: str, _: str) -> str:
            nonlocal number
            if method in ("GET", "HEAD"):
                return PASS
            number -= 1
            return action if number == -1 else PASS

        self.holding.clear()
        self.rule = rule

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                try:
                    gateway = socket.create_connection(self.upstream)
                except OSError:
                    client.close()
                    continue
                self.sockets += [client, gateway]
                Connection(self, client, gateway)


class Connection:
    def __init__(self, proxy: Proxy, client: socket.socket, gateway: socket.socket):
        self.proxy, self.client, self.action, self.watch = proxy, client, PASS, False
        for source, target, passes in (client, gateway, self.request), (gateway, client, self.response):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.copy, args=(source, target, passes), daemon=True).start()

    def request(self, data: bytes) -> bool:
        line = REQUEST_LINE.match(data)
        with self.proxy.lock:
            if line:
                self.watch = line[2].startswith(b"/v1/watch")
                self.action = self.proxy.rule(line[1].decode(), line[2].decode())
                self.proxy.watches += self.watch and self.action == PASS
            self.proxy.sent += 0 if self.watch else len(data)
        if self.action == HOLD:
            released = self.proxy.released  # a test may replace it for later requests
            self.proxy.holding.set()
            released.wait()
        return True

    def response(self, data: bytes) -> bool:
        with self.proxy.lock:
            self.proxy.received += 0 if self.watch else len(data)
        if self.action in (LOSE_RESPONSE, FAIL_RESPONSE) and not data.startswith(b"HTTP/1.1 100"):
            if self.action == FAIL_RESPONSE:
                self.client.sendall(b"HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
            self.proxy.holding.set()
            return False
        return True

    @staticmethod
    def copy(source: socket.socket, target: socket.socket, passes: Callable[[bytes], bool]) -> None:
        with source:
            with contextlib.suppress(OSError):
                while (data := source.recv(1 << 20)) and passes(data):
                    target.sendall(data)
            shut(source, target)


def shut(*sockets: socket.socket) -> None:
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)
