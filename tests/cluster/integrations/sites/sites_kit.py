"""Clusters in network namespaces, joined by a router that delays, loses and limits packets. Call lab.enter() first.

    edge 10.78.N.2 --- router (NAT, weather, rate) --- centre 10.78.1.2

The caller reaches every site over the lab's bridge, which has no faults. The sites cannot reach each other over it.
"""

import concurrent.futures
import ctypes
import http.client
import json
import os
import secrets
import shutil
import ssl
import subprocess
import sys
import threading
import time

from lab import BUILD, Http, Place, Process, sh
from waiting import wait_for

PATIENCE_S = 180
ONE_WAY_MS = 50
FIRST_PORT = 8441
CENTRE = "10.78.1.2"
CENTRE_URL = f"https://{CENTRE}:443"
BROKEN = (OSError, http.client.HTTPException)
TRANSIENT = (429, 503, 504)
CLONE_NEWNET = 0x40000000


def until(condition, what):
    return wait_for(condition, PATIENCE_S, what, interval=0.1, ignore=())


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


class Client:
    """One thread's connections to a site's gateways, as its admin."""

    def __init__(self, site):
        self.site, self.turn = site, 0
        self.links = [Http(port) for port in site.ports]

    def attempt(self, method, path, body=None, **headers):
        """Asks the next gateway. Returns None if the connection fails."""
        self.turn += 1
        link = self.links[self.turn % len(self.links)]
        link.connection = link.connection or self.site.connect(link.port)
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content_Type": "application/json", **headers}
        try:
            return link.call(method, path, body, Authorization=f"Bearer {self.site.token}", **headers)
        except BROKEN:
            return None

    def call(self, method, path, body=None, expect=(200, 201, 204), **headers):
        """Repeats the request while it fails transiently."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            answer = self.attempt(method, path, body, **headers)
            if answer and answer.status in expect:
                return answer
            retry = (not answer or answer.status in TRANSIENT) and time.monotonic() < deadline
            assert retry, f"{self.site.name}: {method} {path}: {answer.body[:500] if answer else 'no connection'}"
            time.sleep(0.02)


class Site(Place):
    """A cluster whose gateways require TLS and a token."""

    def __init__(self, name, index, directory, nodes, gateways):
        super().__init__(name, 10 + index)
        self.subnet, self.directory, self.token = f"10.78.{index}", directory / name, secrets.token_hex(16)
        self.wan_address, self.ports = f"{self.subnet}.2", range(FIRST_PORT, FIRST_PORT + gateways)
        self.data, self.local = self.directory / "data", threading.local()
        self.data.mkdir(parents=True)
        self.certificate, key, tokens = (self.directory / file for file in ("cert.pem", "key.pem", "tokens.json"))
        sh("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout key.pem -out cert.pem "
           f"-subj /CN={name} -addext subjectAltName=IP:{self.address},IP:{self.wan_address}", cwd=self.directory)
        self.tls = ssl.create_default_context(cafile=self.certificate)
        tokens.touch(0o600)
        tokens.write_text(json.dumps({"tokens": [{"token": self.token, "role": "admin", "subject": "root"}]}))
        addresses = {i: f"tcp:127.0.0.1:{7000 + i}" for i in range(1, nodes + 1)}
        peers = [f"--peer={i}={address}" for i, address in addresses.items()]
        self.nodes = [
            self.process(f"node{i}", "sluiced", "--id", i, "--data", self.data / f"node{i}", "--listen", address,
                         "--allow-inprocess", "yes", "--segment-bytes", "16M", *peers)
            for i, address in addresses.items()
        ]
        self.gateways = [
            self.process(f"gateway{i}", "sluice-gateway", "--listen", f"0.0.0.0:{port}", "--tokens", tokens,
                         "--tls-cert", self.certificate, "--tls-key", key, "--nodes", ",".join(addresses.values()))
            for i, port in enumerate(self.ports, 1)
        ]
        self.processes = self.nodes + self.gateways

    def process(self, name, program, *options):
        return Process(name, self.command(BUILD / program, *options), self.directory / f"{name}.log", {"no_proxy": "*"})

    def start(self):
        for process in self.processes:
            process.start()
        until(lambda: self.call("GET", "/v1/cluster").json["level"], f"{self.name} does not start")
        self.call("PUT", "/v1/objects/ready", b"1")

    def kill(self):
        for process in self.processes:
            process.kill()

    def erase(self):
        self.kill()
        for node in self.nodes:
            shutil.rmtree(self.data / node.name, ignore_errors=True)

    def connect(self, port=FIRST_PORT, timeout=30):
        return http.client.HTTPSConnection(self.address, port, timeout=timeout, context=self.tls)

    def call(self, *request, **options):
        if not hasattr(self.local, "client"):
            self.local.client = Client(self)
        return self.local.client.call(*request, **options)

    def inside(self, function):
        """Calls the function in this site's network namespace. Sockets that it creates stay there."""
        def enter(_):
            with open(f"/run/netns/{self.name}", "rb") as namespace:
                if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
                    raise RuntimeError(f"setns: {os.strerror(ctypes.get_errno())}")
            return function()
        return in_parallel(enter, [None])[0]

    def credentials(self, subject, *grants):
        """What another cluster's mirror needs to call this one."""
        token = self.call("POST", "/v1/tokens", {"subject": subject, "grants": grants}).json["token"]
        return {"token": token, "ca": self.certificate.read_text()}


