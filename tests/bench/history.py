"""History beside what a user would keep it in otherwise: etcd at an old revision, and PostgreSQL with a table of versions.

One copy of each, on the same disk, every commit synced, the same keys, values and numbers of clients, each through its own protocol: libsluice, gRPC,
and PostgreSQL's prepared statements over a unix socket. All three are filled first; then they are measured in turn, round by round."""

import base64
import contextlib
import http.client
import json
import os
import pathlib
import shutil
import statistics
import struct
import subprocess
import tempfile
import time

KEYS = 1000
LISTED = 100
VERSIONS = 100 * KEYS
CLIENTS = (1, 16)
CACHE_BYTES = 1 << 30  # ours and PostgreSQL's; etcd maps all that it has into memory
WHAT = {"put": "put", "latest": "get latest", "at": "get at a time", "list": f"list {LISTED} keys at a time"}


def summary(samples_us, seconds):
    if not samples_us:
        raise RuntimeError("no call was answered")
    samples_us.sort()
    return {"rate": len(samples_us) / seconds, "p50_us": samples_us[len(samples_us) // 2], "p99_us": samples_us[int(len(samples_us) * 0.99)], "failed": 0}


class Sluice:
    name = "Sluice"

    def __init__(self, addresses, tool, load, value_bytes):
        self.addresses, self.tool, self.load, self.value_bytes = addresses, tool, load, value_bytes

    def run(self, kind, clients, seconds):
        return self.tool(self.load, kind, clients, seconds, f"{self.value_bytes}/{KEYS}", "bench/", *self.addresses)

    def fill(self):
        self.began, puts = time.time_ns(), 0
        while puts < VERSIONS:
            puts += self.run("put", 64, 1)["count"]
        self.span = f"{self.began + (time.time_ns() - self.began) // 10}:{time.time_ns()}"
        return puts

    def measure(self, what, clients, seconds):
        kind = {"put": "put", "latest": "get", "at": f"at:{self.span}", "list": f"list:{self.span}"}[what]
        return self.run(kind, clients, seconds)


def field(number, data):
    """A field of a protocol buffer: bytes, or a number."""
    def varint(value):
        out = bytearray()
        while value > 127:
            out.append(value & 127 | 128)
            value >>= 7
        return bytes(out) + bytes([value])
    return varint(number << 3) + varint(data) if isinstance(data, int) else varint(number << 3 | 2) + varint(len(data)) + data


class Etcd:
    """Asked for one key, one run of keys and one old revision over and over, which suits its caches best."""
    name = "etcd"

    def __init__(self, port, http_load, value_bytes, directory):
        self.port, self.http_load, self.value, self.directory = port, http_load, os.urandom(value_bytes), pathlib.Path(directory)

    def call(self, path, body):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        connection.request("POST", path, json.dumps(body).encode())
        answer = json.loads(connection.getresponse().read())
        connection.close()
        return answer

    def fill(self):
        body = self.directory / "etcd-put.json"
        body.write_text('{"key":"%b","value":"' + base64.b64encode(self.value).decode() + '"}')
        while True:
            revision = int(self.call("/v3/kv/range", {"key": "MA=="})["header"]["revision"])
            if revision >= VERSIONS:
                break
            self.http_load(self.port, 64, "POST", "/v3/kv/put", f"@{body}", "Content-Type: application/json")
        keys = self.call("/v3/kv/range", {"key": "AA==", "range_end": "AA==", "limit": LISTED + 1, "keys_only": True})["kvs"]
        self.first, self.last = (base64.b64decode(keys[i]["key"]) for i in (0, LISTED))
        self.old = revision // 2
        return revision

    def measure(self, what, clients, seconds):
        method, message = "Range", field(1, self.first)
        if what == "put":
            method, message = "Put", field(1, self.first) + field(2, self.value)
        elif what == "at":
            message += field(4, self.old)
        elif what == "list":
            message += field(2, self.last) + field(4, self.old)
        body, log = self.directory / "etcd-grpc", self.directory / "etcd-log"
        body.write_bytes(b"\0" + struct.pack(">I", len(message)) + message)
        log.unlink(missing_ok=True)
        output = subprocess.run(["h2load", "-t", "1", "-c", str(clients), "-m", "1", "-D", str(seconds), "-d", str(body), f"--log-file={log}", "-H", "content-type: application/grpc",
                                 "-H", "te: trailers", f"http://127.0.0.1:{self.port}/etcdserverpb.KV/{method}"], capture_output=True, text=True, check=True).stdout
        if " 0 failed, 0 errored" not in output:
            raise RuntimeError(f"h2load: {output}")
        return summary([int(line.split("\t")[2]) for line in log.read_text().splitlines()], seconds)


class Postgres:
    name = "PostgreSQL"
    bin = pathlib.Path("/usr/lib/postgresql/15/bin")
    settings = {"listen_addresses": "", "fsync": "on", "synchronous_commit": "on", "shared_buffers": f"{CACHE_BYTES >> 20}MB", "max_wal_size": "8GB", "max_connections": "100"}
    key = "'bench/' || lpad((:n)::text, 6, '0')"
    scripts = {
        "put": "\\set n random(0, {keys} - 1)\nINSERT INTO history (key, value) VALUES ({key}, :value);\n",
        "latest": "\\set n random(0, {keys} - 1)\nSELECT time, value FROM history WHERE key = {key} ORDER BY time DESC LIMIT 1;\n",
        "at": "\\set n random(0, {keys} - 1)\n\\set t random({low}, {high})\n"
              "SELECT time, value FROM history WHERE key = {key} AND time <= 'epoch'::timestamptz + :t * interval '1 microsecond' ORDER BY time DESC LIMIT 1;\n",
        # A table of the keys spares it the walk over all versions of each.
        "list": "\\set n random(0, {keys} / {listed} - 1) * {listed}\n\\set t random({low}, {high})\n"
                "SELECT k.key, h.time, h.value FROM keys k CROSS JOIN LATERAL (SELECT time, value FROM history h WHERE h.key = k.key"
                " AND h.time <= 'epoch'::timestamptz + :t * interval '1 microsecond' ORDER BY time DESC LIMIT 1) h WHERE k.key >= {key} ORDER BY k.key LIMIT {listed};\n",
    }

    def __init__(self, directory, value_bytes):
        self.directory, self.value = pathlib.Path(directory), "v" * value_bytes
        # It refuses to run as root.
        self.user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"] if os.geteuid() == 0 else []
        if self.user:
            shutil.chown(self.directory, "postgres")

    def run(self, program, *arguments, **options):
        try:
            return subprocess.run([*self.user, str(self.bin / program), *map(str, arguments)], cwd=self.directory, capture_output=True, text=True, check=True, **options).stdout
        except subprocess.CalledProcessError as error:
            error.add_note(error.stderr)
            raise

    def sql(self, text):
        return self.run("psql", "-h", self.directory, "-U", "bench", "-d", "postgres", "-AtXq", "-v", "ON_ERROR_STOP=1", "-c", text)

    @contextlib.contextmanager
    def started(self):
        self.run("initdb", "-D", "data", "-U", "bench", "-A", "trust", "--locale=C", "-E", "UTF8")
        settings = [part for name, value in self.settings.items() for part in ("-c", f"{name}={value}")]
        child = subprocess.Popen([*self.user, str(self.bin / "postgres"), "-D", "data", "-k", str(self.directory), *settings], cwd=self.directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        try:
            for _ in range(100):
                with contextlib.suppress(subprocess.CalledProcessError):
                    self.sql("SELECT 1")
                    break
                time.sleep(0.1)
            yield self
        finally:
            child.terminate()
            child.wait()

    def fill(self):
        self.low = time.time_ns() // 1000 - VERSIONS * 100
        self.high = self.low + VERSIONS * 100
        self.sql(f"""CREATE TABLE keys (key text PRIMARY KEY);
            CREATE TABLE history (key text, time timestamptz DEFAULT clock_timestamp(), value bytea);
            CREATE INDEX ON history (key, time); -- not unique: two clients may put one key in the same microsecond
            INSERT INTO keys SELECT 'bench/' || lpad(n::text, 6, '0') FROM generate_series(0, {KEYS - 1}) n;
            INSERT INTO history SELECT 'bench/' || lpad((n % {KEYS})::text, 6, '0'), 'epoch'::timestamptz + ({self.low} + n * 100) * interval '1 microsecond', '{self.value}'
                FROM generate_series(0, {VERSIONS - 1}) n""")
        self.sql("VACUUM ANALYZE")
        self.sql("CHECKPOINT")
        return VERSIONS

    def measure(self, what, clients, seconds):
        script = self.directory / "script"
        script.write_text(self.scripts[what].format(keys=KEYS, listed=LISTED, key=self.key, low=self.low + VERSIONS * 10, high=self.high))
        for log in self.directory.glob("log.*"):
            log.unlink()
        self.run("pgbench", "-h", self.directory, "-U", "bench", "-n", "-M", "prepared", "-c", clients, "-j", 1, "-T", seconds, "-D", f"value={self.value}", "-f", script,
                 "-l", f"--log-prefix={self.directory}/log", "postgres")
        return summary([int(line.split()[2]) for log in self.directory.glob("log.*") for line in log.read_text().splitlines()], seconds)


def compare(stores, note, results, rounds, seconds):
    seconds = max(1, round(seconds))  # h2load and pgbench know no parts of seconds
    for store in stores:
        began = time.monotonic()
        print(f"history  {store.name}: {store.fill():,} versions of {KEYS:,} keys in {time.monotonic() - began:.0f} s", flush=True)
    ratios = {}
    for _ in range(rounds):
        for what, words in WHAT.items():
            for clients in CLIENTS:
                rates = {store.name: note("history", f"{store.name}, {words}", clients, store.measure(what, clients, seconds))["rate"] for store in stores}
                for store in stores[1:]:
                    ratios.setdefault((words, clients, store.name), []).append(rates[stores[0].name] / rates[store.name])
    for (words, clients, peer), values in ratios.items():
        results.append({"part": "history", "what": f"{words}, against {peer}", "clients": clients, "median": statistics.median(values), "low": min(values), "high": max(values), "rounds": len(values)})
        print(f"ratio    {words}, {clients} clients, against {peer}: {statistics.median(values):.2f} (from {min(values):.2f} to {max(values):.2f} in {len(values)} rounds)"
              + ("" if statistics.median(values) > 1 else "   BEHIND"), flush=True)


@contextlib.contextmanager
def directory(disk):
    path = tempfile.mkdtemp(prefix="history-bench-", dir=disk)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)
