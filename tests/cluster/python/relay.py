"""A TCP relay in front of a test's gateway. It counts bytes, and breaks connections on request."""

import contextlib
import socket
import threading


class Relay:
    def __init__(self, url):
        self.upstream = ("127.0.0.1", int(url.rpartition(":")[2]))
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.received = 0  # bytes from the gateway
        self.requests = []  # their first lines
        self.allowances = []  # for each of the next breaks, the bytes from the gateway that still pass
        self.silent = False  # responses are swallowed
        self.sockets = []
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.shut(self.listener)
        self.listener.close()
        self.break_all()

    @staticmethod
    def shut(*sockets):
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def break_all(self):
        self.shut(*self.sockets)

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, gateway = self.listener.accept()[0], socket.create_connection(self.upstream)
                self.sockets += [client, gateway]
                for source, target, change in (client, gateway, self.request), (gateway, client, self.response):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=(source, target, change), daemon=True).start()

    def request(self, data):
        if (line := data.partition(b"\r\n")[0]).endswith(b" HTTP/1.1"):
            self.requests.append(line.decode())
        return data, True

    def response(self, data):
        self.received += len(data)
        if self.silent:
            return b"", True
        if self.allowances and len(data) > self.allowances[0]:
            return data[:self.allowances.pop(0)], False
        if self.allowances:
            self.allowances[0] -= len(data)
        return data, True

    def copy(self, source, target, change):
        with contextlib.suppress(OSError), source:
            alive = True
            while alive and (data := source.recv(1 << 16)):
                data, alive = change(data)
                target.sendall(data)
            self.shut(source, target)
        self.shut(target)
