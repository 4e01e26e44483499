"""The relay that cluster tests put in front of a server."""

import socket
import threading

from relay import Relay


def test_a_release_does_not_pass_what_a_dead_client_has_queued():
    resumed = threading.Event()

    class Starved(Relay):
        def accept(self):
            resumed.wait()
            super().accept()

    def send():
        with socket.create_connection(("127.0.0.1", relay.port)) as client:
            client.sendall(b"head mark")

    def received():
        with server.accept()[0] as connection:
            return connection.recv(100, socket.MSG_WAITALL)

    with socket.create_server(("127.0.0.1", 0)) as server, Starved(server.getsockname()[1], b"mark") as relay:
        send()
        relay.release()
        resumed.set()
        assert received() == b"head "
        send()
        assert received() == b"head mark"
