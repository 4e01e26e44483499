"""Everything that a site stores beside its objects, as far as each release has it."""

import json

from lambda_upload import install_lambda
from released_data import assert_greets, dump, ok, populate, wait_value
from token_tools import secured

# The options of one pool, by the level that introduced them.
POOL_OPTIONS = {3: {"shards": 2, "lateness": 90 * 10**9, "retention": {"count": 5, "age": 86400 * 10**9}}, 4: {"event_time_unit": "ms"}, 7: {"sources": ["scale"]}}
COUNTER = """
from sluice_lambda import on_prefix

@on_prefix("gate/")
def count(event, context):
    total = event.version
    if HAS_STATE:
        total = int(context.state.get("total", b"100")) + 1
        context.state.put("total", str(total))
    context.put("counted", f"{event.version}:{total}".encode())
"""


def call(cluster, method, path, body=None):
    return ok(cluster.http().call(method, f"/v1/{path}", None if body is None else json.dumps(body), Content_Type="application/json")).json


class ReleasedSite:
    """Fills a cluster of a release. The lambda `counter` has then handled two events, and is disabled with two more waiting."""

    def __init__(self, cluster, release):
        self.level, self.events = release.level, 0
        cluster.wait_level(self.level)
        populate(cluster)
        policy = {name: value for level, options in POOL_OPTIONS.items() if level <= self.level for name, value in options.items()}
        call(cluster, "PUT", "pools/scales", policy)
        self.pool = {name: value for name, value in call(cluster, "GET", "pools/scales").items() if name in policy}
        assert self.pool.keys() == policy.keys()
        cluster.cli("lambda", "put", release.build / "lambdas/hello.so", "--timeout=30")
        assert_greets(cluster, "before")
        install_lambda(cluster, "counter", COUNTER.replace("HAS_STATE", str(self.level >= 4)))
        self.pass_gate(cluster, 2)
        wait_value(cluster, "counted", self.result(2, 2))
        call(cluster, "POST", "lambdas/counter/disable")
        self.pass_gate(cluster, 2)
        self.hold = call(cluster, "PUT", "holds/audit", {})
        if self.level >= 4:
            with secured(cluster, build=release.build) as gateway:
                self.tokens = [gateway.root.create("read:herd/") for _ in range(2)]
                ok(gateway.root.revoke(self.tokens[1]))
        self.objects = dump(cluster)

    def pass_gate(self, cluster, count):
        for _ in range(count):
            self.events = ok(cluster.http().put("gate/north", b"")).json["version"]

    def result(self, event, run):
        return f"{event}:{run + 100 * (self.level >= 4)}".encode()

    def check_objects_and_pools(self, cluster):
        assert dump(cluster) == self.objects
        pool = call(cluster, "GET", "pools/scales")
        assert {name: pool[name] for name in self.pool} == self.pool

    def check_tokens(self, cluster):
        with secured(cluster) as gateway:
            live, revoked = (token.at(gateway) for token in self.tokens)
            assert [live.get(key).status for key in ("herd/cow0/weight", "notes")] == [200, 403]
            revoked.wait_for_status(401, "/v1/objects/herd/cow0/weight", never=[200])

    def check_counter(self, cluster, keeps_waiting_events=True):
        """The waiting events and a new one run once and in order, with the state that the release left."""
        call(cluster, "POST", "lambdas/counter/enable")
        self.pass_gate(cluster, 1)
        events = range(1, self.events + 1) if keeps_waiting_events else (1, 2, self.events)
        expected = [self.result(event, run) for run, event in enumerate(events, 1)]
        wait_value(cluster, "counted", expected[-1])
        found = [cluster.http().get("counted", f"?version={run}").body for run in range(1, len(expected) + 1)]
        assert found == expected, found

    def check(self, cluster):
        self.check_objects_and_pools(cluster)
        assert self.hold.items() <= call(cluster, "GET", "holds/audit").items()
        assert ok(cluster.http().put("keyed", b"once", Idempotency_Key="released")).headers["Idempotency-Replayed"] == "true"
        if self.level >= 4:
            self.check_tokens(cluster)
        self.check_counter(cluster)
        assert_greets(cluster, f"event{self.events}")
        assert ok(cluster.http().get("greetings/before")).headers["Sluice-Version"] == "1", "the lambda handled an old event again"
