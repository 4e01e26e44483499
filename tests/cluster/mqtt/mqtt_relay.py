"""A TCP relay that stops a connection at chosen bytes, so that a test can fail it at an exact point."""

import contextlib
import select
import socket
import socketserver
import threading


class Connection(socketserver.BaseRequestHandler):
    def handle(self):
        relay = self.server
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", relay.target)) as upstream:
            other = {self.request: upstream, upstream: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(1 << 20):
                if relay.mark and relay.mark in data:
                    other[source].sendall(data[: data.index(relay.mark)])
                    relay.reached.set()
                    relay.released.wait()
                    return
                other[source].sendall(data)


class Relay(socketserver.ThreadingTCPServer):
    """Forwards both directions up to `mark`, holds the connection until `release`, and then closes it."""

    daemon_threads = True

    def __init__(self, target, mark):
        super().__init__(("127.0.0.1", 0), Connection)
        self.target, self.mark, self.address = target, mark, f"127.0.0.1:{self.server_address[1]}"
        self.reached, self.released = threading.Event(), threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def release(self):
        self.mark = None
        self.released.set()

    def __exit__(self, *_):
        self.release()
        self.shutdown()
        self.server_close()
