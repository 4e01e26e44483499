"""A TCP relay in front of a test's server on loopback. It counts bytes, and slows, holds or breaks connections."""

import contextlib
import math
import select
import socket
import threading
import time


def shut(*sockets):
    for each in sockets:
        with contextlib.suppress(OSError):
            each.shutdown(socket.SHUT_RDWR)


class Relay:
    """`target` is a port, or a URL or address that ends with one. A test may change the attributes at any time."""

    chunk_bytes = 1 << 16

    def __init__(self, target, mark=None, delay=0.0, bytes_per_second=math.inf):
        self.upstream = ("127.0.0.1", int(str(target).rpartition(":")[2]))
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.listener.setblocking(False)
        self.port = self.listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"http://{self.address}"
        self.requests = []  # the first lines of HTTP requests
        self.received = 0  # bytes from the server
        self.passed = 0  # bytes in both directions
        self.allowance = math.inf  # every connection breaks once `passed` has reached it
        self.allowances = []  # for each of the next breaks, the bytes from the server that still pass
        self.silent = False  # responses are swallowed
        self.delay, self.bytes_per_second = delay, bytes_per_second  # of each chunk
        self.mark = mark  # a new connection stops before these bytes, sets `reached`, and breaks when `released` is set
        self.reached, self.released = threading.Event(), threading.Event()
        self.sockets = []
        self.marks = {}  # of each client, from when it connected
        self.accepting = threading.Lock()
        threading.Thread(target=self.accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        shut(self.listener, *self.sockets)
        self.released.set()
        self.listener.close()

    def break_all(self):
        shut(*self.sockets)

    def release(self):
        """Only later connections pass the mark: an earlier one may still have an unread request of a killed client."""
        self.accept_queued()
        self.mark = None
        self.released.set()

    def filters(self):
        """The functions that see a new connection's chunks from the client and from the server.

        Each returns the bytes to pass on, and whether the connection stays open.
        """
        return self.request, self.response

    def request(self, data):
        if (line := data.partition(b"\r\n")[0]).endswith(b" HTTP/1.1"):
            self.requests.append(line.decode(errors="replace"))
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

    def accept(self):
        with contextlib.suppress(OSError, ValueError):  # the listener is closed
            waiting = select.poll()
            waiting.register(self.listener, select.POLLIN)
            while waiting.poll():
                self.accept_queued()

    def accept_queued(self):
        with self.accepting, contextlib.suppress(BlockingIOError):
            while True:
                client = self.listener.accept()[0]
                self.marks[client] = self.mark
                threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(self.upstream) as server:
            self.sockets += [client, server]
            request, response = self.filters()
            mark, held = self.marks.pop(client), threading.Event()
            back = threading.Thread(target=self.copy, args=(server, client, response, mark, held), daemon=True)
            back.start()
            self.copy(client, server, request, mark, held)
            back.join()

    def copy(self, source, target, change, mark, held):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            alive = True
            while alive and (data := source.recv(self.chunk_bytes)) and self.passed < self.allowance and not held.is_set():
                self.passed += len(data)
                if pause := self.delay + len(data) / self.bytes_per_second:
                    time.sleep(pause)
                data, alive = change(data)
                if mark and mark in data:
                    held.set()
                    target.sendall(data[:data.index(mark)])
                    self.reached.set()
                    break
                target.sendall(data)
        if held.is_set():
            self.released.wait()
        shut(source, target)