class Network:
    """The centre and the edges. CENTRE_URL spreads connections over the centre's gateways, dead or alive."""

    def __init__(self, directory, edges, nodes, gateways):
        self.router = Place("router", 10)
        self.sites = [Site(name, i, directory, nodes, gateways) for i, name in enumerate(("centre", *edges), 1)]
        self.centre, *self.edges = self.sites
        run = self.router.run
        run("sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'")
        for site in self.sites:
            site.deafen([other for other in self.sites if other is not site])
            run(f"ip link add name {site.name} up type veth peer name wan netns {site.name}")
            run(f"ip addr add {site.subnet}.1/24 dev {site.name}")
            site.run(f"ip addr add {site.wan_address}/24 dev wan")
            site.run("ip link set wan up")
            site.run(f"ip route add 10.78.0.0/16 via {site.subnet}.1")
            run(f"nft 'add chain inet chaos {site.name} {{ type filter hook forward priority 10; }}'")
        run("iptables -t nat -A POSTROUTING -o centre -j MASQUERADE")
        for left, port in zip(range(gateways, 0, -1), self.centre.ports, strict=True):
            run(f"iptables -t nat -A PREROUTING -p tcp --dport 443 -m statistic --mode nth --every {left} --packet 0 "
                f"-j DNAT --to-destination {CENTRE}:{port}")
        run("iptables -A FORWARD ! -o centre -p tcp --syn -j REJECT --reject-with tcp-reset")
        run("iptables -A FORWARD -m conntrack --ctstate INVALID -j DROP")
        run("iptables -A FORWARD -j NFQUEUE --queue-num 7")

    def set_weather(self, seed, loss_permille):
        """Delay and loss apply to each packet, in both directions."""
        self.router.end_weather()
        self.router.begin_weather(2 * seed + 1, ONE_WAY_MS, 0, loss_permille, 0, [])

    def set_rate(self, mbit):
        """The bottleneck queues one round trip's worth of packets. 0 removes it."""
        queue = f"tbf rate {mbit}mbit burst {max(mbit, 4)}kb latency {2 * ONE_WAY_MS}ms" if mbit else "pfifo limit 100000"
        for site in self.sites:
            self.router.run(f"tc qdisc replace dev {site.name} root {queue}")

    def overflows(self):
        """Packets that were lost since set_weather() because the program that delays them fell behind."""
        return sum(map(int, self.router.run("cat /proc/net/netfilter/nfnetlink_queue").split()[5:7]))

    def partition(self, edge, only_down=False):
        for side in ["oifname"] if only_down else ["iifname", "oifname"]:
            self.router.run(f"nft add rule inet chaos {edge.name} {side} {edge.name} drop")

    def heal(self, edge):
        self.router.run(f"nft flush chain inet chaos {edge.name}")

    def print_logs(self):
        sys.stdout.flush()
        subprocess.run(["tail", "-n", "15", *(each.log for site in self.sites for each in site.processes)], check=False)
