import json

import pytest
from harness import Empty


class Store(Empty):
    def __init__(self, nodes=1, history_ms=200, options=()):
        super().__init__(nodes=nodes, sluiced_options=("--history-ms-min", history_ms, *options))

    def keys(self, prefix):
        """None while retention overtakes the listing, or a shard has no leader."""
        answer = self.http().call("GET", f"/v1/objects?prefix={prefix}&limit=10000")
        return [item["key"] for item in answer.json["objects"]] if answer.status == 200 else None

    def put_pool(self, prefix, **policy):
        return self.http().call("PUT", f"/v1/pools/{prefix}", json.dumps(policy), Content_Type="application/json")


@pytest.fixture(scope="session")
def new_store():
    return Store


@pytest.fixture(scope="module")
def store():
    with Store() as cluster:
        yield cluster
