"""A Mosquitto of the test's own, its clients, and bridges between it and a cluster."""

import base64
import contextlib
import getpass
import itertools
import json
import queue
import signal
import socket
import urllib.parse
import uuid

from harness import BUILD, Process, free_ports
from paho.mqtt import client as paho
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from waiting import wait_for

PATIENCE_S = 90
PROTOCOLS = ["5", "3.1.1"]
site_numbers = itertools.count()


class Server(Process):
    def said(self, text):
        return self.log.read_text(errors="replace").count(text) if self.log.exists() else 0

    def await_log(self, text, count=1):
        wait_for(lambda: self.said(text) >= count or not self.running(), what=f"did not see '{text}' from {self.name}")
        assert self.said(text) >= count, f"{self.name} exited before '{text}'"

    def start_until(self, *texts):
        before = [self.said(text) for text in texts]
        self.start()
        for text, count in zip(texts, before, strict=True):
            self.await_log(text, count + 1)
        return self

    def stop(self):
        self.kill(signal.SIGTERM)
        assert self.child.returncode == 0


class Broker(Server):
    def __init__(self, folder, *settings):
        (self.port,) = free_ports(1)
        lines = [f"user {getpass.getuser()}", "max_queued_messages 1000000", "set_tcp_nodelay true", f"persistence_location {folder}/"]
        (folder / "mosquitto.conf").write_text("\n".join([*lines, f"listener {self.port} 127.0.0.1", "allow_anonymous true", *settings, ""]))
        super().__init__("broker", ["/usr/sbin/mosquitto", "-c", folder / "mosquitto.conf"], folder / "broker.log")

    def up(self):
        return self.start_until(" running")


class Bridge(Server):
    def up(self):
        lines = {"--subscribe": "subscribed broker=", "--publish": "publishing broker="}
        return self.start_until(*(text for option, text in lines.items() if option in self.command))

    def fails_with(self, text):
        assert self.child.wait(PATIENCE_S) == 1 and self.said(text)


class Device:
    """An MQTT 5 client. One with a name has a persistent session."""

    def __init__(self, port, topics=None, name=""):
        self.inbox, ready = queue.Queue(), queue.Queue()
        self.client = paho.Client(name, protocol=paho.MQTTv5)
        self.client.on_message = lambda _client, _data, message: self.inbox.put(message)
        self.client.on_connect = self.client.on_subscribe = lambda *_: ready.put(None)
        self.client.reconnect_delay_set(0.1, 0.1)
        session = Properties(PacketTypes.CONNECT)
        session.SessionExpiryInterval = 3600 if name else 0
        self.client.connect("127.0.0.1", port, clean_start=not name, properties=session)
        self.client.socket().setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.client.loop_start()
        ready.get(timeout=PATIENCE_S)
        if topics:
            self.client.subscribe(topics, 1)
            ready.get(timeout=PATIENCE_S)

    def send(self, topic, payload, retain=False, qos=1, **named):
        properties = Properties(PacketTypes.PUBLISH)
        for name, value in named.items():
            setattr(properties, name, value)
        sent = self.client.publish(topic, payload, qos, retain, properties)
        sent.wait_for_publish(PATIENCE_S)
        assert sent.is_published()

    def receive(self):
        return self.inbox.get(timeout=PATIENCE_S)

    def take(self, count):
        return [(message.topic, message.payload) for message in (self.receive() for _ in range(count))]

    def close(self):
        self.client.disconnect()
        self.client.loop_stop()


class Site(contextlib.ExitStack):
    """One test's broker, bridges and prefix. Keys are relative to the prefix unless they start with a slash."""

    def __init__(self, cluster, folder, **headers):
        super().__init__()
        self.cluster, self.folder, self.headers = cluster, folder, headers
        self.name = f"site{next(site_numbers)}"
        self.state = f"/bridges/{self.name}"
        self.broker = None
        self.bridges = itertools.count()

    def own(self, server):
        self.callback(lambda: server.log.exists() and print(f"--- {server.name}\n{server.log.read_text(errors='replace')[-3000:]}"))
        self.callback(server.kill)
        return server

    def start_broker(self, *settings):
        self.broker = self.own(Broker(self.folder, *settings)).up()

    def bridge(self, *options, name=None, **env):
        if self.broker is None:
            self.start_broker()
        command = [BUILD / "sluice", "bridge", "mqtt", name or self.name, "--prefix", self.name]
        command += [] if "--broker" in options else ["--broker", f"mqtt://127.0.0.1:{self.broker.port}"]
        env = {"SLUICE_URL": f"http://127.0.0.1:{self.cluster.http_port}", **env}
        return self.own(Bridge("bridge", [*command, *options], self.folder / f"bridge{next(self.bridges)}.log", env))

    def device(self, topics=None, name=""):
        return self.enter_context(contextlib.closing(Device(self.broker.port, topics, name)))

    def call(self, method, path, body=None, **headers):
        """Retries until the response is definite."""
        responses = []

        def definite():
            responses.append(self.cluster.http(PATIENCE_S).call(method, path, body, Sluice_Timeout="60s", **self.headers, **headers))
            return responses[-1].status not in (429, 503, 504)

        wait_for(definite, what=f"did not see a response to {method} {path}")
        return responses[-1]

    def quote(self, key):
        return urllib.parse.quote(key[1:] if key.startswith("/") else f"{self.name}/{key}")

    def write(self, key, body=None, method="PUT", **headers):
        response = self.call(method, f"/v1/objects/{self.quote(key)}", body, Idempotency_Key=uuid.uuid4().hex, **headers)
        assert response.status < 300, response.body

    def configure(self, what, key, **policy):
        response = self.call("PUT", f"/v1/{what}/{self.quote(key)}", json.dumps(policy), Content_Type="application/json")
        assert response.status < 300, response.body

    def history(self, key):
        response = self.call("GET", f"/v1/history/{self.quote(key)}?data=true", Accept="application/x-ndjson")
        assert response.status in (200, 404), response.body
        return [json.loads(line) for line in response.body.splitlines()] if response.status == 200 else []

    def values(self, key):
        return [base64.b64decode(version.get("data", "")) for version in self.history(key)]

    def keys(self, prefix):
        return ["/" + each["key"] for each in self.call("GET", f"/v1/objects?prefix={self.quote(prefix)}").json["objects"]]

    def dead_letters(self):
        return [json.loads(self.values(key)[0]) for key in self.keys(f"{self.state}/dead-letters/")]

    def flush(self, device, topic="in/flush"):
        """A bridge finishes one group of messages before the next, and the second mark is in a later group than the first."""
        for _ in range(2):
            mark = uuid.uuid4().hex.encode()
            device.send(topic, mark)
            wait_for(lambda mark=mark: mark in self.values(topic), what="did not see the last message in the store")
